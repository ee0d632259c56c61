//! The explorer's sheets (views) for blocks and transactions, which are the same for every app.

use std::sync::Arc;
use std::time::Duration;

use baton_messages::chain::{Block, Header};
use baton_messages::command::Lane;
use baton_messages::engine::{GetPosition, TxResult};
use baton_messages::sequencer::{AwaitTx, CheckQueued, Level, Outcome};
use baton_messages::types::{DaHeight, Hash, Height, Place, Tx};
use baton_storage::{Reader, StoreError};

use super::search::{hash, height};
use super::{Cell, Located, Part, Sheet, Source, State, Table, short, shown};

/// Number of blocks in the overview.
const LATEST: u64 = 8;
/// Number of blocks per page of the block list.
const LISTED: u64 = 50;
/// Number of transactions per page of a block.
pub const TXS: usize = 100;
/// Timeout for the actors' replies.
const REPLY_WITHIN: Duration = Duration::from_millis(250);

/// Runs a store read on a blocking thread.
pub async fn reading<T: Send + 'static>(
    read: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
) -> Result<T, StoreError> {
    #[allow(clippy::disallowed_methods, reason = "the explorer is no part of the simulation")]
    let read = tokio::task::spawn_blocking(read).await;
    read.unwrap_or_else(|failed| Err(StoreError::Io(failed.to_string())))
}

/// A block with its signing state and DA heights.
struct Found {
    header: Header,
    hash: Hash,
    block: Option<Arc<Block>>,
    is_signed: bool,
    da: [Option<DaHeight>; 2],
}

impl Found {
    fn read(reader: &Reader, height: Height) -> Result<Option<Self>, StoreError> {
        let (Some(header), Some(hash)) = (reader.header(height)?, reader.hash(height)?) else {
            return Ok(None);
        };
        let on_da = |lane| reader.da_height(lane, height);
        let da = [on_da(Lane::Header)?, on_da(Lane::Data)?];
        let is_signed = reader.signature(height)?.is_some();
        Ok(Some(Self { header, hash, block: reader.block(height)?, is_signed, da }))
    }

    fn is_empty(&self) -> bool {
        self.block.as_ref().is_some_and(|block| block.txs().is_empty())
    }

    /// Returns the fields that show the DA heights of the header and the data. An empty block has no data to
    /// post.
    fn on_da(&self) -> [(String, Cell); 2] {
        let at = |height: Option<DaHeight>| match height {
            Some(height) => Cell::text(format!("in DA block {height}")).state(State::Done),
            None => Cell::text("not yet").state(State::Waits),
        };
        let [header, data] = self.da;
        let data = if self.is_empty() { Cell::text("nothing to post: the block is empty") } else { at(data) };
        [("Header on DA".to_owned(), at(header)), ("Data on DA".to_owned(), data)]
    }
}

impl Source {
    /// Returns the sheet at `path`, or `None` if it does not exist.
    pub(super) async fn sheet(&self, path: &[Vec<u8>]) -> Result<Option<Sheet>, StoreError> {
        let words: Vec<&str> =
            path.iter().map(|part| std::str::from_utf8(part).unwrap_or_default()).collect();
        match (words.as_slice(), &self.app) {
            (["latest"], _) => self.blocks(None, LATEST).await.map(Some),
            (["blocks"], _) => self.blocks(None, LISTED).await.map(Some),
            (["blocks", before], _) => self.blocks(height(before), LISTED).await.map(Some),
            (["block", which, rest @ ..], _) => {
                let from = rest.first().and_then(|from| from.parse().ok()).unwrap_or(0);
                match (hash(which), height(which)) {
                    (Some(_), _) => self.find(which, None).await.map(Some),
                    (None, Some(height)) => self.block(height, from).await,
                    (None, None) => Ok(None),
                }
            }
            (["tx", which], _) => match hash(which) {
                Some(hash) => self.tx_by_hash(hash).await,
                None => Ok(None),
            },
            (["tx", at, index], _) => match (height(at), index.parse().ok()) {
                (Some(height), Some(index)) => self.tx(height, index).await,
                _ => Ok(None),
            },
            (["find", text], _) => self.find(text, None).await.map(Some),
            (["find", text, before], _) => self.find(text, height(before)).await.map(Some),
            (_, Some(app)) => Ok(app.sheet(path).await),
            _ => Ok(None),
        }
    }

    /// Lists the newest blocks, or the blocks below the height `before`.
    async fn blocks(&self, before: Option<Height>, count: u64) -> Result<Sheet, StoreError> {
        let reader = self.reader.clone();
        let list = move || {
            let last =
                before.map_or(reader.tip().height, |before| before.previous().min(reader.tip().height));
            let first = Height((last.0 + 1).saturating_sub(count)).max(reader.initial_height());
            let included = reader.da_progress().included;
            let mut rows = vec![];
            for height in (first.0..=last.0).rev().map(Height) {
                let Some(header) = reader.header(height)? else { break };
                let block = reader.block(height)?;
                let size = |bytes: usize| Cell::text(bytes.to_string());
                rows.push(vec![
                    Cell::text(height.to_string()).to(format!("block/{height}")),
                    Cell::time(header.time),
                    Cell::text(
                        block.as_ref().map_or_else(|| "?".to_owned(), |block| block.txs().len().to_string()),
                    ),
                    block.as_ref().map_or_else(Cell::default, |block| size(block.tx_bytes())),
                    if height <= included {
                        Cell::text("yes").state(State::Done)
                    } else {
                        Cell::text("not yet").state(State::Waits)
                    },
                ]);
            }
            let more = (first > reader.first_header())
                .then(|| Cell::text("Older blocks").to(format!("blocks/{first}")));
            Ok((rows, more, last > included))
        };
        let (rows, more, awaits_da) = reading(list).await?;
        let columns = vec!["Height", "Time", "Transactions", "Bytes", "On DA"];
        let table = Table { title: String::new(), columns, rows, more };
        Ok(Sheet {
            title: "Blocks".to_owned(),
            tables: vec![table],
            live: before.is_none() || awaits_da,
            ..Sheet::default()
        })
    }

    async fn found(&self, height: Height) -> Result<Option<Found>, StoreError> {
        let reader = self.reader.clone();
        reading(move || Found::read(&reader, height)).await
    }

    async fn block(&self, height: Height, from: usize) -> Result<Option<Sheet>, StoreError> {
        if (self.reader.initial_height()..self.reader.first_header()).contains(&height) {
            let first = self.reader.first_height_with_body();
            let reason = Cell::text(format!("This node keeps blocks from {first} on."));
            let fields = vec![("Pruned".to_owned(), reason)];
            return Ok(Some(Sheet { title: format!("Block {height}"), fields, ..Sheet::default() }));
        }
        let Some(found) = self.found(height).await? else { return Ok(None) };
        let Header { time, app_hash, proposer_address, .. } = &found.header;
        let field = |name: &str, cell: Cell| (name.to_owned(), cell);
        let (mut fields, mut tables) = (vec![field("Time", Cell::time(*time))], vec![]);
        if let Some(block) = &found.block {
            let size = format!("{}, {} bytes", block.txs().len(), block.tx_bytes());
            fields.push(field("Transactions", Cell::text(size)));
            let part = match &self.app {
                Some(app) => app.block(block, from).await,
                None => None,
            };
            let part = part.unwrap_or_else(|| plain(block, from));
            fields.splice(..0, part.fields);
            tables = part.tables;
            let next = from.saturating_add(TXS);
            if let Some(table) = tables.last_mut().filter(|_| next < block.txs().len()) {
                table.more = Some(Cell::text("Further transactions").to(format!("block/{height}/{next}")));
            }
        }
        if height > self.reader.first_header() {
            let before = height.previous();
            fields.push(field("Block before", Cell::text(before.to_string()).to(format!("block/{before}"))));
        }
        let is_tip = height >= self.reader.tip().height;
        if !is_tip {
            let next = height.next();
            fields.push(field("Next block", Cell::text(next.to_string()).to(format!("block/{next}"))));
        }
        // The page shows the fields from `Hash` on below the tables.
        fields.push(field("Hash", Cell::code(found.hash.to_string())));
        fields.push(field(
            "Signed by",
            if found.is_signed {
                Cell::code(hex::encode(proposer_address)).state(State::Done)
            } else {
                Cell::text("not yet").state(State::Waits)
            },
        ));
        fields.push(field("State root before it", Cell::code(hex::encode(app_hash))));
        fields.extend(found.on_da());
        let is_final = height <= self.reader.da_progress().included;
        Ok(Some(Sheet {
            title: format!("Block {height}"),
            live: !is_final || is_tip,
            fields,
            tables,
            go: None,
        }))
    }

    /// Builds the sheet for the app's hash of a transaction, or for its hash in the queue.
    async fn tx_by_hash(&self, hash: Hash) -> Result<Option<Sheet>, StoreError> {
        let located = match &self.app {
            Some(app) => app.locate(hash).await,
            None => None,
        };
        match located {
            Some(Located::InBlock(height, index)) => self.tx(height, index).await,
            Some(Located::Elsewhere(sheet)) => Ok(Some(sheet)),
            None => Ok(Some(self.queued(hash).await)),
        }
    }

    /// Builds the sheet of a committed transaction: its result, its content, and then its progress.
    async fn tx(&self, height: Height, index: usize) -> Result<Option<Sheet>, StoreError> {
        let Some(found) = self.found(height).await? else { return Ok(None) };
        let Some(tx) = found.block.as_ref().and_then(|block| block.txs().get(index)).cloned() else {
            return Ok(None);
        };
        let executed = match &self.position {
            Some(position) => {
                position.send(GetPosition).timeout(REPLY_WITHIN).await.ok().and_then(Result::ok)
            }
            None => None,
        };
        let is_executed = executed.is_some_and(|executed| executed.height >= height);
        let is_included = height <= self.reader.da_progress().included;
        let result = if is_executed { self.result(tx.hash()).await } else { None };
        let step = |is_done: bool, text: &str| {
            if is_done {
                Cell::text(text).state(State::Done)
            } else {
                Cell::text("not yet").state(State::Waits)
            }
        };
        let Part { mut fields, tables } = self.describe(height, &tx).await;
        let mut results = fields.iter().take_while(|(_, cell)| cell.state.is_some()).count();
        let mut execution = step(is_executed, "yes");
        if let Some(TxResult::Skipped(reason)) = result {
            execution = Cell::text(format!("skipped: {reason}")).state(State::Failed);
            fields.splice(..results, [("Result".to_owned(), execution.clone())]);
            results = 1;
        }
        let link = format!("block/{height}");
        let block = ("Block".to_owned(), Cell::text(height.to_string()).to(&link));
        fields.splice(results..results, [block, ("Time".to_owned(), Cell::time(found.header.time))]);
        let [_, data] = found.on_da();
        // The page shows the fields from `Accepted` on below the tables.
        fields.extend([
            ("Accepted".to_owned(), step(true, "yes")),
            ("Committed".to_owned(), step(true, &format!("block {height}")).to(link)),
            ("Executed".to_owned(), execution),
            data,
            ("Final".to_owned(), step(is_included && is_executed, "yes: cannot be undone")),
            ("Bytes".to_owned(), Cell::text(tx.0.len().to_string())),
            ("Hash in the queue".to_owned(), Cell::code(tx.hash().to_string())),
        ]);
        let live = !(is_included && is_executed);
        let title = format!("Transaction {index} of block {height}");
        Ok(Some(Sheet { title, live, fields, tables, go: None }))
    }

    /// Builds the sheet for a transaction hash. If the transaction is in a recent block, the sheet only
    /// redirects to the sheet of the committed transaction.
    async fn queued(&self, hash: Hash) -> Sheet {
        let waits = self.waits(hash).await;
        if !waits && let Some(place) = self.place(hash).await {
            let go = Some(format!("tx/{}/{}", place.height, place.index));
            return Sheet { go, ..Sheet::default() };
        }
        let title = "Transaction".to_owned();
        let mut fields = vec![("Hash".to_owned(), Cell::code(hash.to_string()))];
        fields.extend(if waits {
            vec![
                ("Accepted".to_owned(), Cell::text("yes: it is stored here").state(State::Done)),
                ("Committed".to_owned(), Cell::text("waiting for a block").state(State::Waits)),
            ]
        } else {
            vec![
                ("Accepted".to_owned(), Cell::text("not found in this node's queue or the newest blocks")),
                ("Older blocks".to_owned(), Cell::text("search them").to(format!("find/{hash}"))),
            ]
        });
        // A link can be opened before the transaction has reached this node.
        Sheet { title, live: true, fields, ..Sheet::default() }
    }

    /// Returns the app's description of a transaction, or else its raw content.
    async fn describe(&self, height: Height, tx: &Tx) -> Part {
        let mut part = match &self.app {
            Some(app) => app.tx(Some(height), tx).await,
            None => Part::default(),
        };
        if part.fields.is_empty() {
            part.fields.push(("Content".to_owned(), shown(&tx.0, 2_000)));
        }
        part
    }

    /// Returns whether a transaction is in this node's queue.
    pub(super) async fn waits(&self, hash: Hash) -> bool {
        let Some(queue) = &self.queue else { return false };
        let query = queue.which_wait.send(CheckQueued(vec![hash])).timeout(REPLY_WITHIN).await;
        query.is_ok_and(|waits| waits.first() == Some(&true))
    }

    /// Returns a transaction's position if it is in a recent block.
    pub(super) async fn place(&self, hash: Hash) -> Option<Place> {
        self.outcome(hash, Level::Committed).await.map(|outcome| outcome.place)
    }

    /// Returns a transaction's execution result. Results are retained only for recent blocks.
    async fn result(&self, hash: Hash) -> Option<TxResult> {
        self.outcome(hash, Level::Executed).await?.result
    }

    async fn outcome(&self, hash: Hash, level: Level) -> Option<Outcome> {
        let query = self.queue.as_ref()?.await_tx.send(AwaitTx { hash, level }).timeout(REPLY_WITHIN);
        query.await.ok()?.ok()
    }
}

/// Lists a block's transactions with their raw content.
pub(super) fn plain(block: &Block, from: usize) -> Part {
    let row = |(index, tx): (usize, &Tx)| {
        let link = format!("tx/{}/{index}", block.height());
        vec![
            Cell::text(index.to_string()).to(link),
            Cell::code(short(&tx.hash().to_string())),
            shown(&tx.0, 80),
        ]
    };
    let rows: Vec<_> = block.txs().iter().enumerate().skip(from).take(TXS).map(row).collect();
    let table =
        Table { title: "Transactions".to_owned(), columns: vec!["#", "Hash", "Content"], rows, more: None };
    Part { fields: vec![], tables: if table.rows.is_empty() { vec![] } else { vec![table] } }
}
