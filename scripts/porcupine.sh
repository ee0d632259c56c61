#!/usr/bin/env bash
# Builds tests/porcupine, which judges the clients' record of a year of operation, and prints its path.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

command -v go >/dev/null || die "Go is missing"
where=$root/target
if mkdir -p "$cache" 2>/dev/null && [ -w "$cache" ]; then where=$cache; fi
cd "$root/tests/porcupine"
judge=$where/porcupine-$(cat go.mod go.sum main.go | sha256sum | cut -c 1-12)
lock_cached "$judge"
if [ ! -x "$judge" ]; then
    use_quick_go
    go build -buildvcs=false -o "$judge.partial" . >&2
    mv "$judge.partial" "$judge"
fi
printf '%s\n' "$judge"
