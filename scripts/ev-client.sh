#!/usr/bin/env bash
# Builds tests/ev-client, a probe around ev-node's Rust client from crates.io, and prints the program's path.
# scripts/test.sh passes that path to the tests in BATON_EV_CLIENT.
#
# The probe is a separate workspace. It is built in the cache directory if that is writable.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

target=$root/target/ev-client
if mkdir -p "$cache" 2>/dev/null && [ -w "$cache" ]; then target=$cache/ev-client; fi

# Cargo judges by modification times, which are new in every clone.
probe=$target/probe-$(cat tests/ev-client/{Cargo.toml,Cargo.lock,src/*.rs} | sha256sum | cut -c 1-12)
lock_cached "$target"
if [ ! -x "$probe" ]; then
    build=(--quiet --locked --manifest-path tests/ev-client/Cargo.toml --target-dir "$target")
    # The last build may have had another clone's sources.
    [ ! -d "$target/debug" ] || cargo clean "${build[@]}" --package ev-client-probe >&2
    CARGO_INCREMENTAL=0 cargo build "${build[@]}" >&2 ||
        die "the probe does not build: check that rustc is installed and crates.io is reachable"
    mv "$target/debug/ev-client-probe" "$probe"
fi
echo "$probe"
