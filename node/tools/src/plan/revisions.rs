//! The history of a host's directory, by which `install.sh` recognises an outdated copy of the plan.
//!
//! Each line has a revision and the hash of the files. A revision is the hash of the previous line and the files, so
//! two copies share it only if they have the same history. A host accepts a directory that lists its own revision.
//!
//! A pipeline may restore the directory from secrets that are older than these histories. Its history then begins with
//! the line [`UNTRACKED`], for which a host only warns.

use std::path::Path;

use baton_base::exit::ExitError;
use baton_messages::types::Hash;
use baton_ports::signer::files::{self, FileError};

use super::nodes::Node;
use super::{names_in, update};

const FILE: &str = "revisions";
/// The first line of a history that may lack earlier revisions. `install.sh` has the same word.
const UNTRACKED: &str = "untracked\n";
/// Number of revisions that a host can miss before it needs `--overwrite`.
const MAX_REVISIONS: usize = 1000;
const MAX_BYTES: u64 = 1 << 20;

/// Returns a hash of the contents of all files below a directory, without their history.
pub(super) fn digest(directory: &Path) -> String {
    let mut hashes = String::new();
    let mut open = vec![directory.to_owned()];
    while let Some(path) = open.pop() {
        open.extend(names_in(&path).iter().filter(|name| *name != FILE).map(|name| path.join(name)));
        hashes.extend(std::fs::read(path).map(|bytes| Hash::of(&bytes).to_string()));
    }
    Hash::of(hashes.as_bytes()).to_string()
}

/// Marks a host that an earlier run has written, if it has no history.
pub(super) fn mark_untracked(node: &Node<'_>) -> Result<(), ExitError> {
    let path = node.directory.join(FILE);
    if node.config.files.node_key().exists() && !path.exists() {
        update(&path, UNTRACKED.as_bytes())?;
    }
    Ok(())
}

/// Removes that mark once an operation has ended. Copies that are made from now on have a history.
pub(super) fn confirm(directory: &Path) -> Result<(), ExitError> {
    let path = directory.join(FILE);
    if let Some(revisions) = read(&path)?.strip_prefix(UNTRACKED) {
        update(&path, revisions.as_bytes())?;
    }
    Ok(())
}

fn read(path: &Path) -> Result<String, ExitError> {
    match files::read_public(path, MAX_BYTES) {
        Err(FileError::Missing { .. }) => Ok(String::new()),
        bytes => Ok(String::from_utf8_lossy(&bytes.map_err(ExitError::config)?).into_owned()),
    }
}

/// Adds a revision if a file of the host has changed since the last one.
pub(super) fn record(directory: &Path) -> Result<(), ExitError> {
    let path = directory.join(FILE);
    let text = read(&path)?;
    let mut lines: Vec<_> = text.lines().collect();
    let last = lines.last().copied().unwrap_or_default();
    let contents = digest(directory);
    if last.ends_with(&contents) {
        return Ok(());
    }
    let next = format!("{} {contents}\n", Hash::of(format!("{last}{contents}").as_bytes()));
    lines.push(&next);
    update(&path, lines[lines.len().saturating_sub(MAX_REVISIONS)..].join("\n").as_bytes()).map(drop)
}
