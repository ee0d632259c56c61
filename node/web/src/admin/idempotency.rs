//! Runs a command at most once per idempotency key, also across a failover.
//!
//! claim in the log -> execute -> settle the result in the log, or release the key if nothing changed.
//!
//! A key that is claimed but not settled belongs to an interrupted command. Its claim records the intent, from
//! which a repetition works out whether the command took effect.

use baton_messages::control::{KeyEntry, Principal};
use baton_messages::pause::PauseKind;
use baton_messages::types::{Hash, Term};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::admin::answer::AdminService;
use crate::admin::call::Call;
use crate::admin::commands::Effect;
use crate::admin::protocol::{Answer, Command, Kind, Refusal};
use crate::admin::routing::Control;

/// The value of a key in the log, encoded as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    /// A hash of the command, in hex, which exposes the reuse of a key for another command.
    command: String,
    state: State,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum State {
    Begun(Intent),
    Done(Answer),
}

/// The intended effect of a command, with the state from which it started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Intent {
    HandOff {
        to: Option<String>,
        term: u64,
    },
    Pause,
    Resume,
    Change {
        version: u64,
    },
    /// An effect that cannot be read from the cluster's state.
    Other,
}

/// The leader's state when an interrupted command is repeated.
#[derive(Clone, Copy, Debug)]
struct Observed<'a> {
    leader: &'a str,
    term: u64,
    is_paused: bool,
    version: u64,
    /// Whether the membership already is what the command asks for.
    is_changed: bool,
}

/// The fate of an interrupted command.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Fate {
    TookEffect(Answer),
    /// The command has not happened, so running it is safe.
    NotRun,
    /// The effect is absent, but running the command now could undo a later one.
    Overtaken,
    Unknown,
}

fn fate(intent: &Intent, now: Observed<'_>) -> Fate {
    match intent {
        Intent::HandOff { term, .. } if *term == now.term => Fate::NotRun,
        Intent::HandOff { to, .. } if to.as_ref().is_none_or(|to| to == now.leader) => {
            Fate::TookEffect(Answer::HandedOff { to: now.leader.to_owned(), term: now.term })
        }
        Intent::Pause if now.is_paused => Fate::TookEffect(Answer::Paused),
        Intent::Resume if !now.is_paused => Fate::TookEffect(Answer::Resumed),
        Intent::Change { .. } if now.is_changed => Fate::TookEffect(Answer::Changed { version: now.version }),
        Intent::Change { version } if *version == now.version => Fate::NotRun,
        Intent::HandOff { .. } | Intent::Pause | Intent::Resume | Intent::Change { .. } => Fate::Overtaken,
        Intent::Other => Fate::Unknown,
    }
}

/// Marks a key as running on this member until it is dropped.
struct Running<'a>(&'a Control, Hash);

impl<'a> Running<'a> {
    fn begin(control: &'a Control, key: Hash) -> Result<Self, Refusal> {
        if control.running.lock().insert(key) {
            Ok(Self(control, key))
        } else {
            Err(Refusal::new(Kind::InProgress, "the command with this idempotency key is still running"))
        }
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.running.lock().remove(&self.1);
    }
}

/// Returns the key of a call in the log. Each caller has its own keys.
fn key_of(call: &Call) -> Option<Hash> {
    let key = &call.options.idempotency_key;
    let owner = match &call.principal {
        Principal::Local { uid, .. } => format!("uid {uid}"),
        Principal::Remote { certificate, .. } => format!("certificate {certificate}"),
    };
    (!key.is_empty() && call.command.effect() == Effect::Mutation).then(|| Hash::of(&json(&(owner, key))))
}

fn json(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).expect("texts and numbers are valid JSON").into()
}

impl AdminService {
    /// Runs a command in `term`, unless its idempotency key shows that it has already run.
    pub(super) async fn run_once(&self, call: &Call, term: Term) -> Result<Answer, Refusal> {
        let Some(key) = key_of(call) else { return self.run_in(call, term).await };
        let control = self.control()?;
        let _running = Running::begin(control, key)?;
        let command = self.fingerprint(&call.command).to_string();
        let record = |state| json(&Record { command: command.clone(), state });
        let claim = KeyEntry::Claim(key, record(State::Begun(intent(control, &call.command, term))));
        let result = match self.write_key(&claim).await? {
            None => self.run_in(call, term).await,
            Some(known) => match read(&known, &command)? {
                // The transport would stop the node again, which may have been restarted since.
                State::Done(Answer::Stopping) => {
                    return Err(Refusal::new(
                        Kind::Refused,
                        "this idempotency key has already stopped the node",
                    ));
                }
                State::Done(answer) => return Ok(answer),
                State::Begun(intent) => match self.resolve(call, &intent, term).await? {
                    Some(answer) => Ok(answer),
                    None => self.run_in(call, term).await,
                },
            },
        };
        baton_base::failpoints::pass("admin.before_settle");
        let closing = match &result {
            Ok(answer) => KeyEntry::Settle(key, record(State::Done(answer.clone()))),
            Err(Refusal { kind: Kind::Unconfirmed | Kind::Unavailable, .. }) => return result,
            Err(_) => KeyEntry::Release(key),
        };
        if let Err(refusal) = self.write_key(&closing).await {
            warn!(
                reason = refusal.message,
                "cannot record the result of a command under its idempotency key"
            );
        }
        result
    }

    fn fingerprint(&self, command: &Command) -> Hash {
        Hash::of(&match command {
            // The repetition may arrive at another member.
            Command::Start { .. } => json(&"start"),
            command if command.is_cluster_wide() => json(command),
            command => json(&(&self.node, command)),
        })
    }

    /// Returns the result of an interrupted command, or `None` if the command should run now.
    async fn resolve(&self, call: &Call, intent: &Intent, term: Term) -> Result<Option<Answer>, Refusal> {
        let is_changed = match call.command.clone() {
            Command::Change { change, force, .. } => {
                let dry_run = Command::Change { change, version: None, force, dry_run: true };
                match self.execute(dry_run, &call.principal).await {
                    Ok(Answer::WouldChange(planned)) => planned.before == planned.after,
                    Ok(_) | Err(Refusal { kind: Kind::Refused, .. }) => false,
                    Err(refusal) => return Err(refusal),
                }
            }
            _ => false,
        };
        // A claim from this term proves that the store has applied all entries of earlier leaders.
        let control = self.control()?;
        let is_paused = control.reader.pause().is_some_and(|pause| pause.kind() != PauseKind::AwaitsDa);
        let version = version(control);
        match fate(intent, Observed { leader: &self.node, term: term.0, is_paused, version, is_changed }) {
            Fate::TookEffect(answer) => Ok(Some(answer)),
            Fate::NotRun => Ok(None),
            Fate::Overtaken => Err(Refusal::new(
                Kind::Aborted,
                "the command with this idempotency key was interrupted and is not in effect: check the status, and use a \
                 new key",
            )),
            Fate::Unknown => Err(Refusal::new(
                Kind::Unconfirmed,
                "the command with this idempotency key was interrupted, and its outcome is unknown: check the status",
            )),
        }
    }
}

fn read(value: &[u8], command: &str) -> Result<State, Refusal> {
    match serde_json::from_slice::<Record>(value) {
        Ok(record) if record.command == command => Ok(record.state),
        Ok(_) | Err(_) => {
            Err(Refusal::new(Kind::BadRequest, "this idempotency key was used for another command"))
        }
    }
}

fn intent(control: &Control, command: &Command, Term(term): Term) -> Intent {
    match command {
        Command::HandOff { to } => Intent::HandOff { to: to.clone(), term },
        Command::CompleteHandOff { ticket } => control
            .tickets()
            .target(&ticket.0)
            .map_or(Intent::Other, |to| Intent::HandOff { to: Some(to), term }),
        Command::Start { on } if control.reader.pause().is_none() => {
            Intent::HandOff { to: Some(on.clone()), term }
        }
        Command::Start { .. } | Command::Resume => Intent::Resume,
        Command::Pause { .. } => Intent::Pause,
        Command::Change { .. } => Intent::Change { version: version(control) },
        _ => Intent::Other,
    }
}

/// Returns the config version of the applied membership.
fn version(control: &Control) -> u64 {
    control.reader.membership().log_id().as_ref().map_or(0, |id| id.index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interrupted_command_never_runs_twice() {
        let now = Observed { leader: "b", term: 4, is_paused: false, version: 9, is_changed: false };
        let hand_off = |to: Option<&str>, term| Intent::HandOff { to: to.map(str::to_owned), term };
        let handed = Fate::TookEffect(Answer::HandedOff { to: "b".to_owned(), term: 4 });
        for (intent, now, expected) in [
            (hand_off(Some("c"), 4), now, Fate::NotRun),
            (hand_off(Some("b"), 3), now, handed.clone()),
            (hand_off(None, 3), now, handed),
            (hand_off(Some("c"), 3), now, Fate::Overtaken),
            (Intent::Pause, Observed { is_paused: true, ..now }, Fate::TookEffect(Answer::Paused)),
            (Intent::Pause, now, Fate::Overtaken),
            (Intent::Resume, now, Fate::TookEffect(Answer::Resumed)),
            (Intent::Resume, Observed { is_paused: true, ..now }, Fate::Overtaken),
            (Intent::Change { version: 9 }, now, Fate::NotRun),
            (Intent::Change { version: 7 }, now, Fate::Overtaken),
            (
                Intent::Change { version: 7 },
                Observed { is_changed: true, ..now },
                Fate::TookEffect(Answer::Changed { version: 9 }),
            ),
            (Intent::Other, now, Fate::Unknown),
        ] {
            assert_eq!(fate(&intent, now), expected, "{intent:?} {now:?}");
        }
    }

    #[test]
    fn the_stored_form_of_a_key_is_stable() {
        let begun = State::Begun(Intent::HandOff { to: None, term: 3 });
        for (state, text) in [
            (begun, r#"{"command":"ab","state":{"begun":{"hand_off":{"to":null,"term":3}}}}"#),
            (State::Done(Answer::Paused), r#"{"command":"ab","state":{"done":"paused"}}"#),
        ] {
            assert_eq!(json(&Record { command: "ab".to_owned(), state: state.clone() }), text);
            assert_eq!(read(text.as_bytes(), "ab"), Ok(state));
            assert_eq!(read(text.as_bytes(), "cd").unwrap_err().kind, Kind::BadRequest);
        }
    }
}
