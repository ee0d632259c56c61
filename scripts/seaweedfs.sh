#!/usr/bin/env bash
# Prints the path of SeaweedFS's `weed`: $BATON_WEED, or else one that is installed once from conda-forge.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

if [ -n "${BATON_WEED:-}" ]; then
    realpath -e "$BATON_WEED"
    exit
fi

version=4.18
place=$cache/seaweedfs-$version
lock_cached "$place"
if [ ! -e "$place/complete" ]; then
    command -v micromamba >/dev/null || die "SeaweedFS is missing: set BATON_WEED, or install micromamba"
    say "SeaweedFS: installing version $version once, kept in $place"
    rm -rf "$place"
    micromamba create --yes --quiet --prefix "$place" --override-channels --channel conda-forge "seaweedfs=$version" >&2
    touch "$place/complete"
fi
printf '%s\n' "$place/bin/weed"
