//! Periodic checks of this node's signer, block bodies and vote.

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::reason::Kind;
use baton_messages::signer::GetSignerView;

use super::plan::Part;
use super::{NOT_A_VOTER, Supervisor};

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

    /// Checks that this node is still a voter, and stores all blocks.
    pub(super) fn check_vote_and_bodies(&mut self, ctx: &mut Context<Self>) {
        let reader = &self.sources.reader;
        let lacks_bodies = reader.complete_from() > reader.initial_height();
        let bodies_error =
            lacks_bodies.then(|| format!("fetching old blocks: {} left", reader.bodies_missing()));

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
