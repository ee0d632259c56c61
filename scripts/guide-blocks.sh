#!/usr/bin/env bash
# Prints the shell blocks of the manual in a checkout (default: this one), each under a line `==> PAGE`.
set -euo pipefail
export LC_ALL=C
cd "${1:-$(dirname "$0")/..}/docs"
# The YAML of the plan's guide is the input of its commands.
awk '
    /^ *```$/ { inside = 0 }
    inside { print substr($0, indent) }
    /^ *```(sh|bash)( |$)/ || (/^```yaml$/ && FILENAME ~ /cluster-plan/) {
        inside = 1
        indent = index($0, "`")
        print "==> " FILENAME
    }
' {start,concepts,operate,ethereum,extend,reference}/*.md
