//! Checks a member's claims in the archive at the moment of the write, so that no later repair hides a false one.
//!
//! - The head lists only blocks and snapshots that were uploaded, and no member deletes what it still lists (P14).
//! - A check is complete only after it has read all that the head listed throughout (P14).
//! - The member that first uploads a block has executed it (P10).
//!
//! The record has only the members' own requests. Faults change the bucket directly, so no member is blamed for a
//! lost object, or for repeating a head that it has read.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use baton_actors::retention::archive::{Archive, HEAD, HEAD_COPY, Head, NEWEST};
use baton_messages::codec;
use baton_messages::snapshot::Manifest;
use baton_messages::types::{Hash, Height, Timestamp};
use baton_ports::archive::Objects;
use baton_ports::world::Clock;
use bytes::Bytes;
use futures::stream::BoxStream;
use parking_lot::{Mutex, MutexGuard};

use crate::cluster::Executions;
use crate::run::SimClock;

/// Maximum age of the head with which a check begins.
const HEAD_AGE_NANOS: u64 = 1_000_000_000;

/// A successful request that a check may rest on.
#[derive(Debug)]
enum Access {
    /// A read or a write of the head, with its sealed blocks and its snapshots.
    Head { blocks: Range<u64>, snapshots: Vec<Height> },
    /// A read of a sealed run.
    Run(Range<u64>),
    /// A read or a write of a snapshot's object. A check does not read a replacement back.
    Snapshot(String),
}

/// The requests of all members of a chain.
#[derive(Debug, Default)]
struct Record {
    /// The blocks that a sealed run had.
    sealed: BTreeSet<u64>,
    /// The highest block that any run had, or was about to have.
    published: u64,
    /// The highest block that [`NEWEST`] had.
    newest: u64,
    /// The uploaded objects of snapshots that no member has deleted.
    snapshot_objects: BTreeSet<String>,
    /// The number of chunks of each uploaded snapshot.
    chunk_counts: BTreeMap<Height, usize>,
    /// The highest `first`, `sealed` and `last` of any head.
    listed_first: u64,
    listed_sealed: u64,
    listed_last: u64,
    /// The snapshots that any head has listed, and those that a later head has omitted.
    listed: BTreeSet<Height>,
    retired: BTreeSet<Height>,
    /// The checks that any head has called complete, by their start.
    completed: BTreeSet<u64>,
    accesses: Vec<(Timestamp, Access)>,
}

impl Record {
    /// Checks a write before it is sent. `executed` is the highest block of the member's engine, if it is known.
    fn check_put(&mut self, name: &str, content: &[u8], executed: Option<Height>) {
        if let Some(head) = head_in(name, content) {
            self.check_listing(&head);
            self.check_completion(&head);
        } else if let Some(blocks) = blocks_in(name, content) {
            let last = blocks.end.saturating_sub(1);
            if let Some(executed) = executed {
                assert!(
                    last <= self.published.max(executed.0),
                    "P10: a member archived block {last}, and its engine was never beyond {executed}"
                );
            }
            self.published = self.published.max(last);
        }
    }

    fn check_listing(&self, head: &Head) {
        for height in head.first.0.max(self.listed_sealed.saturating_add(1))..=head.sealed.0 {
            assert!(
                self.sealed.contains(&height),
                "P14: the head lists block {height}, which no sealed run has"
            );
        }
        assert!(
            head.last.0 <= self.newest.max(self.listed_last),
            "P14: the head lists block {}, and the upload has reached {}",
            head.last,
            self.newest
        );
        for snapshot in head.snapshots.iter().filter(|snapshot| !self.listed.contains(&snapshot.height)) {
            for name in self.names_of(snapshot.height) {
                assert!(
                    self.snapshot_objects.contains(&name),
                    "P14: the head lists a snapshot without {name}"
                );
            }
        }
    }

    fn check_completion(&self, head: &Head) {
        let Some(began) = head.check.completed else { return };
        // Such a head admits that the check has skipped objects.
        if self.completed.contains(&began.0) || head.check.cold.is_some() {
            return;
        }
        let mut blocks = sealed_blocks(head);
        let mut snapshots = snapshot_heights(head);
        for access in self.accesses_since(began.0.saturating_sub(HEAD_AGE_NANOS)) {
            if let Access::Head { blocks: listed_blocks, snapshots: listed_snapshots } = access {
                blocks = blocks.start.max(listed_blocks.start)..blocks.end.min(listed_blocks.end);
                snapshots.retain(|height| listed_snapshots.contains(height));
            }
        }
        let mut unread_blocks: BTreeSet<u64> = blocks.collect();
        let mut unread_objects: BTreeSet<String> =
            snapshots.into_iter().flat_map(|height| self.names_of(height)).collect();
        for access in self.accesses_since(began.0) {
            match access {
                Access::Run(run) => unread_blocks.retain(|height| !run.contains(height)),
                Access::Snapshot(name) => {
                    unread_objects.remove(name);
                }
                Access::Head { .. } => {}
            }
        }
        assert!(
            unread_blocks.is_empty() && unread_objects.is_empty(),
            "P14: a complete check has not read the blocks {unread_blocks:?} and the objects {unread_objects:?}"
        );
    }

    fn check_delete(&self, name: &str) {
        let height_at = |segment: usize| name.split('/').nth(segment)?.parse::<u64>().ok();
        let is_listed = if name.starts_with("snapshots/") {
            height_at(1)
                .map(Height)
                .is_some_and(|height| self.listed.contains(&height) && !self.retired.contains(&height))
        } else {
            name.starts_with("blocks/") && height_at(2).is_some_and(|first| first >= self.listed_first)
        };
        assert!(!is_listed, "P14: a member deleted {name}, which the head lists");
    }

    fn on_read(&mut self, now: Timestamp, name: &str, content: &[u8]) {
        if let Some(blocks) = blocks_in(name, content).filter(|_| name != NEWEST) {
            self.accesses.push((now, Access::Run(blocks)));
        }
        self.on_access(now, name, content);
    }

    fn on_written(&mut self, now: Timestamp, name: &str, content: &[u8]) {
        if name.starts_with("snapshots/") {
            self.snapshot_objects.insert(name.to_owned());
            if name.ends_with("/manifest")
                && let Ok(manifest) = codec::decode::<Manifest>(content)
            {
                self.chunk_counts.insert(manifest.height, manifest.chunks.len());
            }
        }
        self.on_access(now, name, content);
    }

    fn on_access(&mut self, now: Timestamp, name: &str, content: &[u8]) {
        if let Some(head) = head_in(name, content) {
            let snapshots = snapshot_heights(&head);
            self.listed_first = self.listed_first.max(head.first.0);
            self.listed_sealed = self.listed_sealed.max(head.sealed.0);
            self.listed_last = self.listed_last.max(head.last.0);
            self.completed.extend(head.check.completed.map(|began| began.0));
            self.listed.extend(snapshots.iter().copied());
            // The copy is older than the head.
            if name == HEAD {
                self.retired.extend(self.listed.iter().copied().filter(|height| !snapshots.contains(height)));
                self.accesses.push((now, Access::Head { blocks: sealed_blocks(&head), snapshots }));
            }
        } else if let Some(blocks) = blocks_in(name, content) {
            let last = blocks.end.saturating_sub(1);
            self.published = self.published.max(last);
            if name == NEWEST {
                self.newest = self.newest.max(last);
            } else {
                self.sealed.extend(blocks);
            }
        } else if name.starts_with("snapshots/") {
            self.accesses.push((now, Access::Snapshot(name.to_owned())));
        }
    }

    /// Returns the accesses from the first one at or after this time. A later one may have a clock that is behind.
    fn accesses_since(&self, nanos: u64) -> impl Iterator<Item = &Access> {
        self.accesses.iter().skip_while(move |(time, _)| time.0 < nanos).map(|(_, access)| access)
    }

    /// Returns the names of a snapshot's objects.
    fn names_of(&self, height: Height) -> Vec<String> {
        let count = self.chunk_counts.get(&height).copied().unwrap_or(0);
        let chunks = (0..count).map(|index| format!("{index:06}"));
        let parts = chunks.chain(["manifest".to_owned(), "next".to_owned()]);
        parts.map(|part| format!("snapshots/{height}/{part}")).collect()
    }
}

fn sealed_blocks(head: &Head) -> Range<u64> {
    head.first.0..head.sealed.0.saturating_add(1)
}

fn snapshot_heights(head: &Head) -> Vec<Height> {
    head.snapshots.iter().map(|snapshot| snapshot.height).collect()
}

/// Decodes an object if it is the head or its copy.
fn head_in(name: &str, content: &[u8]) -> Option<Head> {
    if name == HEAD || name == HEAD_COPY { serde_json::from_slice(content).ok() } else { None }
}

/// Returns the heights in an object if it is a run: a height, two items per block, and a checksum.
fn blocks_in(name: &str, content: &[u8]) -> Option<Range<u64>> {
    if !name.starts_with("blocks/") {
        return None;
    }
    let (first, mut rest) = content.split_first_chunk::<8>()?;
    let mut items = 0_u64;
    while rest.len() > size_of::<Hash>() {
        let (len, tail) = rest.split_first_chunk::<4>()?;
        rest = tail.get(u32::from_be_bytes(*len) as usize..)?;
        items += 1;
    }
    let first = u64::from_be_bytes(*first);
    Some(first..first.checked_add(items / 2)?)
}

/// The record of one chain's archive. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Claims(Arc<Mutex<Record>>);

impl Claims {
    fn lock(&self) -> MutexGuard<'_, Record> {
        self.0.lock()
    }

    /// Returns one member's connection to `archive`, which checks each request and takes no time of its own.
    pub(crate) fn watch(&self, archive: Archive, clock: SimClock, executions: Option<Executions>) -> Archive {
        Archive(Arc::new(Watched { inner: archive.0, claims: self.clone(), clock, executions }))
    }
}

#[derive(Debug)]
struct Watched {
    inner: Arc<dyn Objects>,
    claims: Claims,
    clock: SimClock,
    executions: Option<Executions>,
}

#[async_trait]
impl Objects for Watched {
    async fn get(&self, name: &str, max_bytes: usize) -> io::Result<Option<Bytes>> {
        let found = self.inner.get(name, max_bytes).await?;
        if let Some(content) = &found {
            self.claims.lock().on_read(self.clock.now(), name, content);
        }
        Ok(found)
    }

    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        let executed = self.executions.as_ref().map(Executions::highest);
        self.claims.lock().check_put(name, &content, executed);
        self.inner.put(name, content.clone()).await?;
        self.claims.lock().on_written(self.clock.now(), name, &content);
        Ok(())
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        self.claims.lock().check_delete(name);
        self.inner.delete(name).await?;
        self.claims.lock().snapshot_objects.remove(name);
        Ok(())
    }

    fn list(&self, folder: &str) -> BoxStream<'static, io::Result<String>> {
        self.inner.list(folder)
    }

    fn keeps_versions(&self) -> bool {
        self.inner.keeps_versions()
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use baton_actors::retention::archive::Listed;

    use super::*;

    const SEALED: &str = "blocks/000000/000000000001";
    const BEGAN: Timestamp = Timestamp(5 * HEAD_AGE_NANOS);

    /// A description, whether the claim is true, and the requests that make it.
    type Case = (&'static str, bool, fn(&mut Record));

    /// Encodes a run of one block with empty items.
    fn run(height: u64) -> Vec<u8> {
        let mut bytes = height.to_be_bytes().to_vec();
        bytes.extend([0; 8 + size_of::<Hash>()]);
        bytes
    }

    /// Writes the head of an archive with one sealed block, after a change.
    fn put_head(record: &mut Record, change: fn(&mut Head)) {
        let mut head = Head { first: Height(1), sealed: Height(1), last: Height(2), ..Head::default() };
        change(&mut head);
        put(record, HEAD, &serde_json::to_vec(&head).unwrap());
    }

    /// Writes an object as a member that has executed block 2.
    fn put(record: &mut Record, name: &str, content: &[u8]) {
        record.check_put(name, content, Some(Height(2)));
        record.on_written(Timestamp(0), name, content);
    }

    #[test]
    fn a_false_claim_fails_when_it_is_made() {
        let cases: [Case; 8] = [
            ("the same head", true, |record| put_head(record, |_| {})),
            ("a block that was not executed", false, |record| put(record, NEWEST, &run(3))),
            ("a block that was not uploaded", false, |record| put_head(record, |head| head.last = Height(3))),
            ("a block that was not sealed", false, |record| put_head(record, |head| head.sealed = Height(2))),
            ("a snapshot that was not uploaded", false, |record| {
                put_head(record, |head| head.snapshots.push(Listed::default()));
            }),
            ("the deletion of a listed run", false, |record| record.check_delete(SEALED)),
            ("a check that read the run", true, |record| {
                record.on_read(BEGAN, SEALED, &run(1));
                put_head(record, |head| head.check.completed = Some(BEGAN));
            }),
            ("a check that began after the read", false, |record| {
                record.on_read(Timestamp(0), SEALED, &run(1));
                put_head(record, |head| head.check.completed = Some(BEGAN));
            }),
        ];
        for (case, is_true, claim) in cases {
            let mut record = Record::default();
            put(&mut record, SEALED, &run(1));
            put(&mut record, NEWEST, &run(2));
            put_head(&mut record, |_| {});
            assert_eq!(catch_unwind(AssertUnwindSafe(|| claim(&mut record))).is_ok(), is_true, "{case}");
        }
    }
}
