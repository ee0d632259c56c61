# shellcheck shell=bash disable=SC2154  # lib.sh and the blocks share their variables with a scenario
# Two members with a vote record in etcd.
one_machine
baton tls ca --out etcd-ca
baton tls node etcd --ca etcd-ca --out etcd-tls --address 10.0.0.11 --address 10.0.0.12 --address 10.0.0.13
baton tls client baton --ca etcd-ca --out client
cp etcd-ca/ca.pem etcd-ca.pem
cp -p client/client.pem baton.pem
cp -p client/client.key baton.key
etcd --listen-client-urls https://0.0.0.0:2379 --advertise-client-urls https://10.0.0.11:2379 --client-cert-auth \
    --listen-peer-urls http://127.0.0.1:2380 --trusted-ca-file etcd-ca.pem \
    --cert-file etcd-tls/node.pem --key-file etcd-tls/node.key >etcd.log 2>&1 &
export ETCDCTL_ENDPOINTS=https://10.0.0.11:2379 ETCDCTL_CACERT=etcd-ca.pem ETCDCTL_CERT=baton.pem ETCDCTL_KEY=baton.key
until_true etcdctl endpoint health
block two-machines etcd://
block two-machines etcdctl
block two-machines 'baton init'
at 1 serve two-machines 'baton start' '# on the other machine: node2' ''
launch 2 node2
caught_up node1 node2
write 1 both
finish "$server"
write 2 alone
