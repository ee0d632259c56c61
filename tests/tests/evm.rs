//! Tests that an Ethereum chain under random faults loses no coin, skips no nonce and runs nothing twice.

use sim::evm::EvmChain;
use sim::history::History;

#[test]
fn no_coin_is_lost_under_random_faults() {
    for seed in 0..6 {
        let outcome = History::of(seed).run_app(EvmChain);
        assert_eq!(outcome.broken, None, "seed {seed}");
    }
}

#[test]
fn the_same_seed_gives_the_same_evm_trace() {
    let history = History { span_ms: 5_000, ..History::of(3) };
    assert_eq!(history.run_app(EvmChain).trace, history.run_app(EvmChain).trace);
}
