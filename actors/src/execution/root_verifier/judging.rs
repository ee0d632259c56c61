//! The leader's side: counts the reports for the tip, and answers the executor and the other voters.

use std::time::Duration;

use actix::{AsyncContext, Context, Handler, ResponseFuture};
use baton_messages::reason::Kind;
use baton_messages::roots::{ConfirmRoot, RootReported, Ruling, Unconfirmed};
use baton_messages::types::{Height, StateRoot};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::info;

use super::peer::Peer;
use super::tally::{self, Ballot, Verdict};
use super::{RootVerifier, comparable};

/// Time for which the leader waits for the report of an engine that seems to work, after its own execution.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

const UNCHECKED: &str = "no other voter has a working engine, so no second engine checks the state roots";

/// The executor's request.
#[derive(Debug)]
pub(super) struct Waiter {
    request: ConfirmRoot,
    since: Instant,
    reply: oneshot::Sender<Result<(), Unconfirmed>>,
}

impl RootVerifier {
    /// Counts the ballots for the tip, and acts on the verdict.
    pub(super) fn judge(&mut self) -> Ruling {
        if !self.leads() && self.waiter.is_none() {
            self.set_unchecked(false);
            return Ruling::Open;
        }
        let height = self.tip();
        if self.counted_height != height {
            self.counted_height = height;
            self.counting_since = Instant::now();
        }
        let verdict = self.count(height);
        if !matches!(verdict, Verdict::Open | Verdict::Majority(_)) {
            for peer in self.peers.values_mut() {
                peer.is_late |= !peer.has_reported(height);
            }
        }
        if verdict != Verdict::Open {
            self.set_unchecked(matches!(verdict, Verdict::Unchecked(_)) && self.dispute.is_none());
        }
        let (ruling, decided) = match verdict {
            Verdict::Open => (Ruling::Open, None),
            Verdict::Majority(root) | Verdict::Chosen(root) => (Ruling::Agreed(root.clone()), Some(root)),
            Verdict::Unchecked(root) => (Ruling::Open, Some(root)),
            Verdict::Tie(roots) => (Ruling::Tie(roots), None),
        };
        self.on_ruling(height, &ruling);
        self.answer_executor(height, decided.as_ref());
        self.decided = decided.map(|root| (height, root));
        ruling
    }

    fn count(&self, height: Height) -> Verdict {
        let now = Instant::now();
        let is_overdue = now.saturating_duration_since(self.counting_since) >= REPORT_TIMEOUT
            || (self.waiter.is_some() && self.deadline().is_some_and(|deadline| now >= deadline));
        let engines = self.peers.values().filter(|peer| peer.has_engine);
        let others = engines.map(|peer| match peer.ballot(height, now, self.config.silent_after) {
            Ballot::Expected | Ballot::Absent if self.has_lost_quorum => Ballot::Expected,
            Ballot::Expected if is_overdue || self.is_outvoted(peer, height) => Ballot::Absent,
            ballot => ballot,
        });
        let own = self.own.as_ref().filter(|own| own.height == height).map_or(Ballot::Expected, Ballot::Cast);
        let ballots: Vec<_> = others.chain(self.config.executes.then_some(own)).collect();
        tally::decide(&ballots)
    }

    /// Returns the time from which a block does not wait for the only other engine, if that is too slow or cut off.
    fn deadline(&self) -> Option<Instant> {
        let mut engines = self.peers.values().filter(|peer| peer.has_engine);
        let (Some(other), None) = (engines.next(), engines.next()) else { return None };
        self.allowance.due_at().filter(|_| self.allowance.is_spent() || other.lacks_leader)
    }

    /// Returns whether a member is held at an earlier block, with a root that the next header contradicts. The chain
    /// decides this, because a leader that has restarted does not remember who was right.
    fn is_outvoted(&self, peer: &Peer, height: Height) -> bool {
        let Some(report) = peer.report_disputed_before(height) else { return false };
        let Ok(Some(header)) = self.reader.header(report.height.next()) else { return false };
        comparable(StateRoot(header.app_hash.clone())) != report.root
    }

    fn answer_executor(&mut self, height: Height, decided: Option<&StateRoot>) {
        let Some(Waiter { request, .. }) = &self.waiter else { return };
        let has_executed = self.own.as_ref().is_some_and(|own| own.height == height);
        let answer = match decided {
            _ if self.dispute.is_some() => Err(Unconfirmed::Disputed(request.height)),
            _ if request.height != height => Err(Unconfirmed::Outdated(request.height)),
            Some(root) if *root == request.root => Ok(()),
            Some(_) if has_executed => Err(Unconfirmed::Outdated(request.height)),
            None if self.has_lost_quorum => Err(Unconfirmed::NoQuorum),
            Some(_) | None => return,
        };
        if let Some(Waiter { since, reply, .. }) = self.waiter.take() {
            self.metrics.wait.observe(since.elapsed().as_secs_f64());
            if answer.is_ok() {
                self.allowance.on_confirmed(Instant::now(), since.elapsed(), !self.is_unchecked);
            }
            // The executor's grant may have ended.
            let _ = reply.send(answer);
        }
    }

    fn set_unchecked(&mut self, is_unchecked: bool) {
        if std::mem::replace(&mut self.is_unchecked, is_unchecked) == is_unchecked {
            return;
        }
        if is_unchecked {
            info!("{UNCHECKED}");
        } else if self.leads() {
            info!("another engine checks the state roots again");
        }
        self.links.reasons.do_send(Kind::Unchecked.found(is_unchecked.then(|| UNCHECKED.to_owned())));
    }
}

impl Handler<ConfirmRoot> for RootVerifier {
    type Result = ResponseFuture<Result<(), Unconfirmed>>;

    fn handle(&mut self, request: ConfirmRoot, ctx: &mut Context<Self>) -> Self::Result {
        let outdated = Unconfirmed::Outdated(request.height);
        let request = ConfirmRoot { root: comparable(request.root), ..request };
        let (reply, replied) = oneshot::channel();
        self.waiter = Some(Waiter { request, since: Instant::now(), reply });
        self.review(ctx);
        if let Some(deadline) = self.deadline().filter(|_| self.waiter.is_some()) {
            ctx.run_later(deadline.saturating_duration_since(Instant::now()), |this, ctx| {
                drop(this.review(ctx))
            });
        }
        Box::pin(async move { replied.await.unwrap_or(Err(outdated)) })
    }
}

impl Handler<RootReported> for RootVerifier {
    type Result = Ruling;

    fn handle(&mut self, RootReported { from, report }: RootReported, ctx: &mut Context<Self>) -> Ruling {
        let height = report.height;
        let tip = self.tip();
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.on_report(report, tip);
        }
        let ruling = self.review(ctx);
        if height < self.tip() {
            Ruling::Past
        } else if height == self.counted_height {
            ruling
        } else {
            Ruling::Open
        }
    }
}
