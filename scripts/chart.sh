#!/usr/bin/env bash
# Installs the Helm chart in a Kubernetes cluster of three nodes on this machine, and runs the trials in
# scripts/chart/trials.sh. Needs root on x86-64, and the image of `make packages` or the archive in BATON_IMAGE.
# The cluster has network, mount and PID namespaces of its own. After a failure, its logs are kept.
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. "$(dirname "$0")/packages/lib.sh"

# Installs the programs that scripts/record-stores.sh lacks, once, and prints their directory.
chart_tools() {
    local place=$cache/chart-tools
    if [ ! -e "$place/complete" ]; then
        command -v micromamba >/dev/null || die "micromamba is missing: install it, or put helm, coredns and kubelet in PATH"
        rm -rf "$place"
        micromamba create --yes --quiet --prefix "$place" --override-channels --channel conda-forge \
            kubernetes-helm coredns kubernetes-node=1.34 >&2
        touch "$place/complete"
    fi
    echo "$place/bin"
}

# Unpacks containerd once, and prints its root. Installing the package would start a service.
containerd_root() {
    local place=$cache/chart-containerd package
    if [ ! -e "$place/complete" ]; then
        mkdir -p "$place"
        (cd "$place" && apt-get download -qq containerd containernetworking-plugins) >&2 || die "cannot download containerd"
        for package in "$place"/*.deb; do dpkg-deb --extract "$package" "$place" && rm "$package"; done
        touch "$place/complete"
    fi
    echo "$place"
}

has() { type -P "$@" >/dev/null; }

if [ "${1:-}" != --inside ]; then
    [ "$(id -u)" = 0 ] || die "the kubelet needs root"
    image=$(realpath -m "${BATON_IMAGE:-$(image_of x86_64)}")
    [ -e "$image" ] || die "$image is missing: run \`make packages\`"
    grep -qx "appVersion: \"$version\"" "$root/contrib/helm/baton/Chart.yaml" || die "Chart.yaml's appVersion is not $version"
    need runc:runc iptables:iptables ip:iproute2 busybox:busybox-static jq:jq curl:curl openssl:openssl
    has etcd kube-apiserver kubectl || PATH=${BATON_RECORD_STORES:-$("$root/scripts/record-stores.sh")}:$PATH
    has helm coredns kubelet || PATH=$(chart_tools):$PATH
    if [ -z "${CNI_PATH:-}" ] || ! has containerd; then
        unpacked=$(containerd_root)
        export PATH=$unpacked/usr/bin:$PATH CNI_PATH=$unpacked/usr/lib/cni
    fi
    work=$(mktemp -d)
    unshare --net --mount --pid --fork --mount-proc --kill-child "$0" --inside "$work" "$image" ||
        die "failed: the logs are in $work/logs"
    rm -rf "$work"
    exit
fi

work=$2 image=$3
export PATH=$work/bin:$PATH HELM_CACHE_HOME=$work/helm HELM_CONFIG_HOME=$work/helm HELM_DATA_HOME=$work/helm
unset HTTP_PROXY HTTPS_PROXY http_proxy https_proxy
# shellcheck source=scripts/chart/kubernetes.sh
. "$root/scripts/chart/kubernetes.sh"
# shellcheck source=scripts/chart/release.sh
. "$root/scripts/chart/release.sh"
# shellcheck source=scripts/chart/trials.sh
. "$root/scripts/chart/trials.sh"

finish() {
    kubectl get pods,events --output wide --request-timeout 10s >"$work/logs/objects.log" 2>&1 || true
    stop_kubernetes
}
trap finish EXIT
start_kubernetes
import_image "$image" "localhost/baton:$version"
# The operator's commands use the image's program too.
mkdir "$work/bin"
cp "$(find "$work/node1/containerd" -path '*/usr/local/bin/baton' -print -quit)" "$work/bin"
daemon da baton da --listen "$gateway:26658"

# `step` would disable `set -e` in a trial.
for trial in "${trials[@]}"; do
    say "== ${trial//_/ } ($SECONDS s)"
    "$trial"
done
say "all trials passed after $SECONDS s"
