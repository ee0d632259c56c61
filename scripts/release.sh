#!/usr/bin/env bash
# Builds a release: the program without its debug data in target/dist/baton, that data beside it in baton.debug. gdb, perf and
# core dumps find it there.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

target=${CARGO_TARGET_DIR:-$root/target}
say "Three steps: tools (1 min where some are missing), RocksDB (13 min, once per machine), release build (15 min, the first time)."
step "tools" scripts/setup.sh
exports=$(step "RocksDB" scripts/rocksdb.sh)
eval "$exports"
step "release build" cargo build --release --locked --package baton
mkdir -p "$target/dist"
built=$target/release/baton
if [ ! "$target/dist/baton" -nt "$built" ]; then
    objcopy --only-keep-debug "$built" "$target/dist/baton.debug"
    objcopy --strip-debug --add-gnu-debuglink="$target/dist/baton.debug" "$built" "$target/dist/baton"
fi
