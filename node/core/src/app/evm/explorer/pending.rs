//! The explorer's sheet for a transaction that is not mined: why it waits, or why it was dropped.

use serde_json::{Value, json};

use super::{Accounts, account, ether, number, text};
use crate::explorer::{Cell, Sheet, State, path};

impl Accounts {
    /// Returns the path of the sheet for a transaction that the pool holds or has dropped.
    pub(super) async fn pending_path(&self, hash: &str) -> Option<String> {
        let status = self.query("baton_getTransactionStatus", json!([hash])).await;
        matches!(text(&status, "status"), "ready" | "waiting" | "dropped" | "mined")
            .then(|| path(&[b"pending", hash.as_bytes()]))
    }

    /// Renders a transaction's status. Once the transaction is mined, the sheet redirects to its place in the block.
    pub(super) async fn pending(&self, hash: &str) -> Option<Sheet> {
        let hash = &hash.to_lowercase();
        let status = self.query("baton_getTransactionStatus", json!([hash])).await;
        status.as_object()?;
        let tx = self.query("eth_getTransactionByHash", json!([hash])).await;
        Some(match self.mined_path(&tx).await {
            Some(go) => Sheet { go: Some(go), ..Sheet::default() },
            None => sheet(hash, &status, &tx),
        })
    }
}

/// Builds the sheet from the results of `baton_getTransactionStatus` and `eth_getTransactionByHash`.
fn sheet(hash: &str, status: &Value, tx: &Value) -> Sheet {
    let reason = text(status, "reason");
    let state = match text(status, "status") {
        "ready" => Cell::text("ready: waiting for a block").state(State::Waits),
        "waiting" => Cell::text(format!("waiting: {reason}")).state(State::Waits),
        "dropped" => Cell::text(format!("dropped: {reason}")).state(State::Failed),
        "mined" => {
            Cell::text(format!("mined in block {}", number(&status["blockNumber"]))).state(State::Done)
        }
        _ => Cell::text("unknown to this node"),
    };
    let mut fields = vec![("Ethereum hash", Cell::code(hash)), ("Status", state)];
    if !tx.is_null() {
        let to = tx["to"].as_str().map_or_else(|| Cell::text("a new contract"), account);
        fields.extend([
            ("From", account(text(tx, "from"))),
            ("Nonce", Cell::text(number(&tx["nonce"]).to_string())),
            ("To", to),
            ("Amount", Cell::text(format!("{} ether", ether(&tx["value"])))),
        ]);
    }
    let fields = fields.into_iter().map(|(name, cell)| (name.to_owned(), cell)).collect();
    // The sheet stays live after a drop, because the transaction can be resent, or mined from another member's queue.
    Sheet { title: "Transaction".to_owned(), fields, live: true, ..Sheet::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sheet_shows_why_a_transaction_waits_or_was_dropped() {
        let waiting = json!({ "status": "waiting", "reason": "a gap" });
        let fields = sheet("0x1", &waiting, &json!({ "nonce": "0x10" })).fields;
        assert_eq!(fields[1].1, Cell::text("waiting: a gap").state(State::Waits));
        assert_eq!(fields[3], ("Nonce".to_owned(), Cell::text("16")));
        let dropped = json!({ "status": "dropped", "cause": "evicted", "reason": "a full pool" });
        let fields = sheet("0x1", &dropped, &Value::Null).fields;
        assert_eq!(
            fields[1..],
            [("Status".to_owned(), Cell::text("dropped: a full pool").state(State::Failed))]
        );
    }
}
