#!/usr/bin/env bash
# A RUSTC_WORKSPACE_WRAPPER that runs clippy on a workspace crate and then compiles it. This avoids `cargo clippy`,
# which would check every dependency again although the test build compiles them.
set -euo pipefail
# Pass through calls that produce no code, such as cargo's queries about the compiler.
if [[ " $* " != *" --emit="* ]]; then exec "$@"; fi

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
args=()
out=
for arg in "$@"; do
    case $arg in
        --emit=*) arg=--emit=metadata ;;
        # Suppress artifact messages, or cargo would treat clippy's output as the compiled crate.
        --json=*) arg=${arg/,artifacts/} ;;
        --out-dir) out=next ;;
        *) if [ "$out" = next ]; then arg=$scratch out=; fi ;;
    esac
    args+=("$arg")
done
CLIPPY_ARGS=-Dwarnings clippy-driver "${args[@]}"
"$@"
