//! Describes the first receipt in which two executions of a block differ, for a bug report.

use baton_messages::chain::Block;

use super::WireRecord;
use crate::execution::outcome::Outcomes;
use crate::rules::envelope;
use crate::state::tables;

/// Returns `None` if a record is malformed.
pub(super) fn describe(block: &Block, own: &[u8], other: &[u8]) -> Option<String> {
    let own = outcomes(own)?;
    let other = outcomes(other)?;
    let Some(position) = own.differences(&other).pop_first() else {
        return Some(format!("all {} receipts are equal", own.count()));
    };
    let sent = envelope::executed(&block.txs().get(position)?.0, None).ok();
    let hash = sent.map(|sent| format!(" ({})", sent.inner().tx_hash())).unwrap_or_default();
    Some(format!(
        "transaction {position}{hash} {} here; it {} there",
        own.describe(position, &other),
        other.describe(position, &own)
    ))
}

fn outcomes(record: &[u8]) -> Option<Outcomes> {
    let record: WireRecord = tables::decode("a record", record).ok()?;
    Some(Outcomes::stored(&record.included, tables::decode("receipts", &record.receipts).ok()?))
}
