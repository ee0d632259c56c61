//! Records the Git commit of an optimised build in `BATON_COMMIT`, for `baton version`.
//!
//! `BATON_GIT_SHA` names the commit of a source tree without Git data. Debug and test builds record no commit,
//! because every commit would otherwise rebuild all tests.

use std::env;
use std::path::Path;
use std::process::Command;

/// The workspace's root, relative to this package.
const ROOT: &str = "..";

/// The paths, relative to the root, from which the binary is built.
const SOURCES: [&str; 6] = ["Cargo.toml", "Cargo.lock", "messages", "storage", "actors", "node"];

fn main() {
    println!("cargo::rerun-if-env-changed=BATON_GIT_SHA");
    let named = env::var("BATON_GIT_SHA").ok().filter(|sha| !sha.is_empty());
    if let Some(commit) = named.or_else(checked_out) {
        println!("cargo::rustc-env=BATON_COMMIT={commit}");
    }
}

/// Returns the checked-out commit, with the suffix `-modified` if the sources differ from it.
fn checked_out() -> Option<String> {
    // Without `.git` in the root, Git would report the commit of an enclosing repository.
    if env::var("PROFILE").ok()? != "release" || !Path::new(ROOT).join(".git").exists() {
        return None;
    }
    let commit = git(&["rev-parse", "--short=12", "HEAD"])?;
    // Git appends to this log whenever HEAD moves. A missing path would rerun the script in every build.
    let moves = git(&["rev-parse", "--git-path", "logs/HEAD"])?;
    let watched = SOURCES.into_iter().chain([moves.as_str()]).map(|path| Path::new(ROOT).join(path));
    for path in watched.filter(|path| path.exists()) {
        println!("cargo::rerun-if-changed={}", path.display());
    }
    let changes = git(&[&["status", "--porcelain", "--untracked-files=no", "--"], &SOURCES[..]].concat())?;
    Some(if changes.is_empty() { commit } else { format!("{commit}-modified") })
}

/// Runs Git in the root and returns its output, or `None` if Git is missing or fails.
fn git(args: &[&str]) -> Option<String> {
    let output = Command::new("git").arg("--no-optional-locks").args(args).current_dir(ROOT).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
