# shellcheck shell=bash disable=SC2154  # run.sh sets $hosts and $here
# Replaces the stand-ins of run.sh by hosts that boot systemd and OpenSSH. As on a cloud image, root cannot log in, the user
# `admin` has sudo, and a login prints a greeting. Users, keys and units exist only below $STAGE.

export SSH_USER=admin
rm "$STAGE"/bin/{ssh,scp,systemctl,systemd-run}
# The unit's sandbox hides /tmp.
mount -t tmpfs -o mode=755 tmpfs /usr/local/sbin
place_program /usr/local/sbin
sed -i "s|$STAGE/program|/usr/local/sbin/program|" "$STAGE/operator/bin/baton"

mkdir "$STAGE/ssh" "$STAGE/cgroup"
for name in host operator; do ssh-keygen -q -t ed25519 -N '' -f "$STAGE/ssh/$name"; done
echo "10.0.0.* $(cat "$STAGE/ssh/host.pub")" >"$STAGE/ssh/known"
{
    printf '%s\n' "IdentityFile $STAGE/ssh/operator" "UserKnownHostsFile $STAGE/ssh/known" 'IdentityAgent none' \
        'BatchMode yes' 'KexAlgorithms curve25519-sha256'
    for name in "${!hosts[@]}"; do printf 'Host %s\nHostName 10.0.0.%s\n' "$name" "${hosts[$name]}"; done
} >"$STAGE/ssh/config"
printf '#!/bin/sh\nexec /usr/bin/ssh -F %s/ssh/config "$@"\n' "$STAGE" | install /dev/stdin "$STAGE/bin/ssh"

# Each systemd manages a new group below that of this test.
mount -t cgroup2 cgroup2 "$STAGE/cgroup"
groups=$(mktemp -d "$STAGE/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)/baton-test.XXXXXX")
remove_group() { find "$1" -depth -type d -delete 2>/dev/null; }
clean_up() {
    echo 1 >"$groups/cgroup.kill"
    until_true remove_group "$groups"
}
show_logs() {
    local -
    set +x
    for name in "$STAGE"/*/var/log/journal; do journalctl -q -D "$name" -n 15 -t baton -t systemd >&2 || true; done
    tail -n 25 "$STAGE"/*.log >&2 || true
}

console() { nsenter --target "$(cat "$STAGE/$1/pid")" --all env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin bash -c "${*:2}"; }
connections() { console "$1" 'cat /var/log/sshd' | grep -c '^Accepted' || true; }

write_system() { # name
    local root=$STAGE/$1 units=$STAGE/$1/etc/systemd/system name
    mkdir -p "$units" "$root"/{bin,home/admin/.ssh,etc/{haproxy,pam.d,ssh},var/{lib,backups,tmp,log/journal}}
    cp -a /etc/{alternatives,ld.so.cache,login.defs,os-release} "$root/etc"
    printf '%s\n' root:x:0:0::/root:/bin/sh {haproxy:x:99:99,sshd:x:98:98}::/:/bin/false 'admin:*:1000:1000::/home/admin:/bin/bash' >"$root/etc/passwd"
    printf '%s\n' root:x:0: haproxy:x:99: admin:x:1000: >"$root/etc/group"
    echo "127.0.0.1 localhost $1" >"$root/etc/hosts"
    tr -d - </proc/sys/kernel/random/uuid >"$root/etc/machine-id"
    printf '%s\n' 'Defaults use_pty' 'admin ALL=(ALL) NOPASSWD: ALL' >"$root/etc/sudoers"
    printf '%s required pam_permit.so\n' auth account session >"$root/etc/pam.d/other"
    echo 'echo Welcome' >"$root/home/admin/.bashrc"
    cp "$STAGE/ssh/operator.pub" "$root/home/admin/.ssh/authorized_keys"
    cp "$STAGE/ssh/host" "$root/etc/ssh"
    printf '%s\n' 'HostKey /etc/ssh/host' 'PermitRootLogin no' 'AuthenticationMethods publickey' >"$root/etc/ssh/sshd_config"
    printf '%s\n' '[Journal]' ReadKMsg=no Audit= SystemMaxUse=64M >"$root/etc/systemd/journald.conf"
    # The distribution's other units would configure the kernel, which is not the test's own.
    cp /lib/systemd/system/{systemd-journald.{service,socket},haproxy.service} "$units"
    sed -i '/^Sockets=/d; /^BindReadOnlyPaths=/d' "$units"/*.service
    for name in sysinit basic; do echo '[Unit]' >"$units/$name.target"; done
    printf '%s\n' '[Unit]' 'Wants=systemd-journald.service sshd.service' >"$units/multi-user.target"
    printf '%s\n' '[Service]' RuntimeDirectory=sshd 'ExecStart=/usr/sbin/sshd -D -E /var/log/sshd' >"$units/sshd.service"
}

make_host() { # name
    local - root=$STAGE/$1 parent pid
    set +x
    write_system "$1"
    mkdir "$groups/$1"
    (echo 0 >"$groups/$1/cgroup.procs" && exec unshare --net --mount --uts --ipc --cgroup --pid --fork --mount-proc \
        sh "$here/boot.sh" "$1") </dev/null >>"$STAGE/$1-boot.log" 2>&1 &
    parent=$!
    disown
    until_true grep -qs listening "$root/var/log/sshd"
    pid=$(pgrep -P $parent)
    echo "$pid" >"$root/pid"
    ip link add "$1.$pid" type veth peer name eth0 address "02:00:00:00:00:${hosts[$1]}" netns "$pid"
    ip link set "$1.$pid" master br0 up
    console "$1" "systemctl start systemd-journald; journalctl --flush
        ip link set lo up; ip link set eth0 up; ip address add 10.0.0.${hosts[$1]}/24 dev eth0"
}

# Cuts the power of these machines at the same moment, and boots empty ones with their names and /etc/baton.env.
lose() { # hosts
    local host variables
    for host; do echo 1 >"$groups/$host/cgroup.kill"; done
    for host; do
        until_true remove_group "$groups/$host"
        ip link delete "$host.$(cat "$STAGE/$host/pid")" 2>/dev/null || true
        variables=$(cat "$STAGE/$host/etc/baton.env" 2>/dev/null || true)
        rm -r "${STAGE:?}/$host"
        make_host "$host"
        echo "$variables" >"$STAGE/$host/etc/baton.env"
    done
}
