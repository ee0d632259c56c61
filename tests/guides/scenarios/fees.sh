# shellcheck shell=bash disable=SC2154  # lib.sh and the blocks share their variables with a scenario
# A single node, and a change of its fees.
secret passphrase 'only a test'
baton init --home node --chain_id my-chain --engine.kind evm --eth-chain-id 726001 --fund "$OWNER=1000000" \
    --parameter-admin "$OWNER" --proposer-admin "$OWNER" --insecure-fast-kdf --signer.passphrase_file passphrase \
    --da.address "$DA" --da.namespace my-chain
baton start --home node >node.log 2>&1 &
server=$!
caught_up node
prints 0xd3c21bcecceda1000000 eth 127.0.0.1:8545 eth_getBalance "\"$OWNER\", \"latest\""
export BATON_HOME=node
block fees --calldata >call
grep '^0x' call
block fees --key-file
until_true prints '"gasLimit":"0x7270e00"' eth 127.0.0.1:8545 eth_getBlockByNumber '"latest", false'

# A wallet hands the chain over with `setNextProposer`.
successor=abababababababababababababababababababababababababababababababab
finish $server
baton start --eth.announced_proposer $successor >>node.log 2>&1 &
caught_up node
# The owner's second transaction.
call=0x02f893830b13f101843b9aca0085174876e80083030d4094000000000000000000000000000000000000f10180a475e26c7aababababababababababababababababababababababababababababababababc001a0c259122fadb34a43e235834910ef575ce5beaec103eff0bf68d530fd4a8f0a70a05bace0d3d99734fbd4a7708eef013cfec8c1e4b37ef15846ed1b897b023d2397
hash=$(eth 127.0.0.1:8545 eth_sendRawTransaction "\"$call\"" | field result)
until_true prints '"status"' eth 127.0.0.1:8545 eth_getTransactionReceipt "\"${hash:?}\""
prints '"status":"0x1"' eth 127.0.0.1:8545 eth_getTransactionReceipt "\"$hash\""
prints $successor eth 127.0.0.1:8545 evolve_getNextProposer '"latest"'
