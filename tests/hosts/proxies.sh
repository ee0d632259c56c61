#!/usr/bin/env bash
# Runs a plan's `host.sh` against real SSH servers that share one address, behind different proxy commands.
# The caller provides private network and mount namespaces.
#
#   proxies.sh DIRECTORY [HOST_SCRIPT]
set -euo pipefail
contrib=$(cd "$(dirname "$0")/../../contrib" && pwd)
cd "$1"
mount -t tmpfs none /run && mkdir /run/sshd /run/sockets
mkdir bin plan
cp "${2:-$contrib/host.sh}" plan/host.sh && cp "$contrib/environment.sh" plan
printf '%s root\n' front '*' >plan/logins
ssh-keygen -q -t ed25519 -N '' -f operator
printf '#!/bin/sh\nexec %s -F %s/config "$@"\n' "$(command -v ssh)" "$PWD" | install /dev/stdin bin/ssh
# Records the unit's commands instead of running them.
printf '#!/bin/sh\necho "$*" >>/var/lib/systemctl\n' | install /dev/stdin bin/systemctl
export PATH=$PWD/bin:$PATH HOST_SOCKETS=/run/sockets
disconnect() { for socket in /run/sockets/*; do ssh -q -S "$socket" -O exit any || true; done; }
trap disconnect EXIT

# Each machine has its own host key and /var/lib.
for machine in n1 n2 foreign; do
    mkdir -p "$machine/baton/config"
    echo "$machine" | tee "$machine/name" >"$machine/baton/config/node_key.json"
    ssh-keygen -q -t ed25519 -N '' -f "$machine.key"
    echo "$machine $(cat "$machine.key.pub")" >>known
    printf '%s\n' "HostKey $PWD/$machine.key" "AuthorizedKeysFile $PWD/operator.pub" 'StrictModes no' \
        'AuthenticationMethods publickey' "SetEnv PATH=$PWD/bin:/usr/bin:/bin" >"$machine.sshd"
done
printf '%s\n' 'HostName 127.0.0.1' "IdentityFile $PWD/operator" "UserKnownHostsFile $PWD/known" 'IdentityAgent none' \
    'BatchMode yes' >config
for route in n1:n1 n2:n2 n3:n1 n4:foreign front:n1; do
    name=${route%:*} machine=${route#*:}
    printf '%s\n' "Host $name" "HostKeyAlias $machine" "ProxyCommand unshare --mount sh -c \
'mount --bind $PWD/$machine /var/lib && exec /usr/sbin/sshd -i -f $PWD/$machine.sshd -E $PWD/$name.log'" >>config
    [ "$name" != front ] || continue
    mkdir -p "plan/hosts/$name/home/config" && echo "$name" >"plan/hosts/$name/home/config/node_key.json"
done

host() { sh plan/host.sh "$@" </dev/null; }
expect() { [ "$1" = "$2" ] || { echo "expected $2, but got $1" >&2; exit 1; }; }
refuses() { # words, arguments
    local code=0
    host "${@:2}" 2>refusal || code=$?
    expect "$code" 78
    grep -F "$1" refusal
}

for name in n1 n2 n1 n2; do expect "$(host $name run cat /var/lib/name)" $name; done
expect "$(cat n1.log n2.log | grep -c '^Accepted')" 2

# The SSH configuration leads n3 to the machine of n1, and n4 to a node of another plan.
refuses 'the machine of n1' n3 run touch /var/lib/touched
refuses 'the machine of n1' n3 restart
refuses 'another node or chain' n4 restart
expect "$(find n1 foreign -name touched -o -name systemctl)" ''
expect "$(host n4 run cat /var/lib/name)" foreign
expect "$(host front run cat /var/lib/name)" n1
host n2 restart
grep -x 'restart baton' n2/systemctl

expect "$(host n2 socket)" closed
ssh-agent -a "$PWD/n2/baton/admin.sock" sh plan/host.sh n2 socket </dev/null | grep -x open
