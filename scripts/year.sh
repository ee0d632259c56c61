#!/usr/bin/env bash
# Runs seeded years of operation (docs/internals/testing.md). Installs or builds each program whose variable is unset.
#
#     scripts/year.sh          BATON_SEEDS years (30) from BATON_SEED (a random one)
#     scripts/year.sh pairs    years that together have every pair of feature and step
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

last_release=e4200db2
case ${1:-} in
    '') test=seeded_years_keep_every_promise ;;
    pairs) test=every_feature_meets_every_step ;;
    *) die "usage: $0 [pairs]" ;;
esac
BATON_OLD=$(realpath "${BATON_OLD:-$(scripts/upgrade.sh "$last_release" --build-only)}")
BATON_VAULT=${BATON_VAULT:-$(scripts/signers.sh vault)}
BATON_RECORD_STORES=${BATON_RECORD_STORES:-$(scripts/record-stores.sh)}
export BATON_OLD BATON_VAULT BATON_RECORD_STORES
find_porcupine
[ -n "${BATON_BIN:-}" ] || scripts/cargo.sh ci build --bin baton
scripts/cargo.sh ci test --test year -- --nocapture --include-ignored "$test" porcupine::
