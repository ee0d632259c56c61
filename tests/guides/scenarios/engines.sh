# shellcheck shell=bash disable=SC2154  # lib.sh and the blocks share their variables with a scenario
# Engines in other processes: the counter in Go, and geth.
ln -s "${BATON_GO_ENGINE:?}" counter
serve any-language 'baton devnet'
until_true curl -fs http://127.0.0.1:27010/health/ready
block any-language 'curl --data'
until_true prints 'sum 5' curl -fsS http://127.0.0.1:50063
finish "$server"

mkdir secrets
secret secrets/passphrase 'only a test'
secret jwt.hex "$ADMIN_KEY"
baton da >da.log 2>&1 &
baton init --home embedded --engine.kind evm --eth-chain-id 726001 --fund "$OWNER=1" --insecure-fast-kdf \
    --signer.passphrase_file secrets/passphrase --da.address http://127.0.0.1:7980
cp embedded/config/eth-genesis.json genesis.json
# The reader starts the client in another terminal, and looks up its block 0.
geth() {
    if [ "$1" = init ]; then "${BATON_GETH:?}" "$@"; return; fi
    "$BATON_GETH" "$@" >geth.log 2>&1 &
    until_true prints result eth 127.0.0.1:8545 eth_blockNumber
}
first_hash() { eth 127.0.0.1:8545 eth_getBlockByNumber '"0x0", false' | field hash; }
serve engine-api 'geth init' 'hash 0x…' "hash \$(first_hash)" 0x… "$OWNER"
until_true prints '"hash"' eth 127.0.0.1:8545 eth_getBlockByNumber '"0x2", false'
