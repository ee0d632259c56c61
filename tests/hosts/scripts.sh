# shellcheck shell=bash disable=SC1091,SC2154  # run.sh sets $here
# Trials of a plan's scripts on small clusters. run.sh sources this file in place of a guide.

. "$here/common.sh"
mkdir -m 777 "$STAGE/archive" "$STAGE/no-archive"
cat >cluster.yaml <<END
chain: { id: my-chain }
include: ../times.yaml
ssh_user: ${SSH_USER:-root}
da: { address: "$DA", namespace: my-chain, block_time: 1s, batching_strategy: immediate, mempool_ttl: 1 }
node.block_time: 500ms
archive.url: $STAGE/archive
repair_after: 10m
operators: { alice: admin, carol: admin }
hosts:
  node1: 10.0.0.1
  node2: 10.0.0.2
  node3: 10.0.0.3
END
echo 'raft.heartbeat_timeout: 2s' >../times.yaml

# Runs a script of the plan $plan, and keeps its output in `said`.
script() { sh "${plan:-cluster}/$1.sh" "${plan:-cluster}.yaml" --insecure-fast-kdf --timeout "${patience:-3m}" "${@:2}" 2>&1 | tee said; }
launch() { baton cluster plan cluster.yaml --insecure-fast-kdf && script launch; }
copy_plan() { rm -rf "$1" && cp -a cluster "$1" && cp cluster.yaml "$1.yaml"; }
restore() { script restore --others-are-gone --archive.restore_without_peers; }
installed() { find "$STAGE"/node?/{bin,var/lib/baton/config/{evnode.yaml,control-access}} -type f -exec sha256sum {} +; }
planned() { find cluster -type f -exec sha256sum {} + | sort; }

upgrades() {
    local before
    for host in node{1..3}; do touch "$STAGE/$host/greets"; done
    launch
    copy_plan old
    { cat bin/baton && echo '# another build'; } >next

    sed -i 's/, carol: admin//; s/500ms/400ms/' cluster.yaml
    printf '%s\n' 'archive.keep_snapshots: 1' 'da.auth_token: hunter2' >>cluster.yaml
    before=$(installed && planned)
    script upgrade --dry-run --program next
    [ "$(installed && planned)" = "$before" ]
    grep -Fx '  ~ node.block_time: "500ms" -> "400ms"' said
    grep -Fx '  ~ archive.keep_snapshots: "2" -> "1" (cannot be undone)' said
    grep -Fx '  - control-access: admin carol' said
    grep -F '  ~ program' said
    lacks hunter2 said
    script upgrade --program next
    grep 'block [0-9]* is committed' said
    cmp next "$STAGE/node3/bin/baton"

    # No refused run replaces a program or a setting.
    before=$(installed)
    plan=old refuses 'this copy of the plan lacks' script upgrade --dry-run
    plan=old refuses 'this copy of the plan lacks' script upgrade
    plan=old script upgrade --dry-run --overwrite
    grep -Fx '  + control-access: admin carol' said
    plan=old script drill
    grep 'warning: .*this copy of the plan lacks' said
    cp old.yaml other.yaml
    baton cluster plan other.yaml --insecure-fast-kdf
    plan=other refuses 'another node or chain' script upgrade --overwrite
    sed -i 's/400ms/400m/' cluster.yaml
    refuses 'node.block_time is 6h40m' script upgrade
    sed -i 's/400m/400ms/; s/:26658/:1/' cluster.yaml
    refuses 'FAIL +da' script upgrade
    [ "$(installed)" = "$before" ]

    # A new full node restarts no member.
    make_host full1
    sed -i 's/:1"/:26658"/; s/^  node3: .*/&\n  full1: { address: 10.0.0.9, role: full }/' cluster.yaml
    before=$(cat "$STAGE"/node{1..3}/run/units/baton/pid)
    script replace --program next
    [ "$(cat "$STAGE"/node{1..3}/run/units/baton/pid)" = "$before" ]
    grep -F /ip4/10.0.0.9/ "$STAGE/node1/var/lib/baton/config/evnode.yaml"
    until_true full_node_has 1

    touch "$STAGE/node3/down"
    refuses 'Connection reset by peer.*--skip node3' script upgrade
    script upgrade --dry-run --program next
    grep -x 'dry run: nothing was changed; not compared: node3' said
    # A dry run does not wait for a quorum that may be down.
    rm "$STAGE/node3/down"
    for host in node{2,3}; do console "$host" systemctl stop baton && touch "$STAGE/$host/down"; done
    script upgrade --dry-run
    grep -F '  ~ program' said
    grep 'not compared: node2, node3$' said
}

pids() { cat "$STAGE"/*/run/units/baton/pid; }
next_fork_is() { replies "$1" eth_config '' "\"activationTime\":$2"; } # host, time

# Forks begin, move and repeat without a restart. A node restarts only for a file that it has not read.
forks() {
    local before fork
    make_host full1
    sed -i "s/id: my-chain/&, fund: ['$OWNER=1']/; s/carol: admin/carol: amender/" cluster.yaml
    printf '%s\n' '  full1: { address: 10.0.0.9, role: full }' 'engine: evm' >>cluster.yaml
    launch
    before=$(pids)

    echo 'schedule: { amsterdam: 2100-01-01, contractSizeLimit=65536: 900000 }' >>cluster.yaml
    refuses 'has no code.*--key-file' script upgrade
    script upgrade --key-file admin.key
    for host in 10.0.0.{2,9}; do until_true next_fork_is "$host" 4102444800; done
    sed -i 's/2100-01-01/2100-01-02/; s/alice: admin/alice: operator/' cluster.yaml
    script upgrade
    grep replaces said
    until_true next_fork_is 10.0.0.9 4102531200

    # The command updates the plan, which then has nothing left to do, also after the fork.
    fork=$((EPOCHSECONDS + 10))
    sed -i "s/2100-01-02/$fork/" cluster.yaml
    (. cluster/operators/carol/env && baton chain schedule amsterdam --at $fork --replace --plan cluster.yaml)
    until_true replies 10.0.0.9 eth_getBlockByNumber '"latest", false' blockAccessListHash
    script upgrade
    grep "the chain has amsterdam --at $fork" said
    [ "$(pids)" = "$before" ]

    # The plan passes on no amendment that it has not named.
    on node1 chain schedule "mintAdmin=$OWNER" --height 800000
    refuses 'which the plan lacks' script upgrade
    lacks mintAdmin "$STAGE/full1/var/lib/baton/config/amendments.json"
    on node1 chain amendments >cluster/chain/config/amendments.json

    echo NO_PROXY=a >"$STAGE/node2/etc/baton.env"
    sed -i 's/role: full/&, settings: { log.level: warn }/' cluster.yaml
    baton cluster plan cluster.yaml
    sh cluster/host.sh full1 install
    script upgrade
    [ "$(awk '/and restart/ { print $NF }' said | xargs)" = 'node2 full1' ]
    grep mintAdmin "$STAGE/full1/var/lib/baton/config/amendments.json"

    sed -i 's/"osakaTime": 0/&,\n    "bpo1Time": 4102444800/; s/^  node3: .*/&\n  node4: 10.0.0.4/' cluster/chain/config/eth-genesis.json cluster.yaml
    make_host node4
    script replace --dry-run
    grep -B 1 -F '+    "bpo1Time"' said | grep osakaTime
    grep -E '^  ~ p2p.peers: \+ /ip4/10.0.0.4/tcp/7676/p2p/…\w{6}$' said
}

# A program that executes wrongly reaches no host.
replays() {
    local before recipient=0x7777777777777777777777777777777777777777
    sed -i "s/id: my-chain/&, fund: ['$OWNER=10'], parameter_admin: '$OWNER', fee_recipient: '$recipient'/" cluster.yaml
    echo 'engine: evm' >>cluster.yaml
    launch
    { cat bin/baton && echo '# another build'; } >next
    sed '1a export FAILPOINTS=engine.wrong_fee=return' bin/baton >faulty
    # shellcheck disable=SC2016  # the program's own argument
    printf '#!/bin/sh\n[ "$1" = version ] || exit 64\n' >former
    script upgrade --dry-run --program faulty
    grep 'warning: .*nothing tested' said

    baton chain set --gas-limit 40000000 --key-file admin.key --rpc-url http://10.0.0.1:8545
    until_true prints 'the results are equal' script upgrade --dry-run --program next
    prints 'warning: .*has no replay' script upgrade --dry-run --program former
    prints 'has this program already' script upgrade --dry-run
    before=$(installed && pids)
    refuses "step 1 stopped: .* from $OWNER leaves $OWNER with balance" script upgrade --program faulty
    [ "$(installed && pids)" = "$before" ]
    script upgrade --dry-run --program faulty --skip-replay
}
prints() { "${@:2}" && grep "$1" said; } # text, script...

# Moves a chain with a full node to another namespace, and then to another network.
moves() {
    make_host full1
    echo '  full1: { address: 10.0.0.9, role: full }' >>cluster.yaml
    launch
    until_true full_node_finalizes 0

    sed -i 's/namespace: my-chain/namespace: next/' cluster.yaml
    refuses 'chain.former_namespaces' script upgrade --move
    sed -i 's/id: my-chain/&, former_namespaces: [my-chain]/' cluster.yaml
    refuses 'baton da move' script upgrade
    script upgrade --move
    until_true full_node_finalizes "$(awk '/is committed/ { print $2 }' said)"

    baton da --strict --listen "${strict_da#http://}" --block-time 1s >"$STAGE/strict.log" 2>&1 &
    until_true strict dev.Fund "\"$treasury\", 1000000000"
    sed -i "s|$DA|$strict_da|; s/, mempool_ttl: 1//" cluster.yaml
    sed -i "1i da.tx_signer: { enabled: true, grpc_address: '$strict_da' }" cluster.yaml
    sed -i "1i da.submit_options: { fee_granter_address: $treasury }" cluster.yaml
    # Without grants, the first member stays stopped until the command is repeated.
    refuses 'FAIL +posting' script upgrade --move
    for host in node{1..3}; do grant "$host"; done
    script upgrade --move
    until_true full_node_finalizes "$(awk '/is committed/ { print $2 }' said)"
    has_more_submissions 0
}
full_node_finalizes() { [[ $(curl -s http://10.0.0.9:7331/status) =~ \"included\":([0-9]+) ]] && ((BASH_REMATCH[1] > $1)); }

# Changes one thing in the plan `damaged`. A restore survives the harmless ones.
harmful=(archive da passphrase key genesis branch)
harmless=(authority derived)
damage() {
    case $1 in
        archive) sed -i 's|/archive$|/no-archive|' damaged.yaml ;;
        da) sed -i 's/:26658/:1/' damaged.yaml ;;
        passphrase) echo "$RANDOM" >damaged/chain/passphrase ;;
        key) truncate -s $((RANDOM % 100)) damaged/chain/config/signer.json ;;
        genesis) sed -i "s/my-chain/chain-$RANDOM/" damaged/chain/config/genesis.json ;;
        branch) printf '2:%064d\n' "$RANDOM" >damaged/chain/trusted_block ;;
        authority) rm damaged/ca/ca.key ;;
        derived) echo "$RANDOM" >"damaged/hosts/node$((RANDOM % 3 + 1))/passphrase" ;;
    esac
}
has_archived() { grep -Eqs '"last": *([4-9]|[0-9]{2})' "$STAGE/archive/head.json"; }
has_unused_home() { [ "$(sh cluster/host.sh "$1" state)" = running ] && sh cluster/host.sh "$1" unused; }

damaged_plans() { # seed, number of harmful changes
    local kinds=() kind host
    RANDOM=$1
    for ((kind = 0; kind < $2; kind++)); do kinds+=("${harmful[($1 + kind) % ${#harmful[@]}]}"); done
    # Every command that reads the archive must get the node's variables, whatever their names.
    for host in node{1..3}; do printf '%s\n' SECRET=c2VjcmV0= ' NO_PROXY = "a b"' >"$STAGE/$host/etc/baton.env"; done
    # shellcheck disable=SC2016  # the program's shell expands them
    sed -i '1a case $1 in backup | doctor | start) [ "$SECRET$NO_PROXY" = "c2VjcmV0=a b" ] || exit 78 ;; esac' bin/baton
    launch
    until_true has_archived
    for kind in "${kinds[@]}"; do
        copy_plan damaged
        damage "$kind"
        plan=damaged patience=10s refuses '^baton: ' script drill
        mv damaged "$kind"
        mv damaged.yaml "$kind.yaml"
    done
    copy_plan damaged
    damage "${harmless[$1 % ${#harmless[@]}]}"
    plan=damaged script drill
    refuses 'has a store' restore

    # The units make new homes on wiped disks.
    for host in node{1..3}; do console "$host" 'systemctl stop baton && rm -r /var/lib/baton/*'; done
    for host in node{1..3}; do console "$host" systemctl start baton; done
    for host in node{1..3}; do until_true has_unused_home "$host"; done
    plan=damaged restore
    lacks 'no running node found' said
    for kind in "${kinds[@]}"; do
        lose node{1..3}
        plan=$kind patience=20s refuses '^baton: ' restore
        lacks "restart node1 with the plan's settings" said
        [ "$kind" != da ] || grep 'stopped: .*DA' said
    done
}

theft() {
    for host in node4 full1 front; do make_host $host; done
    sed -i "s/id: my-chain/&, fund: ['$OWNER=1'], proposer_admin: '$OWNER'/" cluster.yaml
    printf '%s\n' '  node4: { address: 10.0.0.4, spare: yes }' '  full1: { address: 10.0.0.9, role: full }' 'engine: evm' \
        'balancer: { addresses: [10.0.0.10], hosts: [front] }' >>cluster.yaml
    launch
    until_true has_archived
    start_thief node3

    script rotate --stolen node3 &
    until_true grep -q 'send this call for' said
    lacks '^ *server node3' "$STAGE/front/etc/haproxy/haproxy.cfg"
    lacks -F 10.0.0.3 "$STAGE/full1/var/lib/baton/config/evnode.yaml"
    lacks 'run this command again' said
    until_true baton keys rotate "$(awk '/send this call for/ { print $5 }' said)" --key-file admin.key \
        --rpc-url http://10.0.0.10:8545 --remote 10.0.0.1:7332 --remote-tls cluster/operators/alice
    wait $!
    grep 'full1 has found a fork' said
    lacks node3 "$STAGE/front/etc/haproxy/haproxy.cfg"

    # A new home follows the right branch, while the thief still signs.
    lose full1
    sh cluster/host.sh full1 install
    sh cluster/host.sh full1 restart
    until_true full_node_has "$(cut -d : -f 1 cluster/chain/trusted_block)"
    full_node_reports '"evidence":0'
    kill "$thief"
}

# Takes the steps of "Removing old blocks" in snapshots.md. The URL must keep an early receipt, also without one
# full node.
pruned_members() {
    local host method hash
    for host in full1 node7 front; do make_host $host; done
    sed -i "s/id: my-chain/&, fund: ['$OWNER=1000']/; s/500ms/100ms/" cluster.yaml
    printf '%s\n' '  full1: { address: 10.0.0.9, role: full, settings: { eth.namespaces: "*" } }' 'engine: evm' \
        'eth.namespaces: [eth, net, web3, baton, evolve]' 'balancer: { addresses: [10.0.0.10], hosts: [front] }' \
        'sequencer.replay_window: 10' 'snapshot.interval: 50' 'archive.interval: 1s' 'archive.snapshot_interval: 1s' >>cluster.yaml
    launch
    until_true replies 10.0.0.10 eth_blockNumber '' result
    for method in debug_getRawHeader trace_block; do replies 10.0.0.10 $method '"0x1"' -32601; done
    replies 10.0.0.10 txpool_status '' -32601
    replies 10.0.0.9 txpool_status '' result
    transfer
    hash=$(first_transaction)

    sed -i 's/^  full1: .*/  full1: { address: 10.0.0.9, role: full }/' cluster.yaml
    sed -i '/^  full1: /a \  node7: { address: 10.0.0.7, role: full, settings: { snapshot.join_blocks: 0 } }' cluster.yaml
    script replace
    sed -i 's/hosts: \[front\]/&, role: full/' cluster.yaml
    script upgrade
    echo 'node.keep_blocks: 20' >>cluster.yaml
    script upgrade
    for host in 10.0.0.{1..3}; do until_true lacks_receipt "$host" "$hash"; done
    for host in full1 node7; do
        console $host systemctl stop baton
        until_true replies 10.0.0.10 eth_getTransactionReceipt "\"$hash\"" '"status":"0x1"'
        transfer
        console $host systemctl start baton
    done
}
call() { curl -fsS --json "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"$2\",\"params\":[$3]}" "http://$1:8545"; } # host, method, parameters
replies() { [[ $(call "${@:1:3}") == *"$4"* ]]; } # the same, and a part of the reply
lacks_receipt() { replies "$1" eth_getTransactionReceipt "\"$2\"" '"code":4444'; }
transfer() { baton load --eth http://10.0.0.10:8545 --eth-key "$(cat admin.key)" --connections 1 --rate 2 --for 1s; }
first_transaction() {
    local - height
    set +x
    for ((height = 1; height < 1000; height++)); do
        [[ $(call 10.0.0.10 eth_getBlockByNumber "\"$(printf '%#x' $height)\", false") =~ \"transactions\":\[\"(0x[0-9a-f]+) ]] && break
    done
    echo "${BASH_REMATCH[1]:?}"
}
full_node_has() { [[ $(curl -s http://10.0.0.9:7331/status) =~ \"executed\":([0-9]+) ]] && ((BASH_REMATCH[1] > $1)); }

strict_da=http://10.0.0.100:26659 treasury=celestia1zzzzzzzzzzzzzzzzzzzzzzzzzzzzzzzz8m0p4r
strict() { curl -fsS --json "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"$1\",\"params\":[${2:-}]}" $strict_da | grep '"result"'; }
account_of() { baton da account show --home cluster/chain --da.tx_signer.key_name "$1"; }
grant() { strict dev.SetGrant "\"$treasury\", \"$(account_of "$1")\", 100000000"; }
submissions() { strict dev.Transactions | awk '{ print gsub(/"signer"/, "") }'; }
has_more_submissions() { (($(submissions) > $1)); }

# Follows the members' Celestia accounts through a launch, a replacement, a new passphrase and a total loss.
celestia_accounts() {
    local host
    baton da --strict --listen "${strict_da#http://}" --block-time 1s >"$STAGE/strict.log" 2>&1 &
    until_true strict dev.Fund "\"$treasury\", 1000000000"
    make_host node4
    sed -i "s|$DA|$strict_da|; s/, mempool_ttl: 1//" cluster.yaml
    printf '%s\n' "da.tx_signer: { enabled: true, grpc_address: '$strict_da' }" \
        "da.submit_options: '{\"fee_granter_address\":\"$treasury\"}'" >>cluster.yaml
    refuses 'FAIL +posting.*celestia1' launch
    for host in node{1..3}; do grant "$host"; done
    launch
    grep 'all members read DA from 10.0.0.100' said
    until_true has_more_submissions 0

    sed -i 's/node3: 10.0.0.3/node4: 10.0.0.4/' cluster.yaml
    baton cluster plan cluster.yaml --insecure-fast-kdf
    grant node4
    script replace node3
    grep "revoke the fee grant of node3's Celestia account $(account_of node3)" said
    grep 'warn *da provider' said
    lose node3
    script rotate --keep-key
    until_true has_archived
    script drill

    lose node{1,2,4}
    restore
    until_true has_more_submissions "$(submissions)"
    for host in node{1,2,4}; do [ "$(sh cluster/host.sh "$host" baton da account show)" = "$(account_of "$host")" ]; done
}

# The thief has spent the treasury. Only the retirement of the old key waits for new funds.
empty_treasury() {
    local host
    baton da --strict --listen "${strict_da#http://}" --block-time 1s >"$STAGE/strict.log" 2>&1 &
    until_true strict dev.Fund "\"$treasury\", 1000000000"
    make_host node4
    sed -i "s|$DA|$strict_da|; s/, mempool_ttl: 1//; s/id: my-chain/&, fund: ['$OWNER=1'], proposer_admin: '$OWNER'/" cluster.yaml
    sed -i "1i engine: evm\nda.tx_signer: { enabled: true, grpc_address: '$strict_da' }" cluster.yaml
    sed -i "1i da.submit_options: { fee_granter_address: $treasury }" cluster.yaml
    baton cluster plan cluster.yaml --insecure-fast-kdf
    for host in node{1..3}; do grant "$host"; done
    launch

    lose node3
    echo '  node4: 10.0.0.4' >>cluster.yaml
    baton cluster plan cluster.yaml --insecure-fast-kdf
    grant node4
    strict dev.SetBalance "\"$treasury\", 0"
    script rotate --stolen node3 --key-file admin.key &
    until_true grep -q 'announce the new key' said
    grep "warn *posting .*the granter $treasury has 0 utia" said
    strict dev.Fund "\"$treasury\", 1000000000"
    wait $!
}

# Compares `with_environment` with a unit on random files, and lets the sandbox refuse an archive. Needs machines.sh.
real_units() {
    local pieces=(V_a V_b $'\nV_c=' $'\nV_d = ' $'\nV_e=' '=' ' ' $'\t' $'\n' $'\r\n' '"' "'" "\\" '#' $'\n;' '$' '`' x é) text round count
    cp "$here/../../contrib/environment.sh" "$STAGE/node1/etc"
    printf '%s\n' '[Unit]' StartLimitIntervalSec=0 '[Service]' Type=oneshot EnvironmentFile=/etc/baton.env 'ExecStart=/usr/bin/env -0' \
        StandardOutput=truncate:/var/seen >"$STAGE/node1/etc/systemd/system/env.service"
    RANDOM=1
    set +x
    for ((round = 0; round < ${1:-200}; round++)); do
        text=''
        for ((count = 0; count < 30; count++)); do text+=${pieces[RANDOM % ${#pieces[@]}]}; done
        printf '%s\n' "$text" >"$STAGE/node1/etc/baton.env"
        console node1 'systemctl start env && sh -c ". /etc/environment.sh; with_environment env -0" >/var/read'
        cmp <(grep -z ^V_ "$STAGE/node1/var/seen" | sort -z) <(grep -z ^V_ "$STAGE/node1/var/read" | sort -z) ||
            { printf 'read differently: %q\n' "$text" && return 1; }
    done
    set -x
    mkdir -m 777 "$STAGE/node1/var/archive"
    echo BATON_ARCHIVE_URL=/var/archive >"$STAGE/node1/etc/baton.env"
    refuses 'FAIL +archive.*Read-only' launch
    sed -i 's/^ssh_user:.*//' cluster.yaml
    refuses 'Permission denied \(publickey\).*ssh_user' script launch
}
