//! Tests the repair of an engine that executed blocks under other forks.

use super::*;
use crate::{OpenError, WrongRules};

/// The time of blocks 4 to 6, in seconds.
const FORK: u64 = 1_700_000_001;

fn scheduling(edit: impl FnOnce(&mut serde_json::Value)) -> EvmHandle {
    let mut file: serde_json::Value = serde_json::from_str(&genesis::new(CHAIN, &[])).unwrap();
    edit(&mut file["config"]);
    EvmHandle::new(Arc::new(Chain::read(&file.to_string()).unwrap()))
}

fn osaka(time: Option<u64>) -> EvmHandle {
    scheduling(|config| config["osakaTime"] = time.into())
}

/// Executes twelve blocks.
fn executed(shared: EvmHandle) -> Rig {
    let mut rig = Rig::of(shared.chain());
    (0..12).for_each(|_| drop(rig.execute(vec![])));
    rig
}

fn refusal(rig: &Rig, shared: EvmHandle) -> Option<OpenError> {
    Evm::open(Arc::new(rig.disk.attach()), shared, Config::default()).err()
}

fn roll_back(rig: &Rig, shared: EvmHandle, to: u64) {
    let mut engine = Evm::open_for_repair(Arc::new(rig.disk.attach()), shared, Config::default()).unwrap();
    assert_eq!(now(engine.rollback(Height(to))).unwrap().height, Height(to));
}

#[test]
fn the_last_block_before_a_missed_fork_is_found() {
    for (fork, last) in [(FORK - 1, 0), (FORK, 3), (FORK + 2, 9)] {
        let rig = executed(osaka(None));
        assert_eq!(refusal(&rig, osaka(Some(fork))), Some(OpenError::Rules(WrongRules::Above(Height(last)))));
        roll_back(&rig, osaka(Some(fork)), last);
        assert_eq!(refusal(&rig, osaka(Some(fork))), None);
    }
}

#[test]
fn a_fork_that_the_chain_never_had_can_be_rolled_back() {
    for corrected in [None, Some(FORK + 1), Some(FORK + 100)] {
        let rig = executed(osaka(Some(FORK)));
        assert_eq!(refusal(&rig, osaka(corrected)), Some(OpenError::Rules(WrongRules::Unknown)));
        roll_back(&rig, osaka(corrected), 3);
        assert_eq!(refusal(&rig, osaka(corrected)), None);
    }
}

#[test]
fn other_forks_in_block_0_are_beyond_repair() {
    let rig = executed(osaka(None));
    let cancun = scheduling(|config| (config["pragueTime"], config["osakaTime"]) = Default::default());
    let opened = Evm::open_for_repair(Arc::new(rig.disk.attach()), cancun, Config::default());
    assert!(matches!(opened, Err(OpenError::OtherChain(_))));
}

#[test]
fn rules_differ_exactly_from_the_time_of_the_fork() {
    let rules = |shared: EvmHandle| shared.chain().rules();
    let conflict = rules(osaka(None)).conflict(&rules(osaka(Some(FORK)))).unwrap();
    assert_eq!(
        (conflict.from, &*conflict.difference.name),
        (Timestamp(FORK * 1_000_000_000), "eth.osakaTime")
    );
    let other_id = rules(scheduling(|config| config["chainId"] = 9.into()));
    let conflict = other_id.conflict(&rules(osaka(Some(0)))).unwrap();
    assert_eq!((conflict.from, &*conflict.difference.name), (Timestamp(0), "eth.chainId"));
}
