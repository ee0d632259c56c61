//! Checks a hand-off in advance, and binds a hand-off to a term.

use actix::{Context, Handler, ResponseFuture};
use baton_messages::cluster::{HandOffError, HandedOff};
use baton_messages::control::{HandOffInTerm, PlanHandOff};
use baton_messages::types::Term;

use super::Supervisor;
use super::handoff::HandOffCause;
use super::peers::Unfit;

impl Handler<PlanHandOff> for Supervisor {
    type Result = Result<(String, Term), HandOffError>;

    fn handle(&mut self, PlanHandOff { to }: PlanHandOff, _: &mut Context<Self>) -> Self::Result {
        let term = self.may_hand_off()?;
        if self.shutdown.is_closing() {
            return Err(HandOffError::InProgress);
        }
        let voter = |name: String| {
            let unknown = || HandOffError::NoTarget(format!("{name}: {}", Unfit::NotVoter));
            self.peers.voter_named(&name).ok_or_else(unknown)
        };
        let to = match to.map(voter).transpose()? {
            Some(own) if self.peers.own() == Some(own) => own,
            to => self.choose_target(to, HandOffCause::Operator)?,
        };
        Ok((self.peers.name(to), term))
    }
}

impl Handler<HandOffInTerm> for Supervisor {
    type Result = ResponseFuture<Result<HandedOff, HandOffError>>;

    fn handle(&mut self, message: HandOffInTerm, ctx: &mut Context<Self>) -> Self::Result {
        if self.leads().is_some_and(|term| term != message.term) {
            return Box::pin(std::future::ready(Err(HandOffError::NotLeader(None))));
        }
        Handler::handle(self, message.hand_off, ctx)
    }
}
