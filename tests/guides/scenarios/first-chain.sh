# shellcheck shell=bash disable=SC2154  # lib.sh and the blocks share their variables with a scenario
# Three machines from `baton cluster new`, whose leader is killed.
# The guide starts its own DA server.
finish $!
for host in node{1..3}; do make_host "$host"; done
for page in "$BLOCKS"/first-chain.*; do block "${page##*/}" ''; done
has_voters 'node1 node2 node3'
prints 0xd3c21bcecceda1000000 eth 10.0.0.2:8545 eth_getBalance "\"$OWNER\", \"latest\""
next=$(($(eth 10.0.0.2:8545 eth_blockNumber | field result) + 1))
until_true prints '"hash"' eth 10.0.0.2:8545 eth_getBlockByNumber "\"$(printf 0x%x $next)\", false"
