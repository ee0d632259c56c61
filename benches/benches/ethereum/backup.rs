//! Measures a backup, its check and its restore, beside a plain copy of the same files.

use std::path::Path;
use std::time::Instant;

use crate::genesis::Genesis;
use crate::options::{Kind, Options};
use crate::site::Site;
use crate::stored::file_bytes;
use crate::table::Table;
use crate::{process, state, stores};

const COMMANDS: [(&str, &str); 3] = [
    ("create", "backup create ./backup --home ./node0 --with-key"),
    ("verify", "backup verify ./backup"),
    (
        "restore",
        "backup restore ./backup --home ./restored --others-are-gone --signer.passphrase_file ./passphrase",
    ),
];

/// Copies the backup durably, and computes its checksums.
const COPY: &str =
    r#"cd "$0" && cp -r backup copy && sync -f copy && find copy -type f -exec sha256sum {} +"#;

pub fn print(options: &Options, genesis: &Genesis) {
    for slots in &options.slots {
        let mut table = Table::default();
        for system in (0..options.rounds).flat_map(|_| options.systems_of(Kind::One)) {
            let copy = stores::temporary_copy(&state::prepare(options, system, genesis, *slots));
            let site = Site { options, system, directory: copy.path() };
            let mut add_time = |row: &str, work: &dyn Fn()| {
                let began = Instant::now();
                work();
                table.add(&format!("{row}, s"), &system.name, began.elapsed().as_secs_f64());
            };
            for (row, command) in COMMANDS {
                add_time(row, &|| site.run(command));
            }
            let directory = copy.path().display().to_string();
            add_time("`cp` and `sha256sum`", &|| {
                process::run(Path::new("sh"), &site.log(), &["-c", COPY, &directory])
            });
            let bytes = file_bytes(&copy.path().join("backup"), "").expect("the backup is complete");
            table.add("size, MB", &system.name, bytes as f64 / 1e6);
        }
        table.with_ratios(&options.comparisons()).print(&format!("A backup with {slots} slots"));
    }
}
