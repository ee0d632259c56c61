//! The verdict on whether this member could take over now, and for how long (P14).
//!
//! It joins the health of the node's parts with the periodic checks. Elections, hand-offs, status reports and every
//! interface for operators use this one list of reasons.

use actix::{Context, Handler};
use baton_messages::reason::{Effect, Kind, Reason, ReasonsFound};
use tracing::{debug, info, warn};

use super::Supervisor;
use super::peers::can_produce;
use super::plan::part_of;

impl Supervisor {
    /// Returns this member's reasons, with the warnings last.
    pub(super) fn reasons(&self) -> Vec<Reason> {
        self.reasons_without(None)
    }

    pub(super) fn reasons_without(&self, omitted: Option<Kind>) -> Vec<Reason> {
        let reasons = self
            .plan
            .all_reasons()
            .filter(|reason| self.applies(reason.kind) && Some(reason.kind) != omitted);
        let mut reasons: Vec<_> = reasons.collect();
        reasons.sort_by_key(|reason| reason.kind.is_warning());
        reasons
    }

    pub(super) fn kinds(&self) -> impl Iterator<Item = Kind> + '_ {
        self.plan.kinds().filter(|kind| self.applies(*kind))
    }

    /// Returns whether this member has no reason with an effect.
    pub(super) fn is_in_order(&self) -> bool {
        self.kinds().all(Kind::is_warning)
    }

    /// The check of DA counts only on a follower, because a leader's submissions are the better test. It also needs a
    /// voter that could do better, because a leader without DA is better than none.
    fn applies(&self, kind: Kind) -> bool {
        kind != Kind::Da || {
            let mut voters = self.peers.recent_voters(self.now(), self.config.times.election_max);
            let is_no_better = |kind: Kind| kind == Kind::Da || kind.has(Effect::TakesOver);
            self.leads().is_none()
                && voters.any(|voter| can_produce(voter) && !voter.kinds().any(is_no_better))
        }
    }

    /// Replaces this node's reasons of one kind, and acts on a change.
    pub(super) fn set_reasons(
        &mut self,
        kind: Kind,
        texts: impl IntoIterator<Item = String>,
        ctx: &mut Context<Self>,
    ) {
        self.on_reasons(kind.found(texts), ctx);
    }

    fn on_reasons(&mut self, ReasonsFound { kind, reasons }: ReasonsFound, ctx: &mut Context<Self>) {
        let before = self.plan.reasons_of(kind);
        let name = kind.name();
        // The problems of parts are logged once they last, and reasons that do not concern the lead by their sources.
        let should_log = part_of(kind).is_none() && !kind.is_warning() && kind != Kind::LeaderLink;
        match (before, &reasons[..]) {
            (before, now) if before == now => return,
            ([], [reason, ..]) if should_log => warn!("this node should not lead: {reason}"),
            (_, []) if should_log => info!(kind = name, "a reason has ended"),
            _ => debug!(kind = name, ?reasons, "the reasons have changed"),
        }
        let actions = self.plan.set_reasons(kind, reasons);
        self.export_kinds();
        self.act(actions, ctx);
        self.review(ctx);
    }

    /// Drops what this node's last term has shown, because a new term tests it again.
    pub(super) fn forget_last_term(&mut self, ctx: &mut Context<Self>) {
        self.da.forget_observations();
        for kind in [Kind::Stalled, Kind::DaNode, Kind::Refused, Kind::Unproven] {
            self.set_reasons(kind, None, ctx);
        }
    }
}

impl Handler<ReasonsFound> for Supervisor {
    type Result = ();

    fn handle(&mut self, found: ReasonsFound, ctx: &mut Context<Self>) {
        self.on_reasons(found, ctx);
    }
}
