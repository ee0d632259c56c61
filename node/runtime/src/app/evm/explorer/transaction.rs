//! The description of a transaction: its result first, then its content, its cost, and its logs.

use alloy_primitives::{B256, U256};
use baton_eth_rpc::error::RpcError;
use baton_evm_engine::rules::ev_tx::hash_of;
use baton_messages::types::{Height, Tx};
use baton_web::explorer::{Cell, Part, Sheet, State};
use serde_json::json;

use super::Accounts;
use super::abi::Decoded;
use super::answers::{Call, Receipt, Transaction};
use super::cells::{Field, Unit, account, data, field, hex_of, price};
use super::logs::{named_values, sheet_of};

/// Maximum number of calls shown of a transaction of type `0x76`.
const MAX_BATCH_CALLS: usize = 25;

impl Accounts {
    pub(super) async fn transaction(&self, hash: B256) -> Result<Option<Transaction>, RpcError> {
        self.query("eth_getTransactionByHash", json!([hash])).await
    }

    /// Describes a transaction of the block at `height`.
    pub(super) async fn tx_part(&self, height: Option<Height>, raw: &Tx) -> Result<Part, RpcError> {
        let hash = hash_of(&raw.0);
        // Read the head first. If the block is executed by then, a missing receipt means a skipped transaction.
        let head: U256 = self.query("eth_blockNumber", json!([])).await?;
        let is_executed = height.is_some_and(|height| U256::from(height.0) <= head);
        // The same bytes may be skipped in one block and executed in another.
        let receipt =
            self.receipt(hash).await?.filter(|receipt| Some(Height(receipt.block_number.to())) == height);
        let result = |text: &str, state| field("Result", Cell::text(text).state(state));
        let mut fields = match (&receipt, height) {
            (Some(receipt), _) if receipt.has_failed() => {
                vec![result("reverted", State::Failed), field("Reason", self.reason(receipt).await)]
            }
            (Some(_), _) => vec![result("success", State::Done)],
            (None, Some(height)) if is_executed => {
                // This fails if the node lacks the block's receipts, which also explains a missing one.
                self.query::<U256>("eth_getBlockTransactionCountByNumber", json!([U256::from(height.0)]))
                    .await?;
                vec![result("skipped: invalid in this block", State::Failed)]
            }
            (None, _) => vec![result("waiting for execution", State::Waits)],
        };
        fields.push(field("Ethereum hash", Cell::code(hash.to_string())));
        let Some(tx) = self.transaction(hash).await? else { return Ok(Part { fields, tables: vec![] }) };
        let mut part = describe(&tx, receipt.as_ref(), &self.network.coin);
        part.fields.splice(..0, fields);
        if let Some(receipt) = &receipt {
            part.tables.splice(..0, self.transfers(receipt).await);
            part.tables.extend(self.logs(receipt, 0).await);
        }
        Ok(part)
    }

    /// Returns the sheet with all data of one of a transaction's calls.
    pub(super) async fn whole_input(&self, hash: B256, index: usize) -> Result<Option<Sheet>, RpcError> {
        let input = self.transaction(hash).await?.and_then(|tx| Some(hex_of(&tx.calls().get(index)?.input)));
        Ok(input.map(|input| sheet_of("Call data", hash, vec![field("Data", Cell::code(input))])))
    }
}

/// Describes a transaction's content and cost. A transaction with several calls gets a table for each.
pub(super) fn describe(tx: &Transaction, receipt: Option<&Receipt>, coin: &Unit) -> Part {
    let (hash, calls) = (tx.hash, tx.calls());
    let input = |index: usize| match &calls[index].input {
        input if input.is_empty() => vec![],
        input => data(input, format!("input/{hash}/{index}")),
    };
    let mut fields = vec![field("From", account(tx.from))];
    let mut tables = vec![];
    if let [call] = calls {
        fields.extend(purpose(call, receipt, coin));
    } else {
        for (index, call) in calls.iter().enumerate().take(MAX_BATCH_CALLS) {
            let title = format!("Call {} of {}", index + 1, calls.len());
            tables.push(named_values(title, [purpose(call, receipt, coin), input(index)].concat()));
        }
    }
    fields.extend(cost(tx, receipt, coin));
    fields.push(field("Nonce", Cell::text(tx.nonce.to_string())));
    if calls.len() == 1 {
        fields.extend(input(0));
    }
    // A transfer to an existing account uses exactly 21 000 gas. In Amsterdam, a call can use less.
    if receipt.is_some_and(|receipt| receipt.gas_used.to::<u64>() != 21_000) {
        fields.push(field("Calls", Cell::text("which contracts it called").to(format!("calls/{hash}"))));
    }
    Part { fields, tables }
}

/// Returns a call's recipient, amount and function.
fn purpose(call: &Call, receipt: Option<&Receipt>, coin: &Unit) -> Vec<Field> {
    let created =
        receipt.filter(|receipt| !receipt.has_failed()).and_then(|receipt| receipt.contract_address);
    let to = match (call.to, created) {
        (Some(to), _) => field("To", account(to)),
        (None, Some(created)) => field("New contract", account(created)),
        (None, None) => field("To", Cell::text("a new contract")),
    };
    let has_failed = receipt.is_some_and(Receipt::has_failed);
    let mut fields = vec![to, field("Amount", coin.payment(call.value, has_failed))];
    let function = call.to.and_then(|_| Decoded::call(&call.input));
    fields.extend(function.map(|function| field("Function", Cell::code(function.text()))));
    fields
}

/// Returns the fee and gas that a transaction paid, or the limits of one that is not executed.
fn cost(tx: &Transaction, receipt: Option<&Receipt>, coin: &Unit) -> Vec<Field> {
    let text = |name, text: String| field(name, Cell::text(text));
    let mut fields = vec![];
    match receipt {
        Some(Receipt { gas_used, effective_gas_price, .. }) => fields.extend([
            text("Fee", coin.format(U256::from(*gas_used).saturating_mul(*effective_gas_price))),
            text("Gas used", format!("{gas_used} of {}", tx.gas)),
            text("Gas price", price(*effective_gas_price)),
        ]),
        None => {
            fields.push(text("Gas limit", tx.gas.to_string()));
            let fixed = tx.gas_price.filter(|_| tx.max_fee_per_gas.is_none());
            fields.extend(fixed.map(|wei| text("Gas price", price(wei))));
        }
    }
    if let Some((fee, tip)) = tx.max_fee_per_gas.zip(tx.max_priority_fee_per_gas) {
        fields.push(text("Max fee per gas", format!("{}, with a tip of up to {}", price(fee), price(tip))));
    }
    fields.extend(tx.fee_payer.map(|sponsor| field("Fee paid by", account(sponsor))));
    fields
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Address, U64};

    use super::*;

    fn lines(fields: &[Field]) -> Vec<String> {
        fields.iter().map(|(name, cell)| format!("{name}: {}", cell.text)).collect()
    }

    #[test]
    fn a_failed_creation_shows_its_cost_and_no_contract() {
        let tx = Transaction { nonce: U64::from(16), gas: U64::from(90_000), ..Transaction::default() };
        let receipt = Receipt {
            gas_used: U64::from(60_000),
            effective_gas_price: U256::from(2_000_000_000),
            contract_address: Some(Address::ZERO),
            ..Receipt::default()
        };
        let expected = [
            "To: a new contract",
            "Amount: 0 ether",
            "Fee: 0.00012 ether",
            "Gas used: 60000 of 90000",
            "Gas price: 2 gwei",
            "Nonce: 16",
            "Calls: which contracts it called",
        ];
        assert_eq!(lines(&describe(&tx, Some(&receipt), &Unit::coin("ETH")).fields)[1..], expected);
    }

    #[test]
    fn a_call_that_is_cheaper_than_a_transfer_links_to_its_calls() {
        for (gas, is_linked) in [(15_100, true), (21_000, false)] {
            let receipt = Receipt { gas_used: U64::from(gas), ..Receipt::default() };
            let fields = describe(&Transaction::default(), Some(&receipt), &Unit::coin("ETH")).fields;
            assert_eq!(fields.iter().any(|(name, _)| name == "Calls"), is_linked);
        }
    }

    #[test]
    fn a_sponsored_batch_shows_each_call_and_the_sponsor() {
        let (sender, sponsor) = (Address::ZERO, Address::with_last_byte(1));
        let call = json!({ "to": sender, "value": "0x1", "input": "0x01" });
        let tx = json!({
            "hash": B256::ZERO, "from": sender, "nonce": "0x0", "gas": "0x1", "feePayer": sponsor, "calls": [call, call]
        });
        let Part { fields, tables } =
            describe(&serde_json::from_value(tx).unwrap(), None, &Unit::coin("ETH"));
        assert!(fields.contains(&field("Fee paid by", account(sponsor))));
        assert_eq!((tables[1].title.as_str(), tables[1].rows[2][1].text.as_str()), ("Call 2 of 2", "0x01"));
    }
}
