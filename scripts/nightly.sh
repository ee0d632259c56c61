#!/usr/bin/env bash
# Runs the tests with more seeds, kills and time, which takes hours. Arguments select steps. A second call continues
# where the first one ended. docs/internals/testing.md lists the variables.
#
# `--jobs DAY MINUTES` only prints that day's commands for the scheduled workflow.
# shellcheck disable=SC2016  # a step's own shell expands its command
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=scripts/steps.sh
. "$root/scripts/steps.sh"
cd "$root"

# The shortest form of each step. A variable that is set keeps its value.
short_form=(
    SEEDS=2 MINUTES=3 KILLS=4 STORES_FROM=be040c8c
    BATON_BEHIND=3000 BATON_ELECTIONS=10 BATON_PROOF_CHANGES=2900 BATON_QUIET_SECONDS=20
    BATON_ABUSE_SECONDS=10 BATON_WORKLOADS=KECCAK SOAK_SECONDS=90
    FUZZ_SECONDS=5 GENESIS_FUZZ_CASES=20000 RPC_FUZZ_SECONDS=10
)
if [ -n "${SHORT:-}" ]; then
    for assignment in "${short_form[@]}"; do
        name=${assignment%=*}
        export "$name=${!name:-${assignment#*=}}"
    done
fi

for name in MINUTES SEEDS KILLS; do
    [[ ${!name:-1} =~ ^[1-9][0-9]*$ ]] || die "$name must be a whole number above zero"
done
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")

# Runs tests from one of the two test binaries, `simulated` or `processes`.
run() { scripts/cargo.sh ci build --bin baton && run_tests "--test=$1" "${@:2}"; }
build() { scripts/cargo.sh ci build --bins --tests; }
beside_geth() { BATON_GETH_SEEDS=$BATON_SEEDS run processes evm_differential::; }
export -f run run_tests expect_tests build beside_geth find_signers step say
export root target

# The limit leaves room for a build, and for a first round that exceeds the budget.
define_seeded() { # name, budget in minutes, seeds of the first round, most seeds, command, [preparation]
    define_step "$1" $((${MINUTES:-$2} + 90)) "${6:-:}; build; seeded $2 $3 $4 $5"
}

define_step build 120 build
define_seeded histories 120 30 1000 'run simulated histories:: --skip themed_histories::'
define_seeded themes 60 10 200 'run simulated themed_histories::'
define_seeded seeds 60 10 200 'run simulated --skip histories:: --skip trust::'
define_step record 60 'run_tests --lib record::search:: --ignored'
define_step proofs 30 'BATON_PROOF_CHANGES=${BATON_PROOF_CHANGES:-29000} run simulated proofs::cost::'
define_step mutations 120 'scripts/sim.sh mutations ${SHORT:+--find-only}'
define_step kills 90 'BATON_KILLS=${KILLS:-50} BATON_FAILOVERS=${KILLS:-50} BATON_BEHIND=${BATON_BEHIND:-50000} \
    run processes kill:: evm_kill:: cluster_kill:: cluster_long:: follow_p2p::'
define_step blue-green 30 'run processes control::blue_green:: --ignored'
define_step elections 60 'run processes elections:: --ignored --test-threads 1'
define_step memory 45 'BATON_BIN=$target/ci/baton scripts/soak.sh'
define_step wallets 60 'scripts/clients.sh --devnet'
define_step contracts 60 scripts/contracts.sh
define_step safe 30 'BATON_BIN=${BATON_BIN:-$target/ci/baton} scripts/safe.sh'
define_step tools 60 scripts/tools.sh
define_step amsterdam 60 'export AMSTERDAM=true; scripts/clients.sh --devnet && scripts/tools.sh foundry'
define_step private-pool 60 'export PRIVATE_POOL=true; scripts/clients.sh --devnet && scripts/tools.sh'
define_step bridge 60 'BATON_BIN=${BATON_BIN:-$target/ci/baton} scripts/bridge.sh'
define_step app 90 'app=$(scripts/your-app.sh); BATON_YOUR_APP=$app run processes your_app::'
define_step from-git 90 scripts/from-git.sh
find_geth='BATON_GETH=$(scripts/geth.sh); export BATON_GETH'
define_step blocks 60 "$find_geth; BATON_BATCHES=6 run processes followers_execute_full_blocks_once --ignored"
define_seeded geth 20 2 200 beside_geth "$find_geth"
# The trial measures latency, so it runs a release build unless BATON_BIN names another binary.
define_step abuse 180 '[ -n "${BATON_BIN:-}" ] || scripts/cargo.sh build --release --locked --package baton
    status=0
    BATON_BIN=$(realpath "${BATON_BIN:-$target/release/baton}") run processes ::no_abuse_ --ignored --test-threads 1 || status=$?
    run simulated slow_blocks:: --ignored
    exit "$status"'
define_step disks 90 'BATON_KILLS=${KILLS:-50} run processes evm_long::replace:: --ignored'
define_step production 60 'scripts/safe.sh --fetch; run processes production:: --ignored'
define_step lease 90 'stores=${BATON_RECORD_STORES:-$(scripts/record-stores.sh)}
    BATON_RECORD_STORES=$stores BATON_KILLS=${KILLS:-50} run processes two_machines:: --include-ignored --test-threads 1'
define_step signers 45 'find_signers; run processes signers:: --include-ignored --test-threads 1'
define_step renewal 45 'find_signers; run processes verdict::renewal:: --ignored'
# These four take their programs from the environment (docs/internals/interop.md), and name each test that they skip.
define_step archive 30 'run processes backup::bucket'
define_step celestia 60 'run processes real_celestia --include-ignored --test-threads 1'
define_step ev-node 45 'run processes guide::a_chain_moves_from_ev_nodes_cluster --ignored'
define_seeded ev-reth 30 3 50 'run processes ev_reth:: --test-threads 1'
define_step upgrade 90 'scripts/upgrade.sh "${UPGRADE_FROM:-3ea38191}"'
# The suite opens the last release's stores. Each earlier release is built, and writes its own.
define_step stores 220 'scripts/cargo.sh ci build --bin baton
    for commit in ${STORES_FROM:-be040c8c 45e7e7f1 3fd3fb4b fef9ebf8 e4200db2 80f2df9 3f39aef}; do
        case $commit in
            3f39aef) lacking=(evm backup archive) ;;
            80f2df9) lacking=(backup archive) ;;
            e4200db2) lacking=(archive) ;;
            *) lacking=() ;;
        esac
        old=$(scripts/upgrade.sh "$commit" --build-only)
        scripts/released-stores.sh write "$old" "$target/stores-$commit.tar.gz" "${lacking[@]}"
        scripts/released-stores.sh open "${BATON_BIN:-$target/ci/baton}" "$target/stores-$commit.tar.gz"
    done'
define_step released-guides 90 'BATON_BIN=${BATON_BIN:-$target/ci/baton} scripts/released-guides.sh'
define_step year 300 'if [ -n "${SHORT:-}" ]; then BATON_SEEDS=$SEEDS scripts/year.sh; else scripts/year.sh features; fi
    scripts/year.sh known'
define_step year-pairs 360 'BATON_RESULTS=$target/year/$(git rev-parse HEAD).txt scripts/year.sh pairs ${SHORT:+rotate-key:recover}'
define_step endurance $((2 * ${MINUTES:-60} + 90)) 'BATON_MINUTES=${MINUTES:-60} scripts/year.sh endurance'
define_step packages 240 scripts/packages.sh
for kind in tarball deb image compose; do define_step "$kind" 30 "tests/packages/$kind.sh" packages; done
define_step chart 150 'export CHART_FROM=${CHART_FROM:-3ea38191}
    old=${BATON_OLD:-$(scripts/upgrade.sh "$CHART_FROM" --build-only)}
    BATON_OLD=$old scripts/chart.sh' packages
define_step ethereum 90 scripts/ethereum-tests.sh
define_step fuzz 45 scripts/fuzz.sh
define_step genesis 45 'BATON_GENESIS_FUZZ_CASES=${GENESIS_FUZZ_CASES:-2000000} run_tests --lib chain::tests::fuzz'
define_step rpc 30 'BATON_RPC_FUZZ_SECONDS=${RPC_FUZZ_SECONDS:-600} run_tests --lib tests::fuzz::mutated_requests'

# Prints the inputs of a result besides the commit: uncommitted changes, and the steps' variables.
inputs() {
    git diff --binary HEAD
    git ls-files -z --others --exclude-standard | xargs -0r sha256sum
    env | sed -nE '/^((BATON|SOAK|PROPTEST)_\w+|\w*FUZZ_\w+|(UPGRADE|CHART|STORES)_FROM|SHORT|SEEDS|MINUTES|KILLS|ARCHS|PROFILE)=/p' | LC_ALL=C sort
}

if [ "${1:-}" = --jobs ]; then
    [[ ${*:2} =~ ^(0|[1-9][0-9]*)\ [1-9][0-9]*$ ]] || die "usage: $0 --jobs DAY MINUTES"
    print_jobs "$2" "$3"
    exit
fi

scripts/setup.sh
# Outside a repository, no result can be reused.
commit=$(git rev-parse --short=12 HEAD 2>/dev/null || date +%s)
run_steps "$target/nightly/$commit-$(inputs 2>/dev/null | sha256sum | cut -c 1-8)" "$@"
