//! Runs the main guides of the last release against this binary. `make nightly` runs the others.

use std::process::{Command, Stdio};

use sim::process::{Apart, baton};

fn follow(test: &str, scenario: &str) {
    if Apart::of(&format!("released_guides::{test}")) == Apart::Done {
        return;
    }
    let output = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/released-guides.sh"))
        .arg(scenario)
        .env("BATON_BIN", baton())
        .stdin(Stdio::null())
        .output()
        .expect("bash is there");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn released_guides_start_a_first_chain() {
    follow("released_guides_start_a_first_chain", "first-chain");
}

#[test]
fn released_guides_build_a_cluster() {
    follow("released_guides_build_a_cluster", "cluster");
}

#[test]
fn released_guides_rotate_the_key() {
    follow("released_guides_rotate_the_key", "rotation");
}

#[test]
fn released_guides_restore_a_backup() {
    follow("released_guides_restore_a_backup", "backup");
}

#[test]
fn released_guides_change_the_fees() {
    follow("released_guides_change_the_fees", "fees");
}
