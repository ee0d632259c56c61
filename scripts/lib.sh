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
