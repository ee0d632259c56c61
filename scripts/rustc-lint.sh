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

# These test binaries take minutes to optimise, and seconds to run without that. A profile cannot tell a crate's unit
# tests from its library, which stays optimised.
unoptimised=" baton_actors baton_core baton_devtools baton_eth_rpc baton_evm_engine baton_transport baton_web sim processes "
if [[ " $* " == *" --test "* && $unoptimised == *" $CARGO_CRATE_NAME "* ]]; then
    # Level 0 would otherwise switch debug assertions on.
    [[ " $* " == *" debug-assertions="* ]] || set -- "$@" -C debug-assertions=off
    set -- "$@" -C opt-level=0
fi
"$@"
