//! Histories in which engines and the DA layer give each reply that their interfaces allow (`history/replies.rs`).
//!
//! - **L3.** The chain continues while one engine fails, and while DA refuses.
//! - **P8.** A member whose engine is beyond repair raises an alarm.
//! - **P10.** A block that no engine can execute stays off DA.
//! - **L1.** Afterwards, every member and a full node finalize a new block.

use baton_messages::types::{Height, Tx};

use super::forgetful::{pass, require_finality, until};
use crate::da::Failing;
use crate::engine::REJECTED;
use crate::history::faults::{Faults, variant_name};
use crate::history::{DaReply, EngineReply, SeededRng, Sources, background};
use crate::{Cluster, ClusterPlan, P2pNet};

const VOTERS: usize = 3;
/// Rounds of one reply of each source. The first follows from the seed, so that few seeds cover all replies.
const ROUNDS: u64 = 2;
const SNAPSHOT_INTERVAL_BLOCKS: u64 = 20;
const FAILING: [Failing; 4] =
    [Failing::Submissions, Failing::StoredSubmissions, Failing::Reads, Failing::Heads];

pub(super) fn play(seed: u64, faults: &mut Faults) {
    let rng = &mut SeededRng::new(seed ^ 0x0072_6570_6c69_6573);
    let plan = ClusterPlan {
        observed: true,
        p2p: Some(P2pNet::new(seed)),
        snapshots_every: Some(SNAPSHOT_INTERVAL_BLOCKS),
        ..ClusterPlan::default()
    };
    let cluster = &mut Cluster::start_initialised(VOTERS, seed, background::with_extremes(plan, faults));
    cluster.add_full(Sources { peers: true, da: true }, false);
    cluster.start_full();
    require_recovery(cluster);
    for round in 0..ROUNDS {
        let number = usize::try_from(if round == 0 { seed } else { rng.below(1 << 16) }).unwrap_or_default();
        let reply = EngineReply::ALL[number % EngineReply::ALL.len()];
        let victim = if rng.percent(60) { cluster.wait_for_leader() } else { rng.index(VOTERS) };
        if faults.inject(
            cluster.elapsed(),
            &format!("engine: {}", variant_name(&reply)),
            format!("n{victim}"),
        ) {
            provoke(cluster, reply, victim);
            faults.coverage.engine_replied(reply);
            require_recovery(cluster);
        }
        let reply = DaReply::ALL[number % DaReply::ALL.len()];
        let (failing, ticks) = (rng.pick(&FAILING), rng.between(3, 10));
        let detail = format!("{failing:?}, {ticks} ticks");
        if faults.inject(cluster.elapsed(), &format!("da: {}", variant_name(&reply)), detail) {
            let before = cluster.highest_tip();
            cluster.ledger().refuse(failing, reply.error());
            pass(cluster, ticks, true);
            assert!(
                cluster.highest_tip().0 > before.0 + 1,
                "L3: no block while DA refuses; {}",
                cluster.describe()
            );
            if let Some(error) = cluster.ledger().end_refusal() {
                faults.coverage.da_replied(DaReply::of(&error));
            }
            require_recovery(cluster);
        }
    }
    cluster.come_to_rest();
}

/// Makes an engine give the reply, checks the cluster's reaction, and repairs the engine.
fn provoke(cluster: &mut Cluster, reply: EngineReply, victim: usize) {
    let all = Vec::from_iter(0..cluster.len());
    match reply {
        EngineReply::EngineUnavailable | EngineReply::NotNext | EngineReply::OtherBlock => {
            await_reply(cluster, reply, &[victim]);
            require_blocks(cluster);
        }
        EngineReply::Corrupt | EngineReply::CannotRollBack => {
            let node = cluster.node(victim);
            node.announce_alarm(if reply == EngineReply::Corrupt { "damaged" } else { "cannot roll back" });
            drop(node);
            await_reply(cluster, reply, &[victim]);
            until(cluster, "P8: no alarm for an engine that is beyond repair", |cluster| {
                !cluster.node(victim).alarms().is_empty()
            });
            cluster.kill(victim);
            require_blocks(cluster);
            cluster.restart(victim);
        }
        EngineReply::Poison => {
            await_reply(cluster, reply, &all);
            pass(cluster, 8, true);
            let executed = all.iter().map(|index| cluster.host(*index).executions().highest()).max();
            let posted = cluster.ledger().tip();
            assert!(Some(posted) <= executed, "P10: block {posted} is on DA, but no engine executes it");
        }
        EngineReply::Remove | EngineReply::Skipped => {
            // The key-value app skips a transaction without `=`.
            let prefix = if reply == EngineReply::Remove { REJECTED } else { "malformed " };
            let leader = cluster.wait_for_leader();
            drop(cluster.post(leader, Tx(format!("{prefix}{:?}", cluster.elapsed()).into())));
            await_reply(cluster, reply, &all);
        }
        EngineReply::Include
        | EngineReply::Postpone
        | EngineReply::Hold
        | EngineReply::Later
        | EngineReply::IncludeAt
        | EngineReply::Applied => {
            let leader = cluster.wait_for_leader();
            for number in 0..3 {
                cluster.submit(leader, &format!("batch{number}={:?}", cluster.elapsed()));
            }
            await_reply(cluster, reply, &all);
            require_blocks(cluster);
        }
        EngineReply::ImportContinues | EngineReply::Imported | EngineReply::ImportedWithoutRoot => {
            until(cluster, "L1: no new block", |cluster| {
                cluster.highest_tip().0 > 3 * SNAPSHOT_INTERVAL_BLOCKS
            });
            let joined = cluster.join();
            await_reply(cluster, reply, &[joined]);
        }
    }
    for index in 0..cluster.len() {
        cluster.script(index).want(None);
    }
}

/// Scripts a reply in these engines, and waits until one has given it.
fn await_reply(cluster: &mut Cluster, reply: EngineReply, engines: &[usize]) {
    for index in engines {
        cluster.script(*index).want(Some(reply));
    }
    until(cluster, &format!("progress: no engine replies {reply:?}"), |cluster| {
        engines.iter().any(|index| cluster.script(*index).has_given(reply))
    });
}

fn require_blocks(cluster: &mut Cluster) {
    let goal = Height(cluster.highest_tip().0 + 3);
    until(cluster, "L3: no block beside one odd engine", |cluster| cluster.highest_tip() >= goal);
}

fn require_recovery(cluster: &mut Cluster) {
    let goal = cluster.highest_tip().next();
    until(cluster, "L1: a member finalizes no new block", |cluster| {
        cluster.up().all(|index| cluster.host(index).executions().finalized() >= goal)
    });
    require_finality(cluster);
}
