//! The explorer's search by height, hash or app-specific name.

use std::time::Duration;

use baton_messages::types::{Hash, Height, Place};
use baton_storage::{Reader, StoreError};
use tokio::time::Instant;

use super::{Cell, Sheet, Source, path, reading};

/// Time that one request may spend scanning old blocks.
const SCAN_TIME_LIMIT: Duration = Duration::from_millis(300);

/// The result of scanning blocks for a transaction.
enum Searched {
    Found(Place),
    /// The scan stopped at this height without finding the transaction. Lower blocks have not been scanned.
    Until(Height),
}

impl Source {
    /// Resolves a search term.
    ///
    /// A scan for a transaction stops after `SCAN_TIME_LIMIT`. A later request can continue the scan by
    /// setting `before`. Only the blocks below that height are then scanned.
    pub(super) async fn find(&self, text: &str, before: Option<Height>) -> Result<Sheet, StoreError> {
        let go = |go: String| Ok(Sheet { go: Some(go), ..Sheet::default() });
        let text = text.trim();
        let tip = self.reader.tip().height;
        if let Some(height) = height(text)
            && (self.reader.initial_height()..=tip).contains(&height)
        {
            return go(format!("block/{height}"));
        }
        if before.is_none()
            && let Some(app) = &self.app
            && let Some(found) = app.find(text).await
        {
            return go(found);
        }
        let Some(hash) = hash(text) else {
            let why = format!("Found no block, transaction or key {text:?}. The newest block is {tip}.");
            return Ok(message(why));
        };
        if before.is_none() {
            let reader = self.reader.clone();
            if let Some(height) = reading(move || reader.height_of(&hash)).await? {
                return go(format!("block/{height}"));
            }
            if self.waits(hash).await {
                return go(format!("tx/{hash}"));
            }
            if let Some(place) = self.place(hash).await {
                return go(format!("tx/{}/{}", place.height, place.index));
            }
        }
        let (reader, from) = (self.reader.clone(), before.unwrap_or(tip.next()));
        match reading(move || search(&reader, hash, from)).await? {
            Searched::Found(place) => go(format!("tx/{}/{}", place.height, place.index)),
            Searched::Until(height) if height <= self.reader.initial_height() => {
                Ok(message(format!("No block and no transaction has the hash {hash}.")))
            }
            Searched::Until(height) => {
                let mut sheet =
                    message(format!("Found no transaction with this hash in block {height} and later."));
                let older = path(&[b"find", text.as_bytes(), height.to_string().as_bytes()]);
                sheet.fields.push(("Older blocks".to_owned(), Cell::text("continue the search").to(older)));
                Ok(sheet)
            }
        }
    }
}

fn message(why: String) -> Sheet {
    let fields = vec![("Result".to_owned(), Cell::text(why))];
    // The block or transaction may still arrive.
    Sheet { title: "Search".to_owned(), live: true, fields, ..Sheet::default() }
}

/// Parses a height as the page, a wallet or JSON-RPC shows it: `1 234`, `1,234`, `block 46`, `#46` or `0x2e`.
pub(super) fn height(text: &str) -> Option<Height> {
    let text = text.to_lowercase().replace(|letter: char| letter.is_whitespace() || letter == ',', "");
    let number = text.trim_start_matches("block").trim_start_matches('#');
    let parsed = match number.strip_prefix("0x") {
        // An address or a hash can be a small number too.
        Some(digits) if digits.len() > 16 => return None,
        Some(digits) => u64::from_str_radix(digits, 16),
        None => number.parse(),
    };
    parsed.ok().map(Height)
}

/// Parses a hex hash with an optional `0x` prefix.
pub(super) fn hash(text: &str) -> Option<Hash> {
    let text = text.strip_prefix("0x").unwrap_or(text);
    Some(Hash(hex::decode(text).ok()?.try_into().ok()?))
}

/// Scans blocks backwards for a transaction, starting below `before`, for at most `SCAN_TIME_LIMIT`.
fn search(reader: &Reader, hash: Hash, before: Height) -> Result<Searched, StoreError> {
    let (since, first) = (Instant::now(), reader.first_height_with_body());
    let mut height = before;
    while height > first && since.elapsed() < SCAN_TIME_LIMIT {
        height = height.previous();
        let Some(block) = reader.block(height)? else { break };
        if let Some(index) = block.txs().iter().position(|tx| tx.hash() == hash) {
            let index = u32::try_from(index).unwrap_or(u32::MAX);
            return Ok(Searched::Found(Place { height, index, header_hash: block.hash() }));
        }
    }
    Ok(Searched::Until(height))
}
