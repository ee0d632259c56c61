//! Pins the encoding of every type that is stored or sent between members.
//!
//! Changing these bytes changes the format, which requires a new `codec::FORMAT_VERSION`, a migration and a
//! changelog entry.

#![allow(clippy::unwrap_used, reason = "a test that panics has failed")]

mod facts;
mod values;

use std::fmt::Debug;

use baton_messages::chain::{Block, Data};
use baton_messages::codec::{self, CodecError};
use baton_messages::command::{Command, Lane, QueueEntry, Refusal, Submitted, Verdict};
use baton_messages::engine::TxResult;
use baton_messages::settings::{ClusterSettings, Rules, SettingsEntry};
use baton_messages::types::{DaHeight, Hash, Height, MemberId, Role, StateRoot, Timestamp, Tx};
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

fn golden<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: &T, expected: &str) {
    assert_eq!(hex::encode(codec::encode(value)), expected, "{value:?}");
    assert_eq!(codec::decode(&hex::decode(expected).unwrap()).as_ref(), Ok(value));
}

#[test]
fn the_encoding_of_chain_types_is_stable() {
    golden(
        &values::header(),
        "\
         0101fb2c0102fd16c9e9311fc11618046c617374046461746104726f6f740870726f706f73657200\
         05636861696e00",
    );
    golden(
        &values::legacy_header(),
        "\
         0101fb2c0102fd16c9e9311fc11618046c617374046461746104726f6f740870726f706f73657200\
         05636861696e0106636f6d6d69740007726573756c7473",
    );
    golden(&values::data(), "010105636861696e02fd16c9e9311fc11618066265666f726502096b65793d76616c756500");
    golden(
        &values::block(),
        "\
         0101fb2c0102fd16c9e9311fc11618046c617374046461746104726f6f740870726f706f73657200\
         05636861696e000105636861696e02fd16c9e9311fc11618066265666f726502096b65793d76616c\
         756500",
    );
    golden(&values::signer(), "010761646472657373036b6579");
    golden(
        &values::signed_header(),
        "\
         0101fb2c0102fd16c9e9311fc11618046c617374046461746104726f6f740870726f706f73657200\
         05636861696e00097369676e61747572650761646472657373036b6579",
    );
    golden(
        &values::signed_data(),
        "\
         010105636861696e02fd16c9e9311fc11618066265666f726502096b65793d76616c756500097369\
         676e61747572650761646472657373036b6579",
    );
    golden(
        &values::envelope(),
        "\
         0101fb2c0102fd16c9e9311fc11618046c617374046461746104726f6f740870726f706f73657200\
         05636861696e00097369676e61747572650761646472657373036b657908656e76656c6f7065",
    );
    golden(
        &values::p2p_header(),
        "\
         0101fb2c0102fd16c9e9311fc11618046c617374046461746104726f6f740870726f706f73657200\
         05636861696e00097369676e61747572650761646472657373036b657907",
    );
    golden(
        &values::p2p_data(),
        "010105636861696e02fd16c9e9311fc11618066265666f726502096b65793d76616c75650007",
    );
    golden(
        &values::state(),
        "\
         01000005636861696e010201fd16c9e9311fc116180704726f6f74066865616465720870726f706f\
         736572",
    );
    golden(&values::genesis(), "0105636861696efd16c9e9311fc11618010870726f706f7365720332");
}

#[test]
fn the_encoding_of_commands_is_stable() {
    golden(
        &values::entry(),
        "\
         010501fb2c0102fd16c9e9311fc11618046c617374046461746104726f6f740870726f706f736572\
         0005636861696e000105636861696e02fd16c9e9311fc11618066265666f726502096b65793d7661\
         6c7565000101aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa0973\
         69676e61747572650809",
    );
    golden(
        &Command::Block(values::entry()),
        "\
         01000501fb2c0102fd16c9e9311fc11618046c617374046461746104726f6f740870726f706f7365\
         720005636861696e000105636861696e02fd16c9e9311fc11618066265666f726502096b65793d76\
         616c7565000101aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa09\
         7369676e61747572650809",
    );
    golden(
        &Command::Signature(values::signature()),
        "\
         010101aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa097369676e\
         6174757265",
    );
    let submitted = |lane| Submitted { lane, from: Height(3), to: Height(300), da_height: DaHeight(70_000) };
    golden(&Command::Submitted(submitted(Lane::Header)), "01020003fb2c01fc70110100");
    golden(&Command::Submitted(submitted(Lane::Data)), "01020103fb2c01fc70110100");
    golden(&Command::Included(Height(9)), "010309");
    golden(&Command::Activate(2), "010402");
    golden(&Command::Pause(None), "010500");
    let dropped = vec![(Hash([2; 32]), "no".to_owned())];
    let entry = QueueEntry {
        after: Hash([1; 32]),
        added_before: 3,
        dropped,
        added: vec![Tx(Bytes::from_static(&[9]))],
    };
    golden(&Command::Queue(entry), &format!("0106{}0301{}026e6f010109", "01".repeat(32), "02".repeat(32)));
    golden(&Command::Pause(Some("da".to_owned())), "010501026461");
}

#[test]
fn the_encoding_of_verdicts_is_stable() {
    golden(
        &Verdict::Committed(values::tip()),
        "\
         010002bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbfd16c9e931\
         1fc1161805",
    );
    golden(&Verdict::Recorded, "0102");
    golden(&Verdict::Internal, "0103");
    // Each refusal with its variant number. The tip is the same as in the verdict above.
    let refusals = [
        (Refusal::Height, 0),
        (Refusal::Parent, 1),
        (Refusal::Time, 2),
        (Refusal::Term, 3),
        (Refusal::Chain, 4),
        (Refusal::Data, 5),
        (Refusal::OutOfOrder, 6),
    ];
    for (refusal, number) in refusals {
        let bytes = codec::encode(&Verdict::Refused(refusal, values::tip()));
        assert_eq!(bytes[..3], [codec::FORMAT_VERSION, 1, number], "{refusal:?}");
        assert_eq!(bytes[3..], codec::encode(&values::tip())[1..]);
    }
}

#[test]
fn the_encoding_of_small_types_is_stable() {
    golden(
        &values::tip(),
        "\
         0102bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbfd16c9e9311f\
         c1161805",
    );
    golden(&values::da_progress(), "01040302fbe803");
    golden(&values::member(), "0101610b3132372e302e302e313a31100123456789abcdef0123456789abcdef01");
    golden(
        &values::place(),
        "0102fc70110100cccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccc",
    );
    golden(&MemberId(0x0123_4567_89ab_cdef), "01fdefcdab8967452301");
    golden(&StateRoot(Bytes::from_static(b"root")), "0104726f6f74");
    golden(&TxResult::Applied(Bytes::from_static(b"answer")), "010006616e73776572");
    golden(&TxResult::Skipped("reason".to_owned()), "010106726561736f6e");
    for (role, number) in [(Role::Learner, 0), (Role::Follower, 1), (Role::Candidate, 2), (Role::Leader, 3)] {
        assert_eq!(codec::encode(&role), [codec::FORMAT_VERSION, number]);
    }
}

#[test]
fn an_unknown_format_version_is_reported_in_the_error() {
    assert_eq!(codec::decode::<Height>(&[0, 1]), Err(CodecError::Version(0)));
    assert_eq!(codec::decode::<Height>(&[2, 1]), Err(CodecError::Version(2)));
    assert_eq!(codec::decode::<Height>(&[1, 1]), Ok(Height(1)));
}

#[test]
fn empty_truncated_and_overlong_input_is_malformed() {
    for bytes in [&[][..], &[1], &[1, 1, 0], &[1, 0xfb]] {
        assert!(matches!(codec::decode::<Height>(bytes), Err(CodecError::Malformed(_))), "{bytes:?}");
    }
}

#[test]
fn a_length_prefix_over_the_limit_is_refused_before_allocating() {
    let length = u64::MAX.to_le_bytes();
    let hostile = [&[codec::FORMAT_VERSION, 253], &length[..]].concat();
    assert!(matches!(codec::decode::<Bytes>(&hostile), Err(CodecError::Malformed(_))));
    let above = u32::try_from(codec::MAX_ENCODED + 1).unwrap().to_le_bytes();
    let hostile = [&[codec::FORMAT_VERSION, 252], &above[..]].concat();
    assert!(matches!(codec::decode::<Bytes>(&hostile), Err(CodecError::Malformed(_))));
}

#[test]
fn a_block_encodes_as_header_and_data_without_its_hash() {
    let parts = codec::encode(&(values::header(), values::data()));
    assert_eq!(codec::encode(&values::block()), parts);
    let other = Block::new(values::legacy_header(), Data::default());
    let read: Block = codec::decode(&codec::encode(&other)).unwrap();
    assert_eq!(read.hash(), values::legacy_header().hash());
}

#[test]
fn the_encoding_of_the_settings_record_is_stable() {
    let forks = [("f".to_owned(), Some(7)), ("g".to_owned(), None)].into();
    let rules = Rules { fixed: [("c".to_owned(), "d".to_owned())].into(), forks };
    let values = [("a".to_owned(), "b".to_owned())].into();
    let entry = SettingsEntry::after(None, ClusterSettings { hash: Hash([9; 32]), values, rules });
    let record = format!("01{}010161016201016301640201660107016700", "09".repeat(32));
    golden(&entry.record, &format!("01{record}"));
    let entry = SettingsEntry { before: Some(Timestamp(5)), ..entry };
    golden(&Command::Settings(entry), &format!("0107{record}0105"));
}

#[test]
fn the_encoding_of_idempotency_keys_is_stable() {
    use baton_messages::control::{KeyEntry, KeyTable};
    let (key, hex) = (Hash([9; 32]), "09".repeat(32));
    let claim = KeyEntry::Claim(key, "a".into());
    let mut table = KeyTable::default();
    table.apply(&claim);
    golden(&table, &format!("0101{hex}0161"));
    golden(&Command::Key(claim), &format!("010800{hex}0161"));
    golden(&Command::Key(KeyEntry::Settle(key, "b".into())), &format!("010801{hex}0162"));
    golden(&Command::Key(KeyEntry::Release(key)), &format!("010802{hex}"));
}
