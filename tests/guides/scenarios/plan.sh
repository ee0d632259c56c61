# shellcheck shell=bash disable=SC2154,SC2034  # lib.sh and the blocks share their variables with a scenario
# Three hosts from a plan: launch, roster, certificates and a restart.
for host in node{1..3}; do make_host "$host"; done
text_of cluster-plan hosts: >cluster.yaml
block cluster-plan 'operators/admin/env'
write 2 launched
block roster maintenance
baton cluster roster maintenance off
text_of by-hand --can-stop | ssh root@node2 bash -ex
block certificates renew.sh
block certificates --authority
write 2 renewed
for host in node{1..3}; do ssh "root@$host" systemctl stop baton; done
unset BATON_REMOTE BATON_REMOTE_TLS

# A second chain, without systemd.
mkdir trial
cp cluster.yaml trial
cd trial || exit
mount -t tmpfs tmpfs /run
for host in node{1..3}; do ip netns attach "$host" "$(<"$STAGE/$host/pid")"; done
block cluster-plan 'ip netns'
write 2 trial
