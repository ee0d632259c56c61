#!/usr/bin/env bash
# Runs the blocks marked `sh` in docs/operate/celestia.md, beside the running private network in the directory $1.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/../../scripts/lib.sh"
# shellcheck source=scripts/guide.sh
. "$root/scripts/guide.sh"

network=$1
"$root/tests/celestia/network.sh" "$network" offline
begin_work
export HOME=$work NETWORK=private CORE=127.0.0.1 CORE_PORT=26702
ln -s "$(realpath "$BATON_CELESTIA")" bin/celestia

bridge() { celestia "$@" --node.store "$network/bridge"; }
has_funds() { celestia state balance | grep '"amount": "[1-9]' >/dev/null; }
has_final_block() { curl -s http://127.0.0.1:7331/status | grep '"included": *[1-9]' >/dev/null; }

# Does the reader's part after a block of commands.
after() {
    case $1 in
        1) # A private network has no bootstrappers.
            peer=/ip4/127.0.0.1/tcp/26721/p2p/$(bridge p2p info | grep -o '12D3[A-Za-z0-9]*' | sed -n 1p)
            sed -i "s#\(TrustedPeers\|MutualPeers\) = .*#\1 = [\"$peer\"]#" .celestia-light-private/config.toml
            ;;
        2) until_true "the light node" answers 127.0.0.1:26658 ;;
        3)
            bridge state transfer "$(celestia state account-address | grep -o 'celestia1[a-z0-9]*')" 100000000
            until_true "the funds" has_funds
            ;;
    esac
}

eval "$(awk '
    /^```sh$/ { inside = 1; next }
    /^```$/ { if (inside) print "after", ++blocks; inside = 0 }
    inside' "$root/docs/operate/celestia.md")"
until_true "a final block" has_final_block
say "the guide's commands work"
