//! Explorer pages for an Ethereum chain: accounts, transfers, calls and logs.
//!
//! The data comes from in-process calls to the node's own JSON-RPC API.

mod pending;

use std::collections::HashMap;
use std::time::Duration;

use alloy_primitives::utils::format_ether;
use alloy_primitives::{U256, keccak256};
use baton_evm::rpc::Api;
use baton_messages::chain::Block;
use baton_messages::types::{Height, Tx};
use baton_storage::{Reader, StoreError};
use futures::FutureExt;
use futures::future::BoxFuture;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::explorer::{Cell, Explorer, Part, Sheet, State, TXS, Table, path, reading, short};

/// Maximum time that one request spends searching for an account's transactions.
const SEARCH_TIME_LIMIT: Duration = Duration::from_millis(400);
/// Number of non-empty blocks to find in one search step.
const BLOCKS_PER_SEARCH_STEP: usize = 8;
/// Number of an account's transactions per page.
const ROWS: usize = 25;
/// Maximum number of call data characters to show.
const DATA: usize = 1_000;
/// Maximum number of calls to show per transaction.
const CALLS: usize = 200;

/// The hashes of `Transfer(address,address,uint256)` and `Approval(address,address,uint256)`.
const TRANSFER: &str = "0xddf252ad1be2c89b69c2b068fc378daa952ba7f163c4a11628f55a4df523b3ef";
const APPROVAL: &str = "0x8c5be1e5ebec7d5bd14f71427d1e84f3dd0314c0f7b2291e5b200ac8c7c3b925";

/// The explorer for this node's Ethereum chain.
pub(super) struct Accounts {
    pub(super) api: Api,
    pub(super) reader: Reader,
}

impl Accounts {
    /// Calls a JSON-RPC method, and returns null if the call has no result.
    async fn query(&self, method: &str, params: Value) -> Value {
        self.api.answer(method, params).await.unwrap_or_default()
    }

    async fn block_at(&self, height: Height) -> Value {
        self.query("eth_getBlockByNumber", json!([format!("{:#x}", height.0), true])).await
    }

    /// Returns the explorer path of the transaction with this Ethereum hash.
    async fn tx_path(&self, hash: &str) -> Option<String> {
        let tx = self.query("eth_getTransactionByHash", json!([hash])).await;
        match self.mined_path(&tx).await {
            Some(mined) => Some(mined),
            None => self.pending_path(hash).await,
        }
    }

    /// Returns the explorer path of a result of `eth_getTransactionByHash`, if that transaction is mined.
    async fn mined_path(&self, tx: &Value) -> Option<String> {
        let (hash, height) =
            (text(tx, "hash"), tx["blockNumber"].as_str().map(|_| number(&tx["blockNumber"]))?);
        let height = Height(height.try_into().ok()?);
        let reader = self.reader.clone();
        let block = reading(move || reader.block(height)).await.ok()??;
        let index = block.txs().iter().position(|tx| eth_hash(tx) == hash)?;
        Some(format!("tx/{height}/{index}"))
    }

    /// Searches for transactions from or to `address`. The search starts just under the height `below` and
    /// goes backwards. Returns the table rows and the lowest height that was searched.
    async fn sent_or_received(&self, address: &str, mut below: Height) -> (Vec<Vec<Cell>>, Height) {
        let until = Instant::now() + SEARCH_TIME_LIMIT;
        let mut rows = vec![];
        while rows.len() < ROWS && Instant::now() < until && below > self.reader.initial_height() {
            let reader = self.reader.clone();
            let Ok((non_empty, seen)) = reading(move || next_non_empty(&reader, below, until)).await else {
                break;
            };
            below = seen;
            for height in non_empty {
                let block = self.block_at(height).await;
                let txs = block["transactions"].as_array().into_iter().flatten();
                let is_of =
                    |tx: &&Value| [&tx["from"], &tx["to"]].iter().any(|side| side.as_str() == Some(address));
                for tx in txs.filter(is_of) {
                    let link = path(&[b"find", text(tx, "hash").as_bytes()]);
                    let mut row = vec![Cell::text(height.to_string()).to(format!("block/{height}"))];
                    row.push(Cell::code(short(text(tx, "hash"))).to(link));
                    row.extend(transfer(tx));
                    rows.push(row);
                }
            }
        }
        (rows, below)
    }

    async fn account(&self, address: &str, before: Option<Height>) -> Sheet {
        let query = async |method| self.query(method, json!([address, "latest"])).await;
        let code = query("eth_getCode").await;
        let bytes = code.as_str().map_or(0, |code| code.len().saturating_sub(2) / 2);
        let fields = vec![
            ("Address".to_owned(), Cell::code(address)),
            ("Balance".to_owned(), Cell::text(format!("{} ether", ether(&query("eth_getBalance").await)))),
            (
                "Transactions sent".to_owned(),
                Cell::text(number(&query("eth_getTransactionCount").await).to_string()),
            ),
            (
                "Code".to_owned(),
                Cell::text(match bytes {
                    0 => "none: no contract".to_owned(),
                    bytes => format!("{bytes} bytes"),
                }),
            ),
        ];
        let from = before.unwrap_or(self.reader.tip().height.next());
        let (rows, below) = self.sent_or_received(address, from).await;
        let more = (below > self.reader.initial_height()).then(|| {
            let older = path(&[b"account", address.as_bytes(), below.to_string().as_bytes()]);
            Cell::text(format!("Before block {below}")).to(older)
        });
        let title = format!("Transactions in blocks {below} to {}", from.previous());
        let table =
            Table { title, columns: vec!["Block", "Hash", "From", "To", "Ether", "What"], rows, more };
        let title = if bytes == 0 { "Account" } else { "Contract" };
        Sheet { title: title.to_owned(), fields, tables: vec![table], live: false, go: None }
    }

    /// Renders the contract calls that a transaction made, in order.
    async fn calls(&self, hash: &str) -> Option<Sheet> {
        let trace = self.query("debug_traceTransaction", json!([hash, {"tracer": "callTracer"}])).await;
        trace.as_object()?;
        let mut rows = vec![];
        let mut next = vec![(0, &trace)];
        while let Some((depth, call)) = next.pop() {
            if rows.len() == CALLS {
                break;
            }
            let failed = call["error"].as_str().map(|error| Cell::text(error).state(State::Failed));
            rows.push(vec![
                Cell::text(format!("{}{}", "· ".repeat(depth), text(call, "type").to_lowercase())),
                account(text(call, "from")),
                account(text(call, "to")),
                Cell::text(ether(&call["value"])),
                Cell::code(text(call, "input").chars().take(10).collect::<String>()),
                Cell::text(number(&call["gasUsed"]).to_string()),
                failed.unwrap_or_else(|| Cell::text("ok").state(State::Done)),
            ]);
            next.extend(call["calls"].as_array().into_iter().flatten().rev().map(|call| (depth + 1, call)));
        }
        let columns = vec!["Call", "From", "To", "Ether", "Function", "Gas", "Result"];
        let table = Table { title: String::new(), columns, rows, more: None };
        let back = ("Transaction".to_owned(), Cell::code(hash).to(path(&[b"find", hash.as_bytes()])));
        Some(Sheet {
            title: "Calls".to_owned(),
            fields: vec![back],
            tables: vec![table],
            live: false,
            go: None,
        })
    }
}

impl Explorer for Accounts {
    fn block<'a>(&'a self, block: &'a Block, from: usize) -> BoxFuture<'a, Option<Part>> {
        async move {
            let shown = self.block_at(block.height()).await;
            // The result is null until the block is executed.
            shown.as_object()?;
            let txs = shown["transactions"].as_array().into_iter().flatten();
            let txs: HashMap<&str, &Value> = txs.map(|tx| (text(tx, "hash"), tx)).collect();
            let row = |(index, tx): (usize, &Tx)| {
                let hash = eth_hash(tx);
                let link = format!("tx/{}/{index}", block.height());
                let mut row = vec![Cell::text(index.to_string()).to(link), Cell::code(short(&hash))];
                match txs.get(hash.as_str()) {
                    Some(tx) => row.extend(transfer(tx)),
                    None => row.extend([
                        Cell::default(),
                        Cell::default(),
                        Cell::default(),
                        Cell::text("skipped: invalid").state(State::Failed),
                    ]),
                }
                row
            };
            let rows: Vec<_> = block.txs().iter().enumerate().skip(from).take(TXS).map(row).collect();
            let gas = format!("{} of {}", number(&shown["gasUsed"]), number(&shown["gasLimit"]));
            let fields = vec![
                ("Ethereum hash".to_owned(), Cell::code(text(&shown, "hash"))),
                ("Gas used".to_owned(), Cell::text(gas)),
            ];
            let columns = vec!["#", "Hash", "From", "To", "Ether", "What"];
            let table = Table { title: "Transactions".to_owned(), columns, rows, more: None };
            Some(Part { fields, tables: if table.rows.is_empty() { vec![] } else { vec![table] } })
        }
        .boxed()
    }

    fn tx<'a>(&'a self, _: Option<Height>, tx: &'a Tx) -> BoxFuture<'a, Part> {
        async move {
            let hash = eth_hash(tx);
            let shown = self.query("eth_getTransactionByHash", json!([hash])).await;
            let receipt = self.query("eth_getTransactionReceipt", json!([hash])).await;
            let mut fields = vec![("Ethereum hash".to_owned(), Cell::code(&hash))];
            if shown.is_null() {
                return Part { fields, tables: vec![] };
            }
            fields.push(("From".to_owned(), account(text(&shown, "from"))));
            fields.push(match (shown["to"].as_str(), receipt["contractAddress"].as_str()) {
                (Some(to), _) => ("To".to_owned(), account(to)),
                (None, Some(created)) => ("New contract".to_owned(), account(created)),
                (None, None) => ("To".to_owned(), Cell::text("a new contract")),
            });
            fields.push(("Amount".to_owned(), Cell::text(format!("{} ether", ether(&shown["value"])))));
            let data = text(&shown, "input");
            if data.len() > 2 {
                let rest = if data.len() > DATA { "…" } else { "" };
                let begin: String = data.chars().take(DATA).collect();
                fields.push(("Data".to_owned(), Cell::code(format!("{begin}{rest}"))));
                let calls = Cell::text("which contracts it called").to(path(&[b"calls", hash.as_bytes()]));
                fields.push(("Calls".to_owned(), calls));
            }
            let mut tables = vec![];
            if !receipt.is_null() {
                fields.push((
                    "Result".to_owned(),
                    match receipt["status"].as_str() {
                        Some("0x1") => Cell::text("success").state(State::Done),
                        _ => Cell::text("reverted").state(State::Failed),
                    },
                ));
                let (gas, price) = (number(&receipt["gasUsed"]), number(&receipt["effectiveGasPrice"]));
                let fee = format!("{} ether for {gas} gas", in_ether(gas * price));
                fields.push(("Fee".to_owned(), Cell::text(fee)));
                tables.extend(logs(&receipt));
            }
            Part { fields, tables }
        }
        .boxed()
    }

    fn find<'a>(&'a self, text: &'a str) -> BoxFuture<'a, Option<String>> {
        async move {
            let name = format!("0x{}", text.strip_prefix("0x").unwrap_or(text).to_lowercase());
            match hex::decode(&name[2..]).ok()?.len() {
                20 => Some(path(&[b"account", name.as_bytes()])),
                32 => {
                    let block = self.query("eth_getHeaderByHash", json!([name])).await;
                    match block["number"].as_str() {
                        Some(_) => Some(format!("block/{}", number(&block["number"]))),
                        None => self.tx_path(&name).await,
                    }
                }
                _ => None,
            }
        }
        .boxed()
    }

    fn sheet<'a>(&'a self, path: &'a [Vec<u8>]) -> BoxFuture<'a, Option<Sheet>> {
        async move {
            let words: Vec<&str> = path.iter().filter_map(|part| std::str::from_utf8(part).ok()).collect();
            match words.as_slice() {
                ["account", address] => Some(self.account(address, None).await),
                ["account", address, before] => {
                    Some(self.account(address, before.parse().ok().map(Height)).await)
                }
                ["calls", hash] => self.calls(hash).await,
                ["pending", hash] => self.pending(hash).await,
                _ => None,
            }
        }
        .boxed()
    }
}

/// Searches backwards for non-empty blocks, starting just under the height `below`. Returns their heights and
/// the lowest height that was searched.
fn next_non_empty(
    reader: &Reader,
    mut below: Height,
    until: Instant,
) -> Result<(Vec<Height>, Height), StoreError> {
    let mut non_empty = vec![];
    while non_empty.len() < BLOCKS_PER_SEARCH_STEP
        && Instant::now() < until
        && below > reader.initial_height()
    {
        below = below.previous();
        match reader.block(below)? {
            Some(block) if block.txs().is_empty() => {}
            Some(_) => non_empty.push(below),
            // This node does not keep this block or older ones, so report the search as complete.
            None => return Ok((non_empty, reader.initial_height())),
        }
    }
    Ok((non_empty, below))
}

fn eth_hash(tx: &Tx) -> String {
    keccak256(&tx.0).to_string()
}

fn text<'a>(value: &'a Value, field: &str) -> &'a str {
    value[field].as_str().unwrap_or_default()
}

fn number(value: &Value) -> U256 {
    value.as_str().and_then(|text| text.parse().ok()).unwrap_or_default()
}

fn ether(value: &Value) -> String {
    in_ether(number(value))
}

fn in_ether(wei: U256) -> String {
    let text = format_ether(wei);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

fn account(address: &str) -> Cell {
    match address {
        "" => Cell::default(),
        address => Cell::code(address).to(path(&[b"account", address.as_bytes()])),
    }
}

/// Returns the cells for a transaction's sender, recipient, amount and kind.
fn transfer(tx: &Value) -> [Cell; 4] {
    let data = text(tx, "input");
    let what = match (tx["to"].is_null(), data.len()) {
        (true, _) => Cell::text("new contract"),
        (false, ..=2) => Cell::text("transfer"),
        (false, _) => Cell::code(format!("call {}", data.chars().take(10).collect::<String>())),
    };
    let brief = |side: &str| {
        let cell = account(text(tx, side));
        Cell { text: short(&cell.text), ..cell }
    };
    [brief("from"), brief("to"), Cell::text(ether(&tx["value"])), what]
}

/// Renders a receipt's logs. The standard token events `Transfer` and `Approval` are decoded.
fn logs(receipt: &Value) -> Option<Table> {
    let logs = receipt["logs"].as_array().filter(|logs| !logs.is_empty())?;
    let row = |log: &Value| {
        let topics: Vec<&str> =
            log["topics"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        let party = |topic: Option<&&str>| {
            let address = topic.and_then(|topic| Some(format!("0x{}", topic.get(26..)?)));
            address.map_or_else(Cell::default, |address| account(&address))
        };
        let (name, last) = match topics.first() {
            Some(&TRANSFER) => ("Transfer", topics.get(3)),
            Some(&APPROVAL) => ("Approval", topics.get(3)),
            first => {
                let data: String = text(log, "data").chars().take(66).collect();
                let name = first.map_or_else(Cell::default, |topic| Cell::code(short(topic)));
                return vec![
                    account(text(log, "address")),
                    name,
                    Cell::default(),
                    Cell::default(),
                    Cell::code(data),
                ];
            }
        };
        let amount = last.map_or_else(|| number(&log["data"]), |id| id.parse().unwrap_or_default());
        let name = Cell::text(name);
        vec![
            account(text(log, "address")),
            name,
            party(topics.get(1)),
            party(topics.get(2)),
            Cell::text(amount.to_string()),
        ]
    };
    let columns = vec!["Contract", "Event", "From", "To", "Amount or data"];
    Some(Table { title: "Logs".to_owned(), columns, rows: logs.iter().map(row).collect(), more: None })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_transfer_is_read_from_its_log() {
        let topic = |end: &str| format!("0x{}{end}", "0".repeat(24));
        let (one, two) = ("11".repeat(20), "22".repeat(20));
        let topics = json!([TRANSFER, topic(&one), topic(&two)]);
        let log = json!({ "address": format!("0x{}", "33".repeat(20)), "topics": topics, "data": "0x1f4" });
        let table = logs(&json!({ "logs": [log] })).unwrap();
        let row: Vec<&str> = table.rows[0].iter().map(|cell| cell.text.as_str()).collect();
        assert_eq!(row[1..], ["Transfer", &format!("0x{one}"), &format!("0x{two}"), "500"]);
        assert_eq!(logs(&json!({ "logs": [] })), None);
    }

    #[test]
    fn amounts_are_in_ether_without_zeros_at_the_end() {
        assert_eq!(ether(&json!("0xde0b6b3a7640000")), "1");
        assert_eq!(ether(&json!("0x16345785d8a0000")), "0.1");
        assert_eq!(ether(&json!("0x0")), "0");
        assert_eq!(ether(&json!("0x1")), "0.000000000000000001");
    }
}
