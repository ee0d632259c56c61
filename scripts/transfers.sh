#!/usr/bin/env bash
# Benchmarks Ethereum transfers with the same client against three nodes, one node, and geth alone. Each run lasts $FOR
# (default 30s). Rate-limited runs send $RATE transfers per second (default 1000). $BATON_BIN selects the binary
# (default: the release build).
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

baton=${BATON_BIN:-$root/target/release/baton}
time=${FOR:-30s} rate=${RATE:-1000}
work=$(mktemp -d "${CARGO_TARGET_DIR:-$root/target}/transfers.XXXXXX")
running=
stop() { if [ -n "$running" ]; then kill "$running" 2>/dev/null || true; wait "$running" 2>/dev/null || true; running=; fi; }
trap 'stop; rm -rf "$work"' EXIT

load() { # name, urls, more flags
    local name=$1 urls=$2
    shift 2
    for flags in "--rate $rate" "" "--eth-batch 20"; do
        say "== $name ${flags:-flat out}"
        # shellcheck disable=SC2086  # split the flags into words
        "$baton" load --eth "$urls" --for "$time" --connections 100 $flags "$@"
    done
}
until_listens() { # port
    for _ in $(seq 300); do
        if curl -s -o /dev/null -H 'content-type: application/json' --data '{"jsonrpc":"2.0","id":1,"method":"eth_chainId","params":[]}' \
            "http://127.0.0.1:$1"; then return; fi
        sleep 0.2
    done
    die "nobody listens at port $1"
}
devnet() { # nodes
    "$baton" devnet --engine evm --nodes "$1" --home "$work/$1" --base-port 28100 >"$work/$1.log" &
    running=$!
    until_listens "$((28104 + 10 * $1))"
}

url=http://127.0.0.1
devnet 3
load "three nodes" "$url:28114,$url:28124,$url:28134"
stop
devnet 1
load "one node" "$url:28114"
stop
if geth=$(scripts/geth.sh); then
    # The key below is the public development key of `geth --dev`.
    "$geth" --dev --datadir "$work/geth" --ipcdisable --http --http.port 28200 --nodiscover --maxpeers 0 --port 0 --authrpc.port 28201 \
        >"$work/geth.log" 2>&1 &
    running=$!
    until_listens 28200
    load "geth --dev" "$url:28200" --eth-key 0xb71c71a67e1177ad4e901695e1b4b9ee17ae16c6668d313eac2f96dbcda3f291
    stop
fi
