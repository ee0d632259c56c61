#!/usr/bin/env bash
# Every check that is not a test. Edits nothing. Goes on after a failure and names all that failed.
# With `--quick` only those that compile nothing. `.ci/run` has the others beside the build of the tests.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

failed=()
check() { step "$@" || failed+=("$1"); }

scripts_check() {
    local files=(scripts/*.sh scripts/packages/*.sh .ci/run contrib/*.sh contrib/debian/{postinst,prerm,postrm} tests/hosts/* tests/packages/*) file
    files+=(scripts/chart/*.sh contrib/helm/*.sh contrib/helm/baton/files/*.sh tests/guides/*.sh tests/guides/scenarios/*.sh)
    for file in "${files[@]}"; do bash -n "$file" || return 1; done
    if command -v shellcheck >/dev/null; then
        shellcheck -x "${files[@]}"
    else
        say "note: shellcheck is not installed, the scripts were only parsed"
    fi
}

workflows() {
    if command -v actionlint >/dev/null; then
        actionlint .github/workflows/*.yml
    else
        say "note: actionlint is not installed, the workflows were not checked"
    fi
}

plot() {
    if command -v python3 >/dev/null; then
        scripts/plot.py --check
    else
        say "note: python3 is not installed, the benchmarks' plot was not checked"
    fi
}

deny() {
    if ! command -v cargo-deny >/dev/null; then
        say "note: cargo-deny is not installed, licences and sources were not checked (deny.toml)"
        return 0
    fi
    cargo deny --locked --offline check bans licenses sources
}

# An update of a crate can move the texts that the packages must carry.
license_texts() {
    if command -v python3 >/dev/null && command -v rustup >/dev/null && [ -d /usr/share/common-licenses ]; then
        scripts/packages/licenses.py unreleased >/dev/null
    else
        say "note: the packages' licence texts were not checked, which needs python3, rustup, and Debian or Ubuntu"
    fi
}

docs() { RUSTDOC=$root/scripts/rustdoc-lint.sh scripts/cargo.sh ci test --doc --quiet; }

# A file of tests that no program names would never run.
tests_check() {
    local manifest package file name status=0
    for manifest in ./*/Cargo.toml tests/processes/Cargo.toml; do
        grep -q '^autotests = false' "$manifest" || continue
        package=$(dirname "$manifest")
        for file in "$package"/tests/*.rs "$package"/tests/*/mod.rs; do
            [ -e "$file" ] || continue
            name=$(basename "${file%/mod.rs}" .rs)
            grep -qx "path = \"tests/$name.rs\"" "$manifest" && continue
            grep -qx "mod $name;" "$package"/tests/*.rs && continue
            say "$file is in none of the programs that $manifest names"
            status=1
        done
    done
    return "$status"
}

# They show that the last release's programs, scripts and stores still work, so they never change.
outside_check() (cd tests/outside && sha256sum -- */* | diff SHA256SUMS -)

check "format" cargo fmt --all --check
if [ "${1:-}" != --quick ]; then
    check "clippy" deny_warnings
    check "docs" docs
    check "simulation without evm" check_sim_without_evm
fi
check "test files" tests_check
check "pinned files" outside_check
check "licences and sources" deny
check "licence texts" license_texts
check "scripts" scripts_check
check "step runner" scripts/check-steps.sh
check "workflows" workflows
check "chart settings" scripts/chart/settings.sh --check
check "hazards" scripts/check-hazards.sh
check "plot" plot
check "links" scripts/check-links.sh

if ((${#failed[@]} > 0)); then
    say "failed: ${failed[*]}"
    exit 1
fi
