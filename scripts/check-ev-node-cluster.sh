#!/usr/bin/env bash
# Moves a chain from ev-node's Raft cluster to a Baton cluster and back, with the commands in docs/operate/from-ev-node.md.
# $BATON_EVNODE is the path of ev-node's testapp. $BATON_BIN selects Baton's binary (default: the release build). Ports start
# at $BASE_PORT (default 28700). An ev-node full node follows the chain from DA throughout, without a restart.
# shellcheck disable=SC2034,SC2154 # the guide's commands read and set variables
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=scripts/guide.sh
. "$root/scripts/guide.sh"

testapp=${BATON_EVNODE:-}
[ -x "$testapp" ] || die "set BATON_EVNODE to the path of ev-node's testapp (docs/internals/interop.md)"
testapp=$(realpath "$testapp")
base=${BASE_PORT:-28700}
begin_work
(umask 077; head -c 32 /dev/urandom | base64 >passphrase)
ln -s "$testapp" bin/testapp

# Nodes 1 to 3 are Baton's, 4 to 6 the old members, 7 the full node, and 8 the sequencer of the way back.
address() { echo "127.0.0.1:$((base + $1 * 10 + $2))"; } # node, offset
rpc_of() { address "$1" 0; }
raft_of() { address "$1" 1; }
intake_of() { address "$1" 2; }
p2p_of() { echo "/ip4/127.0.0.1/tcp/$((base + $1 * 10 + 3))"; }

DA=http://127.0.0.1:$base NEW_RPC=$(rpc_of 1)
PEERS=old4@$(raft_of 4),old5@$(raft_of 5),old6@$(raft_of 6)
BATON_KV_LISTEN=$(intake_of 1) BATON_P2P_LISTEN_ADDRESS=$(p2p_of 1)
export BATON_NODE_BLOCK_TIME=100ms BATON_DA_BLOCK_TIME=1s BATON_KV_LISTEN BATON_P2P_LISTEN_ADDRESS

# Runs blocks of the guide, selected by their mark and their numbers among the blocks with that mark.
guide() { # mark, numbers...
    local mark=$1 number commands
    shift
    for number in "$@"; do
        commands=$(awk -v fence="\`\`\`sh $mark" -v wanted="$number" \
            '$0 == fence { inside = (++count == wanted); next } /^```$/ { inside = 0 } inside' "$root/docs/operate/from-ev-node.md")
        [ -n "$commands" ] || die "the guide has no block $number with the mark $mark"
        say "guide: $mark $number"
        eval "$commands"
    done
}

stop() { # name
    [ -n "${running[$1]:-}" ] || return 0
    # A leader of ev-node exits by itself when it loses its quorum.
    kill "${running[$1]}" 2>/dev/null || true
    gone "$1" || true
}

# Stands in for systemd, on the machine of the process $unit.
systemctl() { if [ "$1" = stop ] || [ "$2" = --now ]; then stop "$unit"; fi; }

ev_node_flags() { # node
    echo "--evnode.rpc.address $(rpc_of "$1") --evnode.p2p.listen_address $(p2p_of "$1") --evnode.da.address $DA" \
        "--evnode.da.namespace my-namespace --evnode.da.block_time 1s --evnode.da.batching_strategy immediate" \
        "--evnode.node.block_time 200ms --evnode.node.scrape_interval 100ms"
}

# Sets the guide's variables for the machine of an old member.
on_old() { # node
    unit=old$1 OLD=$work/old$1 OLD_RPC=$(rpc_of "$1")
    OLD_FLAGS="$(ev_node_flags "$1") --evnode.node.aggregator --evnode.signer.passphrase_file $work/passphrase"
    OLD_FLAGS+=" --evnode.signer.signer_path $OLD/config --evnode.raft.enable --evnode.raft.bootstrap --evnode.raft.node_id $unit"
    OLD_FLAGS+=" --evnode.raft.raft_addr $(raft_of "$1") --evnode.raft.raft_dir $OLD/raft --evnode.raft.peers $PEERS"
    OLD_FLAGS+=" --evnode.raft.heartbeat_timeout 2s --evnode.raft.leader_lease_timeout 2s --evnode.raft.election_timeout 2s"
    OLD_FLAGS+=" --evnode.raft.send_timeout 2s"
}

produce() { # node
    run "node$1" baton start --home "node$1" --rpc.address "$(rpc_of "$1")" --kv.listen "$(intake_of "$1")" \
        --p2p.listen_address "$(p2p_of "$1")" --signer.passphrase_file passphrase \
        --raft.enable --raft.raft_addr "$(raft_of "$1")" --raft.tls.insecure_loopback
    until_true "node$1 to answer" answers "$(rpc_of "$1")"
}

store() { curl -sf -X POST -H 'content-type: application/json' -d "$3" "http://$(rpc_of "$1")/evnode.v1.StoreService/$2"; } # node, method, body
tip() { store "$1" GetState '{}' | grep -o '"lastBlockHeight":"[0-9]*"' | grep -o '[0-9]*'; }
reached() { [ "$(tip "$1" || echo 0)" -ge "$2" ]; } # node, height
signature() { store "$1" GetBlock "{\"height\":\"$2\"}" | grep -o '"signature":"[^"]*"'; } # node, height
post() { curl -sf -o /dev/null -d "$2=kept" "http://$(intake_of "$1")/tx"; } # node, key
has() { curl -sf "http://$(intake_of "$1")/kv?key=$2" | grep -q kept; } # node, key

find_leader() {
    for leader in 4 5 6; do
        if curl -sf "http://$(rpc_of "$leader")/raft/node" | grep -q '"is_leader":true'; then return 0; fi
    done
    return 1
}

# Requires that a node and the full node have the same blocks.
compare() { # node, heights...
    local node=$1 height own
    shift
    for height in "$@"; do
        until_true "block $height on node $node" reached "$node" "$height"
        until_true "block $height on ev-node's full node" reached 7 "$height"
        own=$(signature "$node" "$height")
        [ "$own" = "$(signature 7 "$height")" ] || die "the blocks at height $height differ"
    done
}

# ev-node's cluster makes blocks.
run da baton da --listen "${DA#http://}" --block-time 1s
until_true "the DA server" curl -s -o /dev/null "$DA"
for node in 4 5 6; do
    testapp init --home "old$node" --evnode.node.aggregator --evnode.signer.passphrase_file passphrase >>init.log 2>&1
    [ "$node" = 4 ] || cp old4/config/{genesis,signer}.json "old$node/config/"
done
for node in 4 5 6; do
    on_old "$node"
    # shellcheck disable=SC2086 # one word per flag
    run "$unit" testapp start --home "$OLD" $OLD_FLAGS --kv-endpoint "$(intake_of "$node")"
done
until_true "a leader of ev-node" find_leader
post "$leader" by-the-old-cluster
for node in 4 5 6; do until_true "the transaction on old$node" has "$node" by-the-old-cluster; done
testapp init --home full >>init.log 2>&1
cp old4/config/genesis.json full/config/
# shellcheck disable=SC2046 # one word per flag
run full testapp start --home full $(ev_node_flags 7)
until_true "ev-node's full node" reached 7 10

# Baton follows. With only the imported member stopped, the two others keep it from taking over.
on_old 4
guide raft 1
guide migration 2 3
guide raft 2
kill "$follower"
wait "$follower" || true
if baton import --home node1 --finish --at 1 --old-key-stays --unreachable-ok 2>refusal.log; then die "took over beside a running cluster"; fi
grep -q "old cluster's member" refusal.log || die "the takeover was refused for another reason"
guide migration 2

# The two others continue the chain. Then the cluster ends, and its member with the most blocks runs out alone.
continued=$(($(tip 7) + 20))
until_true "block $continued of the two others" reached 7 "$continued"
for node in 5 6; do
    on_old "$node"
    guide raft 2
done
most=0
for node in 4 5 6; do
    on_old "$node"
    guide raft 3
    if ((stored > most)); then most=$stored highest=$node; fi
done
for node in 4 5 6; do
    on_old "$node"
    [ "$node" = "$highest" ] || guide raft 4
done
on_old "$highest"
guide raft 5
guide migration 4 5 6
((most >= continued)) || die "no member reports block $continued"
((last >= most)) || die "the chain ends at $last, but a member has block $most"
guide raft 6
guide migration 8
running[node1]=$!
taken_at=$last

# Baton grows into a cluster of three, and makes blocks.
stop node1
produce 1
for node in 2 3; do
    baton init --home "node$node" --member --join "$(raft_of 1)" --signer-from node1/config --raft.node_id "node$node" \
        --raft.raft_addr "$(raft_of "$node")" --raft.tls.insecure_loopback --da.address "$DA"
    produce "$node"
done
until_true "three voters" baton cluster promote --home node1 node2 node3
until_true "Baton to accept a transaction" post 1 by-baton
for key in by-the-old-cluster by-baton; do until_true "$key on Baton" has 1 "$key"; done
compare 1 1 "$taken_at" "$((taken_at + 1))" "$(tip 1)"

# The way back.
BACK=$work/back BACK_RPC=$(rpc_of 8) LEADER_RPC=$(rpc_of 1)
BACK_FLAGS="$(ev_node_flags 8) --kv-endpoint $(intake_of 8)"
guide back 1 2
for node in 1 2 3; do
    unit=node$node MEMBER=node$node
    guide back 3
done
guide back 4
post 8 after-the-return
for key in by-the-old-cluster by-baton after-the-return; do until_true "$key on ev-node" has 8 "$key"; done
compare 8 "$taken_at" "$last" "$((last + 1))" "$(tip 8)"
say "the guide's commands move the chain there and back"
