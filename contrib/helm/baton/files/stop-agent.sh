#!/bin/sh
# Precedes pod.sh in the Job before an upgrade, and stops an injected Vault Agent after the check. The check's exit
# code stays.
stop_agent() {
    # The agent may still be starting.
    for _ in 1 2 3 4 5 6 7 8 9 10; do
        timeout 2 wget -q -Y off -O /dev/null --header 'X-Vault-Request: true' --post-data '{}' \
            "http://127.0.0.1:$AGENT_PORT/agent/v1/quit" && return 0
        sleep 2
    done
    echo "cannot stop Vault Agent: its listener on port $AGENT_PORT needs enable_quit" >&2
}
trap stop_agent EXIT
