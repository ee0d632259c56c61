//! The admin socket's protocol. Each request and each response is a JSON object on one line.

use std::collections::BTreeMap;

use baton_messages::amendment::{self, Amendments};
use baton_messages::cluster::{
    ChangeError, HandOffError, LeaderHint, MemberChange, MemberSettings, PlannedChange, StopRefused,
};
use baton_messages::control::Options;
use baton_messages::key_proof::KeyProof;
use baton_messages::roots::TrustError;
use baton_messages::timing::{MemberTiming, TimingError};
use baton_messages::types::{Hash, Tip};
use serde::{Deserialize, Serialize};

use crate::admin::history::Histories;
use crate::admin::keys::KeysStatus;
use crate::admin::queue::{Hex, Outcome, Page, Position};
use crate::admin::status::Status;
use crate::admin::{amendments, diagnostics, retention, roster};

/// The protocol version. The node rejects a request with a different version, and states its own version in
/// the error.
pub(crate) const VERSION: u32 = 1;

/// Maximum length of a request line, in bytes.
pub const MAX_LINE_BYTES: usize = 64 << 10;

/// A request from the CLI.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Request {
    /// The protocol version.
    pub v: u32,
    pub command: Command,
    #[serde(default, skip_serializing_if = "Options::is_empty")]
    pub options: Options,
}

/// An operator command. The variants that serde skips have a [plain form](super::plain) instead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// Return this node's view of the cluster.
    Status,
    /// Return the settings of all members.
    Settings,
    /// Return the extent of each member's history.
    History,
    /// Return the proposer and each member's keys.
    Keys,
    /// Measure round trips and sync times on all members.
    Timing {
        /// The duration of the measurement.
        millis: u64,
    },
    /// Check whether the chain can continue without this node. Does not stop the node.
    CanStop,
    /// Return the log filter, or change it until the process exits.
    LogLevel {
        /// A level, directives like `info,baton_actors::consensus::raft=debug`, or `default` for the configured filter.
        /// `None` leaves the filter unchanged.
        #[serde(default)]
        to: Option<String>,
    },
    /// Transfer leadership to another voter.
    HandOff {
        /// The target's name. `None` selects the best candidate.
        to: Option<String>,
    },
    /// Check a hand-off, and return a ticket for it. Changes nothing.
    PrepareHandOff {
        /// The target's name. `None` selects the best candidate.
        to: Option<String>,
    },
    /// Carry out a prepared hand-off.
    CompleteHandOff { ticket: Hex },
    /// Resume block production if it is paused. Otherwise transfer leadership to the member `on`.
    Start { on: String },
    /// Pause block production. The pause persists across leader changes.
    Pause { reason: String },
    /// Resume block production.
    Resume,
    /// Stop this node if the cluster can continue without it.
    Stop {
        /// Stop even if the cluster needs this node.
        #[serde(default)]
        force: bool,
    },
    /// Post a range of blocks again after the DA layer has lost them.
    Repost {
        /// The first height.
        from: u64,
        /// The last height.
        to: u64,
    },
    /// Take a snapshot of this node's engine.
    TakeSnapshot,
    /// Write a checkpoint of the store to `checkpoint` in the data directory.
    Checkpoint,
    /// Return a page of queued transactions.
    QueueList {
        /// The lowest position.
        #[serde(default)]
        from: Position,
        /// Maximum number of transactions.
        limit: usize,
    },
    /// Submit transactions through the usual admission, each on its own.
    QueueImport {
        txs: Vec<Hex>,
        /// The `since` of the page that listed the transactions. They are refused if it is below the replay window.
        #[serde(default)]
        since: Option<u64>,
    },
    /// Remove transactions from the queue.
    QueueDrop {
        /// The SHA-256 hashes of the transactions.
        ids: Vec<Hex>,
        /// The reason, which clients receive.
        #[serde(default)]
        reason: String,
    },
    /// Change the membership.
    Change {
        change: Change,
        /// The config version that the operator expects the current membership to have. The change is
        /// rejected if the actual version differs.
        #[serde(default)]
        version: Option<u64>,
        /// Allow the change even if it leaves exactly two voters. Also allow it if it involves a member that
        /// has not caught up.
        #[serde(default)]
        force: bool,
        /// Validate the change without applying it.
        #[serde(default, skip_serializing_if = "is_false")]
        dry_run: bool,
    },
    /// Record a member's settings as the cluster's.
    AdoptSettings {
        /// The member's name.
        name: String,
        /// Allow rules that differ for committed blocks.
        #[serde(default)]
        force: bool,
    },
    /// End the time in which an upgrade can be undone.
    Finalize,
    /// Accept or withdraw an amendment of the chain's rules or state.
    Amend {
        request: amendment::Request,
        /// Check the request without carrying it out.
        #[serde(default)]
        dry_run: bool,
        /// Whether the caller needs no approval. The control API sets it, whatever a client sends.
        #[serde(default)]
        is_sole_amender: bool,
    },
    /// Return the chain's amendments.
    Amendments,
    /// Name this member's state root as the right one in a tie.
    TrustRoot,
    /// Edit the roster. Without statements, return this member's roster.
    #[serde(skip)]
    Roster { statements: Vec<String>, reason: String },
    /// Sign the challenge of a rotation with the key that has this address.
    #[serde(skip)]
    ProveKey { address: Hash, challenge: Hash },
    /// Return this member's floor, newest snapshot and limiting hold.
    #[serde(skip)]
    Retention,
    /// Return this process's build, settings and latest warnings.
    #[serde(skip)]
    Diagnostics,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde hands over a reference")]
const fn is_false(value: &bool) -> bool {
    !*value
}

/// A membership change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Change {
    /// Add a learner.
    Add { name: String, address: String },
    /// Promote learners to voters.
    Promote { names: Vec<String> },
    /// Demote a voter to a learner.
    Demote { name: String },
    /// Remove a member.
    Remove { name: String },
    /// Replace a voter with a learner.
    Replace {
        /// The voter.
        old: String,
        /// The learner.
        new: String,
    },
}

impl From<Change> for MemberChange {
    fn from(change: Change) -> Self {
        match change {
            Change::Add { name, address } => Self::Add { name, address },
            Change::Promote { names } => Self::Promote(names),
            Change::Demote { name } => Self::Demote(name),
            Change::Remove { name } => Self::Remove(name),
            Change::Replace { old, new } => Self::Replace { old, new },
        }
    }
}

/// A response from the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Response {
    /// The protocol version.
    pub v: u32,
    pub answer: Answer,
}

/// The result of a command. The variants that serde skips have a [plain form](super::plain) instead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// This node's view of the cluster.
    Status(Box<Status>),
    /// The settings of each member that replied, keyed by member name.
    Settings(BTreeMap<String, MemberSettings>),
    /// The extent of the history of each member that reported one.
    History(Histories),
    /// The proposer and each member's keys.
    Keys(Box<KeysStatus>),
    /// The measurements of each member.
    Timing(Vec<MemberTiming>),
    /// The cluster can currently continue without this node.
    CanStop,
    /// The log filter after the command.
    LogLevel {
        /// The active filter directives.
        now: String,
    },
    /// Leadership was transferred.
    HandedOff {
        to: String,
        /// The new term.
        term: u64,
    },
    /// A hand-off would be accepted now. Nothing was changed.
    HandOffPrepared(Prepared),
    /// Block production is paused.
    Paused,
    /// Block production has resumed.
    Resumed,
    /// The node is handing off leadership and shutting down. The connection closes when the process exits.
    Stopping,
    /// The blocks will be posted to DA again, even if the leader changes.
    Reposting {
        /// The first height.
        from: u64,
        /// The last height.
        to: u64,
    },
    /// The dry run succeeded. The membership is unchanged.
    WouldChange(PlannedChange),
    /// The engine has captured its state and is writing the snapshot.
    SnapshotBegun {
        /// The height of the last block that the captured state includes.
        height: u64,
    },
    /// The checkpoint is written.
    Checkpoint {
        /// The settings with which the node runs, as a configuration file.
        settings: String,
    },
    /// A part of the queue.
    Queue(Page),
    /// The outcome for each imported or dropped transaction, in the order of the request.
    Outcomes(Vec<Outcome>),
    /// The membership was changed.
    Changed {
        /// The new config version.
        version: u64,
    },
    /// The log records the member's settings as the cluster's.
    SettingsAdopted {
        /// The record's revision.
        revision: u64,
    },
    /// The log has the formats of this release.
    Finalized,
    /// The result of a request about an amendment.
    Amended(Box<amendments::Report>),
    /// The chain's amendments.
    Amendments(Amendments),
    /// The member's state root ends the tie.
    RootTrusted {
        /// The block after which the state has this root.
        height: u64,
        /// The root in hex, or its SHA-256 hash if it has more than 64 bytes.
        root: String,
    },
    /// The command was rejected or failed.
    Refused(Refusal),
    /// The roster after the command.
    #[serde(skip)]
    Roster(Box<roster::Report>),
    /// A key's signature of the challenge.
    #[serde(skip)]
    KeyProof(KeyProof),
    /// The state of pruning and snapshots.
    #[serde(skip)]
    Retention(Box<retention::Report>),
    /// The process's build, settings and latest warnings.
    #[serde(skip)]
    Diagnostics(diagnostics::Report),
}

impl Answer {
    /// Formats the outcome for the audit log.
    #[must_use]
    pub fn words(&self) -> String {
        match self {
            Self::Status(_)
            | Self::Settings(_)
            | Self::History(_)
            | Self::Keys(_)
            | Self::Timing(_)
            | Self::Amendments(_)
            | Self::KeyProof(_)
            | Self::Retention(_)
            | Self::Diagnostics(_) => "answered".to_owned(),
            Self::Roster(report) => format!("in force: revision {}", report.roster.revision),
            Self::CanStop => "it can stop".to_owned(),
            Self::LogLevel { now } => format!("logs {now}"),
            Self::WouldChange(_) | Self::HandOffPrepared(_) => "not refused".to_owned(),
            Self::HandedOff { to, term } => format!("handed over to {to} in term {term}"),
            Self::Paused => "paused".to_owned(),
            Self::Resumed => "resumed".to_owned(),
            Self::Stopping => "stopping".to_owned(),
            Self::Reposting { from, to } => format!("posting {from} to {to} again"),
            Self::SnapshotBegun { height } => format!("writing a snapshot of height {height}"),
            Self::Checkpoint { .. } => "wrote a checkpoint".to_owned(),
            Self::Queue(page) => format!("listed {} transactions", page.txs.len()),
            Self::Outcomes(outcomes) => Outcome::tally(outcomes),
            Self::Changed { version } => format!("changed: version {version}"),
            Self::SettingsAdopted { revision } => format!("recorded: revision {revision}"),
            Self::Finalized => "finalized".to_owned(),
            Self::Amended(report) => report.words(),
            Self::RootTrusted { height, root } => format!("trusted: root {root} after block {height}"),
            Self::Refused(refusal) => format!("refused: {}", refusal.message),
        }
    }
}

/// A checked hand-off.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prepared {
    /// The argument of [`Command::CompleteHandOff`].
    pub ticket: Hex,
    /// The target's name.
    pub to: String,
    /// The name of the current leader.
    pub leader: String,
    /// The term in which the ticket is valid.
    pub term: u64,
    pub head: Head,
}

/// The highest committed block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    pub height: u64,
    pub hash: Hex,
    /// The block's time, in seconds since the Unix epoch.
    pub time: u64,
}

impl From<Tip> for Head {
    fn from(tip: Tip) -> Self {
        Self { height: tip.height.0, hash: Hex(tip.hash.0.to_vec()), time: tip.time.0 / 1_000_000_000 }
    }
}

/// The error response to a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// The machine-readable category.
    pub kind: Kind,
    /// The human-readable cause and suggested action.
    pub message: String,
    /// The leader, if known. The operator can retry the command there.
    #[serde(default)]
    pub leader: Option<LeaderHint>,
}

/// The category of a `Refusal`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// The request is malformed or has a different protocol version.
    BadRequest,
    /// The client's user is not authorised.
    Forbidden,
    /// The socket has too many connections.
    Busy,
    /// This node is not the leader.
    NotLeader,
    /// The membership's config version differs from the expected one.
    Version,
    /// Another operation of the same kind is in progress.
    InProgress,
    /// The command violates a safety rule, or no member is eligible. Nothing was changed.
    Refused,
    /// The operation started but was aborted. Nothing was changed.
    Aborted,
    /// The outcome is unknown. The operator should check the cluster status.
    Unconfirmed,
    /// An actor did not reply or cannot serve the request.
    Unavailable,
    /// The current term differs from the expected one.
    Term,
    /// The certificate has sent too many commands.
    RateLimited,
    /// A remote command cannot be written to the audit events. Nothing was changed.
    Unrecorded,
}

impl Refusal {
    /// Creates a refusal without a leader hint.
    pub fn new(kind: Kind, message: impl ToString) -> Self {
        Self { kind, message: message.to_string(), leader: None }
    }

    /// Refuses a request that cannot be parsed.
    pub(crate) fn invalid(error: impl std::fmt::Display) -> Self {
        Self::new(Kind::BadRequest, format!("invalid request: {error}"))
    }
}

impl From<ChangeError> for Refusal {
    fn from(error: ChangeError) -> Self {
        let kind = match &error {
            ChangeError::NotLeader(_) => Kind::NotLeader,
            ChangeError::Version { .. } => Kind::Version,
            ChangeError::InProgress => Kind::InProgress,
            ChangeError::Refused(_) | ChangeError::NotFinalized => Kind::Refused,
            ChangeError::Unconfirmed(_) => Kind::Unconfirmed,
        };
        let message = match &error {
            ChangeError::Refused(reason) => reason.clone(),
            error => error.to_string(),
        };
        let leader = match error {
            ChangeError::NotLeader(leader) => leader,
            _ => None,
        };
        Self { kind, message, leader }
    }
}

impl From<TimingError> for Refusal {
    fn from(error: TimingError) -> Self {
        let kind = match error {
            TimingError::Duration => Kind::BadRequest,
            TimingError::InProgress => Kind::InProgress,
            TimingError::NoCluster => Kind::Unavailable,
        };
        Self::new(kind, error)
    }
}

impl From<TrustError> for Refusal {
    fn from(error: TrustError) -> Self {
        let kind = match error {
            TrustError::NoTie | TrustError::Outvoted(_) => Kind::Refused,
            TrustError::Repeating(_) => Kind::InProgress,
        };
        Self::new(kind, error)
    }
}

impl From<StopRefused> for Refusal {
    fn from(refused: StopRefused) -> Self {
        Self::new(Kind::Refused, refused)
    }
}

impl From<HandOffError> for Refusal {
    fn from(error: HandOffError) -> Self {
        let kind = match &error {
            HandOffError::NotLeader(_) => Kind::NotLeader,
            HandOffError::NoTarget(_) => Kind::Refused,
            HandOffError::InProgress => Kind::InProgress,
            HandOffError::Aborted(_) => Kind::Aborted,
            HandOffError::Failed(_) => Kind::Unconfirmed,
        };
        let message = error.to_string();
        let leader = match error {
            HandOffError::NotLeader(leader) => leader,
            _ => None,
        };
        Self { kind, message, leader }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_look_as_documented() {
        let command = |command| {
            serde_json::to_string(&Request { v: VERSION, command, options: Options::default() }).unwrap()
        };
        assert_eq!(command(Command::Status), r#"{"v":1,"command":"status"}"#);
        let to = Some("node2".to_owned());
        assert_eq!(command(Command::HandOff { to }), r#"{"v":1,"command":{"hand_off":{"to":"node2"}}}"#);
        let change = Change::Promote { names: vec!["b".to_owned(), "c".to_owned()] };
        assert_eq!(
            command(Command::Change { change, version: Some(7), force: false, dry_run: false }),
            r#"{"v":1,"command":{"change":{"change":{"promote":{"names":["b","c"]}},"version":7,"force":false}}}"#
        );
        let change = Change::Remove { name: "b".to_owned() };
        assert_eq!(
            command(Command::Change { change, version: None, force: false, dry_run: true }),
            r#"{"v":1,"command":{"change":{"change":{"remove":{"name":"b"}},"version":null,"force":false,"dry_run":true}}}"#
        );
        assert_eq!(command(Command::CanStop), r#"{"v":1,"command":"can_stop"}"#);
        assert_eq!(command(Command::Settings), r#"{"v":1,"command":"settings"}"#);
        let debug = Command::LogLevel { to: Some("debug".to_owned()) };
        assert_eq!(command(debug), r#"{"v":1,"command":{"log_level":{"to":"debug"}}}"#);
        assert_eq!(command(Command::Stop { force: true }), r#"{"v":1,"command":{"stop":{"force":true}}}"#);
        assert_eq!(
            command(Command::Repost { from: 3, to: 9 }),
            r#"{"v":1,"command":{"repost":{"from":3,"to":9}}}"#
        );
        assert_eq!(command(Command::TakeSnapshot), r#"{"v":1,"command":"take_snapshot"}"#);
        assert_eq!(command(Command::Finalize), r#"{"v":1,"command":"finalize"}"#);
        assert_eq!(command(Command::TrustRoot), r#"{"v":1,"command":"trust_root"}"#);
        let answer = Answer::Refused(Refusal::new(Kind::NotLeader, "ask n2"));
        assert_eq!(
            serde_json::to_string(&Response { v: VERSION, answer }).unwrap(),
            r#"{"v":1,"answer":{"refused":{"kind":"not_leader","message":"ask n2","leader":null}}}"#
        );
    }

    #[test]
    fn a_request_with_an_unknown_command_or_field_is_refused() {
        for line in [
            r#"{"v":1,"command":"reboot"}"#,
            r#"{"v":1,"command":"diagnostics"}"#,
            r#"{"v":1,"command":"status","more":1}"#,
            r#"{"v":1,"command":{"pause":{"reason":"x","for":"1h"}}}"#,
            r#"{"command":"status"}"#,
            "[]",
            "",
        ] {
            assert!(serde_json::from_str::<Request>(line).is_err(), "{line}");
        }
        let short = r#"{"v":1,"command":{"change":{"change":{"remove":{"name":"b"}}}}}"#;
        assert!(serde_json::from_str::<Request>(short).is_ok());
    }

    #[test]
    fn the_audit_text_includes_every_argument_of_a_change() {
        let change = Change::Replace { old: "b".to_owned(), new: "d".to_owned() };
        let command = Command::Change { change, version: Some(7), force: true, dry_run: false };
        assert_eq!(command.words(), "replace b d (version 7) by force");
        assert!(command.is_mutating());
    }

    #[test]
    fn the_audit_text_of_a_refused_change_has_one_prefix() {
        let answer = Answer::Refused(ChangeError::Refused("two voters".to_owned()).into());
        assert_eq!(answer.words(), "refused: two voters");
    }

    #[test]
    fn a_not_leader_refusal_names_the_leader() {
        let leader = LeaderHint { name: "node2".to_owned(), ..LeaderHint::default() };
        for refusal in [
            Refusal::from(ChangeError::NotLeader(Some(leader.clone()))),
            Refusal::from(HandOffError::NotLeader(Some(leader.clone()))),
        ] {
            assert_eq!((refusal.kind, refusal.leader.as_ref()), (Kind::NotLeader, Some(&leader)));
            assert!(refusal.message.contains("node2"), "{}", refusal.message);
        }
    }
}
