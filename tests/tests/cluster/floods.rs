//! One sender offers more bytes than DA takes (P11).

use sim::cluster_run;
use sim::themes::flood::{DEPLOYER, FLOOD, Flood, HIGH_RATE, SINGLE, Shape};

#[test]
fn a_flood_of_calldata_delays_no_transfer() {
    cluster_run(1, |seed| {
        let (mut flood, demand) = (Flood::start(seed, SINGLE), 5 * HIGH_RATE);
        assert!(flood.run(80, demand, HIGH_RATE).used >= 70);
        flood.send(DEPLOYER, 120_000);
        assert!(
            flood.run(20, demand, HIGH_RATE).waits[DEPLOYER] <= 4,
            "a large transaction that pays must not wait"
        );
        flood.fail_over();
        assert!(flood.run(40, demand, HIGH_RATE).lag <= 25, "a restart must keep the limit");
        flood.run(60, 0, HIGH_RATE);
        assert!(flood.run(3, demand, HIGH_RATE).waits[FLOOD] <= 2, "the limit must end with the flood");
    });
}

#[test]
fn an_engine_without_a_pool_follows_da_too() {
    cluster_run(1, |seed| {
        let mut flood = Flood::start(seed, Shape { is_ethereum: false, ..SINGLE });
        assert!(flood.run(80, 5 * HIGH_RATE, HIGH_RATE).used >= 70);
    });
}

#[test]
fn batches_and_a_short_outage_slow_no_ordinary_chain() {
    for is_batched in [false, true] {
        cluster_run(1, move |seed| {
            let mut flood =
                Flood::start(seed, Shape { is_ethereum: false, is_batched, max_backlog: 300, ..SINGLE });
            for rate in [HIGH_RATE, 0, HIGH_RATE, HIGH_RATE] {
                assert!(flood.run(40, SINGLE.tx_bytes, rate).waits[FLOOD] <= 2);
            }
        });
    }
}
