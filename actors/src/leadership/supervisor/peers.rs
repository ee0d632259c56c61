//! Tracks the other members' status reports (`Condition`).

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::cluster::{Condition, LeaderHint, MAX_VOTER_LAG_ENTRIES, MembersChanged, StopRefused};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::reason::{Effect, Kind, count_connected};
use baton_messages::types::{Hash, Height, LogIndex, Member, MemberId, Term};

use super::candidate::counts;
use super::policy::{self, Leader, Trigger};
use crate::support::tally::Tally;

/// A point in time, measured from the start of the supervisor.
pub(crate) type Moment = Duration;

/// Raft's timing parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Times {
    /// Interval between heartbeats, and between status reports.
    pub heartbeat: Duration,
    /// Minimum election timeout.
    pub election_min: Duration,
    /// Maximum election timeout.
    pub election_max: Duration,
}

impl Default for Times {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(30),
            election_min: Duration::from_millis(90),
            election_max: Duration::from_millis(150),
        }
    }
}

/// The end of this node's log and chain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Position {
    /// Term and index of the last log entry. The term comes first, so tuples compare as logs do in a Raft
    /// election.
    pub last_log: (Term, LogIndex),
    /// The last applied block.
    pub tip: Height,
}

impl Position {
    /// Returns whether the reporting member lacks only a few log entries.
    pub(super) const fn is_near(&self, condition: &Condition) -> bool {
        self.last_log.1.0.saturating_sub(condition.last_log.0) <= MAX_VOTER_LAG_ENTRIES
    }

    /// Returns whether the reporting member's log is at least as recent as this node's.
    #[must_use]
    pub(crate) fn is_matched_by(&self, condition: &Condition) -> bool {
        (condition.last_log_term, condition.last_log) >= self.last_log
    }
}

#[derive(Debug)]
struct StatusReport {
    condition: Condition,
    at: Moment,
    /// Last term in which the member reported holding a grant.
    granted_in: Option<Term>,
}

/// Reason why a member cannot take over leadership now.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unfit {
    /// The member is not a voter.
    #[error("not a voter")]
    NotVoter,
    /// The member is this node.
    #[error("already the leader")]
    Leads,
    /// The member is a witness.
    #[error("a witness never leads")]
    Witness,
    /// The member has sent no recent status report.
    #[error("unreachable")]
    Unreachable,
    /// The member is shutting down.
    #[error("shutting down")]
    Closing,
    /// The member's settings differ from the cluster's.
    #[error("its settings differ from the cluster's (compare: baton cluster status)")]
    Settings,
    /// A hand-off to the member failed recently.
    #[error("a hand-off to it failed a moment ago")]
    Cooling,
    /// The member's DA layer does not respond.
    #[error("its DA layer does not respond")]
    NoDa,
    /// The member's DA layer is not ahead of this node's.
    #[error("its DA layer is not ahead of this node's")]
    SameDa,
    /// The member is still fetching or executing blocks, and has no other obstacle.
    #[error("{0}")]
    CatchingUp(String),
    /// The first ineligibility reason in the member's status report.
    #[error("{0}")]
    Reported(String),
}

/// Reason why a cluster with a single voter cannot hand off.
pub(crate) const NO_OTHER_VOTER: &str = "there is no other voter";

/// The membership and the latest status report of each other member.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    own: MemberId,
    voters: BTreeMap<MemberId, Member>,
    learners: BTreeMap<MemberId, Member>,
    reports: BTreeMap<MemberId, StatusReport>,
    /// End of the cooldown for each target of a failed hand-off. Other voters are preferred until then.
    cooling: BTreeMap<MemberId, Moment>,
    /// Target of the most recent hand-off.
    pub(super) last_target: Option<MemberId>,
    /// The priorities in the roster, by lower-case name.
    pub(super) priorities: BTreeMap<String, u8>,
}

impl Peers {
    /// Replaces the membership and forgets removed members.
    pub(crate) fn changed(&mut self, members: MembersChanged) {
        self.own = members.own;
        self.voters = members.voters.into_iter().collect();
        self.learners = members.learners.into_iter().collect();
        let Self { voters, learners, reports, cooling, .. } = self;
        let is_member = |id: &MemberId| voters.contains_key(id) || learners.contains_key(id);
        reports.retain(|id, _| is_member(id));
        cooling.retain(|id, _| is_member(id));
    }

    /// Stores a member's status report. The report is ignored if it was sent before the member's last known
    /// restart.
    pub(crate) fn on_status(&mut self, condition: Condition, now: Moment) {
        let id = condition.member;
        let is_member = self.voters.contains_key(&id) || self.learners.contains_key(&id);
        if id == self.own || !is_member {
            return;
        }
        let before = self.reports.get(&id);
        if before.is_some_and(|report| report.condition.boot > condition.boot) {
            return;
        }
        // Forget any grant that the member held before it restarted. An old grant makes
        // `has_stopped_producing` mistake the restart for a hand-off.
        let before = before.filter(|report| report.condition.boot == condition.boot);
        let granted_in = if condition.producing {
            Some(condition.term)
        } else {
            before.and_then(|report| report.granted_in)
        };
        self.reports.insert(id, StatusReport { condition, at: now, granted_in });
    }

    /// Records that a member's process has ended. Its next report replaces that.
    pub(crate) fn on_end(&mut self, member: MemberId) {
        if let Some(report) = self.reports.get_mut(&member) {
            report.condition.has_ended = true;
        }
    }

    /// Returns this node's ID once the membership is known.
    #[must_use]
    pub(crate) fn own(&self) -> Option<MemberId> {
        (!self.voters.is_empty()).then_some(self.own)
    }

    /// Returns all members, each with whether it votes.
    pub(super) fn members(&self) -> impl Iterator<Item = (MemberId, &Member, bool)> {
        let voters = self.voters.iter().map(|(id, member)| (*id, member, true));
        voters.chain(self.learners.iter().map(|(id, member)| (*id, member, false)))
    }

    /// Returns whether this node is a voter.
    #[must_use]
    pub(crate) fn is_voter(&self) -> bool {
        self.voters.contains_key(&self.own)
    }

    /// Returns whether this node is the sole voter.
    #[must_use]
    pub(crate) fn is_sole_voter(&self) -> bool {
        self.is_voter() && self.voters.len() == 1
    }

    /// Returns the number of voters in a quorum.
    #[must_use]
    pub(crate) fn quorum(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    /// Returns this node's zero-based index among the voters, ordered by ID.
    #[must_use]
    pub(crate) fn rank(&self) -> u32 {
        u32::try_from(self.voters.keys().take_while(|id| **id != self.own).count()).unwrap_or(u32::MAX)
    }

    /// Returns a member's name, or the ID if the member is unknown.
    #[must_use]
    pub(crate) fn name(&self, id: MemberId) -> String {
        let member = self.voters.get(&id).or_else(|| self.learners.get(&id));
        member.map_or_else(|| id.to_string(), |member| member.name.clone())
    }

    /// Returns the name and addresses that clients and operators need to reach a leader.
    #[must_use]
    pub(crate) fn hint(&self, id: MemberId, term: Term) -> LeaderHint {
        let member = self.voters.get(&id).or_else(|| self.learners.get(&id)).cloned().unwrap_or_default();
        let condition = self.reports.get(&id).map(|report| report.condition.clone()).unwrap_or_default();
        let rpc = condition.rpc;
        let intake = condition.intake;
        LeaderHint { id, name: member.name, address: member.address, rpc, intake, term }
    }

    /// Returns a member's status report if it is no older than `within`.
    #[must_use]
    pub(crate) fn recent(&self, id: MemberId, now: Moment, within: Duration) -> Option<&Condition> {
        let report = self.reports.get(&id)?;
        (now.saturating_sub(report.at) <= within).then_some(&report.condition)
    }

    /// Returns whether the leader of `term` is alive but has stopped producing, as happens during a hand-off.
    #[must_use]
    pub(crate) fn has_stopped_producing(
        &self,
        id: MemberId,
        term: Term,
        now: Moment,
        within: Duration,
    ) -> bool {
        let report = self.reports.get(&id).filter(|report| now.saturating_sub(report.at) <= within);
        report.is_some_and(|report| !report.condition.producing && report.granted_in == Some(term))
    }

    /// Returns the name of each other member and the age of its last status report.
    pub(crate) fn ages(&self, now: Moment) -> impl Iterator<Item = (String, Option<Duration>)> + '_ {
        self.voters.iter().chain(&self.learners).filter(|(id, _)| **id != self.own).map(
            move |(id, member)| {
                let age = self.reports.get(id).map(|report| now.saturating_sub(report.at));
                (member.name.clone(), age)
            },
        )
    }

    /// Returns the other voters' status reports that are no older than `within`.
    pub(crate) fn recent_voters(&self, now: Moment, within: Duration) -> impl Iterator<Item = &Condition> {
        self.voters.keys().filter(|id| **id != self.own).filter_map(move |id| self.recent(*id, now, within))
    }

    /// Counts the settings hashes of the voters with an engine. `own` is this node's hash.
    #[must_use]
    pub(crate) fn tally(&self, own: Hash, now: Moment, within: Duration) -> Tally {
        let hash = |(id, _): (&MemberId, &Member)| {
            if *id == self.own {
                Some(own)
            } else {
                self.recent(*id, now, within).map(|report| report.config)
            }
        };
        Tally(self.voters.iter().filter(|(_, member)| !member.witness).map(hash).collect())
    }

    /// Returns whether this node sees a possible partial partition.
    ///
    /// Two conditions must hold. At least one other voter is reachable, and a non-witness voter is
    /// unreachable. The reachable voters may still be able to reach the unreachable one.
    #[must_use]
    pub(crate) fn has_unreachable_voter(&self, now: Moment, within: Duration) -> bool {
        let is_reachable = |id: &MemberId| self.recent(*id, now, within).is_some();
        let others = || self.voters.iter().filter(|(id, _)| **id != self.own);
        others().any(|(id, _)| is_reachable(id))
            && others().any(|(id, member)| !member.witness && !is_reachable(id))
    }

    /// Looks up a voter by name.
    #[must_use]
    pub(crate) fn voter_named(&self, name: &str) -> Option<MemberId> {
        self.voters.iter().find(|(_, member)| member.name == name).map(|(id, _)| *id)
    }

    /// Checks whether a member can take over leadership now.
    ///
    /// `cluster_config` is the hash of the cluster's settings. A witness passes `None`, which skips the comparison.
    ///
    /// # Errors
    ///
    /// Returns the reason why the member cannot take over.
    pub(crate) fn fitness(
        &self,
        id: MemberId,
        cluster_config: Option<Hash>,
        now: Moment,
        within: Duration,
    ) -> Result<(), Unfit> {
        let member = self.voters.get(&id).ok_or(Unfit::NotVoter)?;
        if id == self.own {
            return Err(Unfit::Leads);
        }
        if member.witness {
            return Err(Unfit::Witness);
        }
        let condition = self.recent(id, now, within).ok_or(Unfit::Unreachable)?;
        if condition.closing {
            return Err(Unfit::Closing);
        }
        if condition.has_ended {
            return Err(Unfit::Unreachable);
        }
        if condition.witness {
            return Err(Unfit::Witness);
        }
        if cluster_config.is_some_and(|cluster| cluster != condition.config) {
            return Err(Unfit::Settings);
        }
        let refuses = |kind: Kind| kind.refuses_hand_off() && counts(kind, condition);
        let mut refusals = condition.reasons.iter().filter(|reason| refuses(reason.kind)).peekable();
        let Some(first) = refusals.peek().map(ToString::to_string) else { return Ok(()) };
        if refusals.all(|reason| matches!(reason.kind, Kind::Execution | Kind::Bodies)) {
            return Err(Unfit::CatchingUp(first));
        }
        Err(Unfit::Reported(first))
    }

    /// Returns another voter's status report if that voter is eligible apart from its settings.
    ///
    /// A leader may hand off to such a voter if the leader is shutting down or produces no blocks. The voter
    /// would win the next election anyway (hazard D11).
    #[must_use]
    pub(crate) fn but_for_settings(&self, id: MemberId, now: Moment, within: Duration) -> Option<&Condition> {
        let member = self.voters.get(&id).filter(|member| id != self.own && !member.witness);
        member.and_then(|_| self.recent(id, now, within)).filter(|report| can_produce(report))
    }

    /// Returns the best voter among those that are eligible apart from their settings.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn best_with_other_settings(
        &self,
        position: &Position,
        now: Moment,
        within: Duration,
    ) -> Option<MemberId> {
        let leader = Leader { trigger: Trigger::Stop, ..Leader::default() };
        policy::decide(&leader, &self.candidates(position, None, now, within)).successor
    }

    /// Checks whether the cluster can continue without this node (hazard F8).
    ///
    /// # Errors
    ///
    /// Returns an error if the remaining healthy voters are not a quorum, or if only this node can produce
    /// blocks.
    pub(crate) fn can_spare_own(
        &self,
        position: &Position,
        cluster_config: Option<Hash>,
        is_eligible: bool,
        now: Moment,
        within: Duration,
    ) -> Result<(), StopRefused> {
        if !self.is_voter() {
            return Ok(());
        }
        let voters = self.voters.len();
        let quorum = self.quorum();
        let is_available = |report: &&Condition| {
            let (term, _) = position.last_log;
            // A deposed leader that still ran would have reported the end of its grant.
            let is_lost_leader = report.producing && report.term < term;
            !report.closing
                && !report.has_ended
                && !is_lost_leader
                && !report.silent
                && !report.kinds().any(|kind| kind.has(Effect::Votes))
                && (position.is_near(report) || planted(Mutation::StopWhileBehind))
        };
        let available = self.recent_voters(now, within).filter(is_available);
        let reasons = available
            .map(|report| (self.voters[&report.member].name.as_str(), report.reasons.iter().collect()));
        let left = count_connected(reasons.collect());
        if left < quorum {
            return Err(StopRefused::NoQuorum { left, voters, quorum });
        }
        let mut others = self.voters.keys().filter_map(|id| self.but_for_settings(*id, now, within));
        let has_successor = others.any(|report| {
            // The chain changes its DA network only under a leader that has moved.
            let is_moved = report.kinds().any(|kind| kind == Kind::DaMove);
            report
                .kinds()
                .filter(|kind| kind.is_obstacle())
                .all(|kind| is_moved && kind.is_normal_in_da_move())
        });
        let stands_alone = |id| {
            let mut reasons = self.reports.get(&id).into_iter().flat_map(|report| &report.condition.reasons);
            reasons
                .find(|reason| reason.kind.has(Effect::Votes))
                .map_or(Ok(()), |reason| Err(Unfit::Reported(reason.to_string())))
        };
        match self.best_of(position, cluster_config, now, within, stands_alone) {
            Err(reasons) if is_eligible && !has_successor => Err(StopRefused::NobodyProduces(reasons)),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Selects the target of an operator's hand-off, in the order of the policy (hazard S5).
    ///
    /// # Errors
    ///
    /// Returns an error if no voter can take over. The text lists the reason for each voter.
    #[cfg(test)]
    pub(crate) fn best(
        &self,
        position: &Position,
        cluster_config: Option<Hash>,
        now: Moment,
        within: Duration,
    ) -> Result<MemberId, String> {
        self.best_of(position, cluster_config, now, within, |_| Ok(()))
    }

    /// Like `best`, but considers only voters that also pass the check `also`.
    ///
    /// # Errors
    ///
    /// Returns an error if no voter qualifies. The text lists the reason for each voter.
    pub(crate) fn best_of(
        &self,
        position: &Position,
        cluster_config: Option<Hash>,
        now: Moment,
        within: Duration,
        also: impl Fn(MemberId) -> Result<(), Unfit>,
    ) -> Result<MemberId, String> {
        let mut others = self.candidates(position, cluster_config, now, within);
        others.retain(|member| member.takes_hand_off && also(member.id).is_ok());
        let best =
            policy::decide(&Leader { trigger: Trigger::Leave, ..Leader::default() }, &others).successor;
        best.ok_or_else(|| {
            self.explain(|id| self.fitness(id, cluster_config, now, within).and_then(|()| also(id)))
        })
    }

    /// Lists the reason why each other voter fails a check.
    pub(super) fn explain(&self, check: impl Fn(MemberId) -> Result<(), Unfit>) -> String {
        let others = self.voters.keys().filter(|id| **id != self.own);
        let reasons: Vec<_> =
            others.filter_map(|id| Some(format!("{}: {}", self.name(*id), check(*id).err()?))).collect();
        if reasons.is_empty() { NO_OTHER_VOTER.to_owned() } else { reasons.join("; ") }
    }

    /// Records the target of a new hand-off, for round-robin selection.
    pub(crate) fn chosen(&mut self, target: MemberId) {
        self.last_target = Some(target);
    }

    /// Records a failed hand-off. Other voters are preferred until the given time.
    pub(crate) fn failed(&mut self, target: MemberId, until: Moment) {
        self.cooling.insert(target, until);
    }

    /// Returns whether the member is in the cooldown after a failed hand-off.
    #[must_use]
    pub(crate) fn is_cooling(&self, target: MemberId, now: Moment) -> bool {
        self.cooling.get(&target).is_some_and(|until| now < *until)
    }
}

/// Returns whether a member can produce blocks, if only as a last resort.
#[must_use]
pub(crate) fn can_produce(condition: &Condition) -> bool {
    let is_absent = condition.closing || condition.has_ended;
    !condition.witness && !is_absent && !condition.kinds().any(|kind| kind.has(Effect::Produces))
}

/// Returns whether a member reports stalled storage, which prevents it from voting or leading.
#[must_use]
pub(crate) fn hangs(condition: &Condition) -> bool {
    condition.kinds().any(|kind| kind == Kind::Storage)
}

#[cfg(test)]
pub(super) mod tests {

    use super::*;

    pub(crate) const WITHIN: Duration = Duration::from_millis(150);

    pub(crate) const fn at(ms: u64) -> Moment {
        Duration::from_millis(ms)
    }

    pub(crate) fn member(id: u64) -> (MemberId, Member) {
        let names = ["zero", "one", "two", "three", "four", "five"];
        let name = names[usize::try_from(id).expect("small")].to_owned();
        (MemberId(id), Member { name, ..Member::default() })
    }

    /// Returns a cluster of voters `1..=count`, in which this node is voter 1.
    pub(crate) fn cluster(count: u64) -> Peers {
        let mut peers = Peers::default();
        let voters = (1..=count).map(member).collect();
        peers.changed(MembersChanged { own: MemberId(1), voters, ..MembersChanged::default() });
        peers
    }

    /// Returns the report of an eligible member in term 1. Its last log index, its tip and its executed
    /// height are all `index`.
    pub(crate) fn fit(id: u64, index: u64) -> Condition {
        Condition {
            member: MemberId(id),
            last_log: LogIndex(index),
            last_log_term: Term(1),
            tip: Height(index),
            executed: Height(index),
            ..Condition::default()
        }
    }

    pub(crate) fn unfit(id: u64, index: u64, reason: &str) -> Condition {
        Condition { reasons: vec![reason.to_owned().into()], ..fit(id, index) }
    }

    pub(crate) fn position(index: u64) -> Position {
        Position { last_log: (Term(1), LogIndex(index)), tip: Height(index) }
    }

    fn best(peers: &Peers, now: u64) -> Result<MemberId, String> {
        peers.best(&position(10), Some(Hash::default()), at(now), WITHIN)
    }

    fn two_is(reason: &Unfit) -> Result<MemberId, String> {
        Err(format!("two: {reason}"))
    }

    #[test]
    fn a_caught_up_voter_is_preferred_to_a_lagging_one() {
        let mut peers = cluster(3);
        peers.on_status(fit(2, 9), at(0));
        peers.on_status(fit(3, 10), at(0));
        assert_eq!(best(&peers, 10), Ok(MemberId(3)));
    }

    #[test]
    fn votes_compare_the_term_of_the_last_entry_before_its_index() {
        let behind = Condition { last_log_term: Term(1), ..fit(2, 99) };
        let own = Position { last_log: (Term(2), LogIndex(7)), tip: Height(0) };
        assert!(!own.is_matched_by(&behind));
        assert!(own.is_matched_by(&Condition { last_log_term: Term(3), ..fit(2, 1) }));
    }

    #[test]
    fn without_a_target_the_error_lists_each_voters_reason() {
        let mut peers = cluster(4);
        peers.on_status(unfit(2, 10, "engine: away"), at(0));
        peers.on_status(Condition { closing: true, ..fit(3, 10) }, at(0));
        let reasons = format!("two: engine: away; three: {}; four: {}", Unfit::Closing, Unfit::Unreachable);
        assert_eq!(best(&peers, 10), Err(reasons));
        assert_eq!(best(&cluster(1), 10), Err(NO_OTHER_VOTER.to_owned()));
    }

    #[test]
    fn a_member_with_a_stale_report_counts_as_unreachable() {
        let mut peers = cluster(2);
        peers.on_status(fit(2, 10), at(0));
        assert_eq!(best(&peers, 150), Ok(MemberId(2)));
        assert_eq!(best(&peers, 151), two_is(&Unfit::Unreachable));
    }

    #[test]
    fn a_recently_failed_target_is_chosen_only_as_a_last_resort() {
        let mut peers = cluster(3);
        peers.on_status(fit(2, 10), at(0));
        peers.on_status(fit(3, 10), at(0));
        assert_eq!(best(&peers, 0), Ok(MemberId(2)));
        peers.failed(MemberId(2), at(100));
        assert_eq!(best(&peers, 50), Ok(MemberId(3)));
        peers.failed(MemberId(3), at(100));
        assert_eq!(best(&peers, 50), Ok(MemberId(2)), "one of them is better than none");
        assert_eq!(best(&peers, 100), Ok(MemberId(2)), "it is tried again");
    }

    #[test]
    fn equally_good_targets_are_chosen_round_robin() {
        let mut peers = cluster(3);
        peers.on_status(fit(2, 10), at(0));
        peers.on_status(fit(3, 10), at(0));
        peers.chosen(MemberId(2));
        assert_eq!(best(&peers, 0), Ok(MemberId(3)));
        peers.chosen(MemberId(3));
        assert_eq!(best(&peers, 0), Ok(MemberId(2)));
    }

    #[test]
    fn only_a_live_leader_that_held_the_grant_has_stopped_producing() {
        let mut peers = cluster(2);
        let told = |boot, term, producing| Condition { boot, term: Term(term), producing, ..fit(2, 10) };
        for (condition, expected) in [
            (told(1, 3, false), false), // elected, no grant yet
            (told(1, 3, true), false),
            (told(1, 3, false), true),
            (told(2, 3, false), false), // restarted after a crash
            (told(2, 4, true), false),
            (told(2, 4, false), false), // grant from another term
        ] {
            peers.on_status(condition.clone(), at(0));
            assert_eq!(
                peers.has_stopped_producing(MemberId(2), Term(3), at(0), WITHIN),
                expected,
                "{condition:?}"
            );
        }
    }

    #[test]
    fn earlier_boots_non_members_and_witnesses_are_never_targets() {
        let mut peers = cluster(2);
        peers.on_status(Condition { boot: 2, closing: true, ..fit(2, 10) }, at(0));
        peers.on_status(Condition { boot: 1, ..fit(2, 10) }, at(1));
        peers.on_status(fit(5, 10), at(1));
        assert_eq!(best(&peers, 1), two_is(&Unfit::Closing));
        let (id, witness) = member(2);
        let voters = vec![member(1), (id, Member { witness: true, ..witness })];
        peers.changed(MembersChanged { own: MemberId(1), voters, ..MembersChanged::default() });
        assert_eq!(best(&peers, 1), two_is(&Unfit::Witness));
    }

    #[test]
    fn a_member_with_other_settings_is_never_chosen() {
        let mut peers = cluster(2);
        peers.on_status(Condition { config: Hash::of(b"other"), ..fit(2, 10) }, at(0));
        assert_eq!(best(&peers, 1), two_is(&Unfit::Settings));
    }

    #[test]
    fn a_witness_does_not_compare_settings_when_choosing_a_target() {
        let mut peers = cluster(3);
        peers.on_status(Condition { config: Hash::of(b"one"), ..fit(2, 9) }, at(0));
        peers.on_status(Condition { config: Hash::of(b"another"), ..fit(3, 10) }, at(0));
        assert_eq!(peers.best(&position(10), None, at(1), WITHIN), Ok(MemberId(3)));
        assert_eq!(peers.fitness(MemberId(2), None, at(1), WITHIN), Ok(()));
        peers.on_status(unfit(2, 9, "settings: differ"), at(1));
        assert!(peers.fitness(MemberId(2), None, at(1), WITHIN).is_err(), "what it says of itself counts");
    }

    fn spare(peers: &Peers, now: u64) -> Result<(), StopRefused> {
        peers.can_spare_own(&position(100), Some(Hash::default()), true, at(now), WITHIN)
    }

    #[test]
    fn a_voter_may_stop_only_if_a_caught_up_quorum_can_produce() {
        let mut peers = cluster(3);
        peers.on_status(fit(2, 100), at(0));
        let missing = StopRefused::NoQuorum { left: 1, voters: 3, quorum: 2 };
        assert_eq!(spare(&peers, 10), Err(missing.clone()), "three is not heard");
        peers.on_status(fit(3, 30), at(0));
        assert_eq!(spare(&peers, 10), Err(missing.clone()), "three lags");
        peers.on_status(Condition { closing: true, ..fit(3, 100) }, at(0));
        assert_eq!(spare(&peers, 10), Err(missing.clone()), "three is shutting down");
        peers.on_status(Condition { producing: true, term: Term(0), ..fit(3, 100) }, at(0));
        assert_eq!(spare(&peers, 10), Err(missing.clone()), "three has not reported since it lost the lead");
        peers.on_status(fit(3, 100), at(0));
        peers.on_end(MemberId(3));
        assert_eq!(spare(&peers, 10), Err(missing), "the process of three has ended");
        peers.on_status(unfit(3, 100, "engine: away"), at(0));
        assert_eq!(spare(&peers, 10), Ok(()), "three votes and two produces");
        peers.on_status(unfit(2, 100, "engine: away"), at(0));
        assert!(matches!(spare(&peers, 10), Err(StopRefused::NobodyProduces(_))));
        let unfit_itself = peers.can_spare_own(&position(100), Some(Hash::default()), false, at(10), WITHIN);
        assert_eq!(unfit_itself, Ok(()), "it does not produce either");
        let nobody = StopRefused::NoQuorum { left: 0, voters: 3, quorum: 2 };
        assert_eq!(spare(&peers, 500), Err(nobody), "long ago");
    }

    #[test]
    fn a_sole_voter_may_not_stop_but_a_learner_may() {
        assert_eq!(spare(&cluster(1), 0), Err(StopRefused::NoQuorum { left: 0, voters: 1, quorum: 1 }));
        let mut peers = cluster(1);
        let voters = vec![member(2)];
        let learners = vec![member(1)];
        peers.changed(MembersChanged { own: MemberId(1), voters, learners, ..MembersChanged::default() });
        assert_eq!(spare(&peers, 0), Ok(()));
    }

    #[test]
    fn a_voter_that_differs_only_in_settings_is_a_fallback_target() {
        let mut peers = cluster(3);
        let other =
            |id, index| Condition { config: Hash::of(b"new"), ..unfit(id, index, "settings: differ") };
        peers.on_status(other(2, 9), at(0));
        peers.on_status(other(3, 10), at(0));
        assert!(best(&peers, 1).is_err());
        assert_eq!(peers.best_with_other_settings(&position(10), at(1), WITHIN), Some(MemberId(3)));
        peers.on_status(Condition { reasons: vec![Kind::Disk.because("full")], ..other(3, 10) }, at(0));
        assert_eq!(peers.best_with_other_settings(&position(10), at(1), WITHIN), Some(MemberId(2)));
    }

    #[test]
    fn a_removed_members_report_is_discarded() {
        let mut peers = cluster(3);
        peers.on_status(fit(3, 10), at(0));
        let voters = (1..=2).map(member).collect();
        peers.changed(MembersChanged { own: MemberId(1), voters, ..MembersChanged::default() });
        assert_eq!(peers.recent(MemberId(3), at(0), WITHIN), None);
    }
}
