//! The description of a block, and the rows by which lists show transactions.

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256, U64, U256};
use baton_eth_rpc::error::RpcError;
use baton_evm_engine::rules::ev_tx::hash_of;
use baton_evm_engine::rules::proposer::confirmed_by;
use baton_messages::chain::Block;
use baton_messages::types::Height;
use baton_web::explorer::{Cell, Part, State, TXS, Table};
use serde_json::json;

use super::Accounts;
use super::abi::function;
use super::answers::{FullBlock, Movement, Transaction};
use super::cells::{account, brief, field, price, tx_link, unreadable};

impl Accounts {
    /// Returns a block with its transactions, or `None` until it is executed.
    pub(super) async fn block_at(&self, height: Height) -> Result<Option<FullBlock>, RpcError> {
        self.query("eth_getBlockByNumber", json!([U64::from(height.0), true])).await
    }

    /// Describes a block and its transactions from the index `from` on. Returns `None` until it is executed.
    pub(super) async fn block_part(&self, block: &Block, from: usize) -> Result<Option<Part>, RpcError> {
        let Some(shown) = self.block_at(block.height()).await? else { return Ok(None) };
        let mut executed: BTreeMap<B256, &Transaction> =
            shown.transactions.iter().map(|tx| (tx.hash, tx)).collect();
        // A block may list a forced transaction several times, but it runs only once.
        for earlier in block.txs().iter().take(from) {
            executed.remove(&hash_of(&earlier.0));
        }
        let mut rows = vec![];
        for (index, tx) in block.txs().iter().enumerate().skip(from).take(TXS) {
            let (hash, link) = (hash_of(&tx.0), format!("tx/{}/{index}", block.height()));
            let mut row = vec![Cell::text(index.to_string()).to(&link)];
            match executed.remove(&hash) {
                Some(tx) => row.extend(self.summary(tx, None).await?),
                None => {
                    row.push(brief(tx_link(hash)).to(link));
                    row.resize(5, Cell::default());
                    row.push(match confirmed_by(tx, block.height().0) {
                        Some(_) => Cell::text("confirms a key rotation"),
                        None => Cell::text("skipped: invalid").state(State::Failed),
                    });
                }
            }
            rows.push(row);
        }
        let mut fields = vec![
            field("Ethereum hash", Cell::code(shown.hash.to_string())),
            field("Gas used", Cell::text(format!("{} of {}", shown.gas_used, shown.gas_limit))),
        ];
        fields.extend(shown.base_fee_per_gas.map(|wei| field("Base fee", Cell::text(price(wei)))));
        fields.push(field("Fee recipient", account(shown.miner)));
        let columns = vec!["#", "Hash", "From", "To", "Amount", "What"];
        let table = Table { title: "Transactions".to_owned(), columns, rows, more: None };
        Ok(Some(Part { fields, tables: if table.rows.is_empty() { vec![] } else { vec![table] } }))
    }

    /// Returns the cells for an executed transaction's hash, sender, recipient, amount and kind.
    ///
    /// In the list of an `owner` other than its sender, a batch has the amount that its calls pay to that owner.
    pub(super) async fn summary(
        &self,
        tx: &Transaction,
        owner: Option<Address>,
    ) -> Result<[Cell; 5], RpcError> {
        let payee = owner.filter(|owner| *owner != tx.from && tx.calls().len() > 1);
        let (to, what) = match tx.calls() {
            [call] if call.to.is_none() => (None, "new contract".to_owned()),
            [call] if call.input.is_empty() => (call.to, "transfer".to_owned()),
            [call] => (call.to, format!("call {}", function(&call.input))),
            calls => (None, format!("{} calls", calls.len())),
        };
        let has_failed = self.receipt(tx.hash).await?.is_some_and(|receipt| receipt.has_failed());
        let what = if has_failed {
            Cell::text(format!("reverted: {what}")).state(State::Failed)
        } else {
            Cell::text(what)
        };
        let paid = tx.calls().iter().filter(|call| payee.is_none() || call.to == payee);
        let value = paid.fold(U256::ZERO, |sum, call| sum.saturating_add(call.value));
        let (from, to) = (brief(account(tx.from)), to.map(account).map(brief).unwrap_or_default());
        let amount = match owner.filter(|owner| !tx.involves(*owner) && !tx.creates(*owner)) {
            Some(owner) => {
                self.internal_gain(tx.hash, owner).await.unwrap_or_else(|error| unreadable(&error))
            }
            None => self.network.coin.payment(value, has_failed),
        };
        Ok([brief(tx_link(tx.hash)), from, to, amount, what])
    }

    /// Returns the net amount that a transaction's internal transfers pay to `owner`.
    async fn internal_gain(&self, hash: B256, owner: Address) -> Result<Cell, RpcError> {
        let moves: Vec<Movement> = self.query("ots_getInternalOperations", json!([hash])).await?;
        let sum = |side: fn(&Movement) -> Address| {
            moves
                .iter()
                .filter(|one| side(one) == owner)
                .fold(U256::ZERO, |sum, one| sum.saturating_add(one.value))
        };
        let (got, gave) = (sum(|one| one.to), sum(|one| one.from));
        let sign = if gave > got { "-" } else { "" };
        Ok(Cell::text(format!("{sign}{}", self.network.coin.format(got.abs_diff(gave)))))
    }
}
