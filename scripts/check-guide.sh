#!/usr/bin/env bash
# Runs the blocks marked `sh cluster` in docs/operate/by-hand.md, in order, on this machine. The nodes and a DA server
# use the loopback ports from $BASE_PORT (default 28500) to $BASE_PORT + 71. $BATON_BIN selects the binary (default: the
# release build).
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

# shellcheck source=scripts/guide.sh
. "$root/scripts/guide.sh"

begin_work
export PORT=${BASE_PORT:-28500}
# Short blocks make the run fast, and a long timeout prevents unplanned elections on a busy machine.
export BATON_NODE_BLOCK_TIME=100ms BATON_RAFT_HEARTBEAT_INTERVAL=150ms BATON_RAFT_HEARTBEAT_TIMEOUT=2s

# Waits between two command blocks until every running node is healthy, as a reader would.
until_settled() {
    local file
    for file in node*.pid; do
        if [ -e "$file" ] && kill -0 "$(cat "$file")" 2>/dev/null; then
            baton cluster wait --caught-up --home "${file%.pid}"
        fi
    done
}

script=$(awk '
    /^```sh cluster$/ { inside = 1; next }
    /^```$/ { if (inside) print "until_settled"; inside = 0 }
    inside' "$root/docs/operate/by-hand.md")
[ "$(grep -c '^until_settled$' <<<"$script")" -ge 10 ] || die "the guide has no commands any more"
set -x
eval "$script"
set +x
say "the guide's commands work"
