#!/usr/bin/env bash
# Checks that every test named in docs/internals/hazards.md exists. A name with a slash is a file path.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

page=${1:-docs/internals/hazards.md}
if [ ! -e "$page" ]; then
    say "check-hazards: there is no $page yet, nothing to check"
    exit 0
fi

names=$(hazard_tests "$page")
[ -n "$names" ] || die "$page names no test: is there a table with a column of tests?"

missing=0
while read -r name; do
    if [[ $name == */* ]]; then
        [ -e "$name" ] && continue
    else
        function=${name##*::}
        grep -rqE "\bfn ${function//[^A-Za-z0-9_]/}\b" --include='*.rs' messages storage actors node tests benches && continue
    fi
    say "check-hazards: $page names $name, which does not exist"
    missing=$((missing + 1))
done <<<"$names"
((missing == 0)) || die "$missing of the tests named in $page do not exist"
say "check-hazards: all $(wc -l <<<"$names") tests named in $page exist"
