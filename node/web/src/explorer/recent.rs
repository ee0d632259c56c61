//! The sheet of the latest transactions. Most blocks of an idle chain are empty, so the search remembers its progress.

use std::collections::VecDeque;
use std::sync::Arc;

use baton_messages::chain::Block;
use baton_messages::types::Height;
use baton_storage::{Reader, StoreError};

use super::chain::plain;
use super::{Cell, Sheet, Source, Table};

/// Number of transactions on the sheet.
const SHOWN: usize = 8;
/// Maximum number of blocks that one request reads.
const STEP_BLOCKS: u64 = 2_000;
/// Number of blocks below the tip at which the search ends.
const DEPTH_BLOCKS: u64 = 200_000;

/// The result of searching a range of blocks.
#[derive(Clone, Debug, Default)]
pub(super) struct Recent {
    /// The searched blocks are those above `below`, up to `top`.
    below: Height,
    top: Height,
    /// The newest of them that have transactions, newest first.
    found: VecDeque<Height>,
}

impl Recent {
    /// Searches the new blocks, and then older ones. Returns the blocks that have the latest transactions.
    pub(super) fn advance(&mut self, reader: &Reader) -> Result<Vec<Arc<Block>>, StoreError> {
        let tip = reader.tip().height;
        if tip < self.top || tip.0 - self.top.0 > SHOWN as u64 * 8 {
            *self = Self { below: tip, top: tip, found: VecDeque::new() };
        }
        let has_txs =
            |height| reader.block(height).map(|block| block.is_some_and(|block| !block.txs().is_empty()));
        while self.top < tip {
            self.top = self.top.next();
            if has_txs(self.top)? {
                self.found.push_front(self.top);
            }
        }
        self.found.truncate(SHOWN);
        let lowest = reader.first_height_with_body().0.max(tip.0.saturating_sub(DEPTH_BLOCKS));
        let lowest = Height(lowest.max(self.below.0.saturating_sub(STEP_BLOCKS)).max(1));
        while self.found.len() < SHOWN && self.below >= lowest {
            if has_txs(self.below)? {
                self.found.push_back(self.below);
            }
            self.below = self.below.previous();
        }
        let (mut blocks, mut txs) = (vec![], 0);
        for height in &self.found {
            let Some(block) = reader.block(*height)? else { break };
            txs += block.txs().len();
            blocks.push(block);
            if txs >= SHOWN {
                break;
            }
        }
        Ok(blocks)
    }
}

impl Source {
    /// Lists the last transactions of `blocks`, newest first, as the blocks' own sheets show them.
    pub(super) async fn latest_txs(&self, blocks: &[Arc<Block>]) -> Sheet {
        let mut latest = Table::default();
        // The app describes a block only once it is executed, so the oldest one decides the columns.
        for block in blocks.iter().rev() {
            let from = block.txs().len().saturating_sub(SHOWN);
            let part = match &self.app {
                Some(app) => app.block(block, from).await,
                None => None,
            };
            let Some(table) = part.unwrap_or_else(|| plain(block, from)).tables.pop() else { continue };
            let columns = [vec!["Block", "Time"], table.columns].concat();
            if latest.columns.is_empty() {
                latest.columns = columns;
            } else if latest.columns != columns {
                continue;
            }
            let height = block.height();
            let place = vec![
                Cell::text(height.to_string()).to(format!("block/{height}")),
                Cell::time(block.header().time),
            ];
            latest.rows.extend(table.rows.into_iter().map(|row| [place.clone(), row].concat()));
        }
        latest.rows.reverse();
        latest.rows.truncate(SHOWN);
        Sheet {
            title: "Latest transactions".to_owned(),
            live: true,
            tables: vec![latest],
            ..Sheet::default()
        }
    }
}
