# shellcheck shell=bash
# Helpers shared by the scripts that build and test the packages. Source this file instead of running it.
# An architecture has its kernel name, x86_64 or aarch64, unless a name or comment says otherwise.
# shellcheck source=scripts/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

# shellcheck disable=SC2034  # used by the scripts that source this file
{
    version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$root/Cargo.toml" | head -n 1)
    target=$(realpath -m "${CARGO_TARGET_DIR:-$root/target}")
    packages=$(realpath -m "${BATON_PACKAGES:-$target/packages}")
    # Intermediate files, in one directory per architecture.
    staging=$target/packaging
    # The oldest glibc on which the packages run.
    glibc=2.28
    # The Debian release that supplies the image's libraries and the tests' root file system.
    suite=bookworm
    host_arch=$(uname -m)
}

# Prints the name that Debian and container engines use for an architecture.
debian_arch() {
    case $1 in
        x86_64) echo amd64 ;;
        aarch64) echo arm64 ;;
        *) die "unknown architecture '$1': use x86_64 or aarch64" ;;
    esac
}

# A tilde sorts 1.0.0~rc.1 before 1.0.0.
deb_version() { echo "${version/-/\~}"; }
deb_of() { echo "$packages/baton_${version}_$(debian_arch "$1").deb"; }
image_of() { echo "$packages/baton-$version-image-$(debian_arch "$1").tar"; }
tarball_of() { echo "$packages/baton-$version-linux-$1.tar.gz"; }

install_packages() {
    local sudo=()
    command -v apt-get >/dev/null || die "missing: $*; the packages are built on Debian or Ubuntu"
    [ "$(id -u)" = 0 ] || sudo=(sudo)
    say "Installing: $*"
    "${sudo[@]}" apt-get update -qq >&2 || true
    "${sudo[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 install -y -qq --no-install-recommends "$@" >&2 ||
        die "could not install them; run as root: apt-get install $*"
}

# Installs the Debian package of each missing program or file.
need() { # PROGRAM:PACKAGE or /FILE:PACKAGE...
    local pair missing=()
    for pair in "$@"; do
        [[ $pair == /* && -e ${pair%:*} ]] || command -v "${pair%:*}" >/dev/null || missing+=("${pair#*:}")
    done
    ((${#missing[@]} == 0)) || install_packages "${missing[@]}"
}

# Installs the build tools, and Rust's standard library for an architecture.
need_rust_target() {
    local triple=$1-unknown-linux-gnu
    "$root/scripts/setup.sh" >&2
    [ -d "$(rustc --print target-libdir --target "$triple")" ] || rustup target add "$triple" >&2 ||
        die "Rust's standard library for $triple is missing: install it, or remove $1 from ARCHS"
}

# Prints the newest glibc version whose symbols a program uses.
glibc_of() { readelf --version-info --wide "$1" | grep -oP 'Name: GLIBC_\K[0-9.]+' | sort -V | tail -n 1; }

# Prints the Debian packages that a program needs besides glibc. The build of build.sh needs none.
libraries_of() {
    local library
    for library in $(readelf --dynamic --wide "$1" | grep -oP 'NEEDED.*\[\K[^]]+'); do
        case $library in
            ld-linux-* | libc.so.6 | libm.so.6 | libdl.so.2 | libpthread.so.0 | librt.so.1 | libutil.so.1) ;;
            libgcc_s.so.1) echo libgcc-s1 ;;
            libstdc++.so.6) echo libstdc++6 ;;
            *) die "$1 needs $library, which the packages do not provide" ;;
        esac
    done
}

# Writes an archive to stdout that depends on neither the user nor the time of the build.
archive() { tar --create --sort=name --mtime="@$SOURCE_DATE_EPOCH" --numeric-owner "$@"; }

# Prints the command, one word per line, that runs a program of any architecture with the libraries of a root file system.
command_on() { # arch, root
    local libraries=lib/$1-linux-gnu
    [ "$1" = "$host_arch" ] || echo "qemu-$1"
    printf '%s\n' "$2/$libraries"/ld-linux-*.so.? --library-path "$2/$libraries:$2/usr/$libraries"
}
