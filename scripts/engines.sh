#!/usr/bin/env bash
# Builds an example engine with the commands in docs/extend/any-language.md, and prints its path.
#
#   scripts/engines.sh go|python [FILE]
#
# FILE has other commands to use, such as those of the last release.
# The result is reused until the commands or sources change. It is kept in the cache directory if that is writable.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

language=${1:-}
case $language in
    go)
        command -v go >/dev/null || die "Go is missing"
        use_quick_go
        ;;
    python) ;;
    *) die "usage: $0 go|python [FILE]" ;;
esac
command -v python3 >/dev/null || die "Python is missing"

commands=$(awk -v mark="\`\`\`sh $language" '$0 == mark { inside = 1; next } /^```$/ { inside = 0 } inside' "$root/docs/extend/any-language.md")
[ -z "${2:-}" ] || commands=$(cat "$2")
[ -n "$commands" ] || die "the page has no commands for $language"

where=$root/target
if mkdir -p "$cache" 2>/dev/null && [ -w "$cache" ]; then where=$cache; fi
files=$(cd "$root" && find messages/proto "tests/engines/$language" -type f ! -name '*.pyc' | LC_ALL=C sort | xargs cat)
place=$where/engine-$language-$(printf '%s' "$commands$files" | sha256sum | cut -c 1-12)
lock_cached "$place"
if [ ! -e "$place/complete" ]; then
    rm -rf "$place"
    mkdir -p "$place"
    cd "$place"
    BATON=$root bash -euo pipefail -c "$commands" >&2 || die "the commands of the page fail"
    touch complete
fi
printf '%s\n' "$place/counter"
