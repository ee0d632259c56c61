#!/usr/bin/env bash
# Builds the manual as a searchable site in target/book. The table of contents is derived from the index pages.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

PATH=$PATH:$cache/mdbook/bin
if ! command -v mdbook >/dev/null; then
    command -v micromamba >/dev/null || die "install mdBook, for example with 'cargo install --locked mdbook'"
    step "mdBook" micromamba create --yes --quiet --prefix "$cache/mdbook" --override-channels --channel conda-forge mdbook=0.5
fi
scripts/check-links.sh

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/src"
cp docs/book.toml "$work"

# Prints the pages in the first column of an index, and those of nested indexes.
chapters() { # index indentation
    local path title
    sed -n 's/^| \[\([^]]*\)\](\([^)#]*\.md\)) |.*/\2 \1/p' "$1" | while read -r path title; do
        path=$(realpath --relative-to . "$(dirname "$1")/$path")
        echo "$2- [$title]($path)"
        if [[ $path == */README.md ]]; then chapters "$path" "$2  "; fi
    done
}
{
    printf '[Baton](README.md)\n[Contents](docs/README.md)\n\n'
    chapters docs/README.md ""
} >"$work/src/SUMMARY.md"

# The site keeps the repository's layout and has the source files that pages link to, so no link needs rewriting.
cp -R ./*.md docs "$work/src"
grep -roE --include '*.md' '\]\([^):#]+[)#]' ./*.md docs | sed -E 's/[^/]*:\]\((.*).$/\1/' |
    xargs realpath --quiet --canonicalize-missing --relative-to . | sort -u | while read -r path; do
    if [ -e "$path" ] && [ ! -e "$work/src/$path" ]; then cp -R --parents "$path" "$work/src"; fi
done

mdbook build "$work" --dest-dir "$root/target/book"
say "open target/book/index.html"
