//! The Raft actor's duties for the vote record (see `members::record`).
//!
//! * The leader adds the configured record to a membership of two voters, and decides when to ask it.
//! * Every member reads the record, stores its counter, and reports its health in the place of a status report.

use std::sync::Arc;
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::cluster::{Condition, ConditionReceived};
use baton_messages::types::{Member, MemberId, RECORD_NAME, Term};
use baton_ports::vote_store::ThirdVote;
use baton_storage::LogIdRecord;
use openraft::{ChangeMembers, ServerState};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use super::{Raft, change};
use crate::consensus::members::record::duty::{Machines, Need, ReplicationProgress, of_quorum};
use crate::consensus::members::record::link::Job;
use crate::consensus::members::record::rules::{RENEW_INTERVAL, RecordState};
use crate::consensus::members::record::worker::{self, Worker};
use crate::consensus::members::shared::{self, ClusterState, View};
use crate::support::log_throttle::LogThrottle;

/// Interval at which a leader that does not depend on the record stores its position there.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(10);

/// A job that runs at most once per `RENEW_INTERVAL`, and never twice at a time.
#[derive(Clone, Copy, Debug, Default)]
enum Turn {
    #[default]
    Due,
    Running,
    Ended(Instant),
}

impl Turn {
    fn begin(&mut self) -> bool {
        let is_due = match *self {
            Self::Due => true,
            Self::Running => false,
            Self::Ended(at) => at.elapsed() >= RENEW_INTERVAL,
        };
        if is_due {
            *self = Self::Running;
        }
        is_due
    }
}

/// The Raft actor's state for the record.
#[derive(Debug)]
pub(super) struct RecordKeeper {
    access: ThirdVote,
    /// The worker's queue, until a record needs the worker.
    queue: Option<mpsc::Receiver<Job>>,
    /// The pace of the machines in the term that this node leads.
    pace: Option<(u64, ReplicationProgress)>,
    checkpoint_at: Option<Instant>,
    adding: Turn,
    /// The reason why this node's last attempt to add the record failed.
    failure: Option<String>,
    failure_log: LogThrottle,
    use_log: LogThrottle,
    /// Whether the beginning of the current use of the record was logged.
    is_use_logged: bool,
    saving: Turn,
    /// The counter in this node's store.
    saved: u64,
}

impl RecordKeeper {
    pub(super) fn new(queue: mpsc::Receiver<Job>) -> Self {
        Self {
            access: ThirdVote::default(),
            queue: Some(queue),
            pace: None,
            checkpoint_at: None,
            adding: Turn::Due,
            failure: None,
            failure_log: LogThrottle::default(),
            use_log: LogThrottle::default(),
            is_use_logged: false,
            saving: Turn::Due,
            saved: 0,
        }
    }
}

/// Returns the record in the effective membership.
pub(super) fn record_of(view: &View) -> Option<&Member> {
    view.membership_config.membership().nodes().map(|(_, member)| member).find(|member| member.is_record())
}

/// Returns whether a leader with the setting adds the record to this membership.
fn lacks_record(view: &View) -> bool {
    let voters = view.membership_config.membership().voter_ids().count();
    voters == 2 && !change::is_joint(view) && record_of(view).is_none()
}

impl Raft {
    pub(super) fn set_third_vote(&mut self, third_vote: ThirdVote) {
        if let Some(address) = &third_vote.address {
            self.shared.record_address.get_or_init(|| address.clone());
        }
        self.record.access = third_vote;
    }

    /// Follows the membership's record, and decides whether this node needs it. Called once per heartbeat
    /// interval, and on a leader with a record on every change of Raft's state.
    pub(super) fn review_record(&mut self, view: &View, ctx: &mut Context<Self>) {
        let link = self.shared.record.clone();
        let record = record_of(view);
        if !link.serves(record) {
            let saved = record.map_or(Ok(0), |record| self.store.record_counter(record.storage));
            // A failed read restarts Raft, which repeats it.
            let Ok(saved) = saved else { return };
            self.record.saved = saved;
            self.record.failure = None;
            self.record.checkpoint_at = None;
            link.set_record(record.cloned(), saved);
            if let Some(queue) = self.record.queue.take() {
                let worker = Worker::new(link.clone(), self.record.access.clone(), self.metrics.clone());
                ctx.spawn(worker.run(queue).into_actor(self));
            }
        }
        let need = if record.is_some() && view.state == ServerState::Leader {
            self.need(view)
        } else {
            Need::default()
        };
        match (link.is_asked(), need.is_asked) {
            // An overloaded machine falls behind and catches up several times per second.
            (false, true) if self.record.use_log.should_log("behind") => {
                self.record.is_use_logged = true;
                info!(term = need.term, "the other machine is silent or behind: using the vote record");
            }
            (true, false) if std::mem::take(&mut self.record.is_use_logged) && need.term > 0 => {
                info!(term = need.term, "the other machine has caught up");
            }
            _ => {}
        }
        link.set_need(need);
        self.metrics.record_asked.set(need.is_asked.into());
    }

    fn need(&mut self, view: &View) -> Need {
        let term = view.current_term;
        let now = Instant::now();
        let machines = self.machines(view);
        self.record.pace.take_if(|(of, _)| *of != term);
        let (_, pace) = self.record.pace.get_or_insert((term, ReplicationProgress::new(now)));
        let last = view.last_log_index.unwrap_or(0);
        let is_asked = pace.needs_record(now, machines, last, self.config.election_timeout_min);
        Need { term, committed: shared::record(view.local_committed), is_asked }
    }

    /// Returns what this leader and the other machines achieve. The leader's own disk does not count as late, because
    /// the record cannot replace it.
    fn machines(&self, view: &View) -> Machines {
        let membership = view.membership_config.membership();
        let shared = &self.shared;
        let own = shared.id();
        let timeout = self.config.election_timeout_min;
        let is_machine = |id: &MemberId| membership.get_node(id).is_some_and(|member| !member.is_record());
        let replies = |id: MemberId| match view.heartbeat.as_ref().and_then(|all| all.get(&id)?.as_ref()) {
            Some(at) => openraft::Instant::elapsed(&**at) < timeout,
            // The term has just begun.
            None => !shared.is_gone(id) && shared.report_age(id).is_some_and(|age| age < timeout),
        };
        let matched = |id: MemberId| view.replication.as_ref().and_then(|all| *all.get(&id)?);
        let stored = |id: MemberId| match matched(id) {
            Some(entry) if is_machine(&id) => entry.index,
            _ => 0,
        };
        // A member that is stopping may vanish at any moment, and the next block must not wait for it.
        let stays = |id: MemberId| is_machine(&id) && replies(id) && !shared.is_stopping(id);
        let voters = membership.get_joint_config();
        Machines {
            reply: of_quorum(voters, |id| id == own || stays(id)),
            stored: of_quorum(voters, |id| if id == own { u64::MAX } else { stored(id) }),
        }
    }

    /// Runs the periodic duties. `led` is the term that this node leads, once its first entry is applied.
    pub(super) fn maintain_record(&mut self, view: &View, led: Option<Term>, ctx: &mut Context<Self>) {
        let link = self.shared.record.clone();
        self.metrics.record_usable.set(link.is_usable().into());
        if let Some(record) = record_of(view) {
            let is_due = self.record.checkpoint_at.is_none_or(|at| at.elapsed() >= CHECKPOINT_INTERVAL);
            let vote = view.vote.into();
            let committed = shared::record(view.local_committed);
            if is_due && led.is_some() && !link.is_asked() && link.checkpoint(record.storage, vote, committed)
            {
                self.record.checkpoint_at = Some(Instant::now());
            }
            link.probe(record.storage);
            self.begin_saving_counter(record, ctx);
        }
        let address = match &self.record.access.address {
            Some(address) if lacks_record(view) => address.clone(),
            _ => return link.set_absence(None),
        };
        let reason = match self.record.failure.as_deref() {
            Some(failure) if led.is_some() => failure,
            _ => "the leader adds it, see its status",
        };
        link.set_absence(Some(format!("the record is not a voter yet: {reason}")));
        if led.is_some() && self.record.adding.begin() {
            let added = add(self.shared.clone(), self.record.access.clone(), address);
            ctx.spawn(added.into_actor(self).map(|added, this, _| this.end_adding(added.err())));
        }
    }

    fn end_adding(&mut self, failure: Option<String>) {
        self.record.adding = Turn::Ended(Instant::now());
        if let Some(reason) = failure.as_ref().filter(|reason| self.record.failure_log.should_log(reason)) {
            warn!(reason, "cannot add the vote record to the membership yet: retrying");
        }
        self.record.failure = failure;
    }

    /// Stores the highest counter, so that this node also detects a restored record after a restart.
    fn begin_saving_counter(&mut self, record: &Member, ctx: &mut Context<Self>) {
        let counter = self.shared.record.highest_counter();
        if counter == self.record.saved || !self.record.saving.begin() {
            return;
        }
        let store = self.store.clone();
        let record = record.clone();
        let saved = async move { store.save_record_counter(record.storage, counter).await.map(|()| record) };
        ctx.spawn(saved.into_actor(self).map(move |saved, this, _| {
            this.record.saving = Turn::Ended(Instant::now());
            match saved {
                Ok(record) if this.shared.record.serves(Some(&record)) => this.record.saved = counter,
                Ok(_) => {}
                Err(error) => debug!(%error, "cannot store the vote record's counter yet"),
            }
        }));
    }

    /// Produces a status report for a usable record, so that it counts wherever voters are counted.
    ///
    /// The record never lags and constrains no version, so it reports this node's own progress.
    pub(super) fn report_for_record(&self, id: MemberId, own: &Condition) {
        if !self.shared.record.is_usable() {
            return;
        }
        let condition = Condition {
            member: id,
            term: own.term,
            witness: true,
            tip: own.tip,
            last_log: own.last_log,
            last_log_term: own.last_log_term,
            first_body: own.first_body,
            command_version: own.command_version,
            ..Condition::default()
        };
        self.shared.record_status(condition.clone());
        self.metrics.record_contact(RECORD_NAME);
        // A dropped report is harmless, because the next one follows within a heartbeat interval.
        let _ = self.services.links.status.try_send(ConditionReceived { condition, leads: false });
    }
}

/// Claims the record at `address`, and makes it a voter. An error describes the obstacle.
///
/// A new voter may start with an empty log, so the record needs no catching up.
async fn add(shared: Arc<ClusterState>, access: ThirdVote, address: String) -> Result<(), String> {
    let (Ok((raft, view)), Some(cluster)) = (change::leading(&shared), shared.store.cluster()) else {
        return Ok(());
    };
    if !lacks_record(&view) {
        return Ok(());
    }
    if view.membership_config.membership().nodes().any(|(_, member)| member.name == RECORD_NAME) {
        return Err(format!("a member is called {RECORD_NAME}"));
    }
    let claim = LogIdRecord { term: view.current_term, index: view.last_log_index.unwrap_or(0) };
    let claimed = worker::claim(&shared.record, &access, &address, RecordState::new(cluster, claim)).await;
    let member = claimed.map_err(|error| error.to_string())?;
    let _lock = shared.changing.lock().await;
    let voter = ChangeMembers::AddVoters([(MemberId::of(member.storage), member)].into());
    match change::commit(&shared, &raft, &view, super::membership::Change { change: voter, retain: true })
        .await
    {
        Ok(version) => info!(address, version = version.0, "added the vote record as the third voter"),
        // Leadership or the membership has changed. The next attempt starts from the new state.
        Err(error) => debug!(%error, "did not add the vote record"),
    }
    Ok(())
}
