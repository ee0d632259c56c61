# shellcheck shell=bash disable=SC2154,SC2034  # lib.sh and the blocks share their variables with a scenario
# An Ethereum devnet with cast.
serve devnet 'baton devnet'
until_true grep -q first-chain.md devnet.log
# Stands in for forge, which would download a compiler. The bytecode has the two functions of Counter.sol.
forge() {
    cast send --private-key "${*: -1}" \
        --create 0x601f8060095f395ff35f3560e01c63d09de08a146016575f545f5260205ff35b5f546001015f5500
}
block devnet 'forge create'
block devnet 'increment()' >sent
[ "$(tail -n 1 sent)" = 1 ]
unset ETH_RPC_URL
finish "$server"

# A cluster with extensions, behind the load balancer. The members' addresses are on this machine too.
one_machine
three_members --engine.kind evm --eth-chain-id 726001 --fund "$OWNER=1" --mint-admin "$OWNER"
for number in 1 2 3; do launch $number node$number --eth.address 10.0.0.$number:8545 --eth.address_index calls; done
caught_up node{1..3}
serve load-balancer haproxy 0.0.0.0 127.0.0.1
until_true prints result eth 127.0.0.1:8545 eth_blockNumber
RECIPIENT=0x3C44CdDdB6a900fa2b585dd299e03d12FA4293BC
block extensions 'cast send'
until_true prints 0xde0b6b3a7640000 eth 127.0.0.1:8545 eth_getBalance "\"$RECIPIENT\", \"latest\""
ETH_RPC_URL=http://127.0.0.1:8545 prints calls block tools baton_getAddressIndex
