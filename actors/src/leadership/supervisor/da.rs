//! Finds out whether this member is the cause when blocks do not reach DA.
//!
//! Each member has its own DA connection, often through its own DA node, and only the leader posts blocks.
//! The watchdog for overdue blocks does not detect a DA outage, because no block is due while production
//! waits for DA.
//!
//! In a *DA stall*, the leader's DA submissions fail, its production waits for DA, or any member's reads of blobs
//! fail. When a stall exceeds a time limit, the member polls the voters for their DA heights and for a test read.
//! The result is a reason for the policy:
//!
//! - `DaNode`: another member's DA node responds while this one's does not, is well ahead, or serves what this member
//!   cannot read. The polls continue after a hand-off, until that ends.
//! - `Refused`: DA makes blocks, but takes none from this member. The cause may be its account or token, so the
//!   lead moves to a member whose trial blob DA includes. It becomes `Unproven` once a successor has posted, or has no DA node.
//!
//! An outage that affects all members gives no reason, so the leader stays (hazards L3, S5).

mod trials;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, MailboxError, WrapFuture};
use baton_messages::cluster::CollectDaHeads;
use baton_messages::da::{CollectDaReadings, CollectDaTrials, DaReading, DaTrial, MempoolWaitChanged};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::reason::Kind;
use baton_messages::types::{DaHeight, Height, MemberId};
use futures::future::{OptionFuture, join3};
use tracing::debug;

use super::Supervisor;
use super::peers::{Moment, Unfit};

/// Number of DA blocks by which the heights of healthy DA nodes may differ. The nodes follow the same
/// network, but their heights can differ because they are not polled at the same instant.
const DA_HEIGHT_TOLERANCE: u64 = 10;

/// Number of stall limits after which a refused member gets another turn, because its account may have been funded.
const REFUSAL_MEMORY_LIMITS: u32 = 30;

const REFUSED: &str = "DA took no blocks from this member: check `da funds` in its status, and its token";

/// Number of stall limits after an outage in which the submitter may wait for its last submission, which is no refusal.
const AFTER_OUTAGE: u32 = 5;

/// Number of polls in a row in which another member must read better. DA nodes do not recover at the same instant.
const WORSE_READINGS: u32 = 3;

/// This node's observations since a block last reached DA.
#[derive(Debug, Default)]
struct Stall {
    included: Height,
    /// The start of the stall, or the end of its last wait for the mempool.
    since: Moment,
    /// This node's DA height at the last poll.
    head: Option<DaHeight>,
    /// The last time at which DA was unreachable in this stall.
    away_at: Option<Moment>,
    trials: trials::Trials,
}

/// The state behind this node's DA reasons.
#[derive(Debug, Default)]
struct Posting {
    stall: Stall,
    /// The last time at which DA refused this node.
    refused_at: Moment,
    /// The members that could do better according to the last poll, while this node has a reason.
    better: Option<BTreeSet<MemberId>>,
    /// Number of polls in a row in which another member has read better.
    worse_readings: u32,
}

/// The health of this node's DA connection.
#[derive(Debug)]
pub(super) struct DaHealth {
    watch: DaWatch,
    posting: Posting,
    /// The DA submitter's current error.
    submit_error: Option<String>,
    /// Whether the DA submitter only waits for the outcome of a submission.
    awaits_mempool: bool,
}

impl DaHealth {
    pub(super) fn new(limit: Duration, poll_interval: Duration) -> Self {
        Self {
            watch: DaWatch::new(limit, poll_interval),
            posting: Posting::default(),
            submit_error: None,
            awaits_mempool: false,
        }
    }

    pub(super) fn submit_error(&self) -> Option<&str> {
        self.submit_error.as_deref()
    }

    pub(super) fn set_submit_error(&mut self, error: Option<String>) {
        self.submit_error = error;
    }

    pub(super) fn forget_submitter(&mut self) {
        self.submit_error = None;
        self.awaits_mempool = false;
    }

    pub(super) fn forget_observations(&mut self) {
        self.posting = Posting::default();
    }

    /// Returns whether a member shares this node's problem, although it may not report that.
    pub(super) fn is_no_better(&self, member: MemberId) -> bool {
        self.posting.better.as_ref().is_some_and(|better| !better.contains(&member))
    }
}

impl Stall {
    /// Returns whether DA has advanced since the last poll, although it has taken no block for `limit`.
    fn is_refused(&mut self, head: Option<DaHeight>, now: Moment, limit: Duration) -> bool {
        let last = std::mem::replace(&mut self.head, head);
        self.away_at = head.map_or(Some(now), |_| self.away_at);
        self.away_at.is_none_or(|at| now.saturating_sub(at) >= limit * AFTER_OUTAGE)
            && last.is_some()
            && head > last
            && now.saturating_sub(self.since) >= limit
    }
}

/// Measures the duration of a DA stall and schedules polls of the other members.
#[derive(Debug)]
pub(crate) struct DaWatch {
    limit: Duration,
    /// Minimum interval between polls.
    poll_interval: Duration,
    since: Option<Moment>,
    last_poll: Option<Moment>,
    /// Whether a poll is in flight.
    poll_in_flight: bool,
}

impl DaWatch {
    /// Creates a watch that polls once a stall has lasted for `limit`, and then once per `poll_interval`.
    #[must_use]
    pub(crate) const fn new(limit: Duration, poll_interval: Duration) -> Self {
        Self { limit, poll_interval, since: None, last_poll: None, poll_in_flight: false }
    }

    /// Returns whether the stall has reached the limit.
    #[must_use]
    pub(crate) fn is_in_trouble(&self, now: Moment) -> bool {
        self.since.is_some_and(|since| now.saturating_sub(since) >= self.limit)
    }

    /// Updates the watch and returns whether to poll the members now.
    ///
    /// `waits` is true if this node holds a grant and is stalled on DA.
    pub(crate) fn look(&mut self, now: Moment, waits: bool) -> bool {
        if !waits {
            self.since = None;
            return false;
        }
        if planted(Mutation::LeadWithoutDa) {
            return false;
        }
        self.since.get_or_insert(now);
        let too_soon = self.last_poll.is_some_and(|at| now.saturating_sub(at) < self.poll_interval);
        if self.poll_in_flight || too_soon || !self.is_in_trouble(now) {
            return false;
        }
        self.poll_in_flight = true;
        self.last_poll = Some(now);
        true
    }

    /// Records that the poll has completed or failed.
    pub(crate) fn answered(&mut self) {
        self.poll_in_flight = false;
    }
}

/// Succeeds if the other member's DA layer is better than this node's. `None` means that a DA layer did not
/// respond.
fn check_better_da(own: Option<DaHeight>, other: Option<DaHeight>) -> Result<(), Unfit> {
    match (own, other) {
        (_, None) => Err(Unfit::NoDa),
        (None, Some(_)) => Ok(()),
        (Some(own), Some(other)) if other.0.saturating_sub(own.0) > DA_HEIGHT_TOLERANCE => Ok(()),
        (Some(_), Some(_)) => Err(Unfit::SameDa),
    }
}

impl Supervisor {
    /// Returns whether DA submission is failing or the executor is paused waiting for DA.
    fn waits_for_da(&self) -> bool {
        self.da.submit_error.is_some() || self.is_held_up()
    }

    pub(super) fn is_held_up(&self) -> bool {
        self.producers.pause().is_some() && !self.producers.is_block_due() && self.plan.pause().is_none()
    }

    fn has(&self, kind: Kind) -> bool {
        !self.plan.reasons_of(kind).is_empty()
    }

    /// Ends a refusal once a block has reached DA, or the account has had time to be funded.
    fn review_refusal(&mut self, ctx: &mut Context<Self>) {
        let included = self.sources.reader.da_progress().included;
        let now = self.now();
        if included != self.da.posting.stall.included {
            self.da.posting.stall = Stall { included, since: now, ..Stall::default() };
            if self.has(Kind::Refused) && self.leads().is_none() {
                self.set_reasons(Kind::Unproven, Some(REFUSED.to_owned()), ctx);
            }
            self.set_reasons(Kind::Refused, None, ctx);
        }
        // A refusal may have been congestion. The member is then a better choice than a leader without a DA node.
        if self.has(Kind::Refused) && self.is_led_without_da() {
            self.set_reasons(Kind::Unproven, Some(REFUSED.to_owned()), ctx);
            self.set_reasons(Kind::Refused, None, ctx);
        }
        if now >= self.da.posting.refused_at + self.config.da_limit * REFUSAL_MEMORY_LIMITS {
            self.set_reasons(Kind::Refused, None, ctx);
            self.set_reasons(Kind::Unproven, None, ctx);
        }
    }

    /// Returns whether another member leads, and reports that its own DA node is unusable.
    fn is_led_without_da(&self) -> bool {
        let mut reports = self.peers.recent_voters(self.now(), self.config.times.election_max * 2);
        let Some(leader) = reports.find(|report| Some(report.member) == self.role.leader()) else {
            return false;
        };
        self.leads().is_none() && leader.kinds().any(|kind| matches!(kind, Kind::DaNode | Kind::DaNetwork))
    }

    pub(super) fn review_da(&mut self, ctx: &mut Context<Self>) {
        self.review_refusal(ctx);
        if self.da.awaits_mempool {
            self.da.posting.stall.since = self.now();
        }
        if !self.has(Kind::DaNode) && !self.has(Kind::Refused) {
            self.da.posting.better = None;
        }
        let may = self.plan.grant().is_some()
            && !self.lease_lapsed()
            && !self.shutdown.has_begun()
            && !self.hand_offs.is_active();
        let has_others = self.peers.own().is_some() && !self.peers.is_sole_voter();
        let waits =
            (may && has_others && self.waits_for_da()) || self.has(Kind::DaNode) || self.has(Kind::DaRead);
        if !waits {
            self.da.posting.worse_readings = 0;
        }
        if !self.da.watch.look(self.now(), waits) {
            return;
        }
        self.metrics.da_questions.inc();
        let within = self.config.reply_within * 2;
        let heads = self.links.cluster.ask_da.send(CollectDaHeads).timeout(within);
        let readings =
            self.links.cluster.collect_da_readings.send(CollectDaReadings::default()).timeout(within);
        // A trial costs a fee.
        let trials = (may && self.has(Kind::Refused))
            .then(|| self.links.cluster.collect_da_trials.send(CollectDaTrials).timeout(within));
        let poll = join3(heads, readings, OptionFuture::from(trials)).into_actor(self);
        ctx.spawn(poll.map(|(heads, readings, trials), this, ctx| {
            let trials = trials.and_then(Result::ok).unwrap_or_default();
            this.end_da_poll(heads, &readings.unwrap_or_default(), &trials, ctx);
        }));
    }

    fn end_da_poll(
        &mut self,
        heads: Result<BTreeMap<MemberId, DaHeight>, MailboxError>,
        readings: &BTreeMap<MemberId, DaReading>,
        trials: &BTreeMap<MemberId, DaTrial>,
        ctx: &mut Context<Self>,
    ) {
        self.da.watch.answered();
        let now = self.now();
        let mut heads = match heads {
            _ if !self.da.watch.is_in_trouble(now) => return,
            Ok(heads) => heads,
            Err(error) => return debug!(%error, "raft has not reported the DA heights of the other members"),
        };
        let own = heads.remove(&self.sources.member);
        let is_refused = self.da.posting.stall.is_refused(own, now, self.config.da_limit)
            && self.da.submit_error.is_some();
        let is_ahead = |head: &DaHeight| check_better_da(own, Some(*head)).is_ok();
        let lags = heads.values().any(is_ahead);
        debug!(?own, ?heads, ?readings, is_refused, "compared the DA heights");
        let reading = readings.get(&self.sources.member).copied();
        let readers = self.better_readers(own, &heads, readings);
        self.da.posting.worse_readings =
            if readers.is_empty() { 0 } else { self.da.posting.worse_readings.saturating_add(1) };
        let reads_worse = self.da.posting.worse_readings >= WORSE_READINGS;
        heads.retain(|_, head| !lags || is_ahead(head));
        if !lags && (is_refused || self.has(Kind::Refused)) {
            let limit = self.config.da_limit;
            let known = &mut self.da.posting.stall.trials;
            heads.retain(|member, _| known.is_better(*member, trials.get(member).copied(), now, limit));
        }
        self.da.posting.better = Some(if reads_worse { readers } else { heads.into_keys().collect() });
        if is_refused && !lags {
            self.da.posting.refused_at = now;
            self.set_reasons(Kind::Refused, Some(REFUSED.to_owned()), ctx);
        }
        let problem = match (own, reading) {
            (None, _) => "does not respond",
            _ if lags => "is behind another member's",
            (_, Some(DaReading::Behind)) => "has not served the due forced transactions",
            _ => "serves no blobs",
        };
        self.set_reasons(
            Kind::DaNode,
            (lags || reads_worse).then(|| format!("this member's DA node {problem}")),
            ctx,
        );
    }

    /// Returns the voters that read what this member cannot.
    fn better_readers(
        &self,
        own_head: Option<DaHeight>,
        heads: &BTreeMap<MemberId, DaHeight>,
        readings: &BTreeMap<MemberId, DaReading>,
    ) -> BTreeSet<MemberId> {
        let candidates = self.candidates();
        // A member may find no epoch due only because it has no forced inclusion, or because its DA node lags.
        let comparable =
            candidates.iter().filter(|member| !member.has_other_settings).map(|member| member.id);
        let comparable = comparable
            .filter(|id| heads.get(id).is_some_and(|head| check_better_da(Some(*head), own_head).is_err()));
        match readings.get(&self.sources.member) {
            Some(DaReading::Fails | DaReading::Behind) => {
                comparable.filter(|id| readings.get(id) == Some(&DaReading::Works)).collect()
            }
            _ => BTreeSet::new(),
        }
    }
}

impl Handler<MempoolWaitChanged> for Supervisor {
    type Result = ();

    fn handle(&mut self, wait: MempoolWaitChanged, _: &mut Context<Self>) {
        self.da.posting.stall.trials.are_retries_slow |= wait == MempoolWaitChanged::Repeated;
        self.da.awaits_mempool = wait == MempoolWaitChanged::First && !self.producers.running().is_empty();
    }
}

#[cfg(test)]
mod tests {
    use super::super::peers::tests::at;
    use super::*;

    fn watch() -> DaWatch {
        DaWatch::new(Duration::from_secs(10), Duration::from_secs(2))
    }

    #[test]
    fn after_the_da_stall_limit_members_are_polled_periodically() {
        let mut watch = watch();
        assert!(!watch.look(at(0), true));
        assert!(!watch.look(at(9_999), true));
        assert!(watch.look(at(10_000), true));
        assert!(!watch.look(at(13_000), true), "one question at a time");
        watch.answered();
        assert!(watch.look(at(13_001), true));
        watch.answered();
        assert!(!watch.look(at(15_000), true), "not all the time");
        assert!(watch.look(at(15_001), true));
    }

    #[test]
    fn one_missed_head_only_delays_the_next_turn() {
        let mut turns = Stall::default();
        let limit = at(1_000);
        assert!(!turns.is_refused(None, at(1_000), limit));
        let first =
            (2..30).find(|second| turns.is_refused(Some(DaHeight(*second)), at(second * 1_000), limit));
        assert_eq!(first, Some(6));
    }

    #[test]
    fn short_da_stalls_trigger_no_poll() {
        let mut watch = watch();
        for now in 0..100 {
            assert!(!watch.look(at(now * 1_000), now % 9 != 0), "S6");
        }
        assert!(!watch.is_in_trouble(at(100_000)));
    }

    #[test]
    fn a_da_stall_that_ends_during_a_poll_resets_the_timer() {
        let mut watch = watch();
        watch.look(at(0), true);
        assert!(watch.look(at(10_000), true));
        watch.look(at(10_030), false);
        watch.answered();
        assert!(!watch.is_in_trouble(at(10_060)));
        assert!(!watch.look(at(10_060), true), "the limit begins anew");
        assert!(watch.look(at(20_060), true));
    }

    #[test]
    fn another_da_layer_is_better_if_it_alone_responds_or_is_well_ahead() {
        let height = |height| Some(DaHeight(height));
        assert!(check_better_da(None, height(1)).is_ok());
        assert!(
            check_better_da(height(100), height(111)).is_ok(),
            "this node's DA node has lost the network"
        );
        for (own, other) in
            [(None, None), (height(1), None), (height(100), height(110)), (height(9), height(1))]
        {
            assert!(check_better_da(own, other).is_err(), "S5: {own:?} {other:?}");
        }
    }
}
