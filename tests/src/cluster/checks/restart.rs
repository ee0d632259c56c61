//! Checks the state that a member would recover if it crashed at this moment (P3, P4).
//!
//! A real crash rarely hits the short window in which a disk is inconsistent. This check therefore opens a
//! copy of the disk several times per second, with some of the unsynced writes lost. The member itself keeps
//! running.

use std::collections::{BTreeMap, BTreeSet};

use baton_messages::command::Command;
use baton_messages::types::{Hash, Height, Tx};
use baton_storage::memory::{Disk, Keep};
use baton_storage::raft_types::Payload;
use baton_storage::{FIRST_SHARED, Head, LogIdRecord, Reader, Store};
use bytes::Bytes;
use futures::FutureExt;
use openraft::RaftLogReader;

use crate::cluster::host::Host;
use crate::cluster::observe::is_durable;

/// Time between two checks of a member. It is not a multiple of the block time, so that the checks hit every
/// phase of a block.
const INTERVAL_MS: u64 = 330;
/// Number of checks per rehearsal of a restore. It is odd, so that both kinds of crash precede one.
const REHEARSE_EVERY: usize = 23;

/// The state of this check for one member.
#[derive(Debug, Default)]
pub(super) struct Progress {
    next_ms: u64,
    count: usize,
    /// Height up to which all blocks are verified and durable.
    verified: Height,
    /// Two counts from the last check: the number of times that the store was reopened, and the number of
    /// gaps in the chain. If either count changes, the member is checked immediately.
    epoch: (u64, usize),
}

/// The height of each committed transaction.
#[derive(Debug, Default)]
pub(super) struct TxIndex {
    pub(super) heights: BTreeMap<Hash, Height>,
    pub(super) tip: Height,
}

impl TxIndex {
    /// Adds the transactions of the new blocks in `reader`. Returns whether the index now reaches the tip of
    /// `reader`.
    pub(super) fn extend(&mut self, reader: &Reader) -> bool {
        while self.tip < reader.tip().height {
            let Ok(Some(block)) = reader.block(self.tip.next()) else { return false };
            self.tip = self.tip.next();
            self.heights.extend(block.txs().iter().map(|tx| (tx.hash(), self.tip)));
        }
        true
    }
}

/// A member's store, opened from a copy of its disk.
struct Restarted<'a> {
    host: &'a Host,
    keep: Keep,
    disk: Disk,
    store: Store,
}

/// Checks a member, if a check is due.
pub(super) fn check(
    host: &Host,
    now_ms: u64,
    progress: &mut Progress,
    committed: &BTreeMap<Height, Hash>,
    txs: &mut TxIndex,
) {
    let Some(node) = host.node() else { return };
    let epoch = (host.with_machine(|machine| machine.disk.generation()), node.reader().gaps().len());
    let is_due = now_ms >= progress.next_ms || epoch != progress.epoch;
    if !is_due || host.power().is_off() || node.trouble().is_some() {
        return;
    }
    let machine = host.machine();
    progress.count += 1;
    let keep = if progress.count.is_multiple_of(2) || epoch != progress.epoch {
        Keep::All
    } else {
        Keep::Prefix(progress.count / 2 % (machine.disk.unsynced() + 1))
    };
    (progress.next_ms, progress.epoch) = (now_ms + INTERVAL_MS, epoch);
    let disk = machine.disk.after_crash(keep);
    let store = Store::in_memory_knowing(&disk, machine.options(), u8::MAX).unwrap_or_else(|error| {
        panic!("P4: after a crash ({keep:?}), the store of n{} does not open: {error}", host.index())
    });
    let restarted = Restarted { host, keep, disk, store };
    restarted.check_log(node.store());
    if keep == Keep::All {
        restarted.check_state(node.reader());
    }
    let verified = restarted.check_blocks(progress.verified, committed);
    progress.verified = verified.min(machine.disk.durable_tip());
    if host.uses_stored_queue() && txs.extend(node.reader()) {
        if progress.count % REHEARSE_EVERY == host.index() % REHEARSE_EVERY {
            super::rehearsal::check(&machine, &restarted.disk, txs);
        }
        restarted.check_queue(txs, node.store());
    }
}

impl Restarted<'_> {
    fn require(&self, holds: bool, promise: &str, problem: impl FnOnce() -> String) {
        assert!(holds, "{promise}: after a crash ({:?}), n{} {}", self.keep, self.host.index(), problem());
    }

    /// Checks that the crash keeps the member's vote, and every log entry that the member considers durable.
    /// Also checks that the last applied entry is in the log or is covered by the snapshot.
    fn check_log(&self, running: &Store) {
        let (before, after) = (running.log().vote(), self.store.log().vote());
        let term = |vote: Option<baton_storage::raft_types::Vote>| vote.map(|vote| vote.leader_id.term);
        self.require(term(after) >= term(before), "I10", || {
            format!("has the vote {after:?}, not {before:?}")
        });
        if let Some((term, index)) = running.reader().durable_log() {
            let id = LogIdRecord { term: term.0, index: index.0 };
            self.require(is_durable(&self.disk, id), "B13", || {
                format!("lacks {id:?}, which it counts as durable")
            });
        }
        let Some((index, term)) = self.store.reader().applied() else { return };
        let in_log = self.disk.entry(index.0, true).is_some_and(|entry| entry.0 == term.0);
        let in_snapshot = || {
            let head = self.disk.snapshot().and_then(|bytes| Head::decode(&bytes).ok());
            head.and_then(|head| head.log_id()).is_some_and(|last| last.index >= index.0)
        };
        self.require(in_log || in_snapshot(), "P4", || {
            format!("has applied entry {index}, which is not in its log")
        });
    }

    /// Checks that the state in memory equals the state on disk.
    fn check_state(&self, running: &Reader) {
        let reader = self.store.reader();
        let difference = running.replicated().difference(&reader.replicated());
        self.require(difference.is_none(), "P4", || {
            format!("has another state than in memory: {}", difference.clone().unwrap_or_default())
        });
        let (before, after) = (running.signs_alone_above(), reader.signs_alone_above());
        self.require(before == after, "P4", || format!("signs alone above {after:?}, not {before:?}"));
    }

    /// Checks that each block above `from` is the committed block, or is in a known gap. Returns the height
    /// up to which the disk has every block.
    fn check_blocks(&self, from: Height, committed: &BTreeMap<Height, Hash>) -> Height {
        let reader = self.store.reader();
        let (gaps, tip) = (reader.gaps(), reader.tip().height);
        for height in (from.max(reader.pruned()).0 + 1..=tip.0).map(Height) {
            if gaps.iter().any(|(first, last)| (*first..=*last).contains(&height)) {
                continue;
            }
            let found = reader.block(height).map(|block| block.map(|block| block.hash()));
            let is_right =
                matches!(found, Ok(Some(hash)) if committed.get(&height).is_none_or(|known| *known == hash));
            self.require(is_right, "P4", || format!("has {found:?} as block {height}"));
        }
        gaps.iter().map(|(first, _)| first.previous()).min().unwrap_or(tip)
    }

    /// Returns whether an entry that is not applied yet adds the transaction to the shared queue. After a power loss,
    /// a member applies its last entries again only once it knows that they are committed.
    fn will_add(&self, hash: Hash) -> bool {
        let from = self.store.reader().applied().map_or(0, |(index, _)| index.0 + 1);
        let entries = self.store.log().try_get_log_entries(from..).now_or_never();
        let entries = entries.expect("a store in memory does not wait").expect("the copy is not damaged");
        entries.iter().any(|entry| match &entry.payload {
            Payload::Normal(Command::Queue(entry)) => entry.added.iter().any(|tx| tx.hash() == hash),
            _ => false,
        })
    }

    /// Checks that the queue still has every transaction that is accepted but not yet committed. Also checks
    /// that no queued transaction could enter the chain a second time.
    fn check_queue(&self, txs: &TxIndex, running: &Store) {
        let queue = self.store.queue();
        let queued = queue.load().expect("the copy is not damaged");
        let checked = queue.checked().expect("the copy is not damaged").unwrap_or_default();
        let mut hashes: BTreeSet<Hash> = queued.iter().map(|(_, tx)| tx.hash()).collect();
        for hash in &hashes {
            let height = txs.heights.get(hash).filter(|height| **height <= checked);
            self.require(height.is_none(), "P3", || {
                format!("has {hash} of block {height:?} in a queue that is checked up to {checked}")
            });
        }
        // A committed entry holds a shared transaction, even if this member must apply that entry again.
        let shared = running
            .queue()
            .load()
            .unwrap_or_default()
            .into_iter()
            .filter(|(number, _)| *number >= FIRST_SHARED);
        hashes.extend(shared.map(|(_, tx)| tx.hash()));
        self.host.report_drops();
        let oracle = self.host.with_machine(|machine| machine.oracle.clone());
        for hash in oracle.accepted_by(self.host.index()) {
            let is_safe = hashes.contains(&hash)
                || txs.heights.contains_key(&hash)
                || self.will_add(hash)
                || oracle.excuse_absence(self.host.index(), &hash);
            self.require(is_safe, "P3", || format!("has lost {hash}, which it accepted"));
        }
        let local = |queued: Vec<(u64, Tx)>| {
            queued.into_iter().filter(|(number, _)| *number < FIRST_SHARED).collect::<Vec<_>>()
        };
        let queued = local(queued);
        if queued.is_empty() {
            return;
        }
        let new = Tx(Bytes::from_static(b"after the restart"));
        queue.append(vec![new.clone()], checked).now_or_never();
        let now = local(queue.load().expect("the copy is not damaged"));
        let is_appended = now.split_last().is_some_and(|(last, earlier)| last.1 == new && earlier == queued);
        self.require(is_appended, "P3", || "does not append behind its queued transactions".to_owned());
    }
}
