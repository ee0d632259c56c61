#!/usr/bin/env bash
# Prints the node_modules directory with the packages of contrib/bridge, which it installs once. Needs Node.js 26 in PATH.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

# Each set of package versions has its own directory.
place=$cache/bridge-$(sha256sum <"$root/contrib/bridge/package.json" | cut -c 1-12)
lock_cached "$place"
if [ ! -e "$place/complete" ]; then
    say "Hyperlane: installing once, kept in $place"
    rm -rf "$place"
    mkdir "$place"
    cp "$root/contrib/bridge/package.json" "$place"
    npm install --prefix "$place" --ignore-scripts --legacy-peer-deps --no-audit --no-fund --no-update-notifier >&2
    touch "$place/complete"
fi
printf '%s\n' "$place/node_modules"
