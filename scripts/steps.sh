# shellcheck shell=bash
# Runs long steps with time limits, and keeps their results. Source this file after lib.sh.

steps=()
declare -A step_limits step_commands step_inputs

# Defines a step. Its command runs in a new shell, which has only exported functions and variables.
define_step() { # name, limit in minutes, command, [step whose output it tests]
    steps+=("$1")
    step_limits[$1]=$2 step_commands[$1]=$3 step_inputs[$1]=${4:-}
}

# Prints the commands of one day, each for a fresh clone. Seven consecutive days cover all steps. Each command begins
# with the first step, which builds, and takes the short form if its steps' limits exceed the available time.
print_jobs() { # number of the day, minutes per command
    local job other names minutes number=0
    for job in "${steps[@]:1}"; do
        [ -z "${step_inputs[$job]}" ] || continue
        ((number++ % 7 == $1 % 7)) || continue
        names=${steps[0]} minutes=${step_limits[${steps[0]}]}
        for other in "${steps[@]}"; do
            [[ $other == "$job" || ${step_inputs[$other]} == "$job" ]] || continue
            names+=" $other" minutes=$((minutes + ${step_limits[$other]}))
        done
        echo "make nightly STEPS='$names'$( ((minutes <= $2)) || echo ' SHORT=1')"
    done
}

# Runs a command with a growing number of seeds in BATON_SEEDS, for about MINUTES. SEEDS sets a fixed number instead.
# Each round is sized by the duration of the last, so every test gets its share, and reaches its final checks.
seeded() { # default minutes, seeds of the first round, most seeds, command...
    local end=$((SECONDS + ${MINUTES:-$1} * 60)) count=${SEEDS:-$2} most=${SEEDS:-$3} start next
    while :; do
        start=$SECONDS
        BATON_SEEDS=$count "${@:4}" || return
        echo "passed with $count of $most seeds"
        next=$((count * (end - SECONDS) / (SECONDS - start + 1)))
        # A round repeats the seeds of the last one, so a small gain is not worth its time.
        ((count < most && (next >= most || next >= 2 * count))) || return 0
        count=$((next < most ? next : most))
    done
}
export -f seeded

# Runs one step, and writes its log and its result. An interrupted step has no result.
run_step() { # directory, name
    local name=$2 log=$1/$2.log result=$1/$2.result limit=${LIMIT:-${step_limits[$2]}}
    local start=$SECONDS minutes=0 status=0 interrupted='' outcome pid
    rm -f "$result"
    say "== $name: at most $limit min, log in $log"
    trap 'interrupted=1' INT TERM HUP
    # `timeout` leads a new process group. A background job would ignore SIGINT, which some tests send.
    env --default-signal=INT,QUIT timeout --kill-after 30 "${limit}m" \
        bash -euo pipefail -c "${step_commands[$name]}" >"$log" 2>&1 </dev/null 8>&- &
    pid=$!
    while [ -z "$interrupted" ] && kill -0 "$pid" 2>/dev/null; do
        sleep 0.2 || true
        if (((SECONDS - start) / 60 > minutes)); then
            minutes=$(((SECONDS - start) / 60))
            say "   $name, $minutes min: $(tail -n 1 "$log" | cut -c 1-160)"
        fi
    done
    [ -z "$interrupted" ] || kill "$pid" 2>/dev/null || true
    wait "$pid" || status=$?
    # The step's other processes get ten seconds to clean up.
    kill -- "-$pid" 2>/dev/null || true
    for _ in {1..50}; do
        kill -0 -- "-$pid" 2>/dev/null || break
        sleep 0.2 || true
    done
    kill -KILL -- "-$pid" 2>/dev/null || true
    trap - INT TERM HUP
    [ -z "$interrupted" ] || die "interrupted in $name: the same command continues there"
    case $status in
        0) outcome=passed ;;
        124) outcome="TIMED OUT" ;;
        *) outcome="FAILED ($status)" ;;
    esac
    ((status == 0)) || tail -n 40 "$log" >&2
    {
        echo "$outcome after $(((SECONDS - start) / 60)) min $(((SECONDS - start) % 60)) s"
        grep -aoE '(^passed with|BATON-SKIP) .*' "$log" | sed 's/^/   /' || true
    } >"$result.partial"
    mv "$result.partial" "$result"
    say "== $name: $(cat "$result")"
}

# Runs the named steps, or all, and fails unless each has passed. A step with a result in the directory runs again only
# if AGAIN is set, or if it has failed and is named.
run_steps() { # directory, names...
    local directory=$1 name result failed=()
    shift
    for name; do
        [ -n "${step_limits[$name]:-}" ] || die "unknown step '$name': the steps are ${steps[*]}"
    done
    [[ ${LIMIT:-1} =~ ^[0-9]*\.?[0-9]+$ ]] || die "LIMIT must be a number of minutes"
    mkdir -p "$directory"
    exec 8>"$directory/lock"
    flock --nonblock 8 || die "another run uses $directory"
    for name in "${steps[@]}"; do
        (($# == 0)) || [[ " $* " == *" $name "* ]] || continue
        result=$directory/$name.result
        if [ -z "${AGAIN:-}" ] && [ -s "$result" ] && { (($# == 0)) || grep -q ^passed "$result"; }; then
            say "== $name, in an earlier run: $(cat "$result")"
        else
            run_step "$directory" "$name"
        fi
        grep -q ^passed "$result" || failed+=("$name")
    done
    ((${#failed[@]} == 0)) || die "failed: ${failed[*]}; name them in STEPS to repeat them; the logs are in $directory"
}
