#!/usr/bin/env bash
# Runs the tests with more seeds, kills and time, which takes hours. Continues after a failure and lists the failed steps
# at the end. Arguments select steps: histories seeds mutations kills memory wallets contracts tools bridge
# app from-git blocks ethereum fuzz genesis rpc record geth abuse blue-green elections disks lease signers production upgrade
# celestia archive ev-reth year packages tarball deb image compose chart.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

scripts/setup.sh
failed=()
chosen=("$@")
night() { # name, command...
    if ((${#chosen[@]} > 0)) && [[ " ${chosen[*]} " != *" $1 "* ]]; then return 0; fi
    step "$@" || failed+=("$1")
}
# Runs tests from one of the two test binaries, `simulated` or `processes`.
run() { scripts/cargo.sh ci build --bin baton && scripts/cargo.sh ci test --test "$1" -- --nocapture "${@:2}"; }

BATON_SEEDS=${SEEDS:-1000} night histories run simulated histories::
BATON_SEEDS=${SEEDS:-200} night seeds run simulated --skip histories:: --skip trust::
night record scripts/cargo.sh ci test --lib -- --ignored --nocapture record::search::
night mutations scripts/sim.sh mutations
BATON_KILLS=50 BATON_FAILOVERS=50 BATON_BEHIND=50000 night kills run processes kill:: evm_kill:: cluster_kill:: cluster_long:: follow_p2p::
night blue-green run processes control::blue_green:: --ignored
night elections run processes elections:: --ignored --test-threads 1
BATON_BIN=${CARGO_TARGET_DIR:-target}/ci/baton night memory scripts/soak.sh
night wallets scripts/clients.sh --devnet
night contracts scripts/contracts.sh
night tools scripts/tools.sh
BATON_BIN=${BATON_BIN:-${CARGO_TARGET_DIR:-target}/ci/baton} night bridge scripts/bridge.sh
your_app() { BATON_YOUR_APP=$(scripts/your-app.sh) run processes your_app::; }
night app your_app
night from-git scripts/from-git.sh
full_blocks() { BATON_GETH=$(scripts/geth.sh) BATON_BATCHES=6 run processes followers_execute_full_blocks_once --ignored; }
night blocks full_blocks
beside_geth() { BATON_GETH=$(scripts/geth.sh) BATON_GETH_SEEDS=${SEEDS:-200} run processes evm_differential::; }
night geth beside_geth
# The trial measures latency, so it runs a release build unless BATON_BIN names another binary.
abuse() {
    [ -n "${BATON_BIN:-}" ] || scripts/cargo.sh build --release --locked --package baton || return
    BATON_BIN=$(realpath "${BATON_BIN:-${CARGO_TARGET_DIR:-target}/release/baton}") run processes ::no_abuse_ --ignored --test-threads 1
}
night abuse abuse
night abuse run simulated slow_blocks:: --ignored
BATON_KILLS=${KILLS:-50} night disks run processes evm_long::replace:: --ignored
night production run processes production:: --ignored
real_stores() {
    local stores=${BATON_RECORD_STORES:-}
    [ -n "$stores" ] || stores=$(scripts/record-stores.sh) || return
    BATON_RECORD_STORES=$stores BATON_KILLS=${KILLS:-50} run processes two_machines:: --include-ignored --test-threads 1
}
night lease real_stores
real_signers() {
    find_signers
    run processes signers:: --include-ignored --test-threads 1
}
night signers real_signers
# These three take their programs from the environment (docs/internals/interop.md), and name each test that they skip.
night archive run processes backup::bucket
night celestia run processes real_celestia --include-ignored --test-threads 1
BATON_SEEDS=${SEEDS:-50} night ev-reth run processes ev_reth:: --test-threads 1
night upgrade scripts/upgrade.sh "${UPGRADE_FROM:-80f2df9}"
night year scripts/year.sh pairs
# The four steps after this one test its output.
night packages scripts/packages.sh
for kind in tarball deb image compose; do night "$kind" "tests/packages/$kind.sh"; done
chart() {
    local from=${CHART_FROM:-e4200db2} old=${BATON_OLD:-}
    [ -n "$old" ] || old=$(scripts/upgrade.sh "$from" --build-only) || return
    CHART_FROM=$from BATON_OLD=$old scripts/chart.sh
}
night chart chart
night ethereum scripts/ethereum-tests.sh
night fuzz scripts/fuzz.sh
BATON_GENESIS_FUZZ_CASES=${GENESIS_FUZZ_CASES:-2000000} night genesis \
    scripts/cargo.sh ci test --lib chain::tests::fuzz -- --nocapture
BATON_RPC_FUZZ_SECONDS=${RPC_FUZZ_SECONDS:-600} night rpc \
    scripts/cargo.sh ci test --lib tests::fuzz::mutated_requests -- --nocapture

if ((${#failed[@]} > 0)); then
    say "failed: ${failed[*]}"
    exit 1
fi
