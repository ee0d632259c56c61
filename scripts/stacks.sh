#!/usr/bin/env bash
# Saves the stacks of all threads of a child of the caller ($1) and of that child's children, and prints the files' names.
# Only programs named baton* or like $BATON_BIN count. Does nothing without gdb. Each process takes about a minute at most.
set -euo pipefail

command -v gdb >/dev/null || exit 0
children() { grep -lsx "PPid:.$1" /proc/[0-9]*/status | cut -d / -f 3; }

# The ID of a child that has ended may belong to another process by now.
grep -qsx "PPid:.$PPID" "/proc/$1/status" || exit 0
program=$(basename "${BATON_BIN:-baton}")
for pid in "$1" $(children "$1"); do
    name=$(cat "/proc/$pid/comm" 2>/dev/null) || continue
    [[ -e /proc/$pid/exe && ($name == baton* || $name == "${program:0:15}") ]] || continue
    file=$(mktemp --tmpdir "baton-stacks-$pid-XXXX.txt")
    xargs -0 <"/proc/$pid/cmdline" >"$file" || continue
    # Function names suffice, and debug information is slow to load.
    DEBUGINFOD_URLS='' timeout --kill-after 5 60 gdb --batch --nx --readnever --pid "$pid" \
        -ex 'thread apply all -c backtrace 100' >>"$file" 2>&1 || true
    if grep -q '^#0 ' "$file"; then echo "stacks of $name: $file"; else echo "gdb read no stacks of $name: $file"; fi
done
