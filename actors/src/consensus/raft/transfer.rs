//! Transfers leadership to another voter.
//!
//! A hand-off can be aborted until openraft's transfer starts. From then on this leader accepts no more
//! entries in its term. If no election follows, the actor restarts the openraft instance.
//! The node can then follow a new leader or win an election as usual.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, ResponseActFuture, WrapFuture};
use baton_messages::cluster::{TransferError, TransferLeadership};
use baton_messages::raft::RaftHealthChanged;
use baton_messages::types::{LogIndex, Member, MemberId, Term};
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use tracing::{debug, info};

use super::{Openraft, Raft};
use crate::consensus::members::shared::View;

/// Checks the preconditions of a transfer, which cannot be undone once it has started.
fn check(view: &View, own: MemberId, term: Term, to: MemberId) -> Result<(), TransferError> {
    if view.state != ServerState::Leader || view.current_term != term.0 {
        return Err(TransferError::NotLeader(term));
    }
    let membership = view.membership_config.membership();
    if to == own {
        return Err(TransferError::Target("it is already the leader".to_owned()));
    }
    if !membership.voter_ids().any(|voter| voter == to) {
        return Err(TransferError::Target("it is not a voter".to_owned()));
    }
    if membership.get_node(&to).is_some_and(Member::is_record) {
        return Err(TransferError::Target("it is the vote record".to_owned()));
    }
    if membership.get_joint_config().len() > 1 {
        return Err(TransferError::Target("a change of the membership is in progress".to_owned()));
    }
    let matched = view.replication.as_ref().and_then(|all| all.get(&to)).and_then(|matched| *matched);
    let last = view.last_log_index.unwrap_or(0);
    let matched = matched.map_or(0, |id| id.index);
    if matched < last {
        return Err(TransferError::Behind { last: LogIndex(last), matched: LogIndex(matched) });
    }
    Ok(())
}

/// Returns whether the target recently acknowledged a heartbeat.
fn is_responsive(view: &View, to: MemberId, within: Duration) -> bool {
    let at = view.heartbeat.as_ref().and_then(|all| all.get(&to)).and_then(Option::as_ref);
    at.is_some_and(|at| openraft::Instant::elapsed(&**at) < within)
}

enum Outcome {
    Done(Term, MemberId),
    Refused(TransferError),
    /// The transfer started, but no member took over in time.
    NoTakeover,
}

fn no_successor(within: Duration) -> TransferError {
    TransferError::NoSuccessor(u64::try_from(within.as_millis()).unwrap_or(u64::MAX))
}

async fn hand_over(raft: Openraft, view: View, term: Term, to: MemberId, within: Duration) -> Outcome {
    let own = *raft.node_id();
    if let Err(refused) = check(&view, own, term, to) {
        return Outcome::Refused(refused);
    }
    if !is_responsive(&view, to, within / 2) {
        return Outcome::Refused(TransferError::Target("it does not reply".to_owned()));
    }
    debug!(term = term.0, %to, "handing leadership over");
    if let Err(fatal) = raft.trigger().transfer_leader(to).await {
        return Outcome::Refused(TransferError::Stopped(fatal.to_string()));
    }
    let mut watch = raft.metrics();
    let successor = async {
        loop {
            let (now, leader) = {
                let view = watch.borrow_watched();
                (Term(view.current_term), view.current_leader)
            };
            if now > term
                && let Some(leader) = leader
            {
                return Some((now, leader));
            }
            if watch.changed().await.is_err() {
                return None;
            }
        }
    };
    match tokio::time::timeout(within, successor).await {
        Ok(Some((_, leader))) if leader == own => Outcome::Refused(no_successor(within)),
        Ok(Some((term, leader))) => Outcome::Done(term, leader),
        Ok(None) => Outcome::Refused(TransferError::Stopped("it ended during the transfer".to_owned())),
        Err(_) => Outcome::NoTakeover,
    }
}

impl Handler<TransferLeadership> for Raft {
    type Result = ResponseActFuture<Self, Result<(Term, MemberId), TransferError>>;

    fn handle(&mut self, message: TransferLeadership, _: &mut Context<Self>) -> Self::Result {
        let TransferLeadership { term, to } = message;
        let within = self.config.election_timeout_max * 2;
        let (Some(raft), Some(view)) = (self.raft.clone(), self.shared.view()) else {
            let reason = self.stop_reason.clone().unwrap_or_else(|| "it has not started yet".to_owned());
            let stopped = std::future::ready(Err(TransferError::Stopped(reason)));
            return Box::pin(stopped.into_actor(self));
        };
        let instance = self.instance;
        let handed = hand_over(raft, view, term, to, within).into_actor(self);
        Box::pin(handed.map(move |outcome, this, ctx| match outcome {
            Outcome::Done(term, leader) => {
                debug!(term = term.0, %leader, "leadership was handed over");
                Ok((term, leader))
            }
            Outcome::Refused(refused) => Err(refused),
            Outcome::NoTakeover => {
                // A successor that cannot call this node shows only in the reports that probes fetch.
                let report = this.shared.recent_report(to, within);
                let report = report.filter(|report| report.term > term && report.producing);
                if this.instance == instance {
                    let why = match report {
                        Some(_) => "the new leader cannot call this node",
                        None => "no member took over leadership",
                    };
                    this.begin_rebuild(why, ctx);
                }
                report.map(|report| (report.term, to)).ok_or_else(|| no_successor(within))
            }
        }))
    }
}

impl Raft {
    /// Replaces the openraft instance without closing the store. The node reports no leader in the meantime.
    pub(crate) fn begin_rebuild(&mut self, why: &str, ctx: &mut Context<Self>) {
        let Some(raft) = self.raft.take() else { return };
        let cause = format!("{why}: restarting raft");
        info!("{cause}");
        self.links.health.do_send(RaftHealthChanged { trouble: Some(cause.clone()) });
        self.stop_reason = Some(cause);
        self.metrics.rebuilt.inc();
        self.instance += 1;
        self.shared.set_raft(None);
        self.notified_term = None;
        self.notify_no_leader();
        let store = self.store.clone();
        // Sync the store before the restart (hazard B13). The next instance assumes that the existing log is
        // durable. If a leader resends entries that are already in the log, that instance acknowledges them
        // without a sync.
        let ended = async move {
            drop(raft.shutdown().await);
            store.sync().await
        };
        ctx.spawn(ended.into_actor(self).map(|synced, this, ctx| match synced {
            _ if this.closing => {}
            Ok(()) => this.begin_open(ctx),
            Err(cause) => this.begin_reopen(cause.to_string(), ctx),
        }));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::sync::Arc;

    use baton_storage::raft_types::{Membership, StoredMembership, log_id};

    use super::*;

    const OWN: MemberId = MemberId(1);
    const OTHER: MemberId = MemberId(2);

    fn leading(voters: &[u64], matched: u64) -> View {
        let nodes: BTreeMap<_, _> = (1..=3).map(|id| (MemberId(id), Member::default())).collect();
        let config: BTreeSet<_> = voters.iter().map(|id| MemberId(*id)).collect();
        let membership = Membership::new(vec![config], nodes).expect("coherent");
        let mut view = View::new_initial(OWN);
        view.state = ServerState::Leader;
        view.current_term = 3;
        view.last_log_index = Some(10);
        view.membership_config = Arc::new(StoredMembership::new(Some(log_id(1, 1)), membership));
        view.replication = Some(BTreeMap::from([(OTHER, Some(log_id(3, matched)))]));
        view
    }

    #[test]
    fn only_a_voter_with_everything_takes_over() {
        assert_eq!(check(&leading(&[1, 2, 3], 10), OWN, Term(3), OTHER), Ok(()));
        let behind = TransferError::Behind { last: LogIndex(10), matched: LogIndex(9) };
        assert_eq!(check(&leading(&[1, 2, 3], 9), OWN, Term(3), OTHER), Err(behind));
        let learner = check(&leading(&[1, 3], 10), OWN, Term(3), OTHER);
        assert!(matches!(learner, Err(TransferError::Target(_))), "{learner:?}");
        let itself = check(&leading(&[1, 2, 3], 10), OWN, Term(3), OWN);
        assert!(matches!(itself, Err(TransferError::Target(_))), "{itself:?}");
    }

    #[test]
    fn only_the_leader_of_the_requested_term_transfers_leadership() {
        assert_eq!(
            check(&leading(&[1, 2, 3], 10), OWN, Term(2), OTHER),
            Err(TransferError::NotLeader(Term(2)))
        );
        let mut follower = leading(&[1, 2, 3], 10);
        follower.state = ServerState::Follower;
        assert_eq!(check(&follower, OWN, Term(3), OTHER), Err(TransferError::NotLeader(Term(3))));
    }

    #[test]
    fn a_member_without_a_heartbeat_reply_is_not_responsive() {
        assert!(!is_responsive(&leading(&[1, 2, 3], 10), OTHER, Duration::from_secs(1)));
    }
}
