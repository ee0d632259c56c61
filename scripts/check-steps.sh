#!/usr/bin/env bash
# Tests the step runner of `make nightly` with cheap commands.
# shellcheck disable=SC2016  # a step's own shell expands its command
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=scripts/steps.sh
. "$root/scripts/steps.sh"

if [ "${1:-}" = --run ]; then
    export runner=$$
    define_step good 5 'echo good >>ran'
    define_step bad 5 'echo bad >>ran; false; true'
    define_step slow 0.002 'sleep 600'
    define_step cut 5 'echo cut >>ran; [ -e held ] || flock held sh -c "kill $runner; sleep 600"'
    run_steps results "${@:2}"
    exit
fi

unset AGAIN LIMIT MINUTES SEEDS
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

expect() { # exit code, steps that run, part of the output, arguments...
    local status=0
    : >ran
    "$root/scripts/check-steps.sh" --run "${@:4}" 2>output || status=$?
    [[ $status == "$1" && $(xargs <ran) == "$2" && $(<output) == *"$3"* ]] ||
        die "expected $1, '$2' and '$3', but got $status, '$(xargs <ran)' and: $(<output)"
}
expect 1 '' "unknown step 'god'" good god
expect 1 'good bad cut' 'interrupted in cut'
flock --wait 60 held true || die "an interrupted step keeps running"
expect 1 cut 'slow, in an earlier run: TIMED OUT'
expect 1 bad 'failed: bad;' good bad
expect 0 '' passed good cut
AGAIN=1 expect 0 good passed good

define_step build 10 :
for name in a b c d e f g h; do define_step "$name" 20 :; done
define_step check-h 1 : h
[ "$(print_jobs 7 30)" = "make nightly STEPS='build a'"$'\n'"make nightly STEPS='build h check-h' SHORT=1" ] ||
    die "a day has the wrong jobs: $(print_jobs 7 30)"
week=$(for day in {5..11}; do print_jobs "$day" 99; done | cut -d "'" -f 2 | cut -d ' ' -f 2- | sort | xargs)
[ "$week" = "${steps[*]:1}" ] || die "a week does not run each step once: $week"

listed=$'kill::once: test\nfollow::twice: test\n\n2 tests, 0 benchmarks'
expect_tests "$listed" kill:: follow:: --skip slow --test-threads 1 || die "live filters are refused"
if expect_tests "$listed" kill:: renamed:: 2>/dev/null; then die "a dead filter passes beside a live one"; fi
if expect_tests '0 tests, 0 benchmarks' --ignored 2>/dev/null; then die "an empty selection passes"; fi

# Once unset, SECONDS is an ordinary variable. Each seed advances it by ten.
unset SECONDS
SECONDS=0
round() { SECONDS=$((SECONDS + 10 * BATON_SEEDS)); }
rounds() { seeded "$@" round | cut -d ' ' -f 3 | xargs; }
[ "$(rounds 10 2 1000)" = "2 55" ] || die "the seeds do not fill their budget"
[ "$(rounds 10 2 20)" = "2 20" ] || die "the seeds exceed their maximum"
[ "$(SEEDS=500 rounds 10 2 20)" = 500 ] || die "SEEDS does not replace the budget"
if seeded 10 2 20 false; then die "a failed round passes"; fi
