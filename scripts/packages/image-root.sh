#!/usr/bin/env bash
# Unpacks the root file system of this machine's image in target/packages, or in $BATON_PACKAGES. Run it as root.
#
#   image-root.sh DIRECTORY    prints the image's configuration
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. "$(dirname "$0")/lib.sh"

image=$(image_of "$host_arch")
[ -e "$image" ] || die "$image is missing: run \`make packages\`"
need umoci:umoci skopeo:skopeo
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
skopeo copy --quiet "oci-archive:$image" "oci:$work:baton"
umoci --log error raw unpack --image "$work:baton" "$1" >&2
skopeo inspect --config --raw "oci:$work:baton"
