#!/usr/bin/env bash
# Runs the blocks marked `sh bridge` in docs/ethereum/bridge.md, and then tests that bridge through two failovers.
# Uses the loopback ports from $BASE_PORT (default 28800) to $BASE_PORT + 52. $BATON_BIN selects the binary (default:
# the release build). Reports a skip if HAProxy, Node.js 22 or Hyperlane's packages are unavailable.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=scripts/guide.sh
. "$root/scripts/guide.sh"

skip() { # capability, reason
    echo "BATON-SKIP bridge $*" | tee -a "${BATON_SKIPS:-/dev/null}"
    exit 0
}

# Each set of package versions has its own directory.
place=$cache/bridge-$(sha256sum <"$root/contrib/bridge/package.json" | cut -c 1-12)
install() {
    rm -rf "$place" && mkdir -p "$place" && cp "$root/contrib/bridge/package.json" "$place" &&
        npm install --prefix "$place" --ignore-scripts --legacy-peer-deps --no-audit --no-fund --no-update-notifier &&
        touch "$place/complete"
}

PATH=$PATH:/usr/sbin
command -v haproxy >/dev/null || skip haproxy "HAProxy is not installed"
nodejs=$("$root/scripts/nodejs.sh") || skip nodejs "Node.js 22 is not available"
PATH=$nodejs:$PATH
[ -e "$place/complete" ] || step "install Hyperlane into $place" install || skip hyperlane "npm install failed"

begin_work
# Node.js resolves packages relative to the script, so scripts and packages need a common directory.
mkdir bridge
cp "$root"/contrib/bridge/*.{mjs,sol} "$root"/tests/bridge/*.mjs bridge
ln -s "$place/node_modules" bridge/node_modules
export SOURCE=$root PORT=${BASE_PORT:-28800}
export NODE_OPTIONS="--import=$work/bridge/loopback.mjs" NODE_COMPILE_CACHE=$work/compiled

# The guide defines init, start, ready, balancer, minter and redeliver.
script=$(awk '/^```/ { inside = ($0 == "```sh bridge"); next } inside' "$root/docs/ethereum/bridge.md")
[ -n "$script" ] || die "the guide has no commands"
say "== the guide's commands"
eval "$script" >guide.log
diff <(minter audit COIN/app) <(grep -A 3 '^locked ' "$root/docs/ethereum/bridge.md")

check() { step "$1" node bridge/checks.mjs "$@"; }
reap() { wait "$(cat "$1.pid")" 2>/dev/null || true; }
stop() { kill "$(cat "$1.pid")" && reap "$1"; }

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
redeliver >redeliver.log
check invalid_calls_are_refused
check every_transfer_is_paid_once
check audit_detects_a_dishonest_relayer

[ "$(sort -u bridge/hosts)" = 127.0.0.1 ] || die "connections were not limited to loopback: $(sort -u bridge/hosts)"
say "the bridge works"
