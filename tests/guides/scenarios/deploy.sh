# shellcheck shell=bash disable=SC2154  # lib.sh and the blocks share their variables with a scenario
# The production guide, with its runbooks.
for host in node{1..7} full1 front; do make_host "$host"; done
export ARCHIVE=$STAGE/archive
mkdir -m 777 "$ARCHIVE"
echo "ExecStart=$(command -v prometheus) --config.file /etc/prometheus/prometheus.yml --storage.tsdb.path /var/lib/prometheus" \
    >"$STAGE/front/etc/systemd/system/prometheus.service"
# The times are those of the development DA server.
block deploy 'cat > cluster.yaml' 'da.block_time: 2.6s' '' \
    'node.block_time: 1s' $'node.block_time: 1s\nda.block_time: 1s\nda.mempool_ttl: 1'

hash_at() { eth "$1:8545" eth_getBlockByNumber "\"$kept\", false" | field hash; }
lose() { # hosts
    kept=$(eth 10.0.0.9:8545 eth_blockNumber | field result)
    for host; do
        ssh "root@$host" 'systemctl stop baton && rm -rf /var/lib/baton /etc/baton.passphrase /etc/baton.host'
    done
}
# Stands in for the admin's multisig.
send_printed_call() {
    set +x
    until grep -qs 'send this call for' rotate.log; do sleep 1; done
    until_true baton keys rotate "$(awk '/send this call for/ { print $5 }' rotate.log)" --key-file admin.key \
        --rpc-url http://10.0.0.10:8545 --remote 10.0.0.1:7332
}

block deploy launch.sh
block deploy 'config check'
block deploy haproxy.cfg >balance
grep 0xd3c21bcecceda1000000 balance
block deploy prometheus.yml
block deploy 'cluster timing'
block deploy 'baton handoff'
block deploy drill.sh
send_printed_call >admin.log 2>&1 &
(block stolen-key rotate.sh) >rotate.log 2>&1
lose node{1..6}
block lost-cluster restore.sh
block membership replace.sh
block upgrade upgrade.sh
until_true prints 'node1 node2 node3 node4 node' voters
prints node7 baton cluster status
hash=$(hash_at 10.0.0.9)
until_true prints "${hash:?}" hash_at 10.0.0.1
