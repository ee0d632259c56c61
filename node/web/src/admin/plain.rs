//! The plain JSON form of four commands: roster, key proof, retention and diagnostics.
//!
//! Such a request has no protocol version and no options, and has its own route on the control API. The reply is
//! `{"Ok":…}` or `{"Err":…}`.

use baton_messages::key_proof::ProveKey;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::admin::protocol::{Answer, Command, Refusal, Response};
use crate::admin::{diagnostics, key_proof, retention, roster};

/// The way in which a server recognises and reads one kind of plain request.
pub(crate) struct Form {
    /// The field that marks the request on the admin socket.
    key: &'static str,
    /// The route on the control API.
    pub(crate) path: &'static str,
    pub(crate) parse: fn(&[u8]) -> serde_json::Result<Command>,
}

pub(crate) static FORMS: [Form; 4] = [
    Form { key: "roster", path: roster::PATH, parse: command_of::<roster::Request> },
    Form { key: "prove", path: key_proof::PATH, parse: command_of::<key_proof::Request> },
    Form { key: "retention", path: retention::PATH, parse: |_| Ok(Command::Retention) },
    Form { key: "diagnostics", path: diagnostics::PATH, parse: |_| Ok(Command::Diagnostics) },
];

fn command_of<R: DeserializeOwned + Into<Command>>(request: &[u8]) -> serde_json::Result<Command> {
    serde_json::from_slice::<R>(request).map(Into::into)
}

/// Returns the route on the control API and the request, or `None` if the command has no plain form.
#[must_use]
pub fn request(command: &Command) -> Option<(&'static str, Value)> {
    Some(match command {
        Command::Roster { statements, reason } => {
            (roster::PATH, json!(roster::Request { roster: statements.clone(), reason: reason.clone() }))
        }
        &Command::ProveKey { address, challenge } => {
            (key_proof::PATH, json!(key_proof::Request { prove: ProveKey { address, challenge } }))
        }
        Command::Retention => (retention::PATH, json!({ "retention": null })),
        Command::Diagnostics => (diagnostics::PATH, json!({ "diagnostics": null })),
        _ => return None,
    })
}

/// Parses a request on the admin socket. Returns `None` if it has the key of no plain request.
pub(super) fn parse(request: Value) -> Option<serde_json::Result<Command>> {
    let form = FORMS.iter().find(|form| request.get(form.key).is_some())?;
    Some((form.parse)(request.to_string().as_bytes()))
}

/// Returns the reply to a plain request.
pub(crate) fn reply(answer: &Answer) -> Value {
    match answer {
        Answer::Roster(report) => json!({ "Ok": report }),
        Answer::KeyProof(proof) => json!({ "Ok": proof }),
        Answer::Retention(report) => json!({ "Ok": report }),
        Answer::Diagnostics(report) => json!({ "Ok": report }),
        Answer::Refused(refusal) => json!({ "Err": refusal }),
        other => unreachable!("the answer to no plain request: {}", other.words()),
    }
}

/// Parses the reply to a plain request.
///
/// # Errors
///
/// Returns an error if `reply` is no reply to `command`.
pub fn parse_reply(command: &Command, reply: &[u8]) -> serde_json::Result<Answer> {
    // The admin socket refuses a connection or an unreadable line before it knows the form of the request.
    if let Ok(Response { answer: refused @ Answer::Refused(_), .. }) = serde_json::from_slice(reply) {
        return Ok(refused);
    }
    match command {
        Command::Roster { .. } => parse_result(reply, Answer::Roster),
        Command::ProveKey { .. } => parse_result(reply, Answer::KeyProof),
        Command::Retention => parse_result(reply, Answer::Retention),
        Command::Diagnostics => parse_result(reply, Answer::Diagnostics),
        _ => Err(serde::de::Error::custom("the command has no plain form")),
    }
}

fn parse_result<T: DeserializeOwned>(reply: &[u8], answer: fn(T) -> Answer) -> serde_json::Result<Answer> {
    let result: Result<T, Refusal> = serde_json::from_slice(reply)?;
    Ok(result.map_or_else(Answer::Refused, answer))
}

#[cfg(test)]
mod tests {
    use baton_messages::roster::Roster;
    use baton_messages::types::Hash;

    use super::*;
    use crate::admin::protocol::Kind;

    fn edit() -> Command {
        Command::Roster { statements: vec!["revoke a".to_owned()], reason: "theft".to_owned() }
    }

    fn parsed(command: &Command, reply: &Value) -> Answer {
        parse_reply(command, reply.to_string().as_bytes()).unwrap()
    }

    #[test]
    fn requests_look_as_documented() {
        let [a, b] = [[1_u8; 32], [2; 32]];
        let prove = Command::ProveKey { address: Hash(a), challenge: Hash(b) };
        for (command, path, golden) in [
            (edit(), "/roster", json!({ "roster": ["revoke a"], "reason": "theft" })),
            (prove, "/key-proof", json!({ "prove": { "address": a, "challenge": b } })),
            (Command::Retention, "/retention", json!({ "retention": null })),
            (Command::Diagnostics, "/diagnostics", json!({ "diagnostics": null })),
        ] {
            assert_eq!(request(&command), Some((path, golden.clone())));
            assert_eq!(parse(golden).unwrap().unwrap(), command);
        }
        assert_eq!(request(&Command::Status), None);
        assert!(parse(json!({ "v": 1, "command": "status" })).is_none());
    }

    #[test]
    fn replies_look_as_documented() {
        let [a, b, c] = [[1_u8; 32], [2; 32], [3; 32]];
        let prove = Command::ProveKey { address: Hash(a), challenge: Hash(b) };
        let roster = json!(Roster::default().edited(&["revoke a"]).unwrap());
        let mut for_admin = roster.clone();
        for_admin["operators"] = json!(["alice"]);
        for (command, golden) in [
            (edit(), json!({ "Ok": roster })),
            (edit(), json!({ "Ok": for_admin })),
            (prove, json!({ "Ok": { "public_key": a, "r": b, "s": c } })),
            (Command::Diagnostics, json!({ "Ok": { "version": "v", "settings": "s", "warnings": ["w"] } })),
            (Command::Retention, json!({ "Err": { "kind": "busy", "message": "m", "leader": null } })),
        ] {
            assert_eq!(reply(&parsed(&command, &golden)), golden);
        }
    }

    #[test]
    fn a_refused_connection_is_a_refusal_of_the_request() {
        let answer = Answer::Refused(Refusal::new(Kind::Busy, "too many connections"));
        assert_eq!(parsed(&edit(), &json!(Response { v: 1, answer: answer.clone() })), answer);
    }
}
