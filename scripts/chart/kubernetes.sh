# shellcheck shell=bash
# A Kubernetes cluster on one machine: control plane, kube-proxy, CoreDNS, and nodes with a kubelet and containerd each.
# Source this file in new network, mount, PID and cgroup namespaces, with $work set to a directory that has sandbox.tar.
#
# The nodes share one bridge and one address, and differ in name and kubelet port. Volumes are local to a node.

: "${work:?}"
nodes=(node1 node2 node3)
gateway=10.244.0.1
export KUBECONFIG=$work/kubeconfig KUBECACHEDIR=$work/kubectl-cache

# Runs a command in the background, with a log of its own.
daemon() { # name, command...
    "${@:2}" >"$work/logs/$1.log" 2>&1 &
    disown
}

# Repeats a command until it succeeds, for up to five minutes.
eventually() { # description, command...
    local deadline=$((SECONDS + 300))
    until "${@:2}" >"$work/last-attempt" 2>&1; do
        ((SECONDS < deadline)) || die "timed out waiting until $1: $(tail -n 5 "$work/last-attempt")"
        sleep 2
    done
}

isolate() {
    local path
    mount -t tmpfs tmpfs /run
    remount_cgroups
    # The kubelet sets kernel parameters of the whole machine. It gets copies of those, and cannot change any other.
    for path in /proc/sys/kernel /proc/sys/vm; do mount --bind -o ro "$path" "$path"; done
    for path in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops,keys/root_maxkeys,keys/root_maxbytes}; do
        cat "/proc/sys/$path" >"/run/${path##*/}"
        mount --bind "/run/${path##*/}" "/proc/sys/$path"
    done
    ip link set lo up
    ip link add pods type bridge
    ip link set pods address 02:00:00:00:00:01 up
    ip address add "$gateway/16" dev pods
    ip route add default dev pods
    echo 1 >/proc/sys/net/ipv4/ip_forward
}

start_control_plane() {
    local token
    token=$(head -c 16 /dev/urandom | sha256sum | cut -c 1-32)
    echo "$token,admin,admin,system:masters" >"$work/tokens.csv"
    openssl genrsa -out "$work/accounts.key" 2048 2>/dev/null
    cat >"$KUBECONFIG" <<END
apiVersion: v1
kind: Config
current-context: trial
contexts: [{ name: trial, context: { cluster: trial, user: admin } }]
clusters: [{ name: trial, cluster: { server: "https://$gateway:6443", certificate-authority: $work/pki/apiserver.crt } }]
users: [{ name: admin, user: { token: "$token" } }]
END
    chmod 600 "$KUBECONFIG"
    daemon etcd etcd --data-dir /run/etcd
    daemon apiserver kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $gateway \
        --cert-dir "$work/pki" --token-auth-file "$work/tokens.csv" --authorization-mode RBAC \
        --service-cluster-ip-range 10.96.0.0/16 --kubelet-preferred-address-types InternalIP \
        --service-account-issuer https://kubernetes.default.svc --service-account-key-file "$work/accounts.key" \
        --service-account-signing-key-file "$work/accounts.key"
    eventually "the API server is ready" kubectl get --raw /readyz
    daemon controllers kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
        --root-ca-file "$work/pki/apiserver.crt" --service-account-private-key-file "$work/accounts.key"
    daemon scheduler kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
    daemon proxy kube-proxy --kubeconfig "$KUBECONFIG" --hostname-override node1 --cluster-cidr 10.244.0.0/16 \
        --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0 \
        --oom-score-adj 0
    # The cache times are those of kubeadm, so a pod's old address is served for up to 30 s.
    cat >"$work/Corefile" <<END
.:53 {
    bind $gateway
    kubernetes cluster.local {
        kubeconfig $KUBECONFIG trial
        ttl 30
    }
    cache 30
}
END
    daemon dns coredns -conf "$work/Corefile"
}

configure_node() { # name, kubelet port
    local node=$work/$1
    mkdir -p "$node/cni"
    cat >"$node/cni/pods.conflist" <<END
{ "cniVersion": "1.0.0", "name": "pods", "plugins": [{ "type": "bridge", "bridge": "pods", "hairpinMode": true,
  "ipam": { "type": "host-local", "subnet": "10.244.0.0/16", "dataDir": "$work/addresses",
            "routes": [{ "dst": "0.0.0.0/0", "gw": "$gateway" }] } }] }
END
    # With `restrict_oom_score_adj`, root needs no CAP_SYS_RESOURCE.
    cat >"$node/containerd.toml" <<END
version = 2
root = "$node/containerd"
state = "/run/containerd"
grpc.address = "/run/$1.sock"
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/sandbox:1"
restrict_oom_score_adj = true
disable_cgroup = true
disable_apparmor = true
cni = { bin_dir = "${CNI_PATH:-/usr/lib/cni}", conf_dir = "$node/cni" }
END
    cat >"$node/kubelet.yaml" <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/$1.sock
port: $2
healthzPort: 0
maxOpenFiles: $(ulimit -Hn)
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
clusterDNS: [$gateway]
clusterDomain: cluster.local
resolvConf: ""
podLogsDir: $work/logs/pods-$1
syncFrequency: 10s
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
failCgroupV1: false
oomScoreAdj: 0
evictionHard: { memory.available: 1Mi }
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
END
}

# Runs containerd and the kubelet. Both use fixed paths, so each node needs a mount namespace of its own.
run_node() { # name
    local path
    mkdir -p /run/containerd /run/netns
    for path in /var/lib /var/log /run/containerd /run/netns; do mount -t tmpfs tmpfs "$path"; done
    mount --make-rshared /
    containerd --config "$work/$1/containerd.toml" &
    exec kubelet --config "$work/$1/kubelet.yaml" --kubeconfig "$KUBECONFIG" --hostname-override "$1" --node-ip "$2" \
        --root-dir "$work/$1/kubelet" --cert-dir "$work/$1/pki" --volume-plugin-dir "$work/$1/plugins"
}

import_image() { # archive, name
    local node
    for node in "${nodes[@]}"; do
        eventually "$node has $2" ctr --address "/run/$node.sock" --namespace k8s.io images import --index-name "$2" "$1"
    done
}

add_volumes() { # node
    local number
    for number in $(seq 12); do
        mkdir -p "$work/volumes/$1-$number"
        cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: $1-$number }
spec:
  storageClassName: local
  capacity: { storage: 1Ti }
  accessModes: [ReadWriteOnce]
  local: { path: $work/volumes/$1-$number }
  nodeAffinity:
    required: { nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: In, values: [$1] }] }] }
END
    done | kubectl create -f - >/dev/null
}

start_kubernetes() {
    local node port=10260
    mkdir -p "$work/logs"
    isolate
    start_control_plane
    kubectl create -f - >/dev/null <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: local, annotations: { storageclass.kubernetes.io/is-default-class: "true" } }
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
    for node in "${nodes[@]}"; do
        configure_node "$node" $((++port))
        work=$work daemon "$node" unshare --mount bash -ec "$(declare -f run_node); run_node $node $gateway"
        add_volumes "$node"
    done
    import_image "$work/sandbox.tar" localhost/sandbox:1
    eventually "the nodes are ready" kubectl wait --for condition=Ready --timeout 0 "${nodes[@]/#/node/}"
}
