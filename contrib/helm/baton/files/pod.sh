#!/bin/sh
# The steps of a Baton pod, for BusyBox's shell:
#
#   prepare    init container: creates or updates the home
#   new-chain  run by the operator, once: lets the first member form the cluster
#   start      runs the node
#   ready      readiness probe of a member
#   stop       preStop hook of a member
#   check      Job before an upgrade
#
# Of all listed peers, only the first by name ever forms a cluster. That member gets a peer list only if `new-chain`
# has marked its volume, so no combination of lost volumes starts a second chain.
set -eu
umask 077

chain=/etc/baton/chain
key=/etc/baton/key
home=$BATON_HOME
hold=$home/hold
founder=$home/founder
first=$MEMBER_PREFIX-0
# The number of members is a file, so that scaling restarts no pod.
replicas=${MEMBER_REPLICAS:-$(cat /etc/baton/chart/replicas)}

say() { echo "$*" >&2; }
die() {
    say "$*"
    exit 78
}
# Debian's BusyBox crashes on `wget -T`.
get() { timeout 2 wget -q -Y off -O - "http://$1:7331$2" 2>/dev/null; }
members() { seq 0 $((replicas - 1)) | sed "s/^/$MEMBER_PREFIX-/"; }
has_store() { [ -e "$home/data/baton/CURRENT" ] && [ ! -e "$home/data/baton/UNFINISHED" ]; }
is_member() { [ "$BATON_NODE_AGGREGATOR" = true ]; }

# Prints the `/raft/node` of a member that belongs to a cluster, and fails if none replies.
find_cluster() {
    for member in $(members); do
        get "$member.$MEMBER_DOMAIN" /raft/node | tr -d ' \n' | grep '"voters":\[{' && return
    done
    return 1
}

# Replaces a file of the home atomically.
put() { # source, target
    cmp -s "$1" "$2" || { cat "$1" >"$2.new" && sync "$2.new" && mv "$2.new" "$2"; }
}

install_key() {
    public=$home/config/signer.pub
    if [ -e "$key/signer.pub" ] && [ ! -e "$public" ]; then put "$key/signer.pub" "$public"; fi
    # A key file stays in the Secret. The guard is created beside this link, on the volume.
    if [ -e "$key/signer.json" ] && ! grep -qs '"retired":true' "$public"; then
        ln -sf "$key/signer.json" "$home/config/signer.json"
    elif [ -L "$home/config/signer.json" ]; then
        rm "$home/config/signer.json"
    fi
    # The links to added keys follow the Secret. Files that `baton keys add` wrote to the volume stay.
    for file in "$home"/config/keys/*/signer.*; do
        if [ -L "$file" ]; then rm "$file"; fi
    done
    for file in "$key"/*.signer.*; do
        name=${file##*/}
        link=$home/config/keys/${name%%.*}/${name#*.}
        if [ -e "$file" ] && [ ! -e "$link" ]; then mkdir -p "${link%/*}" && ln -s "$file" "$link"; fi
    done
}

install_chain() {
    mkdir -p "$home/config"
    if [ -e "$home/config/genesis.json" ] && ! cmp -s "$chain/genesis.json" "$home/config/genesis.json"; then
        die "this volume belongs to another chain than the ConfigMap's genesis.json: nothing was changed"
    fi
    for file in "$chain"/*; do put "$file" "$home/config/${file##*/}"; done
    if is_member; then install_key; fi
}

# Sets the listen addresses that follow from the pod's address families, and the wildcard host $any.
# The kubelet probes $POD_PRIMARY_IP. Other pods dial the first of $IP_FAMILIES, which by default is the same family.
select_families() {
    case ${POD_PRIMARY_IP:-} in *:*) own=IPv6 ;; *) own=IPv4 ;; esac
    any=0.0.0.0
    case "$own ${IP_FAMILIES:-}" in *IPv6*) any='[::]' ;; *) return 0 ;; esac
    # A port alone is bound on IPv4 only.
    case $BATON_RPC_ADDRESS in :*) export BATON_RPC_ADDRESS="$any$BATON_RPC_ADDRESS" ;; esac
    case ${BATON_RAFT_RAFT_ADDR:-} in :*) export BATON_RAFT_RAFT_ADDR="$any$BATON_RAFT_RAFT_ADDR" ;; esac
    case ${BATON_CONTROL_ADDRESS:-} in :*) export BATON_CONTROL_ADDRESS="$any$BATON_CONTROL_ADDRESS" ;; esac
    metrics=$(echo "$settings" | sed -n 's/^instrumentation\.prometheus_listen_addr: "\(:[0-9]*\)".*/\1/p')
    if [ -n "$metrics" ]; then export BATON_INSTRUMENTATION_PROMETHEUS_LISTEN_ADDR="$any$metrics"; fi
    case "${IP_FAMILIES:-$own} $BATON_P2P_LISTEN_ADDRESS" in
        IPv6*' /ip4/0.0.0.0/tcp/7676') export BATON_P2P_LISTEN_ADDRESS=/ip6/::/tcp/7676 ;;
    esac
}

# Writes the access file, and sets the variables that depend on the network, the engine and the number of members.
configure() {
    if [ -n "${OPERATORS:-}" ]; then echo "$OPERATORS" >"$BATON_CONTROL_ACCESS"; fi
    settings=$(baton config show)
    select_families
    if echo "$settings" | grep -Eq '^engine\.kind: "(evm|engine-api)"'; then
        export BATON_ETH_ADDRESS="$any:$API_PORT" BATON_KV_LISTEN=
        forward=$(members | sed "s|.*|http://&.$MEMBER_DOMAIN:$API_PORT|" | paste -sd ,)
        is_member || export BATON_ETH_FORWARD="${BATON_ETH_FORWARD:-$forward}"
    else
        export BATON_KV_LISTEN="$any:$API_PORT" BATON_ETH_ADDRESS=
    fi
    if ! is_member; then
        return
    elif [ "$POD_NAME" = "$first" ] && [ ! -e "$founder" ]; then
        BATON_RAFT_JOIN=$(members | sed "1d; s/.*/&.$MEMBER_DOMAIN:5001/" | paste -sd ,) BATON_RAFT_PEERS=
    else
        BATON_RAFT_PEERS=$(members | sed "s/.*/&@&.$MEMBER_DOMAIN:5001/" | paste -sd ,) BATON_RAFT_JOIN=
    fi
    export BATON_RAFT_JOIN BATON_RAFT_PEERS
}

# Adds the members to a full node's peers. A member that does not reply keeps its last known peer id.
find_peers() {
    mkdir -p "$home/peers"
    for member in $(members); do
        host=$member.$MEMBER_DOMAIN
        id=$(timeout 3 baton net-info --rpc.address "$host:7331" 2>/dev/null | sed -n 's/^node id: //p')
        if [ -n "$id" ]; then echo "$id" >"$home/peers/$member"; fi
        id=$(cat "$home/peers/$member" 2>/dev/null || true)
        if [ -n "$id" ]; then export BATON_P2P_PEERS="${BATON_P2P_PEERS:+$BATON_P2P_PEERS,}/dns/$host/tcp/7676/p2p/$id"; fi
    done
}

await_cluster_or_new_chain() {
    rm -f "$founder"
    touch /tmp/awaits-cluster
    say "this volume is empty: waiting for a member that has the chain"
    say "only if the chain has never run: kubectl exec --namespace $POD_NAMESPACE $first --container prepare -- sh $0 new-chain"
    # Meanwhile, an operator may hold the pod and restore the chain into its home.
    while [ -e "$hold" ] || ! { has_store || find_cluster >/dev/null; }; do
        if [ -e /tmp/new-chain ]; then
            say "starting a new chain, once all members run with empty volumes"
            mv /tmp/new-chain "$founder"
            sync "$founder" "$home"
            break
        fi
        sleep 1
    done
    rm /tmp/awaits-cluster
}

prepare() {
    trap 'exit 143' TERM
    if [ -e "$hold" ]; then say "the node stays stopped until $hold is removed: $(cat "$hold")"; fi
    while [ -e "$hold" ]; do sleep 1; done
    install_chain
    if [ "$POD_NAME" = "$first" ] && ! has_store; then await_cluster_or_new_chain; fi
    if has_store; then return; fi
    configure
    if is_member; then
        baton init --member
    else
        say "this volume is empty: waiting for a member that has the chain"
        until find_cluster >/dev/null; do sleep 1; done
        baton init
    fi
}

new_chain() {
    [ -e /tmp/awaits-cluster ] || die "this pod does not wait for a new chain: only $first does, while its volume is empty"
    touch /tmp/new-chain
    say "$first forms the cluster once all members run"
}

start() {
    if [ -e "$hold" ]; then
        say "not starting, because $hold exists: $(cat "$hold")"
        say "delete this pod: its next init container waits, for repairs with \`kubectl exec --container prepare\`"
        exit 70
    fi
    trap 'exit 143' TERM
    configure
    is_member || find_peers
    baton start &
    node=$!
    trap 'kill -TERM "$node"' TERM INT
    # A signal interrupts `wait`, so repeat it until the node has ended.
    while wait "$node" && status=0 || status=$?; kill -0 "$node" 2>/dev/null; do :; done
    # Kubernetes restarts a container after every exit code, but a restart after an integrity error could do harm.
    if [ "$status" = 70 ]; then
        echo "it stopped with an integrity error (exit code 70) at $(date -u)" >"$hold"
        sync "$hold" "$home"
    fi
    exit "$status"
}

eligible_voter() { get "$1" /raft/node | tr -d ' \n' | grep -v '"role":"learner"' | grep -o '"eligible":true'; }

# Rolling updates and the disruption budget count ready pods as voters that could take over.
ready() {
    if get 127.0.0.1 /raft/node | grep -Eq '"role": ?"learner"'; then
        die "$POD_NAME is not a voter: see \`baton cluster status\` and \`baton cluster promote\`"
    fi
    get 127.0.0.1 /health/ready || die "$POD_NAME is not ready: see \`baton cluster status\` and /health/ready"
    if eligible_voter 127.0.0.1 >/dev/null; then return; fi
    # A cause that all members share, such as the outage of a signer, must not empty the Service.
    others=$(for member in $(members); do eligible_voter "$member.$MEMBER_DOMAIN" & done; wait)
    [ -z "$others" ] || die "$POD_NAME could not take over: see \`baton cluster status\`"
}

stop() { # seconds
    # Clients arrive until every proxy has removed this pod from the Service.
    sleep 5
    deadline=$(($(date +%s) + $1))
    # A member that is not ready may be one of a cluster that has already stopped.
    until baton cluster wait --can-stop --timeout 0s || ! get 127.0.0.1 /health/ready || [ "$(date +%s)" -ge "$deadline" ]; do
        sleep 1
    done
}

# Repeats the test, because a sidecar may still be starting. The doctor's other findings concern this Job's pod, or a
# cluster that the upgrade may repair.
check_keys() {
    for _ in 1 2 3 4 5; do
        failures=$(baton doctor 2>/dev/null | grep -E '^FAIL +(signer|passphrase) ') || return 0
        sleep 3
    done
    die "$failures"
}

# Requires a Celestia account for every member, and selects that of the first.
check_accounts() {
    [ -d /etc/baton/accounts ] || return 0
    for member in $(members); do
        [ -e "/etc/baton/accounts/$member.json" ] || die "$member has no Celestia account: run accounts.sh for $replicas members"
    done
    export BATON_DA_TX_SIGNER_KEY_NAME="$first"
}

# Checks a temporary home of the first member, which is never started.
check() {
    export POD_NAME="$first" BATON_RAFT_NODE_ID="$first" BATON_RAFT_ADVERTISE="$first.$MEMBER_DOMAIN:5001"
    unset BATON_RAFT_RECORD_URL
    check_accounts
    install_chain
    configure
    baton init --member >/dev/null
    baton config check
    check_keys
    # An upgrade must be able to repair a cluster that is down.
    cluster=$(find_cluster) || return 0
    for ordinal in $(echo "$cluster" | grep -oE "\"name\":\"$MEMBER_PREFIX-[0-9]+" | sed 's/.*-//'); do
        if [ "$ordinal" -ge "$replicas" ]; then
            die "$MEMBER_PREFIX-$ordinal is still a member: run \`baton cluster remove\` before you lower members.replicas"
        fi
    done
}

case ${1:-} in
    prepare) prepare ;;
    new-chain) new_chain ;;
    start) start ;;
    ready) ready ;;
    stop) stop "$2" ;;
    check) check ;;
    *) die "usage: pod.sh prepare | new-chain | start | ready | stop SECONDS | check" ;;
esac
