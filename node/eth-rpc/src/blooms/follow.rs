//! Builds the bloom index in short steps: new blocks first, then older sections from the head downwards.
//!
//! After a restart, a rollback or an error, the indexer starts again at the head. It keeps the stored sections that
//! are still canonical.

use std::sync::Arc;
use std::time::Duration;

use baton_storage::Batch;
use tracing::debug;

use super::section::{self, SECTION_BLOCKS, Section};
use crate::Api;
use crate::capacity::Cost;
use crate::error::RpcError;
use crate::history::chain_changed;

/// Maximum number of headers that a step adds to a section.
const STEP_BLOCKS: u64 = SECTION_BLOCKS / 16;

/// Pause while the index is complete, and after a failed step.
const RECHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The indexer's state between two steps.
#[derive(Debug, Default)]
pub(crate) struct Indexer {
    /// The value of [`Api::epoch`] for which this state is valid.
    epoch: Option<(u64, u64)>,
    open: Arc<Section>,
    /// The sections from this one up to the open one are stored.
    stored_from: u64,
    /// The section below `stored_from`, while it is being built.
    older: Option<Section>,
    /// The sections below this one are deleted.
    pruned_below: u64,
}

impl Indexer {
    /// Runs one step. Returns the next state, and whether more work may remain.
    pub(crate) fn step(mut self, api: &Api) -> Result<(Self, bool), RpcError> {
        let (epoch, head, first) = (api.epoch(), api.position()?.number, api.first_block()?);
        // The lowest section of which the node has every header.
        let lowest = if first <= 1 { 0 } else { first.div_ceil(SECTION_BLOCKS) };
        if self.epoch != Some(epoch) {
            let stored_from = lowest.max(head / SECTION_BLOCKS);
            let open = Arc::new(Section::new(stored_from));
            self = Self { epoch: Some(epoch), open, stored_from, ..Self::default() };
        }
        // A snapshot deletes the stored sections, so they are checked again as the backfill proceeds.
        if self.stored_from <= lowest {
            (self.stored_from, self.older) = (lowest.min(self.open.summary.number), None);
        }
        let mut batch = Batch { only_in: Some(epoch.0), ..Batch::default() };
        let pruned_below = first / SECTION_BLOCKS;
        if std::mem::replace(&mut self.pruned_below, pruned_below) < pruned_below {
            section::delete(api.backend.as_ref(), &mut batch, 0..pruned_below)?;
        }
        if self.open.missing().start <= head {
            self.add_newer(api, head, &mut batch)?;
        }
        if self.stored_from > lowest {
            self.add_older(api, head, &mut batch)?;
        }
        if !batch.is_empty() {
            api.backend.write(batch)?;
        }
        api.open_section.send_replace(Arc::clone(&self.open));
        let has_work = self.open.missing().start <= head || self.stored_from > lowest;
        Ok((self, has_work))
    }

    fn add_newer(&mut self, api: &Api, head: u64, batch: &mut Batch) -> Result<(), RpcError> {
        if extend(api, Arc::make_mut(&mut self.open), head, batch)? {
            self.open = Arc::new(Section::new(self.open.summary.number + 1));
        }
        Ok(())
    }

    fn add_older(&mut self, api: &Api, head: u64, batch: &mut Batch) -> Result<(), RpcError> {
        let number = self.stored_from - 1;
        if api.canonical_section(number)?.is_some()
            || extend(api, self.older.get_or_insert_with(|| Section::new(number)), head, batch)?
        {
            (self.stored_from, self.older) = (number, None);
        }
        Ok(())
    }
}

/// Adds the next headers to a section. Stores the section and returns `true` once it is full.
fn extend(api: &Api, section: &mut Section, head: u64, batch: &mut Batch) -> Result<bool, RpcError> {
    for number in section.missing().take(STEP_BLOCKS as usize).take_while(|number| *number <= head) {
        let header = api.stored_header(number)?;
        if section.blocks > 0 && header.parent_hash != section.summary.last_hash {
            return Err(chain_changed());
        }
        section.push(&header);
    }
    let is_full = section.missing().is_empty();
    if is_full {
        section.store(api.backend.as_ref(), batch)?;
    }
    Ok(is_full)
}

impl Api {
    /// Returns a task that maintains the bloom index until the node stops.
    pub fn maintain_bloom_index(&self) -> impl Future<Output = ()> + Send + use<> {
        let api = self.clone();
        async move {
            let (mut indexer, mut has_work) = (Indexer::default(), true);
            loop {
                if !has_work {
                    tokio::time::sleep(RECHECK_INTERVAL).await;
                }
                let step = api.run(Cost::Scan, move |api| indexer.step(api)).await;
                (indexer, has_work) = step
                    .inspect_err(|error| debug!(%error, "failed to update the bloom index"))
                    .unwrap_or_default();
            }
        }
    }
}
