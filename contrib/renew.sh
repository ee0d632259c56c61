#!/bin/sh
# Renews the certificates of all voters and operators of the running cluster whose plan wrote this directory.
# No node restarts. After an interruption or a failure, run the same command again.
set -eu
umask 077

usage() {
    cat >&2 <<'END'
usage: sh renew.sh PLAN [--authority] [--homes DIR]
  --authority   also replace the certificate authority
  --homes DIR   the homes are DIR/NAME on this machine, instead of behind ssh
END
    exit 64
}
die() { # exit code, message
    echo "renew.sh: $2" >&2
    exit "$1"
}

out=$(cd "$(dirname "$0")" && pwd)
next=$out/ca.next
plan='' authority='' homes=''
while [ $# -gt 0 ]; do
    case $1 in
        --authority) authority=yes ;;
        --homes) [ -n "${2:-}" ] || usage; homes=$2; shift ;;
        -*) usage ;;
        *) [ -z "$plan" ] || usage; plan=$1 ;;
    esac
    shift
done
[ -n "$plan" ] || usage
[ -e "$out/ca/ca.pem" ] || die 78 "run the copy of this script that \`baton cluster plan\` has written"
exec 9>"$out/.renewing"
flock -n 9 || die 75 "another renewal is running"
HOST_SOCKETS=$(mktemp -d /tmp/baton.XXXXXXXX)
export HOST_SOCKETS
trap 'rm -rf "$HOST_SOCKETS"' EXIT

put() { cat "$1" >"$2.new" && sync "$2.new" && mv "$2.new" "$2"; }
# Removes a directory in one step, because the plan takes one that exists as complete.
discard() { rm -rf "$out/.discarded" && mv "$1" "$out/.discarded" && rm -r "$out/.discarded"; }
run_plan() { summary=$(baton cluster plan "$plan" --out "$out" 2>&1) || die $? "$summary"; }

install_on() {
    if [ -n "$homes" ]; then
        sh "$out/hosts/$1/install.sh" --certificates --home "$homes/$1"
    else
        # shellcheck disable=SC2016  # the host's shell expands them
        tar -C "$out/hosts/$1" -cf - install.sh revisions home/config/tls home/config/operators.pem home/config/genesis.json home/config/node_key.json |
            sh "$out/host.sh" "$1" run 'd=$(mktemp -d) && trap "rm -r $d" EXIT && tar -C "$d" -xof - && sh "$d/install.sh" --certificates'
    fi
}
await() {
    if [ -n "$homes" ]; then
        baton cluster wait --caught-up --home "$homes/$1"
    else
        sh "$out/host.sh" "$1" baton cluster wait --caught-up
    fi >/dev/null
}
# A voter that is down must not keep the others from their renewal.
on_voters() {
    failed=''
    for host in $voters; do "$1" "$host" || failed="$failed $host"; done
    [ -z "$failed" ] || die 75 "not finished on$failed: repair that or remove it from the plan, and run this command again"
}

trust() { # file with authorities
    for file in "$out"/hosts/*/home/config/tls/ca.pem "$out"/operators/*/ca.pem; do
        if [ -e "$file" ]; then put "$1" "$file"; fi
    done
    on_voters install_on
}
issue() {
    for directory in "$out"/hosts/*/home/config/tls "$out"/operators/*; do
        if [ -d "$directory" ]; then discard "$directory"; fi
    done
    run_plan
    on_voters install_on
}
# The plan does not manage a signer service, which must take each step with the voters.
await_signer() { # step, instruction
    if [ -e "$next/$1" ] || ! grep -Eqrs '^[^#]*signer_type"?: *"?grpc' "$out/hosts"; then return; fi
    touch "$next/$1"
    die 75 "if the signer service uses this authority, $2; then run this command again"
}
adopt_authority() { put "$next/ca.key" "$out/ca/ca.key" && put "$next/both.pem" "$out/ca/ca.pem"; }

if [ -e "$next/trusted" ]; then adopt_authority; fi
run_plan
echo "$summary" | grep -E '^(new|changed) ' | sed 's/$/  (only certificates are installed now)/'
voters=''
for directory in "$out"/hosts/*; do
    case $summary in *"  $directory  "*) [ ! -d "$directory/home/config/tls" ] || voters="$voters ${directory##*/}" ;; esac
done

if [ -z "$authority" ] && [ ! -e "$next/both.pem" ]; then
    [ -e "$out/ca/ca.key" ] || die 78 "$out/ca/ca.key is missing: put it back, or add --authority"
    rm -rf "$out/.trial"
    trial=$(baton tls node trial --ca "$out/ca" --out "$out/.trial" 2>&1) || die 78 "$trial; add --authority"
    rm -r "$out/.trial"
    issue
else
    if [ ! -e "$next/both.pem" ]; then
        rm -rf "$next"
        baton tls ca --out "$next" >/dev/null 2>&1 || die 1 "cannot create an authority in $next"
        # The first one issues certificates.
        cat "$next/ca.pem" "$out/ca/ca.pem" | put - "$next/both.pem"
    fi
    trust "$next/both.pem"
    echo "all voters trust both authorities"
    await_signer told-to-trust "install $next/both.pem as its ca.pem"
    touch "$next/trusted"
    adopt_authority
    issue
    on_voters await
    await_signer told-to-renew "give it the three files of \`baton tls node --ca $next\`"
    put "$next/ca.pem" "$out/ca/ca.pem"
    trust "$next/ca.pem"
    discard "$next"
    # The voters now get the old authority's fingerprint, and refuse a copy of the plan that has it.
    run_plan
    on_voters install_on
    echo "the old authority is no longer trusted"
fi
on_voters await
echo "renewed:$voters; hand out the directories in $out/operators, and update your copy of $out"
