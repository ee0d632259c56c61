//! Pure functions that assemble a block from its parent and a batch of transactions.

use std::collections::BTreeSet;
use std::time::Duration;

use baton_messages::chain::{Block, Data, Header, Metadata};
use baton_messages::engine::FilterStatus;
use baton_messages::forced::Forced;
use baton_messages::genesis::Genesis;
use baton_messages::types::{Hash, StateRoot, Timestamp, Tx};
use bytes::Bytes;

/// Returns the timestamp of the next block. No other code decides block times (hazard E8).
///
/// The first block has the genesis time. Later blocks use the clock, but are always later than their parent.
#[must_use]
pub fn time_after(genesis: &Genesis, parent: Option<&Block>, now: Timestamp) -> Timestamp {
    parent.map_or(genesis.start_time, |parent| now.max(parent.header().time.next()))
}

const SECOND: u64 = 1_000_000_000;

/// Returns the start of the second that follows `time`.
#[must_use]
pub const fn next_second(time: Timestamp) -> Timestamp {
    Timestamp((time.0 / SECOND + 1).saturating_mul(SECOND))
}

/// Returns how long to wait until the clock is in a later second than the parent's timestamp.
///
/// Returns zero instead of a wait of more than two seconds. Such a wait means that the parent's timestamp
/// came from a skewed clock, and production must not be delayed by that skew.
#[must_use]
pub const fn until_later_second(parent: Timestamp, now: Timestamp) -> Duration {
    let wait = next_second(parent).0.saturating_sub(now.0);
    if wait > 2 * SECOND { Duration::ZERO } else { Duration::from_nanos(wait) }
}

/// Builds the block after `parent`, or the chain's first block if `parent` is `None`.
#[must_use]
pub fn next_block(
    genesis: &Genesis,
    parent: Option<&Block>,
    root: &StateRoot,
    proposer: &Bytes,
    now: Timestamp,
    txs: Vec<Tx>,
) -> Block {
    let height = parent.map_or(genesis.initial_height, |parent| parent.height().next());
    let time = time_after(genesis, parent, now);
    let last_data_hash = parent.map_or_else(Bytes::new, |parent| parent.data().hash().to_bytes());
    let metadata = Metadata { chain_id: genesis.chain_id.clone(), height, time, last_data_hash };
    let data = Data { metadata: Some(metadata), txs };
    let header = Header {
        height,
        time,
        last_header_hash: parent.map_or_else(Bytes::new, |parent| parent.hash().to_bytes()),
        app_hash: root.0.clone(),
        proposer_address: proposer.clone(),
        chain_id: genesis.chain_id.clone(),
        ..Header::default()
    };
    Block::committing(header, data)
}

/// A batch split according to the engine's verdicts.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Filtered {
    /// Transactions for the block, in order.
    pub take: Vec<Tx>,
    /// Queued transactions that cannot be executed yet.
    pub hold: Vec<Hash>,
    /// Queued transactions that can never be executed. Forced transactions are not listed.
    pub remove: Vec<Hash>,
    /// Number of forced transactions consumed, either included in the block or permanently rejected.
    pub forced: usize,
    /// Number of forced transactions permanently rejected.
    pub forced_out: usize,
}

/// Returns the forced transactions followed by the queued ones, omitting queued copies of forced
/// transactions.
#[must_use]
pub fn batch(forced: &Forced, queued: Vec<Tx>) -> Vec<Tx> {
    let forced: Vec<Tx> = forced.txs.iter().map(|forced| forced.tx.clone()).collect();
    let own: BTreeSet<Hash> = forced.iter().map(Tx::hash).collect();
    let queued = queued.into_iter().filter(|tx| own.is_empty() || !own.contains(&tx.hash()));
    forced.iter().cloned().chain(queued).collect()
}

/// Applies the engine's verdicts to `txs`, of which the first `forced` are forced transactions.
///
/// The verdict `Postpone` ends the batch, so that no later transaction overtakes the postponed one. The
/// verdict `Hold` skips a queued transaction without ending the batch. The verdict `Later` on a forced
/// transaction leaves all following forced ones too, but lets queued ones use the rest of the block.
#[must_use]
pub fn filtered(txs: Vec<Tx>, statuses: &[FilterStatus], forced: usize) -> Filtered {
    let (mut result, mut take) = (Filtered::default(), Vec::with_capacity(txs.len()));
    let later = statuses.iter().take(forced).position(|status| *status == FilterStatus::Later);
    let left = later.unwrap_or(forced)..forced;
    for (index, (tx, status)) in txs.into_iter().zip(statuses).enumerate() {
        if left.contains(&index) {
            continue;
        }
        let is_forced = index < forced;
        match status {
            FilterStatus::Ok => take.push((index, tx)),
            FilterStatus::At(place) if !is_forced => take.push((forced.max(*place as usize), tx)),
            // Forced transactions are never reordered.
            FilterStatus::At(_) => take.push((index, tx)),
            FilterStatus::Remove if is_forced => result.forced_out += 1,
            FilterStatus::Remove => result.remove.push(tx.hash()),
            FilterStatus::Hold if !is_forced => result.hold.push(tx.hash()),
            FilterStatus::Later => {}
            FilterStatus::Postpone | FilterStatus::Hold => break,
        }
        result.forced += usize::from(is_forced);
    }
    take.sort_by_key(|(place, _)| *place);
    result.take = take.into_iter().map(|(_, tx)| tx).collect();
    result
}

#[cfg(test)]
mod tests {
    use baton_messages::command::ForcedPosition;
    use baton_messages::forced::ForcedTx;
    use baton_messages::types::{DaHeight, Height};

    use super::*;

    fn genesis() -> Genesis {
        Genesis {
            chain_id: "test".to_owned(),
            start_time: Timestamp(1_000),
            initial_height: Height(1),
            proposer_address: Bytes::from_static(b"proposer"),
            da_start_height: DaHeight(0),
            da_epoch_forced_inclusion: 50,
        }
    }

    fn block(parent: Option<&Block>, now: u64) -> Block {
        let root = StateRoot(Bytes::from_static(b"root"));
        next_block(&genesis(), parent, &root, &Bytes::from_static(b"proposer"), Timestamp(now), vec![])
    }

    #[test]
    fn the_first_block_bears_the_genesis_time_and_no_parent() {
        let first = block(None, 77);
        assert_eq!(first.header().time, Timestamp(1_000));
        assert_eq!(first.height(), Height(1));
        assert!(first.header().last_header_hash.is_empty());
    }

    #[test]
    fn time_rises_strictly_even_when_the_clock_does_not() {
        let first = block(None, 0);
        let second = block(Some(&first), 5);
        assert_eq!(second.header().time, Timestamp(1_001));
        assert_eq!(second.header().last_header_hash, first.hash().to_bytes());
        let third = block(Some(&second), 9_000);
        assert_eq!(third.header().time, Timestamp(9_000));
    }

    #[test]
    fn a_block_waits_for_a_later_second_than_its_parent() {
        let wait = |parent, now| until_later_second(Timestamp(parent), Timestamp(now)).as_nanos();
        assert_eq!(next_second(Timestamp(5 * SECOND)), Timestamp(6 * SECOND));
        assert_eq!(wait(5 * SECOND + 1, 5 * SECOND + 2), u128::from(SECOND - 2));
        assert_eq!(wait(5 * SECOND + 1, 6 * SECOND), 0);
        assert_eq!(
            wait(6 * SECOND, 5 * SECOND + 500),
            u128::from(2 * SECOND - 500),
            "a leader's before this one"
        );
        assert_eq!(wait(60 * SECOND, 5 * SECOND), 0, "another clock made it");
    }

    #[test]
    fn nothing_overtakes_a_postponed_transaction() {
        let tx = |byte: u8| Tx(Bytes::copy_from_slice(&[byte]));
        let statuses = [FilterStatus::Ok, FilterStatus::Remove, FilterStatus::Postpone, FilterStatus::Ok];
        let result = filtered(vec![tx(1), tx(2), tx(3), tx(4)], &statuses, 0);
        let expected = Filtered { take: vec![tx(1)], remove: vec![tx(2).hash()], ..Filtered::default() };
        assert_eq!(result, expected);
        let forced = filtered(vec![tx(1), tx(2), tx(3), tx(4)], &statuses, 3);
        let expected = Filtered { take: vec![tx(1)], forced: 2, forced_out: 1, ..Filtered::default() };
        assert_eq!(forced, expected, "the position stays before the postponed one");
    }

    #[test]
    fn held_txs_are_skipped_and_the_engine_may_reorder_the_rest() {
        let tx = |byte: u8| Tx(Bytes::copy_from_slice(&[byte]));
        let statuses = [FilterStatus::Ok, FilterStatus::Hold, FilterStatus::At(3), FilterStatus::At(2)];
        let result = filtered(vec![tx(1), tx(2), tx(3), tx(4)], &statuses, 1);
        let (take, hold) = (vec![tx(1), tx(4), tx(3)], vec![tx(2).hash()]);
        let expected = Filtered { take, hold, forced: 1, ..Filtered::default() };
        assert_eq!(result, expected);
    }

    #[test]
    fn queued_txs_fill_the_room_that_forced_ones_cannot_use() {
        let tx = |byte: u8| Tx(Bytes::copy_from_slice(&[byte]));
        let statuses = [FilterStatus::Ok, FilterStatus::Later, FilterStatus::Ok, FilterStatus::At(3)];
        let result = filtered(vec![tx(1), tx(2), tx(3), tx(4)], &statuses, 3);
        assert_eq!(result, Filtered { take: vec![tx(1), tx(4)], forced: 1, ..Filtered::default() });
    }

    #[test]
    fn forced_transactions_come_first_and_are_in_the_block_once() {
        let tx = |byte: u8| Tx(Bytes::copy_from_slice(&[byte]));
        let shown = |byte| ForcedTx { tx: tx(byte), after: ForcedPosition::default() };
        let forced = Forced { txs: vec![shown(1), shown(2), shown(1)], ..Forced::default() };
        assert_eq!(batch(&forced, vec![tx(3), tx(2), tx(4)]), [1, 2, 1, 3, 4].map(tx));
        assert_eq!(batch(&Forced::default(), vec![tx(3), tx(3)]), [3, 3].map(tx));
    }
}
