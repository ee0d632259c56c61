//! Tests that full nodes detect a proposer that omits forced transactions.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use baton_messages::chain::{DaHeaderEnvelope, SignedData};
use baton_messages::command::FORCED_VERSION;
use baton_messages::da::{Blob, Namespace};
use baton_messages::epoch::Epoch;
use baton_messages::types::{DaHeight, Height, Tx};
use baton_storage::StoreError;
use baton_storage::memory::{EffectOutcome, Keep};
use bytes::Bytes;
use sim::{Cut, FollowPlan, FollowingNode, Machine, Node, Plan, Power, check_follows, listed_seeds, sim_run};

/// DA blocks per epoch. The simulated DA layer makes a block per submission, which is several per poll of the inbox.
const EPOCH: u64 = 10;

fn machine(seed: u64) -> Machine {
    let mut machine = Machine::new(seed);
    machine.genesis.da_epoch_forced_inclusion = EPOCH;
    machine
}

/// Posts these forced transactions in one DA block.
fn post(machine: &Machine, texts: &[&str]) {
    let blob = |text: &&str| {
        let data = Bytes::copy_from_slice(text.as_bytes());
        machine.oracle.attempt(&Tx(data.clone()));
        Blob { namespace: Namespace::of("forced"), data }
    };
    machine.ledger.append(texts.iter().map(blob).collect());
}

/// Produces a chain while users post forced transactions. The proposer includes them only if `honest` is set.
fn produced(seed: u64, honest: bool) -> Machine {
    let machine = machine(seed);
    let made = machine.clone();
    sim_run(seed, move || async move {
        let node = Node::start(&Plan { forced: honest, ..Plan::on(made.clone(), Power::default()) });
        node.until("entries that can say the position", |node| {
            node.reader().command_version() >= FORCED_VERSION
        })
        .await;
        for number in 0..8 {
            // Empty and oversized transactions fit no block, so omitting them is not censorship.
            post(&made, &[&format!("forced{number}=v"), "", &"x".repeat(6 << 20)]);
            let next_epoch = DaHeight(made.ledger.head().0 + EPOCH);
            node.submit(&format!("k{number}=v")).await.expect("accepted");
            tokio::time::sleep(Duration::from_millis(1_500)).await;
            node.until("the next epoch", |_| made.ledger.head() >= next_epoch).await;
        }
        node.drain().await;
    });
    machine
}

fn included(machine: &Machine) -> Height {
    machine.open().reader().da_progress().included
}

fn checking(machine: Machine, power: Power) -> FollowPlan {
    FollowPlan { forced: true, ..FollowPlan::on(machine, power) }
}

#[test]
fn a_full_node_follows_a_proposer_that_leaves_nothing_out() {
    let machine = produced(71, true);
    let goal = included(&machine);
    let full = machine.another(1);
    let held = full.clone();
    sim_run(71, move || async move {
        let node = FollowingNode::start(&checking(held, Power::default())).await.expect("on");
        node.reach(goal).await;
        assert_eq!((node.alarms(), node.observer().await.reasons), (vec![], vec![]));
    });
    check_follows(&full, &machine);
}

#[test]
fn power_lost_at_any_effect_changes_no_judgement() {
    let machine = produced(72, true);
    let goal = included(&machine);
    listed_seeds("power_lost_at_any_effect_changes_no_judgement", 20, |seed| {
        let follower = machine.another(2);
        let cut = Power::new(Cut::AtEffect(10 + seed * 9));
        let plan = checking(follower.clone(), cut.clone());
        sim_run(seed, move || async move {
            if let Some(node) = FollowingNode::start(&plan).await {
                node.reach(goal).await;
            }
        });
        cut.cut();
        follower.lose_power(if seed % 2 == 0 { Keep::None } else { Keep::All });
        let plan = checking(follower.clone(), Power::default());
        sim_run(seed, move || async move {
            let node = FollowingNode::start(&plan).await.expect("on");
            node.reach(goal).await;
            assert_eq!(node.observer().await.left_out, None);
        });
        check_follows(&follower, &machine);
    });
}

#[test]
fn a_full_node_holds_finality_and_keeps_the_evidence() {
    let machine = produced(73, false);
    let goal = included(&machine);
    let full = machine.another(1);
    let plan = checking(full.clone(), Power::default());
    let (_, first) = machine.ledger.places_of(Namespace::of("forced"))[0];
    let epoch = Epoch::of(first, DaHeight(1), EPOCH);
    sim_run(73, move || async move {
        let node = FollowingNode::start(&plan).await.expect("on");
        node.until("the alarm", |node| node.reader().left_out().is_some()).await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        let left_out = node.reader().left_out().expect("it stays");
        assert_eq!((left_out.from, left_out.to, left_out.count), (epoch.start, epoch.end, 1));
        assert_eq!(left_out.txs, [Tx(Bytes::from_static(b"forced0=v")).hash()]);
        assert!(left_out.da_height.0 > epoch.end.0 + EPOCH, "beyond the grace");
        let view = node.observer().await;
        assert!(node.tip().height >= goal && node.reader().da_progress().included < left_out.height);
        let missing = left_out.txs[0].to_string();
        assert!(view.reasons.iter().any(|reason| reason.contains(&missing)), "{view:?}");
        assert_eq!(node.alarms(), [""; 0], "it goes on answering what it knows");
        assert_eq!(node.metrics.follow.left_out.get(), 1);
    });
    let held = included(&full);
    let again = checking(full.clone(), Power::default());
    sim_run(74, move || async move {
        let node = FollowingNode::start(&again).await.expect("on");
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(node.reader().da_progress().included, held, "a restart forgives nothing");
        assert!(node.observer().await.left_out.is_some());
    });
    let plan = FollowPlan::on(full.clone(), Power::default());
    sim_run(75, move || async move {
        let node = FollowingNode::start(&plan).await.expect("on");
        node.reach(goal).await;
        assert_eq!(node.observer().await.reasons, [""; 0], "an operator may follow all the same");
    });
    check_follows(&full, &machine);
}

#[test]
fn a_waiting_full_node_resumes_once_the_chain_has_what_it_owed() {
    let machine = produced(77, false);
    let (censored, full) = (included(&machine), machine.another(1));
    // The second boot finds the stored omission again.
    for seed in [77, 78] {
        let plan = checking(full.clone(), Power::default());
        sim_run(seed, move || async move {
            let node = FollowingNode::start_with(&plan, |_| {}).await.expect("on");
            node.until("all blocks", |node| node.tip().height >= censored).await;
            tokio::time::sleep(Duration::from_secs(5)).await;
            assert!(node.reader().held_by().is_some() && node.observer().await.left_out.is_some());
            assert_eq!(node.metrics.follow.left_out.get(), 1);
        });
    }
    let (honest, plan) = (machine.clone(), checking(full, Power::default()));
    sim_run(79, move || async move {
        let node = FollowingNode::start_with(&plan, |_| {}).await.expect("on");
        let _sequencer = Node::start(&Plan { forced: true, ..Plan::on(honest, Power::default()) });
        node.reach(Height(censored.0 + 20)).await;
        assert_eq!(node.observer().await.reasons, [""; 0]);
        assert!(node.reader().left_out().is_some(), "the evidence stays");
    });
}

/// Regression test for seed 27128. A full node found evidence of censorship, but its store failed on a full
/// disk while writing the evidence. A failed store is reopened only at the next write. The node had stopped
/// following the chain, so it never wrote again, and the evidence was lost.
#[test]
fn e7_evidence_is_kept_when_the_disk_is_full_as_it_is_found() {
    let machine = produced(76, false);
    let plan = checking(machine.another(1), Power::default());
    sim_run(76, move || async move {
        let node = FollowingNode::start(&plan).await.expect("on");
        let (found, once) = (node.metrics.follow.left_out.clone(), AtomicBool::new(true));
        plan.machine.disk.set_hook(Some(Arc::new(move |_| {
            if found.get() > 0 && once.swap(false, SeqCst) {
                EffectOutcome::Fail(StoreError::Full("no space".to_owned()))
            } else {
                EffectOutcome::Continue
            }
        })));
        node.until("the evidence", |node| node.reader().left_out().is_some()).await;
    });
}

#[test]
fn pruning_keeps_the_blocks_of_unchecked_epochs_and_never_stops_finality() {
    for checks_first in [true, false] {
        let machine = produced(79, true);
        let full = machine.another(1);
        let follow = |forced| {
            let (plan, goal) =
                (FollowPlan { forced, ..FollowPlan::on(full.clone(), Power::default()) }, included(&machine));
            sim_run(79, move || async move {
                let node = FollowingNode::start_with(&plan, |node| node.settings.keep_blocks = Some(1))
                    .await
                    .expect("on");
                node.reach(goal).await;
                tokio::time::sleep(Duration::from_secs(1)).await;
                assert_eq!(node.observer().await.left_out, None);
            });
        };
        follow(checks_first);
        let reader = full.open().reader();
        let place = |height| reader.da_heights(height).expect("readable").expect("it is final").0.0;
        let kept_da_blocks = place(reader.da_progress().included) - place(reader.pruned());
        assert_eq!(kept_da_blocks >= 4 * EPOCH, checks_first, "{kept_da_blocks}");
        drop(reader);

        let made = machine.clone();
        sim_run(80, move || async move {
            let node = Node::start(&Plan { forced: true, ..Plan::on(made, Power::default()) });
            tokio::time::sleep(Duration::from_secs(20)).await;
            node.drain().await;
        });
        follow(true);
    }
}

/// Returns a copy of the machine's DA layer with the first three forced transactions. The blobs of the blocks that
/// `is_late` selects arrive long after the rest, behind the last header.
fn reposted(machine: &Machine, is_late: fn(Height) -> bool) -> sim::Ledger {
    let mut blocks = vec![vec![]; usize::try_from(machine.ledger.head().0).expect("small")];
    let mut late = vec![];
    let last = included(machine);
    for name in ["forced", "headers", "data"] {
        let namespace = Namespace::of(name);
        let count = if name == "forced" { 9 } else { usize::MAX };
        for (data, at) in machine.ledger.places_of(namespace).into_iter().take(count) {
            let height = match name {
                "headers" => Some(DaHeaderEnvelope::decode(&data).expect("a header").signed.header.height),
                "data" => SignedData::decode(&data).expect("data").data.metadata.map(|meta| meta.height),
                _ => None,
            };
            let is_last_header = name == "headers" && height == Some(last);
            let blob = Blob { namespace, data };
            if height.is_some_and(is_late) && !is_last_header {
                late.push(blob);
            } else {
                blocks[usize::try_from(at.0 - 1).expect("small")].push(blob);
            }
        }
    }
    let ledger = sim::Ledger::default();
    for blobs in blocks {
        ledger.append(blobs);
    }
    (0..5 * EPOCH).for_each(|_| ledger.make_block());
    for blobs in late.chunks(16) {
        ledger.append(blobs.to_vec());
    }
    ledger
}

#[test]
fn a_repost_accuses_no_honest_proposer_and_excuses_no_censor() {
    let (honest, censor) = (produced(81, true), produced(81, false));
    let one_block: fn(Height) -> bool = |height| height == Height(2);
    let after_the_first: fn(Height) -> bool = |height| height > Height(1);
    let whole_chain: fn(Height) -> bool = |_| true;
    for (case, machine, is_late, is_final) in [
        ("later blocks have the transactions in time", &honest, one_block, true),
        ("no block has them", &censor, one_block, false),
        ("the blocks that have them are late too", &honest, after_the_first, false),
        ("the chain has moved into the namespace", &honest, whole_chain, true),
        ("a censor has moved into the namespace", &censor, whole_chain, false),
    ] {
        let goal = included(machine);
        let full = machine.another(1).beside(reposted(machine, is_late));
        let plan = FollowPlan { clock_offset: 3_600_000_000_000, ..checking(full, Power::default()) };
        sim_run(81, move || async move {
            let node = FollowingNode::start(&plan).await.expect("on");
            let included = |node: &FollowingNode| node.reader().da_progress().included;
            node.until(case, |node| included(node) >= goal || node.reader().left_out().is_some()).await;
            assert_eq!(node.reader().left_out().is_none(), is_final, "{case}");
            assert!(is_final || included(&node) <= Height(1), "{case}");
        });
    }
}
