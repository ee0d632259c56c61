//! The journal writes audit events to a file, one JSON object per line.
//!
//! On a member, it records committed blocks, leadership and membership changes, operator commands, refused
//! connections, and disputed state roots. On a full or light node, it records applied blocks and detected forks.
//!
//! The file is meant for operators, for example to compare members after an incident. Node behaviour does not
//! depend on it. Written lines survive a process crash.
//!
//! The journal can miss blocks because of a restart or a full mailbox. It then *backfills* them: it writes
//! their lines later, from the store. Such lines lack the log term and index.
//!
//! Most empty blocks can be omitted, because the hash in the next line depends on theirs.

mod recent;

use std::collections::BTreeMap;
use std::path::Path;

use actix::{Actor, Context, Handler, MessageResult};
use baton_messages::chain::Data;
use baton_messages::cluster::{CommandAudited, HandshakeRefused, MembersChanged};
use baton_messages::follow::ForkFound;
use baton_messages::raft::{Applied, BlocksApplied};
use baton_messages::report::DaReported;
use baton_messages::roots::RootDisputeAudited;
use baton_messages::supervisor::LeadershipAudited;
use baton_messages::types::{Height, LogIndex, MemberId, Term, Tip};
use baton_ports::journal::{Event, GetRecent, Leadership, Line, Lists, Now, Posted, RecentView, Takeover};
use baton_storage::Reader;
use prometheus_client::metrics::counter::Counter;
use tracing::{error, warn};

use self::recent::Recent;
use crate::support::record_file::{RecordFile, Rotation, numbered, tail};

/// Maximum number of consecutive missed blocks that are backfilled. A longer range gets one `Unrecorded`
/// line.
const MAX_BACKFILL_BLOCKS: u64 = 1_000;

/// Number of bytes read from the end of a journal file at startup.
const TAIL_BYTES: u64 = 1 << 20;

baton_ports::metrics! {
    /// Journal metrics.
    pub struct Metrics {
        prefix "journal" {
            pub lines: Counter => "lines", "Lines written to audit-events.jsonl";
            pub failed: Counter => "failed", "Lines that could not be written to audit-events.jsonl";
            pub filled: Counter => "filled", "Blocks recorded late, from the store";
        }
    }
}

/// The journal actor. It does blocking file I/O, so it needs its own thread.
pub struct Journal {
    file: RecordFile,
    reader: Reader,
    now: Now,
    metrics: Metrics,
    /// Highest block that is recorded in the file, or omitted on purpose.
    recorded: Height,
    /// Term of the last block that Raft reported.
    term: Option<Term>,
    empty_blocks_per_line: u64,
    names: BTreeMap<MemberId, String>,
    members: Option<MembersChanged>,
    recent: Recent,
    failing: bool,
}

baton_ports::debug_with!(Journal { recorded });

impl Journal {
    /// Opens the journal file and finds the last recorded block.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be opened or read.
    pub fn open(
        path: &Path,
        rotation: Rotation,
        reader: Reader,
        now: Now,
        metrics: Metrics,
    ) -> std::io::Result<Self> {
        let recorded = last_recorded(path)?.unwrap_or_else(|| {
            // A new journal starts at the current tip instead of backfilling the whole chain.
            reader.tip().height.max(reader.initial_height().previous())
        });
        let recent = Recent::load(path, &reader, now())?;
        let file = RecordFile::open(path, rotation)?;
        Ok(Self {
            file,
            reader,
            now,
            metrics,
            recorded,
            term: None,
            empty_blocks_per_line: 1,
            names: BTreeMap::new(),
            members: None,
            recent,
            failing: false,
        })
    }

    /// Omits empty blocks, except the first block of a term and the heights that are multiples of `count`. Nodes
    /// with the same `count` record the same heights, so their files can be compared.
    #[must_use]
    pub fn with_empty_blocks_per_line(self, count: u64) -> Self {
        Self { empty_blocks_per_line: count, ..self }
    }

    fn omits(&self, height: Height) -> bool {
        !height.0.is_multiple_of(self.empty_blocks_per_line)
            && matches!(self.reader.header(height), Ok(Some(header)) if header.data_hash == Data::default().commitment().0[..])
    }

    /// Appends events to the file and returns whether the write succeeded.
    fn record(&mut self, events: Vec<Event>) -> bool {
        let mut bytes = vec![];
        let time = (self.now)();
        let count = events.len() as u64;
        for event in events {
            let line = Line { time, event };
            self.recent.add(&line);
            if let Err(error) = serde_json::to_writer(&mut bytes, &line) {
                error!(%error, ?line, "cannot encode an event as JSON");
                continue;
            }
            bytes.push(b'\n');
        }
        match self.file.append(&bytes) {
            Ok(()) => {
                self.failing = false;
                self.metrics.lines.inc_by(count);
                true
            }
            Err(error) => {
                if !std::mem::replace(&mut self.failing, true) {
                    warn!(%error, path = %self.file.path().display(), "cannot record events");
                }
                self.metrics.failed.inc_by(count);
                false
            }
        }
    }

    /// Returns events for the unrecorded blocks below `next`.
    fn gap(&self, next: Height) -> Vec<Event> {
        let first = self.recorded.next();
        if next <= first {
            return vec![];
        }
        let unrecorded = |to| Event::Unrecorded { from: first, to };
        if next.0 - first.0 > MAX_BACKFILL_BLOCKS {
            return vec![unrecorded(next.previous())];
        }
        let mut events = vec![];
        for height in (first.0..next.0).map(Height).filter(|height| !self.omits(*height)) {
            match self.reader.hash(height) {
                Ok(Some(hash)) => events.push(Event::Block { height, hash, term: None, index: None }),
                // Headers can be missing after a snapshot was installed.
                Ok(None) | Err(_) => return vec![unrecorded(next.previous())],
            }
        }
        self.metrics.filled.inc_by(events.len() as u64);
        events
    }

    fn fill(&mut self, next: Height) {
        let events = self.gap(next);
        if events.is_empty() || self.record(events) {
            self.recorded = self.recorded.max(next.previous());
        }
    }

    fn blocks(&mut self, blocks: Vec<(LogIndex, Tip)>) {
        let mut events = vec![];
        let before = self.recorded;
        for (index, tip) in blocks {
            // A block that was proposed twice has two log entries, but gets only one line.
            if tip.height <= self.recorded {
                continue;
            }
            events.extend(self.gap(tip.height));
            self.recent.block(tip.term, tip.height, tip.time);
            self.recorded = tip.height;
            if self.term.replace(tip.term) == Some(tip.term) && self.omits(tip.height) {
                continue;
            }
            let term = Some(tip.term);
            let index = Some(index);
            events.push(Event::Block { height: tip.height, hash: tip.hash, term, index });
        }
        if !events.is_empty() && !self.record(events) {
            // The write failed. Reset `recorded`, so that these blocks are backfilled when the next block
            // arrives.
            self.recorded = before;
        }
    }
}

/// Returns the highest recorded block. Falls back to the previous file in case of a recent rotation.
fn last_recorded(path: &Path) -> std::io::Result<Option<Height>> {
    for file in [path.to_path_buf(), numbered(path, 1)] {
        let found = heights(&tail(&file, TAIL_BYTES)?).max();
        if found.is_some() {
            return Ok(found);
        }
    }
    Ok(None)
}

fn heights(bytes: &[u8]) -> impl Iterator<Item = Height> {
    bytes.split(|byte| *byte == b'\n').filter_map(|line| match serde_json::from_slice::<Line>(line) {
        Ok(Line { event: Event::Block { height, .. } | Event::Unrecorded { to: height, .. }, .. }) => {
            Some(height)
        }
        Ok(_) | Err(_) => None,
    })
}

impl Actor for Journal {
    type Context = Context<Self>;

    /// Backfills blocks that were applied but not recorded before the last stop.
    fn started(&mut self, _: &mut Context<Self>) {
        let tip = self.reader.tip().height;
        self.fill(tip.next());
    }
}

impl Handler<BlocksApplied> for Journal {
    type Result = ();

    fn handle(&mut self, message: BlocksApplied, _: &mut Context<Self>) {
        self.blocks(message.blocks);
    }
}

impl Handler<Applied> for Journal {
    type Result = ();

    /// Records all blocks up to the tip when the follower of a full or light node reports progress.
    ///
    /// The blocks are recorded in bulk, because a node that is catching up applies them too fast to record
    /// each one separately.
    fn handle(&mut self, _: Applied, _: &mut Context<Self>) {
        let tip = self.reader.tip().height;
        self.fill(tip.next());
    }
}

impl Handler<ForkFound> for Journal {
    type Result = ();

    fn handle(&mut self, message: ForkFound, _: &mut Context<Self>) {
        let ForkFound { height, reason } = message;
        self.record(vec![Event::Fork { height, reason }]);
    }
}

impl Handler<RootDisputeAudited> for Journal {
    type Result = ();

    fn handle(&mut self, message: RootDisputeAudited, _: &mut Context<Self>) {
        let RootDisputeAudited { height, hash, own, others, difference } = message;
        self.record(vec![Event::RootDispute {
            height,
            hash: hash.as_ref().map(ToString::to_string),
            own: own.to_string(),
            others: others.iter().map(ToString::to_string).collect(),
            difference,
        }]);
    }
}

impl Handler<LeadershipAudited> for Journal {
    type Result = ();

    fn handle(&mut self, message: LeadershipAudited, _: &mut Context<Self>) {
        let LeadershipAudited { term, leader, cause } = message;
        let leader = self.names.get(&leader).cloned().unwrap_or_else(|| leader.to_string());
        self.record(vec![Event::Leadership { term, leader, cause: cause.to_owned() }]);
    }
}

impl Handler<MembersChanged> for Journal {
    type Result = ();

    fn handle(&mut self, message: MembersChanged, _: &mut Context<Self>) {
        if self.members.as_ref() == Some(&message) {
            return;
        }
        let all = message.voters.iter().chain(&message.learners);
        self.names = all.map(|(id, member)| (*id, member.name.clone())).collect();
        let names = |members: &[(MemberId, baton_messages::types::Member)]| {
            members.iter().map(|(_, member)| member.name.clone()).collect()
        };
        let voters = names(&message.voters);
        let learners = names(&message.learners);
        let event = Event::Members { version: message.version, joint: message.joint, voters, learners };
        self.members = Some(message);
        self.record(vec![event]);
    }
}

impl Handler<CommandAudited> for Journal {
    type Result = bool;

    fn handle(&mut self, message: CommandAudited, _: &mut Context<Self>) -> bool {
        let CommandAudited { command, principal, via, requester, outcome } = message;
        self.record(vec![Event::Command { command, principal, via, requester, outcome }])
    }
}

impl Handler<HandshakeRefused> for Journal {
    type Result = ();

    fn handle(&mut self, message: HandshakeRefused, _: &mut Context<Self>) {
        let HandshakeRefused { address, name, cause, reason } = message;
        self.record(vec![Event::HandshakeRefused { address, name, cause, reason }]);
    }
}

impl Handler<DaReported> for Journal {
    type Result = ();

    /// Keeps the report in memory only, because the chain itself records DA progress.
    fn handle(&mut self, message: DaReported, _: &mut Context<Self>) {
        let DaReported { by, report } = message;
        let name = self.names.get(&by).cloned().unwrap_or_else(|| by.to_string());
        self.recent.report(name, report);
    }
}

impl Handler<GetRecent> for Journal {
    type Result = MessageResult<GetRecent>;

    fn handle(&mut self, message: GetRecent, _: &mut Context<Self>) -> Self::Result {
        MessageResult(self.recent.view(message.seen))
    }
}

/// Reads one journal file, skipping lines that are truncated or otherwise invalid.
///
/// # Errors
///
/// Returns an error if the file cannot be read.
pub fn read(path: &Path) -> std::io::Result<Vec<Line>> {
    let bytes = tail(path, u64::MAX)?;
    Ok(bytes.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()).collect())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use baton_messages::types::{Hash, Member, StateRoot, Timestamp, Tx};
    use baton_storage::memory::{Disk, options};
    use baton_storage::{Completion, Store};
    use uuid::Uuid;

    use super::*;
    use crate::test_chain::TestChain;

    fn reader() -> Reader {
        Store::create_in_memory(&Disk::new(), options("test-chain"), Uuid::from_u128(1)).unwrap().reader()
    }

    fn journal(path: &Path, rotation: Rotation) -> Journal {
        let now: Now = Arc::new(|| Timestamp(1_735_787_046_000_000_000));
        Journal::open(path, rotation, reader(), now, Metrics::default()).unwrap()
    }

    fn block(height: u64) -> (LogIndex, Tip) {
        let tip = Tip { height: Height(height), term: Term(2), hash: Hash([7; 32]), ..Tip::default() };
        (LogIndex(height + 10), tip)
    }

    fn recorded(height: u64) -> Event {
        let (index, tip) = block(height);
        Event::Block { height: tip.height, hash: tip.hash, term: Some(tip.term), index: Some(index) }
    }

    fn events(path: &Path) -> Vec<Event> {
        read(path).unwrap().into_iter().map(|line| line.event).collect()
    }

    #[test]
    fn a_line_looks_as_documented() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("events.jsonl");
        journal(&path, Rotation::NEVER).blocks(vec![block(1)]);
        let text = std::fs::read_to_string(&path).unwrap();
        let seven = "07".repeat(32);
        let wanted = format!(
            r#"{{"time":"2025-01-02T03:04:06Z","event":"block","height":1,"hash":"{seven}","term":2,"index":11}}"#
        );
        assert_eq!(text, wanted + "\n");
    }

    #[test]
    fn a_block_is_recorded_once_across_restarts() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("events.jsonl");
        journal(&path, Rotation::NEVER).blocks(vec![block(1), block(2), block(2)]);
        journal(&path, Rotation::NEVER).blocks(vec![block(2), block(3)]);
        assert_eq!(events(&path), [recorded(1), recorded(2), recorded(3)]);
    }

    #[test]
    fn most_empty_blocks_are_omitted_also_after_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("events.jsonl");
        let chain = TestChain::new(Completion::Inline);
        let open = || {
            let reader = chain.store.reader();
            let now = Arc::new(|| Timestamp(0));
            let journal = Journal::open(&path, Rotation::NEVER, reader, now, Metrics::default());
            journal.unwrap().with_empty_blocks_per_line(10)
        };
        let mut journal = open();
        for height in 1..=35 {
            let txs = if height % 13 == 0 { vec![Tx("a=1".into())] } else { vec![] };
            chain.commit(&StateRoot(Hash([1; 32]).to_bytes()), txs);
            if height < 25 {
                let term = Term(1 + height / 17);
                journal.blocks(vec![(LogIndex(height), Tip { term, ..chain.store.reader().tip() })]);
            }
        }
        open().fill(Height(36));
        let recorded: Vec<_> = heights(&std::fs::read(&path).unwrap()).collect();
        assert_eq!(recorded, [1, 10, 13, 17, 20, 26, 30].map(Height));
    }

    #[test]
    fn missed_blocks_that_cannot_be_backfilled_share_one_line() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("events.jsonl");
        let mut journal = journal(&path, Rotation::NEVER);
        journal.blocks(vec![block(1)]);
        journal.blocks(vec![block(5)]);
        let missed = Event::Unrecorded { from: Height(2), to: Height(4) };
        assert_eq!(events(&path), [recorded(1), missed, recorded(5)]);
    }

    #[test]
    fn recording_resumes_at_the_right_block_after_a_rotation() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("events.jsonl");
        let rotation = Rotation { max_bytes: 200, keep: 3 };
        for height in 1..=5 {
            journal(&path, rotation).blocks((1..=height).map(block).collect());
        }
        let all = (0..=3).rev().flat_map(|number| match number {
            0 => events(&path),
            number => events(&numbered(&path, number)),
        });
        assert_eq!(all.collect::<Vec<_>>(), (2..=5).map(recorded).collect::<Vec<_>>());
    }

    #[test]
    fn a_node_without_a_raft_log_still_journals_forks() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("events.jsonl");
        let mut journal = journal(&path, Rotation::NEVER);
        let mut ctx = Context::new();
        journal.handle(Applied { tip: Tip::default() }, &mut ctx);
        assert_eq!(events(&path), [], "there is no block yet");
        let height = Height(7);
        let reason = "two headers".to_owned();
        journal.handle(ForkFound { height, reason: reason.clone() }, &mut ctx);
        assert_eq!(events(&path), [Event::Fork { height, reason }]);
    }

    #[test]
    fn a_disputed_root_is_among_the_events_after_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("events.jsonl");
        let dispute = RootDisputeAudited {
            height: Height(7),
            hash: Some(Hash([7; 32])),
            own: StateRoot(vec![0xab].into()),
            others: vec![StateRoot(vec![0xcd].into())],
            difference: "a receipt".to_owned(),
        };
        journal(&path, Rotation::NEVER).handle(dispute, &mut Context::new());
        let hash = "07".repeat(32);
        let wanted = format!(
            r#"{{"time":"2025-01-02T03:04:06Z","event":"root_dispute","height":7,"hash":"{hash}","own":"ab","others":["cd"],"difference":"a receipt"}}"#
        );
        assert_eq!(std::fs::read_to_string(&path).unwrap(), wanted + "\n");
        let after_restart = journal(&path, Rotation::NEVER).recent.view(None).lists.unwrap();
        assert_eq!(after_restart.events, read(&path).unwrap(), "a bundle takes the event from `/status`");
    }

    #[test]
    fn leaders_and_members_are_recorded_by_name() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("events.jsonl");
        let mut journal = journal(&path, Rotation::NEVER);
        let mut ctx = Context::new();
        let member = |id: u64| (MemberId(id), Member { name: format!("node{id}"), ..Member::default() });
        let members = MembersChanged {
            version: LogIndex(4),
            voters: vec![member(1), member(2)],
            learners: vec![member(3)],
            ..MembersChanged::default()
        };
        journal.handle(members.clone(), &mut ctx);
        journal.handle(members, &mut ctx);
        let leads = LeadershipAudited { term: Term(3), leader: MemberId(2), cause: "lost" };
        journal.handle(leads, &mut ctx);
        let names = |of: &[&str]| of.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let wanted = [
            Event::Members {
                version: LogIndex(4),
                joint: false,
                voters: names(&["node1", "node2"]),
                learners: names(&["node3"]),
            },
            Event::Leadership { term: Term(3), leader: "node2".to_owned(), cause: "lost".to_owned() },
        ];
        assert_eq!(events(&path), wanted);
    }
}
