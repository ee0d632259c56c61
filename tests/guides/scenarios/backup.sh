# shellcheck shell=bash disable=SC2154  # lib.sh and the blocks share their variables with a scenario
# A backup, a full node, and a restore that keeps the blocks after the backup.
one_machine
open_control 2 lib/baton
init 2 lib/baton --chain_id my-chain
launch 2 lib/baton --control.address 10.0.0.2:7332 --control.tls.ca config/tls/ca.pem \
    --control.tls.cert config/tls/node.pem --control.tls.key config/tls/node.key
write 2 before
profile=$(baton profile --home lib/baton | grep -oE '[0-9a-f]{64}')
at 9 serve full-node 'baton init' 5f1c… "$profile" /ip4/10.0.0.1/tcp/7676/p2p/12D3KooW…, '' 12D3KooW… "$(peer_id 2)"
block backup --remote
baton backup verify backup/monday
rm -r backup/monday
block backup --with-key
write 2 after
holds 9 after

finish "${process[lib/baton]}"
rm -r lib/baton
at 2 serve single-node 'restore /backup/monday' 12D3KooW… "$(peer_id 9)"
write 2 restored
holds 2 before
holds 2 after
holds 9 restored
