#!/usr/bin/env bash
# Builds the .deb from the staged files and contrib/debian.
#
#   deb.sh ARCH FILE
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. "$(dirname "$0")/lib.sh"

arch=$1 file=$2
source=$root/contrib/debian
maintainer=${MAINTAINER:-Baton maintainers <maintainers@baton.invalid>}
tree=$staging/$arch/deb
mkdir "$tree"
trap 'rm -rf "$tree"' EXIT
cd "$tree"

cp -R "$staging/$arch/files" usr
mv usr/share/zsh/{site-functions,vendor-completions}
mkdir -p DEBIAN lib/systemd/system
# The comment before the unit describes an installation by hand.
sed -e '/^\[Unit\]/,$!d' -e 's|/usr/local/bin/baton|/usr/bin/baton|' "$root/contrib/baton.service" >lib/systemd/system/baton.service
install -D -m 600 "$source/baton.env" etc/baton.env
install -D -m 644 "$source/lintian-overrides" usr/share/lintian/overrides/baton
install -m 644 "$source/copyright" usr/share/doc/baton
gzip -9 --no-name >usr/share/doc/baton/changelog.gz <<END
baton ($(deb_version)) stable; urgency=medium

  * CHANGELOG.md in this directory lists the changes.

 -- $maintainer  $(date --utc --rfc-email --date "@$SOURCE_DATE_EPOCH")
END

install "$source"/{postinst,prerm,postrm} DEBIAN
echo /etc/baton.env >DEBIAN/conffiles
find lib usr -type f -print0 | sort -z | xargs -0 md5sum >DEBIAN/md5sums
depends="libc6 (>= $(glibc_of usr/bin/baton)), passwd"
for library in $(libraries_of usr/bin/baton); do depends+=", $library"; done
cat - "$source/control" >DEBIAN/control <<END
Package: baton
Version: $(deb_version)
Architecture: $(debian_arch "$arch")
Maintainer: $maintainer
Installed-Size: $(du -sk --apparent-size . | cut -f 1)
Depends: $depends
END
# Debian 10 and 11 cannot read zstd, which is Ubuntu's default.
dpkg-deb --root-owner-group -Zxz --build . "$file" >/dev/null
