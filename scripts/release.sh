#!/usr/bin/env bash
# Builds a release. The stripped binary goes to target/dist/baton and its debug information to target/dist/baton.debug,
# where gdb and perf find it, also for core dumps.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

target=${CARGO_TARGET_DIR:-$root/target}
build_baton release 105
mkdir -p "$target/dist"
built=$target/release/baton
if [ ! "$target/dist/baton.debug" -nt "$built" ] || [ ! -e "$target/dist/baton" ]; then
    objcopy --only-keep-debug "$built" "$target/dist/baton.debug"
    objcopy --strip-debug --add-gnu-debuglink="$target/dist/baton.debug" "$built" "$target/dist/baton"
fi
