#!/usr/bin/env bash
# A RUSTDOC for `cargo test` that builds a crate's documentation, with warnings as errors, and then runs its doc tests.
# This avoids `cargo doc`, which would check every dependency again although the test build has compiled them.
set -euo pipefail
if [[ " $* " == *" --test "* ]]; then
    args=()
    skip=0
    for arg in "$@"; do
        if ((skip == 1)); then skip=0; continue; fi
        case $arg in
            --test) ;;
            --test-run-directory | --test-args | --test-builder) skip=1 ;;
            *) args+=("$arg") ;;
        esac
    done
    rustdoc "${args[@]}" -D warnings --out-dir "${CARGO_TARGET_DIR:-target}/doc"
fi
exec rustdoc "$@"
