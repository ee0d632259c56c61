//! Tests posting to a DA layer with Celestia's mempool: whatever happens there, no blob is paid for twice.

use std::rc::Rc;
use std::time::Duration;

use baton_messages::types::{Hash, Height};
use baton_wiring::wiring::Wiring;
use sim::{Cluster, ClusterPlan, cluster_run, listed_seeds};

use super::highest_tip;

const DA_BLOCK: Duration = Duration::from_millis(200);
const TTL_BLOCKS: u64 = 6;

fn pass_blocks(cluster: &mut Cluster, count: u64, is_congested: bool) {
    for _ in 0..count {
        cluster.pass(DA_BLOCK);
        cluster.machine(0).ledger.seal_block(is_congested);
    }
}

fn finalize(cluster: &mut Cluster) {
    let goal = highest_tip(cluster).max(Height(3));
    for _ in 0..400 {
        pass_blocks(cluster, 1, false);
        if cluster.up().any(|index| cluster.reader(index).da_progress().included >= goal) {
            return;
        }
    }
    panic!("block {goal} is not final: {}", cluster.describe());
}

#[test]
fn halts_congestion_and_refusals_cost_no_second_fee() {
    listed_seeds("halts_congestion_and_refusals_cost_no_second_fee", 4, |seed| {
        cluster_run(seed, |seed| {
            let adjust = |_, wiring: &mut Wiring| wiring.settings.da_submitter.pool_blocks = TTL_BLOCKS + 3;
            let mut cluster = Cluster::start_with(
                3,
                seed,
                ClusterPlan { adjust: Some(Rc::new(adjust)), ..ClusterPlan::default() },
            );
            let ledger = cluster.machine(0).ledger;
            ledger.use_mempool(TTL_BLOCKS, 200_000);
            finalize(&mut cluster);
            for (round, draw) in Hash::of(&seed.to_le_bytes()).0.into_iter().enumerate().take(4) {
                let leader = cluster.wait_for_leader();
                let account = [cluster.machine(leader).storage];
                cluster.submit(leader, &format!("key{round}=value"));
                match round {
                    0 => cluster.pass(Duration::from_secs(8)),
                    1 => pass_blocks(&mut cluster, u64::from(draw % 20), true),
                    2 => ledger.set_read_only(account),
                    _ => ledger.set_poor(account),
                }
                if draw >= 128 {
                    cluster.kill(leader);
                    cluster.pass(Duration::from_secs(4));
                    cluster.restart(leader);
                }
                finalize(&mut cluster);
                let trials = ledger.places_of(baton_messages::da::Namespace::of("baton-marker")).len();
                assert_eq!(
                    ledger.blobs() - trials,
                    ledger.headers().len() + ledger.data().len(),
                    "round {round}"
                );
            }
        });
    });
}
