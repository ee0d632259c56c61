#!/usr/bin/env bash
# Runs the chain of a plan on four hosts, each with its own network namespace, and uses every server once.
# The caller provides private network and mount namespaces.
#
#   ipv6.sh BATON DIRECTORY names | literals | dual | off
#
# `names` and `literals` have only IPv6. `dual` has names in both families, and `off` has IPv6 disabled.
set -euo pipefail
mode=$3
cd "$2"
mkdir bin && ln -s "$1" bin/baton
PATH=$PWD/bin:$PATH:/usr/sbin:/sbin
export no_proxy='*' NO_PROXY='*'
pids=()
finish() {
    (($? == 0)) || tail -n 15 ./*.log >&2
    kill -KILL "${pids[@]}" 2>/dev/null || true
}
trap finish EXIT

eventually() {
    local deadline=$((SECONDS + 120))
    until "$@" >last.log 2>&1; do
        ((SECONDS < deadline)) || { echo "timed out: $*" >&2; return 1; }
        sleep 0.3
    done
}
prints() { "${@:2}" | grep -E "$1"; }
declare -A holders
on() { nsenter --target "${holders[$1]}" --net "${@:2}"; }
connect() { # number, device, command prefix
    "${@:3}" ip link set lo up
    if [ "$mode" = off ]; then
        "${@:3}" sh -c 'echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6'
    else
        "${@:3}" sh -c "echo 0 >/proc/sys/net/ipv6/conf/$2/accept_dad"
        "${@:3}" ip address add "fd00::$1/64" dev "$2" nodad
    fi
    case $mode in dual | off) "${@:3}" ip address add "10.0.0.$1/24" dev "$2" ;; esac
    "${@:3}" ip link set "$2" up
}

ip link add br0 type bridge
connect 9 br0 env
echo '127.0.0.1 localhost' >hosts
for n in 1 2 3 4; do
    unshare --net sleep infinity &
    pids+=($!) holders[$n]=$!
    eventually grep -x sleep "/proc/$!/comm"
    ip link add "line$n" type veth peer name eth0 netns "${holders[$n]}"
    ip link set "line$n" master br0 up
    connect "$n" eth0 on "$n"
    [ "$mode" = off ] || echo "fd00::$n n$n.test" >>hosts
    case $mode in dual | off) echo "10.0.0.$n n$n.test" >>hosts ;; esac
done
echo 'nameserver 127.0.0.1' >resolv.conf
for file in hosts resolv.conf; do mount -n --bind $file /etc/$file; done

address() { if [ "$mode" = literals ]; then echo "[fd00::$1]"; else echo "n$1.test"; fi; }
hub='[fd00::9]'
[ "$mode" != off ] || hub=10.0.0.9
baton da --listen '[::]:26658' --block-time 1s >da.log 2>&1 &
pids+=($!)
eventually curl -s "http://$hub:26658"
cat >plan.yaml <<END
chain: { id: test, eth_chain_id: 4242, fund: ["0x1111111111111111111111111111111111111111=1"] }
engine: evm
da: { address: "http://$hub:26658", namespace: test, block_time: 1s }
raft.heartbeat_timeout: 2s
instrumentation.prometheus: true
control.address: ":7000"
$([ "$mode" = literals ] || echo 'rpc.address: ":7331"')
balancer: { listen: "[::]:8545" }
hosts:
  n1: "$(address 1)"
  n2: "$(address 2)"
  n3: "$(address 3)"
  n4: { address: "$(address 4)", role: full }
END
baton cluster plan plan.yaml --insecure-fast-kdf >plan.log 2>&1
export BATON_SIGNER_PASSPHRASE_FILE=$PWD/plan/chain/passphrase
for n in 1 2 3 4; do on "$n" sh "plan/hosts/n$n/install.sh" --home "$PWD/$n" --new-chain >install.log 2>&1; done

# The doctor's other findings depend on this machine.
doctor() { on 1 baton doctor --home 1 "$@" || true; }
doctor >doctor.log 2>&1
grep -E '^ok +port +raft.raft_addr' doctor.log
if grep -E '^FAIL +port|address family' doctor.log; then exit 1; fi
if [ "$mode" = names ]; then
    doctor --raft.raft_addr :5001 --eth.address :8545 >doctor.log 2>&1
    grep -E '^FAIL +address family .*only to IPv6.*raft.raft_addr' doctor.log
    grep -Ei '^warn.* address family .*only to IPv6.*eth.address' doctor.log
fi

for n in 1 2 3 4; do
    nsenter --target "${holders[$n]}" --net baton start --home $n >"n$n.log" 2>&1 &
    pids+=($!)
done
# shellcheck disable=SC1091  # the plan has written it
control() (. plan/operators/admin/env && baton "$@")
eventually prints producing control cluster status
call() { curl -sf -m 5 -H 'content-type: application/json' -d "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"$2\"}" "http://$1:8545"; }
for n in 1 2 3 4; do
    eventually prints '"0x[1-9a-f]' call "$(address $n)" eth_blockNumber
    eventually curl -sf "http://$(address $n):7331/health/live"
    eventually prints '12D3.*: \[/' on $n baton net-info --home $n
done
targets=$(sed -n 's/.*targets: \["\([^"]*\)".*/\1/p' plan/prometheus.yml)
[ "$(grep -c ':26660$' <<<"$targets")" = 4 ]
while read -r target; do eventually prints '^# TYPE' curl -sf "http://$target/metrics"; done <<<"$targets"
if [ "$mode" = dual ]; then
    for port in 5001 7000 7331 7676 8545 26660; do
        for ip in 10.0.0.1 fd00::1; do : <>"/dev/tcp/$ip/$port"; done
    done
fi
if command -v haproxy >/dev/null; then
    haproxy -db -f plan/haproxy.cfg >haproxy.log 2>&1 &
    pids+=($!)
    eventually prints 0x1092 call "$hub" eth_chainId
fi
echo "every server works: $mode"
