//! The on-disk format: keys, and the structs that the versioned codec encodes as values.
//!
//! openraft's serde layouts change between its versions, so its types are converted to the structs here
//! before they are stored. Changing a struct breaks the golden-byte tests and requires a new store format
//! with a migration step.

use std::collections::{BTreeMap, BTreeSet};

use baton_messages::amendment::AmendEntry;
use baton_messages::chain::Header;
use baton_messages::codec::{self, CodecError};
use baton_messages::command::{
    DaProgress, ForcedPosition, HeaderSignature, Lane, NoteEntry, QueueEntry, Submitted,
};
use baton_messages::control::KeyEntry;
use baton_messages::facts::Fact;
use baton_messages::genesis::Genesis;
use baton_messages::settings::SettingsEntry;
use baton_messages::types::{DaHeight, Hash, Height, Member, MemberId, Term, Tip};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::backend::StoreError;
use crate::raft_types::{LogId, Membership, StoredMembership, Vote, log_id};

/// Keys in `Family::Meta`.
pub(crate) mod meta {
    /// The store's format version, as a big-endian `u32`. This encoding is the same in every format.
    pub(crate) const FORMAT: &[u8] = b"format";
    /// A key that never has a value. `Store::probe_sync` deletes it.
    pub(crate) const SYNC_PROBE: &[u8] = b"sync_probe";
    /// The progress of an unfinished migration.
    pub(crate) const MIGRATION: &[u8] = b"migration";
    /// An `IdentityRecord`.
    pub(crate) const IDENTITY: &[u8] = b"identity";
    /// The number of times the store has been opened.
    pub(crate) const BOOT: &[u8] = b"boot";
    /// A `VoteRecord`.
    pub(crate) const VOTE: &[u8] = b"vote";
    /// A `LogIdRecord`: the last entry known to be committed.
    pub(crate) const COMMITTED: &[u8] = b"committed";
    /// A `LogIdRecord`: the last purged entry.
    pub(crate) const PURGED: &[u8] = b"purged";
    /// The `Applied` state.
    pub(crate) const APPLIED: &[u8] = b"applied";
    /// A `MembershipRecord`.
    pub(crate) const MEMBERSHIP: &[u8] = b"membership";
    /// Ranges of heights whose bodies are missing.
    pub(crate) const MISSING: &[u8] = b"missing";
    /// The current Raft snapshot.
    pub(crate) const SNAPSHOT: &[u8] = b"snapshot";
    /// The next sequence number of the queue.
    pub(crate) const QUEUE_NEXT: &[u8] = b"queue_next";
    /// The UUID of the store's cluster. Absent until the store joins or forms one.
    pub(crate) const CLUSTER: &[u8] = b"cluster";
    /// An empty marker, present if this node formed the cluster.
    pub(crate) const MADE_CLUSTER: &[u8] = b"made_cluster";
    /// The active command version, as one byte. Absent while the first version is active.
    pub(crate) const COMMAND_VERSION: &[u8] = b"command_version";
    /// The reason of a pause. Ignored from command version 6 on.
    pub(crate) const PAUSE: &[u8] = b"pause";
    /// The record of the cluster's settings. Absent until the log has one.
    pub(crate) const SETTINGS: &[u8] = b"cluster_settings";
    /// The chain's amendments. Absent until there is one.
    pub(crate) const AMENDMENTS: &[u8] = b"amendments";
    /// The idempotency keys of operators' commands. Absent until the log has one.
    pub(crate) const KEYS: &[u8] = b"idempotency_keys";
    /// The cluster's `Facts`. Present from command version 6 on.
    pub(crate) const FACTS: &[u8] = b"facts";
    /// A height, as a big-endian `u64`. No block up to this height contains a queued transaction.
    pub(crate) const QUEUE_CHECKED: &[u8] = b"queue_checked";
    /// A `WindowBegin`: the start of the replay window when it was last full.
    pub(crate) const WINDOW_BEGIN: &[u8] = b"window_begin";
    /// A `FollowRecord`. Present only on full and light nodes, which have no Raft log.
    pub(crate) const FOLLOW: &[u8] = b"follow";
    /// The DA height of the first header envelope, as a big-endian `u64`. Absent until an envelope is seen.
    /// An envelope is a blob format that adds a second signature to a header. Headers posted above this
    /// height must use that format.
    pub(crate) const STRICT_FROM: &[u8] = b"strict_from";
    /// An empty marker, present on light nodes.
    pub(crate) const HEADERS_ONLY: &[u8] = b"headers_only";
    /// The key prefix of `Evidence` records. A one-byte index follows it.
    pub(crate) const EVIDENCE: &[u8] = b"evidence";
    /// An empty marker, present once this node has applied a membership that lists it.
    pub(crate) const BELONGED: &[u8] = b"belonged";
    /// The identity of a vote record, and the highest counter seen in it.
    pub(crate) const RECORD_COUNTER: &[u8] = b"record_counter";
    /// The progress of the search for later headers on DA.
    pub(crate) const DA_SEARCHED: &[u8] = b"da_searched";
    /// An `OthersSign`. Absent if the cluster never had another voter.
    pub(crate) const OTHERS_SIGN: &[u8] = b"others_sign";
    /// A `LeftOut`: forced transactions that the proposer omitted.
    pub(crate) const LEFT_OUT: &[u8] = b"left_out";
    /// The `DaNotes`. Absent until the first note is applied.
    pub(crate) const DA_NOTES: &[u8] = b"da_notes";
    /// A height, as a big-endian `u64`. Bodies up to this height are pruned. Absent if none are.
    pub(crate) const PRUNED_BODIES: &[u8] = b"pruned_bodies";
    /// A height, as a big-endian `u64`. Lower headers are deleted.
    pub(crate) const FIRST_HEADER: &[u8] = b"first_header";
    /// A height, as a big-endian `u64`. Bodies from there on count as pruned, but are not deleted yet, because they are
    /// below an abandoned gap.
    pub(crate) const LEFT_BODIES: &[u8] = b"left_bodies";
    /// The headers that adjoin a key rotation, as a list of `SignedHeader`s.
    pub(crate) const ROTATIONS: &[u8] = b"rotations";
    /// A height, as a big-endian `u64`. `ROTATIONS` covers the headers up to it.
    pub(crate) const ROTATIONS_NOTED: &[u8] = b"rotations_noted";
    /// A list of `Base` records, newest last. Absent unless the node resumes from a state snapshot.
    pub(crate) const BASES: &[u8] = b"bases";
    /// The height of the last applied `Base`, as a big-endian `u64`. Version 0.6.0 did not write it.
    pub(crate) const LAST_BASE: &[u8] = b"last_base";
    /// An empty marker, present while a verified snapshot is replacing the engine's state.
    pub(crate) const REPLACING_STATE: &[u8] = b"replacing_state";
    /// The `Namespaces`. A store may lack them.
    pub(crate) const NAMESPACES: &[u8] = b"namespaces";
    /// The shared queue's `Position`. Absent until the first change of that queue is applied.
    pub(crate) const SHARED_QUEUE: &[u8] = b"shared_queue";
    /// The public keys of proposers, as a list of `Signer`s.
    pub(crate) const SIGNERS: &[u8] = b"signers";
    /// A `RestorePoint`, from a restore until its takeover.
    pub(crate) const RESTORE_POINT: &[u8] = b"restore_point";
    /// The roster of a restored backup.
    pub(crate) const RESTORED_ROSTER: &[u8] = b"restored_roster";
    /// The ids of the chain's DA network, and of the one that `baton da move` allows.
    pub(crate) const DA_NETWORK: &[u8] = b"da_network";
    pub(crate) const DA_DESTINATION: &[u8] = b"da_destination";
    /// Present once the chain has changed its DA network: the last block whose recorded DA heights remain those of a
    /// former network.
    pub(crate) const DA_MOVED: &[u8] = b"da_moved";
    /// The `Namespaces` that `baton da move` has replaced on a member, until the log has the move.
    pub(crate) const LEFT_NAMESPACES: &[u8] = b"left_namespaces";
    /// The last block that a full node has found in its former namespaces.
    pub(crate) const LEFT_NAMESPACES_AFTER: &[u8] = b"left_namespaces_after";
    /// The highest block that may be only at a former destination, as the archive or a peer names it.
    pub(crate) const LAST_MOVED: &[u8] = b"last_moved";
}

/// Decodes a stored value. A decoding failure is reported as corruption of the record named `what`.
pub(crate) fn decode<T: DeserializeOwned>(what: &str, bytes: &[u8]) -> Result<T, StoreError> {
    codec::decode(bytes).map_err(|error: CodecError| StoreError::Corrupt(format!("{what}: {error}")))
}

/// Encodes a height, log index or sequence number as a big-endian key.
pub(crate) fn number_key(number: u64) -> Bytes {
    Bytes::copy_from_slice(&number.to_be_bytes())
}

/// Decodes a key written by `number_key`.
pub(crate) fn key_number(what: &str, key: &[u8]) -> Result<u64, StoreError> {
    let bytes =
        key.try_into().map_err(|_| StoreError::Corrupt(format!("{what}: a key of {} bytes", key.len())))?;
    Ok(u64::from_be_bytes(bytes))
}

/// Returns the key of a block body.
pub(crate) fn body_key(height: Height, hash: Hash) -> Bytes {
    let mut key = Vec::with_capacity(40);
    key.extend_from_slice(&height.0.to_be_bytes());
    key.extend_from_slice(&hash.0);
    key.into()
}

/// Returns the key of a block range in `Family::DaHeights`.
pub(crate) fn range_key(lane: Lane, last: Height) -> Bytes {
    let mut key = vec![match lane {
        Lane::Header => 0,
        Lane::Data => 1,
    }];
    key.extend_from_slice(&last.0.to_be_bytes());
    key.into()
}

/// The store's ID and the genesis of its chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IdentityRecord {
    pub(crate) storage: Uuid,
    pub(crate) genesis: Genesis,
}

/// The storage and wire format of a log ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogIdRecord {
    /// The term of the leader that created the entry.
    pub term: u64,
    /// The entry's log index.
    pub index: u64,
}

impl From<LogId> for LogIdRecord {
    fn from(id: LogId) -> Self {
        Self { term: id.leader_id.term, index: id.index }
    }
}

impl From<LogIdRecord> for LogId {
    fn from(record: LogIdRecord) -> Self {
        log_id(record.term, record.index)
    }
}

/// The storage and wire format of a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoteRecord {
    pub term: u64,
    /// The candidate that received the vote.
    pub voted_for: MemberId,
    /// Whether a quorum granted the vote, which makes `voted_for` the leader of the term.
    pub committed: bool,
}

impl From<Vote> for VoteRecord {
    fn from(vote: Vote) -> Self {
        Self { term: vote.leader_id.term, voted_for: vote.leader_id.voted_for, committed: vote.committed }
    }
}

impl From<VoteRecord> for Vote {
    fn from(record: VoteRecord) -> Self {
        if record.committed {
            Self::new_committed(record.term, record.voted_for)
        } else {
            Self::new(record.term, record.voted_for)
        }
    }
}

/// The storage and wire format of a membership.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembersRecord {
    /// The voter sets: one normally, two during a membership change.
    pub configs: Vec<BTreeSet<MemberId>>,
    /// All voters and learners, with their addresses.
    pub nodes: BTreeMap<MemberId, Member>,
}

impl From<&Membership> for MembersRecord {
    fn from(membership: &Membership) -> Self {
        Self {
            configs: membership.get_joint_config().clone(),
            nodes: membership.nodes().map(|(id, member)| (*id, member.clone())).collect(),
        }
    }
}

impl TryFrom<MembersRecord> for Membership {
    type Error = StoreError;

    fn try_from(record: MembersRecord) -> Result<Self, StoreError> {
        if record.configs.is_empty() && record.nodes.is_empty() {
            return Ok(Self::default());
        }
        Self::new(record.configs, record.nodes)
            .map_err(|error| StoreError::Corrupt(format!("membership: {error}")))
    }
}

/// A membership and the ID of the log entry that introduced it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MembershipRecord {
    pub(crate) log: Option<LogIdRecord>,
    pub(crate) members: MembersRecord,
}

impl From<&StoredMembership> for MembershipRecord {
    fn from(stored: &StoredMembership) -> Self {
        Self { log: stored.log_id().map(Into::into), members: stored.membership().into() }
    }
}

impl TryFrom<MembershipRecord> for StoredMembership {
    type Error = StoreError;

    fn try_from(record: MembershipRecord) -> Result<Self, StoreError> {
        Ok(Self::new(record.log.map(Into::into), record.members.try_into()?))
    }
}

/// A log entry without the body of its block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogRecord {
    pub(crate) term: u64,
    pub(crate) content: Content,
}

impl LogRecord {
    /// Decodes only the term, which is the first field of an encoded record.
    pub(crate) fn term_in(bytes: &[u8]) -> Result<u64, CodecError> {
        codec::decode_first(bytes)
    }
}

/// The payload of a stored log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Content {
    Blank,
    Membership(MembersRecord),
    Block(Box<BlockRecord>),
    Signature(HeaderSignature),
    Submitted(Submitted),
    Included(Height),
    Activate(u8),
    Pause(Option<String>),
    Queue(Box<QueueEntry>),
    Settings(SettingsEntry),
    Key(KeyEntry),
    Fact(Fact),
    Note(NoteEntry),
    Amend(AmendEntry),
}

/// A block entry. The body is stored separately in `Family::Bodies`, keyed by height and hash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BlockRecord {
    pub(crate) term: Term,
    pub(crate) hash: Hash,
    pub(crate) header: Header,
    pub(crate) tail: Option<HeaderSignature>,
    pub(crate) forced: ForcedPosition,
}

/// The applied state. It is kept small because every apply rewrites it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Applied {
    pub(crate) log: Option<LogIdRecord>,
    pub(crate) tip: Tip,
    pub(crate) da: DaProgress,
    pub(crate) forced: ForcedPosition,
}

/// Tracks which blocks other members may have signed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OthersSign {
    /// The highest block that another member may have signed.
    pub(crate) up_to: Height,
    /// Whether other members may still sign new blocks.
    ///
    /// The flag is true while there are other voters. When the last other voter is removed, there are two
    /// cases:
    ///
    /// - If this member was the leader during the removal, the flag becomes false immediately.
    /// - Otherwise the removed voter may still be the leader, so the flag stays true until the next election.
    pub(crate) on: bool,
}

/// A committed header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HeaderRecord {
    pub(crate) hash: Hash,
    pub(crate) header: Header,
}

/// A signature and the hash of the signed header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SignatureRecord {
    pub(crate) hash: Hash,
    pub(crate) signature: Bytes,
}

/// The first height of a block range, and the DA height at which the range was posted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RangeRecord {
    pub(crate) from: Height,
    pub(crate) da_height: DaHeight,
}

#[cfg(test)]
mod tests {
    use std::fmt::Debug;

    use baton_messages::command::{Command, DaNote};
    use baton_messages::types::Timestamp;
    use openraft::EntryPayload;

    use super::*;
    use crate::log::record_of;
    use crate::raft_types::Entry;

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    /// Checks a value's encoding. If the check fails, the store format has changed, and the change needs a
    /// migration step.
    fn assert_golden<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: &T, golden: &str) {
        let bytes = codec::encode(value);
        assert_eq!(hex(&bytes), golden, "{value:?}");
        assert_eq!(&decode::<T>("golden", &bytes).expect("just encoded"), value);
    }

    fn members() -> Membership {
        let member = Member {
            name: "a".into(),
            address: "h:1".into(),
            storage: Uuid::from_u128(0x0102_0304_0506_0708_090a_0b0c_0d0e_0f10),
            witness: true,
        };
        let nodes = BTreeMap::from([(MemberId(1), member.clone()), (MemberId(2), member)]);
        Membership::new(vec![BTreeSet::from([MemberId(1)])], nodes).expect("the voter is a node")
    }

    #[test]
    fn the_encoding_of_votes_and_log_ids_is_stable() {
        assert_golden(&VoteRecord::from(Vote::new_committed(300, MemberId(5))), "01fb2c010501");
        assert_golden(&VoteRecord::from(Vote::new(3, MemberId(5))), "01030500");
        assert_golden(&LogIdRecord::from(log_id(2, 70_000)), "0102fc70110100");
    }

    #[test]
    fn the_encoding_of_log_records_is_stable() {
        let entry = |payload| record_of(&Entry { log_id: log_id(2, 3), payload });
        assert_golden(&entry(EntryPayload::Blank), "010200");
        let membership = "01020101010102010161\
            03683a31100102030405060708090a0b0c0d0e0f1001020161\
            03683a31100102030405060708090a0b0c0d0e0f1001";
        assert_golden(&entry(EntryPayload::Membership(members())), membership);
        let signature = HeaderSignature {
            height: Height(9),
            hash: Hash([1; 32]),
            signature: Bytes::from_static(&[2; 3]),
        };
        let ones = "01".repeat(32);
        let golden = format!("01020309{ones}03020202");
        assert_golden(&entry(EntryPayload::Normal(Command::Signature(signature.clone()))), &golden);
        let range = Submitted { lane: Lane::Data, from: Height(1), to: Height(2), da_height: DaHeight(3) };
        assert_golden(&entry(EntryPayload::Normal(Command::Submitted(range))), "01020401010203");
        assert_golden(&entry(EntryPayload::Normal(Command::Included(Height(4)))), "01020504");
        assert_golden(&entry(EntryPayload::Normal(Command::Activate(2))), "01020602");
        assert_golden(&entry(EntryPayload::Normal(Command::Pause(None))), "01020700");
        let queue = Command::Queue(QueueEntry { added_before: 3, ..QueueEntry::default() });
        assert_golden(&entry(EntryPayload::Normal(queue)), &format!("010208{}030000", "00".repeat(32)));
        let settings = Command::Settings(SettingsEntry::after(None, Default::default()));
        assert_golden(
            &entry(EntryPayload::Normal(settings)),
            &format!("01020901{}00000000", "00".repeat(32)),
        );
        let key = Command::Key(KeyEntry::Release(Hash([0; 32])));
        assert_golden(&entry(EntryPayload::Normal(key)), &format!("01020a02{}", "00".repeat(32)));
        assert_golden(&entry(EntryPayload::Normal(Command::Fact(Fact::Archive(true)))), "01020b0501");
        let lost = NoteEntry { lane: Lane::Data, blocks: (Height(1), Height(2)), note: DaNote::Lost };
        assert_golden(&entry(EntryPayload::Normal(Command::Note(lost))), "01020c01010202");
        let amend = Command::Amend(AmendEntry { after: 3, edit: Default::default(), proposal: None });
        assert_golden(&entry(EntryPayload::Normal(amend)), "01020d03000000");
        let paused = Command::Pause(Some("da".to_owned()));
        assert_golden(&entry(EntryPayload::Normal(paused)), "01020701026461");
        let block = BlockRecord {
            term: Term(2),
            hash: Hash([1; 32]),
            header: Header {
                height: Height(9),
                time: Timestamp(8),
                chain_id: "c".into(),
                ..Header::default()
            },
            tail: Some(signature),
            forced: ForcedPosition { da_height: DaHeight(6), tx_index: 7 },
        };
        let record = LogRecord { term: 2, content: Content::Block(Box::new(block)) };
        let golden =
            format!("01020202{ones}000009080000000000016300{}", format_args!("0109{ones}030202020607"));
        assert_golden(&record, &golden);
    }

    #[test]
    fn the_encoding_of_the_applied_state_is_stable() {
        let applied = Applied {
            log: Some(LogIdRecord { term: 2, index: 3 }),
            tip: Tip { height: Height(4), hash: Hash([1; 32]), time: Timestamp(5), term: Term(2) },
            da: baton_messages::command::DaProgress {
                headers: Height(6),
                data: Height(7),
                included: Height(8),
                da_height: DaHeight(9),
            },
            forced: ForcedPosition { da_height: DaHeight(10), tx_index: 11 },
        };
        let ones = "01".repeat(32);
        assert_golden(&applied, &format!("0101020304{ones}0502060708090a0b"));
        assert_golden(&RangeRecord { from: Height(1), da_height: DaHeight(2) }, "010102");
        let record = SignatureRecord { hash: Hash([1; 32]), signature: Bytes::from_static(&[2; 3]) };
        assert_golden(&record, &format!("01{ones}03020202"));
    }

    #[test]
    fn openraft_types_survive_a_round_trip_through_records() {
        for vote in [Vote::new(1, MemberId(2)), Vote::new_committed(3, MemberId(4))] {
            assert_eq!(Vote::from(VoteRecord::from(vote)), vote);
        }
        let stored = StoredMembership::new(Some(log_id(1, 2)), members());
        let back = StoredMembership::try_from(MembershipRecord::from(&stored));
        assert_eq!(back, Ok(stored));
        let none = StoredMembership::default();
        assert_eq!(StoredMembership::try_from(MembershipRecord::from(&none)), Ok(none));
    }

    #[test]
    fn keys_sort_as_their_numbers() {
        assert!(number_key(255) < number_key(256));
        assert!(body_key(Height(255), Hash([9; 32])) < body_key(Height(256), Hash([0; 32])));
        assert!(range_key(Lane::Header, Height(u64::MAX)) < range_key(Lane::Data, Height(0)));
    }
}
