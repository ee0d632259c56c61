# shellcheck shell=bash disable=SC2029,SC2034  # the commands for ssh are meant to be expanded here
# Additions to docs/operate/deploy.md for its full test: the events that the guide assumes, checks of what it
# promises, and a time under load. run.sh sources this file before the guide.

# shellcheck source=/dev/null
. "$(dirname "${BASH_SOURCE[0]}")/runbooks.sh"
if [ -e "$STAGE/netem" ]; then
    for host in node{1..7}; do ssh "root@$host" "tc qdisc add dev eth0 $(cat "$STAGE/netem")"; done
fi
has_monitoring=yes
provide_monitoring

election_timeout() { ssh root@node6 baton config show --home /var/lib/baton "$@" | grep -Eo 'raft.election_timeout_max[^0-9]*[0-9][0-9a-z.]*' | tr -d ' '; }

section() {
    case $1 in
        *Change*) until_true scrapes 'count(evnode_node_tip_height)' 7 && apply_times launch.out ;;
    esac
}

finish() {
    other_days
    # The members use the proposed times, and the delay is in effect.
    local proposed
    proposed=$(sed -n 's/^raft.election_timeout_max: //p' cluster.yaml)
    [ "$(election_timeout)" = "$(election_timeout "--raft.election_timeout_max=${proposed:?}")" ]
    baton cluster timing | awk '/^# node1 / { median = $NF + 0 } END { exit median < 80 }'
    baton cluster status --json >before.json
    load 20 "${SECONDS_OF_LOAD}s" >load.json
    baton cluster status --json >after.json
}
