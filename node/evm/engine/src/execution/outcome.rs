//! Compares two executions of a list of transactions, by the status, gas and logs of each.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::{Log, hex};

use super::block::ExecutionOutput;
use crate::rules::envelope::Sent;
use crate::rules::tx::Refusal;
use crate::state::tables::ReceiptRecord;

/// Number of bytes that are shown of a log's data.
const SHOWN_DATA_BYTES: usize = 128;

#[derive(PartialEq)]
struct Outcome {
    success: bool,
    gas: u64,
    logs: Vec<Log>,
}

/// The outcomes of one execution, by position in the list.
pub(crate) struct Outcomes {
    executed: BTreeMap<usize, Outcome>,
    /// The reasons for skipped transactions. Stored blocks have none.
    refusals: Vec<Option<Refusal>>,
}

impl Outcomes {
    /// Pairs the positions of a block's executed transactions with their receipts.
    pub(crate) fn stored(included: &[u64], receipts: Vec<ReceiptRecord>) -> Self {
        Self::new(included.iter().map(|position| *position as usize), receipts)
    }

    pub(crate) fn of(ran: &ExecutionOutput) -> Self {
        Self { refusals: ran.skipped.clone(), ..Self::new(ran.included(), ran.receipt_records()) }
    }

    fn new(included: impl Iterator<Item = usize>, receipts: Vec<ReceiptRecord>) -> Self {
        let (mut executed, mut earlier_gas) = (BTreeMap::new(), 0);
        for (position, ReceiptRecord { success, cumulative_gas_used, logs, .. }) in included.zip(receipts) {
            let gas = cumulative_gas_used.saturating_sub(earlier_gas);
            executed.insert(position, Outcome { success, gas, logs });
            earlier_gas = cumulative_gas_used;
        }
        Self { executed, refusals: vec![] }
    }

    /// Returns the number of executed transactions.
    pub(crate) fn count(&self) -> usize {
        self.executed.len()
    }

    pub(crate) fn has_succeeded(&self, position: usize) -> bool {
        self.executed.get(&position).is_some_and(|outcome| outcome.success)
    }

    /// Returns the positions whose outcomes differ.
    pub(crate) fn differences(&self, other: &Self) -> BTreeSet<usize> {
        let positions = self.executed.keys().chain(other.executed.keys()).copied();
        positions.filter(|position| self.executed.get(position) != other.executed.get(position)).collect()
    }

    /// Describes an outcome as a predicate, with its first log that differs in `other`.
    pub(crate) fn describe(&self, position: usize, other: &Self) -> String {
        let Some(Outcome { success, gas, logs }) = self.executed.get(&position) else {
            return match self.refusals.get(position) {
                Some(Some(refusal)) => format!("was skipped ({refusal})"),
                Some(None) | None => "was skipped".to_owned(),
            };
        };
        let others = other.executed.get(&position).into_iter().flat_map(|outcome| &outcome.logs);
        let equal = logs.iter().zip(others).take_while(|(own, other)| own == other).count();
        let log = logs.get(equal).map(|log| format!(" (log {equal}: {})", describe_log(log)));
        let status = if *success { "succeeded" } else { "failed" };
        format!("{status} with {gas} gas and {} logs{}", logs.len(), log.unwrap_or_default())
    }
}

/// Names a transaction by its hash and its sender.
pub(crate) fn name(tx: &Sent) -> String {
    format!("transaction {} from {}", tx.tx_hash(), tx.signer())
}

fn describe_log(log: &Log) -> String {
    let data = &log.data.data;
    let shown = hex::encode_prefixed(&data[..data.len().min(SHOWN_DATA_BYTES)]);
    format!("address {}, topics {:?}, {} bytes from {shown}", log.address, log.topics(), data.len())
}
