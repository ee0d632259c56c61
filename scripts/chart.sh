#!/usr/bin/env bash
# Tries the Helm chart in a Kubernetes cluster of three nodes on this machine. Needs root on x86-64.
#
#   chart.sh [SERIES...]    of scripts/chart/trials.sh: values three two upgrade accounts exploit; by default, all
#
# The image is assembled from the program in BATON_BIN, or is the archive in BATON_IMAGE, or that of `make packages`.
# The series `upgrade` begins with the program in BATON_OLD and the chart of the commit CHART_FROM.
# Programs that PATH lacks are installed. The cluster has namespaces and cgroups of its own, and no route to another
# network. After a failure, its logs are kept.
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. "$(dirname "$0")/packages/lib.sh"
# shellcheck source=scripts/chart/cgroups.sh
. "$root/scripts/chart/cgroups.sh"

report_skip() { echo "BATON-SKIP $*" | tee -a "${BATON_SKIPS:-/dev/null}"; }
skip() { # capability, reason
    report_skip chart "$@"
    exit 0
}

# Installs the programs that scripts/record-stores.sh lacks, once, and prints their directory.
chart_tools() {
    local place=$cache/chart-tools
    if [ ! -e "$place/complete" ]; then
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
    (($# > 0)) || set -- values three two upgrade accounts exploit
    for name; do [[ $name =~ ^(values|three|two|upgrade|accounts|exploit)$ ]] || die "unknown series '$name': use values, three, two, upgrade, accounts or exploit"; done
    isolated=(unshare --net --mount --pid --ipc --uts --cgroup --fork --mount-proc --kill-child)
    [ "$(id -u)" = 0 ] || skip root "the kubelet needs root"
    "${isolated[@]}" true || skip network-namespaces "cannot create namespaces"
    has micromamba || has etcd kube-apiserver kubectl helm coredns kubelet ||
        skip kubernetes "PATH has neither micromamba nor all of Kubernetes, etcd, helm and coredns"
    image=$(realpath -m "${BATON_BIN:-${BATON_IMAGE:-$(image_of x86_64)}}")
    [ -e "$image" ] || die "$image is missing: run \`make packages\`, or name a program in BATON_BIN"
    grep -qx "appVersion: \"$version\"" "$root/contrib/helm/baton/Chart.yaml" || die "Chart.yaml's appVersion is not $version"
    need runc:runc iptables:iptables ip:iproute2 busybox:busybox-static jq:jq curl:curl openssl:openssl
    has etcd kube-apiserver kubectl || PATH=${BATON_RECORD_STORES:-$("$root/scripts/record-stores.sh")}:$PATH
    has helm coredns kubelet || PATH=$(chart_tools):$PATH
    if [ -z "${CNI_PATH:-}" ] || ! has containerd; then
        unpacked=$(containerd_root)
        export PATH=$unpacked/usr/bin:$PATH CNI_PATH=$unpacked/usr/lib/cni
    fi
    work=$(mktemp -d) cgroups=()
    trap remove_cgroups EXIT
    create_cgroups "baton-chart-$$" || { rmdir "$work" && skip cgroups "cannot create cgroups"; }
    # shellcheck source=scripts/chart/images.sh
    . "$root/scripts/chart/images.sh"
    make_sandbox_image
    if [ -n "${BATON_BIN:-}" ]; then make_baton_image new "$image"; else ln -s "$image" "$work/new.tar"; fi
    if [ -n "${BATON_OLD:-}" ]; then
        make_baton_image old "$BATON_OLD"
        install -D "$work/layers/usr/local/bin/baton" "$work/old/baton"
    fi
    rm -r "$work/layers"
    (exec_in_cgroups "${isolated[@]}" "$0" --inside "$work" "$@") || die "failed: the logs are in $work/logs"
    rm -rf "$work"
    exit
fi

work=$2
export PATH=$work/bin:$PATH HELM_CACHE_HOME=$work/helm HELM_CONFIG_HOME=$work/helm HELM_DATA_HOME=$work/helm
unset HTTP_PROXY HTTPS_PROXY http_proxy https_proxy
# shellcheck source=scripts/chart/kubernetes.sh
. "$root/scripts/chart/kubernetes.sh"
# shellcheck source=scripts/chart/release.sh
. "$root/scripts/chart/release.sh"
# shellcheck source=scripts/chart/trials.sh
. "$root/scripts/chart/trials.sh"
# shellcheck source=scripts/chart/upgrade.sh
. "$root/scripts/chart/upgrade.sh"
# shellcheck source=scripts/chart/exploit.sh
. "$root/scripts/chart/exploit.sh"

finish() {
    kubectl get pods,events --output wide --request-timeout 10s >"$work/logs/objects.log" 2>&1 || true
}
trap finish EXIT
start_kubernetes
import_image "$work/new.tar" "localhost/baton:$version"
# The operator's commands use the image's program too.
mkdir "$work/bin"
cp "$(find "$work/node1/containerd" -path '*/usr/local/bin/baton' -print -quit)" "$work/bin"
daemon da baton da --listen "$gateway:26658"

# `step` would disable `set -e` in a trial.
for name in "${@:3}"; do
    for trial in ${series[$name]}; do
        say "== ${trial//_/ } ($SECONDS s)"
        "$trial"
    done
done
say "all trials passed after $SECONDS s"
