//! The table of everything that an operator can request, and its form on the admin socket.
//!
//! Other programs match the released `Command` and `Answer` exhaustively, so later requests are only in these private
//! types. [`AdminService::perform`](super::answer::AdminService::perform) runs all of them.

use baton_messages::cluster::CommandAudited;
use baton_messages::control::{AccessRole, Principal};
use baton_messages::key_proof::KeyProof;
use baton_messages::roster::Roster;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::admin::access::authorise;
use crate::admin::call::{Call, MAX_AUDITED_CHARS};
use crate::admin::protocol::{Answer, Kind, Refusal, Request, VERSION};
use crate::admin::{diagnostics, key_proof, retention, roster};

/// An operator's request.
#[derive(Clone, Debug)]
pub(crate) enum Action {
    /// A released command. [`super::commands`] has its row.
    Command(Box<Call>),
    /// Shows the roster, or edits it if the request has statements.
    Roster(roster::Request),
    ProveKey(key_proof::Request),
    Retention,
    Diagnostics,
}

/// The result of an action that was not refused.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub(crate) enum Outcome {
    Answer(Answer),
    Roster(Roster),
    Proof(KeyProof),
    Retention(retention::Report),
    Diagnostics(diagnostics::Report),
}

impl Action {
    /// Parses a line of the admin socket. A released command has the key `v`, and each later request a key of its own.
    ///
    /// # Errors
    ///
    /// Returns a refusal if the line is no request of this protocol version.
    pub(super) fn parse(line: &[u8], principal: &Principal) -> Result<Self, Refusal> {
        let value: Value = serde_json::from_slice(line).map_err(invalid)?;
        // The version comes first, because other versions may have different commands.
        match value.get("v").and_then(Value::as_u64) {
            Some(version) if version == u64::from(VERSION) => {
                let Request { command, options, .. } = typed(value)?;
                Ok(Self::Command(Box::new(Call {
                    command,
                    options,
                    principal: principal.clone(),
                    via: None,
                })))
            }
            Some(version) => Err(Refusal::new(
                Kind::BadRequest,
                format!("version {version} of the admin protocol is not supported, this node uses {VERSION}"),
            )),
            None if value.get("roster").is_some() => typed(value).map(Self::Roster),
            None if value.get("prove").is_some() => typed(value).map(Self::ProveKey),
            None if value.get("retention").is_some() => Ok(Self::Retention),
            None if value.get("diagnostics").is_some() => Ok(Self::Diagnostics),
            None => Err(Refusal::new(Kind::BadRequest, "the request has no protocol version \"v\"")),
        }
    }

    /// Checks the caller's role.
    ///
    /// # Errors
    ///
    /// Returns a refusal that names the required role.
    pub(crate) fn authorise(&self, principal: &Principal) -> Result<(), Refusal> {
        let (role, rule) = match self {
            Self::Command(call) => return authorise(principal, &call.command, &call.options),
            Self::Roster(_) if self.is_mutating() => (AccessRole::Admin, "a change of the roster requires"),
            // Warnings name clients and their addresses, which the status hides from viewers.
            Self::Diagnostics => (AccessRole::Operator, "settings and warnings require"),
            // A proof has no effect without the admin's transaction.
            Self::Roster(_) | Self::ProveKey(_) | Self::Retention => return Ok(()),
        };
        if principal.role() < role {
            return Err(Refusal::new(Kind::Forbidden, format!("{rule} the role {}", role.name())));
        }
        Ok(())
    }

    /// Returns whether the action changes any state. Such actions are audited and counted.
    pub(crate) fn is_mutating(&self) -> bool {
        match self {
            Self::Command(call) => call.command.is_mutating(),
            Self::Roster(request) => !request.roster.is_empty(),
            Self::ProveKey(_) | Self::Retention | Self::Diagnostics => false,
        }
    }

    /// Returns whether the action overrides a safety check, and was not forwarded by another member.
    pub(super) fn is_forced(&self) -> bool {
        let Self::Command(call) = self else { return false };
        self.is_mutating() && call.via.is_none() && (call.command.is_forced() || call.options.force)
    }

    /// Returns the action's audit event with this outcome.
    pub(super) fn event(&self, principal: &Principal, outcome: &str) -> CommandAudited {
        let words = match self {
            Self::Command(call) => return call.event(outcome),
            Self::Roster(roster::Request { roster, reason }) => {
                let separator = if reason.is_empty() { "" } else { ": " };
                format!("roster {}{separator}{reason}", roster.join("; "))
            }
            Self::ProveKey(_) => "prove a key".to_owned(),
            Self::Retention => "retention".to_owned(),
            Self::Diagnostics => "diagnostics".to_owned(),
        };
        CommandAudited {
            command: words.chars().take(MAX_AUDITED_CHARS).collect(),
            principal: principal.clone(),
            via: None,
            requester: String::new(),
            outcome: outcome.to_owned(),
        }
    }
}

/// Describes a result for the audit log.
pub(super) fn words(result: &Result<Outcome, Refusal>) -> String {
    match result {
        Ok(Outcome::Answer(answer)) => answer.words(),
        Ok(Outcome::Roster(roster)) => format!("in force: revision {}", roster.revision),
        Ok(Outcome::Proof(_) | Outcome::Retention(_) | Outcome::Diagnostics(_)) => "answered".to_owned(),
        Err(refusal) => format!("refused: {}", refusal.message),
    }
}

/// Converts the result of a released command.
pub(super) fn released(result: Result<Outcome, Refusal>) -> Answer {
    match result {
        Ok(Outcome::Answer(answer)) => answer,
        Ok(_) => unreachable!("a command yields an answer"),
        Err(refusal) => Answer::Refused(refusal),
    }
}

fn typed<T: DeserializeOwned>(value: Value) -> Result<T, Refusal> {
    serde_json::from_value(value).map_err(invalid)
}

/// Converts a parser's error.
#[allow(clippy::needless_pass_by_value, reason = "the argument of `map_err`")]
pub(crate) fn invalid(error: serde_json::Error) -> Refusal {
    Refusal::new(Kind::BadRequest, format!("invalid request: {error}"))
}
