# shellcheck shell=bash disable=SC2153  # run.sh sets $OWNER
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

# Sets the variables of docs/operate/deploy.md that run.sh lacks, and makes its certificate.
prepare_guide() {
    export ARCHIVE=$STAGE/archive OWNERS=$OWNER ALERTS=http://10.0.0.100:9000/hook
    mkdir -m 777 "$ARCHIVE"
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=front -addext subjectAltName=IP:10.0.0.10 \
        -addext basicConstraints=critical,CA:FALSE \
        -keyout site.key -out site.crt 2>/dev/null
    cat site.crt site.key >site.pem
}

# Gives `front` the units of Debian's packages, for the programs in PATH.
provide_monitoring() {
    local root=$STAGE/front
    echo prometheus:x:97: >>"$root/etc/group"
    # shellcheck disable=SC2016  # systemd's variable
    unit() { printf '%s\n' "ExecStart=$(command -v "$1") ${*:2}" 'ExecReload=/bin/kill -HUP $MAINPID' >"$root/etc/systemd/system/$1.service"; }
    unit prometheus --config.file /etc/prometheus/prometheus.yml --storage.tsdb.path /var/lib/prometheus
    unit prometheus-alertmanager --config.file /etc/prometheus/alertmanager.yml --storage.path /var/lib/alertmanager --cluster.listen-address=
}
scrapes() { curl -fsG http://10.0.0.10:9090/api/v1/query --data-urlencode "query=$1" | grep -qF "\"$2\"]"; } # query, value
# Puts the times that the launch has printed into the plan.
apply_times() { # output of the launch
    sed -i '/^raft.heartbeat_timeout:/d' cluster.yaml
    sed -n 's/^  \(raft\.\)/\1/p' "$1" | grep . >>cluster.yaml
}
