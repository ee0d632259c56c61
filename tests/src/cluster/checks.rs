//! Checks the promises after every effect, across all nodes and all their restarts.
//!
//! An *effect* is a node's action on the outside world, such as a disk write or a signature. Each step
//! examines only the changes since the previous step. Observations are never discarded, because a promise
//! about a height or a term covers every node that has ever run.
//!
//! Codes such as I2, L1 and A8 refer to `docs/internals/hazards.md`.

mod acks;
mod followed;
mod keys;
mod log;
mod notes;
mod rehearsal;
mod replicated;
mod restart;
mod rewound;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use baton_actors::consensus::raft::metrics::Peer;
use baton_actors::signing::signer::audit::Event as Audit;
use baton_actors::signing::signer::guard::Guard;
use baton_messages::chain::{Header, P2pSignedHeader};
use baton_messages::command::Lane;
use baton_messages::p2p::PeerId;
use baton_messages::signer::STALE_GRANT;
use baton_messages::types::{Hash, Height, MemberId, Place, StateRoot, Term};
use baton_messages::wire::p2p::Service;
use baton_ports::signer::slot::{self, ChainId, Verdict};
use baton_storage::Reader;
use baton_storage::raft_types::Vote;
use bytes::Bytes;
use followed::{Chain, FullNodeChecks};
use log::{LogState, Logs};
pub(super) use notes::Recorder;
use replicated::{MemberState, States};

use super::full::Full;
use super::host::Host;
use super::name;
use crate::da::Posted;
use crate::history::{EventKind, Situation};
use crate::node::{Machine, StoredChain};

/// Part of the panic message for a node that unexpectedly requires manual intervention.
pub(crate) const ALARM: &str = "requires manual intervention";

/// All observations of the run so far.
#[derive(Debug, Default)]
pub(super) struct Checks {
    /// The hash of the block at each height that any node has applied.
    committed: BTreeMap<Height, Hash>,
    /// The hash of the header at each height that any node has signed.
    signed: BTreeMap<Height, Hash>,
    /// The leader of each term.
    leaders: BTreeMap<u64, MemberId>,
    /// The state of each node at its last check.
    tracked: BTreeMap<usize, NodeState>,
    logs: Logs,
    states: States,
    txs: restart::TxIndex,
    acks: acks::Acks,
    /// Machines whose disk was lost or copied. Other members may report them as rolled back.
    may_roll_back: BTreeSet<usize>,
    /// Time of the next search for false reports of a rolled-back disk.
    next_rollback_check_ms: u64,
    /// The state of each term's leader at its election.
    elected: BTreeMap<u64, Elected>,
    /// Number of headers on DA that have been checked.
    posted: usize,
    /// Number of commit replies to clients that have been checked.
    checked_replies: usize,
    /// The highest block that was gossiped.
    gossiped: Height,
    /// Height and term of each proposal with an unknown outcome.
    unknown: Vec<(Height, u64)>,
    /// The checks of the full node.
    followed: FullNodeChecks,
    /// The checks of the further full nodes, by node index.
    followers: BTreeMap<usize, FullNodeChecks>,
    /// The places of each committed transaction, if they are recorded.
    pub(super) places: Option<BTreeMap<Hash, Vec<Place>>>,
    /// After a majority has returned to old disks: the members that have agreed on one log since.
    pub(super) agreeing: Option<BTreeSet<usize>>,
    /// Whether the ledger is the nodes' only DA layer.
    pub(super) verifies_inclusions: bool,
    /// The recorder of events and situations.
    pub(super) notes: Recorder,
}

/// The state of a leader at the moment of its election.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Elected {
    /// The index of the leader.
    pub(crate) node: usize,
    /// The highest committed block.
    pub(crate) tip: Height,
    /// The highest block that the leader's engine had executed in the current boot.
    pub(crate) executed: Height,
    /// The highest block that the leader's engine had executed in any boot.
    pub(crate) ever_executed: Height,
    /// The number of times that the leader had been started.
    pub(crate) starts: u64,
}

#[derive(Debug, Default)]
struct NodeState {
    storage: uuid::Uuid,
    starts: u64,
    generation: u64,
    tip: Height,
    audited: usize,
    /// The newest term in which this machine has signed.
    signed_under: Term,
    vote: Option<Vote>,
    leads: Option<u64>,
    led_until_ms: u64,
    granted: Option<u64>,
    log: LogState,
    state: MemberState,
    restart: restart::Progress,
    /// Number of transactions in the node's queue.
    queued: Option<i64>,
    included: Height,
    snapshots: u64,
    members: Option<u64>,
    version: u8,
    alarms: usize,
    trouble: bool,
    counts: [u64; COUNTS],
}

/// Number of a node's metric counters that `observe` tracks.
const COUNTS: usize = 4;

/// Time between two searches for false reports of a rolled-back disk.
const ROLLBACK_CHECK_INTERVAL_MS: u64 = 250;

impl Checks {
    /// Returns every block that a node has applied, and the recorded places of transactions.
    pub(super) fn observed_chain(&self) -> StoredChain {
        StoredChain { hashes: self.committed.clone(), places: self.places.clone().unwrap_or_default() }
    }

    /// Keeps the observations of the chain, and forgets those of the members and their log.
    pub(super) fn after_restore(self) -> Self {
        let Self {
            committed,
            signed,
            txs,
            places,
            posted,
            checked_replies,
            gossiped,
            verifies_inclusions,
            ..
        } = self;
        Self {
            committed,
            signed,
            txs,
            places,
            posted,
            checked_replies,
            gossiped,
            verifies_inclusions,
            ..Self::default()
        }
    }

    /// Checks every running host.
    pub(super) fn step(&mut self, now_ms: u64, hosts: &[Rc<Host>]) {
        tracing::trace!(now_ms, "checking");
        self.notes.now_ms = now_ms;
        if !self.resume_if_agreed(hosts) {
            return hosts.iter().for_each(|host| self.inclusions(host));
        }
        for host in hosts.iter().filter(|host| host.is_up()) {
            self.track_restart(host);
            // Skip the vote and log checks for a disk that was declared lost. The cluster no longer relies on
            // that disk's contents.
            if self.logs.lost.contains(&host.id()) {
                Logs::follow_drops(host, &mut self.tracked.entry(host.index()).or_default().log);
            } else {
                self.votes(host, hosts);
                self.logs(host, hosts);
                let tracked = self.tracked.entry(host.index()).or_default();
                self.states.step(host, &mut tracked.state);
            }
            host.show();
            self.queue(host);
            self.commits(host);
            self.installed_snapshots(host);
            self.inclusions(host);
            self.signatures(host, usize::MAX);
            self.alarms(host);
            snapshots(host);
            if self.notes.is_on() && !self.logs.lost.contains(&host.id()) {
                let progress = &mut self.tracked.entry(host.index()).or_default().restart;
                restart::check(host, now_ms, progress, &self.committed, &mut self.txs);
            }
        }
        let tip = self.tip();
        self.acks.step(hosts, &self.logs, &mut self.txs, tip);
        if self.notes.is_on() && now_ms >= self.next_rollback_check_ms {
            self.next_rollback_check_ms = now_ms + ROLLBACK_CHECK_INTERVAL_MS;
            self.rollback_reports(hosts);
        }
        if let Some(host) = hosts.first() {
            self.da_and_replies(host, hosts);
        }
        if self.notes.is_on() {
            for host in hosts.iter().filter(|host| host.is_up()) {
                self.observe(host);
            }
        }
    }

    /// Checks that no machine outside the cluster has signed a header (A12).
    pub(super) fn guests(&mut self, guests: &BTreeMap<usize, Rc<Host>>) {
        for guest in guests.values().filter(|guest| guest.is_up()) {
            let signed = guest.with_machine(|machine| {
                machine.audit.since(0).iter().any(|line| matches!(line.event, Audit::Signed { .. }))
            });
            assert!(!signed, "A12: n{}, which is no member, signed a header", guest.index());
            let tip = guest.tip();
            assert!(
                tip.height == Height(0)
                    || self.committed.get(&tip.height).is_none_or(|hash| *hash == tip.hash),
                "P1: n{}, which is no member, committed another block {}",
                guest.index(),
                tip.height
            );
        }
    }

    /// Allows other members to report this machine's disk as rolled back.
    pub(super) fn expect_rollback(&mut self, index: usize) {
        self.may_roll_back.insert(index);
    }

    /// Checks that no member with an intact disk is treated as rolled back (A11). The other members ignore
    /// the votes of a rolled-back member.
    fn rollback_reports(&self, hosts: &[Rc<Host>]) {
        for intact in
            hosts.iter().map(|host| host.index()).filter(|index| !self.may_roll_back.contains(index))
        {
            let label = Peer { member: name(intact) };
            for host in hosts {
                let is_reported = host.metrics().is_some_and(|metrics| {
                    metrics.raft.reverted.get(&label).is_some_and(|count| count.get() > 0)
                });
                assert!(
                    !is_reported,
                    "A11: n{} treats the intact disk of n{intact} as rolled back",
                    host.index()
                );
            }
        }
    }

    /// Checks the full node, if it exists and is running.
    pub(super) fn full(&mut self, full: Option<&Full>, hosts: &[Rc<Host>]) {
        let Some(full) = full.filter(|full| full.is_up()) else { return };
        let chain = Chain { committed: &self.committed, hosts };
        self.followed.step(full, &chain, &mut self.notes);
    }

    /// Checks the further full nodes.
    pub(super) fn followers(&mut self, followers: &BTreeMap<usize, Rc<Full>>, hosts: &[Rc<Host>]) {
        let chain = Chain { committed: &self.committed, hosts };
        for (index, follower) in followers {
            self.followers.entry(*index).or_default().step(follower, &chain, &mut self.notes);
        }
    }

    /// Forgets a further full node that has stopped.
    pub(super) fn forget_follower(&mut self, index: usize) {
        self.followers.remove(&index);
    }

    /// Checks the disk of the stopped full node.
    pub(super) fn full_node_disk(&self, full: &Full) {
        self.followed.check_disk(full, &self.committed);
    }

    /// Returns the highest height that any node has applied.
    pub(super) fn tip(&self) -> Height {
        self.committed.last_key_value().map_or(Height(0), |(height, _)| *height)
    }

    /// Returns the highest height that any node has signed.
    pub(super) fn signed(&self) -> Height {
        self.signed.last_key_value().map_or(Height(0), |(height, _)| *height)
    }

    /// Returns the state of a term's leader at its election.
    pub(super) fn elected_in(&self, term: Term) -> Option<Elected> {
        self.elected.get(&term.0).copied()
    }

    /// Returns whether a host was elected in its current boot.
    pub(super) fn has_led(&self, host: &Host) -> bool {
        self.elected.values().any(|it| it.node == host.index() && it.starts == host.starts())
    }

    /// Returns the newest term that a host's guard is known to have seen in the current boot.
    pub(super) fn signed_under(&self, host: &Host) -> Term {
        let tracked = self.tracked.get(&host.index()).filter(|tracked| tracked.starts == host.starts());
        tracked.map_or(Term(0), |tracked| tracked.signed_under)
    }

    /// Returns whether a member has durably stored the last committed log entry.
    pub(super) fn holds_decided(&self, host: &Host) -> bool {
        self.logs.holds_decided(host)
    }

    /// Marks a disk as lost, so that the checks no longer rely on its contents.
    pub(super) fn lost(&mut self, storage: uuid::Uuid) {
        self.logs.lost.insert(MemberId::of(storage));
    }

    /// Resets the tracked state of a node after a restart, a change of identity or a reopened store.
    fn track_restart(&mut self, host: &Host) {
        let Some(node) = host.node() else { return };
        if self.tracked.get(&host.index()).is_some_and(|tracked| tracked.starts != host.starts()) {
            // The previous boot may have made signatures that are not checked yet. Check them now, before the
            // tracked state is reset. The new boot's signatures are checked later.
            self.commits(host);
            self.signatures(host, host.audited_before());
        }
        let tracked = self.tracked.entry(host.index()).or_default();
        let (storage, starts) = (host.storage(), host.starts());
        let generation = host.with_machine(|machine| machine.disk.generation());
        if tracked.storage != storage {
            let (audited, signed_under) = (tracked.audited, tracked.signed_under);
            *tracked = NodeState { storage, audited, signed_under, ..NodeState::default() };
        }
        if tracked.starts != starts {
            tracked.starts = starts;
            // After a restart, the guard knows only the term in its file. Reset the expected term to the
            // file's term.
            //
            // The previous boot may have seen a newer term without saving it, because repeating a known
            // signature does not write the file. It is safe to forget the newer term. The guard remembers
            // terms in order to refuse the producers of older terms, and those producers ended with the
            // process.
            tracked.signed_under = host.with_machine(|machine| match slot::judge(&machine.guard.slots()) {
                Verdict::Rules { record, .. } => record.term,
                _ => Term(0),
            });
            tracked.counts = [0; COUNTS];
            tracked.snapshots = 0;
            tracked.alarms = 0;
            tracked.leads = None;
            tracked.queued = None;
            tracked.log.restarted();
            let boot = node.store().identity().boot;
            self.notes.note(Some(host.index()), || EventKind::Started { boot });
        }
        if tracked.generation != generation {
            tracked.generation = generation;
            tracked.queued = None;
            tracked.log.restarted();
        }
    }

    /// Checks that a member never retracts its vote (I10), and that each term has at most one leader (A8).
    fn votes(&mut self, host: &Host, hosts: &[Rc<Host>]) {
        let Some(vote) = host.vote() else { return };
        let index = host.index();
        let tracked = self.tracked.entry(index).or_default();
        if tracked.vote == Some(vote) {
            return;
        }
        let (term, chosen) = (vote.leader_id.term, vote.leader_id.voted_for);
        if let Some(before) = tracked.vote {
            // A member that voted for the losing candidate may still follow the winner of that term.
            let same = chosen == before.leader_id.voted_for && vote.committed >= before.committed;
            let kept = term > before.leader_id.term
                || (term == before.leader_id.term && (same || (vote.committed && !before.committed)));
            assert!(kept, "I10: n{index} promised {before} and says {vote} now");
        }
        tracked.vote = Some(vote);
        let candidate = hosts.iter().find(|host| host.id() == chosen).map(|host| host.index());
        if !vote.committed {
            tracked.leads = None;
            self.notes.note(Some(index), || EventKind::Voted { term, candidate });
            return;
        }
        let newest = self.leaders.last_key_value().map_or(0, |(term, _)| *term);
        let before = self.leaders.insert(term, chosen);
        assert!(before.is_none_or(|before| before == chosen), "A8: two leaders of term {term}");
        if host.id() != chosen {
            self.notes.note(Some(index), || EventKind::Follows { term, leader: candidate });
            return;
        }
        if tracked.leads == Some(term) {
            return;
        }
        if tracked.led_until_ms > 0 && self.notes.now_ms - tracked.led_until_ms < 100 {
            self.notes.reached(Situation::Flap);
        }
        tracked.leads = Some(term);
        if term > newest {
            self.logs.complete(host);
        }
        // A leader can only build on blocks that its engine has executed.
        let executed = host.executions().reached();
        let reached = host.tip().height.min(executed).0;
        let tip = self.committed.last_key_value().map_or(0, |(tip, _)| tip.0);
        if !host.is_witness() && tip >= reached + 2 {
            self.notes.reached(Situation::LeaderBehind);
        }
        let tip = Height(tip);
        self.elected.insert(
            term,
            Elected {
                node: index,
                tip,
                executed,
                ever_executed: host.executions().highest(),
                starts: host.starts(),
            },
        );
        self.notes.note(Some(index), || EventKind::Leads { term });
    }

    /// Checks that a full queue does not grow (P9). A queue may exceed its limit after a restart, because a
    /// crash undoes unsynced removals. The check therefore fails only if the queue grows to a size above the
    /// limit.
    fn queue(&mut self, host: &Host) {
        let Some(metrics) = host.metrics() else { return };
        let tracked = self.tracked.entry(host.index()).or_default();
        let (queued, limit) = (metrics.sequencer.txs.get(), host.queue_limit());
        if tracked.queued != Some(queued) {
            tracing::trace!(node = host.index(), queued, "the queue changed");
        }
        let grows = tracked.queued.replace(queued).is_some_and(|before| queued > before);
        assert!(
            !grows || queued <= limit,
            "P9: n{} took a transaction into a queue of {limit}, which holds {queued} now",
            host.index()
        );
    }

    fn logs(&mut self, host: &Host, hosts: &[Rc<Host>]) {
        let tracked = self.tracked.entry(host.index()).or_default();
        self.logs.step(host, hosts, &mut tracked.log);
    }

    /// Checks that all nodes apply the same block at each height (I2), and that each block links to its
    /// parent (I6).
    fn commits(&mut self, host: &Host) {
        let Some(node) = host.node() else { return };
        let tracked = self.tracked.entry(host.index()).or_default();
        let tip = node.tip().height;
        if tip == tracked.tip {
            return;
        }
        // The tip can decrease, because a crash loses unsynced blocks. The node then applies those blocks
        // again.
        let mut height = if tip < tracked.tip { tip } else { tracked.tip.next() };
        while height <= tip {
            // Blocks may be unreadable if the node has lost power or has installed a snapshot.
            if height > Height(0)
                && let Ok(Some(hash)) = node.reader().hash(height)
            {
                let before = self.committed.insert(height, hash);
                assert!(
                    before.is_none_or(|before| before == hash),
                    "I2: n{} applied {hash} at height {height}, another one {before:?}",
                    host.index()
                );
                let header = node.reader().header(height).ok().flatten();
                if let Some(header) = header.as_ref().filter(|_| before.is_none()) {
                    keys::check_proposer(host, header, &mut self.notes);
                    check_root(host, header);
                }
                let below = self.committed.get(&height.previous());
                if let (Some(header), Some(below)) = (header, below) {
                    assert_eq!(header.last_header_hash, below.to_bytes(), "I6: the parent is linked");
                }
                if before.is_none() {
                    if let Some(places) = &mut self.places {
                        record_places(places, node.reader(), height);
                    }
                    let term = node.tip().term.0;
                    self.notes.note(Some(host.index()), || {
                        let block = node.reader().block(height).ok().flatten();
                        let txs = block.map_or(0, |block| block.txs().len());
                        EventKind::Committed { height: height.0, term, hash: hash.to_string(), txs }
                    });
                    let notes = &mut self.notes;
                    self.unknown.retain(|(at, under)| {
                        if *at == height {
                            notes.reached(if *under == term {
                                Situation::UnknownCommitted
                            } else {
                                Situation::UnknownNever
                            });
                        }
                        *at != height
                    });
                }
            }
            height = height.next();
        }
        tracked.tip = tip;
        self.notes.note(Some(host.index()), || EventKind::Applied { height: tip.0 });
    }

    /// Checks that a Raft snapshot is durable before the node reports it as installed (B13).
    fn installed_snapshots(&mut self, host: &Host) {
        let Some(metrics) = host.metrics() else { return };
        let tracked = self.tracked.entry(host.index()).or_default();
        let snapshots = metrics.raft.snapshots_installed.get();
        if std::mem::replace(&mut tracked.snapshots, snapshots) < snapshots {
            let covered = u64::try_from(metrics.raft.snapshot_index.get()).unwrap_or_default();
            let durable = host.with_machine(|machine| machine.disk.durably_applied());
            assert!(
                durable >= covered,
                "B13: n{} said that it goes on from a snapshot up to {covered}, and {durable} is durable",
                host.index()
            );
        }
    }

    /// Records the height up to which the node knows that blocks are on DA. The node's engine must not make
    /// any higher block final (P7). Also records its tip (P5).
    fn inclusions(&mut self, host: &Host) {
        let Some(node) = host.node() else { return };
        let tracked = self.tracked.entry(host.index()).or_default();
        host.executions().record_tip(node.reader().tip());
        host.script().saw_tip(node.reader().tip());
        let included = node.reader().da_progress().included;
        if included > tracked.included {
            if self.verifies_inclusions {
                for height in tracked.included.next().0..=included.0 {
                    check_on_da(host, node.reader(), Height(height));
                }
            }
            tracked.included = included;
            host.script().saw_included(included);
            host.executions().record_included(included);
            self.notes.note(Some(host.index()), || EventKind::Included { height: included.0 });
        }
    }

    /// Checks the signatures in the first `up_to` lines of a host's audit log.
    ///
    /// Only one header is signed per height (I1), and that header is committed (P2). The term never decreases
    /// (I5). The guard is on disk before the signature is made (I11).
    pub(super) fn signatures(&mut self, host: &Host, up_to: usize) {
        keys::check_service(host, &self.committed);
        let index = host.index();
        let tracked = self.tracked.entry(index).or_default();
        let mut lines = host.with_machine(|machine| machine.audit.since(tracked.audited));
        lines.truncate(up_to.saturating_sub(tracked.audited));
        tracked.audited += lines.len();
        let guarded = || {
            let guard = host.with_machine(|machine| {
                let (name, genesis) = (machine.genesis.chain_id.clone(), machine.genesis.hash());
                Guard::open(&machine.guard.slots(), &ChainId { name, genesis })
            });
            guard.ok().flatten().and_then(|guard| guard.guarded())
        };
        for line in lines {
            match line.event {
                Audit::Signed { height, hash, term } => {
                    let before = self.signed.insert(height, hash);
                    assert!(before.is_none_or(|before| before == hash), "I1: two headers of {height} signed");
                    let committed = self.committed.get(&height);
                    assert_eq!(
                        committed,
                        Some(&hash),
                        "P2: n{index} signed {hash} of height {height}, which is not what is committed"
                    );
                    assert!(
                        term >= tracked.signed_under,
                        "I5: n{index} signed under {term} after a newer term"
                    );
                    tracked.signed_under = term;
                    let guarded = guarded();
                    assert!(
                        guarded.is_some_and(|(at, what)| at > height || (at == height && what == hash))
                            || !host.uses_machine_guard(),
                        "I11: n{index} signed {height} while its guard is at {guarded:?}"
                    );
                    // `up_to` is limited only when the signatures come from an earlier boot. Skip this check
                    // for those signatures. The signer relied on the store's contents at that time, and the
                    // crash may have lost some of the contents.
                    if up_to == usize::MAX {
                        check_recoverable(host, height);
                    }
                    self.notes.note(Some(index), || EventKind::Signed { height: height.0, term: term.0 });
                }
                Audit::SignedAgain { height, hash } => {
                    let before = self.signed.insert(height, hash);
                    assert!(before.is_none_or(|before| before == hash), "I1: two headers of {height} signed");
                    assert_eq!(
                        self.committed.get(&height),
                        Some(&hash),
                        "P2: n{index} signed {height} again"
                    );
                    self.notes.note(Some(index), || EventKind::SignedAgain { height: height.0 });
                }
                Audit::Refused { what, reason, .. } => {
                    self.notes.reached(if reason.starts_with(STALE_GRANT) {
                        Situation::GuardFenced
                    } else {
                        Situation::GuardRefused
                    });
                    self.notes.note(Some(index), || EventKind::Refused {
                        by: "guard".to_owned(),
                        text: format!("{what}: {reason}"),
                    });
                }
                _ => {}
            }
        }
    }

    /// Checks the headers on DA and the replies to clients.
    ///
    /// A header on DA must be committed and signed, and the posting node must have executed its block (I3,
    /// I7, P10). A block named in a reply must be committed (P3).
    fn da_and_replies(&mut self, host: &Host, hosts: &[Rc<Host>]) {
        let posted = host.with_machine(|machine| machine.ledger.posted_since(self.posted));
        self.posted += posted.len();
        for Posted { height, hash, poster } in &posted {
            let committed = self.committed.get(height);
            assert_eq!(committed, Some(hash), "I3: DA holds a header of {height} that is not committed");
            assert!(self.signed.contains_key(height), "I3: DA holds a header of {height} nobody signed");
            let Some(poster) = hosts.iter().find(|host| host.storage() == *poster) else { continue };
            let executed = poster.executions().highest();
            assert!(
                *height <= executed,
                "P10: n{} posted block {height}, and its engine was never beyond {executed}",
                poster.index()
            );
        }
        let places = host.with_machine(|machine| machine.oracle.places_since(self.checked_replies));
        self.checked_replies += places.len();
        for place in places {
            let committed = self.committed.get(&place.height);
            assert_eq!(
                committed,
                Some(&place.header_hash),
                "P3: a client was told of a block at {} that is not committed",
                place.height
            );
        }
        if let Some(last) = posted.last() {
            self.notes.note(None, || EventKind::Posted { height: last.height.0 });
        }
    }

    /// Checks that each gossiped header is committed and signed, and that the sender has executed its block
    /// (I3, P10).
    pub(super) fn gossip(&mut self, published: &[(PeerId, Service, Bytes)], hosts: &[Rc<Host>]) {
        for (from, service, message) in published {
            let Some(sender) = hosts.iter().find(|host| *from.0 == *name(host.index())) else { continue };
            if *service != Service::Headers {
                continue;
            }
            let index = sender.index();
            let decoded = P2pSignedHeader::decode(message).map(|decoded| decoded.signed);
            let Ok(signed) = decoded else { panic!("I3: n{index} told peers something that is no header") };
            sender.with_machine(|machine| machine.keys.check_header(&signed, "in gossip"));
            let (height, hash) = (signed.header.height, signed.header.hash());
            assert_eq!(
                self.committed.get(&height),
                Some(&hash),
                "I3: n{index} told peers of a block {height} that is not committed"
            );
            assert!(
                self.signed.contains_key(&height),
                "I3: n{index} told peers of block {height}, which nobody signed"
            );
            let executed = sender.executions().highest();
            assert!(
                height <= executed,
                "P10: n{index} told peers of block {height}, and its engine was never beyond {executed}"
            );
            self.gossiped = self.gossiped.max(height);
        }
    }

    /// Returns the highest block that was gossiped.
    pub(super) const fn gossiped(&self) -> Height {
        self.gossiped
    }

    fn alarms(&mut self, host: &Host) {
        let Some(node) = host.node() else { return };
        let alarms = node.alarms();
        let tracked = self.tracked.entry(host.index()).or_default();
        if alarms.len() == tracked.alarms {
            return;
        }
        for alarm in alarms.iter().skip(tracked.alarms) {
            self.notes.note(Some(host.index()), || EventKind::Alarm { text: alarm.clone() });
        }
        tracked.alarms = alarms.len();
        let allowed = node.announced_alarms();
        assert!(
            alarms.iter().all(|alarm| allowed.iter().any(|word| alarm.contains(word))),
            "n{} {ALARM}: {alarms:?}",
            host.index()
        );
    }

    /// Records a node's events and situations. Also checks that a new leader has executed the tip before it
    /// gets a grant (P6).
    fn observe(&mut self, host: &Host) {
        let (Some(node), Some(metrics)) = (host.node(), host.metrics()) else { return };
        let index = host.index();
        let tracked = self.tracked.entry(index).or_default();
        let vote = tracked.vote.filter(|vote| vote.committed && vote.leader_id.voted_for == host.id());
        if tracked.leads.is_some() && vote.is_none() {
            tracked.leads = None;
        }
        if tracked.leads.is_some() {
            tracked.led_until_ms = self.notes.now_ms;
        }
        let granted = (metrics.supervisor.producing.get() == 1).then(|| tracked.leads.unwrap_or_default());
        if granted != tracked.granted {
            let before = std::mem::replace(&mut tracked.granted, granted);
            self.notes.note(Some(index), || match (granted, before) {
                (Some(term), _) => EventKind::Granted { term },
                (None, term) => EventKind::GrantEnded { term: term.unwrap_or_default() },
            });
        }
        let counts = [
            metrics.executor.unknown.get(),
            metrics.raft.refused.get(),
            metrics.raft.fenced.get(),
            metrics.raft.snapshots_installed.get(),
        ];
        let before = std::mem::replace(&mut tracked.counts, counts);
        if counts[0] > before[0] {
            self.unknown.push((node.tip().height.next(), tracked.leads.unwrap_or_default()));
        }
        let height = node.tip().height.0;
        for (count, situation, event) in [
            (1, Situation::VerdictRefused, Some("verdict")),
            (2, Situation::ProposalRefused, Some("raft")),
            (3, Situation::SnapshotInstalled, None),
        ] {
            if counts[count] > before[count] {
                self.notes.reached(situation);
                self.notes.note(Some(index), || match event {
                    Some(by) => EventKind::Refused { by: by.to_owned(), text: situation.to_string() },
                    None => EventKind::Installed { height },
                });
            }
        }
        let members = node.reader().membership().log_id().map(|log| log.index);
        if members != tracked.members {
            if tracked.members.is_some() {
                self.notes.reached(Situation::MembersChanged);
                self.notes.note(Some(index), || EventKind::MembershipApplied {
                    index: members.unwrap_or_default(),
                });
            }
            tracked.members = members;
        }
        let version = node.reader().command_version();
        if version != tracked.version {
            if tracked.version > 0 {
                self.notes.reached(Situation::VersionRaised);
            }
            tracked.version = version;
        }
        let trouble = node.trouble();
        if trouble.is_some() != tracked.trouble {
            tracked.trouble = trouble.is_some();
            self.notes.note(Some(index), || EventKind::Trouble { text: trouble });
        }
    }
}

/// Checks that a committed header holds no root of a wrong state (P17).
fn check_root(host: &Host, header: &Header) {
    let root = StateRoot(header.app_hash.clone());
    let is_wrong = host.with_machine(|machine| machine.oracle.is_wrong_root(&root));
    assert!(!is_wrong, "P17: header {} is committed with the wrong root {root}", header.height);
}

/// Adds the transactions of a newly committed block to `places`.
fn record_places(places: &mut BTreeMap<Hash, Vec<Place>>, reader: &Reader, height: Height) {
    let block =
        reader.block(height).ok().flatten().expect("the first member that applies a block has its body");
    for (index, tx) in (0..).zip(block.txs()) {
        places.entry(tx.hash()).or_default().push(Place { height, index, header_hash: block.hash() });
    }
}

/// Checks that DA has the header and the data of a block that a node reports as included (P7).
fn check_on_da(host: &Host, reader: &Reader, height: Height) {
    let ledger = host.with_machine(|machine| machine.ledger.clone());
    let index = host.index();
    assert!(
        ledger.header(height).is_some(),
        "P7: n{index} calls block {height} included, but DA lacks its header"
    );
    let has_txs =
        || reader.block(height).is_ok_and(|block| block.is_some_and(|block| !block.txs().is_empty()));
    assert!(
        ledger.has_data(height) || !has_txs(),
        "P7: n{index} calls block {height} included, but DA lacks its data"
    );
}

/// Checks that at most two signatures are still missing from the log (P2, L1).
///
/// A crash loses the signatures that are not in the log, so the signer must make them again. The guard allows
/// signing again for only two headers: the header that the guard records, and that header's parent.
fn check_recoverable(host: &Host, signed: Height) {
    let Some(node) = host.node().filter(|node| node.trouble().is_none()) else { return };
    let tip = node.tip().height;
    if signed.0 <= 2 || tip < signed {
        return;
    }
    let is_recorded = |height| !matches!(node.reader().signature(Height(height)), Ok(None));
    assert!(
        (signed.0 - 2..=tip.0).any(is_recorded),
        "P2: n{} signed {signed} while the two signatures before it are not in the log",
        host.index()
    );
}

/// Checks that every state snapshot matches the chain, and that no member has refused another member's
/// snapshot (C8).
fn snapshots(host: &Host) {
    let Some(metrics) = host.metrics() else { return };
    let (own, others) = (metrics.engine.snapshots_wrong.get(), metrics.syncer.snapshot.refused.get());
    let node = host.index();
    // The snapshot of a wrong execution must be found wrong.
    assert!(
        own <= host.script().wrong_executions(),
        "C8: a snapshot of n{node} is not the state that the chain commits to"
    );
    assert_eq!(others, 0, "C8: n{node} refused the snapshot of another member");
}

/// Checks that each DA height in a stopped machine's store names a DA block that contains the header (P7).
pub(super) fn check_da_heights(machine: &Machine) {
    let (reader, on_da) = (machine.open_knowing(u8::MAX).reader(), machine.ledger.header_copies());
    for height in (1..=reader.da_progress().included.0).map(Height) {
        if let Ok(Some(recorded)) = reader.da_height(Lane::Header, height) {
            assert!(
                on_da.contains(&(height, recorded)),
                "P7: header {height} is not in DA block {recorded}, as recorded"
            );
        }
    }
}
