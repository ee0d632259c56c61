# shellcheck shell=sh
# Gives programs the variables of files such as /etc/baton.env. systemd reads the files, as it does for the node's unit.
# Without systemd, the container passes the variables.

# Prints an `export` command for each variable of a unit with $environment_files. The unit writes to a file, because
# `systemd-run --pipe` needs D-Bus, and SELinux refuses it the pipes of SSH.
unit_exports() (
    output=$(mktemp /run/baton-environment.XXXXXXXX) || exit
    trap 'rm -f "$output"' EXIT
    trap 'exit 1' HUP INT TERM
    for file in $environment_files; do set -- "$@" -p "EnvironmentFile=-$file"; done
    systemd-run --quiet --collect -p Type=oneshot -p "StandardOutput=append:$output" -p StandardError=journal "$@" \
        /bin/sh -c 'export -p' </dev/null && cat "$output"
)

# Runs a program with the variables of $environment_files. They do not reach the calling script. The program is a child
# of that script, so it has the script's streams and limits, and ends with its SSH session.
with_environment() (
    environment_files=${environment_files-/etc/baton.env} exports=''
    for file in $environment_files; do
        if [ -e "$file" ] && [ -d /run/systemd/system ]; then exports=$(unit_exports) || exit; break; fi
    done
    program=$(command -v "$1") || { echo "$1 is not installed" >&2; exit 127; }
    shift
    set -- "$program" "$@"
    eval "$exports"
    exec "$@"
)
