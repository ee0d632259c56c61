# shellcheck shell=bash disable=SC2154  # lib.sh and the blocks share their variables with a scenario
# Commands on a running cluster: the control API, the roster, changes of membership, and a recovery.
one_machine
baton tls ca --out ca
block control-api 'baton tls client'
cp node1/node.pem .
three_members
for number in 1 2 3; do launch $number node$number; done
caught_up node{1..3}
lead() {
    until_true baton handoff --to "$1" --home "$1" --forward
    caught_up node{1..3}
}
join() { # number
    baton cluster roster admit "node$1" --home node1
    member "$1" --member --join 10.0.0.1:5001 --signer-from node1/config
    launch "$1" "node$1"
    caught_up "node$1"
}

lead node1
(
    block control-api BATON_REMOTE=
    block timing timing.yaml
    grep election_timeout timing.yaml
    block cluster-settings adopt-settings
    block roster revoke
)
caught_up node{1..3}
block control. 'api()'
until_true curl -fsS http://10.0.0.3:7331/health/leader
block control. grpcurl
lead node1
BATON_HOME=node1 block control --ticket
until_true curl -fsS http://10.0.0.2:7331/health/leader

for number in 4 5 6; do join $number; done
BATON_HOME=node4 block membership 'cluster promote'
until_true has_voters 'node1 node2 node3 node4 node5' --home node1
block control-api 'baton stop'
wait "${process[node3]}"
BATON_HOME=node1 until_true block membership 'baton cluster replace'
until_true has_voters 'node1 node2 node4 node5 node6' --home node1
block upgrade blue-green.sh
until_true has_voters 'node4 node5 node6' --home node4
write 4 green

# The leader's disk is the only one left.
for host in node5 node6 node4; do
    kill -KILL "${process[$host]}"
    wait "${process[$host]}" || true
done
mv node4 lib/baton
if has_block recovery '--at HEIGHT'; then
    block recovery 'baton recover' HEIGHT 1
else
    # Later guides recover through a plan's scripts, which tests/hosts/runbooks.sh runs.
    baton recover --home "$PWD/lib/baton" --at 1 --others-are-gone
fi
launch 4 lib/baton
write 4 recovered
holds 4 green
