//! Tests the DA cost of a chain in virtual time, against the blobs that the DA layer received.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use baton::wiring::Wiring;
use baton_actors::availability::da_cost::{BlockFees, Meter};
use baton_actors::availability::da_submitter::batching::Batching;
use baton_messages::da::Namespace;
use baton_ports::da_cost::{Pricing, UTIA_PER_TIA};
use baton_runtime::config::batching::NEW_CHAIN;
use baton_runtime::config::{Config, Env, Flags};
use sim::{Machine, Node, Plan, Power, sim_run};

const SECOND: Duration = Duration::from_secs(1);
const CELESTIA_BLOCK_TIME: Duration = Duration::from_millis(2_600);

/// Returns the batching that `baton init` configures.
fn of_a_new_chain() -> Batching {
    let values = NEW_CHAIN.into_iter();
    let flags = values.chain([("node.aggregator", "true")]).map(|(key, value)| (key, value.to_owned()));
    let config = Config::without_file(Path::new("home"), &Flags(flags.collect()), &Env::default());
    config.expect("valid settings").0.da.batching
}

/// The results of ten minutes with 1 s blocks.
#[derive(Debug)]
struct Trial {
    tia_per_day: f64,
    fees_per_day: f64,
    max_waiting_blocks: u64,
}

/// Runs a chain, and checks the meter against the fees of the submissions. With `has_traffic`, every other block has
/// a transaction that pays one coin.
fn run(batching: Batching, has_traffic: bool) -> Trial {
    sim_run(1, move || async move {
        let machine = Machine::new(1);
        machine.ledger.set_late(CELESTIA_BLOCK_TIME);
        let adjust = Box::new(move |wiring: &mut Wiring| {
            wiring.settings.da.request_timeout = 60 * SECOND;
            let submitter = &mut wiring.settings.da_submitter;
            (submitter.batching, submitter.submit_within) = (batching, 62 * SECOND);
            (submitter.max_blobs, submitter.max_bytes) = (4_096, 5 << 20);
        });
        let node = Node::start(&Plan {
            block_time: SECOND,
            adjust: Some(adjust),
            ..Plan::on(machine.clone(), Power::default())
        });
        let fees: BlockFees = Arc::new(|block| Ok(Some(block.txs().len() as f64)));
        let meter = || Meter::new(node.reader().clone(), Pricing::default(), SECOND, Some(fees.clone()));
        let (mut running, mut max_waiting_blocks) = (meter(), 0);
        for second in 0..600 {
            if has_traffic && second % 2 == 0 {
                node.submit(&format!("k{second}=v{}", "v".repeat(3 * second))).await.expect("accepted");
            }
            tokio::time::sleep(SECOND).await;
            running.advance(node.tip().height).expect("readable");
            max_waiting_blocks =
                max_waiting_blocks.max(node.tip().height.0 - node.reader().da_progress().included.0);
        }
        let mut restarted = meter();
        restarted.advance(node.tip().height).expect("readable");
        assert_eq!(restarted.rates(), running.rates());

        let progress = node.reader().da_progress();
        let mut tia_per_day = 0.0;
        for (namespace, blocks) in [("headers", progress.headers), ("data", progress.data)] {
            let blobs = machine.ledger.places_of(Namespace::of(namespace));
            let submissions = blobs.chunk_by(|one, next| one.1 == next.1);
            let utia: u64 =
                submissions.map(|blobs| Pricing::default().fee(blobs.iter().map(|blob| blob.0.len()))).sum();
            tia_per_day += utia as f64 / UTIA_PER_TIA * 86_400.0 / blocks.0 as f64;
        }
        let rates = running.rates().expect("blocks are final");
        let trial =
            Trial { tia_per_day, fees_per_day: rates.fees_per_day.expect("reported"), max_waiting_blocks };
        println!("{:?}: {trial:?}, {rates:?}", batching.strategy);
        assert!((rates.tia_per_day / tia_per_day - 1.0).abs() < 0.04);
        trial
    })
}

#[test]
fn a_new_idle_chain_costs_at_most_a_quarter() {
    let (immediate, batched) = (run(Batching::default(), false), run(of_a_new_chain(), false));
    assert!((11.0..12.0).contains(&immediate.tia_per_day));
    assert!(batched.tia_per_day <= immediate.tia_per_day.min(11.6) / 4.0);
    assert!(batched.max_waiting_blocks <= 37);
}

#[test]
fn the_meter_counts_data_blobs_and_fees() {
    let trial = run(of_a_new_chain(), true);
    assert!((trial.fees_per_day / 43_200.0 - 1.0).abs() < 0.04);
    assert!(trial.max_waiting_blocks <= 37);
}
