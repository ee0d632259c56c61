# shellcheck shell=bash disable=SC2154,SC2034  # lib.sh and the blocks share their variables with a scenario
# An Ethereum devnet with cast.
serve devnet 'baton devnet'
until_true grep -q first-chain.md devnet.log
block devnet 'cast send' >sent
grep -E 'status +1' sent
finish "$server"

# A cluster with extensions, behind the load balancer. The members' addresses are on this machine too.
one_machine
three_members --engine.kind evm --eth-chain-id 726001 --fund "$OWNER=1" --mint-admin "$OWNER"
for number in 1 2 3; do launch $number node$number --eth.address 10.0.0.$number:8545 --eth.address_index calls; done
caught_up node{1..3}
serve load-balancer haproxy 0.0.0.0 127.0.0.1
until_true prints result eth 127.0.0.1:8545 eth_blockNumber
RECIPIENT=$to
block extensions 'cast send'
until_true prints 0xde0b6b3a7640000 eth 127.0.0.1:8545 eth_getBalance "\"$RECIPIENT\", \"latest\""
ETH_RPC_URL=http://127.0.0.1:8545 prints calls block tools baton_getAddressIndex
