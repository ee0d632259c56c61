//! An account's sheet. Its transactions come from the index by address. Blocks outside the index are read from the
//! newest down, a part of the chain per request.

use std::cmp::Reverse;
use std::ops::RangeInclusive;
use std::time::Duration;

use alloy_primitives::{Address, Bytes, U64, U256, keccak256};
use baton_eth_rpc::error::RpcError;
use baton_messages::types::Height;
use baton_storage::{Reader, StoreError};
use baton_web::explorer::{Cell, Part, Sheet, Table, reading};
use serde_json::json;
use tokio::time::Instant;

use super::Accounts;
use super::answers::{Log, Transaction};
use super::cells::{account, block_link, brief, field, tx_link, unreadable};
use super::logs::named_values;

/// Maximum time that one request spends searching for an account's transactions.
const SEARCH_TIME_LIMIT: Duration = Duration::from_millis(400);
/// Number of an account's transactions, and of its token transfers, per page.
const ROWS: usize = 25;
/// Maximum number of blocks that one request searches for token transfers, whose parties are not in the index.
const TOKEN_BLOCKS: u64 = 100_000;
/// The start of the code of an account that delegates to a contract (EIP-7702).
const DELEGATION: [u8; 3] = [0xef, 0x01, 0x00];

/// The position at which a search continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cursor {
    /// The search starts in the block below this height.
    below: Height,
    /// Number of the account's transactions in that block that earlier pages have shown.
    shown: usize,
}

impl Cursor {
    /// The position of the first page.
    const NEWEST: Self = Self { below: Height(u64::MAX), shown: 0 };

    /// Parses the path segments after the address.
    pub(super) fn parse(words: &[&str]) -> Option<Self> {
        let (below, shown) = match words {
            [] => return Some(Self::NEWEST),
            [below] => (below.parse().ok()?, 0),
            [below, shown] => (below.parse().ok()?, shown.parse().ok()?),
            _ => return None,
        };
        Some(Self { below: Height(below), shown })
    }
}

/// The result of one request's search.
struct Searched {
    rows: Vec<Vec<Cell>>,
    /// The lowest and highest block that may have transactions, and that no earlier page has reached.
    busy: Option<RangeInclusive<u64>>,
    next: Cursor,
    /// Whether all blocks were searched through the index.
    is_indexed: bool,
}

impl Accounts {
    pub(super) async fn account(&self, address: Address, cursor: Cursor) -> Result<Sheet, RpcError> {
        // The pool is read before the head, so a transaction that is mined meanwhile is in one of the tables.
        let waiting = if cursor == Cursor::NEWEST { self.waiting(address).await } else { Part::default() };
        let head = Height(self.query::<U64>("eth_blockNumber", json!([])).await?.to());
        let at = || json!([address, "latest"]);
        let balance: U256 = self.query("eth_getBalance", at()).await?;
        let nonce: U64 = self.query("eth_getTransactionCount", at()).await?;
        let code: Bytes = self.query("eth_getCode", at()).await?;
        let delegate = code.strip_prefix(&DELEGATION).and_then(|rest| Address::try_from(rest).ok());
        let mut fields = vec![
            field("Address", Cell::code(address.to_string())),
            field("Balance", Cell::text(self.network.coin.format(balance))),
            field("Transactions sent", Cell::text(nonce.to_string())),
            match (delegate, code.len()) {
                (Some(delegate), _) => field("Delegates to", account(delegate)),
                (None, 0) => field("Code", Cell::text("none: no contract")),
                (None, bytes) => field("Code", Cell::text(format!("{bytes} bytes"))),
            },
        ];
        let is_contract = !code.is_empty() && delegate.is_none();
        if is_contract {
            fields.extend(self.token_fields(address).await?);
        }
        fields.extend(waiting.fields);
        let mut tables = waiting.tables;
        let start = Cursor { below: cursor.below.min(head.next()), ..cursor };
        let Searched { rows, busy, next, is_indexed } = self.search(address, start).await?;
        let more = (next.below > self.oldest()).then(|| {
            Cell::text("Older transactions").to(format!("account/{address}/{}/{}", next.below, next.shown))
        });
        let lowest = if next.shown > 0 { next.below.previous() } else { next.below };
        let scope = if is_indexed { "" } else { ", as sender or direct recipient" };
        let title = format!("Transactions in blocks {lowest} to {}{scope}", start.below.previous());
        let columns = vec!["Block", "Hash", "From", "To", "Amount", "What"];
        tables.push(Table { title, columns, rows, more });
        if let Some(blocks) = busy {
            tables.extend(self.token_tables(address, blocks).await.unwrap_or_else(|error| {
                vec![named_values("Token transfers".to_owned(), vec![field("Error", unreadable(&error))])]
            }));
        }
        let title = if is_contract { "Contract" } else { "Account" };
        Ok(Sheet { title: title.to_owned(), fields, tables, live: true, go: None })
    }

    /// Returns the lowest height at which the node has a block.
    fn oldest(&self) -> Height {
        self.reader.first_height_with_body().max(self.reader.initial_height())
    }

    /// Searches for the transactions of `address`, newest first.
    async fn search(&self, address: Address, mut next: Cursor) -> Result<Searched, RpcError> {
        let (until, oldest) = (Instant::now() + SEARCH_TIME_LIMIT, self.oldest());
        let (mut rows, mut busy) = (vec![], None::<RangeInclusive<u64>>);
        let mut is_indexed = true;
        while next.below > oldest {
            let found =
                if is_indexed { self.api.previous_match(address, next.below.0).await.ok() } else { None };
            is_indexed = found.is_some();
            let reader = self.reader.clone();
            let height = match &found {
                Some((number, _)) => Height(*number),
                None => reading(move || next_non_empty(&reader, next.below, oldest, until)).await?,
            };
            let txs = self.block_at(height).await?.map(|block| block.transactions).unwrap_or_default();
            if next.shown == 0 && (is_indexed || !txs.is_empty()) {
                let highest = if is_indexed { next.below.previous() } else { height };
                busy = Some(height.0..=busy.map_or(highest.0, |busy| *busy.end()));
            }
            let txs: Vec<&Transaction> = match found {
                Some((_, indices)) => indices.iter().filter_map(|index| txs.get(*index as usize)).collect(),
                None => txs.iter().filter(|tx| tx.involves(address) || tx.creates(address)).collect(),
            };
            let left = txs.len().saturating_sub(next.shown);
            let taken = left.min(ROWS - rows.len());
            for tx in txs[left - taken..left].iter().rev() {
                let summary = self.summary(tx, Some(address)).await?;
                rows.push([block_link(height.0)].into_iter().chain(summary).collect());
            }
            next = if taken < left {
                Cursor { below: height.next(), shown: next.shown + taken }
            } else {
                Cursor { below: height, shown: 0 }
            };
            if rows.len() == ROWS || Instant::now() >= until {
                break;
            }
        }
        Ok(Searched { rows, busy, next, is_indexed })
    }

    /// Returns the tables of an account's newest token transfers in `blocks`, and of its balances of those tokens.
    async fn token_tables(
        &self,
        address: Address,
        blocks: RangeInclusive<u64>,
    ) -> Result<Vec<Table>, RpcError> {
        let (transfer, party) = (keccak256("Transfer(address,address,uint256)"), address.into_word());
        let lowest = blocks.end().saturating_sub(TOKEN_BLOCKS - 1).max(*blocks.start());
        let more = (lowest > *blocks.start())
            .then(|| Cell::text("Older token transfers").to(format!("account/{address}/{lowest}")));
        let (from, to) = (U64::from(lowest), U64::from(*blocks.end()));
        let mut logs: Vec<Log> = vec![];
        for topics in [json!([transfer, party]), json!([transfer, null, party])] {
            let filter = json!([{ "fromBlock": from, "toBlock": to, "topics": topics }]);
            logs.extend(self.query::<Vec<Log>>("eth_getLogs", filter).await?);
        }
        logs.retain(|log| !log.is_of_coin());
        logs.sort_by_key(|log| Reverse((log.block_number, log.log_index)));
        logs.dedup_by_key(|log| (log.block_number, log.log_index));
        let range = if more.is_some() { format!("blocks {from} to {to}") } else { "these blocks".to_owned() };
        let title = match logs.len() {
            0 if more.is_none() => return Ok(vec![]),
            0..=ROWS => format!("Token transfers in {range}"),
            count => format!("Token transfers in {range}: the newest {ROWS} of {count}"),
        };
        logs.truncate(ROWS);
        let tokens = self.tokens(logs.iter().map(|log| log.address).collect()).await;
        let balances = self.balances(&tokens, address).await?;
        let row = |log: &Log| {
            let place = [block_link(log.block_number.to()), brief(tx_link(log.transaction_hash))];
            Some(place.into_iter().chain(tokens.transfer(log)?).collect())
        };
        let columns = vec!["Block", "Hash", "Token", "From", "To", "Amount"];
        let mut tables = vec![Table { title, columns, rows: logs.iter().filter_map(row).collect(), more }];
        if !balances.is_empty() {
            let title = "Balances of these tokens".to_owned();
            tables.push(Table { title, columns: vec!["Token", "Balance"], rows: balances, more: None });
        }
        Ok(tables)
    }
}

/// Returns the highest block under `below` that has transactions. At `oldest` or at the deadline, it returns the
/// last block that it has read.
fn next_non_empty(
    reader: &Reader,
    below: Height,
    oldest: Height,
    until: Instant,
) -> Result<Height, StoreError> {
    let mut height = below.previous();
    while height > oldest
        && Instant::now() < until
        && reader.block(height)?.is_some_and(|block| block.txs().is_empty())
    {
        height = height.previous();
    }
    Ok(height)
}
