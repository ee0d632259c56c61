#!/usr/bin/env bash
# Installs the .deb in a new, minimal Debian that has no Rust, booted with systemd under runc. It times the way to a
# mined transfer, runs the service, and upgrades, removes and purges the package. Then it installs a host of a plan.
set -euo pipefail
# shellcheck source=tests/packages/lib.sh
. "$(dirname "$0")/lib.sh"

need /usr/sbin/runc:runc debootstrap:debootstrap
debian=$cache/debian-$suite
if [ ! -e "$debian.complete" ]; then
    rm -rf "$debian"
    debootstrap --variant=minbase --include=systemd "$suite" "$debian" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"} >/dev/null
    touch "$debian.complete"
fi
isolate

cp -a "$debian" system
cp "$(deb_of "$host_arch")" system/root/baton.deb
# The next release, as far as dpkg can tell.
dpkg-deb --raw-extract system/root/baton.deb next
sed -i 's/^Version: .*/&+next/' next/DEBIAN/control
dpkg-deb --build -Znone next system/root/next.deb >/dev/null

bundle system "$work/system" '.root.readonly = false
    | grant(["CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "SETGID", "SETUID", "SETPCAP", "SYS_ADMIN", "SYS_CHROOT", "MKNOD"])
    | .process += {args: ["/lib/systemd/systemd"], noNewPrivileges: false, env: ["container=runc", "HOME=/root", "PATH=/usr/sbin:/usr/bin"]}
    | .mounts += [{destination: "/run", type: "tmpfs", source: "tmpfs"}, {destination: "/sys/fs/cgroup", type: "cgroup", source: "cgroup"}]
    | .linux.namespaces += [{type: "cgroup"}]'
run_container system >system.log 2>&1 &
on() { inside system "$@"; }
shell() { on sh -ec "$1"; }
until_true on systemctl is-active multi-user.target
collect_logs() { on journalctl --unit baton >journal.log; }
# systemd does this itself, except in a container. Credentials need it.
on mount --make-rshared /
shell '! command -v cargo rustc cc' || die "the system has a compiler"

start=$SECONDS
on apt-get install --yes --no-install-recommends /root/baton.deb >apt.log 2>&1
devnet_mines_a_transfer 3 on baton
took=$((mined - start))
((took < 60)) || die "$took s from the installation to a mined transfer"
ok "$took s from the installation to a mined transfer"

equal "the home" "$(on stat -c '%U %a' /var/lib/baton)" "baton 700"
equal "the service" "$(on systemctl is-enabled baton) $(on systemctl is-active baton)" "disabled inactive"
on ls /usr/share/man/man1/baton{,-cluster-plan}.1.gz /usr/share/bash-completion/completions/baton >/dev/null

# Checks that a start fails with an exit code, and that systemd schedules no restart.
stays_failed() { # exit code, text in the journal
    ! on systemctl start baton 2>>start.log || die "the service started"
    equal "the service" "$(property SubState) $(property ExecMainStatus)" "failed $1"
    until_true shell "journalctl --identifier baton --identifier systemd | grep -F '$2'"
}
property() { on systemctl show --value --property "$1" baton; }
stays_failed 78 'baton init'

# The commands of docs/operate/single-node.md.
on baton da --listen 127.0.0.1:26658 >da.log 2>&1 &
until_true curl -s http://127.0.0.1:26658
shell 'head -c 32 /dev/urandom | base64 | install -m 600 /dev/stdin /etc/baton.passphrase
    runuser -u baton -- baton init --home /var/lib/baton --chain_id my-chain --signer.passphrase_file - \
        --da.address http://127.0.0.1:26658 --da.namespace my-chain </etc/baton.passphrase
    echo BATON_LOG_FORMAT=json >>/etc/baton.env
    systemctl enable --now baton' >init.log 2>&1
curl -fsS --data 'key=value' 'http://127.0.0.1:9090/tx?wait=executed' >/dev/null
continues() {
    until_true passes 127.0.0.1:7331 "$(height_at 127.0.0.1:7331)"
    equal "the stored value" "$(curl -fsS 'http://127.0.0.1:9090/kv?key=key')" value
}
continues
ok "the service produces blocks"

shell 'systemctl stop baton && mv /etc/baton.passphrase /root'
stays_failed 78 /etc/baton.passphrase
shell 'mv /root/baton.passphrase /etc && chmod -x /usr/bin/baton'
stays_failed 203 203/EXEC
shell 'chmod +x /usr/bin/baton && systemctl start baton'
ok "without home, passphrase or program, the service fails once"

pid=$(property MainPID)
on apt-get install --yes --no-install-recommends /root/next.deb >>apt.log 2>&1
equal "the node's process after the upgrade" "$(property MainPID)" "$pid"
grep -q ^BATON_LOG_FORMAT system/etc/baton.env || die "the upgrade replaced /etc/baton.env"
on systemctl restart baton
continues
ok "an upgrade keeps the chain and the settings, and restarts nothing"

on apt-get remove --yes baton >>apt.log 2>&1
equal "the service after the removal" "$(on systemctl is-active baton)" inactive
contents() { (cd system && find var/lib/baton etc/baton.passphrase -type f -printf '%U %m ' -exec sha256sum {} \;); }
before=$(contents)
[[ $before == *config/guard* && $before == *config/signer.json* ]] || die "the removal deleted the guard or the key"
on apt-get purge --yes baton >>apt.log 2>&1
equal "the home after the purge" "$(contents)" "$before"
shell 'apt-get install --yes --no-install-recommends /root/baton.deb && systemctl enable --now baton' >>apt.log 2>&1
continues
ok "removal and purge keep the chain, the key and the guard"

shell 'systemctl disable --now baton && rm -r /etc/baton.passphrase /var/lib/baton/*' 2>>apt.log
cat >system/root/cluster.yaml <<END
chain: { id: planned }
repair_after: 10m
da: { address: "http://127.0.0.1:26658", namespace: planned }
hosts: { node1: 127.0.0.1, node2: 127.0.0.2, node3: { address: 127.0.0.3, role: witness } }
END
shell 'cd /root && baton cluster plan cluster.yaml && sh cluster/hosts/node1/install.sh --new-chain
    systemctl enable --now baton' >plan.log 2>&1
equal "the planned node" "$(curl -fsS http://127.0.0.1:7331/raft/node | jq -r .node_id)" node1
shell 'rm -r /var/lib/baton/* && systemctl kill --signal KILL baton'
until_true test -e system/var/lib/baton/data/baton
until_true curl -fsS http://127.0.0.1:7331/raft/node
ok "with repair_after, the service makes a home on an empty disk"
on apt-get remove --yes baton >>apt.log 2>&1
equal "the planned service after the removal" "$(on systemctl is-active baton)" inactive
ok "install.sh of a plan uses the package's program"

unit=system/etc/systemd/system/baton.service
cp $unit planned.service
on apt-get purge --yes baton >>apt.log 2>&1
equal "the units after the purge" "$(find system/etc/systemd -name 'baton*')$(property LoadState)" not-found
on apt-get install --yes --no-install-recommends /root/next.deb >>apt.log 2>&1
for edit in 1d 's|/usr/bin/baton|/usr/local/bin/baton|'; do
    sed "$edit" planned.service >$unit
    on /var/lib/dpkg/info/baton.postrm purge >>apt.log
    [ -e $unit ] || die "the purge removed a unit that is not the package's"
done
ok "a purge removes a plan's unit, and no other"

shell 'rm -r /etc/baton.passphrase /var/lib/baton/* && sh /root/cluster/hosts/node3/install.sh --new-chain
    rm /etc/systemd/system/baton.service && systemctl daemon-reload && systemctl start baton' >plan.log 2>&1
equal "the witness" "$(curl -fsS http://127.0.0.3:7331/raft/node | jq -r .node_id)" node3
ok "the package's unit runs a witness without a passphrase file"
