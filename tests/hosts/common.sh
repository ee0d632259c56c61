# shellcheck shell=bash
# Helpers of runbooks.sh and scripts.sh.

# The key of $OWNER.
(umask 077 && echo a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1 >admin.key)

refuses() { # text of the refusal, command...
    local - said
    set +x
    if said=$("${@:2}" 2>&1); then echo "not refused: ${*:2}" >&2 && return 1; fi
    grep -E -e "$1" <<<"$said" || { echo "another refusal: $said" >&2 && return 1; }
}
lacks() { refuses '^$' grep "$@"; }
on() { sh cluster/host.sh "$1" baton "${@:2}"; }
full_node_reports() { [[ $(curl -s http://10.0.0.9:7331/status) == *"$1"* ]]; }

# Signs another branch with the files of a stolen host, and posts it to DA, until the process $thief is killed.
# A proxy hides the real branch from that node, which would otherwise refuse to sign.
start_thief() { # host
    local files=$STAGE/$1/var/lib/baton/config
    cat >blind.cfg <<END
listen blind
    mode http
    bind 127.0.0.1:26659
    option http-buffer-request
    http-request return content-type application/json lf-string '{"jsonrpc":"2.0","id":%[req.body,json_query($.id)],"result":null}' if { req.body -m sub blob.GetAll }
    server da ${DA#http://}
END
    haproxy -q -D -f blind.cfg
    (umask 077 && cp -r "$files" loot && rm loot/{guard,evnode.yaml} && cp "$STAGE/$1/etc/baton.passphrase" loot/passphrase)
    baton init --home thief --member --genesis loot/genesis.json --signer-from loot --signer.passphrase_file loot/passphrase \
        --engine.kind evm --da.address http://127.0.0.1:26659 --da.namespace my-chain \
        --da.block_time 1s --da.batching_strategy immediate --p2p.listen_address '' \
        --raft.enable --raft.tls.insecure_loopback --raft.node_id x --raft.raft_addr 127.0.0.1:5001 --raft.peers x@127.0.0.1:5001
    env baton start --home thief >"$STAGE/thief.log" 2>&1 &
    # shellcheck disable=SC2034  # for the caller
    thief=$!
    until_true full_node_reports 'signed two chains'
}
