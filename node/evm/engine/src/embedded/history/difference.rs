//! Describes the first receipt in which two executions of a block differ, for a bug report.

use std::collections::BTreeMap;

use alloy_primitives::{Log, hex};
use baton_messages::chain::Block;

use super::WireRecord;
use crate::rules::envelope;
use crate::state::tables::{self, ReceiptRecord};

/// Number of bytes that are shown of a log's data.
const SHOWN_DATA_BYTES: usize = 128;

/// Returns `None` if a record is malformed.
pub(super) fn describe(block: &Block, own: &[u8], other: &[u8]) -> Option<String> {
    let own = receipts(own)?;
    let other = receipts(other)?;
    let positions = own.keys().chain(other.keys());
    let Some(position) = positions.filter(|position| own.get(*position) != other.get(*position)).min() else {
        return Some(format!("all {} receipts are equal", own.len()));
    };
    let (own, other) = (own.get(position), other.get(position));
    let equal_logs = own.zip(other).map_or(0, |(own, other)| {
        own.logs.iter().zip(&other.logs).take_while(|(own, other)| own == other).count()
    });
    let raw = block.txs().get(usize::try_from(*position).ok()?)?;
    let sent = envelope::executed(&raw.0, None).ok();
    let hash = sent.map(|sent| format!(" ({})", sent.inner().tx_hash())).unwrap_or_default();
    Some(format!(
        "transaction {position}{hash} {} here; it {} there",
        describe_receipt(own, equal_logs),
        describe_receipt(other, equal_logs)
    ))
}

/// Returns a record's receipts by the position of their transactions in the Baton block.
fn receipts(record: &[u8]) -> Option<BTreeMap<u64, ReceiptRecord>> {
    let record: WireRecord = tables::decode("a record", record).ok()?;
    let receipts: Vec<ReceiptRecord> = tables::decode("receipts", &record.receipts).ok()?;
    Some(record.included.into_iter().zip(receipts).collect())
}

/// Describes a receipt with the log at `log_index`, which is the first that differs.
fn describe_receipt(receipt: Option<&ReceiptRecord>, log_index: usize) -> String {
    let Some(ReceiptRecord { success, cumulative_gas_used, logs, .. }) = receipt else {
        return "was skipped".to_owned();
    };
    let outcome = if *success { "succeeded" } else { "failed" };
    let log = logs.get(log_index).map(|log| format!(" (log {log_index}: {})", describe_log(log)));
    format!(
        "{outcome} at a cumulative gas of {cumulative_gas_used} with {} logs{}",
        logs.len(),
        log.unwrap_or_default()
    )
}

fn describe_log(log: &Log) -> String {
    let data = &log.data.data;
    let shown = hex::encode_prefixed(&data[..data.len().min(SHOWN_DATA_BYTES)]);
    format!("address {}, topics {:?}, {} bytes from {shown}", log.address, log.topics(), data.len())
}
