#!/usr/bin/env bash
# Tests a rolling upgrade of three nodes under load: from the last release's commit ($1) to the working tree, back, and
# forward again (docs/internals/testing.md). The commit is built in a worktree at $UPGRADE_DIR, and its binary is kept in the cache.
# With --build-only after the commit, only prints the path of that binary. The commit can then be of any release.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

commit=${1:?name an older commit}
place=${UPGRADE_DIR:-$root/target/upgrade}
flags=(--locked --profile ci --features failpoints)
commit=$(git rev-parse --verify --short=12 "$commit^{commit}") || die "there is no commit $commit"
releases=$cache/releases
mkdir -p "$releases" 2>/dev/null || releases=$place-programs
old=$releases/baton-$commit
if [ ! -x "$old" ]; then
    git worktree prune
    [ -d "$place" ] || git worktree add --detach "$place" "$commit"
    git -C "$place" checkout --quiet --detach "$commit"
    # Use a separate target directory, or the two builds would overwrite each other.
    CARGO_TARGET_DIR=$place/target step "the older version, $commit" \
        "$place/scripts/cargo.sh" build "${flags[@]}" --workspace --bins
    mkdir -p "$(dirname "$old")"
    cp "$place/target/ci/baton" "$old.$$"
    mv "$old.$$" "$old"
fi >&2
if [ "${2:-}" = --build-only ]; then exec echo "$old"; fi
step "this version" scripts/cargo.sh ci build --bins
export BATON_OLD=$old
status=0
trial() { step "$1" run_tests --test=processes --include-ignored "$2" || status=1; }
trial "the upgrade" an_upgrade_rolls_through_and_back_under_load
trial "the upgrade from the former built-in values" former_defaults_upgrade_and_return_under_load
trial "the upgrade of an Ethereum chain, from both sets of values" evm_long::upgrade::
trial "an abused chain in a mixed cluster" evm_abuse::an_old_release
trial "settings in a mixed cluster" a_weaker_member_shows
trial "hand-overs in a mixed cluster" two_releases_hand_over
exit "$status"
