//! Rules for more forced transactions than one block takes. They apply to engines that meter gas.
//!
//! Full nodes demand only an epoch's *owed* transactions: those among its first [`OWED_BYTES`] that the engine's filter
//! admits to one block. The others are its *surplus*. For a quarter of an epoch, the backlog and the queue get every
//! other block. After that, the surplus is *shed*, so that it cannot delay owed transactions beyond their deadline.

use std::time::Duration;

use baton_messages::command::ForcedPosition;
use baton_messages::engine::FilterStatus;
use baton_messages::forced::{Forced, ForcedTx, OWED_BYTES};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::DaHeight;
use tokio::time::Instant;

/// A run of blocks that forced transactions have crowded.
#[derive(Clone, Copy, Debug)]
pub(super) struct ForcedBacklog {
    /// The time and the DA height from which the surplus is shed. The earlier one counts.
    shed_from: (Instant, DaHeight),
    /// Whether the last block belonged to the queue.
    has_yielded: bool,
    /// The start of the last epoch from which blocks have consumed transactions, and a lower bound of their bytes.
    consumed: (DaHeight, usize),
    /// The position after the leading owed transactions of the epoch that is being shed.
    spared: Option<ForcedPosition>,
}

impl ForcedBacklog {
    /// Begins a backlog. `epoch` is a number of DA blocks.
    pub(super) fn new(began: Instant, da_height: DaHeight, epoch: u64, da_block_time: Duration) -> Self {
        let quarter = u16::try_from(epoch / 4).unwrap_or(u16::MAX);
        let last = DaHeight(da_height.0.saturating_add(quarter.into()));
        let shed_from = (began + da_block_time * quarter.into(), last);
        Self { shed_from, has_yielded: false, consumed: (DaHeight(0), 0), spared: None }
    }

    pub(super) fn should_shed(&self, da_height: DaHeight) -> bool {
        (Instant::now() >= self.shed_from.0 || da_height >= self.shed_from.1)
            && !planted(Mutation::NoShedding)
    }

    /// Returns the backlog after a block of the queue, if the next block is the queue's.
    pub(super) fn yield_to_queue(self) -> Option<Self> {
        (!self.has_yielded && !planted(Mutation::NoTurns)).then_some(Self { has_yielded: true, ..self })
    }

    /// Returns the backlog after a block that has consumed these well-formed transactions. ev-node's full nodes do not
    /// count the bytes of others.
    pub(super) fn after<'a>(mut self, consumed: impl IntoIterator<Item = &'a ForcedTx>) -> Self {
        for ForcedTx { tx, after } in consumed.into_iter().filter(|forced| forced.tx.0.len() <= OWED_BYTES) {
            let before = if self.consumed.0 == after.da_height { self.consumed.1 } else { 0 };
            self.consumed = (after.da_height, before.saturating_add(tx.0.len()));
        }
        Self { has_yielded: false, ..self }
    }

    /// Returns whether shedding waits, because a block that consumes `consumed` of an epoch's transactions leaves
    /// leading owed ones. They need several blocks if the gas limit is below the filter's.
    pub(super) fn defers_shedding(
        &mut self,
        epoch: &[ForcedTx],
        owed: &[FilterStatus],
        consumed: usize,
    ) -> bool {
        let Some(next) = epoch.get(consumed).map(|forced| forced.after) else { return false };
        if self.spared.is_none_or(|spared| spared.da_height != next.da_height) {
            let leading = epoch.iter().zip(owed).take_while(|(_, status)| **status != FilterStatus::Postpone);
            self.spared = leading.last().map(|(forced, _)| forced.after);
        }
        consumed > 0 && Some(next) <= self.spared
    }

    /// Removes the transactions that lie beyond their epoch's owed bytes. Returns their number.
    pub(super) fn shed_by_bytes(&self, forced: &mut Forced) -> usize {
        let (epoch, bytes) = self.consumed;
        let is_beyond = |forced: &&ForcedTx| forced.after.da_height == epoch && bytes >= OWED_BYTES;
        let count = forced.txs.iter().take_while(is_beyond).count();
        if count > 0 {
            forced.from = forced.after(count);
            forced.txs.drain(..count);
        }
        count
    }
}

/// Returns the number of leading transactions that fit into `max_bytes`. The first one always does.
pub(super) fn fitting(txs: &[ForcedTx], max_bytes: usize) -> usize {
    let mut bytes = 0;
    let beyond = txs.iter().position(|forced| {
        bytes += forced.tx.encoded_len();
        bytes > max_bytes
    });
    beyond.map_or(txs.len(), |index| index.max(1))
}

/// Returns the leading transactions that are of one epoch.
pub(super) fn first_epoch(txs: &[ForcedTx]) -> &[ForcedTx] {
    txs.chunk_by(|a, b| a.after.da_height == b.after.da_height).next().unwrap_or_default()
}

/// Returns the number of forced transactions that a block with these statuses consumes.
pub(super) fn consumed(statuses: &[FilterStatus], forced: usize) -> usize {
    use FilterStatus::{At, Ok, Remove};
    statuses.iter().take(forced).take_while(|status| matches!(status, Ok | At(_) | Remove)).count()
}

/// Changes a block's statuses so that it consumes the whole first epoch. `owed` is the filter's result for that epoch.
///
/// The filter lacks the transactions that earlier blocks have consumed, so it can only admit more than is owed.
pub(super) fn shed(statuses: &mut [FilterStatus], forced: usize, owed: &[FilterStatus]) {
    use FilterStatus::{Later, Ok, Remove};
    let left = consumed(statuses, forced)..owed.len();
    // The queued transactions were chosen for a block without any of those that were left.
    let keeps_queued = statuses[left.start] == Later && !owed[left.clone()].contains(&Ok);
    let end = if keeps_queued { forced } else { statuses.len() };
    statuses[left.end..end].fill(Later);
    for index in left {
        statuses[index] = if owed[index] == Ok { Ok } else { Remove };
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::engine::FilterStatus::{At, Later, Ok, Postpone, Remove};
    use baton_messages::types::Tx;

    use super::*;

    #[test]
    fn shedding_keeps_what_is_owed_and_later_epochs() {
        // Three forced transactions of one epoch, one of the next, and a queued one.
        for (mut statuses, owed, expected) in [
            ([Ok, Later, Later, Later, At(4)], [Ok, Postpone, Postpone], [Ok, Remove, Remove, Later, At(4)]),
            ([Ok, Ok, Later, Later, At(4)], [Ok, Postpone, Postpone], [Ok, Ok, Remove, Later, At(4)]),
            ([Ok, Later, Later, Later, At(4)], [Ok, Postpone, Ok], [Ok, Remove, Ok, Later, Later]),
            ([Ok, Postpone, Remove, Ok, Ok], [Ok, Postpone, Remove], [Ok, Remove, Remove, Later, Later]),
        ] {
            shed(&mut statuses, 4, &owed);
            assert_eq!(statuses, expected);
        }
    }

    #[test]
    fn owed_transactions_get_their_blocks_before_the_surplus_is_shed() {
        let at = |tx_index| ForcedPosition { da_height: DaHeight(10), tx_index };
        let txs = [1, 2, 3, 4].map(|index| ForcedTx { tx: Tx(vec![0; 8].into()), after: at(index) });
        let mut backlog = ForcedBacklog::new(Instant::now(), DaHeight(0), 10, Duration::ZERO);
        assert!(backlog.defers_shedding(&txs, &[Ok, Ok, Postpone, Postpone], 1));
        assert!(!backlog.defers_shedding(&txs[1..], &[Ok, Ok, Postpone], 1), "the third was never owed");
        assert_eq!([0, 19, 20, 99].map(|bytes| fitting(&txs, bytes)), [1, 1, 2, 4]);
    }

    #[test]
    fn bytes_are_owed_anew_in_each_epoch() {
        let at = |epoch, tx_index| ForcedPosition { da_height: DaHeight(epoch), tx_index };
        let tx = |after, bytes| ForcedTx { tx: Tx(vec![0; bytes].into()), after };
        let txs = vec![tx(at(10, 4), 1), tx(at(20, 1), 1)];
        let mut forced = Forced { from: at(10, 3), txs, end: at(30, 0), behind: None };
        let backlog = ForcedBacklog::new(Instant::now(), DaHeight(0), 10, Duration::ZERO);
        let backlog =
            backlog.after(&[tx(at(0, 1), 9), tx(at(10, 1), OWED_BYTES + 1), tx(at(10, 2), OWED_BYTES - 1)]);
        assert_eq!(backlog.shed_by_bytes(&mut forced), 0);
        assert_eq!(backlog.after(&[tx(at(10, 3), 1)]).shed_by_bytes(&mut forced), 1);
        assert_eq!([forced.after(0), forced.after(1)], [at(10, 4), at(30, 0)]);
    }
}
