//! The in-memory state of the applied chain, and functions that read committed blocks from the backend.

use std::collections::BTreeMap;
use std::ops::{Bound, RangeInclusive};
use std::sync::Arc;

use baton_messages::amendment::Amendments;
use baton_messages::chain::{Block, Data, Signer};
use baton_messages::command::FIRST_COMMAND_VERSION;
use baton_messages::control::KeyTable;
use baton_messages::facts::Facts;
use baton_messages::genesis::Genesis;
use baton_messages::legacy::writing::Displaced;
use baton_messages::settings::SettingsRecord;
use baton_messages::types::{Hash, Height, Tip};

use crate::backend::{Backend, Direction, Family, StoreError};
use crate::base::Base;
use crate::da_notes::DaNotes;
use crate::facts;
use crate::follow::{self, Evidence, FollowRecord, LeftOut};
use crate::head::Head;
use crate::raft_types::StoredMembership;
use crate::records::{
    Applied, HeaderRecord, MembershipRecord, OthersSign, body_key, decode, key_number, meta, number_key,
};
use crate::shared_queue::SharedQueue;
use crate::signers;
use crate::verdict::{WINDOW, in_window};

/// Maximum number of blocks in the cache of recent blocks.
const RECENT_BLOCKS: usize = 64;
/// Maximum transaction bytes in the cache of recent blocks.
const RECENT_BYTES: usize = 16 << 20;

/// The in-memory chain state, updated by each apply.
#[derive(Clone, Debug, Default)]
pub(crate) struct Chain {
    pub(crate) applied: Applied,
    pub(crate) membership: StoredMembership,
    pub(crate) others_sign: OthersSign,
    /// Inclusive ranges of committed heights whose bodies are missing.
    pub(crate) missing: Vec<(Height, Height)>,
    /// The height up to which bodies are permanently removed.
    pub(crate) pruned: Height,
    /// The height below which headers are deleted.
    pub(crate) first_header: Height,
    /// The bases of the state snapshots that this node resumes from, newest last. A base is the last block
    /// that a snapshot includes.
    pub(crate) bases: Vec<Base>,
    /// The height of the last base that became the tip.
    pub(crate) last_base: Option<Height>,
    pub(crate) recent: Recent,
    /// The active command version.
    pub(crate) command_version: u8,
    /// The record of the cluster's settings, once the log has one.
    pub(crate) settings: Option<Arc<SettingsRecord>>,
    pub(crate) amendments: Arc<Amendments>,
    /// The idempotency keys of operators' commands.
    pub(crate) keys: Arc<KeyTable>,
    pub(crate) facts: Arc<Facts>,
    pub(crate) displaced: Displaced,
    /// The sync progress of a full or light node; `None` on a cluster member.
    pub(crate) follow: Option<FollowRecord>,
    /// Pairs of conflicting signed headers.
    pub(crate) evidence: Vec<Evidence>,
    /// Forced transactions that the proposer omitted, as detected by a full node.
    pub(crate) left_out: Option<LeftOut>,
    /// Pending DA submissions and ranges to repost, as recorded in the log.
    pub(crate) da_notes: DaNotes,
    pub(crate) shared_queue: SharedQueue,
    /// The public keys of proposers, oldest first.
    pub(crate) signers: Vec<Signer>,
}

/// A cache of the most recent blocks, shared with readers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Recent {
    blocks: BTreeMap<Height, Arc<Block>>,
    bytes: usize,
}

impl Recent {
    pub(crate) fn insert(&mut self, block: Arc<Block>) {
        self.bytes += block.tx_bytes();
        if let Some(old) = self.blocks.insert(block.height(), block) {
            self.bytes -= old.tx_bytes();
        }
        while self.blocks.len() > RECENT_BLOCKS || (self.bytes > RECENT_BYTES && self.blocks.len() > 1) {
            if let Some((_, old)) = self.blocks.pop_first() {
                self.bytes -= old.tx_bytes();
            }
        }
    }

    pub(crate) fn get(&self, height: Height) -> Option<&Arc<Block>> {
        self.blocks.get(&height)
    }
}

impl Chain {
    /// Returns the applied state of a chain without blocks.
    ///
    /// The DA progress starts one below the initial height. The next block to post is then the chain's first
    /// block, even if the chain does not start at height one.
    pub(crate) fn empty(genesis: &Genesis) -> Applied {
        let mut applied = Applied::default();
        let before = genesis.initial_height.previous();
        applied.da.headers = before;
        applied.da.data = before;
        applied.da.included = before;
        applied
    }

    pub(crate) fn load(backend: &dyn Backend, genesis: &Genesis) -> Result<Self, StoreError> {
        let applied = match backend.get(Family::Meta, meta::APPLIED)? {
            Some(bytes) => decode("applied state", &bytes)?,
            None => Self::empty(genesis),
        };
        let membership = match backend.get(Family::Meta, meta::MEMBERSHIP)? {
            Some(bytes) => decode::<MembershipRecord>("membership", &bytes)?.try_into()?,
            None => StoredMembership::default(),
        };
        let others_sign = match backend.get(Family::Meta, meta::OTHERS_SIGN)? {
            Some(bytes) => decode("who signs", &bytes)?,
            None => OthersSign::default(),
        };
        let mut missing = match backend.get(Family::Meta, meta::MISSING)? {
            Some(bytes) => decode("missing bodies", &bytes)?,
            None => vec![],
        };
        let pruned = match backend.get(Family::Meta, meta::PRUNED_BODIES)? {
            Some(bytes) => Height(key_number("pruned bodies", &bytes)?),
            None => Height(0),
        };
        let bases = match backend.get(Family::Meta, meta::BASES)? {
            Some(bytes) => decode("blocks to continue from", &bytes)?,
            None => vec![],
        };
        let command_version = match backend.get(Family::Meta, meta::COMMAND_VERSION)?.as_deref() {
            None => FIRST_COMMAND_VERSION,
            Some([version]) => *version,
            Some(other) => {
                let reason = format!("the version of log entries has {} bytes", other.len());
                return Err(StoreError::Corrupt(reason));
            }
        };
        let settings = backend.get(Family::Meta, meta::SETTINGS)?;
        let settings = settings.map(|bytes| decode("the cluster's settings", &bytes)).transpose()?;
        let keys = backend.get(Family::Meta, meta::KEYS)?;
        let keys: Arc<KeyTable> =
            keys.map(|bytes| decode("the idempotency keys", &bytes)).transpose()?.unwrap_or_default();
        let facts = Arc::new(facts::load(backend, command_version, &keys)?);
        let amendments = backend.get(Family::Meta, meta::AMENDMENTS)?;
        let amendments = amendments.map(|bytes| decode("the amendments", &bytes)).transpose()?;
        let recent = Recent::default();
        let (follow, evidence) = (follow::load(backend)?, follow::load_evidence(backend)?);
        let left_out = follow::load_left_out(backend)?;
        let da_notes = match backend.get(Family::Meta, meta::DA_NOTES)? {
            Some(bytes) => decode("notes about DA", &bytes)?,
            None => DaNotes::default(),
        };
        if follow.as_ref().is_some_and(|follow| follow.headers_only) {
            missing = all_missing(genesis, applied.tip.height);
        }
        let chain = Self {
            applied,
            membership,
            others_sign,
            missing,
            pruned,
            first_header: noted_height(backend, meta::FIRST_HEADER)?.unwrap_or_default(),
            bases,
            last_base: noted_height(backend, meta::LAST_BASE)?,
            recent,
            command_version,
            settings,
            amendments: amendments.unwrap_or_default(),
            keys,
            facts,
            displaced: Displaced::default(),
            follow,
            evidence,
            left_out,
            da_notes,
            shared_queue: SharedQueue::load(backend)?,
            signers: signers::load(backend)?,
        };
        chain.check(backend)?;
        Ok(chain)
    }

    /// Checks that the highest stored header is at the tip's height. The header and the tip are written in
    /// the same batch, so a mismatch means corruption.
    fn check(&self, backend: &dyn Backend) -> Result<(), StoreError> {
        let all = (Bound::Unbounded, Bound::Unbounded);
        let newest = backend.scan(Family::Headers, all, Direction::Reverse, 1)?;
        let height = match newest.first() {
            Some((key, _)) => Height(key_number("header", key)?),
            None => Height(0),
        };
        if height == self.applied.tip.height {
            Ok(())
        } else {
            let tip = self.applied.tip;
            Err(StoreError::Corrupt(format!("the newest header has height {height}, but the tip is {tip}")))
        }
    }

    /// Checks that this node supports the active command version.
    pub(crate) fn expect_known(&self, known: u8) -> Result<(), StoreError> {
        if self.command_version > known {
            Err(StoreError::newer(self.command_version, known))
        } else {
            Ok(())
        }
    }

    pub(crate) fn replace_facts(&mut self, facts: Arc<Facts>) {
        self.displaced.follow(&self.facts, &facts);
        self.facts = facts;
    }

    pub(crate) fn tip(&self) -> Tip {
        self.applied.tip
    }
}

/// Reads a height from `Family::Meta`.
pub(crate) fn noted_height(backend: &dyn Backend, key: &[u8]) -> Result<Option<Height>, StoreError> {
    let found = backend.get(Family::Meta, key)?;
    found.map(|bytes| key_number(&String::from_utf8_lossy(key), &bytes).map(Height)).transpose()
}

/// Returns the missing ranges of a light node, which stores no bodies.
pub(crate) fn all_missing(genesis: &Genesis, tip: Height) -> Vec<(Height, Height)> {
    if tip == Height(0) { vec![] } else { vec![(genesis.initial_height, tip)] }
}

/// Reads the committed header at a height.
pub(crate) fn header(backend: &dyn Backend, height: Height) -> Result<Option<HeaderRecord>, StoreError> {
    let found = backend.get(Family::Headers, &number_key(height.0))?;
    found.map(|bytes| decode("header", &bytes)).transpose()
}

/// Returns the highest height in `heights` whose committed block has transactions. Reads only headers.
pub(crate) fn last_with_txs(
    backend: &dyn Backend,
    heights: RangeInclusive<Height>,
) -> Result<Option<Height>, StoreError> {
    const HEADERS_PER_SCAN: usize = 256;
    let empty = Data::default().commitment();
    let (from, mut to) = (number_key(heights.start().0), Bound::Included(number_key(heights.end().0)));
    loop {
        let range = (Bound::Included(&from[..]), to.as_ref().map(|key| &key[..]));
        let headers = backend.scan(Family::Headers, range, Direction::Reverse, HEADERS_PER_SCAN)?;
        for (_, record) in &headers {
            let HeaderRecord { header, .. } = decode("header", record)?;
            if !header.data_hash.is_empty() && header.data_hash != empty.0[..] {
                return Ok(Some(header.height));
            }
        }
        let Some((lowest, _)) = headers.last() else { return Ok(None) };
        to = Bound::Excluded(lowest.clone());
    }
}

/// Reads the position (height, hash, time, term) of the committed block with this hash.
pub(crate) fn place(backend: &dyn Backend, hash: Hash) -> Result<Option<Tip>, StoreError> {
    let found = backend.get(Family::Index, &hash.0)?;
    found.map(|bytes| decode("place", &bytes)).transpose()
}

/// Reads the body of a block, whether committed or not.
pub(crate) fn body(backend: &dyn Backend, height: Height, hash: Hash) -> Result<Option<Data>, StoreError> {
    let found = backend.get(Family::Bodies, &body_key(height, hash))?;
    found.map(|bytes| decode("block body", &bytes)).transpose()
}

/// Reads the committed block at a height, bypassing the cache.
pub(crate) fn block(backend: &dyn Backend, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
    let Some(record) = header(backend, height)? else { return Ok(None) };
    let Some(data) = body(backend, height, record.hash)? else { return Ok(None) };
    let block = Block::new(record.header, data);
    if block.hash() == record.hash {
        Ok(Some(Arc::new(block)))
    } else {
        Err(StoreError::Corrupt(format!(
            "the header at {height} has hash {}, not {}",
            block.hash(),
            record.hash
        )))
    }
}

/// Returns the hash of a block whose body is missing. Uses the block's own header if stored, and otherwise
/// the parent hash in the next header.
pub(crate) fn wanted_hash(backend: &dyn Backend, height: Height) -> Result<Hash, StoreError> {
    if let Some(record) = header(backend, height)? {
        return Ok(record.hash);
    }
    let above = header(backend, height.next())?
        .ok_or_else(|| StoreError::Corrupt(format!("no header above the missing body at {height}")))?;
    let hash = <[u8; 32]>::try_from(&above.header.last_header_hash[..])
        .map_err(|_| StoreError::Corrupt(format!("the header at {} has no parent hash", height.next())))?;
    Ok(Hash(hash))
}

/// Returns the Raft snapshot that was built or installed last.
pub(crate) fn current_head(backend: &dyn Backend) -> Result<Option<Head>, StoreError> {
    let Some(bytes) = backend.get(Family::Meta, meta::SNAPSHOT)? else { return Ok(None) };
    Head::decode(&bytes).map(Some).map_err(|error| StoreError::Corrupt(format!("snapshot: {error}")))
}

/// Returns the positions (height, hash, time, term) of the last `WINDOW` blocks, in ascending order. If a
/// block's header is not stored, its position is taken from `snapshot`. A block that `snapshot` omits stays out.
pub(crate) fn window(
    backend: &dyn Backend,
    tip: Tip,
    snapshot: Option<Head>,
) -> Result<Vec<Tip>, StoreError> {
    let known = snapshot.iter().flat_map(|head| head.window.iter().copied());
    let mut places: BTreeMap<Height, Tip> = known.map(|place| (place.height, place)).collect();
    let all = (Bound::Unbounded, Bound::Unbounded);
    let newest = usize::try_from(WINDOW).unwrap_or(usize::MAX);
    for (key, value) in backend.scan(Family::Headers, all, Direction::Reverse, newest)? {
        let height = Height(key_number("header", &key)?);
        if snapshot.as_ref().is_some_and(|head| head.omits(height)) {
            continue;
        }
        let record: HeaderRecord = decode("header", &value)?;
        // Read the position from the index, because a header does not contain its term. The index has the
        // correct term even for a backfilled block. The Raft snapshot provided that block's position, and
        // backfilling does not overwrite it.
        if let Some(place) = place(backend, record.hash)? {
            places.insert(height, place);
        }
    }
    Ok(places.into_values().filter(|place| in_window(tip.height, place.height)).collect())
}
