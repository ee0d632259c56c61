#!/usr/bin/env bash
# Installs missing tools, builds everything with the `ci` profile and runs the tests.
#
#     scripts/test.sh [--ci | --full]
#     scripts/test.sh [--quick] FILTER...
#
# The first form runs a tier of tests/tiers.txt: `test` without peers, with --ci also `ci`, and with --full all tests,
# the pinned seeds and whole ranges of seeds. A filter selects among all tests. With --quick it installs no peers.
#
# A test that cannot run on this machine appends one line to the file $BATON_SKIPS:
#     BATON-SKIP <check> <capability> <reason>
# Skipped and ignored tests are listed at the end. A skip fails the run if tests/allowed-skips.txt does not list it,
# or if this machine has the capability. The last line of output is `N passed, N failed, N skipped`.
#
# If BATON_LINT is set, a warning of the compiler, clippy or rustdoc fails the run. With --full, the simulation must
# then also compile without its feature `evm`.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

allowed=tests/allowed-skips.txt
work=$(realpath -m "${CARGO_TARGET_DIR:-target}/test-logs")
rm -rf "$work"
mkdir -p "$work"
export BATON_SKIPS=$work/skips
: >"$BATON_SKIPS"
log=$work/all

tier=all with_peers=true
case "$*" in
    "" | --quick) tier=test with_peers=false && export BATON_SAMPLE=1 ;;
    --quick\ *) with_peers=false ;;
    --ci) tier=ci && export BATON_SAMPLE=1 ;;
    --full*) unset BATON_SAMPLE ;;
esac
case ${1:-} in --quick | --ci | --full) shift ;; esac

step "tools" scripts/setup.sh
exports=$(step "RocksDB" scripts/rocksdb.sh --quick)
eval "$exports"

# A fixed seed makes property tests repeatable. Set another seed to try other cases.
export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-1}
# No test may look for a cloud's metadata service.
export AWS_EC2_METADATA_DISABLED=true

# Installs the tests' peers, and prints the commands that export their paths. A test whose peer is missing reports a skip.
peers() {
    if [ -z "${BATON_EV_CLIENT:-}" ] && client=$(step "ev-node's Rust client" scripts/ev-client.sh); then
        export BATON_EV_CLIENT=$client
    fi
    # Use geth only if scripts/geth.sh has already built it.
    if [ -z "${BATON_GETH:-}" ] && geth=$(scripts/geth.sh --built); then export BATON_GETH=$geth; fi
    if [ -n "${BATON_GETH:-}" ] && [ -z "${BATON_GO_CLIENT:-}" ] && client=$(step "go-ethereum's client" scripts/go-client.sh); then
        export BATON_GO_CLIENT=$client
    fi
    # Build the engines of docs/extend/any-language.md if Go, Python and their packages are available.
    if [ -z "${BATON_GO_ENGINE:-}" ] && engine=$(step "an engine in Go" scripts/engines.sh go); then export BATON_GO_ENGINE=$engine; fi
    if [ -z "${BATON_PYTHON_ENGINE:-}" ] && engine=$(step "an engine in Python" scripts/engines.sh python); then export BATON_PYTHON_ENGINE=$engine; fi
    find_signers
    find_porcupine
    declare -p "${!BATON_@}"
}
install_peers() { if "$with_peers"; then peers; fi >"$work/peers"; }
build() { scripts/cargo.sh ci test --no-run --message-format json-render-diagnostics >"$work/build.json"; }

status=0
lint=0
# Downloads mostly wait, so they run during the build. A pipeline, unlike a background job, ends with Ctrl-C.
install_peers | step "build tests" build || {
    echo "the tests do not build"
    echo "0 passed, 1 failed, 0 skipped"
    exit 1
}
# shellcheck source=/dev/null
. "$work/peers"
if [ -n "${BATON_LINT:-}" ]; then
    step "clippy" deny_warnings || lint=1
    if [ "$tier" = all ]; then step "simulation without evm" check_sim_without_evm || lint=1; fi
    export RUSTDOC=$root/scripts/rustdoc-lint.sh
fi
step "run tests" scripts/run-tests.sh "$work" "$tier" "$@" || status=$?
cat "$work"/*.log >"$log" 2>/dev/null || true

# Succeeds if this machine has the capability. An unknown capability counts as present, so it never excuses a skip.
has_capability() {
    case $1 in
        root) [ "$(id -u)" = 0 ] ;;
        # The operations that sim::process::Apart needs.
        network-namespaces) unshare --net --mount sh -c 'ip link add v0 type veth peer name v1 && ip link add b0 type bridge && mount -t tmpfs none /mnt' 2>/dev/null ;;
        mount) unshare --mount mount -t tmpfs none /mnt 2>/dev/null || unshare --user --map-root-user --mount mount -t tmpfs none /mnt 2>/dev/null ;;
        netem) PATH=$PATH:/usr/sbin unshare --net tc qdisc add dev lo root netem delay 1ms 2>/dev/null ;;
        ipv6) [ -e /proc/net/if_inet6 ] ;;
        sshd) [ -e /usr/sbin/sshd ] ;;
        go) command -v go >/dev/null ;;
        chromium | curl | grpcurl | promtool | systemd-analyze) command -v "$1" >/dev/null ;;
        haproxy) command -v haproxy >/dev/null || [ -x /usr/sbin/haproxy ] ;;
        ev-node) [ -x "${BATON_EVNODE:-}" ] ;;
        ev-node-evm) [ -x "${BATON_EVNODE_EVM:-}" ] ;;
        celestia) [ -x "${BATON_CELESTIA:-}" ] && [ -x "${BATON_CELESTIA_APPD:-}" ] ;;
        seaweedfs) [ -x "${BATON_WEED:-}" ] ;;
        ev-reth) [ -x "${BATON_EV_RETH:-}" ] ;;
        geth) [ -x "${BATON_GETH:-}" ] ;;
        go-client) [ -x "${BATON_GO_CLIENT:-}" ] ;;
        go-engine) [ -x "${BATON_GO_ENGINE:-}" ] ;;
        python-engine) [ -x "${BATON_PYTHON_ENGINE:-}" ] ;;
        otelcol) [ -x "${BATON_OTELCOL:-}" ] ;;
        porcupine) [ -x "${BATON_PORCUPINE:-}" ] ;;
        ev-client) [ -x "${BATON_EV_CLIENT:-}" ] ;;
        your-app) [ -n "${BATON_YOUR_APP:-}" ] ;;
        ev-stress) [ -x "${BATON_EV_STRESS:-}" ] ;;
        eden) [ -d "${BATON_EDEN:-}" ] ;;
        record-stores) [ -f "${BATON_RECORD_STORES:-}/etcd" ] ;;
        vault) [ -x "${BATON_VAULT:-}" ] ;;
        softhsm) [ -f "${BATON_SOFTHSM:-}" ] ;;
        kms-clients) [ -x "${BATON_KMS_CLIENTS:-}" ] ;;
        gdb) command -v gdb >/dev/null && { [ "$(id -u)" = 0 ] || ! grep -qs '[1-3]' /proc/sys/kernel/yama/ptrace_scope; } ;;
        by-hand) false ;;
        *) true ;;
    esac
}

is_allowed() { # capability, check
    awk -v capability="$1" -v check="$2" '
        /^[[:space:]]*(#|$)/ { next }
        $1 == capability ":" { for (i = 2; i <= NF; i++) if ($i == check) found = 1 }
        END { exit !found }' "$allowed"
}

# Ignored tests must be run manually. They count as skips with the capability by-hand.
sed -n 's/^test \(.*\) \.\.\. ignored.*/\1/p' "$log" | sed 's/ - .*//' |
    while read -r check; do echo "BATON-SKIP $check by-hand run with --ignored"; done >>"$BATON_SKIPS"
sort -u "$BATON_SKIPS" -o "$BATON_SKIPS"

refused=0
echo
sed -nE 's/^test (.*) \.\.\. .*<([0-9.]+)s>$/\2 \1/p' "$log" | sort -rn >"$work/times.txt"
echo "Slowest tests, in seconds (all: $work/times.txt):"
sed -n '1,10s/^/  /p' "$work/times.txt"
if [ -s "$BATON_SKIPS" ]; then
    echo "Skipped:"
    while read -r _ check capability reason; do
        verdict="allowed"
        if ! is_allowed "$capability" "$check"; then
            verdict="NOT ALLOWED: $allowed does not name it"
        elif has_capability "$capability"; then
            verdict="NOT ALLOWED: this machine has $capability"
        fi
        [ "$verdict" = allowed ] || refused=$((refused + 1))
        printf '  %-50s lacks %-20s %s (%s)\n' "$check" "$capability" "$reason" "$verdict"
    done <"$BATON_SKIPS"
else
    echo "Skipped: nothing."
fi

read -r passed failed <<<"$(awk '/^test result: / { passed += $4; failed += $6 } END { print passed + 0, failed + 0 }' "$log")"
# A test binary that crashed reports no result of its own.
if ((status != 0 && failed == 0)); then
    echo "a test binary failed without naming a test: see above"
    failed=1
fi
# A test that skips returns early, and cargo counts it as passed.
early=$(awk '$3 != "by-hand"' "$BATON_SKIPS" | awk '{ print $2 }' | sort -u | wc -l)
skipped=$(awk '{ print $2 }' "$BATON_SKIPS" | sort -u | wc -l)
passed=$((passed > early ? passed - early : 0))
if ((passed == 0)); then
    echo "no test ran"
    status=1
fi
if ((refused > 0)); then echo "$refused skip(s) are not allowed"; fi
if ((lint > 0)); then echo "a lint or a build has failed: see above"; fi
left_to() { grep -c "^$1 " "$work/left.txt" || true; }
if [ -e "$work/left.txt" ] && [ "$tier" = test ]; then
    echo "Left to .ci/run: $(left_to ci) tests and the doc tests."
fi
if [ -e "$work/left.txt" ] && [ "$tier" != all ]; then
    echo "Left to make test-all: $(left_to all) tests, the pinned seeds and the ranges of seeds."
fi
echo "$passed passed, $((failed + refused + lint)) failed, $skipped skipped"
((status == 0 && failed == 0 && refused == 0 && lint == 0))
