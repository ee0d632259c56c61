# shellcheck shell=bash disable=SC2154  # lib.sh and the blocks share their variables with a scenario
# Commands on a running cluster: the control API and the roster.
one_machine
three_members
for number in 1 2 3; do launch $number node$number; done
caught_up node{1..3}
lead() {
    until_true baton handoff --to "$1" --home "$1" --forward
    caught_up node{1..3}
}
block by-hand node1-tls
cp node1-tls/node.pem .
# A plan would write this file.
mkdir -p cluster/operators/alice
echo "export BATON_REMOTE=https://10.0.0.1:7332,https://10.0.0.2:7332,https://10.0.0.3:7332 BATON_REMOTE_TLS=$PWD/alice" \
    >cluster/operators/alice/env

lead node1
(
    block control-api 'baton handoff'
    block cluster-settings adopt-settings
    block roster revoke
)
caught_up node{1..3}
block control. 'api()'
until_true curl -fsS http://10.0.0.3:7331/health/leader
block control. grpcurl
lead node1
BATON_HOME=node1 block control. --ticket
until_true curl -fsS http://10.0.0.2:7331/health/leader
