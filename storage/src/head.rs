//! The Raft snapshot, called the *head*. With a head, a member can resume without the log entries that the
//! head covers.

mod sections;

use std::sync::Arc;

use baton_messages::amendment::Amendments;
use baton_messages::chain::Header;
use baton_messages::codec::{self, CodecError};
use baton_messages::command::{DaProgress, FIRST_COMMAND_VERSION, ForcedPosition, TYPED_VERSION};
use baton_messages::control::KeyTable;
use baton_messages::facts::Facts;
use baton_messages::genesis::Genesis;
use baton_messages::legacy;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::pause::Pause;
use baton_messages::settings::SettingsRecord;
use baton_messages::types::{Hash, Height, Tip};
use serde::{Deserialize, Serialize};

use self::sections::Section;
use crate::backend::StoreError;
use crate::raft_types::{LogId, SnapshotMeta, StoredMembership};
use crate::records::{Applied, LogIdRecord, MembershipRecord};
use crate::shared_queue::Contents;

/// A small snapshot of all state needed to apply further log entries.
///
/// It contains no block bodies. A member backfills them after the installation, from the tip downwards, and
/// verifies them by their parent hashes.
///
/// Use `encode` to store or send a head.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    pub(crate) genesis_hash: Hash,
    pub(crate) log: Option<LogIdRecord>,
    pub(crate) membership: MembershipRecord,
    /// The header of the tip; `None` before the first block.
    pub(crate) header: Option<Header>,
    pub(crate) tip: Tip,
    /// The positions (height, hash, time, term) of the last `verdict::WINDOW` blocks. Whether a log entry is
    /// accepted can depend on these positions, so all members must know them.
    pub(crate) window: Vec<Tip>,
    pub(crate) da: DaProgress,
    pub(crate) forced: ForcedPosition,
    pub(crate) replay_horizon: Height,
    /// The active command version.
    #[serde(skip, default = "first_command_version")]
    pub(crate) command_version: u8,
    /// The shared queue. Present only in a snapshot that is sent to another member.
    #[serde(skip)]
    pub(crate) shared_queue: Option<Contents>,
    /// The record of the cluster's settings, once the log has one.
    #[serde(skip)]
    pub(crate) settings: Option<Arc<SettingsRecord>>,
    /// The chain's amendments, if it has had any. Present only in a snapshot that is sent to another member.
    #[serde(skip)]
    pub(crate) amendments: Option<Arc<Amendments>>,
    /// The idempotency keys of operators' commands.
    #[serde(skip)]
    pub(crate) keys: Arc<KeyTable>,
    /// Encoded only from command version 6 on. Before that, the keys and the encoded pause imply them.
    #[serde(skip)]
    pub(crate) facts: Arc<Facts>,
}

const fn first_command_version() -> u8 {
    FIRST_COMMAND_VERSION
}

/// Tag byte of an encoded head that includes the active command version.
///
/// While the first command version is active, the head is encoded without a tag.
const WITH_COMMAND_VERSION: u8 = 2;

/// Tag byte of an encoded head that includes both the version and a pause reason. Only the command versions
/// 2 to 5 have it.
const WITH_PAUSE: u8 = 3;

/// An error from installing a head. The store is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeadError {
    /// The head belongs to another chain.
    #[error("the snapshot belongs to a chain with genesis {found}, this one has {wanted}")]
    OtherChain {
        /// The genesis hash in the head.
        found: Hash,
        /// The genesis hash of this store.
        wanted: Hash,
    },
    /// The head is inconsistent or conflicts with the committed chain.
    #[error("invalid snapshot: {0}")]
    Contradiction(String),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Head {
    /// Encodes the head for storage or transmission.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        sections::write(&self.sections(), self.encode_base())
    }

    /// Returns the sections that this head needs, in ascending order of kind.
    fn sections(&self) -> Vec<(Section, Vec<u8>)> {
        let mut sections = vec![];
        sections.extend(self.settings.as_ref().map(|record| (Section::Settings, codec::encode(record))));
        sections.extend(self.shared_queue.as_ref().map(|contents| (Section::Queue, contents.encode())));
        sections.extend((!self.keys.is_empty()).then(|| (Section::Keys, codec::encode(&self.keys))));
        sections.extend(self.amendments.as_ref().map(|all| (Section::Amendments, codec::encode(all))));
        sections.extend(self.is_typed().then(|| (Section::Facts, codec::encode(&self.facts))));
        sections
    }

    const fn is_typed(&self) -> bool {
        self.command_version >= TYPED_VERSION
    }

    fn encode_base(&self) -> Vec<u8> {
        if !self.is_typed()
            && let Some(pause) = &self.facts.pause
        {
            let mut bytes = vec![WITH_PAUSE, self.command_version];
            bytes.extend(codec::encode(&(Pause::from(pause), self)));
            return bytes;
        }
        if self.command_version == FIRST_COMMAND_VERSION {
            return codec::encode(self);
        }
        let mut bytes = vec![WITH_COMMAND_VERSION, self.command_version];
        bytes.extend(codec::encode(self));
        bytes
    }

    /// Decodes a head written by `encode`.
    ///
    /// # Errors
    ///
    /// Returns an error if the bytes are not a valid head.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        let (sections, base) = sections::read(bytes)?;
        let (mut head, pause) = Self::decode_base(base)?;
        let mut facts = None;
        for (kind, content) in sections {
            match kind {
                Section::Queue => head.shared_queue = Some(Contents::decode(content)?),
                Section::Settings => head.settings = Some(codec::decode(content)?),
                Section::Keys => head.keys = codec::decode(content)?,
                Section::Amendments => head.amendments = Some(codec::decode(content)?),
                Section::Facts => facts = Some(codec::decode(content)?),
            }
        }
        head.facts = match (head.is_typed(), facts) {
            (true, Some(facts)) => facts,
            (false, None) => Arc::new(legacy::facts_in(&head.keys, legacy::paused(pause))),
            _ => {
                return Err(CodecError::Malformed(
                    "the snapshot's facts do not match its version".to_owned(),
                ));
            }
        };
        Ok(head)
    }

    /// Decodes a head without sections, and the reason of its pause.
    fn decode_base(bytes: &[u8]) -> Result<(Self, Option<String>), CodecError> {
        match bytes {
            [WITH_COMMAND_VERSION, version, head @ ..] => {
                Ok((Self { command_version: *version, ..codec::decode(head)? }, None))
            }
            [WITH_PAUSE, version, head @ ..] => {
                let (pause, head): (String, Self) = codec::decode(head)?;
                Ok((Self { command_version: *version, ..head }, Some(pause)))
            }
            _ => Ok((codec::decode(bytes)?, None)),
        }
    }

    /// Returns the last block that the head covers.
    #[must_use]
    pub const fn tip(&self) -> Tip {
        self.tip
    }

    /// Returns the last log entry that the head covers.
    #[must_use]
    pub fn log_id(&self) -> Option<LogId> {
        self.log.map(Into::into)
    }

    /// Returns the snapshot metadata for openraft.
    ///
    /// # Errors
    ///
    /// Returns `Corrupt` if the membership is invalid.
    pub fn meta(&self) -> Result<SnapshotMeta, StoreError> {
        let last_membership = StoredMembership::try_from(self.membership.clone())?;
        Ok(SnapshotMeta { last_log_id: self.log_id(), last_membership })
    }

    /// Returns `true` if both heads hold the same state. Ignores the replay horizon, because members may
    /// store different ranges of bodies.
    #[must_use]
    pub fn agrees_with(&self, other: &Self) -> bool {
        Self { replay_horizon: other.replay_horizon, ..self.clone() } == *other
    }

    /// Returns whether the head covers a block without having its position.
    ///
    /// A restore from a state snapshot lacks older blocks, which reach each member at another time. They never enter
    /// the verdict window (P5).
    pub(crate) fn omits(&self, height: Height) -> bool {
        height <= self.tip.height && self.window.binary_search_by_key(&height, |place| place.height).is_err()
    }

    pub(crate) fn applied(&self) -> Applied {
        let forced =
            if planted(Mutation::ForcedLeftBehind) { ForcedPosition::default() } else { self.forced };
        Applied { log: self.log, tip: self.tip, da: self.da, forced }
    }

    /// Checks that the head is consistent with itself, with the genesis and with this node's tip. The
    /// argument `here` is that tip.
    pub(crate) fn check(&self, genesis: &Genesis, here: &Tip) -> Result<(), HeadError> {
        let wanted = genesis.hash();
        if self.genesis_hash != wanted {
            return Err(HeadError::OtherChain { found: self.genesis_hash, wanted });
        }
        let wrong = |reason: String| Err(HeadError::Contradiction(reason));
        match &self.header {
            None if self.tip != Tip::default() => return wrong("it has a tip, but no header".into()),
            Some(header) if header.hash() != self.tip.hash || header.height != self.tip.height => {
                return wrong(format!("its header does not match its tip, {}", self.tip));
            }
            Some(header) if header.time != self.tip.time || header.chain_id != genesis.chain_id => {
                return wrong(format!("its header at {} has another time or chain", header.height));
            }
            None | Some(_) => {}
        }
        if self.settings.as_ref().is_some_and(|record| !record.settings.is_bounded()) {
            return wrong("its record of the cluster's settings is too large".into());
        }
        if self.amendments.as_ref().is_some_and(|amendments| !amendments.is_bounded()) {
            return wrong("its amendments are too large".into());
        }
        let has_few_keys =
            if self.is_typed() { self.keys.is_bounded() } else { legacy::is_bounded(&self.keys) };
        if !has_few_keys {
            return wrong("it has too many idempotency keys".into());
        }
        if !self.facts.is_bounded() {
            return wrong("its facts are too large".into());
        }
        if self.tip.height < here.height || (self.tip.height == here.height && self.tip.hash != here.hash) {
            return wrong(format!("its tip is {}, but {here} is committed here", self.tip));
        }
        Ok(())
    }
}
