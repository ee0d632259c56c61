//! The root verifier keeps a single engine from deciding the state (P17). It runs on every member.
//!
//! ```text
//! each voter executes block h -> reports its root -> the leader counts -> block h+1 is proposed with that root
//!                                                                      -> a member that differs executes h again
//! ```
//!
//! `reporting` sends the reports, `judging` counts them by the rules of `tally`, and `dispute` handles a difference.
//! `vouching` answers the pool. Nothing is stored: after a restart or a failover, the voters report again.

mod allowance;
mod dispute;
mod judging;
mod peer;
mod reporting;
mod tally;
mod vouching;

use std::collections::BTreeMap;
use std::time::Duration;

use actix::{Actor, AsyncContext, Context, Handler, Recipient};
use baton_messages::cluster::{ConditionReceived, MembersChanged};
use baton_messages::raft::{LeadershipChanged, LeaseChanged};
use baton_messages::reason::{Reason, ReasonsFound};
use baton_messages::roots::{
    ExecuteAgain, KeepEvidence, RootDoubted, RootReport, Ruling, SendRootReport, SyncerConnected,
};
use baton_messages::syncer::ExecutionFollowed;
use baton_messages::types::{Hash, Height, MemberId, Role, StateRoot, Term};
use baton_storage::Reader;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use tokio::time::Instant;

use self::allowance::Allowance;
use self::dispute::Dispute;
use self::judging::Waiter;
use self::peer::Peer;
use self::vouching::Inquiry;

/// Interval at which open reports are repeated, and timeouts are checked.
const TICK: Duration = Duration::from_millis(100);

/// Maximum length of a root that is reported as it is.
const MAX_ROOT_BYTES: usize = 64;

/// Returns the form in which a root is reported and compared. A long root, such as the whole state of ev-node's test
/// app, is replaced by its hash.
fn comparable(root: StateRoot) -> StateRoot {
    if root.0.len() <= MAX_ROOT_BYTES { root } else { StateRoot(Hash::of(&root.0).to_bytes()) }
}

/// Settings of the root verifier.
#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// Whether this node has an engine. A witness only counts the reports while it leads.
    pub executes: bool,
    /// Time without a status report after which a member is absent.
    pub silent_after: Duration,
    pub block_time: Duration,
}

/// The root verifier's outgoing messages. The syncer connects when it starts.
#[derive(Clone, Debug)]
pub struct Links {
    /// Takes a report to another member.
    pub send: Recipient<SendRootReport>,
    /// Receives the reasons `wrong_root`, `root_tie` and `unchecked`.
    pub reasons: Recipient<ReasonsFound>,
    /// Refuses reads during a dispute. `None` if the node reads locally.
    pub reads: Option<Recipient<RootDoubted>>,
    /// Keeps the evidence of a dispute. `None` without a journal.
    pub evidence: Option<Recipient<KeepEvidence>>,
}

baton_ports::metrics! {
    /// Metrics of the root verifier.
    pub struct Metrics {
        prefix "roots" {
            pub wait: Histogram = Histogram::new(exponential_buckets(0.0001, 2.0, 16)) => "wait" in Seconds,
                "Time that a built block waited until other engines had confirmed the state root in its header";
            pub disputes: Counter => "disputes", "Blocks whose state root on this node differed from another engine's";
        }
    }
}

#[derive(Debug)]
pub struct RootVerifier {
    config: Config,
    links: Links,
    metrics: Metrics,
    reader: Reader,
    syncer: Option<Recipient<ExecuteAgain>>,
    term: Term,
    role: Role,
    leader: Option<MemberId>,
    /// Whether this leader has lost its quorum. It then takes no other engine for absent.
    has_lost_quorum: bool,
    /// The last other member that was known to lead.
    former_leader: Option<MemberId>,
    is_voter: bool,
    /// The other voters, without the vote record.
    peers: BTreeMap<MemberId, Peer>,
    /// This node's last root.
    own: Option<RootReport>,
    dispute: Option<Dispute>,
    /// The dispute's reason, as the supervisor has it.
    published: Option<Reason>,
    /// The block whose reports are being counted, and the start of the wait for them.
    counted_height: Height,
    counting_since: Instant,
    /// The block and the root of this node's last count as leader, if that was decisive.
    decided: Option<(Height, StateRoot)>,
    waiter: Option<Waiter>,
    allowance: Allowance,
    inquiry: Option<Inquiry>,
    is_unchecked: bool,
}

impl RootVerifier {
    #[must_use]
    pub fn new(config: Config, links: Links, metrics: Metrics, reader: Reader) -> Self {
        Self {
            config,
            links,
            metrics,
            reader,
            syncer: None,
            term: Term::default(),
            role: Role::default(),
            leader: None,
            has_lost_quorum: false,
            former_leader: None,
            is_voter: false,
            peers: BTreeMap::new(),
            own: None,
            dispute: None,
            published: None,
            counted_height: Height(0),
            counting_since: Instant::now(),
            decided: None,
            waiter: None,
            allowance: Allowance::new(config.block_time),
            inquiry: None,
            is_unchecked: false,
        }
    }

    fn leads(&self) -> bool {
        self.role == Role::Leader
    }

    /// Returns the height whose root the next header holds. Before the first block, that is the genesis state's.
    fn tip(&self) -> Height {
        self.reader.tip().height.max(self.reader.initial_height().previous())
    }

    /// Acts on any change, and returns this node's ruling for the tip.
    fn review(&mut self, ctx: &mut Context<Self>) -> Ruling {
        let ruling = self.judge();
        // The other voters must have a disputed root before one of them takes over.
        self.begin_reports(ctx);
        self.review_dispute(ctx);
        self.answer_pool();
        ruling
    }

    /// Restarts the wait for the other engines. This node may have been the one that was cut off.
    fn await_reports_again(&mut self) {
        let now = Instant::now();
        self.counting_since = now;
        for peer in self.peers.values_mut() {
            peer.await_again(now);
        }
    }

    fn tick(&mut self, ctx: &mut Context<Self>) {
        for peer in self.peers.values_mut() {
            peer.attempted = None;
        }
        self.review(ctx);
    }
}

impl Actor for RootVerifier {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.run_interval(TICK, Self::tick);
    }
}

impl Handler<ExecutionFollowed> for RootVerifier {
    type Result = ();

    fn handle(&mut self, ExecutionFollowed { height, root }: ExecutionFollowed, ctx: &mut Context<Self>) {
        let height = height.max(self.reader.initial_height().previous());
        let root = comparable(root);
        let is_known = self.own.as_ref().is_some_and(|own| own.height == height && own.root == root);
        // A disputed root keeps its ballot while the engine is rolled back.
        if is_known || self.dispute.as_ref().is_some_and(|dispute| height < dispute.height) {
            return;
        }
        self.own = Some(RootReport { height, root, is_trusted: false });
        self.counting_since = Instant::now();
        self.review(ctx);
    }
}

impl Handler<LeadershipChanged> for RootVerifier {
    type Result = ();

    fn handle(&mut self, message: LeadershipChanged, ctx: &mut Context<Self>) {
        let LeadershipChanged { term, role, leader, handed_over } = message;
        self.term = term;
        self.role = role;
        self.leader = leader;
        self.has_lost_quorum = false;
        self.waiter = None;
        self.allowance = Allowance::new(self.config.block_time);
        for peer in self.peers.values_mut() {
            peer.attempted = None;
        }
        if self.leads() {
            self.await_reports_again();
            // The voters have given up the former leader, so the first block does not wait for its silence.
            let lost = self.former_leader.take().filter(|_| !handed_over);
            if let Some(peer) = lost.and_then(|member| self.peers.get_mut(&member)) {
                peer.on_loss();
            }
        } else if let Some(peer) = leader.and_then(|member| self.peers.get_mut(&member)) {
            peer.delivered = None;
            self.former_leader = leader;
        }
        self.review(ctx);
    }
}

impl Handler<LeaseChanged> for RootVerifier {
    type Result = ();

    fn handle(&mut self, LeaseChanged { term, held }: LeaseChanged, ctx: &mut Context<Self>) {
        if term != self.term || !self.leads() {
            return;
        }
        if held && self.has_lost_quorum {
            self.await_reports_again();
        }
        self.has_lost_quorum = !held;
        self.review(ctx);
    }
}

impl Handler<MembersChanged> for RootVerifier {
    type Result = ();

    fn handle(&mut self, MembersChanged { own, voters, .. }: MembersChanged, ctx: &mut Context<Self>) {
        self.is_voter = voters.iter().any(|(id, _)| *id == own);
        // A new voter may still be executing old blocks.
        let is_late = self.leads() && self.tip() >= self.reader.initial_height();
        let mut known = std::mem::take(&mut self.peers);
        for (id, member) in voters.into_iter().filter(|(id, member)| *id != own && !member.is_record()) {
            let mut peer = known.remove(&id).unwrap_or_else(|| Peer::new(is_late));
            peer.has_engine = !member.witness;
            self.peers.insert(id, peer);
        }
        self.review(ctx);
    }
}

impl Handler<ConditionReceived> for RootVerifier {
    type Result = ();

    fn handle(&mut self, ConditionReceived { condition, .. }: ConditionReceived, ctx: &mut Context<Self>) {
        let Some(peer) = self.peers.get_mut(&condition.member) else { return };
        peer.on_status(&condition, Instant::now());
        if self.waiter.is_some() {
            self.review(ctx);
        }
    }
}

impl Handler<SyncerConnected> for RootVerifier {
    type Result = ();

    fn handle(&mut self, SyncerConnected(syncer): SyncerConnected, _: &mut Context<Self>) {
        self.syncer = Some(syncer);
    }
}
