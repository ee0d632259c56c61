//! Periodic checks of this node's signer, block bodies and vote.

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::reason::Kind;
use baton_messages::signer::GetSignerView;
use baton_ports::health::{NOT_A_VOTER, Part};

use super::Supervisor;

impl Supervisor {
    pub(super) fn begin_signer_check(&mut self, ctx: &mut Context<Self>) {
        let Some(signer_view) = &self.links.signer_view else { return };
        let view = signer_view.send(GetSignerView).timeout(self.config.reply_within);
        ctx.spawn(view.into_actor(self).map(|view, this, ctx| {
            let (key, refusal) = match view {
                Ok(view) => (view.key_trouble(), view.refusal),
                Err(_) => (None, Some("the signer does not respond".to_owned())),
            };
            let refusal = if planted(Mutation::LeadWithoutGuard) { None } else { refusal };
            this.set_reasons(Kind::Guard, refusal, ctx);
            this.set_reasons(Kind::Key, key, ctx);
        }));
    }

    /// Returns the reason if this node lacks a block that a leader needs.
    fn bodies_error(&self) -> Option<String> {
        let reader = &self.sources.reader;
        let (_, missing) = reader.gaps().pop()?;
        let fetching = || format!("fetching old blocks: {} left", reader.bodies_missing());
        let Ok(checked) = reader.queue_needs() else { return Some(fetching()) };
        let may_hold_queued = checked.is_some_and(|checked| checked < missing);
        if may_hold_queued && missing < reader.floor() {
            let reason = "pruned blocks may contain this node's queued transactions: run `baton queue export`, \
                          and replace the member";
            return Some(reason.to_owned());
        }
        let is_in_window = missing.0.saturating_add(self.replay_window) > reader.tip().height.0;
        (may_hold_queued || is_in_window || missing >= reader.da_progress().included).then(fetching)
    }

    /// Checks that this node is still a voter, and stores the blocks that a leader needs.
    pub(super) fn check_vote_and_bodies(&mut self, ctx: &mut Context<Self>) {
        let bodies_error = self.bodies_error();
        let vote_error = if self.leads().is_some() && self.peers.own().is_some() && !self.peers.is_voter() {
            Some("this leader is no longer a voter".to_owned())
        } else {
            self.role.removed_by().map(|member| format!("{NOT_A_VOTER}, according to {member}"))
        };
        if vote_error.is_some() != self.plan.parts().any(|part| part == Part::Vote) {
            self.set_health(Part::Vote, vote_error, ctx);
        }

        let was_reported = self.plan.trouble(Part::Bodies).is_some();
        match bodies_error {
            Some(error) if was_reported => self.plan.describe(Part::Bodies, &error),
            None if !was_reported => {}
            error => self.set_health(Part::Bodies, error, ctx),
        }
    }
}
