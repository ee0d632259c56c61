#!/bin/sh
# The image's health check: succeeds if the node in $BATON_HOME answers. It passes without a quorum, because a restart
# would not help. With `exec`, the engine's timeout leaves no process behind.

# A member's socket works with any listen address.
if [ -S "$BATON_HOME/admin.sock" ]; then exec baton cluster status; fi
# Full and light nodes have no socket.
address=$(baton config show | sed -n 's/^rpc\.address: "\([^"]*\)".*/\1/p')
case $address in
    :*) address=127.0.0.1$address ;;
    # This wildcard also accepts IPv4, and a container may have no ::1.
    '[::]:'*) grep -qs '^0\{31\}1 ' /proc/net/if_inet6 && address="[::1]:${address##*:}" || address=127.0.0.1:${address##*:} ;;
esac
exec wget -q -Y off -O - "http://$address/health/live"
