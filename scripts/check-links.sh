#!/usr/bin/env bash
# Checks the links of the manual, without following those to other sites:
# - the file and the anchor of each Markdown link exist;
# - so do those of each path below docs/ that the program, the chart, an alert or a script names;
# - each page is in the index of its directory;
# - each alert has a runbook, and that section names the alert.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

# The last release's files in tests/outside are frozen, so their links cannot follow a page.
find . \( -name .git -o -name target -o -name node_modules -o -path './tests/outside/*/*' \) -prune -o -printf '%y %P\n' |
    LC_ALL=C awk -f scripts/links.awk >&2
