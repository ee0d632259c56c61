#!/usr/bin/env bash
# Prints the directory of Node.js 26 or later: the one in PATH if it is new enough, or else one that is installed once
# from conda-forge. Fails without printing a directory if neither is available.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

major=26
if [[ $(node --version 2>/dev/null) =~ ^v([0-9]+) ]] && ((BASH_REMATCH[1] >= major)); then
    dirname "$(command -v node)"
    exit
fi

place=$cache/nodejs-$major
mkdir -p "$cache"
# Concurrent callers wait for the first one's installation.
exec 9>"$place.lock"
flock 9
if [ ! -e "$place/complete" ]; then
    command -v micromamba >/dev/null || die "Node.js $major or later is missing: install it, or install micromamba"
    say "Node.js: installing version $major once, kept in $place"
    # An interrupted installation leaves a directory without the marker.
    rm -rf "$place"
    micromamba create --yes --quiet --prefix "$place" --override-channels --channel conda-forge "nodejs=$major" >&2
    touch "$place/complete"
fi
printf '%s\n' "$place/bin"
