#!/usr/bin/env bash
# Tests Ethereum tools, each against its own devnet of three members, which loses its leader or is forked.
#
#   scripts/tools.sh [foundry] [ignition] [ponder] [alto] [watchers] [fork]    default: all
#
# The devnets run $BATON_BIN (default: the build of `make test`) on 100 ports from $BASE_PORT (default: 28700).
# With PRIVATE_POOL=true, they have `eth.private_pool`. With AMSTERDAM=true, they have that fork.
# A tool that cannot be installed is skipped by name. The logs of a failed test are kept.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

from=$root/tests/tools
all=(foundry ignition ponder alto watchers fork)
(($# > 0)) || set -- "${all[@]}"
for tool; do
    [[ $tool =~ ^[a-z]+$ && -d $from/$tool ]] || die "unknown tool \"$tool\": choose from ${all[*]}"
done
BATON_BIN=$(realpath -m "${BATON_BIN:-${CARGO_TARGET_DIR:-$root/target}/ci/baton}")
[ -x "$BATON_BIN" ] || die "$BATON_BIN is missing: run \`make test\`, or set BATON_BIN"
export BATON_BIN BATON_DOCS=$root/docs BASE_PORT=${BASE_PORT:-28700}

# shellcheck disable=SC2317  # called by step
install() { # tool, directory
    rm -rf "$2" && mkdir -p "$2" && cp "$from/$1/package.json" "$2" &&
        npm install --prefix "$2" --ignore-scripts --no-audit --no-fund --no-update-notifier --loglevel error &&
        touch "$2/complete"
}

passed=0 failed=0 skipped=0
skip() { # tool, capability, reason
    echo "BATON-SKIP $*" | tee -a "${BATON_SKIPS:-/dev/null}"
    skipped=$((skipped + 1))
}

if nodejs=$("$root/scripts/nodejs.sh"); then PATH=$nodejs:$PATH; fi
for tool; do
    if [ -z "$nodejs" ]; then
        skip "$tool" nodejs "Node.js 26 is missing"
        continue
    fi
    # Each set of package versions has its own directory.
    place=$cache/tools-$tool-$(sha256sum <"$from/$tool/package.json" | cut -c 1-12)
    if [ ! -e "$place/complete" ] && ! step "install $tool into $place" install "$tool" "$place"; then
        skip "$tool" npm "its packages cannot be installed"
        continue
    fi

    # The tools write into their project, so they run in a copy.
    work=$(mktemp -d)
    cp -rL "$from/$tool" "$from/common.mjs" "$work"
    mkdir -p "$work/$tool/contracts"
    cp "$root"/tests/clients/Box.{sol,json} "$work/$tool/contracts"
    ln -s "$place/node_modules" "$work/$tool/node_modules"
    if step "$tool" env -C "$work/$tool" node test.mjs; then
        passed=$((passed + 1))
        rm -rf "$work"
    else
        failed=$((failed + 1))
        say "the logs of $tool are in $work"
    fi
done
echo "$passed passed, $failed failed, $skipped skipped"
((failed == 0))
