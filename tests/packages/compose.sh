#!/usr/bin/env bash
# Starts the services of the compose file under runc, as `docker-compose config` resolves them, each in its own network
# namespace. No container engine is needed. Names come from /etc/hosts, and ports are not published.
set -euo pipefail
# shellcheck source=tests/packages/lib.sh
. "$(dirname "$0")/lib.sh"

need /usr/sbin/runc:runc umoci:umoci skopeo:skopeo
compose=$cache/compose/bin/docker-compose
[ -x "$compose" ] || micromamba create --yes --quiet --prefix "$cache/compose" --override-channels --channel conda-forge docker-compose
isolate
image=$("$root/scripts/packages/image-root.sh" "$work/image" | jq .config)
# `config` doubles each dollar sign that the container is to see.
services=$(env -u BATON_IMAGE -u OWNER "$compose" --file "$packages/compose.yaml" config --format json | sed 's/\$\$/$/g' | jq .services)
equal "the compose file's image" "$(jq -r '[.[].image] | unique[]' <<<"$services")" "baton:$version"
members=(node1 node2 node3)

mount -t tmpfs tmpfs /run
ip link add bridge type bridge
ip address add 10.0.0.1/24 dev bridge
ip link set bridge up
declare -A address=()
for name in $(jq -r 'keys[]' <<<"$services"); do
    address[$name]=10.0.0.$((${#address[@]} + 2))
    echo "${address[$name]} $name" >>hosts
    ip netns add "$name"
    ip link add "$name" master bridge up type veth peer name eth0 netns "$name"
    printf '%s\n' "link set lo up" "link set eth0 up" "address add ${address[$name]}/24 dev eth0" | ip -netns "$name" -batch -
    while read -r volume place; do
        make_volume "$volume" "image$place"
    done < <(jq -r ".$name.volumes[] | \"\(.source) \(.target)\"" <<<"$services")
    # shellcheck disable=SC2016  # jq's variables
    bundle "$name" "$work/image" '$services[$name] as $service | user($service.user // $image.User)
        | grant(if $service.cap_drop then [] else ["CHOWN", "DAC_OVERRIDE", "FOWNER"] end)
        | .process += {
            cwd: ($service.working_dir // $image.WorkingDir),
            env: ($image.Env + ($service.environment // {} | to_entries | map(.key + "=" + .value))),
            args: (($service.entrypoint // $image.Entrypoint) + $service.command)}
        | .mounts += [bind($work + "/hosts"; "/etc/hosts"), ($service.volumes[] | bind($work + "/volumes/" + .source; .target))]
        | .linux.namespaces += [{type: "network", path: ("/run/netns/" + $name)}]' \
        --argjson image "$image" --argjson services "$services" --arg name "$name" --arg work "$work"
done

healthy() { # service
    local check
    mapfile -t check < <(jq -r --argjson image "$image" "(.$1.healthcheck.test // \$image.Healthcheck.Test)[1:][]" <<<"$services")
    inside "$1" "${check[@]}"
}
start() { run_container "$1" >>"$1.log" 2>&1 & }
up() {
    start da
    until_true healthy da
    run_container setup >>setup.log 2>&1
    for name in "${members[@]}"; do start "$name"; done
    for name in "${members[@]}"; do
        until_true healthy "$name"
        inside "$name" baton cluster wait --caught-up >>wait.log
    done
}
leader() { inside node1 baton cluster status | awk '$1 == "leader" { print $2 }'; }
rpc() { # member, method, parameters
    curl -fsS -H 'content-type: application/json' "http://${address[$1]}:8545" \
        -d "{\"jsonrpc\": \"2.0\", \"id\": 1, \"method\": \"$2\", \"params\": [$3]}" | jq -er .result
}
received() { [ "$(rpc "$1" eth_getBalance '"0x70997970C51812dc3A010C7d01b50e0d17dc79C8", "latest"')" = 0xde0b6b3a7640000 ]; } # member

up
equal "voters" "$(curl -fsS "http://${address[node1]}:7331/raft/node" | jq -c '[.voters[].name] | sort')" '["node1","node2","node3"]'
# One ether from the first development account to the second, with nonce 0 on chain 31337.
transfer=0xf86e8085174876e8008252089470997970c51812dc3a010c7d01b50e0d17dc79c8880de0b6b3a76400008082f4f5a094930b77940e68edc04e0489c260c69d6463100ecdadffec4b99093a5de855aaa01537763ecd924219e8047f7bb428f64e7e2fb6f39a552f9fb1f19cb606ce24bc
rpc node2 eth_sendRawTransaction "\"$transfer\"" >/dev/null
for name in "${members[@]}"; do until_true received "$name"; done
ok "three members form a cluster and execute a transfer"

killed=$(leader)
survivor=node1
[ "$killed" != node1 ] || survivor=node2
runc kill "$killed" KILL
until_true passes "${address[$survivor]}:7331" $(($(height_at "${address[$survivor]}:7331") + 3))
ok "blocks continue without the leader"

for name in da "${members[@]}"; do [ "$name" = "$killed" ] || runc kill "$name" TERM; done
wait
up
until_true received "$killed"
until_true passes "${address[$killed]}:7331" "$(height_at "${address[$survivor]}:7331")"
ok "a second start resumes the chain"
