//! Opens the homes, backups and archives that the last release has written. `make nightly` opens those of the others.

use std::process::{Command, Stdio};

use sim::process::{Apart, baton};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/released-stores.sh");
const STORES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../outside/3ea38191/stores.tar.gz");

#[test]
fn the_last_releases_stores_open() {
    if Apart::of("released_stores::the_last_releases_stores_open") == Apart::Done {
        return;
    }
    let mut script = Command::new(SCRIPT);
    let output =
        script.arg("open").arg(baton()).arg(STORES).stdin(Stdio::null()).output().expect("bash is there");
    let report = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{report}");
    for engine in ["kv", "evm"] {
        for source in ["home", "backup", "archive"] {
            assert!(report.contains(&format!("the {source} of the {engine} chain has opened")), "{report}");
        }
    }
}
