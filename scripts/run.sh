#!/usr/bin/env bash
# Builds the binary with the profile `quick`, and runs a devnet until Ctrl-C. Environment:
#   NODES          number of nodes (default 3)
#   FOR            stop after this time, such as 30s
#   ENGINE         evm (default) or kv
#   DEVNET_HOME    directory that holds the chain
#   DEVNET_FLAGS   extra flags for `baton devnet`
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

target=${CARGO_TARGET_DIR:-$root/target}
# A devnet does not need the features `fast-crypto` and `kms`.
build_baton quick 25 --no-default-features --features evm
built=$target/quick/baton
# target/dist/baton.debug marks a build of `make release`, which this slower binary must not replace.
if [ ! -e "$target/dist/baton.debug" ]; then install -D "$built" "$target/dist/baton"; fi
say "== $built is built for devnets; for production and benchmarks, run 'make release'"

engine=${ENGINE:-evm}
# Each engine has its own chain directory.
home=${DEVNET_HOME:-$target/devnet$([ "$engine" = kv ] || printf -- '-%s' "$engine")}
say "== devnet in $home; the next run resumes the chain"
# shellcheck disable=SC2086  # split the flags into words
exec "$built" devnet --engine "$engine" --nodes "${NODES:-3}" --home "$home" --sample ${FOR:+--for "$FOR"} ${DEVNET_FLAGS:-}
