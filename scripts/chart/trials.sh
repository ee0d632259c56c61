# shellcheck shell=bash
# The chart's trials. Within a series, each continues with the release that the previous one left.

: "${work:?}" "${chart:?}"

# shellcheck disable=SC2034  # used by scripts/chart.sh
declare -A series=([values]='
    bad_values_are_refused
    no_injected_container_outlives_the_check
    secrets_come_only_from_secrets
    only_monitors_reach_the_status_port
' [three]='
    three_members_start_once
    the_full_node_follows
    the_monitor_selects_every_pod
    no_secret_is_shown
    transfers_survive_a_failover
    an_upgrade_fails_no_request
    one_member_is_evicted_at_a_time
    all_pods_get_new_addresses
    the_first_member_loses_its_volume
    members_are_added_and_removed
    a_certificate_is_renewed_in_place
    one_volume_of_three_is_left
    a_reinstallation_continues_the_chain
    empty_volumes_start_no_second_chain
    the_chain_is_restored_into_a_pod
' [two]='
    two_members_fail_over_with_a_lease
    the_lease_outlives_the_release
    a_damaged_store_is_not_started_again
    one_of_two_loses_its_volume
' [accounts]='
    members_post_from_their_own_accounts
' [exploit]='
    operators_without_the_key_contain_an_exploit
' [upgrade]='
    the_previous_release_starts
    a_new_release_fails_no_request
    a_bad_upgrade_is_rolled_back
    the_leaders_node_is_drained
    the_key_is_rotated
    the_old_key_leaves_the_cluster
    an_empty_volume_gets_the_new_key
')

no_injected_container_outlives_the_check() {
    local values expected job agent='members.podAnnotations.vault\.hashicorp\.com/agent'
    while read -r values expected; do
        job=$(helm template baton "$chart" --show-only templates/upgrade-check.yaml \
            --set-string "image.repository=r,settings.da.address=http://da,$agent-inject=true,$values")
        [[ $job == *"$expected"* ]] || die "with $values, the Job lacks $expected"
        [[ $job != *pre-populate-only* || $job != *stop_agent* ]] || die "with $values, the Job suppresses its agent"
    done <<END
$agent-inject-token=true agent-pre-populate-only":"true"
$agent-cache-enable=true agent-enable-quit":"true"
$agent-cache-enable=true trap stop_agent EXIT
$agent-cache-enable=true,$agent-configmap=own agent-pre-populate-only":"true"
$agent-enable-quit=true,$agent-cache-listener-port=8100 AGENT_PORT, value: "8100"
members.podAnnotations.linkerd\.io/inject=enabled "linkerd.io/inject":"disabled"
members.checkAnnotations.linkerd\.io/inject=enabled "linkerd.io/inject":"enabled"
members.podAnnotations.sidecar\.istio\.io/inject=true "sidecar.istio.io/inject":"false"
members.checkLabels.sidecar\.istio\.io/inject=true "sidecar.istio.io/inject":"true"
END
}

secrets_come_only_from_secrets() {
    local place setting render=(helm template baton "$chart" --set "image.repository=r,settings.da.address=http://da,fullNodes.replicas=1")
    for place in settings members.settings fullNodes.settings; do
        for setting in archive.secret_access_key=s da.auth_token=s da.tx_signer.grpc_auth_token=s da.address=https://da/KEY \
            'da.address=https://da?key=KEY' da.address=https://me:KEY@da da.tx_signer.grpc_address=da:9090/KEY \
            'eth.forward={http://a:1,http://b:1/KEY}' engine.options=http://KEY@engine:1; do
            refused "${setting%%=*} may hold a credential" "${render[@]}" --set "$place.$setting"
        done
    done
    mentions '"BATON_DA_ADDRESS", valueFrom: {"secretKeyRef":{"key":"url","name":"da"}}' helm template baton "$chart" \
        --set image.repository=r,settings.da.address.secretKeyRef.name=da,settings.da.address.secretKeyRef.key=url
    refused 'may hold a credential' "${render[@]}" --set-json 'members.extraEnv=[{"name":"BATON_DA_AUTH_TOKEN","value":"s"}]'
    refused 'must be { secretKeyRef' "${render[@]}" --set settings.da.auth_token.secretKeyRef=da
    "${render[@]}" --set settings.archive.url=s3://bucket/prefix,settings.eth.public_url=https://rpc/chain \
        --set settings.engine.options=unix:///tmp/engine,settings.archive.endpoint=http://s3:9000/ >/dev/null
}

# Prints the ports that the NetworkPolicy names, each after the peers to which it is restricted.
policy_ports() { # values
    helm template baton "$chart" --show-only templates/network-policy.yaml --set "image.repository=r,settings.da.address=http://da,$1" |
        grep -oE 'from: \[.*|port: [0-9]+' | sed 's/^port: //' | paste -sd ' '
}

only_monitors_reach_the_status_port() {
    local prometheus='{"namespaceSelector":{},"podSelector":{"matchLabels":{"app.kubernetes.io/name":"prometheus"}}}'
    prints '8545 5001 7676' policy_ports networkPolicy=null
    prints '9000 5001 7676 7332' policy_ports apiPort=9000,members.settings.control.address=:7332
    prints "8545 5001 7676 from: [$prometheus] 7331" policy_ports serviceMonitor.enabled=true
    prints '8545 5001 7676 from: [{"ipBlock":{"cidr":"10.1.0.0/16"}}] 7331' policy_ports \
        'serviceMonitor.enabled=true,networkPolicy.monitors[0].ipBlock.cidr=10.1.0.0/16'
    refused 'could not find template' policy_ports networkPolicy.enabled=false
}

bad_values_are_refused() {
    SOURCE_DATE_EPOCH=0 "${root:?}/scripts/packages/chart.sh" "$work/baton.tgz"
    local render=(helm template baton "$work/baton.tgz" --set "image.repository=r,settings.da.address=http://da")
    helm lint --quiet --strict "${render[@]:3}" --set fullNodes.replicas=1,members.replicas=2,lease.enabled=true,serviceMonitor.enabled=true
    refused image.repository "${render[@]}" --set image.repository=
    refused settings.da.address "${render[@]}" --set settings.da.address=
    refused lease.enabled "${render[@]}" --set members.replicas=2
    refused replica "${render[@]}" --set members.replica=5
    refused 'sets raft.peers itself' "${render[@]}" --set members.settings.raft.peers=a@b:1
    refused 'sets signer.signer_path itself' "${render[@]}" --set settings.signer.signer_path=keys
    "${render[@]}" --set settings.signer.signer_type=vault,members.serviceAccountAnnotations.role=signer >"$work/signer.yaml"
    grep -q '"BATON_SIGNER_SIGNER_TYPE", value: "vault"' "$work/signer.yaml" || die "the members lack the signer's settings"
    grep -q '{"role":"signer"}' "$work/signer.yaml" || die "the service account lacks its annotation"
    grep -q 'resource: requests.memory' "$work/signer.yaml" || die "the store is not sized by the pod's request"
    local values message
    for values in settings.node.memory=1GiB members.resources.limits.memory=4Gi; do
        "${render[@]}" --set "$values" >"$work/sized.yaml"
        if grep -q 'resource: requests.memory' "$work/sized.yaml"; then die "the request overrides $values"; fi
    done
    while read -r values message; do refused "$message" "${render[@]}" --set "$values"; done <<END
settings.node.blok_time=1s unknown setting node.blok_time
members.settings.nod.block_time=1s unknown setting nod.block_time
fullNodes.replicas=1,fullNodes.settings.log=debug unknown setting log
settings.node.block_time=500 must be a duration
settings.node.lazy_mode=maybe must be true or false
settings.queue.max_txs=-1 must be a whole number
settings.disk.min_free=1Gi must be a number of bytes
settings.da.address=da:26658 must be an http
settings.da.tx_signer.enabled=true existing.daAccounts
existing.daAccounts=accounts needs settings.da.tx_signer.grpc_address
settings.engine=evm pass --engine.kind to secrets.sh
settings.engine.kind=emv pass --engine.kind to secrets.sh
image.repository=host:5000/baton:1.0 move it to image.tag
image.repository=baton@sha256:00 move it to image.digest
image.repository=https://host/baton without a scheme
image.tag=baton:1.0 must be a tag
fullNodes.imageTag=a/b must be a tag
members.replicas=1 must be 3, 5 or 7
members.replicas=4 no more failures than 3
members.replicas=6 no more failures than 5
members.replicas=9 must be 3, 5 or 7
lease.enabled=true third vote of two members
apiPort=80 members.service.port sets
apiPort=7331 uses for status and metrics
settings.control.address=:8545 uses for apiPort
apiPort=7332,operators.alice=admin uses for apiPort
operators.alice=root must be one of
operators.alice=admin,settings.control.access=roles writes the access file
apiPort=26660,settings.instrumentation.prometheus=true uses for apiPort
END
    mentions '"host:5000/a/baton:v1"' "${render[@]}" --set image.repository=host:5000/a/baton,image.tag=v1 \
        --set settings.node.block_time=1m1.5s,settings.disk.min_free=1GiB,settings.control.address=:7332
    mentions '"r:old"' "${render[@]}" --set fullNodes.replicas=1,fullNodes.imageTag=old
    mentions '"BATON_ETH_KEEP_STATES", value: "2000000"' "${render[@]}" --set-json 'settings={"eth.keep_states":2e6}'
}

three_members_start_once() {
    # The Prometheus Operator does not run here, so the definition has no schema.
    kubectl create -f - <<END
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: servicemonitors.monitoring.coreos.com }
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: { kind: ServiceMonitor, plural: servicemonitors }
  versions:
    - { name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object, x-kubernetes-preserve-unknown-fields: true } } }
END
    new_namespace three --engine.kind evm --fund-dev-accounts
    refused 'must be one of' sh "$chart/../secrets.sh" three other "$work/mistyped" --chain_id other --engine.kind emv
    [ ! -e "$work/mistyped" ] || die "a refused chain left its directory"
    kubectl create secret generic da --from-literal token=the-token-of-da
    install_chart --set fullNodes.replicas=1,serviceMonitor.enabled=true,existing.daToken=da
    no_chain_starts
    kubectl wait pod/baton-0 --for 'jsonpath={.status.initContainerStatuses[?(@.name=="prepare")].state.running}'
    new_chain
    await_voters 3
    prints "node1 node2 node3" members_nodes
    prints '0 10001 440' in_pod baton-0 stat -Lc '%u %g %a' /etc/baton/key/passphrase
    cluster=$(raft_of baton-0 .cluster_id | grep -vx null)
    eventually "a transfer is mined" transfer baton
}

members_nodes() {
    kubectl get pods --selector app.kubernetes.io/component=member --output json | jq -r '[.items[].spec.nodeName] | sort | join(" ")'
}

no_chain_starts() {
    local pod
    eventually "baton-0 waits" mentions 'waiting for a member' kubectl logs baton-0 --container prepare
    for pod in baton-1 baton-2; do
        eventually "$pod waits" mentions 'waiting for baton-0' raft_of "$pod" .waits_for
        prints null raft_of "$pod" .cluster_id
    done
    refused 'No such file' in_init baton-0 ls /var/lib/baton/data/baton
}

the_full_node_follows() {
    eventually "the full node is ready" is_rolled_out baton-full
    eventually "the full node has peers" mentions 'connected peers: 3' in_pod baton-full-0 baton net-info
    eventually "the full node forwards a transfer" transfer baton-full
    has_block baton "$(latest_block "$(service_url baton-full)")"
    refused 'No such file' in_pod baton-full-0 ls /etc/baton/key
}

the_monitor_selects_every_pod() {
    local selector targets target
    selector=$(field servicemonitor/baton .spec.selector.matchLabels | jq -r 'to_entries | map("\(.key)=\(.value)") | join(",")')
    mapfile -t targets < <(kubectl get endpointslices --selector "$selector" --output json |
        jq -r --arg port "$(field servicemonitor/baton '.spec.endpoints[0].port')" \
            '.items[] | "\(.endpoints[].addresses[0]):\(.ports[] | select(.name == $port).port)"')
    prints 4 echo "${#targets[@]}"
    for target in "${targets[@]}"; do mentions evnode_node_tip_height fetch "http://$target/metrics"; done
}

no_secret_is_shown() {
    local pod
    {
        helm get all baton
        kubectl get all,configmaps --output yaml
        for pod in baton-{0,1,2,full-0}; do kubectl logs "$pod" --all-containers; done
    } >"$work/shown"
    ! grep -qF -e "$(cat "$work/chain-three/passphrase")" -e 'PRIVATE KEY' -e the-token-of-da "$work/shown" ||
        die "a secret is shown"
}

# The leader freezes, as if its machine had vanished, and is killed after the failover.
transfers_survive_a_failover() {
    local old other=baton-0 load
    old=$(leader baton-0)
    [ "$old" != baton-0 ] || other=baton-1
    baton load --eth "http://$(address_of $other):8545" --for 20s --rate 5 --connections 1 --json >"$work/load.json" &
    load=$!
    eventually "transfers are sent" mines_transfers "http://$(address_of $other):8545"
    signal_node "$old" STOP
    eventually "another member leads" leads_instead_of "$old" $other
    kill_node "$old"
    wait "$load"
    jq -ce 'select(.mined > 0 and .mined >= .sent - .refused)' "$work/load.json"
    await_voters 3
    eventually "a transfer is mined" transfer baton
}
mines_transfers() { latest_block "$1" | jq -e '.transactions[1]'; }
leads_instead_of() { # former leader, pod to ask
    raft_of "$2" .leader.name | grep -vx -e "$1" -e null
}

an_upgrade_fails_no_request() {
    local generation
    generation=$(field statefulset/baton .metadata.generation)
    refused BATON_NODE_BLOCK_TIME upgrade_chart --set settings.node.block_time=0s
    prints "$generation" field statefulset/baton .metadata.generation

    start_client
    # Five members on three nodes, further down, need `preferred`.
    upgrade_chart --set settings.node.block_time=null,settings.eth.sender_txs=77,members.antiAffinity=preferred
    await_voters 3
    no_request_failed
    mentions 'eth.sender_txs: "77"' in_pod baton-0 baton config show
    mentions '"cause":"hand-off"' in_pod baton-0 cat /var/lib/baton/audit-events.jsonl
}

evict() { # pod
    kubectl create --raw "/api/v1/namespaces/${namespace:?}/pods/$1/eviction" -f - \
        <<<"{\"apiVersion\":\"policy/v1\",\"kind\":\"Eviction\",\"metadata\":{\"name\":\"$1\"}}"
}

one_member_is_evicted_at_a_time() {
    in_pod baton-2 touch /var/lib/baton/hold
    eventually "baton-2 is evicted" evict baton-2
    await_hold baton-2
    refused 'disruption budget' evict baton-1
    in_init baton-2 baton store inspect >/dev/null
    in_init baton-2 rm /var/lib/baton/hold
    await_voters 3
}

all_pods_get_new_addresses() {
    local pod before=' '
    for pod in baton-{0,1,2,full-0}; do before+="$(address_of "$pod") "; done
    replace_pods baton-{0,1,2,full-0}
    for pod in baton-{0,1,2,full-0}; do [[ $before != *" $(address_of "$pod") "* ]] || die "$pod kept its address"; done
    await_voters 3
    prints "$cluster" raft_of baton-0 .cluster_id
    the_full_node_follows
}

readmit() { # pod, pod of a member, voters
    eventually "$1 is refused" mentions remove raft_of "$1" .waits_for
    eventually "$1 is removed" in_pod "$2" baton cluster remove "$1" --force --forward
    eventually "$1 lacks admission" mentions "roster admit $1" raft_of "$1" .waits_for
    eventually "$1 is admitted" in_pod "$2" baton cluster roster admit "$1"
    eventually "$1 has caught up" in_pod "$1" baton cluster wait --caught-up --timeout 0s
    refused 'not a voter' in_pod "$1" sh /etc/baton/chart/pod.sh ready
    eventually "$1 is promoted" in_pod "$2" baton cluster promote "$1" --forward
    await_voters "$3"
    prints "$cluster" raft_of "$1" .cluster_id
}

the_first_member_loses_its_volume() {
    lose_volume baton-0
    readmit baton-0 baton-1 3
    refused 'No such file' in_pod baton-0 ls /var/lib/baton/founder
    eventually "baton-0 leads" in_pod baton-1 baton handoff --to baton-0 --forward
    eventually "a transfer is mined" transfer baton
}

members_are_added_and_removed() {
    local uid pod
    uid=$(field pod/baton-2 .metadata.uid)
    eventually "both are admitted" in_pod baton-0 baton cluster roster admit baton-3 baton-4
    upgrade_chart --set members.replicas=5
    eventually "both are promoted" in_pod baton-0 baton cluster promote baton-3 baton-4 --forward
    await_voters 5
    refused 'is still a member' upgrade_chart --set members.replicas=3
    for pod in baton-4 baton-3; do
        eventually "$pod is removed" in_pod baton-0 baton cluster remove "$pod" --forward
    done
    upgrade_chart --set members.replicas=3
    await_voters 3
    prints "$uid" field pod/baton-2 .metadata.uid
}

a_certificate_is_renewed_in_place() {
    local serial
    rm -r "$work/chain-three/tls"
    secrets "$work/chain-three"
    serial=$(openssl x509 -in "$work/chain-three/tls/node.pem" -noout -serial)
    eventually "baton-1 serves the new certificate" prints "$serial" served_serial baton-1
}
served_serial() {
    { timeout 5 openssl s_client -connect "$(address_of "$1"):5001" </dev/null 2>/dev/null || true; } | openssl x509 -noout -serial
}

one_volume_of_three_is_left() {
    local pod block
    eventually "the chain is paused" in_pod baton-1 baton pause --forward
    block=$(latest_block "$(service_url baton)")
    for pod in baton-{0,1,2}; do in_pod "$pod" touch /var/lib/baton/hold; done
    replace_pods baton-{0,1,2}
    await_hold baton-1
    in_init baton-1 baton recover --at $(($(jq -r .number <<<"$block"))) --others-are-gone
    for pod in baton-{0,2}; do lose_volume "$pod"; done
    in_init baton-1 rm /var/lib/baton/hold
    eventually "the others are promoted" in_pod baton-1 baton cluster promote baton-0 baton-2 --forward
    eventually "the chain is resumed" in_pod baton-1 baton resume --forward
    await_voters 3
    cluster=$(raft_of baton-0 .cluster_id)
    eventually "the old blocks are kept" has_block baton "$block"
}

a_reinstallation_continues_the_chain() {
    local key
    key=$(field secret/baton-key .metadata.resourceVersion)
    refused 'holds a key' secrets "$work/another-chain" --chain_id another
    uninstall_chart
    install_chart --set fullNodes.replicas=1
    await_voters 3
    prints "$cluster" raft_of baton-0 .cluster_id
    prints "$key" field secret/baton-key .metadata.resourceVersion
    eventually "a transfer is mined" transfer baton
}

empty_volumes_start_no_second_chain() {
    eventually "the full node is ready" is_rolled_out baton-full
    last_block=$(latest_block "$(service_url baton-full)")
    uninstall_chart
    kubectl delete persistentvolumeclaim home-baton-{0,1,2} --timeout 2m
    install_chart --set fullNodes.replicas=1
    no_chain_starts
}

the_chain_is_restored_into_a_pod() {
    local peer restore
    eventually "the full node runs" in_pod baton-full-0 baton net-info
    peer=/dns/baton-full-0.baton-pods/tcp/7676/p2p/$(in_pod baton-full-0 baton net-info --output json | jq -r .node_id)
    in_init baton-0 touch /var/lib/baton/hold
    in_init baton-0 env BATON_RAFT_ENABLE=false BATON_NODE_CATCHUP_TIMEOUT=2m "BATON_P2P_PEERS=$peer" \
        sh -c 'baton init && baton start' >"$work/logs/restore.log" 2>&1 &
    restore=$!
    eventually "the restored node produces" prints true raft_of baton-0 .producing
    in_init baton-0 baton stop --force
    wait "$restore"
    in_init baton-0 rm /var/lib/baton/hold
    eventually "the others are promoted" in_pod baton-0 baton cluster promote baton-1 baton-2 --forward
    await_voters 3
    eventually "the old blocks are kept" has_block baton "$last_block"
    eventually "the full node forwards a transfer" transfer baton-full
    uninstall_chart
}

post() { fetch --fail --data "$2" "$(service_url baton)/tx?wait=$1"; }
record_votes() { status_of baton-0 '.cluster | .record_trouble == null and any(.members[]; .role == "record")' | grep -x true; }
record_asked() { status_of "$1" .cluster.record_asked; }

two_members_fail_over_with_a_lease() {
    local old other=baton-0 account=system:serviceaccount:two:baton
    new_namespace two
    install_chart --set members.replicas=2,lease.enabled=true
    eventually "the chain is started" new_chain
    await_voters 3
    cluster=$(raft_of baton-0 .cluster_id | grep -vx null)
    refused no kubectl auth can-i delete lease/baton-record --as $account
    refused no kubectl auth can-i get secret/baton-key --as $account

    old=$(leader baton-0)
    [ "$old" != baton-0 ] || other=baton-1
    signal_node "$old" STOP
    eventually "the other member leads" leads_instead_of "$old" $other
    eventually "a transaction is executed" post executed colour=blue
    prints true record_asked $other
    kill_node "$old"
    await_voters 3
}

the_lease_outlives_the_release() {
    local uid
    uid=$(field lease/baton-record .metadata.uid)
    upgrade_chart --set settings.queue.max_txs=5000
    await_voters 3
    uninstall_chart
    install_chart --set members.replicas=2,lease.enabled=true
    await_voters 3
    prints "$uid" field lease/baton-record .metadata.uid
    eventually "the record votes" record_votes
    eventually "the value is read" prints blue fetch "$(service_url baton)/kv?key=colour"
}

a_damaged_store_is_not_started_again() {
    in_pod baton-1 touch /var/lib/baton/hold
    replace_pods baton-1
    await_hold baton-1
    # shellcheck disable=SC2016  # the pod's shell expands it
    in_init baton-1 sh -c 'for file in /var/lib/baton/data/baton/MANIFEST-*; do yes | head -c 64 1<>"$file"; done'
    in_init baton-1 rm /var/lib/baton/hold
    eventually "baton-1 refuses to start" mentions 'not starting' kubectl logs baton-1 --container baton
    replace_pods baton-1
    eventually "baton-1 is held" mentions 'exit code 70' kubectl logs baton-1 --container prepare
}

one_of_two_loses_its_volume() {
    lose_volume baton-1
    readmit baton-1 baton-0 3
    eventually "a transaction is executed" post executed colour=green
    uninstall_chart
}

members_post_from_their_own_accounts() {
    local da=http://${gateway:?}:26659 accounts=(sh "$chart/../accounts.sh" accounts baton "$work/chain-accounts") addresses
    daemon strict-da baton da --strict --listen "$gateway:26659" --block-time 1s --grpc-token secret
    eventually "the DA server replies" rpc "$da" header.LocalHead
    new_namespace accounts
    addresses=$("${accounts[@]}")
    prints "$addresses" "${accounts[@]}"
    kubectl create secret generic grpc --from-literal token=secret
    install_chart --set "existing.daAccounts=baton-accounts,existing.daGrpcToken=grpc,settings.da.tx_signer.grpc_address=$da"
    eventually "the chain is started" new_chain
    await_voters 3
    eventually "the leader has posted" mentions "$(sed -n "s/^$(leader baton-0) //p" <<<"$addresses")" rpc "$da" dev.Transactions
    prints "${addresses##* }" in_pod baton-2 baton da account show
    upgrade_chart
    refused 'baton-3 has no Celestia account' upgrade_chart --set members.replicas=5
    rm "$work/chain-accounts/accounts/baton-1.json"
    refused 'use the newest copy' "${accounts[@]}"
    kubectl delete namespace accounts --wait=false
}
