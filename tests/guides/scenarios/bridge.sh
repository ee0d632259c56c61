# shellcheck shell=bash disable=SC2154  # lib.sh and the blocks share their variables with a scenario
# The bridge with one trusted relayer, with today's contrib/bridge. $BATON_HYPERLANE has its packages.
cp -R "$SOURCE/contrib/bridge" .
ln -s "$BATON_HYPERLANE" bridge/node_modules
mkdir nodejs
ln -s "$BATON_NODEJS/node" nodejs
PATH=$PWD/nodejs:$PATH
for text in 'export REGISTRY' 'init hub' 'member()' 'balancer()' 'core deploy' 'warp deploy' 'warp send' 'redeliver()'; do
    block bridge "$text"
done
prints 'minted      60.0' minter audit COIN/app

kill "$(<relayer.pid)"
wait "$(<relayer.pid)" || true
hyp alice warp send --warp-route-id COIN/app --origin hub --destination app --amount 1000000000000000000 --skip-validation --quick
prints undelivered minter audit COIN/app
redeliver
prints 'minted      61.0' minter audit COIN/app
