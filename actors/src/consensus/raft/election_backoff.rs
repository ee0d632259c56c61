//! Extends the election timeouts while elections keep failing.
//!
//! A vote counts only after both the candidate and the voter have synced it to disk. If syncing takes longer
//! than the election timeout, every election times out and the cluster never gets a leader. Yet a leader
//! could still produce blocks on such disks, only more slowly.
//!
//! The timeouts therefore double after a series of leaderless terms. They return to the configured values
//! after a stable period (hazard S6).

use std::time::Duration;

use actix::Context;
use baton_messages::types::{MemberId, Role, Term};
use tokio::time::Instant;
use tracing::warn;

use super::Raft;
use super::notify::role;

/// Number of consecutive leaderless terms after which the timeouts double. Random split votes are very
/// unlikely to last this long.
const LEADERLESS_TERMS: u64 = 8;
/// Maximum factor applied to the configured timeouts.
const MAX_FACTOR: u32 = 8;
/// Time under the same leader after which a follower returns to the configured timeouts.
const STABLE_PERIOD: Duration = Duration::from_secs(600);

/// The current timeout factor, and the observations that determine the next change.
#[derive(Debug)]
pub(crate) struct ElectionBackoff {
    /// The configured minimum and maximum election timeouts.
    set: (Duration, Duration),
    factor: u32,
    /// The term from which leaderless terms are counted. It is reset whenever there is a leader or the factor
    /// changes.
    since: Option<Term>,
    /// The current leader, and the time when it was first observed.
    led: Option<(MemberId, Instant)>,
}

impl ElectionBackoff {
    /// Starts with the configured timeouts.
    pub(crate) const fn new(shortest: Duration, longest: Duration) -> Self {
        Self { set: (shortest, longest), factor: 1, since: None, led: None }
    }

    /// Updates the state and returns the new factor if it changed. Called once per heartbeat interval.
    ///
    /// `rank` is this node's position among the voters. A voter with a higher rank waits longer before it
    /// returns to the configured timeouts, so the voters do not all switch at once.
    fn update(
        &mut self,
        now: Instant,
        term: Term,
        leader: Option<MemberId>,
        role: Role,
        rank: u32,
    ) -> Option<u32> {
        if let Some(leader) = leader {
            self.since = Some(term);
            let (_, since) = *self.led.insert(match self.led {
                Some((known, since)) if known == leader => (known, since),
                Some(_) | None => (leader, now),
            });
            let is_stable = self.factor > 1
                && role != Role::Leader
                && now - since >= STABLE_PERIOD + STABLE_PERIOD / 4 * rank;
            return is_stable.then(|| self.change(term, 1));
        }
        self.led = None;
        let since = *self.since.get_or_insert(term);
        let should_extend = term.0.saturating_sub(since.0) >= LEADERLESS_TERMS && self.factor < MAX_FACTOR;
        should_extend.then(|| self.change(term, self.factor * 2))
    }

    const fn change(&mut self, term: Term, factor: u32) -> u32 {
        self.factor = factor;
        self.since = Some(term);
        self.led = None;
        factor
    }
}

impl Raft {
    /// Restarts the openraft instance with new election timeouts if the backoff factor has changed.
    pub(crate) fn adjust_election_timeouts(&mut self, ctx: &mut Context<Self>) {
        let Some(view) = self.shared.view() else { return };
        let own = self.shared.id();
        let rank = view.membership_config.membership().voter_ids().position(|voter| voter == own);
        // A voter that has become a learner must still return to the configured timeouts.
        let Some(rank) = rank.or((self.backoff.factor > 1).then_some(0)) else { return };
        let term = Term(view.current_term);
        let role = role(view.state);
        let rank = u32::try_from(rank).unwrap_or(u32::MAX);
        let changed = self.backoff.update(Instant::now(), term, view.current_leader, role, rank);
        let Some(factor) = changed else { return };
        let (shortest, longest) = self.backoff.set;
        self.config.election_timeout_min = shortest * factor;
        self.config.election_timeout_max = longest * factor;
        self.metrics.patience.set(factor.into());
        let why = match factor {
            1 => "elections succeed again: using the configured election timeouts",
            _ => {
                let longest = self.config.election_timeout_max;
                warn!(factor, ?longest, "elections fail repeatedly: using longer election timeouts");
                "elections fail, as if disks took longer to sync than raft.election_timeout_min"
            }
        };
        self.begin_rebuild(why, ctx);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: Option<MemberId> = Some(MemberId(2));

    fn updater(
        backoff: &mut ElectionBackoff,
        begin: Instant,
    ) -> impl FnMut(u64, u64, Option<MemberId>, Role) -> Option<u32> {
        move |seconds, term, leader, role| {
            backoff.update(begin + Duration::from_secs(seconds), Term(term), leader, role, 1)
        }
    }

    #[test]
    fn election_timeouts_grow_in_leaderless_terms_then_shrink_again() {
        let mut backoff = ElectionBackoff::new(Duration::from_millis(150), Duration::from_millis(250));
        let mut update = updater(&mut backoff, Instant::now());
        assert_eq!(update(0, 70, None, Role::Follower), None, "terms of before it started say nothing");
        assert_eq!(update(1, 77, None, Role::Candidate), None);
        assert_eq!(update(2, 78, LEADER, Role::Follower), None);
        assert_eq!(update(3, 85, None, Role::Candidate), None);
        assert_eq!(update(4, 86, None, Role::Candidate), Some(2));
        assert_eq!(update(5, 93, None, Role::Candidate), None);
        assert_eq!(update(6, 94, None, Role::Candidate), Some(4));
        assert_eq!(update(7, 102, None, Role::Candidate), Some(8));
        assert_eq!(update(8, 190, None, Role::Candidate), None, "not for ever longer");
        assert_eq!(update(10, 191, LEADER, Role::Follower), None);
        assert_eq!(update(759, 191, LEADER, Role::Follower), None, "its turn is after the first member's");
        assert_eq!(update(760, 191, LEADER, Role::Follower), Some(1));
        assert_eq!(update(9_000, 191, LEADER, Role::Follower), None);
    }

    #[test]
    fn a_leader_keeps_its_extended_election_timeouts() {
        let mut backoff = ElectionBackoff::new(Duration::from_millis(150), Duration::from_millis(250));
        let mut update = updater(&mut backoff, Instant::now());
        assert_eq!(update(0, 1, None, Role::Follower), None);
        assert_eq!(update(1, 9, None, Role::Candidate), Some(2));
        assert_eq!(update(2, 9, LEADER, Role::Leader), None);
        assert_eq!(update(9_000, 9, LEADER, Role::Leader), None, "building anew would end its term");
    }
}
