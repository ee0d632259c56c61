#!/usr/bin/env bash
# Runs years of operation (docs/internals/year.md). Installs or builds each needed program whose variable is unset.
#
#     scripts/year.sh                                    BATON_SEEDS years (30) from BATON_SEED (a random one)
#     scripts/year.sh features                           years that together have every pair of feature and step
#     scripts/year.sh pairs [--again|--failed] [STEP…]   the ordered pairs of steps that have no result yet
#     scripts/year.sh known [STEP…]                      the known faults, which must still occur
#     scripts/year.sh endurance                          five members for BATON_MINUTES (60), with a fault in each
#
# BATON_BIN names the binary under test, and BATON_OLD that of the last release.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

# The tests run in another directory.
for variable in BATON_BIN BATON_OLD BATON_RESULTS; do
    [ -z "${!variable:-}" ] || export "$variable=$(realpath -m "${!variable}")"
done
for variable in BATON_BIN BATON_OLD; do
    [ -z "${!variable:-}" ] || [ -x "${!variable}" ] || die "$variable names ${!variable}, which is not a program"
done
cd "$root"

last_release=3ea38191
usage="usage: $0 [features | pairs [--again|--failed] [STEP|FIRST:SECOND]… | known [STEP…] | endurance]"
mode=${1:-seeds}
shift || true
case $mode in
    seeds) test=seeded_years_keep_every_promise ;;
    features) test=every_feature_meets_every_step ;;
    pairs) test=every_step_works_after_every_other ;;
    known) test=known_faults_keep_failing ;;
    endurance) test=five_members_endure_a_fault_every_minute ;;
    *) die "$usage" ;;
esac
case $mode:${1:-} in
    pairs:--again) export BATON_REPEAT=all && shift ;;
    pairs:--failed) export BATON_REPEAT=failed && shift ;;
    *:-* | seeds:?* | features:?* | endurance:?*) die "$usage" ;;
esac
results=$(realpath -m "${CARGO_TARGET_DIR:-target}/year")
if [ "$mode" = endurance ]; then
    export BATON_MINUTES=${BATON_MINUTES:-60} BATON_RESULTS=${BATON_RESULTS:-$results/endurance.csv}
    [[ $BATON_MINUTES =~ ^[1-9][0-9]{0,5}$ ]] || die "BATON_MINUTES must be a whole number from 1 to 999999"
    [ "$(id -u)" = 0 ] || die "run this as root: it needs a firewall and a loop device"
    for program in iptables mkfs.ext4; do
        command -v "$program" >/dev/null || die "$program is missing: install it, or add /usr/sbin to PATH"
    done
    # The ending reads the whole chain.
    BATON_PATIENCE=${BATON_PATIENCE:-$((90 + BATON_MINUTES))}
    mkdir -p "$(dirname "$BATON_RESULTS")"
    rm -f "$BATON_RESULTS"
    # The plot of a failed run helps most.
    trap '[ ! -s "$BATON_RESULTS" ] || scripts/plot-endurance.py "$BATON_RESULTS" "${BATON_RESULTS%.csv}.svg"' EXIT
fi
export BATON_STEPS="$*" BATON_PATIENCE=${BATON_PATIENCE:-90} BATON_STACKS=${BATON_STACKS:-0}

# Some text that has every word of the scripts to run.
case $mode in
    seeds) words=${BATON_YEAR:-upgrade vault record} ;;
    features) words='upgrade vault record' ;;
    pairs) words="upgrade ${BATON_DEPLOYMENT:-}" ;;
    known) words=$(sed 's/[#|].*//' tests/processes/tests/year/known.txt) ;;
    endurance) words= ;;
esac
if [[ $words == *upgrade* || $words == *finalize* ]]; then
    BATON_OLD=${BATON_OLD:-$(scripts/upgrade.sh "$last_release" --build-only)}
    export BATON_OLD
fi
if [[ $words == *vault* ]]; then
    BATON_VAULT=${BATON_VAULT:-$(scripts/signers.sh vault)}
    export BATON_VAULT
fi
if [[ $words == *record* ]]; then
    BATON_RECORD_STORES=${BATON_RECORD_STORES:-$(scripts/record-stores.sh)}
    export BATON_RECORD_STORES
fi
if [ "$mode" = pairs ]; then
    # Another binary has results of its own.
    name=pairs${BATON_BIN:+-$(printf '%s' "$BATON_BIN" | cksum | cut -d ' ' -f 1)}.txt
    BATON_RESULTS=${BATON_RESULTS:-$results/$name}
    export BATON_RESULTS
    mkdir -p "$(dirname "$BATON_RESULTS")"
fi
find_porcupine
[ -n "${BATON_BIN:-}" ] || scripts/cargo.sh ci build --bin baton
run=(scripts/cargo.sh ci test --test year -- --nocapture --include-ignored "$test" porcupine::)
[ "$mode" = endurance ] || exec "${run[@]}"

# Its faults include a firewall, so it gets a network of its own. Nothing can be downloaded there.
scripts/cargo.sh ci test --test year --no-run
# All nodes share one disk, and each forecasts when it is full. On a disk of a usual size, they would warn.
disk=$(mktemp -d)
truncate --size 2T "$disk.img"
mkfs.ext4 -q -m 0 -N 4000000 -E lazy_itable_init,lazy_journal_init "$disk.img"
# shellcheck disable=SC2016  # the inner shell expands it
TMPDIR=$disk unshare --mount --net sh -ec \
    'ip link set lo up; mount -o loop,discard,noinit_itable "$TMPDIR.img" "$TMPDIR"; exec "$@"' sh "${run[@]}" ||
    die "to see the kept files, run: mount -o loop $disk.img $disk"
rm -r "$disk" "$disk.img"
