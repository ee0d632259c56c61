#!/bin/sh
# Reaches one host of the plan that wrote this directory, over SSH. `baton cluster run` decides what to do there.
# shellcheck disable=SC2016  # the host's shell expands the scripts in single quotes
set -eu
umask 077

usage() {
    cat >&2 <<'END'
usage: sh host.sh HOST VERB
  baton COMMAND…                     run `baton` with the node's user, home, passphrase and /etc/baton.env
  run SCRIPT                         run a shell command as root, also on a balancer
  state                              print running, starting, stopped, or empty if there is no store either
  socket                             print open or closed, for the node's admin socket
  unused                             succeed if the home waits to join a cluster, and has never been in one
  vacate                             stop the node of such a home, and remove the home
  install [FLAG…]                    copy the program and the host's directory, and run its install.sh
  preview                            the same up to the first change, for `--dry-run`
  move                               stop the node, and install with --move
  restore URL [NAME=VALUE…]          install from an archive, with variables that last until the next install
  restore-backup DIR [NAME=VALUE…]   the same from a backup on this machine
  try-restore URL [NAME=VALUE…]      the same into a scratch home, which is removed at once
  drill SCRATCH [FLAG…]              execute the archive with the plan's files, and compare it with the node
  replay                             run `baton replay` with the program, unless the host has it already
  amend                              on a full node: accept the plan's amendments
  restart                            enable the unit, and start or restart it
  serve NAME [--check]               install and reload haproxy, prometheus or alertmanager
  unbalance NAME…                    on a balancer: take these servers out of HAProxy
END
    exit 64
}
[ $# -ge 2 ] || usage
out=$(cd "$(dirname "$0")" && pwd)
host=$1 verb=$2 from=$out/hosts/$1
shift 2
login_of() { NAME=$1 awk -v column="${2:-2}" '$1 "" == ENVIRON["NAME"] "" { print $column; exit }' "$out/logins"; }
user=$(login_of "$host") address=$(login_of "$host" 3)
[ -n "$user" ] || [ -d "$from" ] || { echo "host.sh: the plan has no host $host" >&2; exit 64; }
[ -n "$user" ] || user=$(login_of '*')

# A socket's path has at most 108 bytes, which TMPDIR may exceed.
work=$(mktemp -d "${HOST_SOCKETS:-/tmp}/baton.XXXXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM

# Drops the output of the login shell's own files. If the script has never begun, that output has the cause.
marker='baton: the output begins'
after_marker() {
    greeting=''
    while IFS= read -r text; do
        case $text in *"$marker") exec cat ;; esac
        greeting="$greeting$text "
    done
    [ -z "$greeting$text" ] || printf '%s\n' "$greeting$text" >&2
    exit 255
}
# Prints a script that stops on another node's machine, to which the SSH configuration or DNS may lead. The node key
# identifies a home. A balancer may share a node's machine, and so may the node of another plan until it is wiped.
identity_check() {
    [ -e "$from/home/config/node_key.json" ] || return 0
    echo 'key=/var/lib/baton/config/node_key.json found=""; [ ! -f $key ] || case $(sha256sum <$key) in'
    printf '%.64s*) ;;\n' "$(sha256sum <"$from/home/config/node_key.json")"
    for other in "$out"/hosts/*; do
        case ${other##*/} in *[!A-Za-z0-9._-]*) continue ;; esac
        [ -e "$other/home/config/node_key.json" ] || continue
        printf '%.64s*) found=%s ;;\n' "$(sha256sum <"$other/home/config/node_key.json")" "${other##*/}"
    done
    case $verb in baton | restart) echo '*) found="another node or chain" ;;' ;; esac
    echo 'esac; [ -z "$found" ] || {
        echo "ssh has reached the machine of $found: check the SSH configuration and DNS; nothing was changed" >&2; exit 78; }'
}
identity=$(identity_check)
# Firewalls limit the rate of new connections, so all commands of a run share one. The socket is named after the host:
# ssh's own %C stands for the address, which hosts behind different proxies may share.
socket=${HOST_SOCKETS:-$work}/$(printf '%s\n' "$out" "$user" "$host" | sha256sum | cut -c 1-32)
remote() { # script, arguments
    script="echo $marker; PATH=/usr/local/bin:\$PATH:/usr/sbin:/sbin; $identity
        $1" line='sh -ec'
    shift
    [ "$user" = root ] || line="sudo -n $line"
    for word in "$script" sh "$@"; do line="$line '$(printf '%s' "$word" | sed "s/'/'\\\\''/g")'"; done
    {
        code=0
        # shellcheck disable=SC2029  # the words are quoted above
        ssh -o ConnectTimeout=10 -o ServerAliveInterval=10 -o RequestTTY=no -o ControlMaster=auto -o ControlPersist=60 \
            -o "ControlPath=$socket" "$user@${address:-$host}" "$line" || code=$?
        echo $code >"$work/code"
    } | (after_marker) || return
    read -r code <"$work/code"
    return "$code"
}

# Functions for the scripts that run the program.
node_functions=$(sed '/^ *#/d' "$out/environment.sh")'
    cd /; home=/var/lib/baton; baton=$(command -v baton || echo baton)
    node() {
        id baton >/dev/null 2>&1 || { echo "no node is installed on this host: run launch.sh or replace.sh" >&2; return 1; }
        with_environment setpriv --reuid baton --regid baton --init-groups /usr/bin/env BATON_HOME=$home "$@"
    }
    has_no_log() { node "$baton" store inspect | tr -d " \n" | grep -q "\"tip\":{\"height\":0,.*\"applied\":null,"; }
    is_unused() {
        [ -e $home/data/member ] && [ ! -e $home/data/restored ] && grep -q "^  join: ..[^]]" $home/config/evnode.yaml &&
            { [ ! -e $home/config/guard ] || node "$baton" keys guard | grep -q ": fresh,"; } &&
            { node "$baton" cluster status --json | grep -q "\"cluster\": *null" || has_no_log; }
    }
'

# `inputs` prints a hash of everything that a node reads only at its start, and `restart` stores it. The settings that
# form the cluster have no effect after the first start.
inputs_function='
    started=/var/lib/baton.started
    inputs() (
        cd /var/lib/baton/config || exit 0
        for file in "$(command -v baton)" /etc/systemd/system/baton*.service /etc/systemd/system/baton*.service.d/* \
            /etc/baton*.env /etc/baton*.passphrase *genesis.json signer.json keys/*/signer.json keys/*/signer.yaml ../keys/*; do
            if [ -f "$file" ]; then sha256sum "$file"; fi
        done
        sed -E "/^ *#/d; /^raft:/,/^[a-z]/{/^  (peers|join):/d}" evnode.yaml | sha256sum
    )
'

compare_programs() {
    program=${HOST_PROGRAM:-$(command -v baton)}
    sum=$(sha256sum <"$program")
    there=$(remote 'if path=$(command -v baton); then sha256sum <"$path"; fi' </dev/null)
}
# Copies the program to $staged, unless the host has it. The checksum also detects a transfer that was cut off.
staged=''
stage_program() {
    compare_programs
    [ "$sum" != "$there" ] || return 0
    staged=$(remote '
        find /usr/local/bin -maxdepth 1 -name ".baton.*" -mtime +0 -delete
        new=$(mktemp /usr/local/bin/.baton.XXXXXXXX); trap "rm -f $new" EXIT
        cat >$new; [ "$(sha256sum <$new)" = "$1" ]; chmod 755 $new; $new version >/dev/null
        sync $new; trap - EXIT; echo $new' "$sum" <"$program")
}

# Runs a script with the host's directory in $d. An interrupted run may still hold the lock.
with_directory() { # script, flags of install.sh
    body=$1
    shift
    if [ -e "$work/restore.env" ]; then tar -cf - -C "$from" . -C "$work" restore.env; else tar -cf - -C "$from" .; fi 2>"$work/tar" |
        remote '
            umask 077; exec 9>/run/baton-install.lock; flock 9
            d=/run/baton-install trial=/var/lib/baton.drill; rm -rf $d $trial; mkdir $d
            trap "rm -rf $d $trial $1" EXIT; trap "exit 1" HUP PIPE TERM; shift; tar -C $d -xof -
            briefly() {
                if said=$("$@" 2>&1); then
                    printf "%s\n" "$said" | grep -i "^warn" | grep -v "is not reachable" || true
                else
                    code=$?; printf "%s\n" "$said" | sed "/^ok /d" >&2; exit $code
                fi
            }
            '"$body" "$staged" "$@" ${staged:+--program "$staged"} ${HOST_OVERWRITE:+--overwrite} \
            ${HOST_ALLOW_FAILURES:+--allow-failures}
    cat "$work/tar" >&2
}
install_with() { # flags of install.sh
    # From now on, the plan's chain may have blocks.
    rm -f "$out/chain/draft"
    stage_program
    with_directory 'briefly sh $d/install.sh "$@"' "$@"
}

case $verb in
    baton)
        remote "$node_functions"'
            [ -e /etc/baton.passphrase ] || { node "$baton" "$@"; exit; }
            if [ "${1:-}" = doctor ]; then set -- "$@" --signer.passphrase_file -; fi
            node BATON_SIGNER_PASSPHRASE_FILE=- "$baton" "$@" </etc/baton.passphrase' "$@" </dev/null
        ;;
    amend) remote "$node_functions"' node "$baton" chain accept -' <"$out/chain/config/amendments.json" ;;
    run) [ $# -ge 1 ] || usage; remote "$*" ;;
    state)
        remote 'case $(systemctl is-active baton) in
            active) echo running ;;
            *activating) echo starting ;;
            *) if [ -e /var/lib/baton/data/baton ]; then echo stopped; else echo empty; fi ;;
        esac'
        ;;
    socket) remote 'if [ -S /var/lib/baton/admin.sock ]; then echo open; else echo closed; fi' </dev/null ;;
    unused) remote "$node_functions is_unused" </dev/null ;;
    vacate)
        # The unit makes a home on a wiped disk. Its node may join a cluster until it has stopped.
        remote "$node_functions"'
            cmp -s - $home/config/genesis.json && is_unused 2>/dev/null || exit 0
            systemctl stop baton
            has_no_log || { systemctl start baton; echo "this host has just joined a running cluster" >&2; exit 64; }
            rm -rf /etc/baton.host $home/config $home/data $home/plan.revision' <"$from/home/config/genesis.json"
        ;;
    install) install_with "$@" ;;
    move)
        stage_program
        with_directory 'systemctl stop baton; briefly sh $d/install.sh "$@"' --move
        ;;
    preview)
        compare_programs
        with_directory 'sh $d/install.sh "$@"' --check
        remote "$inputs_function"'
            if [ -e $started ] && [ "$(systemctl is-active baton)" = active ] && inputs | cmp -s - $started; then echo settled; fi' </dev/null
        [ "$sum" = "$there" ] || printf 'change ~ program: SHA-256 %.12s -> %.12s\n' "${there:-none}" "$sum"
        ;;
    restore | restore-backup | try-restore)
        [ $# -ge 1 ] || usage
        source=$1 copy=/var/backups/baton-restore
        shift
        # The variables may be secrets, and sudo logs arguments.
        for pair; do
            printf '%s="%s"\n' "${pair%%=*}" "$(printf '%s' "${pair#*=}" | sed 's/[\\"$`]/\\&/g')"
        done >"$work/restore.env"
        if [ "$verb" = try-restore ]; then
            stage_program
            with_directory 'briefly sh $d/install.sh --home $trial "$@"' --restore "$source" --drill
            exit
        fi
        if [ "$verb" = restore-backup ]; then
            tar -C "$source" -cf - . | remote 'umask 077; rm -rf "$1"; mkdir -p "$1"; tar -C "$1" -xof -' $copy
            source=$copy
        fi
        install_with --restore "$source" --others-are-gone
        remote 'rm -rf "$1"' $copy
        ;;
    drill)
        stage_program
        tar -C "$from/home" --exclude 'signer.*' --exclude keys --exclude tls --exclude node_key.json -cf - . |
            remote "$node_functions"'
                d=$(mktemp -d /run/baton-drill.XXXXXXXX) baton=${1:-$baton}
                trap "rm -rf $d $1" EXIT; trap "exit 1" HUP PIPE TERM; shift
                tar -C $d -xof -; chown -R baton: $d
                node "$baton" backup drill --planned $d "$@"' "$staged" "$@"
        ;;
    replay)
        stage_program
        [ -n "$staged" ] || { echo "$host has this program already"; exit; }
        remote "$node_functions"'
            trap "rm -f $1" EXIT; trap "exit 1" HUP PIPE TERM
            node "$1" replay' "$staged" </dev/null
        ;;
    restart)
        remote "$inputs_function"'
            rm -f $started; found=$(inputs); systemctl enable baton
            systemctl restart baton || { journalctl -q -t baton -n 1 -o cat >&2 2>/dev/null; exit 1; }
            if grep -qs "^# Written by .baton cluster plan" /etc/systemd/system/baton-force.service; then
                systemctl enable baton-force; systemctl restart baton-force
            fi
            umask 077; echo "$found" >$started'
        ;;
    serve)
        case ${1:-} in
            haproxy)
                files=haproxy.cfg
                if [ -e "$out/stored-plan.certificate.pem" ]; then files="$files stored-plan.certificate.pem"; fi
                ;;
            prometheus) files='prometheus.yml alerts.yml' ;;
            alertmanager) files=alertmanager.yml ;;
            *) usage ;;
        esac
        # shellcheck disable=SC2086  # a list of names
        tar -C "$out" -cf "$work/files" service.sh $files
        remote '
            umask 077; exec 9>/run/baton-install.lock; flock 9
            d=$(mktemp -d /run/baton-service.XXXXXXXX); trap "rm -rf $d" EXIT; trap "exit 1" HUP PIPE TERM
            tar -C $d -xof -; sh $d/service.sh "$@" 9>&-' "$@" ${HOST_OVERWRITE:+--overwrite} <"$work/files"
        ;;
    # The file keeps the operator's own changes, such as TLS. A reload would leave open sockets with the thief.
    unbalance)
        remote '
            file=/etc/haproxy/haproxy.cfg due=/run/baton-unbalance
            cp -p $file $file.new; trap "rm -f $file.new" EXIT
            NAMES=" $* " awk "\$1 == \"server\" && index(ENVIRON[\"NAMES\"], \" \" tolower(\$2) \" \") { \$0 = \"# stolen:\" \$0 } 1" $file >$file.new
            for name; do printf " server %s \n" "$name"; done | grep -qiFf - $file.new ||
                { echo "$file has no server named $*" >&2; exit 78; }
            if ! cmp -s $file $file.new; then haproxy -c -f $file.new >&2; touch $due; mv $file.new $file; fi
            if [ -e $due ]; then systemctl restart haproxy; rm $due; fi
            echo "HAProxy runs without $*"' "$@" </dev/null
        ;;
    *) usage ;;
esac
