#!/bin/sh
# Creates a chain's key, genesis and certificates in a directory, once, and stores them in Kubernetes for the chart.
# Run again, it uploads the directory's current keys, genesis files and certificate.
set -eu
umask 077

die() {
    echo "secrets.sh: $2" >&2
    exit "$1"
}
# Shows only errors and warnings: the commands' advice on next steps applies to hosts.
quietly() {
    output=$("$@" 2>&1) || die $? "$output"
    printf '%s\n' "$output" | grep '^warning' >&2 || true
}

[ $# -ge 3 ] || die 64 'usage: sh secrets.sh NAMESPACE RELEASE DIR [FLAGS OF baton init]'
namespace=$1 name=$2 directory=$3
shift 3
config=$directory/config

genesis=$(kubectl get --namespace "$namespace" configmap "$name-chain" --ignore-not-found --output 'jsonpath={.data.genesis\.json}')
if [ -e "$config/genesis.json" ]; then
    [ -z "$genesis" ] || [ "$genesis" = "$(cat "$config/genesis.json")" ] ||
        die 78 "configmap/$name-chain has another genesis.json than $directory: nothing was changed"
    echo "keeping the chain in $directory${1:+; the flags are ignored}" >&2
else
    existing=$(kubectl get --namespace "$namespace" secret "$name-key" --ignore-not-found --output name)
    [ -z "$existing" ] || die 78 "$existing holds a key, but $directory has no chain: name the directory of the first run"
    [ -z "$genesis" ] || die 78 "configmap/$name-chain holds a chain, but $directory has none: name the directory of the first run"
    [ $# -gt 0 ] || die 64 "$directory has no chain: to create one, add flags such as --chain_id my-chain"
    # A refused flag leaves no new directory behind. Nothing in it has been uploaded yet.
    mkdir -p "$(dirname "$directory")"
    if [ ! -d "$directory" ]; then
        mkdir "$directory"
        trap 'rm -r "$directory"' EXIT
    fi
    [ -e "$directory/passphrase" ] || head -c 32 /dev/urandom | base64 >"$directory/passphrase"
    # With `admission auto`, the first `roster admit` would shut out pods that have yet to join.
    export BATON_RAFT_ROSTER="${BATON_RAFT_ROSTER:-}"
    quietly baton init --home "$directory" --signer.passphrase_file "$directory/passphrase" "$@"
    trap - EXIT
    # With a store and a guard, this directory could be started as a second sequencer.
    rm -r "$directory/data" "$config"/guard*
    [ -e "$config/signer.json" ] || rm "$directory/passphrase"
    echo "created a chain in $directory: keep this directory secret, and keep a copy" >&2
fi

# A ConfigMap must not hold what `baton config show` hides. It needs no da.address, which the chart's values replace.
public=$(mktemp -d)
trap 'rm -r "$public"' EXIT
mkdir "$public/config"
sed '/^da:/,/^[^ #]/ s/^  address: .*/  address: ""/' "$config/evnode.yaml" >"$public/config/evnode.yaml"
shown=$(env -i PATH="$PATH" baton config show --home "$public") || die 78 "$config/evnode.yaml is invalid"
hidden=$(printf '%s\n' "$shown" | grep -E '^[^ ]+: "(\(secret\)"|.*(…@|/…))' | cut -d : -f 1 | grep -vx 'eth.public_url' | paste -sd ' ' -)
[ -z "$hidden" ] ||
    die 78 "a ConfigMap would show $hidden: remove that from $config/evnode.yaml, and let the chart's settings name a Secret"

[ -e "$directory/ca/ca.pem" ] || quietly baton tls ca --out "$directory/ca"
if [ ! -e "$directory/tls/node.pem" ]; then
    # The pods of a StatefulSet mount the same Secret, so one certificate names all possible members. Operators
    # reach it through a forwarded port.
    set -- --address localhost
    for ordinal in 1 2 3 4 5 6; do set -- "$@" --address "$name-$ordinal"; done
    quietly baton tls node "$name-0" "$@" --ca "$directory/ca" --out "$directory/tls"
fi

manifest() { kubectl create --namespace "$namespace" "$@" --dry-run=client --output yaml; }
# A client-side apply would copy the contents into an annotation.
apply() { printf '%s\n' "$@" | kubectl apply --server-side --filename -; }

set -- --from-file "$config/signer.json"
# Of an external or retired key, the Secret has only the public key.
if [ -e "$config/signer.pub" ]; then set -- --from-file "$config/signer.pub"; fi
# A Secret has no directories, so an added key's files are named ADDRESS.FILE.
for file in "$config"/keys/*/signer.*; do
    if [ -e "$file" ]; then set -- "$@" --from-file "$(basename "${file%/*}").${file##*/}=$file"; fi
done
case $* in *signer.json*) set -- "$@" --from-file "$directory/passphrase" ;; esac
# A kubelet caches an immutable Secret by name, even after its deletion, so each later set of keys gets a new name.
secret=$name-key
if [ -d "$config/keys" ]; then
    secret=$secret-$(manifest secret generic keys "$@" | grep '^  [^ ]*signer\.' | cksum | cut -d ' ' -f 1)
fi
# The API server refuses another key for an immutable Secret. The key goes first, so that nothing else changes then.
object=$(manifest secret generic "$secret" "$@")
apply "$object" 'immutable: true' || die 78 "the keys of $directory were not uploaded to the Secret $secret"

object=$(manifest secret generic "$name-tls" --type kubernetes.io/tls --from-file "ca.crt=$directory/tls/ca.pem" \
    --from-file "tls.crt=$directory/tls/node.pem" --from-file "tls.key=$directory/tls/node.key")
apply "$object"

set -- --from-file "$config/genesis.json" --from-file "$public/config/evnode.yaml"
ethereum=$config/eth-genesis.json
if [ -e "$ethereum" ] && [ "$(wc -c <"$ethereum")" -gt 1000000 ]; then
    echo "warning: $ethereum is too large for a ConfigMap: mount it with extraVolumes, and set settings.eth.genesis" >&2
elif [ -e "$ethereum" ]; then
    set -- "$@" --from-file "$ethereum"
fi
if [ -e "$config/amendments.json" ]; then set -- "$@" --from-file "$config/amendments.json"; fi
object=$(manifest configmap "$name-chain" "$@")
apply "$object"

[ "$secret" = "$name-key" ] || echo "the members get these keys with the Helm value existing.key=$secret"
