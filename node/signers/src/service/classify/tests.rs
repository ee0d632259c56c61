use baton_messages::types::Height;
use baton_ports::key::{FileKey, Key};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;
use crate::service::tests::{CHAIN, data, header, key, signed};

#[test]
fn only_five_kinds_of_messages_are_accepted() {
    use Unsignable::{Legacy, OtherProposer, Unknown, Unsigned};
    let (own, identity) = (header(5, 0), Signer::ed25519(&key().public()));
    let stranger = Signer::ed25519(&FileKey::from_seed(&[9; 32]).public());
    let id = HeaderId { height: Height(5), hash: own.hash(), parent: Some(Hash([0; 32])) };
    let other_chain = || Err(Unsignable::OtherChain { found: "other".into(), expected: CHAIN.into() });
    let foreign = Header { chain_id: "other".into(), ..own.clone() };
    let envelope = signed(&own);
    let with_signature = |payload: &[u8]| {
        SignedHeader { signature: key().sign(payload).unwrap(), ..envelope.clone() }.encode()
    };
    let block = data(CHAIN, &[b"a", b""]);
    let plus = |bytes: Vec<u8>, more: &[u8]| [&bytes[..], more].concat();
    let cases = [
        ("probe", PROBE.to_vec(), Ok(Kind::Probe(None))),
        ("proof", key_proof::message(own.hash()), Ok(Kind::Proof)),
        ("proof with a suffix", plus(key_proof::message(own.hash()), &own.encode()), Err(Unknown)),
        ("header", own.encode(), Ok(Kind::Header(id))),
        ("envelope", envelope.encode(), Ok(Kind::Envelope)),
        ("envelope of an imported header", with_signature(&own.legacy_payload()), Ok(Kind::Envelope)),
        ("data", block.encode(), Ok(Kind::Data)),
        ("a header as a transaction", data(CHAIN, &[&own.encode()]).encode(), Ok(Kind::Data)),
        ("nothing", vec![], Err(Unknown)),
        ("probe with a suffix", plus(PROBE.to_vec(), &[0]), Err(Unknown)),
        ("header hash", own.hash().0.to_vec(), Err(Unknown)),
        ("legacy payload", own.legacy_payload(), Err(Unknown)),
        ("legacy header", own.twin().unwrap().encode(), Err(Legacy)),
        ("second height", plus(own.encode(), &[0x10, 6]), Err(Unknown)),
        ("unknown field", plus(own.encode(), &[0x68, 1]), Err(Unknown)),
        (
            "huge header",
            Header { app_hash: vec![0; MAX_HEADER_BYTES].into(), ..own.clone() }.encode(),
            Err(Unknown),
        ),
        ("foreign header", foreign.encode(), other_chain()),
        ("foreign envelope", signed(&foreign).encode(), other_chain()),
        ("foreign data", data("other", &[b"a"]).encode(), other_chain()),
        (
            "other proposer",
            Header { proposer_address: stranger.address.clone(), ..own.clone() }.encode(),
            Err(OtherProposer),
        ),
        ("wrong signature", with_signature(&header(5, 1).encode()), Err(Unsigned)),
        ("other signer", SignedHeader { signer: stranger, ..envelope.clone() }.encode(), Err(Unsigned)),
        ("envelope with a hint", plus(envelope.encode(), &[0x20, 0]), Err(Unknown)),
        ("data without metadata", Data { metadata: None, ..block.clone() }.encode(), Err(Unknown)),
        ("data followed by a header", plus(block.encode(), &own.encode()), Err(Unknown)),
        ("padded length", plus(block.encode(), &[TX_KEY, 0x80, 0]), Err(Unknown)),
        ("truncated transaction", plus(block.encode(), &[TX_KEY, 2, 0]), Err(Unknown)),
    ];
    for (name, message, expected) in cases {
        assert_eq!(classify(&message, CHAIN, &identity), expected, "{name}");
    }
}

#[test]
fn no_header_payload_is_accepted_as_another_kind() {
    let (own, identity) = (header(5, 0), Signer::ed25519(&key().public()));
    let originals = [
        own.encode(),
        own.legacy_payload(),
        own.twin().unwrap().encode(),
        signed(&own).encode(),
        data(CHAIN, &[b"", &own.encode(), b"a"]).encode(),
        key_proof::message(own.hash()),
        PROBE.to_vec(),
    ];
    let (mut headers, mut others) = (0, 0);
    for seed in 0..5_000 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut message = originals[random.random_range(0..originals.len())].clone();
        for _ in 0..random.random_range(0..3) {
            let at = random.random_range(0..message.len());
            let other = &originals[random.random_range(0..originals.len())];
            match random.random_range(0..4) {
                0 => message[at] ^= 1 << random.random_range(0..8),
                1 => message.insert(at, random.random()),
                2 => message.truncate(at + 1),
                _ => message.extend(&other[random.random_range(0..other.len())..]),
            }
        }
        // The headers for which a signature over the message is valid.
        let covered: Vec<_> = Header::decode(&message)
            .into_iter()
            .flat_map(|header| header.twin().into_iter().chain([header]))
            .filter(|header| header.signature_payloads().contains(&message))
            .map(|header| (header.height, header.hash()))
            .collect();
        let is_data = Data::decode(&message).is_ok_and(|data| {
            data.encode() == message && data.metadata.is_some_and(|metadata| metadata.chain_id == CHAIN)
        });
        let kind = classify(&message, CHAIN, &identity);
        assert_eq!(kind == Ok(Kind::Data), is_data, "seed {seed}");
        match kind {
            Ok(Kind::Header(id)) => {
                assert_eq!(covered, [(id.height, id.hash)], "seed {seed}");
                headers += 1;
            }
            Ok(_) => {
                assert_eq!(covered, [], "seed {seed}");
                others += 1;
            }
            Err(_) => {}
        }
    }
    assert!(headers > 200 && others > 600, "{headers} {others}");
}
