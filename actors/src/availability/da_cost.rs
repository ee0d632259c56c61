//! Computes the DA cost and the fees of recent blocks from the store.
//!
//! The log records the range of blocks in each submission. Every member therefore finds the same cost for a block,
//! whichever member posted it, and a restart needs no stored counter.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use baton_messages::chain::Block;
use baton_messages::command::Lane;
use baton_messages::types::{Height, Tx};
pub use baton_ports::da_cost::{DEFAULT_GAS_PRICE, Pricing, UTIA_PER_TIA};
use baton_storage::{Reader, StoreError};

const DAY: Duration = Duration::from_secs(86_400);
/// The granularity at which old blocks leave the window.
const BUCKET: Duration = Duration::from_secs(600);
/// Number of earlier blocks that a new meter reads.
const START_BLOCKS: u64 = 3_600;
/// Lag at which the meter skips to recent blocks.
const MAX_LAG_BLOCKS: u64 = 100_000;
/// Limits of one call of `advance`.
const MAX_BLOCKS_PER_PASS: u64 = 10_000;
const MAX_BYTES_PER_PASS: usize = 32 << 20;
/// Delay of a block beyond which time counts as an outage. Outages would make the running cost look lower.
const MAX_BLOCK_DELAY: Duration = Duration::from_secs(10);
/// Size of the two signatures, the signer and the framing in a header's blob.
const HEADER_OVERHEAD_BYTES: usize = 209;
/// Size of the signature, the signer, the metadata and the framing in a data blob, without the chain id.
const DATA_OVERHEAD_BYTES: usize = 195;

/// Returns the fees that the operator received for an executed block, in whole coins, or `None` if the engine lacks
/// the block's records.
pub type BlockFees = Arc<dyn Fn(&Block) -> Result<Option<f64>, StoreError> + Send + Sync>;

/// Cost and income, scaled from the measured window to one day.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Rates {
    /// The production time of the measured blocks: at most about one day.
    pub window: Duration,
    pub tia_per_day: f64,
    /// In whole coins of the chain. `None` if the engine reports no fees.
    pub fees_per_day: Option<f64>,
}

/// Totals of consecutive blocks.
#[derive(Clone, Copy, Debug, Default)]
struct Totals {
    time: Duration,
    utia: f64,
    fees: f64,
}

impl Totals {
    fn plus(self, other: &Self) -> Self {
        Self { time: self.time + other.time, utia: self.utia + other.utia, fees: self.fees + other.fees }
    }
}

/// A sliding window over the final blocks.
pub struct Meter {
    reader: Reader,
    pricing: Pricing,
    block_interval: Duration,
    fees: Option<BlockFees>,
    measured: Option<Height>,
    /// The first height of each lane's last counted submission.
    counted_submissions: BTreeMap<Lane, Height>,
    buckets: VecDeque<Totals>,
}

impl Meter {
    /// Creates a meter. `block_interval` is the longest regular time between two blocks.
    #[must_use]
    pub fn new(reader: Reader, pricing: Pricing, block_interval: Duration, fees: Option<BlockFees>) -> Self {
        let (counted_submissions, buckets) = Default::default();
        Self { reader, pricing, block_interval, fees, measured: None, counted_submissions, buckets }
    }

    /// Measures a limited number of further blocks that are included and not above `executed`. Blocks on disk reads.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read. The next call continues at the same block.
    pub fn advance(&mut self, executed: Height) -> Result<(), StoreError> {
        let last = self.reader.da_progress().included.min(executed).0;
        let recent = self.measured.filter(|measured| last.saturating_sub(measured.0) <= MAX_LAG_BLOCKS);
        let done = recent.map_or(last.saturating_sub(START_BLOCKS), |measured| measured.0);
        let mut bytes = 0;
        for height in (done + 1..=last.min(done + MAX_BLOCKS_PER_PASS)).map(Height) {
            if let Some(block) = self.reader.block(height)? {
                bytes += block.tx_bytes();
                if let Some(totals) = self.measure(&block)? {
                    self.add(totals);
                }
            }
            self.measured = Some(height);
            if bytes >= MAX_BYTES_PER_PASS {
                break;
            }
        }
        Ok(())
    }

    /// Returns the rates, or `None` until a block has been measured.
    #[must_use]
    pub fn rates(&self) -> Option<Rates> {
        let Totals { time, utia, fees } = self.totals();
        let days = time.div_duration_f64(DAY);
        let fees_per_day = self.fees.as_ref().map(|_| fees / days);
        (!time.is_zero()).then_some(Rates {
            window: time,
            tia_per_day: utia / UTIA_PER_TIA / days,
            fees_per_day,
        })
    }

    /// Returns `None` if a record is missing, as below a snapshot. Neither the block nor its time then counts.
    fn measure(&mut self, block: &Block) -> Result<Option<Totals>, StoreError> {
        let (header, height) = (block.header(), block.height());
        let Some(parent) = self.reader.header(height.previous())? else { return Ok(None) };
        let (mut blobs, mut fees) =
            (vec![(Lane::Header, header.encode().len() + HEADER_OVERHEAD_BYTES)], Some(0.0));
        if !block.txs().is_empty() {
            let txs: usize = block.txs().iter().map(Tx::encoded_len).sum();
            blobs.push((Lane::Data, txs + header.chain_id.len() + DATA_OVERHEAD_BYTES));
            fees = self.fees.as_ref().map_or(Ok(fees), |earned| earned(block))?;
        }
        let Some(fees) = fees else { return Ok(None) };
        let mut utia = 0.0;
        for (lane, bytes) in blobs {
            let Some(submission) = self.reader.range_begins(lane, height)? else { return Ok(None) };
            if self.counted_submissions.insert(lane, submission) != Some(submission) {
                utia += self.pricing.utia(self.pricing.submission_gas());
            }
            utia += self.pricing.utia(self.pricing.blob_gas(bytes));
        }
        let time = Duration::from_nanos(header.time.0.saturating_sub(parent.time.0));
        Ok(Some(Totals { time: time.min(self.block_interval.saturating_add(MAX_BLOCK_DELAY)), utia, fees }))
    }

    fn add(&mut self, block: Totals) {
        if let Some(bucket) = self.buckets.back_mut().filter(|bucket| bucket.time < BUCKET) {
            *bucket = bucket.plus(&block);
            return;
        }
        while self.totals().time >= DAY {
            self.buckets.pop_front();
        }
        self.buckets.push_back(block);
    }

    fn totals(&self) -> Totals {
        self.buckets.iter().fold(Totals::default(), Totals::plus)
    }
}

#[cfg(test)]
mod tests {
    use baton_storage::Completion;

    use super::*;
    use crate::test_chain::TestChain;

    #[test]
    fn blocks_leave_the_window_after_a_day() {
        let (chain, time) = (TestChain::new(Completion::Inline), Duration::from_secs(60));
        let mut meter = Meter::new(chain.store.reader(), Pricing::default(), time, None);
        assert_eq!(meter.rates(), None);
        for tia in [5.0, 1.0] {
            (0..1_440).for_each(|_| meter.add(Totals { time, utia: tia * UTIA_PER_TIA, fees: 0.0 }));
            assert_eq!(
                meter.rates(),
                Some(Rates { window: DAY, tia_per_day: tia * 1_440.0, fees_per_day: None })
            );
        }
    }
}
