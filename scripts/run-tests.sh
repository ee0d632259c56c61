#!/usr/bin/env bash
# Runs the test binaries that scripts/test.sh has built, and writes one log per binary.
#
#     scripts/run-tests.sh DIRECTORY test|ci|all [ARGUMENTS OF THE TESTS]
#
# DIRECTORY holds cargo's messages, `build.json`, and receives the logs. The second argument is the highest tier of
# tests/tiers.txt that runs. Arguments of the tests select among all tests instead.
#
# Tests of processes mostly wait, so many run at once. They follow the unit tests, because their nodes make blocks
# however busy the machine is, and can starve other tests. Those in tests/quiet.txt come last, one at a time. The tests
# in virtual time only compute, so they take the CPU time that the others leave.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

work=$1 tier=$2
shift 2
arguments=("$@")

# No test reaches a public host, and each HTTP client would parse all of the system's root certificates.
no_roots=(-u SSL_CERT_DIR SSL_CERT_FILE=/dev/null)

# Prints the name, the package directory and the path of each test binary, separated by tabs.
binaries() {
    grep '"test":true},"features"' "$work/build.json" | grep -vE '"kind":\["(bench|example)"\]' |
        sed -E 's|.*"manifest_path":"(.*)/Cargo.toml".*"name":"([^"]*)".*"executable":"([^"]*)".*|\2\t\1\t\3|' | sort
}

# Prints `PROGRAM::TEST BINARY` for each test that these arguments select. BINARY is a file name.
list() {
    local name directory binary
    while IFS=$'\t' read -r name directory binary; do
        "$binary" --list "$@" | sed -n "s/^\(.*\): test$/$name::\1 ${binary##*/}/p" || return
    done < <(binaries)
}

# Runs a command, and prints its result in one line, or its failures.
logged() { # log, title, command...
    local log=$work/$1.log title=$2 status=0
    "${@:3}" >"$log" 2>&1 </dev/null || status=$?
    if ((status != 0)); then
        grep -vE '^test .* \.\.\. ok' "$log" || true
        echo "$title: FAILED ($status)"
        touch "$work/failed"
    else
        awk -v title="$title" '/^test result: / { passed += $4; seconds += $NF }
            END { if (passed) printf "  %-32s %5d passed in %4d s\n", title, passed, seconds }' "$log"
    fi
}

# Runs the selected tests of one lane, binary by binary.
run() { # lane, niceness
    local name directory binary tests exact=(--exact)
    [[ " ${arguments[*]} " != *" --exact "* ]] || exact=()
    while IFS=$'\t' read -r name directory binary; do
        mapfile -t tests < <(awk -v lane="$1" -v binary="${binary##*/}" \
            '$2 == lane && $4 == binary { print substr($3, index($3, "::") + 2) }' "$work/selected.txt")
        ((${#tests[@]} > 0)) || continue
        # The harness of a stable compiler reports times only with RUSTC_BOOTSTRAP.
        logged "${binary##*/}-$1" "$name" env -C "$directory" "${no_roots[@]}" RUSTC_BOOTSTRAP=1 nice -n "$2" \
            "$binary" -Z unstable-options --report-time "${exact[@]}" "${arguments[@]}" "${tests[@]}"
    done < <(binaries)
}

list "${arguments[@]}" >"$work/tests.txt"
if ((${#arguments[@]} > 0)); then
    # A selection is small, so it needs no quiet lane.
    awk -f scripts/tiers.awk /dev/null /dev/null /dev/null "$work/tests.txt" >"$work/selected.txt"
else
    hazard_tests docs/internals/hazards.md >"$work/hazards.txt"
    awk -f scripts/tiers.awk tests/tiers.txt "$work/hazards.txt" tests/quiet.txt "$work/tests.txt" >"$work/tiers.txt"
    case $tier in
        test) tiers='test' ;;
        ci) tiers='test|ci' ;;
        all) tiers='test|ci|all' ;;
    esac
    grep -E "^($tiers) " "$work/tiers.txt" >"$work/selected.txt"
    list --ignored >"$work/ignored.txt"
    grep -vE "^($tiers) " "$work/tiers.txt" | grep -vFf "$work/ignored.txt" >"$work/left.txt" || true
fi

in_real_time() {
    run units 0
    RUST_TEST_THREADS=${RUST_TEST_THREADS:-$((2 * $(nproc) < 12 ? 2 * $(nproc) : 12))} run busy 0
    RUST_TEST_THREADS=1 run quiet 0
    if [ "$tier" != test ] && ((${#arguments[@]} == 0)); then
        logged doc "doc tests" scripts/cargo.sh ci test --doc --no-fail-fast
    fi
}

# A pipeline, unlike a background job, ends with Ctrl-C.
{ run virtual 10 >&3 | in_real_time; } 3>&1
[ ! -e "$work/failed" ]
