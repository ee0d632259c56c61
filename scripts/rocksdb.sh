#!/usr/bin/env bash
# Builds the RocksDB library once per crate version and compiler, and stores it in the cache directory.
# Every profile, target directory and clone then links the same library. Prints the variables to export:
#
#     eval "$(scripts/rocksdb.sh)"
#
# This step is optional. If it fails, the script prints no variables and cargo builds the bundled RocksDB.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

give_up() { say "rocksdb: $*; cargo builds its own (some minutes more for each profile)"; exit 0; }

if [ -n "${ROCKSDB_LIB_DIR:-}" ]; then
    # Keep the library that the caller has chosen.
    printf 'export ROCKSDB_LIB_DIR=%q\n' "$ROCKSDB_LIB_DIR"
    [ -z "${ROCKSDB_STATIC:-}" ] || printf 'export ROCKSDB_STATIC=%q\n' "$ROCKSDB_STATIC"
    exit 0
fi

version=$(grep -A 1 '^name = "librocksdb-sys"$' "$root/Cargo.lock" | sed -n 's/^version = "\([^+"]*\).*"/\1/p')
compiler=$("${CXX:-g++}" -dumpversion 2>/dev/null) || give_up "there is no C++ compiler"
[ -n "$version" ] || give_up "Cargo.lock names no librocksdb-sys"
place=$cache/rocksdb/rocksdb-sys-$version-gcc$compiler-crc
library=$place/librocksdb.a

# Copies the crate and sets up a unity build with 20 source files per unit, similar to unity.cc in RocksDB's
# Makefile. Headers dominate the compile time and are then parsed 18 times instead of 343, which cuts the
# build to a third. The set of sources and the compiler flags remain the crate's.
join_sources() {
    local work=$1 manifest
    manifest=$(cd "$work" && cargo metadata --format-version 1 |
        grep -o '"[^"]*/librocksdb-sys-[^"/]*/Cargo.toml"' | head -n 1 | tr -d '"')
    [ -f "$manifest" ] || return 1
    cp -R "$(dirname "$manifest")" "$work/joined" || return 1
    # Use the processor's CRC instruction if available. If the pattern is missing, the file stays unchanged.
    sed -i -e "/^static Function ChosenExtend = Choose_Extend();\$/{r $root/scripts/rocksdb-crc32c.inc" -e 'd}' \
        "$work/joined/rocksdb/util/crc32c.cc" || return 1
    # Skip build_version.cc, because the crate supplies its own.
    (cd "$work/joined/rocksdb" &&
        grep -v '^util/build_version.cc$' ../rocksdb_lib_sources.txt | sed 's/.*/#include "&"/' |
        split -l 20 -d --additional-suffix=.cc - joined_ &&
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
$(grep '^rocksdb = ' "$root/Cargo.toml")

[workspace]

# The same settings as RocksDB's own releases.
[profile.release]
opt-level = 2
debug = false
TOML
    cp "$root/Cargo.lock" "$work/Cargo.lock"
    join_sources "$work" || say "rocksdb: its files cannot be joined, this takes three times as long"
    (cd "$work" && CARGO_TARGET_DIR=$work/target cargo build --release --package librocksdb-sys) >&2 || return 1
    local built
    built=$(find "$work/target/release/build" -path '*/out/librocksdb.a' | head -n 1)
    [ -n "$built" ] || return 1
    # Rename into place, so that an interruption leaves no partial library.
    cp "$built" "$place/.librocksdb.a.$$" && mv "$place/.librocksdb.a.$$" "$library"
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
        say "rocksdb: building RocksDB once (build times: docs/ci.md), kept in $place"
        rm -f "$place"/.librocksdb.a.*
        work=$(mktemp -d "$cache/rocksdb/.build.XXXXXX") || give_up "cannot make a directory in $cache"
        trap 'rm -rf "$work"' EXIT
        trap 'exit 130' INT TERM HUP
        build "$work" || give_up "it did not build"
    fi
fi
printf 'export ROCKSDB_LIB_DIR=%q\nexport ROCKSDB_STATIC=1\n' "$place"
