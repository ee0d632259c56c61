#!/usr/bin/env bash
# Runs the compose file with Docker Compose, on a Podman service that has its own storage and network. Reports a skip
# if Podman is not installed.
set -euo pipefail
# shellcheck source=tests/packages/lib.sh
. "$(dirname "$0")/lib.sh"

if ! command -v podman >/dev/null; then
    echo "BATON-SKIP compose podman Podman is not installed" | tee -a "${BATON_SKIPS:-/dev/null}"
    exit 0
fi
need /usr/sbin/runc:runc /usr/sbin/iptables:iptables /usr/lib/podman/netavark:netavark /usr/lib/podman/aardvark-dns:aardvark-dns
program=$cache/compose/bin/docker-compose
[ -x "$program" ] || micromamba create --yes --quiet --prefix "$cache/compose" --override-channels --channel conda-forge docker-compose
isolate

# Podman must neither see this machine's containers nor use its systemd.
mkdir -p /var/lib/containers
for directory in /run /var/lib/containers /dev/shm; do mount -t tmpfs tmpfs $directory; done
export CONTAINERS_CONF=$work/containers.conf CONTAINERS_STORAGE_CONF=$work/storage.conf DOCKER_HOST=unix://$work/podman.sock
export DOCKER_CONFIG=$work/docker PATH=$PATH:/usr/sbin
unset BATON_IMAGE OWNER
# `podman pull` fails without this file.
mkdir docker
echo "{}" >docker/config.json
cat >containers.conf <<END
[containers]
# Podman's own limits are above those that an unprivileged root may set.
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
log_driver = "k8s-file"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
[network]
network_backend = "netavark"
END
cat >storage.conf <<END
[storage]
driver = "vfs"
graphroot = "$work/storage"
runroot = "/run/containers"
END

compose() { timeout 300 "$program" --file "$packages/compose.yaml" "$@" </dev/null; }
collect_logs() { compose logs --tail 10 >&2; }
remove_containers() { podman rm --all --force --time 0 >removal.log 2>&1; }
# Podman leaves the schedule of health checks to systemd's timers.
run_health_checks() {
    local container
    while sleep 2; do
        for container in $(podman ps --quiet --filter health=starting); do podman healthcheck run "$container" || true; done
    done
}

# `podman load` would drop the health check.
podman pull --quiet "docker-archive:$(image_of "$host_arch")" >load.log
podman system service --time 0 "$DOCKER_HOST" >podman.log 2>&1 &
run_health_checks >health.log 2>&1 &
until_true curl -fsS --unix-socket podman.sock http://localhost/_ping
equal "the compose file's image" "$(compose config --images | sort -u)" "baton:$version"

members=(node1 node2 node3)
declare -A wallet=([node1]=127.0.0.1:8545 [node2]=127.0.0.1:8546 [node3]=127.0.0.1:8547)
declare -A page=([node1]=127.0.0.1:7331 [node2]=127.0.0.1:7332 [node3]=127.0.0.1:7333)
up() {
    compose up --detach >>compose.log 2>&1
    for name in "${members[@]}"; do
        until_true podman healthcheck run "baton-$name-1"
        compose exec -T "$name" baton cluster wait --caught-up >>wait.log
    done
}
leader() { compose exec -T node1 baton cluster status | awk '$1 == "leader" { print $2 }'; }
rpc() { # member, method, parameters
    curl -fsS -H 'content-type: application/json' "http://${wallet[$1]}" \
        -d "{\"jsonrpc\": \"2.0\", \"id\": 1, \"method\": \"$2\", \"params\": [$3]}" | jq -er .result
}
received() { [ "$(rpc "$1" eth_getBalance '"0x70997970C51812dc3A010C7d01b50e0d17dc79C8", "latest"')" = 0x21e27c1806e59a40000 ]; } # member

up
equal "voters" "$(curl -fsS "http://${page[node1]}/raft/node" | jq -c '[.voters[].name] | sort')" '["node1","node2","node3"]'
# One ether from the first development account to the second, which has 10 000, with nonce 0 on chain 31337.
transfer=0xf86e8085174876e8008252089470997970c51812dc3a010c7d01b50e0d17dc79c8880de0b6b3a76400008082f4f5a094930b77940e68edc04e0489c260c69d6463100ecdadffec4b99093a5de855aaa01537763ecd924219e8047f7bb428f64e7e2fb6f39a552f9fb1f19cb606ce24bc
rpc node2 eth_sendRawTransaction "\"$transfer\"" >/dev/null
for name in "${members[@]}"; do until_true received "$name"; done
ok "three members form a cluster and execute a transfer"

killed=$(leader)
survivor=node1
[ "$killed" != node1 ] || survivor=node2
# Unlike a crash, this keeps the restart policy from bringing the member back.
compose stop --timeout 0 "$killed" >>compose.log 2>&1
until_true passes "${page[$survivor]}" $(($(height_at "${page[$survivor]}") + 3))
ok "blocks continue without the leader"

compose down >>compose.log 2>&1
up
until_true received "$killed"
until_true passes "${page[$killed]}" "$(height_at "${page[$survivor]}")"
ok "a second start resumes the chain"
