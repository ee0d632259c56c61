#!/usr/bin/env bash
# Installs etcd, etcdctl, kube-apiserver and kubectl once from conda-forge, and prints their directory.
# The tests of the vote record run them if BATON_RECORD_STORES names that directory.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

kubernetes=1.34
place=$cache/record-stores-$kubernetes
if [ ! -e "$place/complete" ]; then
    command -v micromamba >/dev/null ||
        die "micromamba is missing: install it, or name a directory with the four programs in BATON_RECORD_STORES"
    say "record stores: installing etcd and Kubernetes $kubernetes once, kept in $place"
    # An interrupted installation leaves a directory without the marker.
    rm -rf "$place"
    micromamba create --yes --quiet --prefix "$place" --override-channels --channel conda-forge \
        etcd "kubernetes-server=$kubernetes" "kubernetes-client=$kubernetes" >&2
    touch "$place/complete"
fi
printf '%s\n' "$place/bin"
