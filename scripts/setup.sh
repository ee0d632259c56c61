#!/usr/bin/env bash
# Installs the missing tools for building and testing: a C++ compiler, make, CMake, iproute2 and libclang (which
# bindgen needs for RocksDB's headers). Installation needs Debian or Ubuntu, and root or sudo. Otherwise the script
# prints what to install and fails.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

wanted=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' "$root/Cargo.toml")

check_rust() {
    { command -v cargo && command -v rustc; } >/dev/null ||
        die "Rust is missing: install Rust $wanted or later with rustup, then run this again"
    local have
    have=$(cd "$root" && rustc --version | awk '{print $2}')
    [ "$(printf '%s\n' "$wanted" "${have%%-*}" | sort -V | head -n 1)" = "$wanted" ] ||
        die "Rust $have is too old, $wanted or later is needed: run 'rustup update stable'"
}

has_header() { printf '#include <%s>\nint main(void) { return 0; }\n' "$1" | "$2" -x "$3" -fsyntax-only - 2>/dev/null; }

# Succeeds if a complete libclang is installed: the library and the compiler's own headers.
has_libclang() {
    [ -n "${LIBCLANG_PATH:-}" ] && [ -e "$LIBCLANG_PATH" ] && return 0
    local dir
    for dir in /usr/lib/llvm-*; do
        compgen -G "$dir/lib/libclang*.so*" >/dev/null || continue
        compgen -G "$dir/lib/clang/*/include/stdbool.h" >/dev/null && return 0
    done
    # Look outside Debian's directories.
    command -v clang >/dev/null && ldconfig -p 2>/dev/null | grep -q 'libclang[-.]'
}

# Prints the two libclang packages to install, for a version of which both are available. Prefers the
# distribution's default version, which is the tested one, and otherwise takes the newest.
libclang_packages() {
    local versions own version
    versions=$(comm -12 \
        <(apt-cache search --names-only '^libclang1-[0-9]+$' | sed -n 's/^libclang1-\([0-9]\+\) .*/\1/p' | sort) \
        <(apt-cache search --names-only '^libclang-common-[0-9]+-dev$' | sed -n 's/^libclang-common-\([0-9]\+\)-dev .*/\1/p' | sort))
    own=$(apt-cache depends libclang-dev 2>/dev/null | sed -n 's/.*Depends: libclang-\([0-9]\+\)-dev$/\1/p' | head -n 1)
    version=$(grep -x "${own:-none}" <<<"$versions" || sort -n <<<"$versions" | tail -n 1)
    [ -n "$version" ] && echo "libclang1-$version libclang-common-$version-dev"
}

missing=()
need() { # package, check...
    local package=$1
    shift
    "$@" >/dev/null 2>&1 || missing+=("$package")
}

as_root() {
    if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi
}

can_install() {
    [ "$(id -u)" = 0 ] || { command -v sudo >/dev/null && { sudo -n true 2>/dev/null || [ -t 0 ]; }; }
}

check_rust
need gcc command -v gcc
need g++ command -v g++
need make command -v make
need cmake command -v cmake
need libc6-dev has_header stdio.h gcc c
# Some tests run members in network namespaces, if this machine allows them.
if unshare --net true 2>/dev/null; then
    need iproute2 command -v ip
    need iproute2 command -v tc
fi
if ((${#missing[@]} == 0)) && has_libclang; then
    exit 0
fi

if ! command -v apt-get >/dev/null; then
    die "missing: ${missing[*]} $(has_libclang || echo libclang); install them with the package manager of this system"
fi
clang=()
if ! has_libclang; then
    if ! libclang_packages >/dev/null; then
        if can_install; then as_root apt-get update -qq; fi
    fi
    read -r -a clang <<<"$(libclang_packages || echo "libclang-dev")"
fi
# A fresh machine often runs its own update, and apt would fail at once on that lock.
line="apt-get -o DPkg::Lock::Timeout=300 install -y --no-install-recommends ${missing[*]} ${clang[*]}"
if ! can_install; then
    say "Something is missing that only root can install. Run this, then try again:"
    say "    sudo sh -c 'apt-get update && $line'"
    exit 1
fi
say "Installing: ${missing[*]} ${clang[*]}"
export DEBIAN_FRONTEND=noninteractive
# shellcheck disable=SC2086  # split the command into words
as_root $line || { as_root apt-get update -qq && as_root $line; } ||
    die "could not install them; run this by hand: $line"
has_libclang || die "libclang is still not found; set LIBCLANG_PATH to the directory that holds libclang.so"
