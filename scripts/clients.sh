#!/usr/bin/env bash
# Tests an Ethereum JSON-RPC endpoint with ethers, viem and web3.py.
#
#   scripts/clients.sh URL         tests that endpoint
#   scripts/clients.sh --devnet    starts a devnet with $BATON_BIN (default: the build of `make test`) and tests it
#
# The accounts of the mnemonic "test … junk" must be funded, as they are in `baton devnet --engine evm`.
# Set PRIVATE_POOL=true for an endpoint with `eth.private_pool`. The devnet then gets that setting.
# With AMSTERDAM=true, the devnet has that fork.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

url=${1:-}
[ -n "$url" ] || die "usage: $0 URL, such as http://127.0.0.1:27001, or $0 --devnet"
command -v npm >/dev/null || die "Node.js is missing: install it with npm"
command -v python3 >/dev/null || die "Python is missing"

from=$root/tests/clients
# Each set of client versions has its own directory.
place=$cache/clients-$(cat "$from/package.json" "$from/requirements.txt" | sha256sum | cut -c 1-12)

# shellcheck disable=SC2317,SC2329  # called by step
install() {
    rm -rf "$place.new"
    mkdir -p "$place.new"
    cp "$from/package.json" "$place.new"
    npm install --prefix "$place.new" --ignore-scripts --no-audit --no-fund --silent
    mv "$place.new" "$place"
    # A virtual environment cannot be moved.
    python3 -m venv "$place/python"
    "$place/python/bin/pip" install --quiet --disable-pip-version-check --requirement "$from/requirements.txt"
    touch "$place/complete"
}
if [ ! -e "$place/complete" ]; then
    rm -rf "$place"
    step "install the clients into $place" install
fi

# Node.js resolves packages relative to the script, so scripts and packages need a common directory.
work=$(mktemp -d)
devnet=
# shellcheck disable=SC2317,SC2329  # called by the trap
stop() {
    if [ -n "$devnet" ] && kill "$devnet"; then wait "$devnet" || true; fi
    rm -rf "$work"
}
trap stop EXIT
if [ "$url" = --devnet ]; then
    baton=${BATON_BIN:-${CARGO_TARGET_DIR:-$root/target}/ci/baton}
    forks=()
    if [ "${AMSTERDAM:-}" = true ]; then forks=(--amsterdam); fi
    "$baton" devnet --engine evm "${forks[@]}" --nodes 3 --sample --home "$work/net" --base-port 28300 \
        -- "--eth.private_pool=${PRIVATE_POOL:-false}" >"$work/devnet.log" &
    devnet=$!
    # Wait for the sample transfer, which shows that the chain produces blocks.
    for _ in $(seq 600); do if grep -q "1 ether" "$work/devnet.log"; then break; fi; sleep 0.1; done
    url=http://127.0.0.1:28314
fi
cp "$from"/* "$work"
ln -s "$place/node_modules" "$work/node_modules"

failed=0
step "ethers" node "$work/ethers.mjs" "$url" || failed=1
step "viem" node "$work/viem.mjs" "$url" || failed=1
step "web3.py" "$place/python/bin/python" "$work/web3py.py" "$url" || failed=1
exit "$failed"
