#!/usr/bin/env bash
# Builds `baton` for an architecture and an old glibc, and prints its path.
#
#   build.sh ARCH PROFILE [--instrument | --use FILE]
#
# The options are the two builds of pgo.sh.
#
# Zig compiles the C and C++ code and links the program. It has the symbol tables of old glibc versions and links its
# C++ library statically, so the program needs no other library.
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

arch=$1 profile=$2
triple=$arch-unknown-linux-gnu
zig=0.17.1 zigbuild=0.24.1
tools=$cache/zig-$zig-$zigbuild

need_rust_target "$arch"
if [ ! -e "$tools/complete" ]; then
    python3 -c 'import ensurepip' 2>/dev/null || install_packages python3-venv
    say "packages: installing Zig $zig once, kept in $tools"
    python3 -m venv --clear "$tools" >&2
    "$tools/bin/pip" install --quiet --disable-pip-version-check "ziglang==$zig" "cargo-zigbuild==$zigbuild" >&2
    touch "$tools/complete"
fi
export PATH=$tools/bin:$PATH ZIG_GLOBAL_CACHE_DIR=$tools/cache

# `cargo-zigbuild zig` translates the flags of rustc and of the `cc` crate that Zig does not accept.
compiler=$tools/bin/$arch-glibc$glibc
for language in cc c++; do
    printf '#!/bin/sh\nexec cargo-zigbuild zig %s -- -fno-sanitize=all -target %s "$@"\n' "$language" "$arch-linux-gnu.$glibc" |
        install /dev/stdin "$compiler-$language"
done
export "CC_${triple//-/_}=$compiler-cc" "CXX_${triple//-/_}=$compiler-c++"
# Some crates also build a shared library, which the system's linker cannot link for another architecture.
[ "$arch" = "$host_arch" ] || export "CARGO_TARGET_${arch^^}_UNKNOWN_LINUX_GNU_LINKER=$compiler-cc"
# RocksDB's C header needs only the compiler's own headers, so bindgen can do without those of the target's libc.
export "BINDGEN_EXTRA_CLANG_ARGS_${triple//-/_}=-ffreestanding"

# A library that the caller has chosen was built for another C++ library. Zig writes debug information unless told not to.
unset ROCKSDB_LIB_DIR ROCKSDB_STATIC
quick=()
[ "$profile" != quick ] || quick=(--quick)
exports=$(CXXFLAGS=-g0 scripts/rocksdb.sh "${quick[@]}" "$triple")
eval "$exports"

guided=() linker=$compiler-cc
case ${3:-} in
    --instrument)
        guided=(--config 'build.rustflags=["-Cprofile-generate"]')
        linker=$compiler-instrumented
        "$compiler-cc" -std=gnu23 -c -O2 -fPIC -o "$linker.o" scripts/packages/write-profile.c >&2
        # Zig does not accept rustc's `-u __llvm_profile_runtime`. The object refers to that symbol instead.
        install /dev/stdin "$linker" <<SCRIPT
#!/bin/sh
for word; do
    shift
    case \$word in -u | __llvm_profile_runtime) ;; *) set -- "\$@" "\$word" ;; esac
done
exec "$compiler-cc" "$linker.o" "\$@"
SCRIPT
        ;;
    --use) guided=(--config "build.rustflags=['-Cprofile-use=$4']") ;;
esac

# Build scripts and macros keep the system's linker. Zig answers a request to strip debug information by
# also removing the function names, which backtraces need.
cargo rustc --locked --profile "$profile" --target "$triple" --config "profile.$profile.strip=false" "${guided[@]}" \
    --package baton --bin baton -- -C "linker=$linker" >&2

program=$target/$triple/${profile/#dev/debug}/baton
needed=$(glibc_of "$program") others=$(libraries_of "$program")
[ "$(printf '%s\n' "$needed" "$glibc" | sort -V | tail -n 1)" = "$glibc" ] || die "$program needs glibc $needed"
[ -z "$others" ] || die "$program needs $others"
echo "$program"
