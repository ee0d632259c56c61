# shellcheck shell=bash disable=SC1091,SC2029,SC2154  # ssh's commands are meant to be expanded here; run.sh sets $guide
# Runs the first example of each runbook on the cluster of docs/operate/deploy.md, under load. Each of the plan's scripts
# is killed once, and then run again. run.sh sources this file before the guide.

. "$here/common.sh"
prepare_guide
URL=http://10.0.0.10:8545
if [ -n "${BATON_WEED:-}" ]; then
    echo '{"identities": [{"name": "baton", "credentials": [{"accessKey": "id", "secretKey": "secret"}],
        "actions": ["Read", "Write", "List"]}]}' >"$ARCHIVE/s3.json"
    touch "$ARCHIVE/weed"
    mount --bind "$BATON_WEED" "$ARCHIVE/weed"
    # Its parts talk through sockets with fixed names in /tmp. In a shared /tmp, the servers of two tests mix their data.
    # shellcheck disable=SC2016  # the new shell expands it
    unshare --mount sh -c 'mount --rbind "$ARCHIVE" /tmp && exec /tmp/weed "$@"' - \
        server -ip=10.0.0.100 -master.telemetry=false -master.volumeSizeLimitMB=32 -volume.max=40 \
        -volume.minFreeSpace=0 -s3 -dir=/tmp -s3.config=/tmp/s3.json >"$STAGE/weed.log" 2>&1 &
    until_true curl -fs -o /dev/null -X PUT -d made http://10.0.0.100:8888/buckets/chains/made
    until_true curl -s -o /dev/null http://10.0.0.100:8333
    ARCHIVE=s3://chains/my-chain
    echo "the archive is in SeaweedFS"
else
    echo "the archive is in a directory: set BATON_WEED for SeaweedFS"
fi
give_credentials() { # host
    printf '%s\n' BATON_ARCHIVE_{ENDPOINT=http://10.0.0.100:8333,ACCESS_KEY_ID=id,SECRET_ACCESS_KEY="'secret'"} AWS_EC2_METADATA_DISABLED=true |
        if [ -n "${BATON_WEED:-}" ]; then cat; else tail -n 1; fi >"$STAGE/$1/etc/baton.env"
}
make_host node7
for host in node{1..7} full1; do give_credentials "$host"; done

# This account pays for the load.
payer=0x75E0De31eCa89159a26b09cc3b5eF4736A4f8969
load() { # rate, time
    baton load --eth http://10.0.0.10:8545 --eth-key b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2 \
        --connections 2 --json --rate "$1" --for "$2"
}

rpc() { # method, parameters
    curl -fsS --retry 10 --retry-connrefused -w '\n' --json "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"$1\",\"params\":[${2:-}]}" "$URL"
}

# The guide's plan also gets the payer, a second operator, and the times of the development DA server. It loses what
# deploy.sh tests: TLS, forced inclusion and, without $has_monitoring, Prometheus.
baton() {
    if [ "$*" = 'cluster plan cluster.yaml' ] && [ ! -e cluster ]; then
        sed -i "s/fund: \[/&$payer=1000000, /; s/^  .alice.: admin/&\n  bob: admin/; s/^  block_time: .*/  block_time: 1s/" cluster.yaml
        sed -i '/^  certificate:/d; /forced_inclusion_namespace/d; s/ forced_port: 8547,//; s/^  namespace: .*/  namespace: my-chain/' cluster.yaml
        [ -n "${has_monitoring:-}" ] || sed -i '/^monitor:/,/^  receiver:/d' cluster.yaml
        printf '%s\n' 'da.batching_strategy: immediate' 'da.mempool_ttl: 1' >>cluster.yaml
        set -- "$@" --insecure-fast-kdf
    fi
    command baton "$@"
}

declare -A kill_at=([launch]='start node3' [rotate]='update and restart' [drill]='executing the'
    [restore]='waiting: \|with the plan' [replace]='wait until' [upgrade]='^.3/')
also_stolen=() restore_flags=()
has_printed() { grep -qs "$1" "$2" || ! kill -0 "$3" 2>/dev/null; }
sh() {
    local name=${1#cluster/} began=$SECONDS pid opened
    name=${name%.sh}
    [ -n "${kill_at[$name]+known}" ] || { command sh "$@"; return; }
    if [ "$name" = rotate ]; then set -- "$@" "${also_stolen[@]}"; fi
    if [ "$name" = restore ]; then set -- "$@" "${restore_flags[@]}"; fi
    if [ -n "${kill_at[$name]}" ]; then
        command sh "$@" --dry-run >"$name.dry"
        setsid sh "$@" --insecure-fast-kdf >"$STAGE/$name-killed.log" 2>&1 &
        pid=$!
        until_true has_printed "${kill_at[$name]}" "$STAGE/$name-killed.log" $pid
        kill -KILL -- -$pid
        wait $pid || true
        kill_at[$name]=''
    fi
    if [ -e "$STAGE/real" ]; then opened=$(connections node1); fi
    command sh "$@" --insecure-fast-kdf --timeout 3m 2>&1 | tee "$name.out"
    if [ -e "$STAGE/real" ]; then
        opened=$(($(connections node1) - opened))
        echo "$name opened $opened connections to node1"
        # A connection closes after an idle minute.
        ((opened <= 1 + (SECONDS - began) / 60))
    fi
    echo "$name took $((SECONDS - began)) s"
}

# Runs the first `sh` block of a page.
runbook() {
    # shellcheck source=/dev/null
    . <(awk '/^```$/ && open { exit } open; /^```sh$/ { open = 1 }' "${guide%/*}/$1")
}
# Runs one `sh` block of a section, counted from 1.
runbook_step() { # page, heading, number
    local commands
    commands=$(awk -v heading="## $2" -v number="$3" '
        /^## / { inside = $0 == heading }
        /^ *```$/ && open { exit }
        open
        inside && /^ *```sh$/ { open = ++count == number }' "${guide%/*}/$1")
    eval "${commands:?}"
}
has_voters() { [ "$(baton cluster status | awk '$2 ~ /^(leader|voter)$/ { print $1 }' | xargs)" = "$*" ]; }
field() { sed -E "s/.*\"$1\":\"?([^\",}]*).*/\1/"; }
full_block() { URL=http://10.0.0.9:8545 rpc eth_getBlockByNumber "\"$1\", false"; }
is_final() { (($(full_block finalized | field number) >= $1)); }
full_node_follows() {
    local block
    load 5 1s
    block=$(rpc eth_getBlockByNumber '"latest", false')
    until_true is_final "$(field number <<<"$block")"
    [ "$(full_block "$(field number <<<"$block")" | field hash)" = "$(field hash <<<"$block")" ]
}

# Stands in for a multisig, which sends the call some time after the script has printed it.
send_printed_call() {
    until grep -qs 'send this call for' rotate.out; do sleep 1; done
    lacks '^ *server node5' "$STAGE/front/etc/haproxy/haproxy.cfg"
    until_true baton keys rotate "$(awk '/send this call for/ { print $5 }' rotate.out)" --key-file admin.key \
        --rpc-url http://10.0.0.10:8545 --remote 10.0.0.1:7332
}

old_secrets_open_nothing() {
    local host key
    for host in node{1..4} node6; do
        refuses '^$' grep -rF -e "$(field pub_key <before/chain/config/signer.json)" -f before/chain/passphrase \
            "$STAGE/$host"/{etc/baton.*,var/lib/baton/config}
        refuses '^$' grep -E 'trusted_proposer|rotated_address|catchup_timeout:' "$STAGE/$host/var/lib/baton/config/evnode.yaml"
    done
    key=$(cd cluster/chain && echo config/keys/*)
    baton keys status | grep "^proposer  *${key##*/}"
    refuses 'wrong passphrase' baton keys export --home cluster/chain --signer.signer_path "$key" --signer.passphrase_file before/chain/passphrase
    # The clients trust the current authority, so that it is the members that refuse.
    cp cluster/ca/ca.pem before/operators/bob
    refuses 'is revoked|UnknownCA' baton pause --remote 10.0.0.1:7332 --remote-tls before/operators/bob
    cat cluster/ca/ca.pem >>"$STAGE/node5/var/lib/baton/config/tls/ca.pem"
    refuses 'node1 .* refuses the connection' sh before/host.sh node5 baton doctor
    [ "$(baton cluster roster | grep '^revoke' | xargs)" = 'revoke bob revoke node5' ]
}

lacks_the_key() {
    local key
    key=$(cd cluster/chain/config/keys && echo *)
    [[ $(sh before/host.sh node5 baton cluster status 2>&1) == *"rotated to the key $key, which this home lacks"* ]]
}
# With every member lost, only the key keeps the stolen host from taking the chain over.
old_key_restores_nothing() {
    console node5 mv /var/lib/baton /var/lib/stolen
    sh before/host.sh node5 restore "$ARCHIVE" BATON_ARCHIVE_RESTORE_WITHOUT_PEERS=true \
        "BATON_NODE_TRUSTED_BLOCK=$(cat cluster/chain/trusted_block)"
    sh before/host.sh node5 restart
    until_true lacks_the_key
    console node5 'systemctl stop baton && rm -r /var/lib/baton && mv /var/lib/stolen /var/lib/baton'
}

keep_loading() {
    until [ -e load-ends ]; do load 5 10s >>loads || { touch load-failed && sleep 1; }; done
}
# Prints the last transactions of the full node's final blocks.
final_transactions() {
    local last number
    last=$(full_block finalized | field number)
    for ((number = last > 30 ? last - 30 : 1; number <= last; number++)); do
        full_block "$(printf 0x%x $number)"
    done | grep -o '"transactions":\[[^]]*' | grep -Eo '0x[0-9a-f]{64}' | tail -n 20
}

worst_day() { # what is lost: members or everything
    local admin loader kept final hash
    (set +x && keep_loading) 2>"$STAGE/load.log" &
    loader=$!
    refuses 'launched before' command sh cluster/launch.sh cluster.yaml
    refuses 'has a store' command sh cluster/restore.sh cluster.yaml --others-are-gone
    cp -a cluster before
    also_stolen=(--stolen bob)
    start_thief node5
    until_true baton handoff --to node5

    (set +x && send_printed_call) >"$STAGE/admin.log" 2>&1 &
    admin=$!
    runbook stolen-key.md
    wait $admin
    also_stolen=()
    grep 'send this calldata to 0x' rotate.out
    . cluster/operators/alice/env
    until_true has_voters node{1..4} node6
    old_secrets_open_nothing
    console node5 'cat /etc/baton.passphrase; systemctl stop baton' | cmp - before/chain/passphrase
    grep 'full1 has found a fork' rotate.out
    sh cluster/host.sh full1 run 'systemctl stop baton && rm -r /var/lib/baton/data'
    sh cluster/host.sh full1 install
    sh cluster/host.sh full1 restart
    until_true is_final "$(cut -d : -f 1 cluster/chain/trusted_block)"

    sh cluster/drill.sh cluster.yaml
    grep "state root after block .* is the live chain's" drill.out

    [ -s loads ]
    [ ! -e load-failed ]
    if [ "$1" = everything ]; then
        final=$(final_transactions)
        kept=$(full_block finalized)
        lose node{1..4} node6 full1
        restore_flags=(--archive.restore_without_peers)
    else
        lose node{1..4} node6
        kept=$(full_block latest)
        final=$(final_transactions)
    fi
    old_key_restores_nothing
    until_true test -e load-failed
    : >loads
    runbook lost-cluster.md
    lacks 'no running node found' restore.out
    until_true grep -q '"mined":[1-9]' loads
    touch load-ends
    wait $loader
    until_true has_voters node{1..4} node6
    [ "$(rpc eth_getBlockByNumber "\"$(field number <<<"$kept")\", false" | field hash)" = "$(field hash <<<"$kept")" ]
    for hash in ${final:?}; do
        [ "$(rpc eth_getTransactionReceipt "\"$hash\"" | field transactionHash)" = "$hash" ]
    done
    full_node_follows
    old_secrets_open_nothing
    refuses 'former authority' sh before/host.sh node1 install
    kill "$thief"
}

lost_majority() {
    local kept HEIGHT KEEP=node3 step
    full_node_follows
    # A leader has the longest log.
    until_true baton handoff --to $KEEP
    lose node1 node{4..6}
    runbook_step lost-majority.md 'Recover one member' 1
    kept=$(full_block latest)
    HEIGHT=$(($(field number <<<"$kept")))
    for step in 2 3 4; do runbook_step lost-majority.md 'Recover one member' $step; done
    until_true has_voters node{1..5}
    [ "$(rpc eth_getBlockByNumber "\"$(printf 0x%x $HEIGHT)\", false" | field hash)" = "$(field hash <<<"$kept")" ]
    full_node_follows
}

processes() { cat "$STAGE"/{node{1..4},node{6,7},full1}/run/units/baton/pid; }

# The procedures that `worst_day` lacks.
other_days() {
    local key before
    runbook membership.md
    before=$(processes)
    runbook_step upgrade.md 'Upgrade the hosts' 1
    sh cluster/upgrade.sh cluster.yaml --restart
    [ -z "$(sort <<<"$before"$'\n'"$(processes)" | uniq -d)" ]

    # Root adds a key as `--help` shows it. The plan lacks that key, so a rotation must not lock it away.
    key=$(ssh root@node1 'baton keys add --generate --home /var/lib/baton --signer.passphrase_file /etc/baton.passphrase')
    refuses 'which the plan lacks' command sh cluster/rotate.sh cluster.yaml --insecure-fast-kdf
    on node1 keys retire "$key"
    ssh root@node4 systemctl stop baton
    sh cluster/rotate.sh cluster.yaml --key-file admin.key --skip node4
    sh cluster/upgrade.sh cluster.yaml
    [ "$(on node4 keys list)" = "$(on node1 keys list)" ]

    baton backup create monday --remote 10.0.0.2:7332
    full_node_follows
    lose node{1..4} node{6,7}
    sh cluster/restore.sh cluster.yaml --others-are-gone --backup monday
    until_true has_voters node{1..4} node7
    full_node_follows
}
