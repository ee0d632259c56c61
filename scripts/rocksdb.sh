#!/usr/bin/env bash
# Puts the RocksDB library of the `rocksdb` crate into the cache directory, once for every target directory and
# clone. Prints the variables that make cargo link it:
#
#     eval "$(scripts/rocksdb.sh [--quick] [TARGET])"
#
# --quick is for tests and devnets. It takes a library that is already there, else conda-forge's if micromamba is
# installed, else it builds with less optimisation. TARGET is a Rust target triple, and always needs a build. CXX, CXXFLAGS
# and RUSTFLAGS apply as they do in a cargo build, and each combination gets its own library.
#
# A build takes the crate's sources, unchanged. This step only saves time: if it fails, the script prints no variables and
# cargo builds the library itself.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

give_up() { say "rocksdb: $*; cargo builds its own, which takes three times as long"; exit 0; }

# RocksDB's own releases use level 2.
level=2 is_quick=false
if [ "${1:-}" = --quick ]; then level=1 is_quick=true && shift; fi
triple=${1:-}

if [ -n "${ROCKSDB_LIB_DIR:-}" ]; then
    # Keep the library that the caller has chosen.
    printf 'export ROCKSDB_LIB_DIR=%q\n' "$ROCKSDB_LIB_DIR"
    [ -z "${ROCKSDB_STATIC:-}" ] || printf 'export ROCKSDB_STATIC=%q\n' "$ROCKSDB_STATIC"
    exit 0
fi

version=$(grep -A 1 '^name = "librocksdb-sys"$' "$root/Cargo.lock" | sed -n 's/^version = "\([^+"]*\).*"/\1/p')
[ -n "$version" ] || give_up "Cargo.lock names no librocksdb-sys"
dependency=$(grep '^rocksdb = ' "$root/Cargo.toml")
# shellcheck disable=SC2086  # CXX may hold arguments
compiler=$(${CXX:-c++} --version 2>/dev/null) || give_up "there is no C++ compiler"
flags=$(env | grep -E '^((TARGET_)?CXX(FLAGS)?(_[A-Za-z0-9_-]+)?|RUSTFLAGS)=' | sort || true)
key=$(printf '%s\n' "$dependency" "$compiler" "$flags" | sha256sum | cut -c 1-12)
place_of() { echo "$cache/rocksdb/$version-${triple:-$(uname -m)}-O$1-$key"; }
# A build keeps the library that it began with, because another path would make cargo compile Baton again.
if [ ! -s "$(place_of "$level")/librocksdb.a" ] && [ -s "$(place_of 2)/librocksdb.a" ]; then level=2; fi
place=$(place_of "$level")
library=$place/librocksdb.a

# The crate's version ends with RocksDB's own, as in 0.19.0+11.8.1.
upstream=$(grep -A 1 '^name = "librocksdb-sys"$' "$root/Cargo.lock" | sed -n 's/^version = ".*+\(.*\)"/\1/p')
prebuilt=$cache/rocksdb/conda-forge-$upstream

# The shared library needs a newer C++ library than most systems have. A program records the soname of each library
# that it links. So cargo gets copies of both whose sonames are the originals' full paths, and programs need no variable.
install_prebuilt() {
    local originals=$prebuilt/env/lib name
    lock_cached "$prebuilt"
    [ ! -s "$prebuilt/librocksdb.so" ] || return 0
    say "rocksdb: installing version $upstream from conda-forge into $prebuilt"
    rm -rf "$prebuilt"
    timeout 600 micromamba create --quiet --yes --prefix "$prebuilt/env" --override-channels --channel conda-forge \
        "rocksdb=$upstream=*default" patchelf >&2 || return
    for name in libstdc++.so librocksdb.so; do
        cp -L "$originals/$name" "$prebuilt/partial" || return
        "$prebuilt/env/bin/patchelf" --set-soname "$originals/$name" "$prebuilt/partial" || return
        "$prebuilt/env/bin/patchelf" --set-rpath "$originals" "$prebuilt/partial" || return
        mv "$prebuilt/partial" "$prebuilt/$name" || return
    done
}

if "$is_quick" && [ -z "$triple" ]; then
    if [ ! -s "$library" ] && command -v micromamba >/dev/null; then
        (install_prebuilt) || say "rocksdb: conda-forge's library is not available"
    fi
    if [ -s "$prebuilt/librocksdb.so" ]; then
        printf 'export ROCKSDB_LIB_DIR=%q\n' "$prebuilt"
        exit 0
    fi
fi

# Copies the crate and groups its source files into six units, like the unity build of RocksDB's Makefile. Headers
# dominate the compile time, and are then parsed 6 times instead of 343.
join_sources() {
    local work=$1 manifest
    manifest=$(cd "$work" && cargo metadata --format-version 1 |
        grep -o '"[^"]*/librocksdb-sys-[^"/]*/Cargo.toml"' | head -n 1 | tr -d '"')
    [ -f "$manifest" ] || return 1
    cp -R "$(dirname "$manifest")" "$work/joined" || return 1
    # Skip build_version.cc, because the crate supplies its own.
    (cd "$work/joined/rocksdb" &&
        grep -v '^util/build_version.cc$' ../rocksdb_lib_sources.txt | sed 's/.*/#include "&"/' >includes &&
        split --number l/6 -d --additional-suffix=.cc includes joined_ &&
        printf '%s\n' joined_*.cc >../rocksdb_lib_sources.txt) || return 1
    cat >>"$work/Cargo.toml" <<TOML

[patch.crates-io]
librocksdb-sys = { path = "joined" }
TOML
}

build() {
    local work=$1
    mkdir -p "$work/src"
    : >"$work/src/lib.rs"
    # Use the workspace's features and exact versions.
    cat >"$work/Cargo.toml" <<TOML
[package]
name = "rocksdb-once"
edition = "2021"

[dependencies]
$dependency

[workspace]

[profile.release]
opt-level = $level
debug = false
TOML
    cp "$root/Cargo.lock" "$work/Cargo.lock"
    join_sources "$work" || return 1
    (cd "$work" && CARGO_TARGET_DIR=$work/target \
        cargo build --release --package librocksdb-sys ${triple:+--target "$triple"}) >"$work/log" 2>&1 ||
        { tail -n 30 "$work/log" >&2 && return 1; }
    local built
    built=$(find "$work/target" -path '*/out/librocksdb.a' | head -n 1)
    [ -n "$built" ] || return 1
    # Rename into place, so that an interruption leaves no partial library.
    cp "$built" "$place/.librocksdb.a.$$" && mv "$place/.librocksdb.a.$$" "$library"
}

# Reports the number of compiled units whenever it changes, until the directory is gone.
show_progress() {
    local work=$1 shown=0 compiled
    while [ -d "$work" ]; do
        compiled=$(find "$work/target" -name '*joined_*.o' -size +0 2>/dev/null | wc -l || true)
        if ((compiled > shown)); then say "rocksdb: $compiled of 6 parts"; fi
        shown=$compiled
        sleep 1
    done
}

if [ ! -s "$library" ]; then
    mkdir -p "$place" 2>/dev/null || give_up "cannot make $place"
    [ -w "$place" ] || give_up "cannot write to $place"
    exec 9>"$cache/rocksdb/.lock"
    if command -v flock >/dev/null; then
        flock 9
        # Remove the leftovers of killed builds.
        rm -rf "$cache"/rocksdb/.build.*
    fi
    if [ ! -s "$library" ]; then
        say "rocksdb: building the library once, kept in $place"
        rm -f "$place"/.librocksdb.a.*
        work=$(mktemp -d "$cache/rocksdb/.build.XXXXXX") || give_up "cannot make a directory in $cache"
        trap 'rm -rf "$work"' EXIT
        trap 'exit 130' INT TERM HUP
        show_progress "$work" >/dev/null 9>&- &
        build "$work" || give_up "it did not build"
    fi
fi
printf 'export ROCKSDB_LIB_DIR=%q\nexport ROCKSDB_STATIC=1\n' "$place"
