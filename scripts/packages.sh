#!/usr/bin/env bash
# Builds the packages into target/packages: for each architecture a tarball, a .deb and an image, then the Helm chart,
# the third-party licences and SHA256SUMS. docs/internals/packages.md lists the variables.
#
# Each architecture has a directory in target/packaging. Its `files` are the contents of /usr/local, which every kind of
# package shares.
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. "$(dirname "$0")/packages/lib.sh"
cd "$root"
umask 022

read -r -a archs <<<"${ARCHS:-$host_arch}"
profile=${PROFILE:-release}
[[ ${PGO:-0} == [01] ]] || die "PGO is '$PGO', but must be 0 or 1"

# A build takes up to an hour, so every architecture is checked before the first one.
for arch in "${archs[@]}"; do
    debian_arch "$arch" >/dev/null
    prebuilt=BATON_BIN_$arch
    if [ -z "${!prebuilt:-}" ]; then
        need_rust_target "$arch"
    elif [ ! -f "${!prebuilt}" ]; then
        die "there is no program at ${!prebuilt}"
    fi
done

tools=(python3:python3 jq:jq readelf:binutils dpkg-deb:dpkg buildah:buildah
    /usr/share/keyrings/debian-archive-keyring.gpg:debian-archive-keyring)
for arch in "${archs[@]}"; do
    tools+=("$arch-linux-gnu-objcopy:binutils-${arch/_/-}-linux-gnu")
    [ "$arch" = "$host_arch" ] || tools+=("qemu-$arch:qemu-user")
done
need "${tools[@]}"
# A missing text must not waste a build either.
licenses=$(scripts/packages/licenses.py "$version")

# Fills the staging directory of an architecture with the program, its documents and the image's base.
stage() { # arch, program
    local arch=$1 program=$2 place=$staging/$1 libraries reported run
    local share=$place/files/share baton=$place/files/bin/baton
    mkdir -p "$place/files/bin" "$share"/{doc/baton,man/man1,bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}
    # The function names stay, for backtraces.
    "$arch-linux-gnu-objcopy" --only-keep-debug "$program" "$place/baton.debug"
    "$arch-linux-gnu-objcopy" --strip-debug --add-gnu-debuglink="$place/baton.debug" "$program" "$baton"
    chmod 755 "$baton"
    if [[ $(readelf --sections --wide "$program") == *.debug_info* ]]; then
        gzip --no-name <"$place/baton.debug" >"$output/baton-$version-linux-$arch.debug.gz"
    fi
    rm "$place/baton.debug"

    libraries=$(libraries_of "$baton")
    # shellcheck disable=SC2086  # one word per package
    scripts/packages/base.sh "$arch" "$place" $libraries
    mapfile -t run < <(command_on "$arch" "$place/base")
    run+=("$baton")
    reported=$("${run[@]}" --version)
    [[ "$reported " == "baton $version "* ]] || die "$program is '$reported', but this checkout is version $version"

    "${run[@]}" completions bash >"$share/bash-completion/completions/baton"
    "${run[@]}" completions zsh >"$share/zsh/site-functions/_baton"
    "${run[@]}" completions fish >"$share/fish/vendor_completions.d/baton.fish"
    # The manual is the same for all architectures, and takes long to generate under an emulator.
    [ -d "$staging/manual" ] || scripts/packages/manual.py "$staging/manual" "$version" "${run[@]}"
    cp "$staging/manual"/* "$share/man/man1"
    cp -R --no-preserve=mode README.md CHANGELOG.md SECURITY.md LICENSE docs contrib "$output/THIRD-PARTY-LICENSES.txt" "$share/doc/baton"
    rm -r "$share/doc/baton/contrib/debian"
    chmod 755 "$share"/doc/baton/contrib/*.sh
}

tarball() { # arch
    archive --owner=0 --group=0 --directory "$staging/$1" --transform "s|^files|baton-$version-linux-$1|" files |
        gzip --no-name >"$output/$(basename "$(tarball_of "$1")")"
}

# Prints the path of a new program. PGO's training runs that program, so it needs this machine's architecture.
build() { # arch
    if [ "${PGO:-0}" = 1 ] && [ "$1" = "$host_arch" ]; then
        scripts/packages/pgo.sh "$profile"
    else
        [ "${PGO:-0}" = 0 ] || say "The program for $1 gets no PGO: build it on such a machine."
        scripts/packages/build.sh "$1" "$profile"
    fi
}

declare -A programs
for arch in "${archs[@]}"; do
    prebuilt=BATON_BIN_$arch
    programs[$arch]=${!prebuilt:-$(step "build for $arch" build "$arch")}
    [ -f "${programs[$arch]}" ] || die "there is no program at ${programs[$arch]}"
done

# This is set after the builds, because a new value recompiles every crate with C code.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH

# The packages of the last run stay until all new ones exist.
output=$staging/output
rm -rf "$staging"
mkdir -p "$output"
printf '%s\n' "$licenses" >"$output/THIRD-PARTY-LICENSES.txt"
for arch in "${archs[@]}"; do
    say "== packages for $arch"
    stage "$arch" "${programs[$arch]}"
    tarball "$arch"
    scripts/packages/deb.sh "$arch" "$output/$(basename "$(deb_of "$arch")")"
    scripts/packages/image.sh "$arch" "$output/$(basename "$(image_of "$arch")")"
done
cp contrib/compose.yaml "$output"
scripts/packages/chart.sh "$output/baton-$version.tgz"
(cd "$output" && sha256sum -- * >../SHA256SUMS && mv ../SHA256SUMS .)

mkdir -p "$packages"
rm -f "$packages"/baton[-_]*.{tar.gz,debug.gz,tar,deb,tgz}
mv "$output"/* "$packages"
du -h "$packages"/*
