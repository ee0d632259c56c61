#!/usr/bin/env bash
# Runs cargo with the cached RocksDB library (scripts/rocksdb.sh).
#
# `scripts/cargo.sh ci build|test ARGUMENTS` uses the one build that all tests and checks share. Select targets with
# --test, --bin or --lib. Selecting a package would resolve other features, and compile dependencies again.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
here=$root/scripts
case " $* " in
    *" --release "* | *" --profile release "* | " bench "*) exports=$("$here/rocksdb.sh") ;;
    *) exports=$("$here/rocksdb.sh" --quick) ;;
esac
eval "$exports"
cd "$root"
if [ "${1:-}" = ci ]; then
    if clippy-driver --version >/dev/null 2>&1; then
        export RUSTC_WORKSPACE_WRAPPER=$here/rustc-lint.sh
        # All clones share the dependencies. Their own crates stay apart, because cargo hashes the wrapper's path.
        if [ -w "$cache" ]; then export CARGO_BUILD_BUILD_DIR=${CARGO_BUILD_BUILD_DIR:-$cache/build}; fi
    fi
    # Test binaries are in the build directory, and cannot derive this path from their own.
    CI_PROGRAMS_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}/ci")
    export CI_PROGRAMS_DIR AWS_EC2_METADATA_DISABLED=true
    # Cargo enables the features of dev-dependencies only if it builds a test. This one is small.
    if [ "$2" = build ]; then set -- "$@" --test genesis; fi
    features=failpoints
    [ -n "${UNCHECKED_LOCKS:-}" ] || features+=,checked-locks
    set -- "$2" --locked --workspace --profile ci --features "$features" "${@:3}"
fi
exec cargo "$@"
