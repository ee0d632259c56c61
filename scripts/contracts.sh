#!/usr/bin/env bash
# Tests the standard contracts (docs/ethereum/genesis.md): checks that the wrapped coin's code matches its source,
# and uses all four contracts on a devnet of $BATON_BIN. With --write, only compiles the wrapped coin.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

command -v npm >/dev/null || die "Node.js is missing: install it with npm"
baton=$(realpath -m "${BATON_BIN:-${CARGO_TARGET_DIR:-$root/target}/ci/baton}")
work=$(mktemp -d)
devnet=
# shellcheck disable=SC2317  # called by the trap
stop() {
    if [ -n "$devnet" ] && kill "$devnet"; then wait "$devnet" || true; fi
    rm -rf "$work"
}
trap stop EXIT
cd "$work"
cp "$root"/tests/contracts/* .
step "install solc and ethers" npm install --ignore-scripts --no-audit --no-fund --silent

coin=$root/node/evm/engine/src/rules/genesis/WrappedCoin
node compile.mjs "$coin.sol" >code
if [ "${1:-}" = --write ]; then
    cp code "$coin.hex"
    exit
fi
step "the wrapped coin's code matches its source" cmp code "$coin.hex"

package=$(npm pack --silent @eth-optimism/contracts-bedrock@0.17.3)
"$baton" devnet --engine evm --nodes 3 --sample --standard-contracts "$package" --home net --base-port 28400 >devnet.log &
devnet=$!
# The sample transfer shows that the chain produces blocks.
for _ in $(seq 600); do if grep -q "1 ether" devnet.log; then break; fi; sleep 0.1; done
step "the contracts in use" timeout 300 node use.mjs http://127.0.0.1:28401
