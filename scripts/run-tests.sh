#!/usr/bin/env bash
# Runs the test binaries that scripts/test.sh has built, and writes one log per binary.
#
#     scripts/run-tests.sh DIRECTORY all|quick [ARGUMENTS OF THE TESTS]
#
# DIRECTORY holds cargo's messages, `build.json`, and receives the logs. Tests of processes mostly wait, so many run at
# once, beside the unit tests. Those in tests/quiet.txt follow one at a time. The tests in virtual time only compute, so they
# take the processor time that the others leave. Their scenarios come before the histories, whose timeout is shorter.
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

# Runs the binaries whose names grep selects with these options. `extra` holds further arguments of the tests.
run() { # lane, niceness, grep options...
    local name directory binary selection options index
    while IFS=$'\t' read -r name directory binary; do
        grep -q "${@:3}" <<<"$name" || continue
        selection=("")
        if [ "$tier" = quick ] && grep -q "^$name:" tests/quick.txt; then
            mapfile -t selection < <(sed -n "s/^$name: *//p" tests/quick.txt)
        fi
        for index in "${!selection[@]}"; do
            read -r -a options <<<"${selection[index]}"
            # The harness of a stable compiler reports times only with RUSTC_BOOTSTRAP.
            logged "${binary##*/}-$1-$index" "$name" env -C "$directory" "${no_roots[@]}" RUSTC_BOOTSTRAP=1 nice -n "$2" \
                "$binary" -Z unstable-options --report-time "${options[@]}" "${extra[@]}" "${arguments[@]}"
        done
    done < <(binaries)
}

# A selection of tests is small, so only the whole suite sets the quiet ones aside.
is_whole() { [ "$tier" = all ] && ((${#arguments[@]} == 0)); }
quiet=()
if is_whole; then mapfile -t quiet < <(grep -vE '^(#|$)' tests/quiet.txt); fi

extra=()
processes() {
    local extra=("${quiet[@]/#/--skip=}")
    RUST_TEST_THREADS=${RUST_TEST_THREADS:-$((2 * $(nproc) < 12 ? 2 * $(nproc) : 12))} run busy 0 -x processes
}
units() {
    run units 0 -x year
    run units 0 -vxE 'simulated|processes|year'
}
quiet_processes() {
    local extra=("${quiet[@]}")
    if is_whole; then RUST_TEST_THREADS=1 run quiet 0 -x processes; fi
}
in_real_time() {
    processes >&3 | units
    quiet_processes
    if is_whole; then logged doc "doc tests" scripts/cargo.sh ci test --doc --no-fail-fast; fi
}

# A pipeline, unlike a background job, ends with Ctrl-C.
{ run virtual 10 -x simulated >&3 | in_real_time; } 3>&1
[ ! -e "$work/failed" ]
