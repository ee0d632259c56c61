//! Reports tests that cannot run on this machine.

use std::fs::OpenOptions;
use std::io::Write;

/// Reports that `check` is skipped because this machine lacks a capability, such as `root`,
/// `network-namespaces`, `mount`, `chromium` or `go`. The caller should then return.
///
/// The output of passing tests is hidden, so the report is also appended to the file named by `BATON_SKIPS`.
/// `make test` reads this file, and fails on skips that `tests/allowed-skips.txt` does not allow.
///
/// # Panics
///
/// Panics if the report cannot be written, because an unreported skip would look like a pass.
pub fn skip(check: &str, capability: &str, reason: &str) {
    let line = format!("BATON-SKIP {check} {capability} {reason}\n");
    eprint!("{line}");
    let Some(path) = std::env::var_os("BATON_SKIPS") else { return };
    let file = OpenOptions::new().append(true).create(true).open(&path);
    // A single write keeps the lines of concurrent tests from interleaving.
    let written = file.and_then(|mut file| file.write_all(line.as_bytes()));
    written.unwrap_or_else(|error| panic!("cannot write a skip to {}: {error}", path.display()));
}
