#!/usr/bin/env bash
# Optimises a binary's code layout with llvm-bolt, using a profile of one run. Simulations become a quarter faster,
# because their hot code is spread over a large binary. The binary must be linked with `--emit-relocs`.
#
#   scripts/layout.sh PROGRAM ARGUMENTS...    prints the path of the binary to use
#
# This step is optional. If llvm-bolt is missing or fails, or the optimised binary's output differs, it prints PROGRAM.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

program=$1
shift
laid=$program-laid-out

give_up() { say "layout: $*; using the program as it was linked"; echo "$program"; exit 0; }

if [ "$laid" -nt "$program" ]; then echo "$laid"; exit 0; fi
bolt=$(compgen -c llvm-bolt | grep -xE 'llvm-bolt(-[0-9]+)?' | sort -V | tail -n 1) || true
[ -n "$bolt" ] || give_up "llvm-bolt is not installed (package bolt-22 or another version)"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
"$bolt" "$program" -instrument -instrumentation-file="$work/profile" -o "$work/instrumented" >"$work/log" 2>&1 ||
    give_up "$(tail -n 1 "$work/log")"
"$work/instrumented" "$@" >"$work/first"
"$bolt" "$program" -data="$work/profile" -reorder-blocks=ext-tsp -reorder-functions=cdsort -split-functions \
    -split-all-cold -split-eh -icf=1 -hugify -plt=hot -peepholes=all -inline-small-functions -frame-opt=hot \
    -simplify-rodata-loads -indirect-call-promotion=all -o "$work/laid-out" >"$work/log" 2>&1 ||
    give_up "$(tail -n 1 "$work/log")"
"$work/laid-out" "$@" >"$work/second"
cmp -s "$work/first" "$work/second" || give_up "it ran otherwise than before"
mv "$work/laid-out" "$laid"
echo "$laid"
