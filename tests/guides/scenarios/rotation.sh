# shellcheck shell=bash disable=SC2154  # lib.sh and the blocks share their variables with a scenario
# A planned rotation of three members, through the control API.
one_machine
three_members --engine.kind evm --eth-chain-id 726001 --fund "$OWNER=1" --proposer-admin "$OWNER"
OLD=$(baton keys list --home node1 | grep -oE '[0-9a-f]{64}')
block by-hand --generate
for number in 1 2 3; do launch $number node$number --eth.address 10.0.0.$number:8545; done
caught_up node{1..3}
until_true baton keys rotate "$NEW" --calldata --rpc-url http://10.0.0.1:8545 --home node1
block by-hand 'baton keys rotate'
until_true prints "proposer $NEW" baton keys status --home node2
until_true baton keys retire "$OLD" --home node1
