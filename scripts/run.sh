#!/usr/bin/env bash
# Builds a release and runs a devnet until Ctrl-C. Environment:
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
scripts/release.sh
engine=${ENGINE:-evm}
# Each engine has its own chain directory.
home=${DEVNET_HOME:-$target/devnet$([ "$engine" = kv ] || printf -- '-%s' "$engine")}
say "== devnet in $home; Ctrl-C stops it, the next run resumes the chain"
# shellcheck disable=SC2086  # split the flags into words
exec "$target/dist/baton" devnet --engine "$engine" --nodes "${NODES:-3}" --home "$home" --sample ${FOR:+--for "$FOR"} ${DEVNET_FLAGS:-}
