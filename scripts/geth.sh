#!/usr/bin/env bash
# Builds geth once from the Go module proxy and prints its path. Tests compare the EVM engine with it.
# Fails without printing a path if Go or the proxy is unavailable. With `--built`, fails instead of building.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

version=v1.17.12
place=$cache/geth-$version
if [ ! -x "$place/geth" ]; then
    if [ "${1:-}" = --built ]; then exit 1; fi
    command -v go >/dev/null || die "Go is missing: install it, or name a geth in BATON_GETH"
    say "geth: building $version once (8 minutes of CPU time), kept in $place"
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    (cd "$work" && GOBIN=$work GOFLAGS=-mod=mod go install "github.com/ethereum/go-ethereum/cmd/geth@$version") >&2
    mkdir -p "$place"
    # Rename into place, so that an interruption leaves no partial binary.
    cp "$work/geth" "$place/.geth.$$" && mv "$place/.geth.$$" "$place/geth"
fi
printf '%s\n' "$place/geth"
