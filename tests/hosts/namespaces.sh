# shellcheck shell=bash disable=SC2029  # the commands for ssh are meant to be expanded here
# Additions to docs/operate/cluster-plan.md for hosts without systemd. run.sh sources this file before the guide.

# shellcheck disable=SC2034  # used by run.sh
language=bash
mount -t tmpfs tmpfs /run
for host in node{1..3}; do ip netns attach "$host" "$(cat "$STAGE/$host/pid")"; done

finish() {
    until_true curl -fsS --data a=b 'http://10.0.0.2:9090/tx?wait=executed' >posted.json

    # A further member joins from a container, with the command that install.sh prints.
    local start
    make_host node4
    echo '  node4: 10.0.0.4' >>cluster.yaml
    baton cluster plan cluster.yaml
    baton cluster roster --file cluster/roster --home node1
    scp -q "$(command -v baton)" root@node4:/usr/local/bin/
    scp -qr cluster/hosts/node4 root@node4:
    start=$(ssh root@node4 'rm -r /run/systemd /etc/systemd && sh node4/install.sh' | tail -n 1 | cut -d '`' -f 2)
    ssh root@node4 "$start" >"$STAGE/node4.log" 2>&1 &
    ssh root@node4 baton cluster wait --caught-up --home /var/lib/baton
}
