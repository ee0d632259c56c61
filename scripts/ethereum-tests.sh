#!/usr/bin/env bash
# Runs Ethereum's public execution tests against the EVM engine and prints how many pass.
#
#   scripts/ethereum-tests.sh [DIRECTORY]
#
# DIRECTORY must contain a release's `state_tests` and `blockchain_tests`. Without it, the release is downloaded once and
# cached (1.5 GB). BATON_ETHEREUM_ONLY=stRandom runs only the files whose path contains that text.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

version=v5.4.0
checksum=3e2b02d49fe903eda4fd8caca5cbf0d139c470e97e1de9a85299b1b034f97099
address=https://github.com/ethereum/execution-spec-tests/releases/download/$version/fixtures_develop.tar.gz

place=${1:-$cache/ethereum-tests-$version}

fetch() {
    rm -rf "$place.new"
    mkdir -p "$place.new"
    curl --fail --location --silent --show-error --output "$place.new/archive" "$address" || return 1
    printf '%s  %s\n' "$checksum" "$place.new/archive" | sha256sum --check --quiet || return 1
    tar -xzf "$place.new/archive" -C "$place.new" --strip-components=1 fixtures/state_tests fixtures/blockchain_tests || return 1
    rm "$place.new/archive"
    mv "$place.new" "$place"
}

if [ $# = 0 ] && [ ! -d "$place" ]; then
    step "fetch the tests into $place" fetch ||
        die "the tests cannot be fetched. Unpack $address elsewhere, and name the directory"
fi
[[ -d $place/state_tests && -d $place/blockchain_tests ]] || die "$place has no state_tests or no blockchain_tests"
place=$(cd "$place" && pwd)

# Use the same flags as scripts/test.sh to reuse its build.
BATON_ETHEREUM_TESTS=$place exec "$root/scripts/cargo.sh" ci test --lib \
    -- --ignored --nocapture ethereums_public_tests_pass
