//! The verdict on whether this member could take over now, and for how long (P14).
//!
//! It joins the health of the node's parts with the periodic checks. Elections, hand-offs, status reports and every
//! interface for operators use this one list of reasons.

use actix::{Context, Handler};
use baton_messages::reason::ReasonsFound;
use baton_ports::health::{Check, Checked};
use tracing::{info, warn};

use super::{MAX_REASON_BYTES, Supervisor};

impl Supervisor {
    /// Returns the reasons why this member could not take over now.
    pub(super) fn reasons(&self) -> Vec<String> {
        let mut reasons = self.plan.reasons();
        reasons.extend_from_slice(self.found_by(Check::Connections));
        // A leader without DA is better than none, and has a hand-off rule of its own.
        let mut voters = self.peers.recent_voters(self.now(), self.config.times.election_max);
        if self.leads().is_none() && voters.any(|voter| voter.is_eligible() && !voter.has_ended) {
            reasons.extend_from_slice(self.found_by(Check::Da));
        }
        reasons
    }

    /// Adds the near deadlines. Status reports omit them, because earlier versions take any reason as an obstacle.
    pub(super) fn verdict(&self) -> Vec<String> {
        [&self.reasons()[..], self.found_by(Check::Deadline)].concat()
    }

    fn found_by(&self, check: Check) -> &[String] {
        self.checks.get(&check).map_or(&[], Vec::as_slice)
    }
}

impl Handler<Checked> for Supervisor {
    type Result = ();

    fn handle(&mut self, Checked { check, reasons, .. }: Checked, ctx: &mut Context<Self>) {
        match (self.found_by(check), &reasons[..]) {
            _ if check == Check::Deadline => {}
            ([], [reason, ..]) => warn!("this node cannot take over leadership: {reason}"),
            ([_, ..], []) => info!(check = check.name(), "the check passes again"),
            _ => {}
        }
        self.checks.insert(check, reasons);
        self.review(ctx);
    }
}

impl Handler<ReasonsFound> for Supervisor {
    type Result = ();

    fn handle(&mut self, ReasonsFound { kind, texts, .. }: ReasonsFound, ctx: &mut Context<Self>) {
        let part = kind.row().fallback.and_then(|kind| super::Part::of_reason(kind.name()));
        if let Some(part) = part {
            self.health(part, texts.into_iter().next(), ctx);
        }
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
