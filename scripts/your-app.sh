#!/usr/bin/env bash
# Builds the app of docs/extend/your-app.md as a reader would, and prints its path. The app is built outside the
# workspace from the guide's files. It depends on Baton by the git URL of a local clone of the last commit.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

place=$root/target/your-app
if mkdir -p "$cache" 2>/dev/null && [ -w "$cache" ]; then place=$cache/your-app; fi
app=$place/counter
# Keep this path fixed, because cargo caches builds by URL.
remote=$place/baton
rm -rf "$app" "$remote"
mkdir -p "$app/src"
git clone --quiet --bare "$root" "$remote"

# Extracts the guide's code block that is marked with the given file name.
file() {
    awk -v mark="\`\`\`toml $1" '$0 == mark { inside = 1; next } /^```$/ { inside = 0 } inside' "$root/docs/extend/your-app.md" >"$app/$1"
    [ -s "$app/$1" ] || die "the page has no $1"
}
file Cargo.toml
grep -q '"https://…"' "$app/Cargo.toml" || die "the page's Cargo.toml names no URL to replace"
sed -i "s|https://…|file://$remote|" "$app/Cargo.toml"
cp "$root/node/examples/counter.rs" "$app/src/main.rs"
cp "$root/Cargo.lock" "$app"

exports=$("$root/scripts/rocksdb.sh" --quick)
eval "$exports"
cd "$app"
CARGO_TARGET_DIR=$place/target cargo build --quiet --config profile.dev.debug=false >&2 || die "the app of the page does not build"
echo "$place/target/debug/counter"
