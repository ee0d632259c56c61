//! The path of every command, from either transport: authorise, audit, route, execute, audit the outcome.

use baton_messages::cluster::CommandAudited;
use baton_messages::control::{Options, Principal};
use baton_messages::status::NodeChanged;
use serde::{Deserialize, Serialize};
use tracing::{debug, info, warn};

use crate::admin::access::authorise;
use crate::admin::answer::{AdminService, MAX_TEXT_BYTES, OUTCOME_REQUESTED, check_limits};
use crate::admin::protocol::{Answer, Command, Kind, Refusal};

/// Maximum length of a command in the audit log, in bytes. It fits the ids of the largest drop.
const MAX_AUDITED_BYTES: usize = 8 << 10;

/// A command with its options and its sender.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    pub command: Command,
    pub options: Options,
    pub principal: Principal,
    /// The member that received the command and forwarded it.
    pub via: Option<String>,
}

impl Call {
    /// Returns the command's audit event with this outcome.
    pub(super) fn event(&self, outcome: &str) -> CommandAudited {
        let Options { term, reason, requester, force, .. } = &self.options;
        let mut words = self.command.words();
        words.extend(term.map(|term| format!(" (term {term})")));
        words.extend(force.then_some(" by force"));
        if !reason.is_empty() && !self.command.has_reason() {
            words = format!("{words}: {reason}");
        }
        CommandAudited {
            command: words[..words.floor_char_boundary(MAX_AUDITED_BYTES)].to_owned(),
            principal: self.principal.clone(),
            via: self.via.clone(),
            requester: requester[..requester.floor_char_boundary(MAX_TEXT_BYTES)].to_owned(),
            outcome: outcome.to_owned(),
        }
    }

    fn check_limits(&self) -> Result<(), Refusal> {
        let Options { idempotency_key, reason, requester, .. } = &self.options;
        if [idempotency_key, reason, requester].iter().any(|text| text.len() > MAX_TEXT_BYTES) {
            let message =
                format!("an idempotency key, reason or requester is longer than {MAX_TEXT_BYTES} bytes");
            return Err(Refusal::new(Kind::BadRequest, message));
        }
        check_limits(&self.command)
    }
}

impl AdminService {
    /// Executes a command.
    ///
    /// A mutating command is audited twice. The first event records the request, in case the node crashes
    /// during execution. The second event records the outcome. If the first event cannot be written, a remote
    /// command is refused, but a local one runs: a full disk must not block a hand-off.
    pub async fn answer(&self, call: Call) -> Answer {
        let Call { command, options, principal, via } = &call;
        if let Err(refusal) = self.check_revocation(principal).and(authorise(principal, command, options)) {
            let answer = Answer::Refused(refusal);
            self.audit(call.event(&answer.words())).await;
            return answer;
        }
        if !command.is_mutating() {
            return self.run(call).await;
        }
        let event = call.event(OUTCOME_REQUESTED);
        if !self.audit(event.clone()).await && principal.is_remote() {
            let message = format!(
                "{} cannot write its audit events: use another member, or the admin socket",
                self.node
            );
            return Answer::Refused(Refusal::new(Kind::Unrecorded, message));
        }
        // A forwarded command was counted by the member that received it.
        let is_forced = via.is_none() && (command.is_forced() || options.force);
        if is_forced {
            self.count_forced(&event);
        }
        let answer = self.run(call).await;
        // Invalidate the cached status before replying, so that the client's next query sees the change.
        self.links.changed.do_send(NodeChanged);
        self.audit(CommandAudited { outcome: answer.words(), ..event.clone() }).await;
        if is_forced && answer == Answer::Stopping {
            self.announce_forced_stop(event).await;
        }
        answer
    }

    async fn run(&self, call: Call) -> Answer {
        match call.check_limits() {
            Ok(()) => self.route(call).await.unwrap_or_else(Answer::Refused),
            Err(refusal) => Answer::Refused(refusal),
        }
    }

    /// Audits a connection attempt by an unauthorised user.
    pub(crate) async fn turned_away(&self, principal: Principal, why: &str) {
        let (command, outcome) = ("connect".to_owned(), format!("refused: {why}"));
        self.audit(CommandAudited { command, principal, via: None, requester: String::new(), outcome }).await;
    }

    /// Raises the metric behind the alert for forced commands.
    pub(super) fn count_forced(&self, event: &CommandAudited) {
        if event.principal.is_remote() {
            warn!(by = %event.principal, command = event.command, "break-glass access was used");
        }
        if let Some(control) = &self.links.control {
            control.forced.inc();
        }
    }

    /// Writes an audit event, and returns whether the journal has it.
    pub(super) async fn audit(&self, event: CommandAudited) -> bool {
        let (command, by) = (event.command.clone(), &event.principal);
        match (&*event.outcome, by) {
            (OUTCOME_REQUESTED, _) => debug!(command, %by, "an operator's command"),
            (outcome, Principal::Local { uid, pid }) => {
                info!(uid, pid, "operator command: {command}: {outcome}")
            }
            // A remote caller's text is logged as fields, which are escaped.
            (outcome, Principal::Remote { certificate, .. }) => {
                info!(certificate, command, outcome, "operator command")
            }
        }
        let Some(journal) = &self.links.journal else { return false };
        let written = journal.send(event).timeout(self.patience.look).await;
        written.unwrap_or_else(|error| {
            warn!(command, %error, "cannot write an operator command to the audit events");
            false
        })
    }
}
