use proptest::collection::vec;
use proptest::prelude::{any, proptest};
use proptest::sample::Index;
use serde_json::Value;

use super::*;

fn example(data: Vec<u8>) -> Signed {
    let key = AccountKey::from_bytes(&[7; 32]).unwrap();
    let granter = Some(Address::of(b"granter"));
    let terms = Terms { sequence: 3, gas: 90_000, fee_utia: 360, granter, timeout_height: 12 };
    sign(&key, "private", 5, terms, &[Blob { namespace: Namespace::of("a"), data: data.into() }])
}

fn is_valid(bytes: Vec<u8>) -> bool {
    Decoded::new(&bytes.into()).is_ok_and(|tx| tx.is_signed_for("private", 5))
}

/// celestia-app 9.0.8 has computed the vectors, with its `pkg/user.Signer`.
#[test]
fn transactions_have_the_bytes_of_celestia_app() {
    let vectors: Vec<Value> = serde_json::from_str(include_str!("vectors.json")).unwrap();
    assert!(!vectors.is_empty());
    let bytes = |value: &Value| hex::decode(value.as_str().unwrap()).unwrap();
    for vector in vectors {
        let number = |name: &str| vector[name].as_u64().unwrap();
        let key = AccountKey::from_bytes(&bytes(&vector["private_key"])).unwrap();
        assert_eq!(vector["address"], key.address().to_string());
        let blobs = vector["blobs"].as_array().unwrap().iter().map(|blob| Blob {
            namespace: Namespace(bytes(&blob["namespace"]).try_into().unwrap()),
            data: bytes(&blob["data"]).into(),
        });
        let terms = Terms {
            sequence: number("sequence"),
            gas: number("gas"),
            fee_utia: number("fee"),
            granter: vector["granter"].as_str().map(|text| text.parse().unwrap()),
            timeout_height: number("timeout_height"),
        };
        let chain_id = vector["chain_id"].as_str().unwrap();
        let signed = sign(&key, chain_id, number("account_number"), terms, &blobs.collect::<Vec<_>>());
        assert_eq!(vector["tx"], hex::encode(BlobTx::decode(signed.bytes.clone()).unwrap().tx));
        assert_eq!(vector["hash"], hex::encode_upper(signed.hash.0));
        assert_eq!(vector["blob_tx_sha256"], Hash::of(&signed.bytes).to_string());
        assert!(Decoded::new(&signed.bytes).unwrap().is_signed_for(chain_id, number("account_number")));
    }
}

#[test]
fn a_signature_holds_for_one_network_and_account() {
    let signed = example(vec![1]);
    let tx = Decoded::new(&signed.bytes).unwrap();
    assert!(
        tx.is_signed_for("private", 5) && !tx.is_signed_for("mocha", 5) && !tx.is_signed_for("private", 6)
    );
    assert_eq!((tx.terms, tx.hash), (signed.terms, signed.hash));
}

#[test]
fn every_flipped_bit_and_every_truncation_is_refused() {
    let bytes = example(vec![1, 2, 3]).bytes;
    for bit in 0..bytes.len() * 8 {
        let mut changed = bytes.to_vec();
        changed[bit / 8] ^= 1 << (bit % 8);
        assert!(!is_valid(changed) && !is_valid(bytes[..bit / 8].to_vec()), "{bit}");
    }
}

proptest! {
    #[test]
    fn spliced_bytes_are_refused(data in vec(any::<u8>(), 1..999), at: Index, cut in 0..40_usize, noise: Vec<u8>) {
        let bytes = example(data).bytes.to_vec();
        let start = at.index(bytes.len());
        let changed = [&bytes[..start], &noise[..], &bytes[bytes.len().min(start + cut)..]].concat();
        assert_eq!(is_valid(changed.clone()), changed == bytes);
        assert!(is_valid(bytes) && !is_valid(noise));
    }
}
