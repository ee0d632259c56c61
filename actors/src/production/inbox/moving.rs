//! Follows the chain to another DA network. Inside the inbox, all DA heights are those of the present network.

use baton_messages::command::ForcedPosition;
use baton_messages::forced::Forced;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::DaHeight;
use baton_storage::StoreError;
use tracing::info;

use super::{BlockTimeEstimator, Inbox, Stream, owed};
use crate::production::forced_switch;

impl Inbox {
    /// Returns the log's position on the present network. After a move it is unknown until the first DA head.
    pub(super) fn logged(&self) -> Option<ForcedPosition> {
        self.network.read(self.reader.forced()).or(self.arrival)
    }

    /// Forgets everything about the former network, if the chain has moved.
    pub(super) fn follow_network(&mut self) -> Result<(), StoreError> {
        let network = self.reader.forced_network(self.reader.forced())?;
        self.restart.take_if(|restart| restart.before != network);
        let network = self.restart.map_or(network, |restart| restart.after);
        if network == self.network {
            return Ok(());
        }
        self.network = network;
        self.arrival = None;
        self.sample = None;
        self.skipped = None;
        self.head = None;
        self.switched_at = DaHeight(0);
        self.owed = owed::Owed::default();
        self.block_time_estimator = BlockTimeEstimator::default();
        self.stream = Stream::new(network.epochs, self.position(), self.config.max_tx_bytes);
        Ok(())
    }

    /// Chooses the first position on a new network, unless the log has one. The record of the move may lower it later.
    ///
    /// Full nodes demand the epochs after the one in which they find the chain there, so it must not be later.
    pub(super) fn arrive(&mut self, head: DaHeight) -> Result<(), StoreError> {
        if self.network.read(self.reader.forced()).is_some() {
            return Ok(());
        }
        let epochs = self.network.epochs;
        let first_posted = self.restart.map(|restart| restart.at).or(self.reader.da_arrival()?);
        if let Some(chosen) = self.arrival
            && first_posted.is_none_or(|at| at >= chosen.da_height)
        {
            return Ok(());
        }
        let mut from = first_posted.map_or(head, |arrival| arrival.min(head));
        if forced_switch::is_off(self.reader.forced()) {
            from = from.max(forced_switch::look_back(epochs, self.reader.last_da_height()?.min(head)));
        }
        let arrival = ForcedPosition { da_height: epochs.at(from).start, tx_index: 0 };
        if self.arrival.is_some_and(|chosen| chosen <= arrival) {
            return Ok(());
        }
        info!(from = arrival.da_height.0, "forced inclusion continues on the new DA network");
        self.arrival = Some(arrival);
        self.stream = Stream::new(epochs, arrival, self.config.max_tx_bytes);
        Ok(())
    }

    /// Converts positions to their form in the log.
    pub(super) fn stamp(&self, forced: &mut Forced) {
        let txs = if planted(Mutation::UnstampedForced) { &mut [] } else { &mut forced.txs[..] };
        let positions = txs.iter_mut().map(|tx| &mut tx.after);
        for position in positions.chain([&mut forced.from, &mut forced.end]) {
            *position = self.network.stamp(*position);
        }
    }

    /// Returns the DA height that the chain's submissions have reached. The store reports its own failures.
    pub(super) fn last_posted(&self) -> DaHeight {
        self.reader.last_da_height().unwrap_or_default()
    }
}
