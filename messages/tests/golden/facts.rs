//! Pins the typed entries of command version 6, and the forms in which 0.6.0 has them.

use baton_messages::codec;
use baton_messages::command::{Command, DaNote, Lane, NoteEntry, Submitted};
use baton_messages::control::{KeyEntry, KeyTable, MAX_KEYS};
use baton_messages::da_deadline::{DaDeadline, DaTransaction};
use baton_messages::facts::{Fact, Facts, Paused};
use baton_messages::floor::Floor;
use baton_messages::legacy::{self, writing};
use baton_messages::pause::PauseKind;
use baton_messages::roster::Roster;
use baton_messages::types::{DaHeight, Hash, Height};

use crate::golden;

fn roster(admission: &str) -> Roster {
    Roster { revision: 1, ..Roster::default() }
        .edited(&["admit a=2", "repair-after 1m", "revoke b", admission])
        .unwrap()
}

/// Returns facts, each with its encoding, and with its earlier key and value.
fn facts() -> Vec<(Fact, String, &'static [u8; 32], String)> {
    let (after, since) = (Height(4), DaHeight(7));
    let deadline = Some(DaDeadline { after, since, until: DaHeight(17), last_fee: None });
    let (id, namespace) = (Hash([0xab; 32]), Hash([0xcd; 32]));
    let transaction = DaTransaction { after, since, from: Height(5), to: Height(6), id, namespace };
    let ids = format!("04070506{}{}", "ab".repeat(32), "cd".repeat(32));
    let floor = Floor { height: Height(9), first_header: Height(7), ..Floor::default() };
    let no_move = "00".repeat(11);
    let same =
        |fact, prefix: &str, key, value: &str| (fact, format!("{prefix}{value}"), key, format!("01{value}"));
    vec![
        (
            Fact::Roster(roster("admission auto")),
            "01010101610201013c003c0000010162".to_owned(),
            b"baton: the roster of the cluster",
            "010102012a0001610200013c003c0000010162".to_owned(),
        ),
        (
            Fact::DaNetwork("n".to_owned()),
            "02016e".to_owned(),
            b"baton: the DA network of a chain",
            "6e".to_owned(),
        ),
        same(Fact::DaMove(Box::default()), "03", b"baton: the last move of a chain.", &no_move),
        same(Fact::Floor(floor), "04", b"baton: the floor of kept blocks.", "090700"),
        same(Fact::Archive(true), "05", b"baton: the chain has an archive.", "01"),
        same(
            Fact::Deadline(Lane::Header, deadline),
            "060001",
            b"baton: deadline of the DA header",
            "04071100",
        ),
        same(Fact::Deadline(Lane::Data, deadline), "060101", b"baton: a deadline of the DA data", "04071100"),
        same(Fact::Transaction(Lane::Header, transaction), "0700", b"baton: a DA header's transaction", &ids),
        same(Fact::Transaction(Lane::Data, transaction), "0701", b"baton: the DA data's transaction", &ids),
    ]
}

#[test]
fn both_encodings_of_each_fact_are_stable() {
    let mut all = Facts::default();
    for (fact, typed, key, value) in facts() {
        golden(&fact, &format!("01{typed}"));
        let claim = KeyEntry::Claim(Hash(*key), hex::decode(value).unwrap().into());
        assert_eq!(legacy::fact_in(&claim).as_ref(), Some(&fact));
        assert_eq!(
            writing::downgraded(Command::Fact(fact.clone()), &KeyTable::default()),
            Command::Key(claim)
        );
        assert!(all.apply(&fact));
    }
    let pause = Fact::Pause(Some(Paused { kind: PauseKind::Refuted, reason: "x".to_owned() }));
    golden(&Command::Fact(pause.clone()), "01090001020178");
    let earlier = Command::Pause(Some("the chain stays paused: x".to_owned()));
    assert_eq!(writing::downgraded(Command::Fact(pause.clone()), &KeyTable::default()), earlier);
    assert!(all.apply(&pause));
    let transaction = format!("0104070506{}{}", "ab".repeat(32), "cd".repeat(32));
    let fields = [
        "01020178",
        "010101610201013c003c0000010162",
        "01016e",
        &format!("01{}", "00".repeat(11)),
        "01090700",
        "0101",
        &"0104071100".repeat(2),
        &transaction.repeat(2),
    ];
    golden(&all, &format!("01{}", fields.concat()));
}

#[test]
fn both_encodings_of_each_note_are_stable() {
    for (note, typed, da_height) in [
        (DaNote::Submitting(DaHeight(7)), "0007", (1 << 63) + 7),
        (DaNote::SubmittingAgain(DaHeight(7)), "0107", (3 << 62) + 7),
        (DaNote::Lost, "02", u64::MAX),
    ] {
        let (lane, from, to) = (Lane::Data, Height(1), Height(2));
        let entry = NoteEntry { lane, blocks: (from, to), note };
        golden(&Command::Note(entry), &format!("010a010102{typed}"));
        let range = Submitted { lane, from, to, da_height: DaHeight(da_height) };
        assert_eq!(
            writing::downgraded(Command::Note(entry), &KeyTable::default()),
            Command::Submitted(range)
        );
        assert_eq!(legacy::note_in(&range), Some(entry));
        assert_eq!(legacy::note_in(&Submitted { da_height: DaHeight(7), ..range }), None);
    }
}

#[test]
fn the_earlier_roster_is_the_first_key_and_outlasts_all_others() {
    let (key, value) = (Hash(*b"baton: the roster of the cluster"), codec::encode(&roster("admission open")));
    assert_eq!(value, [1, 1, 1, 1, b'a', 2, 0, 1, 60, 0, 60, 0, 0, 1, 1, b'b']);
    let (mut table, claim) = (KeyTable::default(), KeyEntry::Claim(key, value.into()));
    let other = |number: usize| KeyEntry::Claim(Hash::of(&number.to_be_bytes()), "x".into());
    let entries = [other(0), claim.clone(), claim, KeyEntry::Release(key)];
    assert_eq!(entries.map(|entry| legacy::apply_key(&mut table, &entry)), [true, true, false, false]);
    assert_eq!(codec::encode(&table)[2..34], key.0);
    assert!((1..=MAX_KEYS).all(|number| legacy::apply_key(&mut table, &other(number))));
    assert!(
        legacy::is_bounded(&table)
            && table.get(&other(0).key()).is_none()
            && table.get(&other(1).key()).is_some()
    );
    assert_eq!(legacy::facts_in(&table, None).roster, roster("admission open"));
    assert!(legacy::without_facts(&table).is_bounded());
}
