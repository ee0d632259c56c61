//! Decides when this node may become a candidate.
//!
//! An ineligible node stays out of an election while an eligible voter can win it. If no leader appears in
//! time, the ineligible node starts an election anyway, because the cluster needs a leader. If it wins, it is
//! a *caretaker*: it leads only until an eligible member can take over (P6).

use std::time::Duration;

use baton_messages::types::{MemberId, Role};

use super::peers::{Moment, Peers, Position, Times};

/// A command for Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Sets whether an election timeout makes this node a candidate.
    Campaign(bool),
    /// Starts an election immediately.
    Stand,
}

/// This node's state at the time of a decision.
#[derive(Clone, Copy, Debug)]
pub(crate) struct View<'a> {
    pub now: Moment,
    /// The membership and the other members' status reports.
    pub peers: &'a Peers,
    /// Whether this node is eligible to produce blocks.
    pub eligible: bool,
    /// Whether this node is shutting down, or must stay out of elections for another reason.
    pub closing: bool,
    /// This node's Raft role.
    pub role: Role,
    /// This node's log position.
    pub position: Position,
}

/// Controls this node's candidacy, based on its eligibility and the time without a leader.
#[derive(Debug)]
pub(crate) struct Gate {
    times: Times,
    campaign_allowed: Option<bool>,
    leader: Option<MemberId>,
    /// Time of the last leader activity, or zero if there has been none since startup.
    led_at: Moment,
    last_forced_at: Option<Moment>,
    /// Number of forced elections since a leader was last elected. An election is *forced* if this node
    /// starts it despite being ineligible.
    forced_elections: u32,
}

/// Maximum number of times that the delay between forced elections doubles.
///
/// A vote counts only after both the candidate and the voter have synced it to disk. On slow disks, the syncs
/// take longer than an election timeout. Each forced election then aborts the previous one. The doubling
/// eventually gives an election enough time to finish (hazard S6).
const MAX_BACKOFF_DOUBLINGS: u32 = 4;

impl Gate {
    /// Creates a gate whose clock starts at zero.
    #[must_use]
    pub(crate) const fn new(times: Times) -> Self {
        Self {
            times,
            campaign_allowed: None,
            leader: None,
            led_at: Duration::ZERO,
            last_forced_at: None,
            forced_elections: 0,
        }
    }

    /// Records a leader change. The election of a new leader counts as leader activity.
    pub(crate) fn leader_changed(&mut self, leader: Option<MemberId>, now: Moment) {
        if self.leader != leader && leader.is_some() {
            self.led_at = now;
            self.forced_elections = 0;
        }
        self.leader = leader;
    }

    /// Records activity of the current leader.
    ///
    /// Call this only if Raft is also receiving leader messages from that member. A status report alone is
    /// not enough, because the member may have restarted and lost its leadership. After such a restart,
    /// openraft still names the member as the leader, based on the stored vote.
    pub(crate) fn on_leader_activity(&mut self, leader: MemberId, now: Moment) {
        if self.leader == Some(leader) {
            self.led_at = self.led_at.max(now);
        }
    }

    /// Makes the next update send `Action::Campaign` again. Raft loses that setting when it restarts.
    pub(crate) fn forget(&mut self) {
        self.campaign_allowed = None;
    }

    /// Returns whether a leader was active within the maximum election timeout.
    #[must_use]
    pub(crate) fn is_led(&self, now: Moment) -> bool {
        now.saturating_sub(self.led_at) < self.times.election_max
    }

    /// Updates the gate and returns the commands for Raft.
    pub(crate) fn look(&mut self, view: &View<'_>) -> Vec<Action> {
        let mut actions = Vec::new();
        if view.role == Role::Leader {
            self.led_at = view.now;
        }
        if let Some(allowed) = self.may_campaign(view)
            && self.campaign_allowed != Some(allowed)
        {
            self.campaign_allowed = Some(allowed);
            actions.push(Action::Campaign(allowed));
        }
        if self.must_force_election(view) {
            self.last_forced_at = Some(view.now);
            self.forced_elections += 1;
            actions.push(Action::Stand);
        }
        actions
    }

    /// Returns whether this node may be a candidate, or `None` while the membership is unknown.
    fn may_campaign(&self, view: &View<'_>) -> Option<bool> {
        view.peers.own()?;
        if view.closing {
            return Some(false);
        }
        if view.eligible || view.peers.is_sole_voter() {
            return Some(true);
        }
        if self.is_led(view.now) || view.now < self.times.election_max * 2 {
            return Some(false);
        }
        Some(self.is_overdue(view) || !self.eligible_voter_can_win(view))
    }

    /// Returns whether an eligible voter is reachable and has a log at least as recent as this node's.
    fn eligible_voter_can_win(&self, view: &View<'_>) -> bool {
        let within = self.times.election_max * 2;
        let mut others = view.peers.recent_voters(view.now, within);
        others.any(|report| report.is_eligible() && !report.silent && view.position.is_matched_by(report))
    }

    fn must_force_election(&self, view: &View<'_>) -> bool {
        let free = view.peers.is_voter() && !view.closing && !view.eligible && view.role == Role::Follower;
        let since = self.last_forced_at.map_or(Duration::ZERO, |at| view.now.saturating_sub(at));
        let pause = self.leaderless_timeout(view)
            * 2u32.pow(self.forced_elections.saturating_sub(1).min(MAX_BACKOFF_DOUBLINGS));
        free && self.is_overdue(view) && (self.last_forced_at.is_none() || since >= pause)
    }

    fn is_overdue(&self, view: &View<'_>) -> bool {
        view.now.saturating_sub(self.led_at) >= self.leaderless_timeout(view)
    }

    /// Returns the time without a leader after which this node forces an election.
    ///
    /// The delay is two election rounds plus an offset that differs per voter. The offset keeps two
    /// ineligible voters from starting at the same time and splitting the vote.
    fn leaderless_timeout(&self, view: &View<'_>) -> Duration {
        let Times { heartbeat, election_min, election_max } = self.times;
        (election_min + election_max) * 2 + heartbeat * 2 * view.peers.rank()
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::cluster::{Condition, MembersChanged};

    use super::super::peers::tests::{at, cluster, fit, member, position, unfit};
    use super::*;

    const OPEN: Action = Action::Campaign(true);
    const SHUT: Action = Action::Campaign(false);

    fn view(peers: &Peers, now: u64) -> View<'_> {
        View {
            now: at(now),
            peers,
            eligible: false,
            closing: false,
            role: Role::Follower,
            position: position(10),
        }
    }

    fn gate() -> Gate {
        Gate::new(Times::default())
    }

    #[test]
    fn an_eligible_node_may_be_a_candidate() {
        let peers = cluster(3);
        assert_eq!(gate().look(&View { eligible: true, ..view(&peers, 0) }), [OPEN]);
    }

    #[test]
    fn an_ineligible_node_defers_to_an_eligible_voter_that_can_win() {
        let mut gate = gate();
        let mut peers = cluster(3);
        assert_eq!(gate.look(&view(&peers, 0)), [SHUT]);
        peers.on_status(fit(2, 10), at(290));
        assert_eq!(gate.look(&view(&peers, 400)), []);
        // Once the eligible voter is unavailable, any voter may be a candidate.
        let mut late = Gate::new(Times::default());
        assert_eq!(late.look(&view(&peers, 400)), [SHUT]);
        peers.on_status(Condition { closing: true, ..fit(2, 10) }, at(401));
        assert_eq!(late.look(&view(&peers, 402)), [OPEN]);
    }

    #[test]
    fn an_eligible_voter_whose_log_is_behind_cannot_win() {
        let mut gate = gate();
        let mut peers = cluster(3);
        peers.on_status(fit(2, 9), at(300));
        assert_eq!(gate.look(&view(&peers, 300)), [OPEN], "the witness alone has the last entry");
    }

    #[test]
    fn a_starting_node_waits_before_it_assumes_peers_are_down() {
        let mut gate = gate();
        let peers = cluster(3);
        assert_eq!(gate.look(&view(&peers, 299)), [SHUT]);
        assert_eq!(gate.look(&view(&peers, 300)), [OPEN]);
    }

    #[test]
    fn an_ineligible_node_is_no_candidate_while_a_leader_is_active() {
        let mut gate = gate();
        let mut peers = cluster(3);
        gate.leader_changed(Some(MemberId(2)), at(0));
        for now in (0..2_000).step_by(30) {
            peers.on_status(unfit(2, 10, "engine: away"), at(now));
            gate.on_leader_activity(MemberId(2), at(now));
            let expected = if now == 0 { vec![SHUT] } else { vec![] };
            assert_eq!(gate.look(&view(&peers, now)), expected, "a caretaker leads");
        }
    }

    /// The former leader restarts with a shorter log. It sends status reports but does not lead.
    #[test]
    fn a_former_leader_without_leadership_does_not_block_candidates() {
        let mut gate = gate();
        let mut peers = cluster(3);
        gate.leader_changed(Some(MemberId(2)), at(300));
        let mut actions = vec![];
        for now in (300..=900).step_by(30) {
            peers.on_status(fit(2, 9), at(now));
            gate.on_leader_activity(MemberId(3), at(now));
            actions.extend(gate.look(&view(&peers, now)));
        }
        assert_eq!(actions, [SHUT, OPEN, Action::Stand]);
    }

    #[test]
    fn without_a_leader_caretaker_candidacy_repeats_with_backoff() {
        let mut gate = gate();
        let mut peers = cluster(3);
        let mut stood = vec![];
        for now in (0..4_000).step_by(30) {
            // An eligible voter exists but never starts an election.
            peers.on_status(fit(2, 10), at(now));
            if gate.look(&view(&peers, now)).contains(&Action::Stand) {
                stood.push(now);
            }
        }
        assert_eq!(stood, [480, 960, 1_920, 3_840], "slow disks have time for their votes");
        gate.leader_changed(Some(MemberId(2)), at(4_000));
        gate.leader_changed(None, at(4_000));
        assert!(gate.look(&view(&peers, 4_480)).contains(&Action::Stand));
        assert!(gate.look(&view(&peers, 4_960)).contains(&Action::Stand));
    }

    #[test]
    fn forced_elections_are_staggered_by_voter_rank() {
        let mut peers = cluster(3);
        let voters = (1..=3).map(member).collect();
        peers.changed(MembersChanged { own: MemberId(3), voters, ..MembersChanged::default() });
        let mut gate = gate();
        assert!(!gate.look(&view(&peers, 599)).contains(&Action::Stand));
        assert!(gate.look(&view(&peers, 600)).contains(&Action::Stand));
    }

    #[test]
    fn a_sole_voter_may_be_a_candidate_even_if_ineligible() {
        let peers = cluster(1);
        assert_eq!(gate().look(&view(&peers, 0)), [OPEN]);
    }

    #[test]
    fn a_node_that_is_shutting_down_is_never_a_candidate() {
        let mut gate = gate();
        let peers = cluster(3);
        assert_eq!(gate.look(&View { closing: true, eligible: true, ..view(&peers, 0) }), [SHUT]);
        assert_eq!(gate.look(&View { closing: true, ..view(&peers, 9_000) }), []);
        let sole = cluster(1);
        assert_eq!(Gate::new(Times::default()).look(&View { closing: true, ..view(&sole, 0) }), [SHUT]);
    }

    #[test]
    fn a_learner_or_a_node_without_a_cluster_never_starts_an_election() {
        let mut gate = gate();
        assert_eq!(gate.look(&view(&Peers::default(), 9_000)), []);
        let mut peers = cluster(1);
        let voters = vec![member(2)];
        let learners = vec![member(1)];
        peers.changed(MembersChanged { own: MemberId(1), voters, learners, ..MembersChanged::default() });
        assert!(!gate.look(&view(&peers, 9_000)).contains(&Action::Stand));
    }

    #[test]
    fn the_campaign_setting_is_resent_after_raft_restarts() {
        let mut gate = gate();
        let peers = cluster(3);
        let eligible = View { eligible: true, ..view(&peers, 0) };
        assert_eq!(gate.look(&eligible), [OPEN]);
        assert_eq!(gate.look(&eligible), []);
        gate.forget();
        assert_eq!(gate.look(&eligible), [OPEN]);
    }
}
