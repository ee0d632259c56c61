//! Sends this node's root to the leader, and to the other voters that need it.
//!
//! One report per member is in flight. The leader gets a report again at each tick, until it has settled the root.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context};
use baton_messages::roots::{ReportError, RootReport, Ruling, SendRootReport};
use baton_messages::types::MemberId;
use tokio::time::Instant;

use super::RootVerifier;
use super::peer::MAX_LAG;

/// Timeout for Raft's reply, which has a shorter timeout for the call.
const SEND_TIMEOUT: Duration = Duration::from_secs(5);

impl RootVerifier {
    pub(super) fn begin_reports(&mut self, ctx: &mut Context<Self>) {
        let Some(own) = &self.own else { return };
        if !self.is_voter {
            return;
        }
        let now = Instant::now();
        let is_current = own.height.0.saturating_add(MAX_LAG) >= self.tip().0;
        for (&to, peer) in &mut self.peers {
            let is_due = if self.leader == Some(to) {
                is_current && peer.delivered.as_ref() != Some(own)
            } else {
                peer.is_running(now, self.config.silent_after) && peer.lacks(own, self.dispute.is_some())
            };
            if !is_due || peer.is_unsupported || peer.is_sending || peer.attempted.as_ref() == Some(own) {
                continue;
            }
            peer.is_sending = true;
            peer.attempted = Some(own.clone());
            let report = own.clone();
            let term = self.term;
            let reply =
                self.links.send.send(SendRootReport { to, report: report.clone() }).timeout(SEND_TIMEOUT);
            let reply = actix::fut::wrap_future::<_, Self>(reply);
            ctx.spawn(reply.map(move |reply, this, ctx| {
                let reply = reply.unwrap_or(Err(ReportError::Unreachable));
                // A reply from before a change of leader may come from a member that did not lead then.
                let is_stale = this.term != term;
                this.end_report(to, report, if is_stale { Err(ReportError::Unreachable) } else { reply });
                this.review(ctx);
            }));
        }
    }

    fn end_report(&mut self, to: MemberId, report: RootReport, reply: Result<Ruling, ReportError>) {
        let Some(peer) = self.peers.get_mut(&to) else { return };
        peer.is_sending = false;
        let ruling = match reply {
            Ok(ruling) => ruling,
            Err(error) => {
                peer.is_unsupported = error == ReportError::Unsupported;
                return;
            }
        };
        if self.leader != Some(to) {
            peer.delivered = Some(report);
            return;
        }
        let is_settled = match &ruling {
            Ruling::Agreed(root) => *root == report.root,
            Ruling::Past => true,
            Ruling::Open | Ruling::Tie(_) => false,
        };
        peer.delivered = is_settled.then(|| report.clone());
        // A ruling on a root that this node has since replaced is outdated.
        if self.own.as_ref() == Some(&report) {
            self.on_ruling(report.height, &ruling);
        }
    }
}
