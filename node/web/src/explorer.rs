//! The block explorer on the status page.
//!
//! The server describes each view as a *sheet*: a set of labelled cells and tables that may link to other
//! sheets. The page can render any sheet, so an app can extend the explorer without adding JavaScript. Cell
//! contents are always rendered as text, never as markup.

mod chain;
pub mod kv;
mod minute;
mod recent;
mod routes;
mod search;

use std::sync::Arc;

use actix::Recipient;
use baton_messages::chain::Block;
use baton_messages::engine::GetPosition;
use baton_messages::sequencer::{AwaitTx, CheckQueued};
use baton_messages::types::{Hash, Height, Timestamp, Tx};
use baton_storage::Reader;
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use serde::{Deserialize, Serialize};

pub use chain::TXS;
pub use chain::reading;
pub(crate) use routes::router;

/// An app's extension of the explorer. Without an extension, transactions are shown as raw bytes.
pub trait Explorer: Send + Sync + 'static {
    /// Describes a block and its transactions, starting at transaction index `from`. If this returns `None`,
    /// the explorer lists the raw transactions.
    fn block<'a>(&'a self, block: &'a Block, from: usize) -> BoxFuture<'a, Option<Part>> {
        let _ = (block, from);
        ready(None).boxed()
    }

    /// Describes a transaction and its result. `height` is the block that contains it, if any.
    ///
    /// Leading fields that have a [`State`] are shown as the transaction's result, above all others.
    fn tx<'a>(&'a self, height: Option<Height>, tx: &'a Tx) -> BoxFuture<'a, Part> {
        let _ = (height, tx);
        ready(Part::default()).boxed()
    }

    /// Looks up a transaction by the hash that the app's users know, if that is not its hash in the queue.
    fn locate(&self, hash: Hash) -> BoxFuture<'_, Option<Located>> {
        let _ = hash;
        ready(None).boxed()
    }

    /// Resolves a search term, such as an address, to the path of a sheet.
    fn find<'a>(&'a self, text: &'a str) -> BoxFuture<'a, Option<String>> {
        let _ = text;
        ready(None).boxed()
    }

    /// Returns the app-specific sheet with the given path segments.
    fn sheet<'a>(&'a self, path: &'a [Vec<u8>]) -> BoxFuture<'a, Option<Sheet>> {
        let _ = path;
        ready(None).boxed()
    }

    /// Returns the settings with which an Ethereum wallet connects to the chain.
    fn wallet(&self) -> Option<Wallet> {
        None
    }

    /// Returns the first block with a list of senders and that list's mode, if the chain has one.
    fn sender_list(&self) -> Option<(u64, String)> {
        None
    }
}

/// The result of looking up a transaction by the app's hash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Located {
    /// The transaction is at this index of the block's transactions.
    InBlock(Height, usize),
    /// The transaction is in no stored block. The sheet describes its state.
    Elsewhere(Sheet),
}

/// The chain's settings for an Ethereum wallet (EIP-3085).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wallet {
    /// The chain id in hex, because it may exceed the integers of JavaScript.
    pub chain_id: String,
    /// The symbol of the native coin.
    pub symbol: String,
    /// The JSON-RPC URL. Without it, the page uses its own host with `port`.
    pub url: Option<String>,
    /// The node's JSON-RPC port.
    pub port: Option<u16>,
}

/// The explorer's data sources.
#[derive(Clone)]
pub(crate) struct Source {
    /// Reads blocks from the store.
    pub reader: Reader,
    /// Reports the engine's height. `None` on a witness or light node.
    pub position: Option<Recipient<GetPosition>>,
    /// The sequencer's queue. `None` on a node that accepts no transactions.
    pub queue: Option<Queue>,
    /// The app's extension.
    pub app: Option<Arc<dyn Explorer>>,
}

/// The sequencer's ports for looking up queued and recently committed transactions.
#[derive(Clone, Debug)]
pub struct Queue {
    /// Reports which transactions are in the queue.
    pub which_wait: Recipient<CheckQueued>,
    /// Reports a transaction's position and result if it is in a recent block.
    pub await_tx: Recipient<AwaitTx>,
}

/// One view of the explorer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Sheet {
    /// The heading.
    pub title: String,
    /// Whether the content can still change, in which case the page polls it.
    pub live: bool,
    /// Labelled values.
    pub fields: Vec<(String, Cell)>,
    /// Tables shown below the fields.
    pub tables: Vec<Table>,
    /// The path of a sheet to redirect to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub go: Option<String>,
}

/// Content to add to a sheet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Part {
    /// Labelled values.
    pub fields: Vec<(String, Cell)>,
    /// Tables shown below the fields.
    pub tables: Vec<Table>,
}

/// A table on a sheet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Table {
    /// The heading.
    pub title: String,
    /// The column headings.
    pub columns: Vec<&'static str>,
    /// The rows, with one cell per column.
    pub rows: Vec<Vec<Cell>>,
    /// A link to the next page of rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub more: Option<Cell>,
}

/// A value on a sheet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Cell {
    pub text: String,
    /// The path of the sheet that this cell links to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub link: Option<String>,
    /// A timestamp in nanoseconds since the Unix epoch, which the page shows as an age.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<u64>,
    /// A state, which the page shows as an icon and a colour.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<State>,
    /// Whether to format the text as code. Used for hashes, addresses and bytes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub code: bool,
}

/// The state of a processing step, such as execution or DA inclusion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Done,
    /// The step is pending.
    Waits,
    Failed,
}

impl Cell {
    #[must_use]
    pub fn text(text: impl Into<String>) -> Self {
        Self { text: text.into(), ..Self::default() }
    }

    /// Creates a cell for a hash, an address or bytes.
    #[must_use]
    pub fn code(text: impl Into<String>) -> Self {
        Self { code: true, ..Self::text(text) }
    }

    /// Creates a cell that shows the age of a timestamp.
    #[must_use]
    pub fn time(time: Timestamp) -> Self {
        Self { time: Some(time.0), ..Self::default() }
    }

    /// Adds a link.
    #[must_use]
    pub fn to(self, link: impl Into<String>) -> Self {
        Self { link: Some(link.into()), ..self }
    }

    /// Adds a state icon.
    #[must_use]
    pub fn state(self, state: State) -> Self {
        Self { state: Some(state), ..self }
    }
}

/// Builds the path of a sheet from segments, which may contain arbitrary bytes. Each segment is
/// percent-encoded.
#[must_use]
pub fn path(parts: &[&[u8]]) -> String {
    let parts = parts.iter().map(|part| percent_encode(part, NON_ALPHANUMERIC).to_string());
    parts.collect::<Vec<_>>().join("/")
}

/// Abbreviates a long hash or address to its start and end.
#[must_use]
pub fn short(text: &str) -> String {
    match (text.get(..10), text.get(text.len().saturating_sub(6)..)) {
        (Some(first), Some(last)) if text.len() > 20 => format!("{first}…{last}"),
        _ => text.to_owned(),
    }
}

/// Renders bytes as text if they are printable UTF-8, and as hex otherwise. Truncates to `most` characters.
#[must_use]
pub(crate) fn shown(bytes: &[u8], most: usize) -> Cell {
    let begin = &bytes[..bytes.len().min(most * 4)];
    let valid = begin.utf8_chunks().next().map_or("", |chunk| chunk.valid());
    // Tolerate up to three invalid bytes at the end, because the truncation may have split a character.
    let is_text = begin.len() - valid.len() < 4 && !valid.chars().any(char::is_control) && !valid.is_empty();
    if !is_text {
        let hex = hex::encode(&bytes[..bytes.len().min(most / 2)]);
        let rest = if bytes.len() > most / 2 { "…" } else { "" };
        return Cell::code(format!("0x{hex}{rest}"));
    }
    let mut text: String = valid.chars().take(most).collect();
    if text.len() < bytes.len() {
        text.push('…');
    }
    Cell::text(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printable_bytes_are_shown_as_text_and_others_as_hex() {
        assert_eq!(shown("a=<b>ä".as_bytes(), 20), Cell::text("a=<b>ä"));
        assert_eq!(shown("ääää".as_bytes(), 2), Cell::text("ää…"));
        assert_eq!(shown(b"a\x00b", 20), Cell::code("0x610062"));
        assert_eq!(shown(&[0xff; 40], 4), Cell::code("0xffff…"));
        assert_eq!(shown(b"", 4), Cell::code("0x"));
    }

    #[test]
    fn path_segments_are_percent_encoded() {
        assert_eq!(path(&[b"key", b"a/b?"]), "key/a%2Fb%3F");
    }
}
