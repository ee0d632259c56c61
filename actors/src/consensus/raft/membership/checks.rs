//! Safety checks for a membership change.
//!
//! A new voter must have caught up, and a departing member's queue must be empty. A majority of the resulting
//! voters must be reachable and must store every block body.

use std::collections::BTreeSet;

use baton_messages::reason::Kind;
use baton_messages::types::{Height, MemberId};

use super::{QueueLength, Refusal, Situation};

/// Maximum number of log entries that a learner may lag and still be promoted.
pub(super) const MAX_LOG_LAG: u64 = 256;

/// Maximum number of blocks by which a learner's execution may lag behind its own tip at promotion. The limit
/// exists because a voter must execute the chain before it can take over.
const MAX_EXECUTION_LAG: u64 = 32;

impl Situation {
    pub(super) fn not_the_leader(&self, id: MemberId, name: &str) -> Result<(), Refusal> {
        if id == self.own {
            return Err(Refusal::Leader(name.to_owned()));
        }
        Ok(())
    }

    pub(super) fn check_caught_up(&self, id: MemberId, name: &str, force: bool) -> Result<(), Refusal> {
        if !self.reachable.contains(&id) {
            return Err(Refusal::Unreachable(name.to_owned()));
        }
        if force {
            return Ok(());
        }
        let matched = self.matched.get(&id).copied().unwrap_or(0);
        if matched.saturating_add(MAX_LOG_LAG) < self.last_log {
            return Err(Refusal::LogBehind { name: name.to_owned(), matched, last: self.last_log });
        }
        let Some(condition) = self.conditions.get(&id) else {
            return Err(Refusal::NoReport(name.to_owned()));
        };
        let tip = condition.tip;
        let executed = condition.executed;
        if !condition.witness && executed.0.saturating_add(MAX_EXECUTION_LAG) < tip.0 {
            return Err(Refusal::NotExecuted { name: name.to_owned(), executed, tip });
        }
        let wanted = self.lowest_body();
        // The learner reports whether it lacks blocks that a leader needs. It can fetch older ones as a voter.
        if condition.first_body > wanted && condition.kinds().any(|kind| kind == Kind::Bodies) {
            return Err(Refusal::BodiesMissing {
                name: name.to_owned(),
                first: condition.first_body,
                wanted,
            });
        }
        Ok(())
    }

    /// Refuses to remove a member whose queue still holds accepted transactions (P3).
    ///
    /// The leader refuses transactions that a removed node forwards, so they stay stranded on that node's
    /// disk. A member that is down passes the check, because its transactions cannot be recovered anyway.
    pub(super) fn check_queue_empty(&self, name: &str, force: bool) -> Result<(), Refusal> {
        match &self.holds {
            _ if force => Ok(()),
            None | Some(QueueLength::Known(0)) => Ok(()),
            Some(QueueLength::Known(count)) => Err(Refusal::HasTxs { name: name.to_owned(), count: *count }),
            Some(QueueLength::Unknown(reason)) => {
                Err(Refusal::TxsUnknown { name: name.to_owned(), reason: reason.clone() })
            }
        }
    }

    /// Returns the height of the lowest block body on any reachable member. Other members may have lower
    /// bodies than the leader, because the leader may still be fetching old blocks.
    fn lowest_body(&self) -> Height {
        let answer = self.conditions.iter().filter(|(id, _)| self.reachable.contains(id));
        answer.map(|(_, condition)| condition.first_body).chain([self.first_body]).min().unwrap_or_default()
    }

    /// Returns whether a member has every block body that is available in the cluster.
    pub(super) fn has_all_bodies(&self, id: MemberId) -> bool {
        let reported = self.conditions.get(&id).map(|condition| condition.first_body);
        let first = if id == self.own { Some(self.first_body) } else { reported };
        first.is_some_and(|first| first <= self.lowest_body())
    }

    /// Checks that a majority of the voters after the change has every block body. `--force` does not skip
    /// this check, because blocks that only a minority stores are lost if that minority fails.
    pub(super) fn keeps_bodies(&self, change: impl FnOnce(&mut BTreeSet<MemberId>)) -> Result<(), Refusal> {
        let mut voters: BTreeSet<MemberId> = self.membership.voter_ids().collect();
        change(&mut voters);
        // The vote record stores no blocks.
        voters.retain(|id| !self.is_record(*id));
        let complete = voters.iter().filter(|id| self.has_all_bodies(**id)).count();
        if complete <= voters.len() / 2 {
            return Err(Refusal::FewBodies { voters: voters.len(), complete, first: self.lowest_body() });
        }
        Ok(())
    }

    /// Checks that a majority of the voters after the change is reachable.
    ///
    /// A change that leaves exactly two voters also requires `--force`, because the chain stops if either of
    /// them fails. Two machines that get a vote record are exempt.
    pub(super) fn keeps_quorum(
        &self,
        change: impl FnOnce(&mut BTreeSet<MemberId>),
        force: bool,
    ) -> Result<(), Refusal> {
        let mut voters: BTreeSet<MemberId> = self.membership.voter_ids().collect();
        change(&mut voters);
        let reachable = voters.intersection(&self.reachable).count();
        if reachable <= voters.len() / 2 {
            return Err(Refusal::NoMajority { voters: voters.len(), reachable });
        }
        let gets_record = self.adds_record && !voters.iter().any(|id| self.is_record(*id));
        if voters.len() == 2 && !force && !gets_record {
            return Err(Refusal::TwoVoters);
        }
        Ok(())
    }
}
