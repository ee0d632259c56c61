//! Replays the blocks with transactions, from the newest one backwards, and reports the findings.

use std::collections::VecDeque;

use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_evm_engine::Chain;
use baton_evm_engine::embedded::replay::{Replay, Replayed};
use baton_messages::types::Height;
use baton_runtime::amendments;
use baton_runtime::app::evm::chain_of;
use baton_runtime::place::StoppedNode;
use baton_storage::Store;

/// Maximum distance from the newest block, which bounds the search on an idle chain.
const MAX_BLOCKS: u64 = 100_000;

/// Maximum number of failing transactions that are listed.
const MAX_LISTED: usize = 100;

/// The increase of the process's nice value, so that the node gets the CPU first.
const NICENESS: i32 = 10;

#[derive(Default)]
pub(super) struct Findings {
    /// The lowest and the highest block that were tried.
    range: Option<(u64, u64)>,
    transactions: usize,
    /// The number of blocks that may need a pruned hash.
    omitted: usize,
    /// The difference in the lowest block that has one.
    difference: Option<String>,
    scheduled: Vec<String>,
    /// The number of transactions that fail under the scheduled rules, and the newest of them.
    failing: usize,
    listed: VecDeque<String>,
}

/// Replays blocks until they have `wanted` transactions, or the node has no earlier one.
pub(super) fn collect(node: &StoppedNode, wanted: usize) -> Result<Findings, ExitError> {
    // A replay is right at any priority.
    let _ = rustix::process::nice(NICENESS);
    let file = chain_of(&node.files, &node.settings)?;
    let mut findings = Findings::default();
    // The codes of store errors would look like verdicts.
    node.read_store(|store| findings.extend(node, &file, store, wanted)).map_err(ExitError::other)?;
    Ok(findings)
}

impl Findings {
    /// Continues below the blocks that an earlier call has tried.
    fn extend(
        &mut self,
        node: &StoppedNode,
        file: &Chain,
        store: &Store,
        wanted: usize,
    ) -> Result<(), ExitError> {
        let reader = store.reader();
        let amendments = amendments::of_stopped(&node.files, &reader)?;
        let chain = file.with_amendments(&amendments).map_err(ExitError::config)?;
        let Some(replay) = Replay::of(chain, store.backend())? else { return Ok(()) };
        self.scheduled.clone_from(&replay.scheduled);
        let (first, last) = replay.heights.clone().into_inner();
        let first = first.max(last.saturating_sub(MAX_BLOCKS));
        while self.transactions < wanted {
            let next = self.range.map_or(last, |(lowest, _)| last.min(lowest - 1));
            if next < first {
                break;
            }
            let Some(height) = reader.last_with_txs(Height(first)..=Height(next))? else { break };
            let Some(block) = reader.block(height)? else { break };
            match replay.run(&block)? {
                Some(replayed) => self.add(height.0, replayed),
                None => self.omitted += 1,
            }
            self.range = Some((height.0, self.range.map_or(height.0, |(_, highest)| highest)));
        }
        Ok(())
    }

    fn add(&mut self, number: u64, Replayed { transactions, difference, failing }: Replayed) {
        self.transactions += transactions;
        if let Some(difference) = difference {
            self.difference = Some(format!("in block {number}, {difference}"));
        }
        self.failing += failing.len();
        for line in failing.iter().rev().take(MAX_LISTED - self.listed.len()) {
            self.listed.push_front(format!("  in block {number}, {line}"));
        }
    }

    pub(super) fn report(self) -> Result<(), ExitError> {
        let Self { range, transactions, omitted, difference, scheduled, failing, listed } = self;
        if let Some(difference) = difference {
            return Err(ExitError::integrity(format!(
                "this program gets other results than the node, so do not run it on this chain: {difference}"
            )));
        }
        let Some((lowest, highest)) = range.filter(|_| transactions > 0) else {
            return Err(ExitError::retry_later(
                "nothing tested: the node keeps no recent transaction with its state",
            ));
        };
        if omitted > 0 {
            note(&format!("warning: left out {omitted} blocks, which may read the hash of a pruned block"));
        }
        let mut lines = vec![format!(
            "replayed {transactions} transactions of blocks {lowest} to {highest}: the results are equal"
        )];
        if !scheduled.is_empty() {
            lines.push(format!(
                "under the scheduled {}, {failing} of them would fail",
                scheduled.join(" and ")
            ));
        }
        if failing > listed.len() {
            lines.push(format!("  {} earlier ones are not listed", failing - listed.len()));
        }
        lines.extend(listed);
        print(&(lines.join("\n") + "\n"))
    }
}
