#!/usr/bin/env bash
# The parts of a private Celestia network: two validators with equal stake, and a bridge node. Blocks take a second, and
# pausing validator 1 halts the network. $BATON_CELESTIA_APPD and $BATON_CELESTIA name the programs.
#
#     network.sh DIR offline         only checks the namespace, as every command does
#     network.sh DIR init            creates the homes, DIR/accounts, DIR/read-token and DIR/write-token
#     network.sh DIR validator 0|1   runs a validator; the first serves gRPC on port 26702
#     network.sh DIR bridge [TAIL]   runs the bridge node on port 26758, without the blocks below TAIL
#
# The bridge node has the keys of all accounts. Only its default account has funds.
set -euo pipefail

if [ "$(ip -o link | grep -c '[<,]UP[,>]')" != 1 ] || ! ip -o link show lo | grep -q '[<,]UP[,>]'; then
    echo "celestia-node always tries UPnP: run this in a network namespace that has only loopback" >&2
    exit 1
fi
export HOME=$1
cd "$HOME"
appd=$BATON_CELESTIA_APPD
store=(--node.store "$HOME/bridge" --p2p.network private)

new_key() { "$appd" keys add "$@" --keyring-backend test --output json 2>&1 | grep -o 'celestia1[a-z0-9]*'; }

init() {
    local number address funded=() permission
    funded+=("$(new_key my_celes_key --keyring-dir bridge/keys)")
    for number in 0 1 2 3; do new_key "account$number" --keyring-dir bridge/keys; done >accounts
    for number in 0 1; do
        "$appd" init "validator$number" --chain-id private --home "validator$number" &>/dev/null
        funded+=("$(new_key validator --home "validator$number")")
        sed -i -e 's/^indexer = .*/indexer = "kv"/' -e 's/^\(addr_book_strict\|discard_abci_responses\) = .*/\1 = false/' \
            -e 's/^allow_duplicate_ip = .*/allow_duplicate_ip = true/' -e 's/^\(pprof_laddr\|priv_validator_grpc_laddr\) = .*/\1 = ""/' \
            "validator$number/config/config.toml"
    done
    for address in "${funded[@]}"; do
        "$appd" genesis add-genesis-account "$address" 1000000000000000utia --home validator0
    done
    cp validator{0,1}/config/genesis.json
    mkdir validator0/config/gentx
    for number in 0 1; do
        "$appd" genesis gentx validator 5000000000utia --fees 1000utia --keyring-backend test --chain-id private \
            --commission-rate 0.2 --commission-max-rate 0.5 --ip 127.0.0.1 --p2p-port "267${number}0" \
            --home "validator$number" --output-document "validator0/config/gentx/$number.json"
    done
    "$appd" genesis collect-gentxs --home validator0 &>/dev/null
    cp validator{0,1}/config/genesis.json
    "$BATON_CELESTIA" bridge init "${store[@]}" --core.ip 127.0.0.1 --core.port 26702 --rpc.addr 127.0.0.1 --rpc.port 26758
    sed -i 's|/2121|/26721|g' bridge/config.toml
    for permission in read write; do "$BATON_CELESTIA" bridge auth "$permission" "${store[@]}" >"$permission-token"; done
}

case $2 in
    offline) ;;
    init) init ;;
    validator)
        exec "$appd" start --home "$HOME/validator$3" --force-no-bbr --delayed-precommit-timeout 500ms \
            --p2p.laddr "tcp://127.0.0.1:267${3}0" --rpc.laddr "tcp://127.0.0.1:267${3}1" \
            --grpc.enable --grpc.address "127.0.0.1:267${3}2" --rpc.grpc_laddr "tcp://127.0.0.1:267${3}3"
        ;;
    bridge)
        until curl -s --noproxy '*' 'http://127.0.0.1:26701/block?height=2' | grep block_id >/dev/null; do sleep 0.2; done
        sed -i -e "s/SyncFromHeight = .*/SyncFromHeight = ${3:-1}/" -e 's/PruningWindow = .*/PruningWindow = "0s"/' bridge/config.toml
        exec "$BATON_CELESTIA" bridge start "${store[@]}"
        ;;
    *) exit 64 ;;
esac
