# shellcheck shell=bash
# The trials of the series `upgrade`: a chain of the previous release gets a new image, and then a new key.

: "${root:?}" "${work:?}" "${chart:?}" "${version:?}"
directory=$work/chain-upgrade
# The second development account.
admin=0x70997970C51812dc3A010C7d01b50e0d17dc79C8
admin_key=59c6995e998f97a5a0044966f0945389dc9e86dae88c7a8412f4603b6b78690d

the_previous_release_starts() {
    local chart=$chart image=$work/new.tar PATH=$work/old:$PATH
    if [ -n "${BATON_OLD:-}" ]; then
        git -C "$root" archive "${CHART_FROM:-HEAD}" contrib/helm | tar -x -C "$work/old"
        chart=$work/old/contrib/helm/baton image=$work/old.tar
    else
        report_skip the_previous_release_starts old-release "BATON_OLD is not set: the series begins with this release"
    fi
    import_image "$image" localhost/baton:old
    new_namespace upgrade --engine.kind evm --fund-dev-accounts --proposer-admin $admin
    # Two members share a kubelet, and with it a cache of Secrets.
    kubectl cordon node3
    install_chart --set image.tag=old,members.antiAffinity=preferred
    eventually "the chain is started" new_chain
    await_voters 3
    kubectl uncordon node3
    # shellcheck disable=SC2034  # used by `readmit`
    cluster=$(raft_of baton-0 .cluster_id | grep -vx null)
    eventually "a transfer is mined" transfer baton
    early_block=$(latest_block "$(service_url baton)")
}

# Prints a container that records whether it ended after the node.
sidecar() {
    field pod/baton-0 '.spec.containers[0]' | jq -c --arg script '
        trap "wget -qO- http://127.0.0.1:7331/health/live || touch /home/sidecar-last; exit" TERM
        sleep 86400 & wait' '{name: "sidecar", restartPolicy: "Always", image, securityContext,
            command: ["sh", "-c", $script], volumeMounts: [{name: "home", mountPath: "/home"}]}'
}

a_new_release_fails_no_request() {
    local pod
    start_client
    helm upgrade baton "$chart" --reset-then-reuse-values --set "image.tag=$version" \
        --set-json "members.extraContainers=[$(sidecar)]" >/dev/null
    await_voters 3
    no_request_failed
    for pod in baton-{0,1,2}; do
        prints "$(stat -c %s "$work/bin/baton")" in_pod "$pod" stat -c %s /usr/local/bin/baton
        prints 0 field "pod/$pod" '.status.containerStatuses[0].restartCount'
    done
    has_block baton "$early_block"
    eventually "a transfer is mined" transfer baton
}

uids() { kubectl get pods "$@" --output 'jsonpath={.items[*].metadata.uid}'; }

a_bad_upgrade_is_rolled_back() {
    local revision generation others
    revision=$(helm status baton --output json | jq .version)
    generation=$(field statefulset/baton .metadata.generation)
    others=$(uids baton-{0,1})
    start_client
    refused pre-upgrade upgrade_chart --set image.tag=missing,image.pullPolicy=Never --timeout 5s
    prints "$generation" field statefulset/baton .metadata.generation

    upgrade_chart --no-hooks --set settings.node.block_time=0s
    eventually "baton-2 crashes" mentions BATON_NODE_BLOCK_TIME field pod/baton-2 '.status.containerStatuses[0].lastState'
    refused 'disruption budget' evict baton-1
    eventually "a transfer is mined" transfer baton
    helm rollback baton "$revision"
    await_voters 3
    no_request_failed
    prints "$others" uids baton-{0,1}
}

the_leaders_node_is_drained() {
    local pod node
    node=$(members_nodes | tr ' ' '\n' | uniq --unique)
    pod=$(kubectl get pods --selector app.kubernetes.io/component=member --field-selector "spec.nodeName=$node" \
        --output 'jsonpath={.items[0].metadata.name}')
    eventually "$pod leads" make_leader "$pod"
    start_client
    kubectl drain "$node" --delete-emptydir-data --timeout 3m
    eventually "a transfer is mined" transfer baton
    # Its volume is local.
    prints Pending field "pod/$pod" .status.phase
    kubectl uncordon "$node"
    await_voters 3
    no_request_failed
    in_pod "$pod" ls /var/lib/baton/sidecar-last
}
make_leader() { prints true raft_of "$1" .producing || { in_pod "$1" baton handoff --to "$1" --forward && false; }; }

keys_of() { in_pod "$1" baton keys status --json | jq -r "$2"; }
all_sign_with() { # address...
    prints "$(printf '%s\n' "$@" "$@" "$@" | sort)" keys_of baton-0 '[.members[].keys[] | .trouble // .address] | sort[]'
}

roll_out_keys() {
    local former value
    former=$(field statefulset/baton '.spec.template.spec.volumes[?(@.name=="key")].secret.secretName')
    value=$(secrets "$directory" | grep -o 'existing.key=.*')
    mentions "$value" secrets "$directory"
    upgrade_chart --set "$value"
    await_voters 3
    kubectl delete secret "$former"
}

the_key_is_rotated() {
    old_key=$(keys_of baton-0 .proposer)
    new_key=$(baton keys add --home "$directory" --generate --signer.passphrase_file "$directory/passphrase")
    roll_out_keys
    eventually "all members have both keys" all_sign_with "$old_key" "$new_key"
    kubectl exec --stdin baton-0 -- baton keys rotate "$new_key" --key-file - --rpc-url http://127.0.0.1:8545 <<<$admin_key
    eventually "a transfer is mined" transfer baton
    prints "$new_key" keys_of baton-1 .signed.proposer
}

the_old_key_leaves_the_cluster() {
    local file pod
    file=$(base64 --wrap 0 "$directory/config/signer.json")
    mentions "$file" kubectl get secrets --output json
    # The operator forgets baton-2, which must lose the key file too.
    for pod in baton-{0,1}; do eventually "$pod retires the old key" in_pod "$pod" baton keys retire "$old_key"; done
    baton keys retire "$old_key" --home "$directory"
    roll_out_keys
    eventually "all members have only the new key" all_sign_with "$new_key"
    kubectl get secrets --output json >"$work/shown"
    ! grep -qF "$file" "$work/shown" || die "a Secret still holds the old key"

    # The first Secret no longer guards the chain against another directory.
    refused 'holds a chain' secrets "$work/no-chain" --chain_id another
    cp -r "$directory" "$work/other-chain"
    jq '.chain_id = "another"' "$directory/config/genesis.json" >"$work/other-chain/config/genesis.json"
    refused 'another genesis.json' secrets "$work/other-chain"
}

an_empty_volume_gets_the_new_key() {
    lose_volume baton-0
    readmit baton-0 baton-1 3
    eventually "baton-0 leads" make_leader baton-0
    eventually "a transfer is mined" transfer baton
    eventually "all members have only the new key" all_sign_with "$new_key"
    eventually "the old blocks are kept" has_block baton "$early_block"
    uninstall_chart
}
