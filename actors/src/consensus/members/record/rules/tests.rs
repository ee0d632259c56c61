use super::*;

const CLUSTER: Uuid = Uuid::from_u128(7);
const ELECTION_MAX: Duration = Duration::from_millis(250);

const fn at(term: u64, index: u64) -> LogIdRecord {
    LogIdRecord { term, index }
}

const fn leader(term: u64, id: u64) -> VoteRecord {
    VoteRecord { term, voted_for: MemberId(id), committed: true }
}

fn ballot(term: u64, id: u64, last: LogIdRecord) -> Ballot {
    Ballot { vote: VoteRecord { committed: false, ..leader(term, id) }, last: Some(last), transfer: false }
}

/// Returns a record that member 1 has written as the leader of term 3.
fn led() -> RecordState {
    RecordState {
        counter: 5,
        vote: leader(3, 1),
        last: Some(at(3, 10)),
        asked: true,
        ..RecordState::new(CLUSTER, at(1, 2))
    }
}

fn stored(value: String, uid: &str) -> Stored {
    Stored { value, version: "1".to_owned(), uid: uid.to_owned() }
}

#[test]
fn the_text_and_the_identity_are_stable() {
    let text = r#"{"format":1,"cluster":"00000000-0000-0000-0000-000000000007","claim":{"term":1,"index":2},"counter":5,"vote":{"term":3,"voted_for":1,"committed":true},"last":{"term":3,"index":10},"asked":true,"restored":false}"#;
    assert_eq!(led().encode(), text);
    assert_eq!(RecordState::decode(text), Some(led()));
    assert_eq!(led().identity("uid").simple().to_string(), "a2924bbd0377bc0e386d3c8a23ed48e1");
}

#[test]
fn a_vote_needs_a_new_term_and_a_log_as_new() {
    for (ballot, granted) in [
        (ballot(4, 2, at(3, 10)), true),
        (ballot(4, 2, at(4, 1)), true),
        (ballot(4, 2, at(3, 9)), false),
        (ballot(4, 2, at(2, 99)), false),
        (ballot(3, 2, at(3, 10)), false),
        (ballot(2, 2, at(3, 10)), false),
        // The leader of term 3 has forgotten that it led.
        (ballot(3, 1, at(3, 10)), false),
    ] {
        let written = led().after(&Change::Vote(ballot));
        assert_eq!(
            written,
            granted.then(|| RecordState { counter: 6, vote: ballot.vote, asked: false, ..led() })
        );
        assert_eq!(written.unwrap_or_else(led).has_granted(&ballot), granted, "{ballot:?}");
    }
}

#[test]
fn a_term_has_one_vote_which_can_be_requested_again() {
    let first = ballot(4, 2, at(3, 10));
    let second = ballot(4, 1, at(3, 11));
    let voted = led().after(&Change::Vote(first)).expect("granted");
    assert_eq!([first, second].map(|ballot| voted.after(&Change::Vote(ballot))), [None; 2]);
    assert!(voted.has_granted(&first) && !voted.has_granted(&second));
}

#[test]
fn a_leader_records_only_entries_of_its_term() {
    for (vote, durable, last) in [
        (leader(3, 1), at(3, 12), Some(at(3, 12))),
        (leader(3, 1), at(3, 8), Some(at(3, 10))),
        (leader(4, 2), at(3, 12), Some(at(3, 10))),
        (leader(4, 2), at(4, 11), Some(at(4, 11))),
        (leader(2, 2), at(2, 12), None),
    ] {
        let written = led().after(&Change::Lead { vote, durable: Some(durable) });
        assert_eq!(written, last.map(|last| RecordState { counter: 6, vote, last: Some(last), ..led() }));
    }
    assert!(led().acknowledges(leader(3, 1), Some(at(3, 10))));
    assert!(!led().acknowledges(leader(3, 1), Some(at(3, 11))));
    assert!(!led().acknowledges(leader(2, 1), Some(at(2, 1))));
}

#[test]
fn renewals_refuse_the_pre_votes_of_other_members() {
    let other = ballot(4, 2, at(3, 10));
    let quiet = RENEW_INTERVAL + ELECTION_MAX;
    let checkpoint = Change::Checkpoint { vote: leader(3, 1), committed: Some(at(3, 10)) };
    for (state, ballot, unchanged_for, granted) in [
        (led(), other, RENEW_INTERVAL, false),
        (led(), other, quiet, true),
        (led(), Ballot { transfer: true, ..other }, Duration::ZERO, true),
        (led(), ballot(4, 1, at(3, 10)), Duration::ZERO, true),
        (led(), ballot(4, 2, at(3, 9)), quiet, false),
        (led().after(&checkpoint).expect("its term"), other, Duration::ZERO, true),
    ] {
        assert_eq!(state.pre_votes(&ballot, unchanged_for, ELECTION_MAX), granted, "{ballot:?}");
    }
}

#[test]
fn a_lost_record_is_recognised() {
    let of = |value: String, uid| RecordState::of(&stored(value, uid), led().identity("a"));
    assert_eq!(of(led().encode(), "a"), Ok(led()));
    assert_eq!(of(String::new(), "a"), Err(RecordError::Missing));
    assert_eq!(of(led().encode(), "b"), Err(RecordError::Replaced));
    assert_eq!(of(RecordState::new(CLUSTER, at(1, 3)).encode(), "a"), Err(RecordError::Replaced));
    assert_eq!(of("{".to_owned(), "a"), Err(RecordError::Replaced));
    assert_eq!([5, 6, COUNTER_AFTER_RESTORE].map(|seen| led().is_restored(seen)), [false, true, true]);
    assert!(RecordState { restored: true, ..led() }.is_restored(0));
}

#[test]
fn a_claim_replaces_only_an_earlier_one_of_its_cluster() {
    let new = RecordState::new(CLUSTER, at(3, 20));
    let other = Uuid::from_u128(8);
    for (value, verdict) in [
        (String::new(), Ok(())),
        (led().encode(), Ok(())),
        (new.encode(), Ok(())),
        (RecordState { counter: 1, ..new }.encode(), Err(RecordError::Claimed)),
        (RecordState::new(CLUSTER, at(4, 1)).encode(), Err(RecordError::Claimed)),
        (RecordState::new(other, at(1, 1)).encode(), Err(RecordError::OtherCluster(other))),
        (RecordState { format: 2, ..led() }.encode(), Err(RecordError::Foreign)),
        ("a password".to_owned(), Err(RecordError::Foreign)),
    ] {
        assert_eq!(new.may_replace(&value), verdict, "{value}");
    }
}
