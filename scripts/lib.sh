# shellcheck shell=bash
# Helpers shared by the scripts. Source this file instead of running it.

# shellcheck disable=SC2034  # used by the scripts that source this file
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)

# Cache for slow builds and downloads, shared between clones.
# shellcheck disable=SC2034
cache=${BATON_CACHE:-${XDG_CACHE_HOME:-${HOME:-/nonexistent}/.cache}/baton}

say() { printf '%s\n' "$*" >&2; }
die() { say "$(basename "$0"): $*"; exit 1; }

# Runs a named step and prints its outcome and duration.
step() {
    local name=$1 start=$SECONDS status=0
    shift
    say "== $name"
    "$@" || status=$?
    local took=$((SECONDS - start)) outcome="done"
    if ((status != 0)); then outcome="FAILED ($status)"; fi
    say "== $name: $outcome after $((took / 60)) min $((took % 60)) s"
    return "$status"
}

# Installs missing tools, and builds `baton` with a cargo profile. The second argument is the CPU time of a first
# build in minutes (docs/internals/ci.md), from which the expected duration is computed. Further arguments go to cargo.
build_baton() {
    local profile=$1 cores exports quick=()
    [ "$profile" = release ] || quick=(--quick)
    # The largest crates compile one after another, so more than four cores gain little.
    cores=$(nproc)
    if [ ! -e "${CARGO_TARGET_DIR:-$root/target}/$profile/baton" ]; then
        say "The first build takes about $(($2 / (cores < 4 ? cores : 4) + 1)) minutes on $cores core(s), in three steps."
    fi
    step "1 of 3: tools" "$root/scripts/setup.sh"
    exports=$(step "2 of 3: RocksDB" "$root/scripts/rocksdb.sh" "${quick[@]}")
    eval "$exports"
    step "3 of 3: Baton" cargo build --profile "$profile" --locked --package baton "${@:3}"
}

# Fails unless a list of the test harness has a test, and one for each filter among the harness's arguments.
expect_tests() { # list, arguments of the tests...
    local tests argument previous=''
    tests=$(sed -n 's/: test$//p' <<<"$1")
    [ -n "$tests" ] || { say "no test matches: ${*:2}" && return 1; }
    for argument in "${@:2}"; do
        if [[ $argument != -* && $previous != --skip && $previous != --test-threads && $tests != *"$argument"* ]]; then
            say "no test matches: $argument"
            return 1
        fi
        previous=$argument
    done
}

# Runs some tests of the test build. Unlike cargo, fails if a filter selects none, as after a rename.
run_tests() { # cargo's flag for the target, arguments of the tests...
    local listed
    listed=$("$root/scripts/cargo.sh" ci test --quiet "$1" -- --list "${@:2}") || return
    expect_tests "$listed" "${@:2}" || return
    "$root/scripts/cargo.sh" ci test "$1" -- --nocapture "${@:2}"
}

# Prints the names in backticks from each table column of a page whose heading contains "test".
hazard_tests() {
    awk -F '|' '
        !/^[[:space:]]*\|/ { column = 0; inside = 0; next }
        !inside {
            inside = 1
            for (i = 2; i < NF; i++) if (tolower($i) ~ /test/) column = i
            next
        }
        column {
            cell = $column
            while (match(cell, /`[^`]+`/)) {
                print substr(cell, RSTART + 1, RLENGTH - 2)
                cell = substr(cell, RSTART + RLENGTH)
            }
        }' "$1" | sort -u
}

# Checks the simulation as docs/extend/actors.md depends on it. The test build cannot, because it has every feature.
check_sim_without_evm() {
    # In the test build's directory, most macros and build scripts are already compiled.
    if [ -w "$cache" ]; then local -x CARGO_BUILD_BUILD_DIR=${CARGO_BUILD_BUILD_DIR:-$cache/build}; fi
    "$root/scripts/cargo.sh" check --locked --profile ci --package baton-sim --no-default-features
}

# Builds every target, and fails on any warning of the compiler or of clippy, like `-D warnings`.
deny_warnings() {
    local messages
    clippy-driver --version >/dev/null || { say "run 'rustup component add clippy'" && return 1; }
    "$root/scripts/cargo.sh" ci build --all-targets || return
    # Cargo repeats the warnings of crates that are up to date.
    messages=$("$root/scripts/cargo.sh" ci build --all-targets --quiet --message-format json) || return
    [[ $messages != *'"level":"warning"'* ]]
}

# Makes Go compile without optimisation, debug information, C code and gRPC's trace pages. Programs that use the same
# flags share the compiled standard library.
# shellcheck disable=SC2089,SC2090  # Go parses the quotes
use_quick_go() {
    GOFLAGS="$(go env GOFLAGS) '-gcflags=all=-N -l -dwarf=false' -ldflags=-w -tags=grpcnotrace"
    export GOFLAGS CGO_ENABLED=0
}

# Locks a path in the cache until the script ends, so that another clone waits for the result instead of deleting it.
lock_cached() {
    mkdir -p "$(dirname "$1")"
    exec 9>"$1.lock"
    flock 9
}

# Installs the peers of the external signers' tests, and exports their paths. A test whose peer is missing reports a skip.
find_signers() {
    local path install=$root/scripts/signers.sh
    if [ -z "${BATON_VAULT:-}" ] && path=$(step "Vault" "$install" vault); then export BATON_VAULT=$path; fi
    if [ -z "${BATON_SOFTHSM:-}" ] && path=$(step "SoftHSM" "$install" softhsm); then export BATON_SOFTHSM=$path; fi
    if [ -z "${BATON_KMS_CLIENTS:-}" ] && path=$(step "KMS clients" "$install" clients); then export BATON_KMS_CLIENTS=$path; fi
}

# Builds the outside judge of a year of operation, if Go and its module are available.
find_porcupine() {
    local path
    if [ -z "${BATON_PORCUPINE:-}" ] && path=$(step "Porcupine" "$root/scripts/porcupine.sh"); then export BATON_PORCUPINE=$path; fi
}
