#!/usr/bin/env bash
# Runs the blocks marked `sh migration` in docs/operate/from-ev-node.md, in order, on this machine. $BATON_EVNODE is the path of
# ev-node's testapp. $BATON_BIN selects Baton's binary (default: the release build). Ports start at $BASE_PORT (default 28600).
# An ev-node full node follows the chain from DA throughout, without a restart.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

# shellcheck source=scripts/guide.sh
. "$root/scripts/guide.sh"

testapp=${BATON_EVNODE:-}
[ -x "$testapp" ] || die "set BATON_EVNODE to the path of ev-node's testapp (docs/internals/interop.md)"
testapp=$(realpath "$testapp")
base=${BASE_PORT:-28600}
begin_work
(umask 077; head -c 32 /dev/urandom | base64 >passphrase)
export DA=http://127.0.0.1:$base OLD=$work/old OLD_RPC=127.0.0.1:$((base + 1)) NEW_RPC=127.0.0.1:$((base + 3))
export BATON_NODE_BLOCK_TIME=100ms BATON_DA_BLOCK_TIME=1s BATON_KV_LISTEN=127.0.0.1:$((base + 12))
export BATON_P2P_LISTEN_ADDRESS=/ip4/127.0.0.1/tcp/$((base + 13))
ln -s "$testapp" bin/testapp

rpc_of() { echo "127.0.0.1:$((base + ${1#node} * 10))"; }
cluster_of() { echo "127.0.0.1:$((base + ${1#node} * 10 + 1))"; }
NODE1_RPC=$(rpc_of node1)

stop() { # name
    kill "${running[$1]}"
    gone "$1" || true
}

da_of_ev_node=(--evnode.da.address "$DA" --evnode.da.namespace my-namespace --evnode.da.block_time 1s --evnode.da.batching_strategy immediate)
old=(--evnode.node.aggregator --evnode.signer.passphrase_file "$work/passphrase" --evnode.rpc.address "$OLD_RPC"
    --evnode.p2p.listen_address "/ip4/127.0.0.1/tcp/$((base + 4))" --evnode.node.scrape_interval 100ms
    --evnode.node.block_time 100ms "${da_of_ev_node[@]}")
export OLD_FLAGS=${old[*]}

# Stands in for systemd. The guide only stops and disables the old sequencer.
systemctl() { if [ "$1" = stop ]; then stop old; fi; }

produce() {
    local number=${1#node}
    run "$1" baton start --home "$1" --rpc.address "$(rpc_of "$1")" --kv.listen "127.0.0.1:$((base + number * 10 + 2))" \
        --p2p.listen_address "/ip4/127.0.0.1/tcp/$((base + number * 10 + 3))" --signer.passphrase_file passphrase \
        --raft.enable --raft.raft_addr "$(cluster_of "$1")" --raft.tls.insecure_loopback
    until_true "$1 to answer" answers "$(rpc_of "$1")"
}

height_of() {
    curl -sf -X POST -H 'content-type: application/json' -d '{}' "http://$1/evnode.v1.StoreService/GetState" |
        grep -o '"lastBlockHeight":"[0-9]*"' | grep -o '[0-9]*'
}

run da baton da --listen "${DA#http://}" --block-time 1s
"$testapp" init --home "$OLD" --evnode.node.aggregator --evnode.signer.passphrase_file passphrase >init.log 2>&1
run old "$testapp" start --home "$OLD" "${old[@]}" --kv-endpoint "127.0.0.1:$((base + 2))"
reached() { [ "$(height_of "$1" || echo 0)" -ge "$goal" ]; }
goal=30
until_true "the old sequencer's blocks" reached "$OLD_RPC"
for i in 1 2 3; do curl -sf -o /dev/null -d "before$i=$i" "http://127.0.0.1:$((base + 2))/tx"; done

# Start an ev-node full node that follows from DA.
FULL_RPC=127.0.0.1:$((base + 6))
"$testapp" init --home full >>init.log 2>&1
cp "$OLD/config/genesis.json" full/config/genesis.json
run full "$testapp" start --home full --evnode.rpc.address "$FULL_RPC" --evnode.p2p.listen_address "/ip4/127.0.0.1/tcp/$((base + 7))" \
    "${da_of_ev_node[@]}"

script=$(awk '/^```sh migration$/ { inside = 1; next } /^```$/ { inside = 0 } inside' "$root/docs/operate/from-ev-node.md")
[ "$(grep -c 'baton import' <<<"$script")" -ge 2 ] || die "the guide has no commands any more"
set -x
eval "$script"
set +x

# Grow the new sequencer into a cluster of three.
running[node1]=$!
stop node1
produce node1
for node in node2 node3; do
    baton init --home "$node" --member --join "$(cluster_of node1)" --signer-from node1/config --raft.node_id "$node" \
        --raft.raft_addr "$(cluster_of "$node")" --raft.tls.insecure_loopback --da.address "$DA"
    produce "$node"
done
until_true "three voters" baton cluster promote --home node1 node2 node3

goal=$(($(height_of "$NODE1_RPC") + 20))
until_true "the cluster to go on" reached "$NODE1_RPC"
until_true "ev-node's full node, which was never restarted" reached "$FULL_RPC"
block() { curl -sf -X POST -H 'content-type: application/json' -d "{\"height\":\"$2\"}" "http://$1/evnode.v1.StoreService/GetBlock" | grep -o '"signature":"[^"]*"'; }
# shellcheck disable=SC2154 # the guide sets it
for height in 1 "$last" "$((last + 1))" "$goal"; do
    [ "$(block "$NODE1_RPC" "$height")" = "$(block "$FULL_RPC" "$height")" ] || die "the blocks at height $height differ"
done
for name in node1 node2 node3; do stop "$name"; done
say "the guide's commands move the chain"
