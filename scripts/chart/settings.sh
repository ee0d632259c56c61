#!/usr/bin/env bash
# Writes the chart's list of settings from docs/reference/config.md. With `--check`, fails if the list is stale.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/../lib.sh"

file=$root/contrib/helm/baton/files/settings.yaml
list() {
    echo "# The name and type of each setting. Written by scripts/chart/settings.sh."
    awk '/^## / { inside = $0 == "## All settings" }
        inside && /^\| `/ { gsub(/[`,]/, ""); print $2 ": " ($4 ~ /^(bool|number|duration|bytes|secret)$/ ? $4 : "text") }' "$root/docs/reference/config.md"
}

case ${1:-} in
    '') list >"$file" ;;
    --check) list | diff "$file" - || die "the chart's list of settings is stale: run scripts/chart/settings.sh" ;;
    *) die "usage: settings.sh [--check]" ;;
esac
