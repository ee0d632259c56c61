//! Tests that an Ethereum chain under random faults and careless clients loses no coin and no transaction.

use std::cell::RefCell;

use sim::evm::{self, EvmChain};
use sim::history::{Coverage, History, Situation};
use sim::{listed_seeds, story};

#[test]
fn no_coin_is_lost_under_random_faults() {
    let (coverage, runs) = (RefCell::new(Coverage::default()), RefCell::new(0));
    listed_seeds("evm", 6, |seed| {
        let history = evm::history(seed);
        let outcome = history.run_app(EvmChain);
        assert_eq!(outcome.broken, None, "{}", story::story(&history, &outcome));
        coverage.borrow_mut().merge(&outcome.coverage);
        *runs.borrow_mut() += 1;
    });
    // A single seed need not reach every fate.
    if runs.into_inner() >= 6 {
        for situation in Situation::OF_POOLS {
            assert!(coverage.borrow().count(situation) > 0, "no history reached: {situation}");
        }
    }
}

#[test]
fn the_same_seed_gives_the_same_evm_trace() {
    let history = History { span_ms: 5_000, ..evm::history(1) };
    assert_eq!(history.run_app(EvmChain).trace, history.run_app(EvmChain).trace);
}
