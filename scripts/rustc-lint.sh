#!/usr/bin/env bash
# The RUSTC_WORKSPACE_WRAPPER of the test build. It compiles workspace crates with clippy, which lints and generates code
# in one pass. Cargo keeps the warnings, so `make check` needs no build of its own.
set -euo pipefail

# Test binaries take minutes to optimise, and seconds to run without that. A profile cannot tell a crate's unit tests
# from its library, which stays optimised.
if [[ " $* " == *" --test "* ]]; then
    # Level 0 would otherwise switch debug assertions on.
    [[ " $* " == *" debug-assertions="* || " $* " != *" opt-level="* ]] || set -- "$@" -C debug-assertions=off
    set -- "$@" -C opt-level=0
fi
exec clippy-driver "$@"
