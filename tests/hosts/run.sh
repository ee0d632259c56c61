#!/usr/bin/env bash
# Runs the `sh` blocks of a guide as an operator would, against hosts that are namespaces of this machine.
#
#   run.sh GUIDE PROGRAM DIRECTORY [SECTION]    stops before the heading that begins with "## SECTION"
#
# It must run as root in new network, mount and PID namespaces, so that the guide's addresses, paths and users never
# touch the machine, and every process ends with the script. Each host has its own address, /etc, /run, /var and
# /usr/local/bin. `ssh`, `scp`, `systemctl` and `systemd-run` are the stand-ins in this directory. A `yaml` block is saved
# as cluster.yaml.
#
# Hooks in DIRECTORY: HOST.env is added to the environment of that host's node. `before.sh` and `after.sh` are sourced
# around the guide. With `language=bash` in `before.sh`, the `bash` blocks run in place of the `sh` blocks. If the file
# `real` exists, the hosts run systemd and OpenSSH: see machines.sh.
set -euo pipefail
[ $$ = 1 ] || { echo "run.sh: this is not a new PID namespace" >&2; exit 64; }
here=$(cd "$(dirname "$0")" && pwd)
guide=$1 program=$2 last=${4:-}
export STAGE=$3
declare -A hosts=([node1]=1 [node2]=2 [node3]=3 [node4]=4 [node5]=5 [node6]=6 [node7]=7 [full1]=9 [front]=10)

show_logs() { tail -n 25 "$STAGE"/*.log >&2 || true; }
clean_up() { :; }
trap '(($? == 0)) || show_logs; clean_up' EXIT

until_true() { # command...
    local - deadline=$((SECONDS + 180))
    set +x
    until "$@"; do
        ((SECONDS < deadline)) || { echo "waited three minutes for: $*" >&2; return 1; }
        sleep 0.1
    done
}

# Makes the program available as DIRECTORY/program. A test build may link conda-forge's RocksDB and C++ library in
# the cache, which the node's user cannot reach.
place_program() { # directory
    local rocksdb libraries
    if rocksdb=$(ldd "$program" 2>/dev/null | grep -o '/[^ ]*/lib/librocksdb\.so'); then
        libraries=${rocksdb%/*}
        mkdir -m 755 "$1/lib"
        mount --bind "$libraries" "$1/lib"
        "$libraries/../bin/patchelf" --replace-needed "$rocksdb" "$1/lib/librocksdb.so" \
            --replace-needed "$libraries/libstdc++.so" "$1/lib/libstdc++.so" --output "$1/program" "$program"
        chmod 755 "$1/program"
    else
        touch "$1/program"
        mount --bind "$program" "$1/program"
    fi
}

# The operator's `baton` only calls the program, so that copying it to the hosts is cheap.
chmod 755 "$STAGE"
mkdir -m 755 "$STAGE/bin" "$STAGE/operator" "$STAGE/operator/bin"
place_program "$STAGE"
printf '#!/bin/sh\nexec %s/program "$@"\n' "$STAGE" | install /dev/stdin "$STAGE/operator/bin/baton"
install "$here"/{ssh,scp,systemctl,systemd-run} "$STAGE/bin"
export HOST_PATH=$STAGE/bin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH
export PATH=$STAGE/operator/bin:$HOST_PATH

ip link set lo up
ip link add br0 type bridge
ip address add 10.0.0.100/24 dev br0
ip link set br0 up

make_host() { # name
    local root=$STAGE/$1 name pid
    mkdir -m 755 "$root" "$root"/{etc,run,var,bin,root}
    mkdir -p "$root"/{etc/{systemd/system,haproxy,prometheus},run/systemd/system,var/{lib,backups}}
    for name in alternatives ld.so.cache login.defs; do
        if [ -e "/etc/$name" ]; then cp -a "/etc/$name" "$root/etc"; fi
    done
    printf '%s\n' root:x:0:0::/root:/bin/sh haproxy:x:99:99::/:/bin/false >"$root/etc/passwd"
    printf '%s\n' root:x:0: haproxy:x:99: >"$root/etc/group"
    unshare --net --mount sleep infinity &
    pid=$!
    until_true grep -qx sleep "/proc/$pid/comm"
    echo "$pid" >"$root/pid"
    ip link add "$1" type veth peer name eth0 netns "$pid"
    ip link set "$1" master br0 up
    nsenter --target "$pid" --net --mount sh -ec "
        ip link set lo up; ip link set eth0 up; ip address add 10.0.0.${hosts[$1]}/24 dev eth0
        mount --bind $root/bin /usr/local/bin; mount --bind $root/run /run
        mount --bind $root/var /var; mount --bind $root/etc /etc"
}
# Runs a command as root on a host.
console() { "$STAGE/bin/ssh" "root@$1" "${@:2}"; }
# Kills the nodes of these hosts at the same moment, and erases their files.
lose() { # hosts
    local host unit pids=()
    for host; do
        unit=$STAGE/$host/run/units/baton
        if touch "$unit/stopping" 2>/dev/null; then pids+=("$(cat "$unit/pid")"); fi
    done
    kill -KILL "${pids[@]}" 2>/dev/null || true
    for host; do console "$host" 'systemctl stop baton; rm -rf /var/lib/baton /etc/baton.passphrase /etc/baton.host /usr/local/bin/baton'; done
}
umask 022
# shellcheck source=/dev/null
if [ -e "$STAGE/real" ]; then . "$here/machines.sh"; fi
for name in "${!hosts[@]}"; do
    if grep -qw "$name" "$guide"; then make_host "$name"; fi
done

cd "$STAGE/operator"
export DA=http://10.0.0.100:26658 OWNER=0x5d5c99EdF529335160FF180fA141Dd4967fc00D2
baton da --listen "${DA#http://}" >"$STAGE/da.log" 2>&1 &
until_true curl -s -o /dev/null "$DA"

# Called at each heading of the guide.
section() { :; }
language="sh"
# shellcheck source=/dev/null
if [ -e "$STAGE/before.sh" ]; then . "$STAGE/before.sh"; fi

# A command that fails in the middle of an `&&` list does not end a script, so the status of each block is checked.
awk -v last="$last" -v language="$language" '
    /^```$/ { print (kind == "yaml" ? "END_OF_PLAN" : kind == language ? "(($? == 0)) || exit 1" : ""); kind = ""; next }
    kind == language || kind == "yaml" { print; next }
    /^```/ { kind = substr($0, 4); if (kind == "yaml") print "cat >cluster.yaml <<\"END_OF_PLAN\""; next }
    /^## / { if (last != "" && index($0, "## " last) == 1) exit; print "section \"" substr($0, 4) "\"" }
' "$guide" >"$STAGE/guide.sh"
set -x
# shellcheck source=/dev/null
. "$STAGE/guide.sh"
# shellcheck source=/dev/null
if [ -e "$STAGE/after.sh" ]; then . "$STAGE/after.sh"; fi
