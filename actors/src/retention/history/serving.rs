//! Reads this node's history for another node.

use baton_messages::cluster::FetchedBlock;
use baton_messages::history::{HistoryItem, Parts, ReadHistory};
use baton_messages::snapshot::MAX_SNAPSHOT_ANSWER;
use baton_messages::types::Height;

use super::plan::{MAX_BLOCKS, MAX_BYTES, MAX_TXS};
use super::round::{Error, Local};
use crate::support::history_pieces::Pieces;

/// Maximum size of a reply, in bytes. A block that is larger with its record is served in pieces.
const MAX_REPLY_BYTES: usize = MAX_SNAPSHOT_ANSWER - (64 << 10);

/// Reads one batch. Unverified records are left out, because the receiver would penalise this node for them.
pub(super) fn read(local: &Local, wanted: ReadHistory) -> Result<Vec<HistoryItem>, Error> {
    let lowest = wanted.down_to.max(local.engine.range()?.first);
    let mut items = vec![];
    let mut bytes = 0;
    let mut txs = 0;
    for height in (lowest.0..=wanted.from.0).rev().take(MAX_BLOCKS).map(Height) {
        let Some(item) = item(local, height, wanted.parts)? else { break };
        bytes += item.weight();
        txs += item.block.as_ref().map_or(0, |fetched| fetched.block.txs().len());
        if bytes > MAX_REPLY_BYTES {
            break;
        }
        items.push(item);
        if bytes >= MAX_BYTES || txs >= MAX_TXS {
            break;
        }
    }
    Ok(items)
}

/// Reads the first wanted item, if it is verified and too large for a batch.
pub(super) fn read_large(local: &Local, wanted: ReadHistory) -> Result<Option<Pieces>, Error> {
    if wanted.from < local.engine.range()?.first {
        return Ok(None);
    }
    let item = item(local, wanted.from, wanted.parts)?;
    Ok(item.filter(|item| item.weight() > MAX_REPLY_BYTES).as_ref().map(Pieces::of))
}

fn item(local: &Local, height: Height, parts: Parts) -> Result<Option<HistoryItem>, Error> {
    let Local { engine, reader, .. } = local;
    let Some(record) = engine.record(height)? else { return Ok(None) };
    if parts == Parts::Records {
        return Ok(Some(HistoryItem { record, block: None }));
    }
    let Some(block) = reader.block(height)? else { return Ok(None) };
    let signature = reader.signature(height)?;
    let da = reader.da_heights(height)?;
    Ok(Some(HistoryItem { record, block: Some(FetchedBlock { block, signature, da }) }))
}
