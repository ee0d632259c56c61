//! Tests of the record of the cluster's settings.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use baton_messages::command::{Command, Refusal, Verdict};
use baton_messages::settings::{ClusterSettings, MAX_SETTING_BYTES, SettingsEntry};
use baton_messages::types::Timestamp;
use baton_storage::memory::{Disk, Keep};

use crate::common::*;

fn settings(window: &str) -> ClusterSettings {
    ClusterSettings { values: [("window".into(), window.into())].into(), ..ClusterSettings::default() }
}

#[tokio::test]
async fn a_record_replaces_only_its_predecessor_and_in_time() {
    let first = SettingsEntry::after(None, settings("1"));
    let next = |window: &str| SettingsEntry::after(Some(&first.record), settings(window));
    let chain = blocks(1);
    let time = chain[0].header().time;
    let in_time = SettingsEntry { before: Some(Timestamp(time.0 + 1)), ..next("3") };
    let cases = [
        (next("2"), false),
        (first.clone(), true),
        (first.clone(), false),
        (next(&"x".repeat(MAX_SETTING_BYTES + 1)), false),
        (SettingsEntry { before: Some(time), ..next("2") }, false),
        (in_time.clone(), true),
    ];
    let entries =
        (2..).zip(&cases).map(|(index, (entry, _))| normal(1, index, Command::Settings(entry.clone())));
    let block = normal(1, 1, Command::Block(block_entry(1, &chain[0])));
    let entries: Vec<_> = std::iter::once(block).chain(entries).collect();
    // The verdicts must not depend on how the log is split into batches.
    for batch in [1, entries.len()] {
        let disk = Disk::new();
        let store = create(&disk);
        let writer = store.writer(no_notify());
        let verdicts: Vec<_> =
            entries.chunks(batch).flat_map(|batch| writer.import(batch).unwrap()).collect();
        let refused = Verdict::Refused(Refusal::OutOfOrder, store.reader().tip());
        assert_eq!(
            verdicts[1..],
            cases.each_ref().map(|(_, ok)| if *ok { Verdict::Recorded } else { refused })
        );
        assert_eq!(store.reader().settings(), Some(in_time.record.clone()));
        disk.crash(Keep::All);
        assert_eq!(reopen(&disk).reader().settings(), Some(in_time.record.clone()));
    }
}
