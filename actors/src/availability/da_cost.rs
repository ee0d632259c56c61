//! Computes the DA cost and the fees of recent blocks from the store.
//!
//! [`Meter::advance`] measures each final block and adds it to a sliding window of one day. [`Meter::rates`] scales
//! the totals of that window to daily rates.
//!
//! The log records the DA height of each block. Every member therefore finds the same cost for a block,
//! whichever member posted it, and a restart needs no stored counter. A leader that signs its own transactions also
//! logs its last fee, which then replaces the configured price.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use baton_messages::chain::Block;
use baton_messages::command::Lane;
use baton_messages::types::{DaHeight, Height, Tx};
use baton_ports::da_cost::{Pricing, UTIA_PER_TIA};
use baton_storage::{Reader, StoreError};

const DAY: Duration = Duration::from_secs(86_400);
/// The granularity at which old blocks leave the window.
const BUCKET_DURATION: Duration = Duration::from_secs(600);
/// Number of earlier blocks that a new meter reads.
const START_BLOCKS: u64 = 3_600;
/// Lag at which the meter skips to recent blocks.
const MAX_LAG_BLOCKS: u64 = 100_000;
/// Limits of one call of `advance`.
const MAX_BLOCKS_PER_PASS: u64 = 10_000;
const MAX_BYTES_PER_PASS: usize = 32 << 20;
/// Delay of a block beyond which time counts as an outage. Outages would make the running cost look lower.
const MAX_BLOCK_DELAY: Duration = Duration::from_secs(10);
/// Limits of one submission: no setting gives it more blobs, and Celestia takes no more bytes.
const MAX_SUBMISSION_BLOBS: u64 = 4_096;
const MAX_SUBMISSION_BYTES: usize = 8 << 20;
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
    /// Production time, without outages.
    time: Duration,
    /// DA cost.
    utia: f64,
    /// Income, in whole coins of the chain.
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
    /// The price that was really paid for the last measured header, if the log has it.
    paid_gas_price: Option<f64>,
    block_interval: Duration,
    fees: Option<BlockFees>,
    /// The last block that `advance` has processed.
    measured_to: Option<Height>,
    /// The DA height of each lane's last counted submission.
    counted_submissions: BTreeMap<Lane, DaHeight>,
    /// The window, oldest bucket first.
    buckets: VecDeque<Totals>,
}

impl Meter {
    /// Creates a meter. `block_interval` is the longest regular time between two blocks.
    #[must_use]
    pub fn new(reader: Reader, pricing: Pricing, block_interval: Duration, fees: Option<BlockFees>) -> Self {
        Self {
            reader,
            pricing,
            block_interval,
            fees,
            paid_gas_price: None,
            measured_to: None,
            counted_submissions: BTreeMap::new(),
            buckets: VecDeque::new(),
        }
    }

    /// Measures a limited number of further blocks that are included and not above `executed`. Blocks on disk reads.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read. The next call continues at the same block.
    pub fn advance(&mut self, executed: Height) -> Result<(), StoreError> {
        let final_height = self.reader.da_progress().included.min(executed).0;
        let measured_to = match self.measured_to {
            Some(Height(height)) if final_height.saturating_sub(height) <= MAX_LAG_BLOCKS => height,
            // A new or lagging meter skips to recent blocks.
            Some(_) | None => final_height.saturating_sub(START_BLOCKS),
        };
        let last = final_height.min(measured_to + MAX_BLOCKS_PER_PASS);
        let mut bytes = 0;
        for height in (measured_to + 1..=last).map(Height) {
            if let Some(block) = self.reader.block(height)? {
                bytes += block.tx_bytes();
                if let Some(totals) = self.measure(&block)? {
                    self.add(totals);
                }
            }
            self.measured_to = Some(height);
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
        if time.is_zero() {
            return None;
        }
        let days = time.div_duration_f64(DAY);
        Some(Rates {
            window: time,
            tia_per_day: utia / UTIA_PER_TIA / days,
            fees_per_day: if self.fees.is_some() { Some(fees / days) } else { None },
        })
    }

    /// Returns the price in utia per gas that the leader has really paid, or `None` if the configured one is used.
    #[must_use]
    pub const fn paid_gas_price(&self) -> Option<f64> {
        self.paid_gas_price
    }

    /// Returns the price of a lane's last logged fee, unless the submission was made after the last record.
    fn logged_gas_price(&self, lane: Lane, submission: DaHeight) -> Option<f64> {
        let facts = self.reader.facts();
        let price = |lane| {
            let fee = facts.deadlines.get(lane).filter(|record| submission <= record.until)?.last_fee?;
            Some(fee.utia as f64 / fee.gas.max(1) as f64)
        };
        // The first data of a chain has no earlier fee in its own lane.
        price(lane).or_else(|| price(Lane::Header))
    }

    /// Returns the production time, the DA cost and the fees of one block.
    ///
    /// Returns `None` if a record is missing, as below a snapshot. The block is then left out of the window.
    fn measure(&mut self, block: &Block) -> Result<Option<Totals>, StoreError> {
        let Some(parent) = self.reader.header(block.height().previous())? else { return Ok(None) };
        let Some(fees) = self.block_fees(block)? else { return Ok(None) };
        let Some(utia) = self.charge_block(block)? else { return Ok(None) };
        let since_parent = Duration::from_nanos(block.header().time.0.saturating_sub(parent.time.0));
        let max_time = self.block_interval.saturating_add(MAX_BLOCK_DELAY);
        Ok(Some(Totals { time: since_parent.min(max_time), utia, fees }))
    }

    /// Returns the fees that a block earned, or `None` if the engine lacks its records.
    fn block_fees(&self, block: &Block) -> Result<Option<f64>, StoreError> {
        match &self.fees {
            Some(fees_of) if !block.txs().is_empty() => fees_of(block),
            Some(_) | None => Ok(Some(0.0)),
        }
    }

    /// Returns a block's DA cost in utia, or `None` if one of its submissions is not recorded.
    ///
    /// The first measured block of a submission also pays the submission's fixed cost. A lane has at most one
    /// submission per DA block. Recorded ranges cannot identify it, because a restore records one for each block.
    fn charge_block(&mut self, block: &Block) -> Result<Option<f64>, StoreError> {
        let mut utia = 0.0;
        for (lane, bytes) in blob_sizes(block) {
            let da_height = self.reader.da_height(lane, block.height())?;
            // Zero marks a block that DA had pruned before this node saw it.
            let Some(submission) = da_height.filter(|da_height| da_height.0 > 0) else { return Ok(None) };
            let paid = self.logged_gas_price(lane, submission);
            if lane == Lane::Header {
                self.paid_gas_price = paid;
            }
            let pricing =
                if paid.is_some() { Pricing { gas_price: paid, gas_limit: None } } else { self.pricing };
            let previous_submission = self.counted_submissions.insert(lane, submission);
            if previous_submission != Some(submission) {
                utia += pricing.utia(pricing.submission_gas());
            }
            utia += pricing.utia(pricing.blob_gas(bytes));
        }
        Ok(Some(utia))
    }

    /// Adds a block to the newest bucket. If that bucket is full, evicts expired buckets and starts a new one.
    fn add(&mut self, block: Totals) {
        if let Some(bucket) = self.buckets.back_mut()
            && bucket.time < BUCKET_DURATION
        {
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

/// Returns the fee in utia of each lane's next submission, added up. Blocks on disk I/O.
///
/// # Errors
///
/// Returns an error if the store cannot be read.
pub(crate) fn fee_of_backlog(reader: &Reader, pricing: Pricing) -> Result<u64, StoreError> {
    let (progress, tip) = (reader.da_progress(), reader.tip().height.0);
    let waiting = |posted: Height| {
        let posted = posted.max(reader.initial_height().previous()).0;
        posted.saturating_add(1)..=tip.min(posted.saturating_add(MAX_SUBMISSION_BLOBS))
    };
    // A header takes one share, as a single byte does.
    let headers: Vec<usize> = waiting(progress.headers).map(|_| 1).collect();
    let (mut data, mut bytes) = (vec![], 0);
    for height in waiting(progress.data).map(Height) {
        let Some(block) = reader.block(height)? else { continue };
        data.extend(
            blob_sizes(&block).into_iter().filter(|(lane, _)| *lane == Lane::Data).map(|(_, size)| size),
        );
        bytes += block.tx_bytes();
        if bytes >= MAX_SUBMISSION_BYTES {
            break;
        }
    }
    let submissions = [headers, data].into_iter().filter(|sizes| !sizes.is_empty());
    Ok(submissions.map(|sizes| pricing.fee(sizes)).fold(0, u64::saturating_add))
}

/// Returns the lane and the size in bytes of each of a block's blobs. An empty block has no data blob.
fn blob_sizes(block: &Block) -> Vec<(Lane, usize)> {
    let header = block.header();
    let mut sizes = vec![(Lane::Header, header.encode().len() + HEADER_OVERHEAD_BYTES)];
    if !block.txs().is_empty() {
        let tx_bytes: usize = block.txs().iter().map(Tx::encoded_len).sum();
        sizes.push((Lane::Data, tx_bytes + header.chain_id.len() + DATA_OVERHEAD_BYTES));
    }
    sizes
}

#[cfg(test)]
mod tests {
    use baton_messages::command::{Command, Submitted};
    use baton_messages::types::StateRoot;
    use baton_storage::Completion;

    use super::*;
    use crate::test_chain::TestChain;

    #[test]
    fn blocks_leave_the_window_after_a_day() {
        let chain = TestChain::new(Completion::Inline);
        let time = Duration::from_secs(60);
        let mut meter = Meter::new(chain.store.reader(), Pricing::default(), time, None);
        assert_eq!(meter.rates(), None);
        for tia in [5.0, 1.0] {
            for _ in 0..1_440 {
                meter.add(Totals { time, utia: tia * UTIA_PER_TIA, fees: 0.0 });
            }
            assert_eq!(
                meter.rates(),
                Some(Rates { window: DAY, tia_per_day: tia * 1_440.0, fees_per_day: None })
            );
        }
    }

    #[test]
    fn a_restored_batch_counts_as_one_submission() {
        let cost = |ranges: &[(u64, u64, u64)]| {
            let chain = TestChain::new(Completion::Inline);
            let blocks = [(); 2].map(|()| chain.commit(&StateRoot::default(), vec![]));
            for &(from, to, at) in ranges {
                let range = Submitted {
                    lane: Lane::Header,
                    from: Height(from),
                    to: Height(to),
                    da_height: DaHeight(at),
                };
                chain.apply(Command::Submitted(range));
            }
            let mut meter = Meter::new(chain.store.reader(), Pricing::default(), DAY, None);
            blocks.map(|block| meter.charge_block(&block).unwrap())
        };
        let batch = cost(&[(1, 2, 7)]);
        assert_eq!(cost(&[(1, 1, 7), (2, 2, 7)]), batch);
        assert!(cost(&[(1, 1, 7), (2, 2, 8)]) > batch);
        assert_eq!(cost(&[(1, 2, 0)]), [None, None]);
    }
}
