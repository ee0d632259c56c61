//! Tests of the standby buffer: limits, marks and the search for evicted data.

use std::sync::Arc;

use baton_messages::chain::{Metadata, SignedHeader};
use baton_messages::follow::Origin;

use super::*;

const NOW: Timestamp = Timestamp(1_000_000);

/// Returns a buffer for two pieces.
fn standby() -> Standby {
    Standby::new(Limits { ahead: 1, ..Limits::default() })
}

fn header(height: u64, proposer: u8, da: u64) -> Candidate {
    let time = Timestamp(height);
    let height = Height(height);
    let header = Header { height, time, proposer_address: vec![proposer].into(), ..Header::default() };
    let piece = Piece::Header(Arc::new(SignedHeader { header, ..SignedHeader::default() }));
    Candidate { piece, origin: Origin::Da(DaHeight(da)) }
}

fn data(height: u64, da: u64) -> Candidate {
    let metadata = Some(Metadata { height: Height(height), time: Timestamp(height), ..Metadata::default() });
    let piece = Piece::Posted { data: Arc::new(Data { metadata, txs: vec![] }), key: Hash::default() };
    Candidate { piece, origin: Origin::Da(DaHeight(da)) }
}

#[test]
fn an_evicted_header_leaves_its_da_height() {
    let mut standby = standby();
    for piece in [header(5, 1, 10), header(6, 1, 11), header(6, 1, 11)] {
        standby.insert(piece, NOW);
    }
    assert_eq!(standby.evicted_headers(Height(4)), None, "a copy takes no room");
    standby.insert(header(7, 2, 12), NOW);
    assert_eq!(standby.evicted_headers(Height(4)), Some(DaHeight(10)));
    assert_eq!(standby.evicted_headers(Height(5)), None);
    assert_eq!(standby.take_headers(&[1]), [header(6, 1, 11)]);
    standby.passed(Height(7));
    assert_eq!(standby.bytes(), 0);
}

#[test]
fn a_flood_is_bounded_and_every_piece_keeps_a_mark() {
    let mut standby = standby();
    let last = MAX_MARKS as u64 + 20;
    for at in (10..=last).chain([3, 2, 1]) {
        standby.insert(data(at, at), NOW);
    }
    assert_eq!((standby.items.len(), standby.arrivals.len(), standby.marks.len()), (2, 2, MAX_MARKS));
    for at in [3, 10, 500, last] {
        assert!(standby.evicted_data(Height(at)).is_some_and(|from| from <= DaHeight(at)), "{at}");
    }
}

#[test]
fn a_distant_piece_holds_the_cursor_for_a_limited_time() {
    let mut standby = standby();
    let limit = NOW.plus(MAX_MARK_LEAD);
    standby.insert(data(u64::MAX, 7), NOW);
    standby.insert(data(u64::MAX, 7), limit);
    standby.expire(Height(9), limit);
    assert_eq!(standby.lowest_da(), Some(DaHeight(7)));
    standby.expire(Height(10), limit.next());
    assert_eq!(standby.lowest_da(), None);
}

#[test]
fn the_search_doubles_its_radius_and_ends() {
    let mut standby = standby();
    let mut search = DataSearch::default();
    for height in 5..8 {
        standby.insert(data(height, 80), NOW);
    }
    let mut reread = |wanted, next| {
        let read = DaRead { next: DaHeight(next), head: DaHeight(110), strict_from: None };
        search.reread(Some(Height(wanted)), read, &standby).map(|from| from.0)
    };
    assert_eq!(reread(9, 111), None, "no data of this block was evicted");
    let rereads = [100, 104, 105, 105, 109, 111, 111, 111].map(|next| reread(5, next));
    assert_eq!(rereads, [None, None, Some(96), None, Some(92), Some(84), Some(80), None]);
}
