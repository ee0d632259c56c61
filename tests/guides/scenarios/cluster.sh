# shellcheck shell=bash disable=SC2154  # lib.sh and the blocks share their variables with a scenario
# A cluster by hand: it fails over, grows, replaces members and loses its majority.
export BATON_NODE_BLOCK_TIME=200ms BATON_RAFT_HEARTBEAT_INTERVAL=150ms BATON_RAFT_HEARTBEAT_TIMEOUT=2s
# Other scenarios run the later blocks of the page.
for page in "$BLOCKS"/by-hand.{01..12}; do
    block "${page##*/}" ''
    for file in node*.pid; do
        if [ -e "$file" ] && kill -0 "$(<"$file")" 2>/dev/null; then caught_up "${file%.pid}"; fi
    done
done
has_voters node1 --home node1
