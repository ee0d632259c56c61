# shellcheck shell=bash disable=SC2154  # lib.sh and the blocks share their variables with a scenario
# The archive, and every way to restore a chain without a backup.
one_machine
mkdir archive
init 3 lib/baton --chain_id my-chain --archive.url "$PWD/archive" --snapshot.interval 5
cp lib/baton/config/genesis.json .
launch 3 lib/baton
server=${process[lib/baton]}
write 3 first
until_true test -e archive/head.json
profile=$(baton profile --home lib/baton | grep -oE '[0-9a-f]{64}')
at 3 baton init --home full --node.aggregator=false --profile-hash "$profile" --da.address "$DA" \
    --p2p.peers "/ip4/10.0.0.3/tcp/7603/p2p/$(peer_id 3)"
launch 1 full
sequencer=$server
at 9 serve archive 'baton init' https://archive.example.org/my-chain "$PWD/archive"
server=$sequencer
holds 9 first
holds 1 first

tip_of() { post "http://10.0.0.$1:7331/evnode.v1.StoreService/GetState" '{}' | field lastBlockHeight; }
are_level() { [ "$(tip_of "$1")" = "$(tip_of "$2")" ]; }
is_on_da() { prints headerDaHeight post http://10.0.0.3:7331/evnode.v1.StoreService/GetBlock "{\"height\": $1}"; }
# Deletes the sequencer once DA and both full nodes have its last block, whose height becomes $last.
lose() {
    until_true baton pause --home lib/baton
    until_true are_level 3 9
    until_true are_level 3 1
    last=$(tip_of 3)
    until_true is_on_da "$last"
    finish "$server"
    rm -rf safe/keys backup/config
    cp -a lib/baton/config safe/keys
    cp -a lib/baton/config backup/config
    rm -r lib/baton
}
continues() { # key
    until_true baton resume --home lib/baton
    write 3 "$1"
    holds 3 first
    holds 9 "$1"
}
restart() {
    launch 3 lib/baton
    server=${process[lib/baton]}
}

lose
at 3 serve single-node s3:// s3://my-bucket/my-chain "$PWD/archive" 12D3KooW… "$(peer_id 9)"
continues archived

lose
at 3 serve single-node --node.catchup_timeout /ip4/10.0.0.2/tcp/7676/p2p/12D3KooW… "/ip4/10.0.0.9/tcp/7676/p2p/$(peer_id 9)" \
    12D3KooW… "$(peer_id 1)"
continues followed

# The only peer is unreachable, so the operator names the last block.
for page in single-node archive; do
    gone=$(peer_id 3)
    lose
    init 3 lib/baton --genesis genesis.json --signer-from backup/config --node.catchup_timeout 2m \
        --p2p.peers "/ip4/10.0.0.8/tcp/7676/p2p/$gone"
    restart
    until_true are_level 3 9
    finish "$server"
    block $page --finish 1234 "$last" HEIGHT "$last"
    restart
    continues $page
done

reply=$(curl -fsS --data trusted=yes 'http://10.0.0.3:9090/tx?wait=executed')
holds 9 trusted
until_true is_on_da "$(field height <<<"$reply")"
at 4 baton init --home late --node.aggregator=false --genesis genesis.json --da.address "$DA" --da.namespace my-chain
BATON_HOME=late at 4 serve lost-cluster --node.trusted_block HEIGHT "$(field height <<<"$reply")" HASH "$(field header_hash <<<"$reply")"
holds 4 trusted
