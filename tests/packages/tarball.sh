#!/usr/bin/env bash
# Installs each tarball into an old system's root file system, and runs a devnet there. The x86-64 system is glibc 2.28
# from conda-forge and nothing else. The other architecture runs under qemu-user.
set -euo pipefail
# shellcheck source=tests/packages/lib.sh
. "$(dirname "$0")/lib.sh"

[ "$host_arch" = x86_64 ] || die "this test needs an x86-64 machine"
need qemu-aarch64-static:qemu-user-static
sysroots=$cache/glibc-$glibc
if [ ! -e "$sysroots/complete" ]; then
    command -v micromamba >/dev/null || die "micromamba is missing"
    rm -rf "$sysroots"
    micromamba create --yes --quiet --prefix "$sysroots" --override-channels --channel conda-forge \
        "sysroot_linux-64=$glibc" "sysroot_linux-aarch64=$glibc"
    touch "$sysroots/complete"
fi
isolate

for arch in ${ARCHS:-$host_arch}; do
    system=$work/$arch
    mkdir -p "$system"/{lib64,usr/local,proc,dev,root}
    cp -a "$sysroots/$arch-conda-linux-gnu/sysroot/lib64"/*.so* "$system/lib64"
    ln -s lib64 "$system/lib"
    tar -xzf "$(tarball_of "$arch")" -C "$system/usr/local" --strip-components 1 --no-overwrite-dir
    mount -t proc proc "$system/proc"
    mount --rbind /dev "$system/dev"
    equal "the glibc that $arch needs" "$(printf '%s\n' "$(glibc_of "$system/usr/local/bin/baton")" "$glibc" | sort -V | tail -n 1)" "$glibc"
    [ -e "$system/lib64/libc-$glibc.so" ] || die "$system has another glibc than $glibc"

    # The devnet starts its nodes by its own path. In a new user namespace, the emulator is registered for this command only.
    enter=(chroot "$system")
    if [ "$arch" != "$host_arch" ]; then
        # shellcheck disable=SC2016  # the inner shell expands the arguments
        enter=(unshare --user --map-root-user --mount sh -ec 'mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
            cat "$0" >/proc/sys/fs/binfmt_misc/register && exec "$@"' "/usr/lib/binfmt.d/qemu-$arch.conf" "${enter[@]}")
    fi
    devnet_mines_a_transfer 1 env -i HOME=/root PATH="$PATH" "${enter[@]}" /usr/local/bin/baton
    ok "$arch mines a transfer on glibc $glibc"
done
