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

CARGO_TARGET_DIR=$target cargo build --quiet --locked --manifest-path tests/ev-client/Cargo.toml >&2 ||
    die "the probe does not build: check that rustc is installed and crates.io is reachable"
echo "$target/debug/ev-client-probe"
