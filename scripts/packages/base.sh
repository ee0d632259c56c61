#!/usr/bin/env bash
# Assembles the root file system of the image without Baton: system libraries, BusyBox, CA certificates and the user `baton`.
#
#   base.sh ARCH DIRECTORY [PACKAGE...]    writes DIRECTORY/base, and the archive DIRECTORY/base.tar
#
# The files come from Debian's signed packages, with its security updates. No base image and no root access are needed.
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. "$(dirname "$0")/lib.sh"

arch=$1 base=$2/base
shift 2
user=10001
apt=$cache/apt-$suite-$arch
debs=$(mktemp -d)
trap 'rm -rf "$debs"' EXIT

# apt gets its own lists, so that the system's stay as they are.
mkdir -p "$apt/lists/partial"
cat >"$apt/sources.list" <<END
deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] ${DEBIAN_MIRROR:-http://deb.debian.org/debian} $suite main
deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] ${DEBIAN_MIRROR:-http://deb.debian.org/debian}-security $suite-security main
END
options=(-qq -o "Dir::State=$apt" -o Dir::State::status=/dev/null -o "Dir::Cache=$apt" -o "Dir::Etc::SourceList=$apt/sources.list"
    -o Dir::Etc::SourceParts=/dev/null -o "APT::Architecture=$(debian_arch "$arch")" -o "APT::Architectures=$(debian_arch "$arch")"
    -o "APT::Sandbox::User=$(id -un)" -o Acquire::Languages=none -o APT::Update::Error-Mode=any)
apt-get "${options[@]}" update
# PKCS#11 modules, such as SoftHSM, need the C++ runtime and OpenSSL.
(cd "$debs" && apt-get "${options[@]}" download libc6 busybox ca-certificates gcc-12-base libgcc-s1 libstdc++6 libssl3 "$@")

mkdir -p "$base"/{etc/ssl/certs,var/lib/dpkg/status.d,var/lib/baton,usr/local/bin,tmp,proc,sys,dev,run}
for deb in "$debs"/*.deb; do
    dpkg-deb --extract "$deb" "$base"
    # Vulnerability scanners read the versions from this directory.
    dpkg-deb --field "$deb" >"$base/var/lib/dpkg/status.d/$(dpkg-deb --field "$deb" Package)"
done
cd "$base"
awk 1 usr/share/ca-certificates/mozilla/*.crt >etc/ssl/certs/ca-certificates.crt
rm -rf usr/lib/*/gconv usr/sbin/update-ca-certificates etc/ca-certificates
find usr/share -mindepth 1 -maxdepth 1 ! -name doc -exec rm -r {} +
find usr/share/doc -type f ! -name copyright -delete
find usr/share/doc -type d -empty -delete
# Debian's copyright files refer to these texts.
mkdir usr/share/common-licenses
cp /usr/share/common-licenses/{Apache-2.0,GPL-2,GPL-3,LGPL-2.1} usr/share/common-licenses

mapfile -t run < <(command_on "$arch" "$base")
applets=$("${run[@]}" bin/busybox --list)
for applet in $applets; do [ -e "bin/$applet" ] || ln -s busybox "bin/$applet"; done
printf '%s\n' root:x:0:0::/root:/bin/sh "baton:x:$user:$user::/var/lib/baton:/bin/sh" >etc/passwd
printf '%s\n' root:x:0: "baton:x:$user:" >etc/group
printf '%s\n' 'passwd: files' 'group: files' 'hosts: files dns' >etc/nsswitch.conf
# Container engines replace this file; a bare runtime does not.
echo '127.0.0.1 localhost' >etc/hosts
chmod 1777 tmp
chmod 700 var/lib/baton

# A new volume takes the owner of the directory on which it is mounted.
archive --owner=0 --group=0 --exclude=./var/lib/baton . >"$base.tar"
archive --owner=$user --group=$user ./var/lib/baton >"$debs/home.tar"
tar --concatenate --file "$base.tar" "$debs/home.tar"
