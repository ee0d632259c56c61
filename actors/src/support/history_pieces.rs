//! Transfers a history item that exceeds the size limit of a reply, in pieces.
//!
//! The pieces are consecutive parts of `length of the block (4 bytes, big-endian) | encoded block | record`, and a short
//! piece is the last. Each starts with the hash of the encoded block, because the block's signature and DA heights may
//! arrive during the transfer. All pieces come from one node, so that a false item has one culprit.

use std::time::Duration;

use baton_messages::codec;
use baton_messages::history::{HistoryItem, ReadHistory};
use baton_messages::types::{Hash, Height};
use bytes::{Buf, Bytes};
use tokio::time::{Instant, sleep};

/// Size of every piece but the last, without the hash. It is part of the protocol.
const PIECE_BYTES: usize = 4 << 20;

/// Time allowed per piece, on average.
const PIECE_TIME: Duration = Duration::from_secs(8);

/// Pause between two requests, which keeps them below a peer's rate limit.
const PAUSE: Duration = Duration::from_millis(100);

/// The meaning of a [`ReadHistory`].
///
/// The message has no field for a piece. Its range descends, so a `down_to` above `from` selects no items, and is
/// used for the index instead: `down_to = from + 1 + index`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Requested {
    /// The whole items in the range.
    Items,
    /// One piece of the item at `from`.
    Piece { index: u64 },
}

impl Requested {
    pub(crate) fn of(ReadHistory { from, down_to, .. }: ReadHistory) -> Self {
        if down_to <= from { Self::Items } else { Self::Piece { index: down_to.0 - from.0 - 1 } }
    }
}

/// Encodes [`Requested::Piece`] for the first wanted item.
fn piece_request(wanted: ReadHistory, index: u64) -> ReadHistory {
    ReadHistory { down_to: Height(wanted.from.0.saturating_add(index + 1)), ..wanted }
}

/// Returns the request for the last piece that the first wanted item can have, and the time allowed for all pieces.
pub(crate) fn up_to(wanted: ReadHistory, max_record_bytes: u64) -> (ReadHistory, Duration) {
    let last = max_record_bytes.saturating_add(codec::MAX_ENCODED as u64) / PIECE_BYTES as u64;
    (piece_request(wanted, last), PIECE_TIME * u32::try_from(last + 1).unwrap_or(u32::MAX))
}

/// An item that is encoded for a transfer in pieces.
#[derive(Debug)]
pub(crate) struct Pieces {
    version: Hash,
    bytes: Vec<u8>,
}

impl Pieces {
    pub(crate) fn of(item: &HistoryItem) -> Self {
        let block = codec::encode(&item.block);
        let length = u32::try_from(block.len()).expect("a block is within the codec's limit").to_be_bytes();
        Self { version: Hash::of(&block), bytes: [&length[..], &block, &item.record].concat() }
    }

    /// Returns a piece in the form of a reply, or `None` beyond the last one.
    pub(crate) fn get(&self, index: u64) -> Option<HistoryItem> {
        let rest = self.bytes.get(usize::try_from(index).ok()?.checked_mul(PIECE_BYTES)?..)?;
        let record = [&self.version.0[..], &rest[..rest.len().min(PIECE_BYTES)]].concat().into();
        Some(HistoryItem { record, block: None })
    }
}

/// Fetches whole items or pieces from one node, as `FetchHistory` specifies. Returns `None` if the node sends no item.
///
/// `ask` returns `None` if a request fails, and no items if the node lacks them or is busy.
pub(crate) async fn fetch<F: Future<Output = Option<Vec<HistoryItem>>>>(
    wanted: ReadHistory,
    ask: impl Fn(ReadHistory) -> F,
) -> Option<Vec<HistoryItem>> {
    let Requested::Piece { index: last } = Requested::of(wanted) else {
        return ask(wanted).await.filter(|items| !items.is_empty());
    };
    let mut bytes = Vec::new();
    let mut first_version = None;
    let mut next = 0;
    let mut deadline = Instant::now() + PIECE_TIME;
    while next <= last && Instant::now() < deadline {
        match ask(piece_request(wanted, next)).await?.pop() {
            Some(HistoryItem { record, .. }) => {
                let (version, piece) = record.split_first_chunk::<{ size_of::<Hash>() }>()?;
                if first_version.get_or_insert(*version) != version || piece.len() > PIECE_BYTES {
                    return None;
                }
                bytes.extend_from_slice(piece);
                if piece.len() < PIECE_BYTES {
                    return Some(vec![decode(bytes.into())?]);
                }
                next += 1;
                deadline += PIECE_TIME;
            }
            None if next == 0 => return None,
            // The node has the item, so it is busy.
            None => {}
        }
        sleep(PAUSE).await;
    }
    None
}

fn decode(mut bytes: Bytes) -> Option<HistoryItem> {
    let length = usize::try_from(bytes.try_get_u32().ok()?).ok()?;
    let block = codec::decode(bytes.get(..length)?).ok()?;
    Some(HistoryItem { record: bytes.slice(length..), block })
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::ready;

    use baton_messages::history::Parts;

    use super::*;

    const WANTED: ReadHistory = ReadHistory { from: Height(9), down_to: Height(1), parts: Parts::Records };

    fn item(byte: u8, length: usize) -> HistoryItem {
        HistoryItem { record: vec![byte; length].into(), block: None }
    }

    /// Fetches at most three pieces. `serve` receives the number of the request and the index of the piece.
    async fn fetched(serve: impl Fn(u64, u64) -> Option<HistoryItem>) -> (Option<Vec<HistoryItem>>, u64) {
        let count = Cell::new(0);
        let reply = |wanted| match Requested::of(wanted) {
            Requested::Piece { index } => serve(count.replace(count.get() + 1), index),
            Requested::Items => panic!("only pieces are requested"),
        };
        (
            fetch(piece_request(WANTED, 2), |wanted| ready(Some(Vec::from_iter(reply(wanted))))).await,
            count.get(),
        )
    }

    #[test]
    fn the_encoding_of_pieces_is_stable() {
        assert_eq!(Requested::of(WANTED), Requested::Items);
        assert_eq!(Requested::of(ReadHistory { down_to: WANTED.from, ..WANTED }), Requested::Items);
        assert_eq!(piece_request(WANTED, 0).down_to, Height(10));
        let expected = [&Hash::of(&[1, 0]).0[..], &[0, 0, 0, 2, 1, 0, 7]].concat();
        let pieces = Pieces::of(&item(7, 1));
        assert_eq!(pieces.get(0).unwrap().record, expected);
        assert_eq!((pieces.get(1), pieces.get(u64::MAX)), (None, None));
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_node_delivers_an_item_of_any_length() {
        // The length in the middle fills a piece exactly.
        for length in PIECE_BYTES - 7..=PIECE_BYTES - 5 {
            let pieces = Pieces::of(&item(7, length));
            let (items, _) =
                fetched(|number, index| if number == 1 { None } else { pieces.get(index) }).await;
            assert!(items == Some(vec![item(7, length)]), "{length}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_transfer_that_cannot_succeed_ends() {
        let full = |version| item(version, size_of::<Hash>() + PIECE_BYTES);
        assert_eq!(fetched(|_, _| None).await, (None, 1), "an earlier version");
        assert_eq!(fetched(|_, _| Some(full(0))).await, (None, 3), "an endless item");
        assert_eq!(fetched(|_, index| Some(full(u8::from(index > 0)))).await, (None, 2), "a changed item");
        assert_eq!(fetched(|_, _| Some(item(255, 40))).await, (None, 1), "a false length");
        assert_eq!(fetched(|_, index| (index == 0).then(|| full(0))).await.0, None, "a pruned item");
    }
}
