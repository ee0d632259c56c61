use std::collections::BTreeMap;
use std::fs;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tempfile::TempDir;

use super::*;

fn id(height: u64, fork: u8) -> HeaderId {
    let hash = |height: u64| Hash::of(format!("{height} {fork}").as_bytes());
    HeaderId { height: Height(height), hash: hash(height), parent: height.checked_sub(1).map(hash) }
}

/// Creates a guard with eight slots.
fn create(history: History) -> (TempDir, GuardPath, Guard) {
    let directory = tempfile::tempdir().unwrap();
    let location = GuardPath::new(directory.path().join("guard"), "chain", Hash([1; 32]));
    let guard = location.lock().unwrap().create_with_slots(history, 8).unwrap();
    (directory, location, guard)
}

fn outcome(guard: &mut Guard, height: u64, fork: u8) -> &'static str {
    match guard.authorize(id(height, fork)) {
        Ok(()) => "signed",
        Err(GuardError::Conflict { .. }) => "conflict",
        Err(GuardError::BelowFloor { .. }) => "floor",
        Err(GuardError::Unusable { .. }) => "unusable",
        Err(GuardError::Lock(_) | GuardError::File(_)) => "io",
    }
}

/// Checks the outcome of each request, with a restart after each.
fn check_requests(history: History, requests: &[(u64, u8, &str)]) {
    let (_directory, location, _) = create(history);
    for &(height, fork, expected) in requests {
        let mut guard = location.lock().unwrap().open().unwrap();
        assert_eq!(outcome(&mut guard, height, fork), expected, "height {height}, fork {fork}");
    }
}

#[test]
fn any_order_is_permitted_but_one_hash_per_height() {
    let requests = [
        (500, 0, "signed"), // The key starts after a rotation.
        (502, 0, "signed"), // A child precedes its parent.
        (501, 0, "signed"),
        (502, 0, "signed"),  // A new leader repeats a request.
        (9000, 0, "signed"), // The key resumes after another rotation.
        (500, 0, "signed"),  // A deposed leader's request arrives.
        (501, 1, "conflict"),
        (9000, 1, "conflict"),
        (0, 0, "floor"),
    ];
    check_requests(History::default(), &requests);
}

#[test]
fn a_moved_key_repeats_only_its_last_two_headers() {
    let requests = [
        (9, 0, "floor"),
        (10, 1, "conflict"),
        (10, 0, "signed"),
        (9, 1, "conflict"),
        (9, 0, "signed"),
        (8, 0, "floor"),
        (11, 0, "signed"),
    ];
    check_requests(History::continuing(Height(10), id(10, 0).hash), &requests);
}

#[test]
fn one_far_height_does_not_stop_the_chain() {
    let mut requests = vec![(u64::MAX, 1, "signed")];
    requests.extend((1..20).map(|height| (height, 0, "signed")));
    requests.extend([(17, 0, "signed"), (1, 1, "floor"), (u64::MAX, 0, "conflict")]);
    check_requests(History::default(), &requests);
}

#[test]
fn a_reset_recovers_a_guard_that_is_far_ahead() {
    let (_directory, location, mut guard) = create(History::default());
    for height in [5].into_iter().chain(1000..1008) {
        assert_eq!(outcome(&mut guard, height, 0), "signed");
    }
    assert_eq!(outcome(&mut guard, 6, 0), "floor");
    let mut history = location.peek().unwrap();
    assert_eq!(history.reset(Height(5)), 5);
    check_requests(history, &[(5, 1, "floor"), (6, 0, "signed"), (1007, 1, "signed")]);
}

#[test]
fn a_locked_foreign_or_missing_guard_refuses() {
    let (_directory, location, mut guard) = create(History::default());
    assert!(matches!(location.lock(), Err(GuardError::Lock(_))));
    for (chain, key) in [("other", 1), ("chain", 2)] {
        let read = GuardPath::new(location.path.clone(), chain, Hash([key; 32])).peek();
        assert!(matches!(read, Err(GuardError::Unusable { defect: Defect::OtherOwner, .. })));
    }
    let copy = fs::read(&location.path).unwrap();
    fs::remove_file(&location.path).unwrap();
    assert_eq!(outcome(&mut guard, 1, 0), "unusable");
    assert!(matches!(location.peek(), Err(GuardError::Unusable { defect: Defect::Missing, .. })));
    fs::write(&location.path, copy).unwrap();
    assert_eq!(outcome(&mut guard, 1, 0), "unusable");
}

#[test]
fn a_failed_write_permits_nothing_and_is_repaired() {
    let (_directory, location, mut guard) = create(History::default());
    assert_eq!(outcome(&mut guard, 1, 0), "signed");
    guard.file = Some(File::open(&location.path).unwrap());
    assert_eq!(outcome(&mut guard, 2, 0), "io");
    assert_eq!(outcome(&mut guard, 2, 0), "signed");
    check_requests(location.peek().unwrap(), &[(1, 1, "conflict"), (2, 1, "conflict")]);
}

#[test]
fn damage_is_reported_or_loses_no_record() {
    let (_directory, location, mut guard) = create(History::above(Height(3)));
    (4..7).for_each(|height| guard.authorize(id(height, 0)).unwrap());
    let intact = fs::read(&location.path).unwrap();
    let decode = |bytes: &[u8]| format::decode(bytes, location.owner).map(|content| content.history);
    for at in 0..intact.len() {
        assert_eq!(decode(&intact[..at]), Err(Defect::Size));
        let mut flipped = intact.clone();
        flipped[at] ^= 1 << (at % 8);
        let is_recoverable = (offset(0)..offset(4)).contains(&(at as u64));
        assert_eq!(decode(&flipped).ok().as_ref(), is_recoverable.then(|| guard.history()), "byte {at}");
    }
    let mut hole = intact;
    hole[offset(1) as usize..][..SLOT_BYTES].fill(0);
    assert_eq!(decode(&hole), Err(Defect::Slot(1)));
}

#[test]
fn the_file_format_is_stable() {
    let (_directory, location, _) = create(History::continuing(Height(7), Hash([2; 32])));
    let hash = Hash::of(&fs::read(&location.path).unwrap());
    assert_eq!(hash.to_string(), "a3e6b32e6be2f2913df3b68696402d6dcb09d401478083e1e30941f5aafc3c57");
}

#[test]
fn crashes_and_torn_writes_never_permit_two_hashes() {
    for seed in 0..10 {
        let mut random = StdRng::seed_from_u64(seed);
        let (_directory, location, mut guard) = create(History::default());
        let mut signed = BTreeMap::new();
        for step in 0..100 {
            let (height, fork) = (step / 4 + random.random_range(1..10), random.random_range(0..2));
            if random.random_bool(0.1) {
                guard.check().unwrap();
                let mut torn = format::encode_slot(Height(height), id(height, fork).hash);
                torn[random.random_range(0..40)..random.random_range(60..=SLOT_BYTES)].fill(0);
                location.open_file().unwrap().write_all_at(&torn, offset(guard.content.used)).unwrap();
                drop(guard);
                guard = location.lock().unwrap().open().unwrap();
            }
            match outcome(&mut guard, height, fork) {
                "signed" => assert_eq!(*signed.entry(height).or_insert(fork), fork, "seed {seed}"),
                "conflict" => assert_ne!(signed[&height], fork, "seed {seed}"),
                "floor" => assert!(signed.range(height + 1..).count() >= 4, "seed {seed}"),
                other => panic!("seed {seed}: {other}"),
            }
        }
        assert!(guard.history().floor > Height(0), "seed {seed}");
        assert_eq!(location.path.metadata().unwrap().len(), offset(8));
    }
}
