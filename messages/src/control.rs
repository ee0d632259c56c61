//! Operator commands across the cluster: callers, preconditions, forwarding and idempotency keys.

use std::collections::VecDeque;
use std::fmt;
use std::time::Duration;

use actix::{Message, Recipient};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::amendment::AmendEntry;
use crate::app_calls::AppHandler;
use crate::cluster::{ChangeError, HandOff, HandOffError, HandedOff};
use crate::roster::Roster;
use crate::types::{Hash, LogIndex, MemberId, Term};

/// Number of idempotency keys that the cluster remembers.
pub const MAX_KEYS: usize = 512;

/// Maximum size of the value of an idempotency key, in bytes.
pub(crate) const MAX_KEY_VALUE_BYTES: usize = 4 << 10;

/// A caller's permissions. Each role includes the ones before it, but none includes `Amender`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AccessRole {
    /// Reads the status.
    Viewer,
    /// Runs routine commands, such as a hand-off.
    Operator,
    /// Changes the chain's rules and state, and so can take anyone's coins.
    Amender,
    /// Changes the membership, the queue and the cluster's settings, and stops nodes.
    Admin,
    /// Overrides safety checks with `force`.
    BreakGlass,
}

impl AccessRole {
    /// All roles, in ascending order.
    pub const ALL: [Self; 5] = [Self::Viewer, Self::Operator, Self::Amender, Self::Admin, Self::BreakGlass];

    /// Returns the name used in the access file and the audit log.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Operator => "operator",
            Self::Amender => "amender",
            Self::Admin => "admin",
            Self::BreakGlass => "break-glass",
        }
    }
}

/// The authenticated sender of a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Principal {
    /// A user of the admin socket, as identified by the kernel.
    Local { uid: u32, pid: Option<i32> },
    /// A client of the control API.
    Remote {
        /// The common name of the client's certificate.
        certificate: String,
        /// The SHA-256 hash of the certificate, in hex.
        fingerprint: String,
        role: AccessRole,
        /// The client's network address.
        address: String,
    },
}

impl Principal {
    /// Returns the caller's role. A user of the admin socket can read the node's keys, and has every role.
    #[must_use]
    pub const fn role(&self) -> AccessRole {
        match self {
            Self::Local { .. } => AccessRole::BreakGlass,
            Self::Remote { role, .. } => *role,
        }
    }

    /// Returns whether the caller may run the commands of a role.
    #[must_use]
    pub fn has(&self, needed: AccessRole) -> bool {
        match self {
            Self::Local { .. } => true,
            Self::Remote { role, .. } if needed == AccessRole::Amender => *role == needed,
            Self::Remote { role, .. } => *role >= needed,
        }
    }

    /// Returns whether the caller uses the control API.
    #[must_use]
    pub const fn is_remote(&self) -> bool {
        matches!(self, Self::Remote { .. })
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Local { uid, .. } => write!(f, "user {uid}"),
            Self::Remote { certificate, .. } => write!(f, "certificate {certificate}"),
        }
    }
}

/// A certificate that a client presented to the control API, and that a trusted authority has signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientCertificate {
    /// The subject's common name.
    pub name: String,
    /// The SHA-256 hash of the DER encoding.
    pub fingerprint: Hash,
    /// The expiry time, in seconds since the Unix epoch.
    pub ends: i64,
    /// Whether the certificate is also valid for a server, as every member's certificate is.
    pub can_serve: bool,
}

/// The options that any command accepts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// Sends a cluster-wide command to the leader. Always set on the control API.
    pub forward: bool,
    /// Refuses the command unless this is the current term.
    pub term: Option<u64>,
    /// Makes a repetition return the first result instead of running again. Empty: none.
    pub idempotency_key: String,
    /// The reason, for the audit log.
    pub reason: String,
    /// The client's own description of the sender, for the audit log. It grants nothing.
    pub requester: String,
    /// Ignores `term`, and marks the command as forced.
    pub force: bool,
}

impl Options {
    /// Returns whether no option is set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// A log entry that changes the table of idempotency keys. Values are opaque to the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyEntry {
    /// Adds a key before its command runs. Refused if the table has the key.
    Claim(Hash, Bytes),
    /// Replaces the value of a key with the command's result.
    Settle(Hash, Bytes),
    /// Removes the key of a command that changed nothing.
    Release(Hash),
}

impl KeyEntry {
    /// Returns the key that the entry changes.
    #[must_use]
    pub const fn key(&self) -> Hash {
        let (Self::Claim(key, _) | Self::Settle(key, _) | Self::Release(key)) = self;
        *key
    }
}

/// The last [`MAX_KEYS`] idempotency keys with their values, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyTable(pub(crate) VecDeque<(Hash, Bytes)>);

impl KeyTable {
    /// Returns the value of a key.
    #[must_use]
    pub fn get(&self, key: &Hash) -> Option<&Bytes> {
        self.0.iter().find(|(known, _)| known == key).map(|(_, value)| value)
    }

    /// Returns whether the table has no keys.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether the table is within [`MAX_KEYS`] and `MAX_KEY_VALUE_BYTES`.
    #[must_use]
    pub fn is_bounded(&self) -> bool {
        self.0.len() <= MAX_KEYS && self.0.iter().all(|(_, value)| value.len() <= MAX_KEY_VALUE_BYTES)
    }

    /// Applies an entry, and returns whether the table changed.
    pub fn apply(&mut self, entry: &KeyEntry) -> bool {
        match (entry, self.0.iter().position(|(known, _)| *known == entry.key())) {
            (KeyEntry::Claim(key, value), None) if value.len() <= MAX_KEY_VALUE_BYTES => {
                if self.0.len() >= MAX_KEYS {
                    self.0.pop_front();
                }
                self.0.push_back((*key, value.clone()));
            }
            (KeyEntry::Settle(_, value), Some(index)) if value.len() <= MAX_KEY_VALUE_BYTES => {
                self.0[index].1 = value.clone();
            }
            (KeyEntry::Release(_), Some(index)) => drop(self.0.remove(index)),
            _ => return false,
        }
        true
    }
}

/// Append a change of the idempotency keys, the roster or the amendments. Only the leader accepts this request.
///
/// Sent by the admin service to Raft. The reply reflects every earlier entry, including those of earlier leaders.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<Option<Bytes>, ChangeError>")]
pub enum WriteKey {
    /// The reply to a claim of an existing key is that key's value.
    Key(KeyEntry),
    /// Stores an edited roster as the revision after its own. The reply is `InProgress` if the log has another one.
    Roster(Roster),
    /// The reply is `InProgress` if the amendments have changed meanwhile, or the chain has reached the edit.
    Amend(AmendEntry),
}

/// Pause or resume production, but only as the leader of `term`. The reply is `NotLeader` otherwise.
///
/// Sent by the admin service to Raft.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<LogIndex, ChangeError>")]
pub struct PauseInTerm {
    pub term: Term,
    /// The reason for the pause, or `None` to resume.
    pub reason: Option<String>,
}

/// Check a hand-off without starting it, and reply with the target and the current term.
///
/// Sent by the admin service to the supervisor.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<(String, Term), HandOffError>")]
pub struct PlanHandOff {
    /// The name of the target. `None` selects the best eligible voter.
    pub to: Option<String>,
}

/// Hand off leadership, but only as the leader of `term`. The reply is `NotLeader` otherwise.
///
/// Sent by the admin service to the supervisor.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<HandedOff, HandOffError>")]
pub struct HandOffInTerm {
    pub term: Term,
    pub hand_off: HandOff,
}

/// Send a request to another member's admin service, and reply with its response.
///
/// Sent by the admin service to the messenger, which treats both as opaque bytes.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Bytes, ControlCallError>")]
pub struct CallControl {
    pub to: MemberId,
    pub request: Bytes,
    pub timeout: Duration,
}

/// The reason why a forwarded request got no response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ControlCallError {
    /// The request was not executed.
    #[error("{0}")]
    NotExecuted(String),
    /// The request may have been executed.
    #[error("{0}")]
    NoReply(String),
}

/// Set the handler for the requests that other members forward. Sent once by the admin service to the messenger.
#[derive(Clone, Message)]
#[rtype(result = "()")]
pub struct ServeControl(pub AppHandler);

impl fmt::Debug for ServeControl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ServeControl").finish_non_exhaustive()
    }
}

/// The recipients of this module's messages.
#[derive(Clone, Debug)]
pub struct ControlPorts {
    pub call: Recipient<CallControl>,
    pub serve: Recipient<ServeControl>,
    pub write_key: Recipient<WriteKey>,
    pub pause: Recipient<PauseInTerm>,
    pub plan_hand_off: Recipient<PlanHandOff>,
    pub hand_off: Recipient<HandOffInTerm>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: usize) -> Hash {
        Hash::of(&number.to_be_bytes())
    }

    #[test]
    fn a_key_is_claimed_once_until_it_is_released() {
        let (mut table, large) = (KeyTable::default(), Bytes::from(vec![0; MAX_KEY_VALUE_BYTES + 1]));
        for (entry, changes, value) in [
            (KeyEntry::Settle(key(1), "early".into()), false, None),
            (KeyEntry::Claim(key(1), large.clone()), false, None),
            (KeyEntry::Claim(key(1), "begun".into()), true, Some("begun")),
            (KeyEntry::Claim(key(1), "again".into()), false, Some("begun")),
            (KeyEntry::Settle(key(1), large), false, Some("begun")),
            (KeyEntry::Settle(key(1), "done".into()), true, Some("done")),
            (KeyEntry::Release(key(1)), true, None),
            (KeyEntry::Release(key(1)), false, None),
        ] {
            assert_eq!(table.apply(&entry), changes, "{entry:?}");
            assert_eq!(table.get(&key(1)).cloned(), value.map(Bytes::from), "{entry:?}");
        }
    }

    #[test]
    fn a_full_table_forgets_its_oldest_key() {
        let mut table = KeyTable::default();
        for number in 0..=MAX_KEYS {
            assert!(table.apply(&KeyEntry::Claim(key(number), Bytes::new())));
        }
        assert!(table.is_bounded() && table.get(&key(0)).is_none() && table.get(&key(1)).is_some());
    }
}
