# shellcheck shell=bash disable=SC1091,SC2034,SC2153,SC2154  # run.sh sets $here, and the guide reads the variables
# Runs all of docs/operate/deploy.md as it is, with a Safe, TLS and alerts, and then its routine work. Only the plan is
# edited, and a client of the URL must see no error. run.sh sources this file before the guide.

. "$here/common.sh"
prepare_guide
provide_monitoring
make_host node7
export CURL_CA_BUNDLE=$PWD/site.crt SSL_CERT_FILE=$PWD/site.crt
URL=https://10.0.0.10:8545
# scripts/safe.sh --fetch has put this package and `cast` there.
packages=("${BATON_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/baton}"/safe-*/safe-global-safe-contracts-1.4.1.tgz)
cp "${packages[0]}" .
casts=("${packages[0]%/*}"/node_modules/@foundry-rs/cast-linux-*/bin/cast)
key_of() { printf "$1%.0s" {1..32}; } # byte
OWNERS=$OWNER,$("${casts[0]}" wallet address "$(key_of b2)"),$("${casts[0]}" wallet address "$(key_of c3)")
printf '%s\n' 'listen hook' 'mode http' 'log stdout format raw daemon' 'option httplog' 'bind 10.0.0.100:9000' \
    'option http-buffer-request' 'http-request capture req.body len 300' 'http-request return status 200' >hook.cfg
haproxy -db -f hook.cfg >hooks 2>/dev/null &

# The development DA server has other times than Celestia, and the key derivation would take most of the test.
baton() {
    if [ "$*" = 'cluster plan cluster.yaml' ]; then
        sed -i 's/^  block_time: .*/  block_time: 1s\n  batching_strategy: immediate\n  mempool_ttl: 1/' cluster.yaml
        set -- "$@" --insecure-fast-kdf
    fi
    command baton "$@"
}
sh() { if [ "$1" = cluster/host.sh ]; then command sh "$@"; else command sh "$@" 2>&1 | tee "${1##*/}.out"; fi; }

rpc() { curl -fsS --json "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"$1\",\"params\":[${2:-}]}" "${at:-$URL}"; } # method, parameters
# Each curl makes ten requests on one connection.
keep_asking() {
    until [ -e enough ]; do
        curl -sS --rate 5/s -w '\n' --json '{"jsonrpc":"2.0","id":1,"method":"eth_blockNumber"}' "$URL/?[1-10]" || true
    done
}
pid_of() { cat "$STAGE/$1/run/units/$2/pid"; }
section() {
    [[ $1 == *Change* ]] || return 0
    (set +x && keep_asking >answers 2>&1) &
    client=$! balancer=$(pid_of front haproxy)
    # The measured times are too short for a machine that runs all hosts.
    grep -E '^  raft.heartbeat_interval: [0-9]+ms' launch.sh.out
}

change_fee() {
    local owner
    baton chain set --min-base-fee 5gwei --rpc-url "$URL" >call.json
    for owner in b2 c3; do "${casts[0]}" wallet sign --data --from-file call.json --private-key "$(key_of $owner)" >$owner.sig; done
    refuses 'signatures of 2 owners' baton chain execute call.json b2.sig --calldata --rpc-url "$URL"
    baton chain execute call.json b2.sig c3.sig --key-file admin.key --rpc-url "$URL"
    rpc baton_getChainParameters | grep '"minBaseFee":"0x12a05f200"'
}

# The front machine has only a copy of the operator's directory.
pause_from_afar() {
    cp -r cluster/operators/alice "$STAGE/front/run/"
    console front "cd /run/alice && . ./env && $STAGE/program pause"
    baton cluster status | grep -i paused
    baton resume
}

finish() {
    local safe file=$STAGE/front/etc/haproxy/haproxy.cfg
    grep -E 'replace the sequencer key +the Safe' launch.sh.out
    lacks 'without the Safe' launch.sh.out
    lacks 'and restart' upgrade.sh.out
    [ "$(grep -cx '  unchanged' upgrade.sh.out)" = 3 ]
    safe=$(awk '/^  the Safe / { print substr($3, 1, 42) }' launch.sh.out)
    # A million coins, and the fee of its own creation.
    rpc eth_getBalance "\"$safe\", \"latest\"" | grep -E '"0xd3c21b[0-9a-f]{14}"'
    rpc eth_getCode "\"$safe\", \"latest\"" | grep '"0x60'
    at=http://10.0.0.9:8547 rpc eth_chainId | grep result
    until_true grep -q Rehearsal hooks
    until_true scrapes 'sum(up)' 8
    curl -fsS http://10.0.0.10:9090/api/v1/alertmanagers | grep -F 127.0.0.1:9093

    change_fee
    pause_from_afar
    sed -i 's/node5: .*/node7: 10.0.0.7/; s/ forced_port: 8547,//' cluster.yaml
    sh cluster/replace.sh cluster.yaml node5
    console node5 systemctl stop baton
    grep 'server node7' "$file"
    [ ! -e "$STAGE/full1/run/units/baton-force" ]
    until_true scrapes 'up{instance="node7"}' 1

    # An edit on the machine stays, until the operator gives it up.
    echo '# mine' >>"$file"
    sh cluster/upgrade.sh cluster.yaml --skip node1,node2,node3,node4,node6,full1
    grep "warning: .*is not from the plan's scripts" upgrade.sh.out
    grep -x '# mine' "$file"
    HOST_OVERWRITE=yes sh cluster/host.sh 10.0.0.10 serve haproxy | grep -x reloaded
    grep -x '# mine' "$file.former"

    touch enough
    wait "$client"
    [ "$(pid_of front haproxy)" = "$balancer" ]
    echo "the client got $(grep -c '"result"' answers) answers"
    lacks -v -e '"result"' -e '^$' answers
}
