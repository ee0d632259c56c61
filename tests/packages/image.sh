#!/usr/bin/env bash
# Runs the image under runc, as its configuration says and with a read-only root: a devnet, and then a sequencer and a full
# node with the health check.
set -euo pipefail
# shellcheck source=tests/packages/lib.sh
. "$(dirname "$0")/lib.sh"

need /usr/sbin/runc:runc umoci:umoci skopeo:skopeo
softhsm=${BATON_SOFTHSM:-$("$root/scripts/signers.sh" softhsm)}
isolate
image=$("$root/scripts/packages/image-root.sh" "$work/image" | jq .config)
mapfile -t health < <(jq -r '.Healthcheck.Test[1:][]' <<<"$image")

# Runs a container like `docker run --read-only --volume NAME:/var/lib/baton baton ARGUMENTS`.
container() { # name, volume, arguments...
    make_volume "$2" image/var/lib/baton
    # shellcheck disable=SC2016  # jq's variables
    bundle "$1" "$work/image" 'user($image.User)
        | .process += {cwd: $image.WorkingDir, env: $image.Env, args: ($image.Entrypoint + $args)}
        | .mounts += [bind($volume; "/var/lib/baton")]' \
        --argjson image "$image" --arg volume "$work/volumes/$2" --argjson args "$(as_json "${@:3}")"
    run_container "$1"
}

grep -q 'BEGIN CERTIFICATE' image/etc/ssl/certs/ca-certificates.crt || die "the image has no CA certificates"
cp "$softhsm" image/tmp/module.so
chroot image sh -c '/lib/*/ld-linux-*.so.? --list /tmp/module.so' >/dev/null || die "the image cannot load SoftHSM"
devnet_mines_a_transfer 3 container devnet devnet
ok "a devnet mines a transfer"

container da da da --listen 127.0.0.1:26658 --home . >da.log 2>&1 &
until_true curl -s http://127.0.0.1:26658
make_volume node image/var/lib/baton
echo "a passphrase for this test" | install -m 600 -o 10001 /dev/stdin volumes/node/passphrase
container init node init --chain_id my-chain --signer.passphrase_file passphrase \
    --da.address http://localhost:26658 --da.namespace my-chain >init.log 2>&1
container node node start --signer.passphrase_file passphrase >node.log 2>&1 &
node=$!
until_true passes 127.0.0.1:7331 1

make_volume full image/var/lib/baton
cp -p volumes/node/config/genesis.json volumes/full
container init full init --genesis genesis.json --node.aggregator=false --rpc.address :7341 --kv.listen '' --p2p.listen_address '' \
    --da.address http://localhost:26658 --da.namespace my-chain >init.log 2>&1
container full full start >full.log 2>&1 &
until_true passes 127.0.0.1:7341 1

for name in node full; do
    pid=$(runc state "$name" | jq .pid)
    equal "the user of $name" "$(stat -c %u "/proc/$pid")" 10001
    inside "$name" "${health[@]}" >health.log 2>&1 || die "the health check fails for a running $name"
    kill -STOP "$pid"
    inside "$name" timeout 5 "${health[@]}" >health.log 2>&1 && die "the health check passes for a frozen $name"
    kill -CONT "$pid"
done
runc kill node TERM
wait "$node" || die "SIGTERM does not stop the node cleanly"
ok "a sequencer and a full node run as user 10001 and report their health"
