#!/usr/bin/env bash
# Builds a release. The stripped binary goes to target/dist/baton and its debug information to target/dist/baton.debug,
# where gdb and perf find it, also for core dumps.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

target=${CARGO_TARGET_DIR:-$root/target}
say "Three steps: tools, RocksDB, release build. The first run takes 20 to 25 minutes on two cores (docs/ci.md)."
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
