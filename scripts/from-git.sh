#!/usr/bin/env bash
# Uses the last commit through a git URL, outside the checkout and without its lock file or cargo configuration:
# installs the binary and runs a devnet, then runs the README's cluster simulation in the crate of docs/extend/actors.md.
#
# SHORT=1 installs with the profile of `make run`, because a debug build records no commit. It also links the cached
# RocksDB instead of compiling it for each of the three builds. A failed run keeps its directory.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

work=$(mktemp -d)
trap 'if (($? == 0)); then rm -rf "$work"; else say "the builds are kept in $work"; fi' EXIT
git clone --quiet --bare "$root" "$work/baton"
url=file://$work/baton
export CARGO_TARGET_DIR=$work/target
unset RUSTFLAGS
profile=release
if [ -n "${SHORT:-}" ]; then
    profile=quick
    export CARGO_PROFILE_DEV_DEBUG=false
    exports=$("$root/scripts/rocksdb.sh" --quick)
    eval "$exports"
fi
cd "$work"

installed() {
    cargo install --locked --profile "$profile" --git "$url" baton --root "$work" || return
    bin/baton version | tee version.log
    grep -qF "($(git -C "$work/baton" rev-parse --short=12 HEAD))" version.log || return
    bin/baton devnet --engine evm --nodes 1 --home devnet --sample --for 20s 2>&1 | tee devnet.log
    grep -q 'executed "1 ether' devnet.log
}
step "cargo install" installed

# Prints the last code block of a page that has the given opening line.
block() {
    awk -v mark="\`\`\`$2" '$0 == mark { inside = 1; text = ""; next } /^```$/ { inside = 0 }
        inside { text = text $0 "\n" } END { printf "%s", text }' "$root/$1"
}
mkdir -p simulation/src simulation/.cargo
cd simulation
block docs/extend/actors.md "toml Cargo.toml" | sed "s|https://…|$url|" >Cargo.toml
printf 'fn main() {\n%s\n}\n' "$(block README.md rust)" >src/main.rs

names_the_flag() {
    if cargo check 2>errors; then return 1; fi
    grep -F 'rustflags = ["--cfg", "tokio_unstable"]' errors || { cat errors >&2 && return 1; }
}
step "the error without tokio_unstable" names_the_flag
block docs/extend/actors.md "toml .cargo/config.toml" >.cargo/config.toml
step "a simulation" cargo run
