# shellcheck shell=bash disable=SC2154  # lib.sh and the blocks share their variables with a scenario
# The key-value app's routes, forced transactions and the queue.
one_machine
baton init --chain_id my-chain --insecure-fast-kdf --signer.passphrase_file passphrase --da.address "$DA" \
    --da.forced_inclusion_namespace my-chain-forced --forced-inclusion-epoch 5
baton start >node.log 2>&1 &
baton cluster wait --caught-up
prints '"executed"' block http wait=executed
prints '"hash"' block http since=
until_true prints '"header"' block http GetBlock
block forced-inclusion key=value
until_true prints value curl -fsS 'http://127.0.0.1:9090/kv?key=key'

baton pause
curl -fsS --data queued=yes http://127.0.0.1:9090/tx
block commands 'queue list' '[--sender ADDRESS] [--limit 100] [--from POSITION]' '--limit 100' \
    'HASH… [--reason TEXT]' "$(printf queued=yes | sha256sum | cut -c 1-64) --reason test"
[ -s queue.txt ]
