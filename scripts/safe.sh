#!/usr/bin/env bash
# Runs the code of docs/ethereum/safe.md on a chain with a private pool: two of three owners change a fee, the list of
# senders and the sequencer key. Also checks the contracts of `--preinstall`, and the Safe's creation under other rules.
# Uses the loopback ports from $BASE_PORT (default 28950) to $BASE_PORT + 3. $BATON_BIN selects the binary (default: the release build). With --fetch, only
# installs the packages. Reports a skip if Node.js 26 or the packages are unavailable.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=scripts/guide.sh
. "$root/scripts/guide.sh"

skip() { # capability, reason
    echo "BATON-SKIP safe $*" | tee -a "${BATON_SKIPS:-/dev/null}"
    exit 0
}
blocks() { # page, marker
    awk -v marker="\`\`\`$2" '/^```/ { inside = ($0 == marker); next } inside' "$root/docs/ethereum/$1.md" | grep .
}

nodejs=$("$root/scripts/nodejs.sh") || skip nodejs "Node.js 26 is not available"
PATH=$nodejs:$PATH
fetch=$(blocks safe 'sh fetch' && blocks genesis 'sh fetch')
fetch+=$'\nnpm install --prefix . --ignore-scripts @safe-global/protocol-kit@8.0.7 @foundry-rs/cast@1.7.1'
place=$cache/safe-$(sha256sum <<<"$fetch" | cut -c 1-12)
lock_cached "$place"
if [ ! -e "$place/complete" ]; then
    rm -rf "$place"
    mkdir "$place"
    (cd "$place" && sh -ec "$fetch") || skip safe-sdk "npm failed"
    touch "$place/complete"
fi
exec 9>&-
[ "${1:-}" != --fetch ] || exit 0

begin_work
ln -s "$place/node_modules" .
cp "$place"/*.tgz "$root/tests/contracts/preinstalled.mjs" .
# The keystores are in the working directory.
casts=("$place"/node_modules/@foundry-rs/cast-linux-*/bin/cast)
cast() { HOME=$work "${casts[0]}" "$@"; }
port=${BASE_PORT:-28950}
export RPC_URL=http://127.0.0.1:$((port + 1)) BATON_HOME=$work/node BATON_SIGNER_PASSPHRASE_FILE=$work/passphrase
umask 077
echo 'a passphrase for this trial' >passphrase
owner() { node preinstalled.mjs new-key "$1.key"; }
ALICE=$(owner alice) BOB=$(owner bob) CAROL=$(owner carol) MALLORY=$(owner mallory)
export ALICE BOB CAROL

say "== a plan and baton init give the same genesis"
cat >cluster.yaml <<END
chain:
  id: safe-trial
  eth_chain_id: 726001
  fund: ["$ALICE=10", "$MALLORY=10"]
  min_base_fee: 4.5gwei
  fee_recipient: safe
$(eval "$(blocks safe 'sh plan')")
engine: evm
da: { address: "http://127.0.0.1:$port", namespace: safe-trial, start_height: 1 }
hosts: { node1: 127.0.0.11, node2: 127.0.0.12, node3: 127.0.0.13 }
END
run da baton da --listen "127.0.0.1:$port" --home da
until_true "the DA layer" answers "127.0.0.1:$port"
baton cluster plan cluster.yaml --insecure-fast-kdf >plan.log 2>&1
init_with() { # flags
    baton init --engine.kind evm --chain_id safe-trial --eth-chain-id 726001 --fund "$ALICE=10" --fund "$MALLORY=10" \
        --preinstall safe-global-safe-contracts-1.4.1.tgz --safe-threshold 2 --insecure-fast-kdf \
        --da.address "http://127.0.0.1:$port" --eth.address "${RPC_URL#http://}" --rpc.address "127.0.0.1:$((port + 2))" \
        --p2p.listen_address "/ip4/127.0.0.1/tcp/$((port + 3))" --node.block_time 200ms --eth.private_pool "$@" >>init.log 2>&1
}
init() { init_with --min-base-fee 4.5gwei --fee-recipient safe --safe-owners "$ALICE,$BOB,$CAROL" --sender-list deny "$@"; }
init --home same
cmp {same,cluster/chain}/config/eth-genesis.json

shows() { baton "${@:2}" 2>&1 | grep -E "$1" >/dev/null; } # pattern, command...
check_creation() { # the number of owners
    until_true "the first block" shows '^next block +([2-9]|[0-9]{2})' chain show
    SAFE=$(baton chain show | awk '$1 == "admin" { print $2 }')
    node preinstalled.mjs created "$SAFE" "$1"
}
launch() { # name, the number of owners, flags
    say "== block 1 creates the Safe: $1"
    local BATON_HOME=$work/$1
    init_with --da.namespace "$1" --safe-owners "$ALICE$(printf ',0x%040d' $(seq 1002 $((1000 + $2))))" "${@:3}"
    run "$1" baton start
    check_creation "$2"
    kill "${running[$1]}"
    gone "$1"
}
launch free 2 --initial-base-fee 0 --sender-list allow --deploy-allowlist "$ALICE" --amsterdam
launch dear 100 --gas-per-byte 1000 --gas-limit 5000000 --eth.min_tip 900000000000
launch large 100 --amsterdam --gas-per-byte 1000
if grep 'cannot act' init.log; then die "the Safe counts as an account with a key"; fi

entry_points=()
for package in account-abstraction-*.tgz; do entry_points+=(--preinstall "$package"); done
init "${entry_points[@]}"
new_key=$(baton keys add --generate --insecure-fast-kdf 2>>init.log)
run node baton start
check_creation 3
grep "the Safe is $SAFE" plan.log
step "the contracts, and the address that the SDK predicts" node preinstalled.mjs check "$SAFE" "$root/docs/ethereum/safe.md"

refused() { # text, command...
    if "${@:2}" >refusal 2>&1; then die "this should fail: ${*:2}"; fi
    grep -qE "$1" refusal || die "${*:2}: $(cat refusal)"
}
for name in bob carol mallory; do
    cast wallet import "$name" --private-key "$(cat "$name.key")" --unsafe-password "$(cat passphrase)"
done
sign() { cast wallet sign --data --from-file call.json --account "$1" >"$1.sig"; } # name
export ETH_PASSWORD=$work/passphrase
cp mallory.key payer.key

say "== one owner changes nothing, even with a stranger's signature"
refused '\(5 wei\) may not cover DA' baton chain set --min-base-fee 5
baton chain set --min-base-fee 6gwei >call.json
sign bob
sign mallory
refused 'needs the signatures of 2 owners, and has 1' baton chain execute call.json bob.sig bob.sig --key-file payer.key
refused "signature 2 is not an owner's" baton chain execute call.json bob.sig mallory.sig --key-file payer.key
refused 'the chain refuses' baton chain set --min-base-fee 6gwei --key-file alice.key
refused 'the chain refuses' baton chain set --accept-admin
shows '^minimum base fee +4.5 ?gwei' chain show

say "== two owners change the fee"
eval "$(blocks safe 'sh change')"
shows '^minimum base fee +5 ?gwei' chain show
refused 'it has nonce 0' baton chain execute call.json bob.sig carol.sig --key-file payer.key

say "== a wallet sends the transaction"
baton chain set --min-base-fee 6gwei --gas-limit 70000000 >call.json
sign bob
sign carol
cast send "$SAFE" "$(baton chain execute call.json bob.sig carol.sig --calldata)" --rpc-url "$RPC_URL" --account mallory
shows '^minimum base fee +6 ?gwei' chain show
shows '^gas limit +70000000' chain show

# Safe's SDK signs the file's `transactions`, and the sender's key is the second owner.
approve() { # command...
    "$@" >call.json
    node preinstalled.mjs sign carol.key call.json >carol.sig
    baton chain execute call.json carol.sig --key-file alice.key
}
say "== they bar two accounts in one transaction, and free one"
approve baton chain senders add "$MALLORY" "$BOB"
shows "$MALLORY +listed, may not send" chain senders show "$MALLORY"
approve baton chain senders remove "$BOB"
shows "$BOB +not listed, may send" chain senders show "$BOB"
shows '^sender list +deny' chain show
shows "^proposer admin +$SAFE" chain show

say "== they replace the sequencer key"
approve baton keys rotate "$new_key"
until_true "the new key" shows "proposer +$new_key" keys status
say "passed"
