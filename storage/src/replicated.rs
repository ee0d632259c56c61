//! The part of a member's state that depends only on the Raft log. Used to compare members.

use std::fmt::{Debug, Write};
use std::sync::Arc;

use baton_messages::amendment::Amendments;
use baton_messages::command::{DaProgress, ForcedPosition};
use baton_messages::control::KeyTable;
use baton_messages::facts::Facts;
use baton_messages::settings::SettingsRecord;
use baton_messages::types::{LogIndex, Term, Tip};

use crate::chain::Chain;
use crate::raft_types::StoredMembership;
use crate::records::Applied;

/// A member's state after its last applied log entry.
///
/// The state is identical on all members that have applied the same entries, whether one by one or through a
/// snapshot (P5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replicated {
    /// The last applied entry; `None` if no entry has been applied.
    pub log: Option<(LogIndex, Term)>,
    /// The last applied block.
    pub tip: Tip,
    /// The progress of DA submission and inclusion.
    pub da: DaProgress,
    /// The position in DA up to which the chain contains the forced transactions.
    pub forced: ForcedPosition,
    /// The active command version.
    pub command_version: u8,
    /// The number of transactions in the shared queue, and a checksum of their hashes and order.
    pub shared_queue: (usize, u64),
    /// The record of the cluster's settings.
    pub settings: Option<Arc<SettingsRecord>>,
    /// The chain's amendments.
    pub amendments: Arc<Amendments>,
    /// The idempotency keys of operators' commands.
    pub keys: Arc<KeyTable>,
    /// The pause, the roster and the other facts.
    pub facts: Arc<Facts>,
    /// The applied membership.
    pub membership: StoredMembership,
}

impl Replicated {
    pub(crate) fn of(chain: &Chain) -> Self {
        // The pattern lists every field of `Chain`. A new field therefore causes a compile error here, and
        // its author must decide whether members have to agree on it.
        let Chain {
            applied: Applied { log, tip, da, forced },
            membership,
            command_version,
            shared_queue,
            settings,
            amendments,
            keys,
            facts,
            // Local state: the signing history, public keys, missing bodies and the block cache.
            others_sign: _,
            signers: _,
            missing: _,
            recent: _,
            displaced: _,
            // Used only by full and light nodes, which have no Raft log.
            follow: _,
            bases: _,
            last_base: _,
            evidence: _,
            left_out: _,
            // Raft snapshots do not include these fields, so they can differ between members. After
            // installing a snapshot, a member has no record of pending DA submissions until the log brings a
            // new one.
            da_notes: _,
            pruned: _,
            first_header: _,
        } = chain;
        Self {
            log: log.map(|log| (LogIndex(log.index), Term(log.term))),
            tip: *tip,
            da: *da,
            forced: *forced,
            command_version: *command_version,
            shared_queue: shared_queue.summary(),
            settings: settings.clone(),
            amendments: amendments.clone(),
            keys: keys.clone(),
            facts: facts.clone(),
            membership: membership.clone(),
        }
    }

    /// Describes the fields that differ from `other`, with both values. Returns `None` if the states are
    /// equal.
    #[must_use]
    pub fn difference(&self, other: &Self) -> Option<String> {
        if self == other {
            return None;
        }
        let mut text = String::new();
        differ(&mut text, "log", &self.log, &other.log);
        differ(&mut text, "tip", &self.tip, &other.tip);
        differ(&mut text, "DA progress", &self.da, &other.da);
        differ(&mut text, "forced position", &self.forced, &other.forced);
        differ(&mut text, "entry version", &self.command_version, &other.command_version);
        differ(&mut text, "shared queue", &self.shared_queue, &other.shared_queue);
        differ(&mut text, "settings", &self.settings, &other.settings);
        differ(&mut text, "amendments", &self.amendments, &other.amendments);
        differ(&mut text, "idempotency keys", &self.keys, &other.keys);
        differ(&mut text, "facts", &self.facts, &other.facts);
        differ(&mut text, "membership", &self.membership, &other.membership);
        Some(text)
    }
}

fn differ<T: PartialEq + Debug>(text: &mut String, name: &str, one: &T, other: &T) {
    if one != other {
        let separator = if text.is_empty() { "" } else { "; " };
        let _ = write!(text, "{separator}{name} {one:?} and {other:?}");
    }
}
