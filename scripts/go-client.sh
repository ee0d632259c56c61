#!/usr/bin/env bash
# Builds tests/go-client, which uses go-ethereum's clients, and prints its path.
# It shares its packages with scripts/geth.sh, and takes seconds after that script.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

cd "$root/tests/go-client"
program=$cache/go-client-$(cat go.mod go.sum main.go | sha256sum | cut -c 1-12)
lock_cached "$program"
if [ ! -x "$program" ]; then
    command -v go >/dev/null || die "Go is missing"
    go build -buildvcs=false -ldflags='-s -w' -o "$program.new" . >&2
    mv "$program.new" "$program"
fi
printf '%s\n' "$program"
