# shellcheck shell=bash
# Actions and observations on the release `baton` in the current Kubernetes namespace.

: "${root:?}" "${work:?}" "${gateway:?}"
chart=$root/contrib/helm/baton
da=http://$gateway:26658

# Switches to a new namespace with the strictest pod security, and creates the Secrets of a chain in it.
new_namespace() { # name, flags of `baton init`...
    namespace=$1
    kubectl create namespace "$namespace"
    kubectl label namespace "$namespace" pod-security.kubernetes.io/enforce=restricted
    kubectl config set-context --current --namespace "$namespace"
    secrets "$work/chain-$namespace" --chain_id "$namespace" --da.address "$da" --da.namespace "$namespace" \
        --da.block_time 1s --da.mempool_ttl 1 "${@:2}"
}
secrets() { sh "$chart/../secrets.sh" "$namespace" baton "$@"; }

install_chart() { # flags of helm...
    helm install baton "$chart" --set "image.repository=localhost/baton,settings.da.address=$da" \
        --set members.resources.requests.cpu=10m,members.resources.requests.memory=64Mi \
        --set fullNodes.resources.requests.cpu=10m,fullNodes.resources.requests.memory=64Mi "$@" >/dev/null
}
upgrade_chart() { helm upgrade baton "$chart" --reuse-values "$@" >/dev/null; }
uninstall_chart() {
    helm uninstall baton
    eventually "all pods have ended" prints '' kubectl get pods --selector app.kubernetes.io/part-of=baton --output name
}

new_chain() { in_init baton-0 sh /etc/baton/chart/pod.sh new-chain; }
in_init() { kubectl exec "$1" --container prepare -- "${@:2}"; }
in_pod() { kubectl exec "$1" --container baton -- "${@:2}"; }
field() { kubectl get "$1" --output "jsonpath={$2}"; }
address_of() { field "pod/$1" .status.podIP; }
service_url() { echo "http://$(field "service/$1" .spec.clusterIP):8545"; }
fetch() { curl --silent --show-error --noproxy '*' --max-time 20 "$@"; }
status_of() { fetch "http://$(address_of "$1"):7331/status" | jq -r "$2"; }
raft_of() { fetch "http://$(address_of "$1"):7331/raft/node" | jq -r "$2"; }
leader() { raft_of "$1" .leader.name; }
rpc() { # url, method, parameters
    fetch --json "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"$2\",\"params\":[${3:-}]}" "$1" | jq -ce .result
}
latest_block() { rpc "$1" eth_getBlockByNumber '"latest",false'; }
has_block() { # Service, block
    mentions "\"hash\":$(jq .hash <<<"$2")" rpc "$(service_url "$1")" eth_getBlockByNumber "$(jq .number <<<"$2"),false"
}

prints() { # expected output, command...
    local output
    output=$("${@:2}") || return
    [ "$output" = "$1" ] || { say "${*:2} printed '$output' instead of '$1'" && return 1; }
}
mentions() { # text, command...
    local output
    output=$("${@:2}" 2>&1) || true
    [[ $output == *"$1"* ]] || { say "${*:2} did not mention '$1': $output" && return 1; }
}
refused() { # text, command...
    local output
    if output=$("${@:2}" 2>&1); then die "${*:2} was not refused: $output"; fi
    mentions "$1" echo "$output"
}

is_rolled_out() { # StatefulSet
    kubectl get "statefulset/$1" --output json | jq -e '.status.observedGeneration == .metadata.generation and
        ([.status | .replicas, .updatedReplicas, .availableReplicas] | unique) == [.spec.replicas]'
}
has_voters() { # number
    status_of baton-0 '[.ready, (.raft.voters | length)]' | jq -e ". == [true, $1]"
}
await_voters() { # number
    eventually "the cluster has $1 voters" has_voters "$1"
    eventually "all members are ready" is_rolled_out baton
}

# Deletes pods, and waits until the StatefulSet has created them again.
replace_pods() { # pod...
    local pod uids=()
    for pod; do uids+=("$(field "pod/$pod" .metadata.uid)"); done
    kubectl delete pod --wait=false "$@"
    for pod; do eventually "$pod is replaced" is_new "$pod" "${uids[*]}"; done
}
is_new() { # pod, former uids
    local uid
    uid=$(field "pod/$1" .metadata.uid) && [[ $2 != *"$uid"* ]] && [ -n "$(address_of "$1")" ]
}
await_hold() { eventually "$1 is held" mentions 'stays stopped' kubectl logs "$1" --container prepare; }
lose_volume() { # pod
    kubectl delete persistentvolumeclaim "home-$1" --wait=false
    replace_pods "$1"
}
signal_node() { # pod, signal
    # shellcheck disable=SC2016  # the pod's shell expands it
    in_pod "$1" sh -c 'kill -"$0" "$(pidof baton)"' "$2"
}
kill_node() { # pod that has never restarted
    # The container may end before the command does.
    signal_node "$1" KILL || true
    eventually "$1 is restarted" prints 1 field "pod/$1" '.status.containerStatuses[0].restartCount'
}

# Sends transfers to a Service, and succeeds if all are mined.
transfer() { # Service, duration
    baton load --eth "$(service_url "$1")" --for "${2:-2s}" --rate 5 --connections 1 --json |
        jq -ce 'select(.mined > 0 and .mined == .sent and .refused == 0)'
}

# Sends requests to the members' Service until `no_request_failed`.
start_client() {
    local url
    url=$(service_url baton)
    touch "$work/client-runs"
    while [ -e "$work/client-runs" ]; do
        fetch --json '{"jsonrpc":"2.0","id":1,"method":"eth_blockNumber"}' "$url" | grep '"result":"0x' || echo failed
        sleep 0.2
    done >"$work/answers" &
    client=$!
}
no_request_failed() {
    rm "$work/client-runs"
    wait "$client"
    say "$(wc -l <"$work/answers") requests meanwhile"
    ! grep -q failed "$work/answers" || die "$(grep -c failed "$work/answers") requests failed"
}
