//! The DA network that holds the chain: the log's record, and this node's copy (ADR 66).

use std::path::Path;

use baton_messages::codec::encode;
use baton_messages::command::{ForcedPosition, Lane};
use baton_messages::da_move::without;
use baton_messages::da_network::is_far_below;
use baton_messages::epoch::Epochs;
use baton_messages::forced_network::ForcedNetwork;
use baton_messages::types::{DaHeight, Height};

use crate::backend::{Batch, Family, StoreError};
use crate::follow;
use crate::jobs::Kind;
use crate::reader::Reader;
use crate::records::{decode, meta};
use crate::rocks::Rocks;
use crate::store::Store;

impl Reader {
    /// Returns the network that the log records.
    #[must_use]
    pub fn logged_da_network(&self) -> Option<String> {
        self.facts().da_network.clone()
    }

    /// Returns the log's network, or else this node's copy, which full nodes and restored backups have too.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the copy is damaged.
    pub fn da_network(&self) -> Result<Option<String>, StoreError> {
        self.logged_da_network().map_or_else(|| self.network_at(meta::DA_NETWORK), |id| Ok(Some(id)))
    }

    /// Returns the network to which an operator has allowed the chain to move.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the record is damaged.
    pub fn da_destination(&self) -> Result<Option<String>, StoreError> {
        self.network_at(meta::DA_DESTINATION)
    }

    /// Returns the lowest DA height that can have a blob of the chain. The genesis' applies only to the first network.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the record is damaged.
    pub fn first_da_height(&self) -> Result<DaHeight, StoreError> {
        let start = self.genesis().da_start_height;
        let has_moved = self.moved_after()?.is_some() || is_far_below(self.last_da_height()?, start);
        Ok(if has_moved { DaHeight(0) } else { start })
    }

    /// Returns the DA height that the chain is known to have reached on its present network, or zero.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or a record is damaged.
    pub fn last_da_height(&self) -> Result<DaHeight, StoreError> {
        let progress = self.da_progress();
        // Lost blocks are posted again from the lowest one.
        let lost = self.da_notes(Lane::Header).lost.into_iter().find(|(_, to)| *to >= progress.headers);
        let last_posted = lost.map_or(progress.headers, |(from, _)| from.previous());
        let place = self.present_header_place(last_posted)?.unwrap_or_default();
        if self.moved_after()?.is_some() {
            return Ok(place);
        }
        // The recorded maximum covers all networks, and a stored move may have no record.
        Ok(if lost.is_none() && is_far_below(place, progress.da_height) { place } else { progress.da_height })
    }

    /// Returns the DA height at which the chain has arrived on the network to which it has moved. Without the log's
    /// record, that is the DA height of the first header that this node knows there.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or a record is damaged.
    pub fn da_arrival(&self) -> Result<Option<DaHeight>, StoreError> {
        let Some(last) = self.moved_after()? else { return Ok(None) };
        let recorded = self.da_move().filter(|record| record.to.network == self.logged_da_network());
        if let Some(arrival) = recorded.and_then(|record| record.network_arrival) {
            return Ok(Some(arrival));
        }
        let kept = [(last.next().max(self.first_header()), Height(u64::MAX))];
        match without(&kept, &self.da_notes(Lane::Header).lost).first() {
            Some((first, _)) => self.present_header_place(*first),
            None => Ok(None),
        }
    }

    /// Returns the network from which forced transactions are read after the position `logged`.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or a record is damaged.
    pub fn forced_network(&self, logged: ForcedPosition) -> Result<ForcedNetwork, StoreError> {
        let network = ForcedNetwork::of(logged, Epochs::of(self.genesis()));
        if self.moved_after()?.is_none() && network.is_first() {
            return Ok(network);
        }
        Ok(self.da_network()?.map_or(network, |id| network.moved_to(&id)))
    }

    /// Returns the later DA height of a block's header and data. It is zero if they are on a former network.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or a record is damaged.
    pub fn present_place(&self, height: Height) -> Result<Option<DaHeight>, StoreError> {
        if self.moved_after()?.is_some_and(|last| height <= last) {
            return Ok(Some(DaHeight(0)));
        }
        Ok(self.da_heights(height)?.map(|(header, data)| header.max(data)))
    }

    /// Returns the DA height at which the present network has a block's header, if that is known.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or a record is damaged.
    pub fn present_header_place(&self, height: Height) -> Result<Option<DaHeight>, StoreError> {
        if self.is_lost(Lane::Header, height) || self.moved_after()?.is_some_and(|last| height <= last) {
            return Ok(None);
        }
        Ok(self.da_height(Lane::Header, height)?.filter(|place| place.0 > 0))
    }

    /// Returns the last block whose recorded DA heights are a former network's, or `None` if the chain has not moved.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the record is damaged.
    pub fn moved_after(&self) -> Result<Option<Height>, StoreError> {
        if let Some(bytes) = self.inner.report_err(self.inner.backend.get(Family::Meta, meta::DA_MOVED))? {
            return self.inner.report_err(decode("DA move", &bytes)).map(Some);
        }
        // A member that has joined after the move has only the log's record.
        if self.da_move().is_some_and(|record| record.network_arrival.is_some()) {
            return Ok(Some(Height(0)));
        }
        // A full node that was created after the move has found the chain below the genesis' DA height.
        let start = self.genesis().da_start_height;
        let is_found_below = is_far_below(self.da_progress().da_height, start)
            && self.follow().is_some_and(|record| record.cursor < start);
        Ok(is_found_below.then_some(Height(0)))
    }

    fn network_at(&self, key: &[u8]) -> Result<Option<String>, StoreError> {
        let bytes = self.inner.backend.get(Family::Meta, key);
        self.inner
            .report_err(bytes.and_then(|bytes| bytes.map(|bytes| decode("DA network", &bytes)).transpose()))
    }
}

impl Store {
    /// Reads this node's copy and the allowed destination, if possible, from a store that may be in use.
    #[must_use]
    pub fn peek_da_network(path: &Path) -> Option<(String, Option<String>)> {
        let peek = |key| decode("DA network", &Rocks::peek(path, Family::Meta, key).ok()??).ok();
        Rocks::exists(path).then(|| Some((peek(meta::DA_NETWORK)?, peek(meta::DA_DESTINATION))))?
    }

    /// Durably updates this node's copy. That completes a move to this network.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub async fn keep_da_network(&self, id: &str) -> Result<(), StoreError> {
        let (reader, mut batch) = (self.reader(), Batch::default());
        match reader.network_at(meta::DA_NETWORK)? {
            Some(kept) if kept == id => return Ok(()),
            Some(_) => {
                batch.delete(Family::Meta, meta::DA_SEARCHED);
                if reader.follow().is_none() {
                    // A member's log replaces the DA height of every block.
                    batch.put(Family::Meta, meta::DA_MOVED, encode(&Height(0)));
                }
            }
            None => {
                // The evidence of a move disappears when the network reaches the genesis' DA height.
                if let Some(last) = reader.moved_after()? {
                    batch.put(Family::Meta, meta::DA_MOVED, encode(&last));
                }
            }
        }
        if reader.da_destination()?.as_deref() == Some(id) {
            batch.delete(Family::Meta, meta::DA_DESTINATION);
        }
        batch.put(Family::Meta, meta::DA_NETWORK, encode(&id));
        self.inner.jobs.run(Kind::Other, batch, true).await
    }

    /// Durably allows the chain to move to this network, where a full node reads from the start. The store must not
    /// be in use concurrently.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub async fn allow_da_move(&self, id: &str) -> Result<(), StoreError> {
        let mut batch = Batch::default();
        batch.put(Family::Meta, meta::DA_DESTINATION, encode(&id));
        batch.delete(Family::Meta, meta::LAST_MOVED);
        self.read_da_anew(batch).await
    }

    /// Durably records that the chain had left its first network before this following node was created. Does nothing
    /// if the node knows of a move, or has found blocks on DA. The store must not be in use concurrently.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or a record is damaged.
    pub async fn note_former_da_network(&self) -> Result<(), StoreError> {
        let reader = self.reader();
        if reader.moved_after()?.is_some() || reader.da_progress().headers >= reader.initial_height() {
            return Ok(());
        }
        let mut batch = Batch::default();
        batch.put(Family::Meta, meta::DA_MOVED, encode(&Height(0)));
        self.read_da_anew(batch).await
    }

    /// Writes `batch`, and has a full node read DA from the start.
    async fn read_da_anew(&self, mut batch: Batch) -> Result<(), StoreError> {
        let mut record = self.reader().follow();
        if let Some(record) = &mut record {
            record.cursor = DaHeight(0);
            record.strict_from = record.strict_from.and(Some(DaHeight(0)));
            batch.put(Family::Meta, meta::DA_MOVED, encode(&self.reader().da_progress().headers));
            follow::put(&mut batch, record);
        }
        self.inner.jobs.run(Kind::Other, batch, true).await?;
        self.inner.chain.write().follow = record;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use uuid::Uuid;

    use super::*;
    use crate::memory::{Disk, options};

    #[test]
    fn the_encoding_of_the_da_network_is_stable() {
        assert_eq!(encode(&"mocha-4"), b"\x01\x07mocha-4");
        assert_eq!(
            [meta::DA_NETWORK, meta::DA_DESTINATION],
            ["da_network", "da_destination"].map(str::as_bytes)
        );
    }

    #[test]
    fn the_start_height_applies_only_to_the_first_network() {
        let store = Store::create_in_memory(&Disk::new(), options("moved"), Uuid::nil()).unwrap();
        for (network, first) in [("mocha-4", 1), ("mocha-5", 0)] {
            block_on(store.keep_da_network(network)).unwrap();
            assert_eq!(store.reader().first_da_height(), Ok(DaHeight(first)));
        }
        assert_eq!(store.inner.backend.get(Family::Meta, b"da_moved").unwrap().unwrap()[..], [1, 0]);
    }
}
