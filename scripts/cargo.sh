#!/usr/bin/env bash
# Runs cargo with the cached RocksDB library (scripts/rocksdb.sh).
#
# `scripts/cargo.sh ci build|test ARGUMENTS` uses the one build that all tests and checks share. Select targets with
# --test, --bin or --lib. Selecting a package would resolve other features, and compile dependencies again.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
case " $* " in
    *" --release "* | *" --profile release "* | " bench "*) exports=$("$here/rocksdb.sh") ;;
    *) exports=$("$here/rocksdb.sh" --quick) ;;
esac
eval "$exports"
cd "$here/.."
if [ "${1:-}" = ci ]; then
    if clippy-driver --version >/dev/null 2>&1; then export RUSTC_WORKSPACE_WRAPPER=$here/rustc-lint.sh; fi
    # Cargo enables the features of dev-dependencies only if it builds a test. This one is small.
    if [ "$2" = build ]; then set -- "$@" --test genesis; fi
    set -- "$2" --locked --workspace --profile ci --features failpoints "${@:3}"
fi
exec cargo "$@"
