#!/usr/bin/env bash
# Builds and runs the `sim` binary. `scripts/sim.sh help` lists its commands: run, replay, shrink, mutations.
# Use SIM_PROFILE=release for long runs. That build cannot plant bugs, and is optimised with llvm-bolt if installed.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

profile=${SIM_PROFILE:-ci}
scripts/setup.sh >&2
program=${CARGO_TARGET_DIR:-target}/$profile/sim
if [ "$profile" = release ]; then
    scripts/cargo.sh rustc --locked --release --package baton-sim --bin sim -- \
        -C strip=debuginfo -C link-arg=-Wl,--emit-relocs
    program=$(scripts/layout.sh "$program" traces --seeds 20..24)
elif [ "$profile" = ci ]; then
    scripts/cargo.sh ci build --bin sim
else
    scripts/cargo.sh build --locked --profile "$profile" --features failpoints --workspace --bin sim
fi
exec "$program" "$@"
