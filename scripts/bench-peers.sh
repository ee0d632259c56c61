#!/usr/bin/env bash
# Runs the parts of `make bench-peers` that PARTS names. benches/README.md describes them and their variables.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

peers=() ethereum=()
for part in ${PARTS:-table stages workloads single paced overload latency idle}; do
    case $part in
        table | stages | kills | cadence | growth | age | follow) peers+=("$part") ;;
        workloads | single | paced | wallets | distance | gas | state | backup | sync | stored | bandwidth | hour | overload | latency | idle | accounts | reads | requests | subscribers | prepare-accounts | prepare-reads) ethereum+=("$part") ;;
        *) die "PARTS has \"$part\", but the parts are table, stages, kills, cadence, growth, age, follow, workloads, single, paced, wallets, distance, gas, state, backup, sync, stored, bandwidth, hour, overload, latency, idle, accounts, reads, requests, subscribers, prepare-accounts and prepare-reads" ;;
    esac
done

case ${HARNESS:-release} in
    release) harness=(bench --locked --package baton-benches) ;;
    ci) harness=(ci test) ;;
    *) die "HARNESS is \"$HARNESS\", but must be release or ci" ;;
esac
bench() { PARTS=${*:2} scripts/cargo.sh "${harness[@]}" --bench "$1"; }

scripts/setup.sh
if [ -z "${BATON_BIN:-}" ]; then scripts/cargo.sh build --release --locked --package baton; fi
export BATON_BIN=${BATON_BIN:-${CARGO_TARGET_DIR:-$root/target}/release/baton}
if ((${#peers[@]})); then STORES=${STORES-$cache/bench-stores} bench peers "${peers[@]}"; fi
((${#ethereum[@]})) || exit 0

if [ -z "${BATON_UNISWAP:-}" ]; then
    core=1.0.1 periphery=1.1.0-beta.0
    place=$cache/uniswap-$core-$periphery
    if [ ! -e "$place/complete" ]; then
        if ! command -v npm >/dev/null; then
            [ -z "${PARTS:-}" ] || die "Node.js is missing: install it with npm"
            say "${ethereum[*]}: skipped, npm is missing"
            exit 0
        fi
        mkdir -p "$place"
        npm install --prefix "$place" --ignore-scripts --no-audit --no-fund --no-update-notifier --loglevel error \
            "@uniswap/v2-core@$core" "@uniswap/v2-periphery@$periphery" >&2
        touch "$place/complete"
    fi
    export BATON_UNISWAP=$place/node_modules/@uniswap
fi
if [ -z "${BATON_GETH+set}" ] && geth=$(scripts/geth.sh --built); then export BATON_GETH=$geth; fi
bench ethereum "${ethereum[@]}"
