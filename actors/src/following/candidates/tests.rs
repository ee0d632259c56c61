//! Tests for the buffer of headers and data: matching, limits, twins and DA rereads.

use baton_messages::types::{Timestamp, Tx};

use super::*;

fn limits() -> Limits {
    Limits { ahead: 10, bytes: 2_000, per_height: 2 }
}

fn da(height: u64) -> Origin {
    Origin::Da(DaHeight(height))
}

fn peer() -> Origin {
    another("p")
}

fn another(name: &str) -> Origin {
    Origin::Peer(name.into())
}

fn data(height: u64, text: &str) -> Arc<Data> {
    let metadata = Metadata {
        chain_id: "c".into(),
        height: Height(height),
        time: Timestamp(height),
        last_data_hash: Bytes::from_static(b"last"),
    };
    let txs = if text.is_empty() { vec![] } else { vec![Tx(Bytes::copy_from_slice(text.as_bytes()))] };
    Arc::new(Data { metadata: Some(metadata), txs })
}

fn header(height: u64, text: &str) -> Arc<SignedHeader> {
    let header = Header {
        height: Height(height),
        time: Timestamp(height),
        chain_id: "c".into(),
        data_hash: data(height, text).commitment().to_bytes(),
        ..Header::default()
    };
    let signature = header.hash().to_bytes();
    Arc::new(SignedHeader { header, signature, ..SignedHeader::default() })
}

fn put_header(all: &mut Candidates, height: u64, text: &str, from: Origin) -> InsertOutcome {
    let header = header(height, text);
    let hash = header.header.hash();
    all.header(Height(0), header, hash, from)
}

fn put_data(all: &mut Candidates, height: u64, text: &str, from: Origin) -> InsertOutcome {
    let data = data(height, text);
    let commitment = data.commitment();
    all.data(Height(0), Height(height), data, commitment, from)
}

fn last() -> Bytes {
    Bytes::from_static(b"last")
}

#[test]
fn header_and_data_may_arrive_in_any_order_from_any_source() {
    let mut all = Candidates::new(limits());
    assert_eq!(put_data(&mut all, 1, "a=1", peer()), InsertOutcome::New);
    assert_eq!(all.ready(Height(1), &last()), None);
    assert_eq!(put_header(&mut all, 1, "a=1", da(5)), InsertOutcome::New);
    let ready = all.ready(Height(1), &last()).expect("both are here");
    assert_eq!((ready.header_da, ready.data_da), (Some(DaHeight(5)), None));
    assert_eq!(put_data(&mut all, 1, "a=1", da(6)), InsertOutcome::Known, "it is seen on DA now");
    assert_eq!(all.ready(Height(1), &last()).expect("both are here").data_da, Some(DaHeight(6)));
    assert_eq!(all.lowest_da(), Some(DaHeight(5)));
    all.passed(Height(1));
    assert!(all.is_empty());
    assert_eq!((all.bytes(), all.lowest_da()), (0, None));
}

#[test]
fn a_block_without_transactions_needs_its_header_only() {
    let mut all = Candidates::new(limits());
    put_header(&mut all, 1, "", da(5));
    let ready = all.ready(Height(1), &last()).expect("there are no data to wait for");
    assert_eq!(*ready.data, *data(1, ""), "as the aggregator gossips it");
}

#[test]
fn invalid_data_does_not_block_a_height() {
    let mut all = Candidates::new(limits());
    assert_eq!(put_data(&mut all, 1, "x=1", peer()), InsertOutcome::New);
    assert_eq!(put_data(&mut all, 1, "x=2", peer()), InsertOutcome::Dropped, "one of each peer");
    assert_eq!(put_data(&mut all, 1, "x=2", another("q")), InsertOutcome::New);
    assert_eq!(
        put_data(&mut all, 1, "a=1", another("r")),
        InsertOutcome::Dropped,
        "nobody knows yet which is right"
    );
    put_header(&mut all, 1, "a=1", da(5));
    assert_eq!(all.bytes(), header(1, "a=1").weight(), "the header says that both are wrong");
    assert_eq!(put_data(&mut all, 1, "x=1", peer()), InsertOutcome::Foreign);
    assert_eq!(put_data(&mut all, 1, "a=1", peer()), InsertOutcome::New);
    assert!(all.ready(Height(1), &last()).is_some());
}

#[test]
fn data_whose_timestamp_differs_from_its_headers_is_rejected() {
    let late = |text: &str| {
        let mut data = Data::clone(&data(1, text));
        data.metadata.as_mut().expect("it has some").time = Timestamp(2);
        Arc::new(data)
    };
    let put = |all: &mut Candidates, data: Arc<Data>| {
        let commitment = data.commitment();
        all.data(Height(0), Height(1), data, commitment, peer())
    };
    let mut all = Candidates::new(limits());
    assert_eq!(put(&mut all, late("a=1")), InsertOutcome::New);
    put_header(&mut all, 1, "a=1", da(5));
    assert_eq!(all.len(), 1, "the header says that they are another's");
    assert_eq!(put(&mut all, late("a=1")), InsertOutcome::Foreign);
    assert_eq!(put(&mut all, data(1, "a=1")), InsertOutcome::New);
}

#[test]
fn peer_data_must_reference_the_previous_data_hash() {
    let mut all = Candidates::new(limits());
    put_header(&mut all, 1, "a=1", peer());
    put_data(&mut all, 1, "a=1", peer());
    let other = Bytes::from_static(b"other");
    assert_eq!(all.ready(Height(1), &other), None);
    put_data(&mut all, 1, "a=1", da(3));
    assert!(all.ready(Height(1), &other).is_some(), "on DA the proposer has signed it");
}

#[test]
fn unlinked_data_from_peers_is_dropped_once_the_parent_is_known() {
    let mut all = Candidates::new(limits());
    let unlinked = |text: &str| {
        let mut data = Data::clone(&data(2, text));
        data.metadata.as_mut().expect("it has some").last_data_hash = Bytes::from_static(b"made up");
        Arc::new(data)
    };
    let put = |all: &mut Candidates, data: Arc<Data>, from| {
        let commitment = data.commitment();
        all.data(Height(0), Height(2), data, commitment, from)
    };
    assert_eq!(put(&mut all, unlinked("a=1"), another("liar")), InsertOutcome::New);
    assert_eq!(put(&mut all, unlinked(""), another("q")), InsertOutcome::New);
    assert_eq!(put_data(&mut all, 2, "a=1", another("honest")), InsertOutcome::Dropped, "there is no place");
    assert_eq!(put_data(&mut all, 2, "b=2", da(7)), InsertOutcome::New, "what is signed has one");
    assert_eq!(put_data(&mut all, 2, "c=3", da(7)), InsertOutcome::New);
    assert_eq!(put_data(&mut all, 2, "d=4", da(8)), InsertOutcome::Dropped, "for as much as is signed");
    all.passed(Height(2));
    assert_eq!((all.bytes(), all.len()), (0, 0));
    all.reread(Height(2));

    put(&mut all, unlinked("a=1"), another("liar"));
    put(&mut all, unlinked(""), another("q"));
    all.passed(Height(1));
    assert_eq!(all.drop_unlinked(Height(2), &last()), [another("liar")], "the other may be honest");
    assert!(all.is_empty());
    assert_eq!(put_data(&mut all, 2, "a=1", another("honest")), InsertOutcome::New);
    assert_eq!(all.drop_unlinked(Height(2), &last()), []);
    put_header(&mut all, 2, "a=1", peer());
    assert!(all.ready(Height(2), &last()).is_some());
}

#[test]
fn a_different_header_at_the_same_height_is_a_fork() {
    let mut all = Candidates::new(limits());
    put_header(&mut all, 1, "a=1", da(5));
    assert_eq!(put_header(&mut all, 1, "a=1", peer()), InsertOutcome::Known);
    let fork = put_header(&mut all, 1, "b=2", peer());
    assert_eq!(fork, InsertOutcome::Fork(header(1, "a=1"), da(5)));
}

#[test]
fn a_header_that_may_have_a_twin_waits_for_its_child() {
    let mut all = Candidates::new(limits());
    put_header(&mut all, 1, "", peer());
    assert!(all.settle(Height(1)), "it is signed in the current encoding");
    let known = header(1, "");
    let twin = known.header.twin().expect("zeros for what is absent");
    all.may_have_a_twin(Height(1));
    assert!(!all.settle(Height(1)));
    let other = Arc::new(SignedHeader { header: twin.clone(), ..SignedHeader::clone(&known) });
    assert_eq!(all.header(Height(0), other.clone(), twin.hash(), da(3)), InsertOutcome::Twin);
    put_header(&mut all, 1, "", da(2));
    assert_eq!(all.lowest_da(), Some(DaHeight(2)), "either may be the chain's");
    let mut above = SignedHeader::clone(&header(2, ""));
    above.header.last_header_hash = twin.hash().to_bytes();
    let hash = above.header.hash();
    all.header(Height(0), Arc::new(above), hash, peer());
    assert!(all.settle(Height(1)));
    assert_eq!(all.header_of(Height(1)), Some((other, twin.hash(), peer())));
    assert_eq!(all.lowest_da(), Some(DaHeight(3)));
    all.passed(Height(2));
    assert_eq!((all.len(), all.bytes(), all.lowest_da()), (0, 0, None));
}

#[test]
fn a_piece_dropped_as_too_far_ahead_is_reread_when_needed() {
    let mut all = Candidates::new(limits());
    assert_eq!(put_header(&mut all, 11, "", da(7)), InsertOutcome::Dropped);
    assert_eq!(put_header(&mut all, 12, "", da(8)), InsertOutcome::Dropped);
    assert_eq!(all.lowest_da(), Some(DaHeight(7)), "a restart would find it");
    assert_eq!(all.reread(Height(9)), None);
    assert_eq!(all.reread(Height(10)), Some(DaHeight(7)));
    assert_eq!(all.reread(Height(10)), None, "once");
    assert_eq!(put_header(&mut all, 11, "", peer()), InsertOutcome::Dropped);
    assert_eq!(all.reread(Height(10)), None, "a peer is asked again, not DA");
}

#[test]
fn headers_from_the_future_are_reread_once_their_time_has_come() {
    let mut all = Candidates::new(limits());
    all.not_yet(Height(7), Timestamp(70), &peer());
    assert_eq!(all.lowest_da(), None, "a peer is asked again");
    all.not_yet(Height(7), Timestamp(70), &da(9));
    all.not_yet(Height(6), Timestamp(60), &da(11));
    assert_eq!(all.lowest_da(), Some(DaHeight(9)), "a restart would find it");
    assert_eq!(all.reread_early(Height(5), false, Timestamp(59)), None);
    assert_eq!(all.reread_early(Height(4), true, Timestamp(59)), None, "the tip waits for something else");
    assert_eq!(all.reread_early(Height(4), false, Timestamp(60)), Some(DaHeight(9)));
    assert_eq!(all.lowest_da(), None, "once");
    all.not_yet(Height(6), Timestamp(60), &da(11));
    assert_eq!(all.reread_early(Height(5), true, Timestamp(59)), Some(DaHeight(11)), "nothing else is left");
}

#[test]
fn a_dropped_header_is_reread_if_its_parent_may_have_a_twin() {
    let mut all = Candidates::new(limits());
    put_header(&mut all, 10, "", peer());
    assert_eq!(put_header(&mut all, 11, "", da(7)), InsertOutcome::Dropped, "too far ahead");
    assert_eq!(all.reread(Height(9)), None);
    all.may_have_a_twin(Height(10));
    assert_eq!(all.reread(Height(8)), None, "the next one is another");
    assert_eq!(all.reread(Height(9)), Some(DaHeight(7)));
}

#[test]
fn the_two_headers_after_the_tip_are_accepted_in_a_full_buffer() {
    let limits = Limits { bytes: 300, ..limits() };
    let mut all = Candidates::new(limits);
    let big = "k=".to_owned() + &"v".repeat(400);
    put_data(&mut all, 1, &big, peer());
    assert_eq!(put_header(&mut all, 1, &big, peer()), InsertOutcome::New);
    assert_eq!(put_header(&mut all, 2, "", peer()), InsertOutcome::New, "the one below may wait for it");
    assert_eq!(put_header(&mut all, 3, "", peer()), InsertOutcome::Dropped);
}

#[test]
fn lower_data_evicts_the_highest_data_from_a_full_buffer() {
    let mut all = Candidates::new(limits());
    let big = "k=".to_owned() + &"v".repeat(400);
    assert_eq!(put_data(&mut all, 5, &big, da(5)), InsertOutcome::New);
    assert_eq!(put_data(&mut all, 6, &big, da(6)), InsertOutcome::New);
    assert_eq!(put_data(&mut all, 7, &big, da(7)), InsertOutcome::Dropped, "it is the highest itself");
    assert_eq!(put_data(&mut all, 4, &big, da(4)), InsertOutcome::New, "six made room for it");
    assert_eq!(put_data(&mut all, 1, &big, da(1)), InsertOutcome::New, "the next block always has room");
    assert!(all.bytes() <= 3_000, "{}", all.bytes());
    put_header(&mut all, 6, &big, da(6));
    assert_eq!(all.reread(Height(5)), Some(DaHeight(6)), "what was dropped is read again");
}

#[test]
fn rejecting_a_piece_makes_room_for_the_valid_one() {
    let mut all = Candidates::new(limits());
    put_header(&mut all, 1, "a=1", peer());
    all.reject(Height(1));
    assert_eq!(put_header(&mut all, 1, "b=2", da(5)), InsertOutcome::New);
    put_data(&mut all, 1, "b=2", da(6));
    all.reject_data(Height(1), &da(6));
    assert_eq!((all.bytes(), all.lowest_da()), (header(1, "b=2").weight(), Some(DaHeight(5))));
}

#[test]
fn buffered_pieces_are_counted_by_their_size_in_memory() {
    let mut all = Candidates::new(Limits { ahead: 10_000, bytes: 1 << 20, per_height: 2 });
    let empty = |height| {
        let data = data(height, "");
        Arc::new(Data { txs: vec![Tx(Bytes::new()); 10_000], ..Data::clone(&data) })
    };
    let kept = (2..100).filter(|height| {
        let data = empty(*height);
        let commitment = data.commitment();
        all.data(Height(0), Height(*height), data, commitment, peer()) == InsertOutcome::New
    });
    assert_eq!(kept.count(), 3, "ten thousand empty transactions take 320 kB");
    let mut all = Candidates::new(Limits { ahead: 10_000, bytes: 1 << 20, per_height: 2 });
    let kept =
        (2..10_000).filter(|height| put_header(&mut all, *height, "", peer()) == InsertOutcome::New).count();
    assert!((100..3_000).contains(&kept), "{kept} headers in a megabyte");
    assert!(all.bytes() <= 1 << 20);
    all.passed(Height(10_000));
    assert_eq!(all.bytes(), 0);
}
