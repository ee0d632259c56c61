# shellcheck shell=bash
# Helpers for the scripts that run a guide's commands: a working directory with the binary in PATH, named background
# processes that end with the script, and polling. Source this file after lib.sh.

declare -A running=()
work=

# Creates and enters the working directory. $BATON_BIN selects the binary (default: the release build).
begin_work() {
    local program=${BATON_BIN:-$root/target/release/baton}
    [ -x "$program" ] || die "there is no program at $program: build it, or name one in BATON_BIN"
    work=$(mktemp -d)
    trap clean_up EXIT
    mkdir "$work/bin"
    ln -s "$(realpath "$program")" "$work/bin/baton"
    export PATH=$work/bin:$PATH
    cd "$work" || exit 1
}

clean_up() {
    local status=$?
    # shellcheck disable=SC2046  # one word per process
    kill $(jobs -p) 2>/dev/null || true
    wait 2>/dev/null || true
    if ((status != 0)); then
        say "failed; the ends of the logs:"
        tail -n 15 "$work"/*.log >&2 || true
    fi
    rm -rf "$work"
}

run() { # name, command...; runs the command in the background and logs to name.log
    local name=$1
    shift
    "$@" >>"$name.log" 2>&1 &
    running[$name]=$!
}

# Waits for a background process to exit and returns its status.
gone() { # name
    local status=0
    wait "${running[$1]}" 2>/dev/null || status=$?
    unset "running[$1]"
    return "$status"
}

until_true() { # description, command...
    local what=$1 i
    shift
    for ((i = 0; i < 1200; i++)); do
        if "$@"; then return 0; fi
        sleep 0.1
    done
    say "waited two minutes for $what"
    return 1
}

answers() { curl -s -o /dev/null "http://$1/health/live"; } # address
