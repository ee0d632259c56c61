#!/usr/bin/env bash
# Runs the commands of the last release's guides against $BATON_BIN, as root. See tests/guides/README.md.
#
#     scripts/released-guides.sh [SCENARIO...]    default: all, and a check that no block is left out
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

program=$(realpath -m "${BATON_BIN:-$root/target/release/baton}")
[ -x "$program" ] || die "there is no program at $program: build it, or name one in BATON_BIN"
guides=$root/tests/guides
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# The hosts' users must reach their files.
chmod 755 "$work"
# shellcheck source=tests/guides/blocks.sh
. "$guides/blocks.sh"

lacks() { ! command -v "$1" >/dev/null; }

find_programs() {
    local name cast=$cache/cast-1.7.1
    PATH+=:/usr/sbin
    if lacks vault; then PATH+=:$(dirname "$("$root/scripts/signers.sh" vault)"); fi
    if lacks softhsm2-util; then "$root/scripts/signers.sh" softhsm >/dev/null; fi
    if lacks etcd; then PATH+=:$("$root/scripts/record-stores.sh"); fi
    if lacks cast; then
        npm install --silent --ignore-scripts --prefix "$cast" "@foundry-rs/cast@${cast##*-}"
        PATH+=:$(echo "$cast"/node_modules/@foundry-rs/cast-linux-*/bin)
    fi
    for name in grpcurl haproxy openssl pkcs11-tool prometheus promtool; do
        if lacks "$name"; then die "$name is missing: install it, or select scenarios"; fi
    done
    BATON_GETH=${BATON_GETH:-$("$root/scripts/geth.sh")}
    # This block needs the package registries, which no scenario can reach.
    BATON_GO_ENGINE=$("$root/scripts/engines.sh" go "$work/blocks/any-language.01")
    digests "$work/blocks/any-language.01" >"$work/programs.ran"
    export BATON_GETH BATON_GO_ENGINE
}

follow() { # scenario
    local stage=$work/$1 status=0
    mkdir "$stage"
    printf '. %q\n' "$guides/lib.sh" "$guides/scenarios/$1.sh" >"$stage/after.sh"
    SOURCE=$root BLOCKS=$work/blocks timeout --foreground --signal KILL 30m \
        unshare --net --mount --pid --fork --kill-child --mount-proc \
        bash "$root/tests/hosts/run.sh" /dev/null "$program" "$stage" </dev/null >"$stage/output" 2>&1 || status=$?
    if ((status == 0)); then cp "$stage/ran" "$work/$1.ran" || status=1; else tail -n 400 "$stage/output" >&2; fi
    rm -rf "$stage"
    return "$status"
}

unpack "$work/blocks" <"$root/tests/outside/3ea38191/guides.txt"
scenarios=("$@")
if (($# == 0)); then
    find_programs
    mapfile -t scenarios < <(basename -s .sh "$guides"/scenarios/*.sh)
fi
failed=()
for scenario in "${scenarios[@]}"; do
    [ -e "$guides/scenarios/$scenario.sh" ] || die "there is no scenario $scenario"
    step "$scenario" follow "$scenario" || failed+=("$scenario")
done
((${#failed[@]} == 0)) || die "failed: ${failed[*]}"
if (($# == 0)); then step "all blocks" check_coverage "$work/blocks" "$work"/*.ran; fi
