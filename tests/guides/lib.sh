# shellcheck shell=bash disable=SC2034  # the scenarios use the variables
# Helpers for the scenarios. tests/hosts/run.sh sources this file in namespaces that have no route to the outside.

export HOME=$PWD AWS_EC2_METADATA_DISABLED=true
# The key of $OWNER.
ADMIN_KEY=a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1
secret() { (umask 077 && echo "$2" >"$1"); } # file, content
secret admin.key $ADMIN_KEY
ln -s "$SOURCE"/{contrib,messages} .
: >"$STAGE/ran"
trap 'status=$?; set +x; ((status == 0)) || tail -n 12 "$STAGE"/*.log ./*.log >&2' EXIT

# Pairs of a text in the guides and its replacement, for every block.
everywhere=()

# Prints the first block that contains a text, and records its use.
text_of() { # start of a page's name, text, [placeholder, value]...
    local - files text
    set +x
    mapfile -t files < <(grep -lF -- "$2" "$BLOCKS/$1"*)
    ((${#files[@]} > 0)) || { echo "$1 has no block with: $2" >&2 && return 1; }
    sha256sum "${files[0]}" | cut -d ' ' -f 1 >>"$STAGE/ran"
    text=$(<"${files[0]}")
    set -- "${@:3}" "${everywhere[@]}"
    while (($# > 0)); do
        text=${text//"$1"/"$2"}
        shift 2
    done
    printf '%s\n' "$text"
}

# Runs such a block in this shell.
block() {
    text_of "$@" >"$STAGE/block"
    # shellcheck source=/dev/null
    . "$STAGE/block"
}

# Runs a block whose last command is a server. $server is its process.
serve() {
    text_of "$@" >"$STAGE/block"
    eval "$(<"$STAGE/block") >>$1.log 2>&1 &"
    server=$!
}

finish() { kill "$1" && wait "$1"; } # process
field() { sed -nE "s/.*\"$1\": ?\"?([^\",}]*).*/\1/p"; }
post() { curl -fsS -m 30 -H 'content-type: application/json' -d "$2" "$1"; } # URL, JSON
eth() { post "http://$1" "{\"jsonrpc\": \"2.0\", \"id\": 1, \"method\": \"$2\", \"params\": [${3:-}]}"; } # address, method
prints() { [[ $("${@:2}") == *"$1"* ]]; } # text, command...

# Puts the guides' addresses on this machine, and their absolute paths into the working directory.
one_machine() {
    local number
    mkdir lib backup safe
    secret passphrase 'only a test'
    everywhere=(' /var/lib/' " $PWD/lib/" ' /backup/' " $PWD/backup/" ' /safe/' " $PWD/safe/"
        /etc/baton.passphrase "$PWD/passphrase")
    for number in {1..13}; do
        ip address add "10.0.0.$number/32" dev lo
        # libp2p dials from its listening port, so with equal ports a node would connect to itself.
        everywhere+=("10.0.0.$number/tcp/7676" "10.0.0.$number/tcp/$((7600 + number))")
    done
    DA=http://127.0.0.1:26658
    baton da --listen "${DA#http://}" --block-time 500ms >da.log 2>&1 &
    until_true curl -s -o /dev/null $DA
    # A long timeout prevents unplanned elections on a busy machine.
    export BATON_NODE_BLOCK_TIME=500ms BATON_DA_BLOCK_TIME=500ms BATON_DA_MEMPOOL_TTL=1 BATON_RAFT_HEARTBEAT_TIMEOUT=2s
}

# Runs a command as the machine 10.0.0.NUMBER.
at() { # number, command...
    BATON_RPC_ADDRESS=10.0.0.$1:7331 BATON_KV_LISTEN=10.0.0.$1:9090 BATON_P2P_LISTEN_ADDRESS=/ip4/10.0.0.$1/tcp/$((7600 + $1)) \
        "${@:2}"
}

init() { # number, home, flags...
    at "$1" baton init --home "$2" --insecure-fast-kdf --signer.passphrase_file "$PWD/passphrase" \
        --da.address "$DA" --da.namespace my-chain "${@:3}"
}

declare -A process=()
launch() { # number, home, flags...
    at "$1" exec baton start --home "$2" "${@:3}" >>"${2##*/}.log" 2>&1 &
    process[$2]=$!
}

# Lets the operators alice and emergency use the control API of a home.
open_control() { # number, home
    local name
    [ -e ca ] || baton tls ca --out ca
    for name in alice emergency; do [ -e $name ] || baton tls client $name --ca ca --out $name; done
    baton tls node "node$1" --ca ca --out "$2/config/tls" --address "10.0.0.$1"
    printf '%s\n' 'admin alice' 'break-glass emergency' >"$2/config/control-access"
}

# Creates the home nodeNUMBER.
member() { # number, flags...
    open_control "$1" "node$1"
    init "$1" "node$1" --raft.enable --raft.node_id "node$1" --raft.raft_addr "10.0.0.$1:5001" --control.address "10.0.0.$1:7332" \
        --raft.tls.ca config/tls/ca.pem --raft.tls.cert config/tls/node.pem --raft.tls.key config/tls/node.key "${@:2}"
}

three_members() { # flags of the chain...
    local number peers=node1@10.0.0.1:5001,node2@10.0.0.2:5001,node3@10.0.0.3:5001
    member 1 --raft.peers $peers --chain_id my-chain "$@"
    for number in 2 3; do
        member $number --raft.peers $peers --member --genesis node1/config/genesis.json --signer-from node1/config
    done
}

caught_up() { # homes
    local home
    for home; do baton cluster wait --caught-up --timeout 3m --home "$home"; done
}

peer_id() { post "http://10.0.0.$1:7331/evnode.v1.P2PService/GetNetInfo" '{}' | field id; } # number
write() { until_true prints '"executed"' curl -fsS -m 30 --data "$2=yes" "http://10.0.0.$1:9090/tx?wait=executed"; } # number, key
holds() { until_true prints yes curl -fsS -m 30 "http://10.0.0.$1:9090/kv?key=$2"; } # number, key
voters() { baton cluster status "$@" | awk '$2 ~ /^(leader|voter)$/ { print $1 }' | xargs; }
has_voters() { [ "$(voters "${@:2}")" = "$1" ]; } # names, flags...
