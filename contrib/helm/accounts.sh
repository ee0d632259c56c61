#!/bin/sh
# Creates a Celestia account for each member in the directory of secrets.sh, once, and stores them in a Secret for the
# chart. Prints each member's address, which needs funds or a fee grant.
set -eu
umask 077

die() {
    echo "accounts.sh: $2" >&2
    exit "$1"
}

case $#:${4:-3} in
    [34]:[2-7]) ;;
    *) die 64 'usage: sh accounts.sh NAMESPACE RELEASE DIR [NUMBER OF MEMBERS]' ;;
esac
namespace=$1 name=$2 members=${4:-3}
[ -e "$3/config/genesis.json" ] || die 78 "$3 has no chain: run secrets.sh first"
directory=$(cd "$3" && pwd)
accounts=$directory/accounts secret=$name-accounts

# An upload from an outdated directory would destroy keys that may hold funds.
# shellcheck disable=SC2016  # the template's variables
uploaded=$(kubectl get --namespace "$namespace" secret "$secret" --ignore-not-found \
    --output 'go-template={{range $file, $bytes := .data}}{{$file}}:{{$bytes}} {{end}}')
for entry in $uploaded; do
    file=$accounts/${entry%%:*}
    echo "${entry#*:}" | base64 -d | cmp -s - "$file" ||
        die 78 "secret/$secret differs from $file: use the newest copy of the directory, or delete the Secret to replace the accounts"
done

mkdir -p "$accounts"
if [ ! -e "$accounts/passphrase" ]; then
    [ -z "$(ls "$accounts")" ] || die 78 "$accounts has accounts, but no passphrase: restore it"
    head -c 32 /dev/urandom | base64 >"$accounts/passphrase"
fi
for ordinal in $(seq 0 $((members - 1))); do
    address=$(baton da account create --if-missing --home "$directory" --da.tx_signer.keyring_dir "$accounts" \
        --da.tx_signer.key_name "$name-$ordinal" --da.tx_signer.passphrase_file "$accounts/passphrase")
    echo "$name-$ordinal $address"
done

object=$(kubectl create --namespace "$namespace" secret generic "$secret" --from-file "$accounts" --dry-run=client --output yaml)
# A client-side apply would copy the contents into an annotation.
printf '%s\n' "$object" | kubectl apply --server-side --filename - >&2
echo "the members get these accounts with the Helm value existing.daAccounts=$secret" >&2
