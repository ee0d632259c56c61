//! Keeps blocks within what their key can sign for DA, until the data key takes over (hazard K4).

use std::collections::BTreeMap;

use baton_messages::forced::Forced;
use baton_messages::types::{Height, Tx};
use bytes::Bytes;

/// Upper bound on the bytes of a block's data beside its transactions and the chain id.
const METADATA_BYTES: usize = 80;

/// For the address of each limited key: its longest message, and the height from which the data key signs data.
#[derive(Clone, Debug, Default)]
pub struct KeyLimits(pub BTreeMap<Bytes, (usize, Height)>);

impl KeyLimits {
    /// Returns the room for encoded transactions in the block of `proposer` at `height`.
    pub(super) fn room(&self, proposer: &Bytes, height: Height, chain_id: &str) -> usize {
        let limit = self.0.get(proposer).filter(|(_, until)| height < *until);
        limit.map_or(usize::MAX, |(bytes, _)| bytes.saturating_sub(METADATA_BYTES + chain_id.len()))
    }
}

/// Returns how many leading transactions fit into `room`. The others wait.
pub(super) fn fitting<'a>(txs: impl Iterator<Item = &'a Tx>, room: usize) -> usize {
    txs.scan(room, |room, tx| room.checked_sub(tx.encoded_len()).map(|left| *room = left)).count()
}

/// Leaves only the forced transactions that fit into `room`.
pub(super) fn shorten(forced: &mut Forced, room: usize) {
    let count = fitting(forced.txs.iter().map(|forced| &forced.tx), room);
    forced.end = forced.after(count);
    forced.txs.truncate(count);
}
