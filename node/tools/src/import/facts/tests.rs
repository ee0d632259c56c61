use baton_messages::chain::{DaHeaderEnvelope, Data, Header, Metadata, SignedData, SignedHeader, Signer};
use baton_messages::types::Tx;
use baton_ports::key::{FileKey, Key};
use bytes::Bytes;
use futures::stream;

use super::*;

const CHAIN: &str = "chain";

fn key() -> FileKey {
    FileKey::from_seed(&[7; 32])
}

fn blob(data: Vec<u8>) -> Blob {
    Blob { namespace: Namespace::of("n"), data: data.into() }
}

/// Builds a header that has the proposer's address but is signed by the key `by`.
fn header(height: u64, by: &FileKey) -> (Hash, Blob) {
    let address = Signer::ed25519(&key().public()).address;
    let (chain_id, proposer_address) = (CHAIN.to_owned(), address.clone());
    let header = Header { height: Height(height), chain_id, proposer_address, ..Header::default() };
    let signature = by.sign(&header.encode()).unwrap();
    let signer = Signer { address, ..Signer::ed25519(&by.public()) };
    (header.hash(), blob(SignedHeader { header, signature, signer }.encode()))
}

fn data(height: u64, by: &FileKey) -> Blob {
    let metadata = Metadata { chain_id: CHAIN.to_owned(), height: Height(height), ..Metadata::default() };
    let data = Data { metadata: Some(metadata), txs: vec![Tx(Bytes::from_static(b"key=value"))] };
    let signature = by.sign(&data.encode()).unwrap();
    blob(
        SignedData {
            data,
            signature,
            signer: Signer { address: address(&key()), ..Signer::ed25519(&by.public()) },
        }
        .encode(),
    )
}

fn address(key: &FileKey) -> Bytes {
    key.address().to_bytes()
}

fn new_key() -> FileKey {
    FileKey::from_seed(&[9; 32])
}

fn decoder() -> Decoder {
    Decoder::new(CHAIN.to_owned(), address(&key()), 1 << 20).any_key()
}

fn at_block_5(next: Option<&FileKey>) -> Proposers {
    let (last, of_tip) = ((Height(5), Hash::of(b"5")), address(&key()));
    Proposers { last, held: vec![of_tip.clone()], of_tip, next: next.map(address), data_key: None }
}

/// Builds the envelope of a header that names block 5 as its parent, and `by` as its proposer.
fn envelope(height: u64, by: &FileKey) -> Blob {
    let header = Header {
        height: Height(height),
        chain_id: CHAIN.to_owned(),
        proposer_address: address(by),
        last_header_hash: Hash::of(b"5").to_bytes(),
        ..Header::default()
    };
    let signature = by.sign(&header.encode()).unwrap();
    let signed = SignedHeader { header, signature, signer: Signer::ed25519(&by.public()) };
    blob(DaHeaderEnvelope { envelope_signature: by.sign(&signed.encode()).unwrap(), signed }.encode())
}

/// Returns the height of the highest header that counts, and the gap.
fn scan(proposers: &Proposers, blobs: Vec<Blob>) -> (Option<u64>, Option<Gap>) {
    let answers = stream::iter([(DaHeight(1), Ok(blobs))]);
    let shown = futures::executor::block_on(shown(&mut decoder(), proposers, answers));
    (shown.header.map(|(height, _)| height.0), shown.gap(Height(5)))
}

#[test]
fn the_new_key_counts_and_the_replaced_one_does_not() {
    let rotated = at_block_5(Some(&new_key()));
    assert_eq!(
        scan(&rotated, vec![envelope(5, &key()), envelope(6, &key()), data(9, &key())]),
        (Some(5), None)
    );
    let later = vec![envelope(7, &new_key()), data(8, &new_key())];
    assert_eq!(scan(&rotated, later), (Some(7), Some(Gap::NoHeader(Height(8)))));
    assert_eq!(rotated.missing_key(), Some(&address(&new_key())));
}

#[test]
fn every_held_key_counts_without_the_engine() {
    let both = Proposers { held: vec![address(&key()), address(&new_key())], ..at_block_5(None) };
    assert_eq!(scan(&both, vec![envelope(9, &new_key())]), (Some(9), None));
    assert_eq!(both.missing_key(), None);
}

#[test]
fn an_unknown_key_matters_only_if_it_may_be_next() {
    let gap = Gap::UnknownKey { height: Height(6), address: new_key().address().to_string() };
    assert_eq!(scan(&at_block_5(None), vec![envelope(6, &new_key())]), (None, Some(gap)));
    assert_eq!(scan(&at_block_5(None), vec![envelope(7, &new_key())]), (None, None));
    assert_eq!(scan(&at_block_5(Some(&key())), vec![envelope(6, &new_key())]), (None, None));
}

#[test]
fn the_data_key_counts_only_for_data_from_its_height() {
    let enabled = Proposers { data_key: Some((Height(8), new_key().address())), ..at_block_5(Some(&key())) };
    assert_eq!(scan(&enabled, vec![data(8, &new_key())]), (None, Some(Gap::NoHeader(Height(8)))));
    assert_eq!(scan(&enabled, vec![data(7, &new_key()), envelope(9, &new_key())]), (None, None));
    assert_eq!(scan(&at_block_5(None), vec![data(8, &new_key())]), (None, None));
}

#[tokio::test]
async fn the_scan_finds_signed_blocks_despite_unreadable_da_blocks() {
    let broken = || Err(DaError::Other("pruned".to_owned()));
    let (hash, nine) = header(9, &key());
    let stranger = FileKey::from_seed(&[8; 32]);
    let answers = [
        Ok(vec![nine]),
        broken(),
        Ok(vec![header(99, &stranger).1, data(12, &key()), header(8, &key()).1]),
        Err(DaError::FromTheFuture("5".to_owned())),
        broken(),
        Ok(vec![header(7, &key()).1]),
    ];
    let answers = answers.into_iter().zip(1..).map(|(answer, height)| (DaHeight(height), answer));
    let shown = shown(&mut decoder(), &at_block_5(None), stream::iter(answers)).await;
    assert_eq!(shown.header, Some((Height(9), hash)));
    assert_eq!(shown.gap(Height(11)), Some(Gap::NoHeader(Height(12))));
    let first = Gap::Unreadable { height: DaHeight(2), error: DaError::Other("pruned".to_owned()) };
    assert_eq!(shown.gap(Height(12)), Some(first), "the first, and not the end");
}

#[test]
fn a_da_head_below_the_scanned_height_is_an_error() {
    let unread = |from, head| super::unread(DaHeight(from), DaHeight(head));
    assert_eq!(unread(0, 3), Ok(1..=3));
    assert_eq!(unread(7, 9), Ok(7..=9));
    assert!(unread(7, 6).is_ok_and(|unread| unread.is_empty()), "all of it was read");
    assert_eq!(unread(7, 5), Err(Gap::Behind { head: DaHeight(5), known: DaHeight(6) }));
    assert!(unread(1, 0).is_ok_and(|unread| unread.is_empty()), "nothing was read yet");
    assert_eq!(unread(1, 3_000), Err(Gap::Backlog(2_999)));
}

#[tokio::test]
async fn only_a_refused_connection_proves_the_old_sequencer_stopped() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    assert_eq!(old_sequencer(&address).await, Old::Answers, "it takes a connection and says nothing");
    drop(listener);
    assert_eq!(old_sequencer(&address).await, Old::Stopped);
    for nowhere in ["no-such-host.invalid:7331", "[fe80::1%none]:7331", "255.255.255.255:7331"] {
        let asked = old_sequencer(nowhere).await;
        assert!(matches!(asked, Old::Unknown(_)), "{nowhere}: {asked:?}");
    }
}

#[test]
fn an_open_database_is_detected_until_it_is_closed() {
    let dir = tempfile::tempdir().unwrap();
    let databases = [dir.path().join("gone"), dir.path().to_owned()];
    assert_eq!(in_use(&databases), None);
    let open = File::open(dir.path()).unwrap();
    rustix::fs::flock(&open, FlockOperation::NonBlockingLockExclusive).unwrap();
    assert_eq!(in_use(&databases), Some(dir.path().to_owned()));
    drop(open);
    assert_eq!(in_use(&databases), None);
}
