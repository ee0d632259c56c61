#!/usr/bin/env bash
# Checks that what a release has stored still opens: a home, a backup and an archive, of each built-in engine.
#
#     scripts/released-stores.sh write PROGRAM FILE [LACKING...]    runs short chains, and packs their files and hashes
#     scripts/released-stores.sh open PROGRAM FILE                  compares and continues each chain, from each source
#
# LACKING names what the release does not have: evm, backup or archive.
# All nodes run in a network and process namespace of their own.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

[[ $# -ge 3 && $1 =~ ^(write|open)$ ]] || die "usage: $0 write|open PROGRAM FILE [LACKING...]"
if [ $$ != 1 ]; then exec unshare --map-root-user --net --pid --fork --kill-child "$0" "$@"; fi
mode=$1 program=$(realpath "$2") file=$(realpath -m "$3") lacking=" ${*:4} "
work=$(mktemp -d)
trap '(($? == 0)) || tail -n 20 "$work"/*.log >&2; rm -rf "$work"' EXIT
ip link set lo up
export HOME=$work AWS_EC2_METADATA_DISABLED=true

# The blocks that are compared. The transaction is among them.
BLOCKS=30
DA=127.0.0.1:26658
OWNER=0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266
# The owner's first transaction, which gives this new contract one ether, stores 42 in its slot 0 and emits an event.
CREATION=0x02f86a830b13f180843b9aca0085174876e80083030d4080880de0b6b3a764000087602a5f555f5fa0c080a09d20c61a08064166d3b606a2da5fdb5a82a4b8be30d1f469c49a2dbcab3438eaa0339ef6b5732878b0e029a071636fa96e934c1b5db2f1a5ff89723cf5f250a846
CONTRACT=0x5FbDB2315678afecb367f032d93F642f64180aa3

until_true() { # command...
    local deadline=$((SECONDS + 90))
    until "$@" >"$work/waiting.log" 2>&1; do
        ((SECONDS < deadline)) || die "waited 90 s for: $*"
        sleep 0.1
    done
}

post() { curl -fsS -m 10 -H 'content-type: application/json' -d "$2" "http://127.0.0.1:$1"; } # port and path, JSON
eth() { post 8545 "{\"jsonrpc\": \"2.0\", \"id\": 1, \"method\": \"$1\", \"params\": [$2]}"; } # method, parameters
block() { post 7331/evnode.v1.StoreService/GetBlock "{\"height\": $1}"; } # height
height() { post 7331/evnode.v1.StoreService/GetState '{}' | grep -oP '"lastBlockHeight": ?"\K[0-9]+'; }
fields() { grep -oP "\"($1)\": ?\"[^\"]*\"" | sed 's/": "/":"/' | sort -u | paste -s -d ' '; } # names
prints() { [[ $("${@:2}") == *"$1"* ]]; } # text, command...
is_on_da() { prints headerDaHeight block "$1"; } # height
is_tip_on_da() { is_on_da "$(height)"; }
has() { [[ $lacking != *" $1 "* ]]; } # part of a release

# Prints the running node's blocks and state. A header has the hash and the state root of the block before it.
describe() { # engine
    local number
    for ((number = 2; number <= BLOCKS + 1; number++)); do
        block $number | fields 'lastHeaderHash|appHash' || return
    done
    if [ "$1" = kv ]; then
        curl -fsS -m 10 -w '\n' 'http://127.0.0.1:9090/kv?key=stored'
        return
    fi
    for ((number = 0; number <= BLOCKS; number++)); do
        eth eth_getBlockByNumber "\"$(printf 0x%x $number)\", false" | fields 'hash|stateRoot|receiptsRoot' || return
    done
    eth eth_getBalance "\"$CONTRACT\", \"latest\"" | fields result &&
        eth eth_getStorageAt "\"$CONTRACT\", \"0x0\", \"latest\"" | fields result &&
        eth eth_getLogs "{\"fromBlock\": \"0x1\", \"toBlock\": \"$(printf 0x%x $BLOCKS)\"}" | fields 'blockHash|transactionHash'
}

start_da() {
    "$program" da --listen $DA --home da >>"$work/da.log" 2>&1 &
    da=$!
    until_true curl -s -o /dev/null http://$DA
}

start_node() { # flags...
    "$program" start --home home "$@" >>"$work/node.log" 2>&1 &
    node=$!
}

stop() { kill "$1" && wait "$1"; } # process

write() { # engine
    local flags=()
    mkdir -p "$work/chains/$1"
    cd "$work/chains/$1"
    (umask 077 && echo 'only a test' >passphrase)
    start_da
    if [ "$1" = evm ]; then flags=(--engine.kind evm --eth-chain-id 726001 --fund "$OWNER=1000" --fund-dev-accounts); fi
    "$program" init --home home --chain_id "stored-$1" --insecure-fast-kdf --signer.passphrase_file passphrase \
        --da.address http://$DA --da.namespace stored --da.block_time 1s --node.block_time 200ms "${flags[@]}" >&2
    flags=(--signer.passphrase_file passphrase)
    if has archive; then
        mkdir archive
        flags+=(--archive.url "$PWD/archive" --snapshot.interval 20)
    fi
    start_node "${flags[@]}"
    if [ "$1" = evm ]; then
        until_true prints result eth eth_sendRawTransaction "\"$CREATION\""
    else
        until_true curl -fsS --data stored=yes http://127.0.0.1:9090/tx
    fi
    until_true block $((BLOCKS + 1))
    # Only a snapshot's entry has a time.
    if [ -d archive ]; then until_true prints '"time"' cat archive/head.json; fi
    # In a pause, DA gets the last block, so each source leads to the same tip.
    until_true "$program" pause --home home
    until_true is_tip_on_da
    height >tip
    describe "$1" >expected
    if has backup; then "$program" backup create "$PWD/backup" --with-key --home home >&2; fi
    stop "$node"
    stop "$da"
}

matches() { describe "$1" | diff expected -; } # engine

# Requires the stored blocks and state, and then new blocks. It works on a copy, because it continues the chain.
open() { # engine, source
    local tip flags=(--signer.passphrase_file passphrase)
    rm -rf "$work/copy"
    cp -a "$work/chains/$1" "$work/copy"
    cd "$work/copy"
    if [ -d archive ]; then flags+=(--archive.url "$PWD/archive"); fi
    tip=$(<tip)
    start_da
    if [ "$2" != home ]; then
        mv home lost
        "$program" backup verify "$PWD/$2"
        "$program" backup restore "$PWD/$2" --home home --others-are-gone --signer-from lost/config \
            --da.address http://$DA "${flags[@]}"
    fi
    # No full node is left to confirm the tip.
    case $2 in
        backup) "$program" import --home home --finish --at "$tip" --unreachable-ok ;;
        # The snapshot is imported even though the chain is short.
        archive) flags+=(--archive.restore_without_peers --snapshot.join_blocks 1) ;;
    esac
    start_node "${flags[@]}"
    until_true matches "$1"
    until_true "$program" resume --home home
    until_true is_on_da $((tip + 2))
    stop "$node"
    stop "$da"
    say "the $2 of the $1 chain has opened"
}

if [ "$mode" = write ]; then
    write kv
    if has evm; then write evm; fi
    # The reserve of disk space and RocksDB's text logs are not data.
    tar -C "$work/chains" --exclude reserve --exclude 'LOG*' -czf "$file" .
    exit
fi
mkdir "$work/chains"
tar -C "$work/chains" --no-same-owner -xzf "$file"
for chain in "$work"/chains/*; do
    open "${chain##*/}" home
    for source in backup archive; do
        if [ -d "$chain/$source" ]; then open "${chain##*/}" $source; fi
    done
done
