//! Tests a node whose engine is slow, hangs, fails, diverges from the chain, or cannot execute a block.
//!
//! Each test checks the node's reaction, the supervisor's report, and the recovery.

use std::time::Duration;

use baton_actors::execution::syncer;
use baton_messages::engine::EngineError;
use baton_messages::sequencer::Level;
use baton_messages::types::{Hash, Height, StateRoot};
use baton_storage::memory::Keep;
use sim::{CALLS, FakeEngine, Machine, Node, Plan, Power, Script, check_chain, sim_run};

fn plan(machine: &Machine, script: &Script) -> Plan {
    let execution = Some(FakeEngine::by(machine, script));
    Plan { execution, ..Plan::on(machine.clone(), Power::default()) }
}

/// Asserts that a transaction is executed, all blocks reach DA, and no alarm is raised.
async fn check_working(node: &Node, machine: &Machine) {
    let before = node.tip().height;
    node.submit_and_wait(&format!("working{before}=1"), Level::Executed).await.expect("executed");
    node.reach(before.0 + 5).await;
    node.drain().await;
    let view = node.supervisor().await;
    assert_eq!(view.eligibility.reasons, []);
    assert_eq!(view.pause, None);
    assert_eq!(node.alarms(), Vec::<String>::new());
    check_chain(machine);
}

/// Waits until the supervisor reports an ineligibility reason that contains `expected`.
async fn wait_for_reason(node: &Node, expected: &str) {
    for _ in 0..100_000 {
        let view = node.supervisor().await;
        if view.eligibility.reasons.iter().any(|reason| reason.to_string().contains(expected)) {
            assert!(view.pause.is_some(), "a node that cannot produce reports why");
            return;
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    panic!("no reason with {expected:?}: {:?}", node.supervisor().await);
}

/// Returns the ineligibility reason that the supervisor reports while the scripted engine is unavailable.
fn unavailable() -> String {
    EngineError::Unavailable("scripted".to_owned()).to_string()
}

/// Returns whether `text` contains both a correct state root and the scripted engine's wrong root.
fn names_both_roots(text: &str) -> bool {
    let words = text.split(|letter: char| !letter.is_ascii_hexdigit()).filter(|word| word.len() == 64);
    let roots: Vec<Vec<u8>> = words.filter_map(|word| hex::decode(word).ok()).collect();
    roots.iter().any(|right| roots.iter().any(|other| Hash::of(right).0[..] == other[..]))
}

/// Runs a node until it has executed `height`, and then cuts the power.
fn run_until_executed(machine: &Machine, script: &Script, seed: u64, height: u64) {
    let (machine, script) = (machine.clone(), script.clone());
    sim_run(seed, move || async move {
        let power = Power::default();
        let node = Node::start(&Plan { power: power.clone(), ..plan(&machine, &script) });
        for number in 0..height {
            node.submit_when_ready(&format!("s{seed}n{number}=v")).await.expect("accepted");
        }
        node.until("execution", |_| script.executed().last() >= Some(&Height(height))).await;
        power.cut();
    });
}

#[test]
fn a_slow_engine_slows_production_down_and_nothing_else() {
    sim_run(10, || async {
        let (machine, script) = (Machine::new(10), Script::default());
        let node = Node::start(&plan(&machine, &script));
        node.reach(5).await;
        script.slow(Duration::from_millis(400));
        let before = node.tip().height.0;
        tokio::time::sleep(Duration::from_secs(20)).await;
        let made = node.tip().height.0 - before;
        assert!((5..60).contains(&made), "{made} blocks in twenty seconds at 0.4 seconds per call");
        let view = node.supervisor().await;
        assert!(view.eligibility.reasons.is_empty(), "slow is not broken: {view:?}, at {:?}", node.tip());
        assert!(node.tip().height.0 - view.executed.0 <= 2, "P6: execution keeps up");
        script.slow(Duration::ZERO);
        check_working(&node, &machine).await;
    });
}

#[test]
fn a_hanging_engine_stops_production_until_it_answers_again() {
    sim_run(11, || async {
        let (machine, script) = (Machine::new(11), Script::default());
        let node = Node::start(&plan(&machine, &script));
        node.reach(5).await;
        script.hang();
        wait_for_reason(&node, "the engine has not responded to").await;
        let stuck = node.tip().height;
        node.submit("meanwhile=1").await.expect("P8: transactions are accepted without an engine");
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(node.tip().height, stuck, "nothing is produced on an engine that hangs");
        wait_for_reason(&node, "the engine has not responded to").await;
        script.release();
        check_working(&node, &machine).await;
    });
}

#[test]
fn a_restart_gets_rid_of_an_engine_that_never_answers() {
    let (machine, script) = (Machine::new(12), Script::default());
    let (first, hanging) = (machine.clone(), script.clone());
    sim_run(12, move || async move {
        let node = Node::start(&plan(&first, &hanging));
        node.reach(5).await;
        hanging.hang();
        node.submit("meanwhile=1").await.expect("accepted");
        wait_for_reason(&node, "the engine has not responded to").await;
    });
    machine.lose_power(Keep::None);
    script.release();
    sim_run(13, move || async move {
        let node = Node::start(&plan(&machine, &script));
        check_working(&node, &machine).await;
    });
}

#[test]
fn a_temporary_engine_outage_only_pauses_production() {
    sim_run(14, || async {
        let (machine, script) = (Machine::new(14), Script::default());
        let node = Node::start(&plan(&machine, &script));
        node.reach(5).await;
        script.unavailable(&CALLS);
        wait_for_reason(&node, &unavailable()).await;
        let stuck = node.tip().height;
        node.submit("meanwhile=1").await.expect("accepted");
        tokio::time::sleep(Duration::from_secs(30)).await;
        assert_eq!(node.tip().height, stuck);
        script.unavailable(&[]);
        check_working(&node, &machine).await;
    });
}

/// A producer calls the engine, and the call fails. The supervisor then stops the producers. A stopped
/// producer cannot see the engine recover, so another actor must poll the engine.
#[test]
fn an_engine_failure_seen_only_by_a_producer_clears_by_itself() {
    for call in ["filter_txs", "position", "set_final", "execute_block"] {
        sim_run(15, move || async move {
            let (machine, script) = (Machine::new(15), Script::default());
            let lazy = Plan { lazy: true, ..plan(&machine, &script) };
            let node = Node::start(&lazy);
            node.reach(1).await;
            tokio::time::sleep(Duration::from_secs(3)).await;
            script.unavailable(&[call]);
            node.submit("meanwhile=1").await.expect("accepted");
            wait_for_reason(&node, &unavailable()).await;
            script.unavailable(&[]);
            node.submit_and_wait("after=1", Level::Executed).await.expect("it goes on");
            node.until("no trouble", |_| true).await;
            tokio::time::sleep(Duration::from_secs(5)).await;
            let view = node.supervisor().await;
            assert!(view.eligibility.reasons.is_empty(), "{call}: {view:?}");
            node.drain().await;
            check_chain(&machine);
        });
    }
}

/// A crash loses the store's last applied blocks, but the engine keeps them. So the engine is ahead of the
/// store at startup. The engine must not be rolled back: these blocks are committed, and they return to the
/// store when the node applies its log again.
#[test]
fn after_a_crash_an_engine_ahead_keeps_its_committed_blocks() {
    // Search for a height at which the crash loses applied blocks. Applied blocks are written without a sync,
    // but any later sync makes them durable. So at some heights the crash loses nothing.
    let crashed = (12..40).find_map(|height| {
        let (machine, script) = (Machine::new(16), Script::default());
        run_until_executed(&machine, &script, 16, height);
        machine.lose_power(Keep::None);
        machine.engine_disk.crash(Keep::All);
        let store_tip = machine.open().reader().tip().height;
        (store_tip < *script.executed().last().expect("some")).then_some((machine, script))
    });
    let (machine, script) = crashed.expect("a crash that took applied blocks back");
    let executed = script.executed();
    sim_run(17, move || async move {
        let node = Node::start(&plan(&machine, &script));
        check_working(&node, &machine).await;
        assert!(script.rolled_back().is_empty(), "P5: nothing committed was taken back");
        let again: Vec<Height> = script.executed()[executed.len()..].to_vec();
        assert!(again.iter().all(|height| !executed.contains(height)), "nothing was executed twice");
    });
}

#[test]
fn an_engine_from_another_store_rolls_back_to_the_committed_tip() {
    let (elsewhere, script) = (Machine::new(18), Script::default());
    run_until_executed(&elsewhere, &script, 18, 15);
    elsewhere.engine_disk.crash(Keep::All);
    // This machine has the same chain name, genesis and key, but an empty store.
    let mut machine = Machine::new(18);
    machine.engine_disk = elsewhere.engine_disk;
    sim_run(19, move || async move {
        let node = Node::start(&plan(&machine, &script));
        node.reach(3).await;
        assert_eq!(script.rolled_back().first(), Some(&Height(0)), "back to where the chain is");
        check_working(&node, &machine).await;
    });
}

#[test]
fn an_engine_that_falsely_reports_a_rollback_stops_the_node() {
    let (elsewhere, script) = (Machine::new(34), Script::default());
    run_until_executed(&elsewhere, &script, 34, 15);
    elsewhere.engine_disk.crash(Keep::All);
    let mut machine = Machine::new(34);
    machine.engine_disk = elsewhere.engine_disk;
    script.stay_when_rolled_back(true);
    let now = *script.executed().last().expect("some");
    sim_run(35, move || async move {
        let node = Node::start(&plan(&machine, &script));
        node.until("an alarm", |node| !node.alarms().is_empty()).await;
        let expected = syncer::Error::NotRolledBack { asked: Height(0), now };
        assert_eq!(node.alarms()[0], expected.to_string());
        tokio::time::sleep(Duration::from_secs(30)).await;
        assert_eq!(node.tip().height, Height(0), "nothing is built on an engine that is elsewhere");
        let asked = script.rolled_back().len();
        assert!(asked <= 310, "it is asked at a pace, ten times a second at most: {asked} times");
    });
}

#[test]
fn an_engine_with_a_different_block_is_rolled_back_and_replayed() {
    let (elsewhere, foreign) = (Machine::new(20), Script::default());
    run_until_executed(&elsewhere, &foreign, 21, 6);
    let (mut machine, script) = (Machine::new(20), Script::default());
    run_until_executed(&machine, &script, 20, 15);
    elsewhere.engine_disk.crash(Keep::All);
    machine.lose_power(Keep::All);
    machine.engine_disk = elsewhere.engine_disk;
    sim_run(22, move || async move {
        let script = Script::default();
        let node = Node::start(&plan(&machine, &script));
        node.submit_and_wait("after=1", Level::Executed).await.expect("executed");
        // The rollback need not reach the genesis, because the first empty blocks may be identical in both
        // chains.
        let lowest = script.rolled_back().last().copied().expect("rolled back");
        assert_eq!(script.executed().first(), Some(&lowest.next()), "replayed from there");
        check_working(&node, &machine).await;
    });
}

#[test]
fn a_lagging_engine_is_replayed_before_production_starts() {
    let (machine, script) = (Machine::new(23), Script::default());
    run_until_executed(&machine, &script, 23, 20);
    machine.lose_power(Keep::All);
    let tip = machine.open().reader().tip().height;
    // The engine never synced, so it loses everything.
    machine.engine_disk.crash(Keep::None);
    sim_run(24, move || async move {
        let script = Script::default();
        let node = Node::start(&plan(&machine, &script));
        node.reach(tip.0 + 1).await;
        let replayed: Vec<u64> = script.executed().iter().map(|height| height.0).collect();
        assert_eq!(replayed[..20], (1..=20).collect::<Vec<u64>>());
        check_working(&node, &machine).await;
    });
}

/// The node caches some replies of the engine. It must still notice when the engine has lost its state.
#[test]
fn an_engine_restarted_without_its_state_is_replayed() {
    for lazy in [false, true] {
        sim_run(25, move || async move {
            let (machine, script) = (Machine::new(25), Script::default());
            let node = Node::start(&Plan { lazy, ..plan(&machine, &script) });
            for number in 0..30 {
                node.submit_and_wait(&format!("k{number}=v"), Level::Committed).await.expect("committed");
            }
            script.restart(Keep::None);
            node.submit_and_wait("after=1", Level::Executed).await.expect("executed");
            let lost = script.executed().iter().filter(|height| **height == Height(1)).count();
            assert_eq!(lost, 2, "replayed from the beginning");
            check_working(&node, &machine).await;
        });
    }
}

#[test]
fn a_different_state_root_at_startup_stops_the_node() {
    let (machine, script) = (Machine::new(26), Script::default());
    run_until_executed(&machine, &script, 26, 10);
    machine.lose_power(Keep::All);
    let chain = machine.open().reader().header(Height(5)).expect("readable").expect("there").app_hash;
    machine.engine_disk.crash(Keep::None);
    sim_run(27, move || async move {
        let script = Script::default();
        script.other_root_from(Some(Height(4)));
        let node = Node::start(&plan(&machine, &script));
        node.until("an alarm", |node| !node.alarms().is_empty()).await;
        let own = StateRoot(Hash::of(&chain).to_bytes());
        let expected = syncer::Error::OtherRoot { height: Height(4), own, chain: StateRoot(chain) };
        assert_eq!(node.alarms()[0], expected.to_string());
        wait_for_reason(&node, &expected.to_string()).await;
        let stuck = node.tip().height;
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_eq!(node.tip().height, stuck, "nothing is built on a root that is not the chain's");
        check_chain(&machine);
    });
}

#[test]
fn a_different_state_root_at_runtime_stops_the_node() {
    // Test an idle node and a busy node, because they detect the wrong root in different ways. An idle node
    // detects the wrong root only in its periodic check. A busy node compares the engine's root with the root
    // in the next block's header.
    for lazy in [true, false] {
        sim_run(28, move || async move {
            let (machine, script) = (Machine::new(28), Script::default());
            let node = Node::start(&Plan { lazy, ..plan(&machine, &script) });
            node.submit_and_wait("a=1", Level::Executed).await.expect("executed");
            tokio::time::sleep(Duration::from_secs(2)).await;
            script.other_root_from(Some(Height(1)));
            script.restart(Keep::None);
            node.until("an alarm", |node| !node.alarms().is_empty()).await;
            let alarm = node.alarms().remove(0);
            assert!(names_both_roots(&alarm), "{alarm}");
            wait_for_reason(&node, &alarm).await;
        });
    }
}

const POISON: &str = "poison=1";

/// Produces blocks until one of them is a poison block, which the engine cannot execute. Asserts that
/// production stops there. Returns the poison block's height and the reported reason.
async fn poisoned(node: &Node, machine: &Machine, script: &Script) -> (Height, String) {
    node.reach(5).await;
    script.poison(Some(POISON));
    for text in ["before=1", POISON, "behind=1"] {
        node.submit(text).await.expect("accepted");
    }
    wait_for_reason(node, "scripted").await;
    let height = node.tip().height;
    let block = node.reader().block(height).expect("readable").expect("there");
    let index = block.txs().iter().position(|tx| &tx.0[..] == POISON.as_bytes()).expect("in the block");
    let index = u32::try_from(index).expect("small");
    let poison =
        EngineError::Poison { height, index: Some(index), reason: "scripted".to_owned() }.to_string();
    wait_for_reason(node, &poison).await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(node.tip().height, height, "P10: nothing is built on a block that cannot be executed");
    let on_da = machine.ledger.headers();
    assert!(on_da.keys().all(|on_da| *on_da < height), "P10: the poison block got out");
    assert!(machine.ledger.data().keys().all(|on_da| *on_da < height), "P10: its data got out");
    node.submit("meanwhile=1").await.expect("accepted");
    (height, poison)
}

#[test]
fn a_poison_block_stops_production_until_the_engine_is_fixed() {
    sim_run(30, || async {
        let (machine, script) = (Machine::new(30), Script::default());
        let node = Node::start(&plan(&machine, &script));
        poisoned(&node, &machine, &script).await;
        script.poison(None);
        check_working(&node, &machine).await;
    });
}

#[test]
fn a_poison_block_still_stops_a_node_after_a_restart() {
    let (machine, script) = (Machine::new(31), Script::default());
    let (first, scripted) = (machine.clone(), script.clone());
    let (height, poison) = sim_run(31, move || async move {
        let node = Node::start(&plan(&first, &scripted));
        poisoned(&node, &first, &scripted).await
    });
    machine.lose_power(Keep::None);
    machine.engine_disk.crash(Keep::Prefix(3));
    sim_run(32, move || async move {
        let node = Node::start(&plan(&machine, &script));
        wait_for_reason(&node, &poison).await;
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_eq!(node.tip().height, height);
        assert!(machine.ledger.headers().keys().all(|on_da| *on_da < height), "P10");
        script.poison(None);
        check_working(&node, &machine).await;
    });
}

#[test]
fn the_reaper_moves_each_pooled_tx_into_the_chain_exactly_once() {
    sim_run(33, || async {
        let (machine, script) = (Machine::new(33), Script::default());
        let node = Node::start(&Plan { pool: true, ..plan(&machine, &script) });
        let texts: Vec<String> = (0..40).map(|number| format!("p{number}=v")).collect();
        for text in &texts {
            machine.oracle.attempt(&baton_messages::types::Tx(text.clone().into()));
            script.into_pool(text);
        }
        // The pool keeps listing a transaction until it is executed, so the reaper submits the same
        // transaction many times. Each transaction must still enter the chain only once.
        for text in &texts {
            node.submit_and_wait(text, Level::Executed).await.expect("known and executed");
        }
        check_working(&node, &machine).await;
    });
}
