#!/usr/bin/env bash
# Builds contrib/Containerfile from the staged files, and writes the image as an OCI archive.
#
#   image.sh ARCH FILE
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. "$(dirname "$0")/lib.sh"

arch=$1 file=$2
work=$(mktemp -d)
buildah=(buildah --root "$work/store" --runroot "$work/run" --storage-driver vfs)
trap '"${buildah[@]}" rmi --all --force >/dev/null; rm -rf "$work"' EXIT

# buildah's OCI format drops the health check. Docker's format has the same configuration and layers, so only the
# manifest has to be rewritten.
"${buildah[@]}" build --quiet --format docker --isolation chroot --platform "linux/$(debian_arch "$arch")" \
    --timestamp "$SOURCE_DATE_EPOCH" --build-arg "VERSION=$version" --tag baton \
    --file "$root/contrib/Containerfile" "$staging/$arch" >/dev/null
mkdir -p "$work/image/blobs"
cd "$work/image"
"${buildah[@]}" push --quiet --compression-format gzip baton dir:blobs/sha256
rm blobs/sha256/version
jq --compact-output '.mediaType = "application/vnd.oci.image.manifest.v1+json"
    | .config.mediaType = "application/vnd.oci.image.config.v1+json"
    | .layers[].mediaType = "application/vnd.oci.image.layer.v1.tar+gzip"' blobs/sha256/manifest.json >"$work/manifest"
rm blobs/sha256/manifest.json
digest=$(sha256sum <"$work/manifest" | cut -d ' ' -f 1)
cp "$work/manifest" "blobs/sha256/$digest"

echo '{"imageLayoutVersion":"1.0.0"}' >oci-layout
jq --arg digest "sha256:$digest" --argjson size "$(stat -c %s "$work/manifest")" --arg name "docker.io/library/baton:$version" '
    {schemaVersion: 2, manifests: [{mediaType, $digest, $size,
        annotations: {"io.containerd.image.name": $name, "org.opencontainers.image.ref.name": $name}}]}' "$work/manifest" >index.json
# `docker load` reads this file, unless it uses containerd's image store.
jq --arg name "baton:$version" 'def path: "blobs/" + (.digest | sub(":"; "/"));
    [{Config: (.config | path), RepoTags: [$name], Layers: [.layers[] | path]}]' "$work/manifest" >manifest.json
archive --owner=0 --group=0 blobs index.json manifest.json oci-layout >"$file"
