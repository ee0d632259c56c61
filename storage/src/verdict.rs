//! The rules that accept or refuse a committed log entry. The outcome is the entry's *verdict*.
//!
//! A block entry is a compare-and-set on the tip: the block is accepted only if its parent is the current tip
//! (P1, hazard E1). Every rule is a pure function of the preceding log and does not use the disk, the clock
//! or the engine (P5). An entry at a given log index therefore always gets the same verdict on every member.

use baton_messages::chain::{Block, Header};
use baton_messages::command::{
    BlockEntry, DaProgress, ForcedPosition, HeaderSignature, Lane, Refusal, Submitted, Verdict,
};
use baton_messages::genesis::Genesis;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{Hash, Height, Term, Tip};

/// Size of the verdict window in blocks. The window consists of the most recent blocks, including the tip.
///
/// Inside the window, a repeated block is recognised as already committed, and a signature's header hash is
/// checked. Snapshots include the positions (height, hash, time, term) of these blocks, so every member knows
/// them. Blocks that a restore lacked at its takeover count as below the window.
pub const WINDOW: u64 = 256;

/// Exclusive upper bound of block timestamps. ev-node reads them as signed 64-bit integers, so larger values
/// would be negative.
const TIMESTAMP_LIMIT: u64 = 1 << 63;

/// The outcome of applying a block entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The block extends the chain and becomes the tip.
    Commit(Tip),
    /// The same block is already committed at this position.
    Standing(Tip),
    /// The block is refused and the chain is unchanged.
    Refuse(Refusal),
}

/// Returns `true` if `height` is inside the verdict window that ends at `tip`.
#[must_use]
pub(crate) const fn in_window(tip: Height, height: Height) -> bool {
    height.0 <= tip.0 && tip.0 - height.0 < WINDOW
}

/// Decides whether a block entry extends the chain.
///
/// `log_term` is the term of the log entry. `existing` is the position of a committed block with the same
/// hash, if the verdict window contains one.
#[must_use]
pub fn block(
    genesis: &Genesis,
    tip: &Tip,
    existing: Option<Tip>,
    log_term: Term,
    entry: &BlockEntry,
) -> Decision {
    decide(genesis, tip, existing, log_term, entry, TimeRule::Increasing)
}

/// Refuses a new block that moves the forced-inclusion position backwards. Other decisions pass through
/// unchanged.
///
/// The position marks how far the chain contains the forced transactions on DA. Moving it backwards would
/// include some of them twice (hazard E7).
#[must_use]
pub fn forced(decision: Decision, before: ForcedPosition, after: ForcedPosition) -> Decision {
    match decision {
        Decision::Commit(_) if after < before => Decision::Refuse(Refusal::OutOfOrder),
        decision => decision,
    }
}

/// Like [`block`], but for a block that a full node receives. The block may have the same timestamp as its
/// parent, because ev-node allows that.
#[must_use]
pub(crate) fn followed(
    genesis: &Genesis,
    tip: &Tip,
    existing: Option<Tip>,
    log_term: Term,
    entry: &BlockEntry,
) -> Decision {
    decide(genesis, tip, existing, log_term, entry, TimeRule::NonDecreasing)
}

/// Like [`followed`], but checks only the header. Used by light nodes.
#[must_use]
pub(crate) fn followed_header(genesis: &Genesis, tip: &Tip, header: &Header, hash: Hash) -> Decision {
    match refusal_of_header(genesis, tip, header, TimeRule::NonDecreasing) {
        None => Decision::Commit(Tip { height: header.height, hash, time: header.time, term: Term(0) }),
        Some(refusal) => Decision::Refuse(refusal),
    }
}

/// The rule for a block's timestamp relative to its parent's.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TimeRule {
    Increasing,
    NonDecreasing,
}

fn decide(
    genesis: &Genesis,
    tip: &Tip,
    existing: Option<Tip>,
    log_term: Term,
    entry: &BlockEntry,
    rule: TimeRule,
) -> Decision {
    match refusal(genesis, tip, log_term, entry, rule) {
        None => Decision::Commit(Tip {
            height: entry.block.height(),
            hash: entry.block.hash(),
            time: entry.block.header().time,
            term: log_term,
        }),
        Some(refusal) => existing.map_or(Decision::Refuse(refusal), Decision::Standing),
    }
}

fn refusal(
    genesis: &Genesis,
    tip: &Tip,
    log_term: Term,
    entry: &BlockEntry,
    rule: TimeRule,
) -> Option<Refusal> {
    if entry.term != log_term {
        return Some(Refusal::Term);
    }
    let of_header = refusal_of_header(genesis, tip, entry.block.header(), rule);
    of_header.or_else(|| (!agrees_with_itself(&entry.block)).then_some(Refusal::Data))
}

fn refusal_of_header(genesis: &Genesis, tip: &Tip, header: &Header, rule: TimeRule) -> Option<Refusal> {
    let first = tip.height == Height(0);
    let next = if first { genesis.initial_height } else { tip.height.next() };
    let parent: &[u8] = if first { &[] } else { &tip.hash.0 };
    // A cluster member refuses a block with the same timestamp as its parent (hazard E8). Full and light
    // nodes accept it.
    let allow_equal_time = rule == TimeRule::NonDecreasing || planted(Mutation::EqualTime);
    let is_allowed_equal = allow_equal_time && header.time == tip.time;
    let time_is_valid =
        if first { header.time == genesis.start_time } else { is_allowed_equal || header.time > tip.time };
    if header.chain_id != genesis.chain_id {
        Some(Refusal::Chain)
    } else if header.height != next {
        Some(Refusal::Height)
    } else if header.last_header_hash != parent && !planted(Mutation::FreeParent) {
        Some(Refusal::Parent)
    } else if !time_is_valid || header.time.0 >= TIMESTAMP_LIMIT {
        Some(Refusal::Time)
    } else {
        None
    }
}

/// Returns `true` if a block's data and metadata match its header.
#[must_use]
pub fn agrees_with_itself(block: &Block) -> bool {
    let header = block.header();
    let metadata_agrees = block.data().metadata.as_ref().is_some_and(|metadata| {
        metadata.chain_id == header.chain_id
            && metadata.height == header.height
            && metadata.time == header.time
    });
    metadata_agrees && header.data_hash == block.commitment().0[..]
}

/// Returns `true` if a block's data matches the `last_data_hash` in the next block, `above`.
///
/// The block's own header is not enough to verify its data. A header does not commit to all of the metadata,
/// so two different bodies can match one header. Only one of them was committed, and the DA blobs must
/// contain exactly those bytes (P7).
///
/// The check is skipped in two cases:
///
/// - `above` has no `last_data_hash`.
/// - The block is empty. The data of an empty block is never posted to DA, so ev-node's full nodes construct
///   it themselves. Their version can differ from the committed one.
///
/// No verdict depends on this function.
#[must_use]
pub fn agrees_with_above(block: &Block, above: &Block) -> bool {
    let metadata = above.data().metadata.as_ref();
    let named = metadata.map(|metadata| &metadata.last_data_hash).filter(|named| !named.is_empty());
    block.txs().is_empty() || named.is_none_or(|named| block.data().hash().0[..] == named[..])
}

/// Decides whether to record a signature. Only the signature of a committed header is accepted.
///
/// `existing` is the position of the signed block, if the verdict window contains that block.
///
/// Below the window, some members may not know the header's hash. A signature for such a height therefore
/// always gets the verdict `Recorded`. Despite that verdict, the store discards the signature if it does not
/// match the stored header.
#[must_use]
pub fn signature(tip: &Tip, existing: Option<Tip>, signature: &HeaderSignature) -> Verdict {
    let committed = if in_window(tip.height, signature.height) {
        existing.is_some_and(|place| place.height == signature.height)
    } else {
        signature.height > Height(0) && signature.height < tip.height
    };
    if committed { Verdict::Recorded } else { Verdict::Refused(Refusal::OutOfOrder, *tip) }
}

/// Decides whether to record a range of blocks posted to DA. Returns the verdict, and the new progress if it
/// changed.
///
/// Headers and data are posted in separate lanes. The range must either be recorded already or start directly
/// after the last recorded height of its lane. A lane's first range must start at `first`, the chain's
/// initial height.
#[must_use]
pub fn submitted(
    tip: &Tip,
    da: &DaProgress,
    first: Height,
    range: &Submitted,
) -> (Verdict, Option<DaProgress>) {
    let refused = (Verdict::Refused(Refusal::OutOfOrder, *tip), None);
    let progress = match range.lane {
        Lane::Header => da.headers,
        Lane::Data => da.data,
    };
    if range.from > range.to || range.from == Height(0) || range.to > tip.height {
        return refused;
    }
    if range.to <= progress {
        return (Verdict::Recorded, None);
    }
    if range.from != progress.next().max(first) {
        return refused;
    }
    let mut next = DaProgress { da_height: da.da_height.max(range.da_height), ..*da };
    match range.lane {
        Lane::Header => next.headers = range.to,
        Lane::Data => next.data = range.to,
    }
    (Verdict::Recorded, Some(next))
}

/// Decides whether to record DA inclusion up to `height`. Returns the verdict, and the new progress if it
/// changed.
///
/// The included height never decreases. It can advance only as far as both headers and data have been
/// submitted.
#[must_use]
pub fn included(tip: &Tip, da: &DaProgress, height: Height) -> (Verdict, Option<DaProgress>) {
    if height <= da.included {
        (Verdict::Recorded, None)
    } else if height <= da.headers.min(da.data) {
        (Verdict::Recorded, Some(DaProgress { included: height, ..*da }))
    } else {
        (Verdict::Refused(Refusal::OutOfOrder, *tip), None)
    }
}
