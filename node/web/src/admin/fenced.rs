//! Runs commands within one term, and prepares and completes hand-offs.
//!
//! The supervisor and Raft compare the term again when they act, so a change of leader between the check and the
//! action cannot carry a hand-off or a pause into another term.

use baton_messages::cluster::HandOff;
use baton_messages::control::{HandOffInTerm, PauseInTerm, PlanHandOff};
use baton_messages::sync::MutexGuard;
use baton_messages::types::Term;
use tokio::time::Instant;
use uuid::Uuid;

use crate::admin::answer::{AdminService, BY_OPERATOR, ask, or_default_reason, resume_when_checked};
use crate::admin::call::Call;
use crate::admin::protocol::{Answer, Command, Head, Kind, Prepared, Refusal};
use crate::admin::queue::Hex;
use crate::admin::routing::Control;
use crate::admin::tickets::{Ticket, Tickets};

impl Control {
    pub(super) fn tickets(&self) -> MutexGuard<'_, Tickets> {
        self.tickets.lock()
    }
}

impl AdminService {
    /// Checks the caller's precondition against `term`, the current term, and runs the command in that term.
    pub(super) async fn run_in(&self, call: &Call, term: Term) -> Result<Answer, Refusal> {
        if let Some(expected) =
            call.options.term.filter(|expected| *expected != term.0 && !call.options.force)
        {
            let message = format!("the term is {term}, not {expected}: look at `baton cluster status` again");
            return Err(Refusal::new(Kind::Term, message));
        }
        match call.command.clone() {
            Command::HandOff { to } => self.hand_off_in(term, to).await,
            Command::Pause { reason } => self.pause_in(term, Some(or_default_reason(reason))).await,
            Command::Resume => self.pause_in(term, None).await,
            Command::Start { on } => self.start_in(term, on).await,
            command => self.execute(command, &call.principal).await,
        }
    }

    /// Resumes production if it is paused, and hands leadership to `on` otherwise.
    pub(super) async fn start_in(&self, term: Term, on: String) -> Result<Answer, Refusal> {
        match self.control()?.reader.pause() {
            Some(_) => self.pause_in(term, None).await,
            None => self.hand_off_in(term, Some(on)).await,
        }
    }

    pub(super) async fn prepare_hand_off(&self, to: Option<String>) -> Result<Answer, Refusal> {
        let control = self.control()?;
        let plan = &control.ports.plan_hand_off;
        let (to, term) = ask("the supervisor", plan, PlanHandOff { to }, self.patience.look).await??;
        let id = Uuid::new_v4().as_bytes().to_vec();
        control.tickets().issue(Ticket { id: id.clone(), term, to: to.clone(), issued: Instant::now() });
        let (leader, head) = (self.node.clone(), Head::from(control.reader.tip()));
        Ok(Answer::HandOffPrepared(Prepared { ticket: Hex(id), to, leader, term: term.0, head }))
    }

    pub(super) async fn complete_hand_off(&self, ticket: &Hex) -> Result<Answer, Refusal> {
        let term = self.leadership().await?.term;
        let redeemed = self.control()?.tickets().redeem(&ticket.0, term, Instant::now());
        self.hand_off_in(term, Some(redeemed.map_err(|void| Refusal::new(Kind::Refused, void))?)).await
    }

    async fn hand_off_in(&self, term: Term, to: Option<String>) -> Result<Answer, Refusal> {
        let message = HandOffInTerm { term, hand_off: HandOff { to, reason: BY_OPERATOR.to_owned() } };
        let handed =
            ask("the supervisor", &self.control()?.ports.hand_off, message, self.patience.change).await??;
        Ok(Answer::HandedOff { to: handed.to, term: handed.term.0 })
    }

    async fn pause_in(&self, term: Term, reason: Option<String>) -> Result<Answer, Refusal> {
        let (link, message) = (&self.control()?.ports.pause, PauseInTerm { term, reason });
        if message.reason.is_none() {
            return resume_when_checked(link, message, self.patience.change).await;
        }
        ask("raft", link, message, self.patience.change).await??;
        Ok(Answer::Paused)
    }
}
