#!/usr/bin/env bash
# Packs the Helm chart. A packed chart is a plain archive, so Helm is not needed.
#
#   chart.sh FILE
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. "$(dirname "$0")/lib.sh"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -R --no-preserve=mode "$root/contrib/helm/baton" "$work"
sed -i -E "s/^(version|appVersion):.*/\1: \"$version\"/" "$work/baton/Chart.yaml"
archive --owner=0 --group=0 --directory "$work" baton | gzip --no-name >"$1"
