//! The verdict on whether this member could take over now, and for how long (P14).
//!
//! It joins the health of the node's parts with the periodic checks. Elections, hand-offs, status reports and every
//! interface for operators use this one list of reasons.

use actix::{Context, Handler};
use baton_messages::reason::{Effect, Kind, Reason, ReasonsFound};
use baton_ports::health::Checked;
use tracing::{debug, info, warn};

use super::peers::can_produce;
use super::plan::part_of;
use super::{MAX_REASON_BYTES, Supervisor};

impl Supervisor {
    /// Returns this member's reasons, with the warnings last.
    pub(super) fn reasons(&self) -> Vec<String> {
        self.reasons_without(None)
    }

    pub(super) fn reasons_without(&self, omitted: Option<Kind>) -> Vec<String> {
        let reasons = self
            .plan
            .all_reasons()
            .filter(|reason| self.applies(reason.kind) && Some(reason.kind) != omitted);
        let mut reasons: Vec<_> = reasons.collect();
        reasons.sort_by_key(|reason| reason.kind.is_warning());
        reasons.iter().map(Reason::to_string).collect()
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
        let texts: Vec<_> = texts.into_iter().collect();
        let before = self.plan.texts(kind);
        let name = kind.name();
        // The problems of parts are logged once they last, and reasons that do not concern the lead by their sources.
        let should_log = part_of(kind).is_none() && !kind.is_warning() && kind != Kind::LeaderLink;
        match (before, &texts[..]) {
            (before, now) if before == now => return,
            ([], [text, ..]) if should_log => warn!("this node should not lead: {name}: {text}"),
            (_, []) if should_log => info!(kind = name, "a reason has ended"),
            _ => debug!(kind = name, ?texts, "the reasons have changed"),
        }
        let actions = self.plan.set_reasons(kind, texts);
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

    fn handle(&mut self, ReasonsFound { kind, texts, .. }: ReasonsFound, ctx: &mut Context<Self>) {
        self.set_reasons(kind, texts, ctx);
    }
}

impl Handler<Checked> for Supervisor {
    type Result = ();

    fn handle(&mut self, Checked { check, reasons, .. }: Checked, ctx: &mut Context<Self>) {
        self.set_reasons(check.kind(), reasons.iter().map(|reason| Reason::decode(reason).text), ctx);
    }
}

/// Fits a reason into a status report. It ends after a word, unless that would lose half of it.
pub(super) fn shorten(reason: &mut String) {
    if reason.len() > MAX_REASON_BYTES {
        let floor = |end: usize| (0..=end).rfind(|end| reason.is_char_boundary(*end)).unwrap_or_default();
        let kept = &reason[..floor(MAX_REASON_BYTES - '…'.len_utf8())];
        match kept.rfind(' ').filter(|space| *space > MAX_REASON_BYTES / 2) {
            Some(space) => reason.replace_range(space.., " …"),
            None => reason.truncate(floor(MAX_REASON_BYTES)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_reason_ends_after_a_word() {
        for shift in 0..8 {
            let mut reason = "x".repeat(shift) + &" größe".repeat(40);
            shorten(&mut reason);
            assert!(reason.ends_with(" größe …") && reason.len() <= MAX_REASON_BYTES, "{reason}");
        }
    }
}
