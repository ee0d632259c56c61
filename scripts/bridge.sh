#!/usr/bin/env bash
# Runs the blocks marked `sh bridge` in docs/ethereum/bridge.md, and then tests that bridge through lost validators, a
# DA outage, two failovers, a pause and a theft. Uses the loopback ports from $BASE_PORT (default 28800) to
# $BASE_PORT + 137. $BATON_BIN selects the binary (default: the release build).
# Reports a skip if HAProxy, SeaweedFS, Node.js 26 or Hyperlane's packages are unavailable.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=scripts/guide.sh
. "$root/scripts/guide.sh"

skip() { # capability, reason
    echo "BATON-SKIP bridge $*" | tee -a "${BATON_SKIPS:-/dev/null}"
    exit 0
}

PATH=$PATH:/usr/sbin
command -v haproxy >/dev/null || skip haproxy "HAProxy is not installed"
weed=$("$root/scripts/seaweedfs.sh") || skip seaweedfs "SeaweedFS is not available"
nodejs=$("$root/scripts/nodejs.sh") || skip nodejs "Node.js 26 is not available"
PATH=$nodejs:$PATH
packages=$("$root/scripts/hyperlane.sh") || skip hyperlane "npm install failed"

begin_work
# Node.js resolves packages relative to the script, so scripts and packages need a common directory.
mkdir bridge
cp "$root"/contrib/bridge/*.{mjs,sol,sh} "$root"/tests/bridge/*.mjs bridge
ln -s "$packages" bridge/node_modules
ln -s "$weed" bin/weed
# A check finds the relayer's pending transaction.
export BATON_ETH_PRIVATE_POOL=false
export SOURCE=$root PORT=${BASE_PORT:-28800}
export NODE_OPTIONS="--import=$work/bridge/loopback.mjs" NODE_COMPILE_CACHE=$work/compiled

# The guide defines init, start, ready, balancer, da, validator, minter and redeliver.
script=$(awk '/^```/ { inside = ($0 == "```sh bridge"); next } inside' "$root/docs/ethereum/bridge.md")
[ -n "$script" ] || die "the guide has no commands"
say "== the guide's commands"
eval "$script" >guide.log
diff <(minter audit COIN/app) <(grep -A 3 '^locked ' "$root/docs/ethereum/bridge.md")

check() { step "$1" node bridge/checks.mjs "$@"; }
reap() { wait "$(cat "$1.pid")" 2>/dev/null || true; }
stop() { kill "$(cat "$1.pid")" && reap "$1"; }

start_validator() { # number
    validator "v$1" hub $((PORT + 101 + $1 * 10))
    validator "v$1" app $((PORT + 106 + $1 * 10))
}

for name in v{2,3}-{hub,app}; do stop "$name"; done
check one_validator_delivers_nothing
start_validator 2
check waiting_transfers_arrive
start_validator 3

stop da
check nothing_is_signed_without_da
da
check waiting_transfers_arrive

say "== a full node joins the URL"
peers=$(for n in 1 2 3; do baton net-info --home "app$n" | grep -o '/ip4/127[^ ]*/p2p/[[:alnum:]]*' | sed -n 1p; done | paste -sd ,)
init full $((PORT + 40)) --node.aggregator=false --p2p.peers "$peers" \
    --eth.forward "http://127.0.0.1:$((PORT + 11)),http://127.0.0.1:$((PORT + 21)),http://127.0.0.1:$((PORT + 31))" >full.log
start full
ready $((PORT + 41))
stop haproxy
BATON_MEMBER4=127.0.0.1:$((PORT + 41)) balancer
ready $((PORT + 1))

for failover in deliveries_continue_after_a_kill accepted_transfers_survive_a_kill; do
    check "$failover"
    killed=$(cat killed)
    reap "$killed"
    start "$killed"
    baton cluster wait --caught-up --home "$killed"
done

stop relayer
# The audit reads at a fixed height, which a lagging full node may not have.
stop haproxy
balancer
ready $((PORT + 1))
check audit_lists_missed_transfers
check a_pause_stops_transfers_and_deliveries
redeliver >redeliver.log
check invalid_calls_are_refused
check every_transfer_is_paid_once
check all_validators_sign_the_same_checkpoints

say "== a full node starts from a snapshot"
baton snapshot create --home hub
# A node passes over a snapshot until its peer has two later blocks.
hub_height() { baton cluster status --home hub | awk '$2 == "leader" { print $5 }'; }
usable_from=$(($(hub_height) + 3))
until (($(hub_height) >= usable_from)); do sleep 1; done
init late $((PORT + 70)) --node.aggregator=false --node.keep_blocks 10000 --snapshot.join_blocks 1 \
    --p2p.peers "$(baton net-info --home hub | grep -o '/ip4/127[^ ]*/p2p/[[:alnum:]]*' | sed -n 1p)" >late.log
start late
ready $((PORT + 71))
check a_validator_refuses_unsafe_nodes
stop late
check a_validator_never_contradicts_itself

check the_rate_limit_bounds_a_theft
check a_transfer_above_the_limit_waits
# After the theft, the audit within `redeliver` exits with code 2.
redeliver >>redeliver.log || (($? == 2))
check waiting_transfers_arrive

[ "$(sort -u bridge/hosts)" = 127.0.0.1 ] || die "connections were not limited to loopback: $(sort -u bridge/hosts)"
say "the bridge works"
