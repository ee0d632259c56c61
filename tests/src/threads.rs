//! Tests the ordering between the storage thread and its callers.
//!
//! Simulated histories run storage jobs inline, so they cannot show whether a caller overtakes a queued job.
//! This module therefore uses the real storage thread, and blocks it in a sync. While the thread is blocked,
//! a member starts one `Step`: it installs a snapshot or applies log entries. Then the power fails, either
//! immediately or once the thread has advanced to its next sync. The surviving log and applied state must be
//! consistent (P4).
//!
//! The thread advances only when the test releases it, so each run is determined by its seed.

use std::future::poll_fn;
use std::io;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::task::Poll;
use std::time::Duration;

use baton_messages::chain::Block;
use baton_messages::command::{BlockEntry, Command, ForcedPosition};
use baton_messages::types::{StateRoot, Term, Tx};
use baton_ports::build;
use baton_storage::memory::{Disk, Effect, EffectOutcome, Hook, Keep};
use baton_storage::raft_types::{Entry, LogId, Payload, log_id};
use baton_storage::{Completion, Head, LogStore, OpenOptions, Store, StoreError, TypeConfig};
use bytes::Bytes;
use futures::executor::block_on;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage, RaftStateMachine};
use openraft::type_config::TypeConfigExt;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use crate::history::Broken;
use crate::node::{Machine, START};

/// The term of the member's log entries, and the term of the new leader that replaces the log's tail.
const TERMS: (u64, u64) = (1, 2);

/// Maximum wait for a sync to begin. After this time, the sync is considered missing.
const SYNC_TIMEOUT: Duration = Duration::from_secs(20);

/// Blocks the storage thread in each sync until the test releases it.
struct SyncGate {
    syncing: Receiver<()>,
    resume: Sender<()>,
}

impl SyncGate {
    fn on(disk: &Disk) -> Self {
        let ((began, syncing), (resume, wait)) = (channel(), channel::<()>());
        let wait = Mutex::new(wait);
        let hook: Hook = Arc::new(move |effect| {
            // Syncs no longer block once the gate is dropped.
            if effect == Effect::BeforeSync && began.send(()).is_ok() {
                let _ = wait.lock().recv();
            }
            EffectOutcome::Continue
        });
        disk.set_hook(Some(hook));
        Self { syncing, resume }
    }

    /// Waits until the storage thread is blocked in a sync.
    fn wait_until_blocked(&self) -> io::Result<()> {
        let missing = |_| io::Error::other("the storage thread does not sync what must be durable");
        self.syncing.recv_timeout(SYNC_TIMEOUT).map_err(missing)
    }

    /// Lets the current sync finish. The thread blocks again in the next sync.
    fn release(&self) {
        self.resume.send(()).expect("the storage thread waits");
    }
}

/// The member's action while its storage thread is blocked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// The member installs a new leader's snapshot, which replaces the tail of its log.
    Install,
    /// The member is the leader and applies its own entries, which the followers have already stored.
    Apply,
}

/// Builds the blocks of one leader's chain.
struct ChainBuilder {
    machine: Machine,
    blocks: Vec<Arc<Block>>,
}

impl ChainBuilder {
    fn new(seed: u64) -> Self {
        Self { machine: Machine::new(seed), blocks: vec![] }
    }

    fn options(&self, completion: Completion) -> OpenOptions {
        let genesis = self.machine.genesis.clone();
        let chain_id = genesis.chain_id.clone();
        OpenOptions { path: PathBuf::from("memory"), chain_id, genesis, completion }
    }

    /// Builds the next block and returns it as the log entry at `index`. Block entries start at index 1.
    fn next(&mut self, index: u64, term: u64) -> Entry {
        let (parent, genesis) = (self.blocks.last().map(Arc::as_ref), &self.machine.genesis);
        let tx = Tx(Bytes::from(format!("{term}.{index}=1")));
        let (root, proposer) = (StateRoot::default(), &genesis.proposer_address);
        let block = Arc::new(build::next_block(genesis, parent, &root, proposer, START, vec![tx]));
        self.blocks.push(block.clone());
        let block = BlockEntry { term: Term(term), block, tail: None, forced: ForcedPosition::default() };
        Entry { log_id: log_id(term, index), payload: Payload::Normal(Command::Block(block)) }
    }
}

fn blank(term: u64, index: u64) -> Entry {
    Entry { log_id: log_id(term, index), payload: Payload::Blank }
}

/// Appends entries to the log without waiting for them to become durable.
async fn append(log: &mut LogStore, entries: Vec<Entry>) -> io::Result<()> {
    let (sender, _) = TypeConfig::oneshot();
    log.append(entries, IOFlushed::signal(sender)).await
}

/// Builds the snapshot of a new leader. That leader's log starts with the entries in `common`, and continues
/// with its own entries up to index `covered`.
fn new_leader_snapshot(builder: &ChainBuilder, common: &[Entry], covered: u64) -> Result<Head, StoreError> {
    let mut other = ChainBuilder {
        machine: builder.machine.clone(),
        blocks: builder.blocks[..common.len() - 1].to_vec(),
    };
    let store =
        Store::create_in_memory(&Disk::new(), other.options(Completion::Inline), uuid::Uuid::from_u128(2));
    let writer = store.expect("an empty disk").writer(Box::new(|_| {}));
    writer.import(common)?;
    let next = common.len() as u64;
    writer.import(&[blank(TERMS.1, next)])?;
    let later: Vec<Entry> = (next + 1..=covered).map(|index| other.next(index, TERMS.1)).collect();
    writer.import(&later)?;
    writer.build_head()
}

/// The point at which the power fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CrashPoint {
    /// While the storage thread syncs the writes that precede the step.
    Before,
    /// After the step's writes, but before they are durable.
    After,
}

/// Crashes a member while its storage thread is in a sync. Returns the inconsistency found on its disk, if
/// any.
#[must_use]
pub fn broken_order(seed: u64) -> Option<Broken> {
    let text = block_on(crash(seed)).err()?;
    Some(Broken { promise: "P4".to_owned(), at_ms: 0, text: format!("P4: {text}") })
}

async fn crash(seed: u64) -> Result<(), String> {
    let mut rng = StdRng::seed_from_u64(seed ^ 0x7468_7265_6164_7300);
    let mut below = |end: u64| rng.next_u64() % end;
    let step = if below(2) == 0 { Step::Install } else { Step::Apply };
    let crash_point = if below(2) == 0 { CrashPoint::Before } else { CrashPoint::After };
    let (common, own) = (2 + below(4), 2 + below(4));
    let kept = usize::try_from(below(6)).unwrap_or_default();
    let (mut builder, disk) = (ChainBuilder::new(seed), Disk::new());
    let storage = uuid::Uuid::from_u128(1);
    let store = Store::create_in_memory(&disk, builder.options(Completion::Thread), storage);
    let store = store.map_err(|error| error.to_string())?;

    let mut entries = vec![blank(TERMS.0, 0)];
    entries.extend((1..common).map(|index| builder.next(index, TERMS.0)));
    let head =
        new_leader_snapshot(&builder, &entries, common + own - 1).map_err(|error| error.to_string())?;
    let tail: Vec<Entry> = (common..common + own).map(|index| builder.next(index, TERMS.0)).collect();
    let began = async {
        append(&mut store.log(), entries.clone()).await?;
        apply(&store, entries).await?;
        match step {
            Step::Install => install(&store, &disk, (tail, head), crash_point).await,
            Step::Apply => apply_own(&store, &disk, tail, crash_point).await,
        }
    };
    let gate = began.await.map_err(|error| format!("{step:?} failed before the crash: {error}"))?;
    disk.crash(if kept == 5 { Keep::All } else { Keep::Prefix(kept) });
    disk.set_hook(None);
    // Dropping the store ends the storage thread.
    drop(gate);
    drop(store);

    let store = Store::in_memory(&disk, builder.options(Completion::Inline));
    let store = store.map_err(|error| format!("{error}, after {step:?} and a crash"))?;
    check_consistency(&store).await.map_err(|text| format!("{text}, after {step:?} and a crash"))
}

async fn apply(store: &Store, entries: Vec<Entry>) -> io::Result<()> {
    let entries: Vec<_> = entries.into_iter().map(|entry| Ok((entry, None))).collect();
    store.state_machine(Box::new(|_| {})).apply(futures::stream::iter(entries)).await
}

/// Truncates the log and installs a snapshot in place of its tail.
async fn install(
    store: &Store,
    disk: &Disk,
    (tail, head): (Vec<Entry>, Head),
    crash_point: CrashPoint,
) -> io::Result<SyncGate> {
    let mut log = store.log();
    let (first, last) = (tail[0].log_id.index, tail[tail.len() - 1].log_id.index);
    append(&mut log, tail).await?;
    store.sync().await.map_err(io::Error::other)?;
    let gate = SyncGate::on(disk);
    append(&mut log, vec![blank(TERMS.0, last + 1)]).await?;
    gate.wait_until_blocked()?;
    log.truncate_after(Some(log_id(TERMS.0, first - 1))).await?;
    let meta = head.meta().map_err(io::Error::other)?;
    let (mut machine, covered) = (store.state_machine(Box::new(|_| {})), meta.last_log_id);
    let is_written = || store.reader().applied().map(|(index, _)| index.0) == covered.map(|last| last.index);
    drive_to_crash_point(machine.install_snapshot(&meta, Box::new(head)), is_written, &gate, crash_point)
        .await?;
    Ok(gate)
}

/// Applies a leader's own entries before they are durable locally.
async fn apply_own(
    store: &Store,
    disk: &Disk,
    tail: Vec<Entry>,
    crash_point: CrashPoint,
) -> io::Result<SyncGate> {
    store.sync().await.map_err(io::Error::other)?;
    let (gate, last) = (SyncGate::on(disk), tail[tail.len() - 1].log_id.index);
    append(&mut store.log(), vec![tail[0].clone()]).await?;
    gate.wait_until_blocked()?;
    append(&mut store.log(), tail[1..].to_vec()).await?;
    let is_written = || store.reader().applied().is_some_and(|(index, _)| index.0 == last);
    drive_to_crash_point(apply(store, tail), is_written, &gate, crash_point).await?;
    Ok(gate)
}

/// Drives `step` to the crash point.
///
/// For `Before`, polls the step once while the storage thread is blocked. For `After`, releases the thread,
/// then waits until the step's data is written and the thread is blocked in the next sync.
async fn drive_to_crash_point(
    step: impl Future<Output = io::Result<()>>,
    is_written: impl Fn() -> bool,
    gate: &SyncGate,
    crash_point: CrashPoint,
) -> io::Result<()> {
    let mut step = pin!(step);
    if crash_point == CrashPoint::Before {
        return match futures::poll!(&mut step) {
            Poll::Ready(ended) => ended,
            Poll::Pending => Ok(()),
        };
    }
    gate.release();
    poll_fn(|cx| match step.as_mut().poll(cx) {
        Poll::Pending if !is_written() => Poll::Pending,
        Poll::Pending => Poll::Ready(Ok(())),
        Poll::Ready(ended) => Poll::Ready(ended),
    })
    .await?;
    gate.wait_until_blocked()?;
    Ok(())
}

/// Part of the error message for a log entry that a snapshot should have replaced.
const STALE_ENTRY: &str = "the log still has";

/// Checks that the applied state is consistent with the log.
async fn check_consistency(store: &Store) -> Result<(), String> {
    let mut log = store.log();
    let entries = log.try_get_log_entries(..).await;
    let entries = entries.map_err(|error| format!("the log is not readable: {error}"))?;
    let Some((index, term)) = store.reader().applied() else { return Ok(()) };
    let applied = log_id(term.0, index.0);
    let snapshot = store.writer(Box::new(|_| {})).current_head().map_err(|error| error.to_string())?;
    let is_covered = snapshot.and_then(|head| head.log_id()) >= Some(applied);
    let last: Option<LogId> = entries.last().map(|entry| entry.log_id);
    if !is_covered && last.is_none_or(|last| last.index < applied.index) {
        return Err(format!("{applied} is applied, and the log ends with {last:?}"));
    }
    match entries.iter().find(|entry| entry.log_id.index >= applied.index && entry.log_id < applied) {
        Some(other) => Err(format!("{applied} is applied, but {STALE_ENTRY} {}", other.log_id)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_step_overtakes_queued_storage_jobs() {
        for seed in 0..200 {
            assert_eq!(broken_order(seed), None, "seed {seed}");
        }
    }

    #[cfg(feature = "mutations")]
    #[test]
    fn a_snapshot_that_overtakes_the_log_truncation_is_detected() {
        use baton_messages::mutation::{Mutation, plant};

        plant(Some(Mutation::SnapshotOvertakes));
        let found = (0..50).find_map(broken_order);
        plant(None);
        assert!(found.is_some_and(|broken| broken.text.contains(STALE_ENTRY)));
    }
}
