//! Tests the signer with several keys, and with an external key.

use super::super::key::Signing;
use super::*;

fn new_key() -> FileKey {
    FileKey::from_seed(&[8; 32])
}

fn rotated(block: &Block) -> Block {
    rebuilt(block, |header, _| header.proposer_address = new_key().address().to_bytes())
}

fn signed_by(key: &FileKey, block: &Block) -> SignedHeader {
    let header = block.header().clone();
    let signer = chain::Signer::ed25519(&key.public());
    SignedHeader { signature: key.sign(&header.encode()).unwrap(), header, signer }
}

#[test]
fn one_guard_covers_the_old_and_the_new_key() {
    let bench = Bench::default();
    let chain = blocks(2);
    let parts = Parts { other_keys: vec![Box::new(new_key())], ..bench.parts(key()) };
    let mut signer = Signer::open(Bench::config(), parts, &NO_BLOCKS);
    let old = signed_by(&key(), &chain[0]);
    let new = signed_by(&new_key(), &rotated(&chain[1]));
    assert_eq!(signer.sign_header(grant(1), &chain[0]), Ok(old.signature.clone()));
    assert_eq!(signer.sign_header(grant(1), &rotated(&chain[1])), Ok(new.signature.clone()));
    assert!(matches!(signer.sign_header(grant(1), &chain[1]), Err(SignError::DoubleSign { .. })));
    assert_eq!(signer.sign_envelope(&old).ok(), key().sign(&old.encode()).ok());
    assert_eq!(signer.sign_again(&old.header, &new), Ok(old.signature));
}

#[test]
fn the_guard_follows_a_proposer_whose_key_is_elsewhere() {
    let mut signer = Bench::default().open(&NO_BLOCKS);
    let block = rotated(&blocks(2)[1]);
    let mut forged = signed_by(&key(), &block);
    forged.signer.address = new_key().address().to_bytes();
    assert!(matches!(signer.note_signed(&forged, Height(2)), Err(SignError::Invalid(_))));
    signer.note_signed(&signed_by(&new_key(), &block), Height(2)).unwrap();
    assert_eq!(signer.view().guarded, Some((Height(2), block.hash())));
}

/// An external key that takes half a second.
struct Slow;

impl Key for Slow {
    fn public(&self) -> [u8; 32] {
        key().public()
    }

    fn sign(&self, _: &[u8]) -> Result<Bytes, KeyFailure> {
        panic!("the actor must not block on an external key")
    }

    fn begin_sign(&self, message: Bytes, _: Urgency) -> Signing {
        tokio::time::sleep(Duration::from_millis(500)).map(move |()| key().sign(&message)).boxed()
    }

    fn is_external(&self) -> bool {
        true
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_signature_is_not_cached_for_a_later_header() {
    let test = async {
        let chain = blocks(2);
        let signer = Signer::open(Bench::config(), Bench::default().parts(Slow), &NO_BLOCKS).start();
        let late = signer.send(SignHeader { grant: grant(1), block: chain[0].clone() });
        let signed = Arc::new(signed_by(&key(), &chain[1]));
        ask(&signer, NoteSigned { signed: signed.clone(), last_block: Height(2) }).await.unwrap();
        assert!(matches!(late.await, Ok(Err(SignError::Invalid(_)))));
        let second = ask(&signer, SignHeader { grant: grant(1), block: chain[1].clone() }).await;
        assert_eq!(second, Ok(signed.signature.clone()));
    };
    LocalSet::new().run_until(test).await;
}

#[test]
fn a_late_signature_of_an_older_term_is_withheld() {
    let mut signer = Bench::default().open(&NO_BLOCKS);
    let chain = blocks(1);
    let late = signer.approve_header(grant(1), &chain[0]).unwrap();
    signer.sign_header(grant(2), &chain[0]).unwrap();
    assert_eq!(signer.complete(late), Err(SignError::StaleGrant { asked: 1, seen: 2 }));
}
