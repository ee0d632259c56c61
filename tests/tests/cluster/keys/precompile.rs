//! Tests which calls of the proposer precompile a leader mines. The key plan still names the proposers.

mod pending;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use alloy_primitives::{Address, B256, hex};
use baton_actors::execution::engine::Execution;
use baton_evm_engine::dev::Key;
use baton_evm_engine::fixtures::extensions::{REVERTS, batch, call, extended, pay, single, unsigned};
use baton_evm_engine::pool::{Metrics, Pool, Status, StoreLedger};
use baton_evm_engine::rules::ev_tx::{Call, EvTx, hash_of};
use baton_evm_engine::rules::proposer::{PRECOMPILE, SLOT, set_next_proposer};
use baton_evm_engine::{Chain, Config, Evm, EvmHandle};
use baton_messages::da::{Blob, Namespace};
use baton_messages::engine::EngineError;
use baton_messages::sequencer::PostTxs;
use baton_messages::types::{Hash, Tx};
use baton_storage::Backend;
use baton_wiring::{mempool, wiring};
use parking_lot::Mutex;
use serde_json::json;
use sim::history::Coverage;
use sim::{ChainApp, Machine, Sender, SimApp, SimPools, cluster_run};

use super::*;

const MISTYPED: B256 = B256::repeat_byte(7);

/// A contract that passes anyone's input to the precompile, like a multisig with a call that its owners have signed.
const SAFE: Address = Address::repeat_byte(0x5a);

/// The first height of key 1 in the plan. No test reaches it.
const NEVER: u64 = 9_000;

/// The time of a transaction from an account with a number in `SLOW_SENDERS`.
const SLOW: Duration = Duration::from_millis(200);
const SLOW_SENDERS: std::ops::Range<u64> = 2..5;

/// One boot of a member, with the hashes of the transactions that it has executed.
#[derive(Clone)]
struct Boot(EvmHandle, Arc<Mutex<Vec<B256>>>);

impl SimApp for Boot {
    fn open(&self, state: Arc<dyn Backend>) -> Result<Box<dyn Execution>, EngineError> {
        let (evm, executed) =
            (Evm::open(state, self.0.clone(), Config::default()).expect("it opens"), self.1.clone());
        Ok(Box::new(evm.with_virtual_time(move |tx, _| {
            executed.lock().push(*tx.tx_hash());
            SLOW * u32::from(SLOW_SENDERS.into_iter().any(|key| Key::of(key).address() == tx.signer()))
        })))
    }

    fn tx(&self, _: Sender, nonce: u64, _: String) -> Tx {
        single(5, nonce, pay(1))
    }
}

struct Boots {
    chain: Arc<Chain>,
    announced: Option<Hash>,
    last: RefCell<BTreeMap<usize, Boot>>,
}

impl SimPools for Boots {
    fn start(&self, node: usize, machine: &Machine) -> (ChainApp, wiring::Pool) {
        let mut shared = EvmHandle::new(self.chain.clone());
        shared.pool = Pool::default().with_announced_proposer(self.announced);
        let ledger =
            StoreLedger::new(self.chain.clone(), shared.senders.clone(), Arc::new(machine.disk.attach()));
        let pool = mempool::actor(shared.pool.clone(), ledger, Metrics::default());
        let boot = Boot(shared, Arc::default());
        self.last.borrow_mut().insert(node, boot.clone());
        (ChainApp::new(boot), pool)
    }

    fn report_drops(&self, _: usize) {}

    fn next_ms(&self) -> u64 {
        u64::MAX
    }

    fn step(&self, _: u64, _: &mut Cluster) {}

    fn settle(&self, _: &mut Cluster, _: &[usize]) {}

    fn coverage(&self) -> Coverage {
        Coverage::default()
    }
}

/// Three members, of which member 0 leads.
struct Setup {
    cluster: Cluster,
    boots: Rc<Boots>,
    /// The address of key 1.
    new: B256,
}

impl Setup {
    /// Starts a cluster in which the first `holders` members have key 1.
    fn start(admin: Address, holders: usize, announced: Option<B256>, plan: ClusterPlan) -> Self {
        Self::with(
            json!({ "proposerControlAdmin": admin, "strictPrecompiles": true }),
            holders,
            announced,
            plan,
        )
    }

    fn with(evolve: serde_json::Value, holders: usize, announced: Option<B256>, plan: ClusterPlan) -> Self {
        let mut genesis = extended(evolve).genesis().clone();
        genesis.alloc.entry(SAFE).or_default().code = Some(hex!("365f5f375f5f365f5f61f1015af1").into());
        let chain = Arc::new(Chain::new(genesis).expect("it is valid"));
        let app = ChainApp::new(Boot(EvmHandle::new(chain.clone()), Arc::default()));
        let boots =
            Rc::new(Boots { chain, announced: announced.map(|key| Hash(key.0)), last: RefCell::default() });
        let mut cluster = Cluster::of(
            3,
            1,
            ClusterPlan { app, pools: Some(boots.clone()), keys: external(&[(NEVER, 1)]), ..plan },
        );
        (holders..3).for_each(|index| cluster.machine(index).key_service.hold_only(&[0]));
        (0..3).for_each(|index| cluster.restart(index));
        cluster.reach_everywhere(1);
        cluster.elect(0);
        let new = B256::from_slice(&cluster.machine(0).keys.proposer_at(Height(NEVER)).address);
        Self { cluster, boots, new }
    }

    fn submit(&mut self, member: usize, tx: &Tx) {
        self.cluster.machine(0).oracle.attempt(tx);
        let post = PostTxs { txs: vec![tx.clone()], since: None };
        let reply =
            self.cluster.ask(member, |node| async move { node.ports().sequencer.post_txs.send(post).await });
        assert!(matches!(reply, Some(Ok(Ok(_)))), "{reply:?}");
    }

    /// Waits until a transaction is mined, or until a member has the reason why it was dropped.
    fn outcome(&mut self, member: usize, tx: &Tx) -> Result<(), String> {
        let pool = self.boots.last.borrow()[&member].0.pool.clone();
        let fate = || match pool.status(&hash_of(&tx.0)) {
            Status::Dropped(fate) => Err(fate.to_string()),
            _ => Ok(()),
        };
        while !is_mined(&self.cluster, tx) && fate().is_ok() {
            assert!(self.cluster.elapsed() < Duration::from_secs(120), "neither a block nor a fate");
            self.cluster.pass(BLOCK_TIME);
        }
        fate()
    }

    fn send(&mut self, member: usize, tx: &Tx) -> Result<(), String> {
        self.submit(member, tx);
        self.outcome(member, tx)
    }

    fn executions(&self, tx: &Tx) -> usize {
        self.boots.last.borrow()[&0].1.lock().iter().filter(|hash| **hash == hash_of(&tx.0)).count()
    }
}

fn is_mined(cluster: &Cluster, tx: &Tx) -> bool {
    let reader = cluster.reader(0);
    (1..=reader.tip().height.0)
        .any(|height| reader.block(Height(height)).expect("readable").expect("stored").txs().contains(tx))
}

fn admin() -> Address {
    Key::of(0).address()
}

fn rotation(through: Address, to: B256) -> Call {
    call(through, 0, set_next_proposer(to))
}

fn direct(to: B256) -> Tx {
    single(0, 0, rotation(PRECOMPILE, to))
}

#[test]
fn a_mistyped_rotation_is_dropped_and_the_right_one_mined() {
    let batched: fn(B256) -> Tx =
        |to| batch(0, None, unsigned(0, &[pay(1), rotation(PRECOMPILE, to), pay(1)]));
    let by_safe: fn(B256) -> Tx = |to| single(1, 0, rotation(SAFE, to));
    for (admin, make, lazy) in
        [(admin(), direct as fn(B256) -> Tx, true), (admin(), batched, false), (SAFE, by_safe, false)]
    {
        cluster_run(1, move |_| {
            let plan = ClusterPlan {
                adjust: Some(Rc::new(move |_, wiring| wiring.settings.executor.lazy = lazy)),
                ..ClusterPlan::default()
            };
            let mut setup = Setup::start(admin, 2, None, plan);
            let fate = setup.send(1, &make(MISTYPED)).expect_err("no member has the key");
            assert!(
                fate.contains(&hex::encode(MISTYPED)) && fate.ends_with("eth.announced_proposer"),
                "{fate}"
            );
            assert_eq!(setup.executions(&make(MISTYPED)), 1);
            assert_eq!(setup.send(1, &make(setup.new)), Ok(()));
            assert!(!is_mined(&setup.cluster, &make(MISTYPED)));
        });
    }
}

#[test]
fn a_rotation_waits_for_a_restart_that_makes_the_majority() {
    for witness in [None, Some(2)] {
        cluster_run(1, move |_| {
            let mut setup = Setup::start(admin(), 1, None, ClusterPlan { witness, ..ClusterPlan::default() });
            let tx = direct(setup.new);
            setup.send(0, &tx).expect_err("only the leader has the key");
            setup.cluster.kill(1);
            setup.submit(0, &tx);
            assert_eq!(setup.send(0, &single(1, 0, pay(1))), Ok(()));
            setup.cluster.pass(Duration::from_secs(5));
            assert_eq!((is_mined(&setup.cluster, &tx), setup.executions(&tx)), (false, 2));
            setup.cluster.machine(1).key_service.hold_only(&[0, 1]);
            setup.cluster.restart(1);
            assert_eq!(setup.outcome(0, &tx), Ok(()));
        });
    }
}

#[test]
fn a_dead_member_does_not_count_towards_the_majority() {
    for holders in [2, 3] {
        cluster_run(1, move |_| {
            let plan = ClusterPlan { block_time: Duration::from_secs(1), ..ClusterPlan::default() };
            let mut setup = Setup::start(admin(), holders, None, plan);
            setup.cluster.kill(1);
            assert_eq!(setup.send(0, &direct(setup.new)).is_ok(), holders == 3);
        });
    }
}

#[test]
fn only_the_announced_key_needs_no_majority() {
    cluster_run(1, |_| {
        let successor = B256::repeat_byte(8);
        let mut setup = Setup::start(admin(), 0, Some(successor), ClusterPlan::default());
        setup.send(0, &direct(MISTYPED)).expect_err("it is not announced");
        assert_eq!(setup.send(0, &direct(successor)), Ok(()));
    });
}

#[test]
fn failed_and_forced_rotations_are_mined() {
    cluster_run(1, |_| {
        let mut setup =
            Setup::start(admin(), 0, None, ClusterPlan { forced_epoch: Some(2), ..ClusterPlan::default() });
        let mistyped = rotation(PRECOMPILE, MISTYPED);
        assert_eq!(setup.send(0, &single(1, 0, mistyped.clone())), Ok(()), "a stranger pays");
        assert_eq!(
            setup.send(0, &batch(0, None, unsigned(0, &[mistyped.clone(), call(REVERTS, 0, [])]))),
            Ok(())
        );
        let (forced, machine) = (single(0, 1, mistyped), setup.cluster.machine(0));
        machine.oracle.attempt(&forced);
        machine.ledger.append(vec![Blob { namespace: Namespace::of("forced"), data: forced.0.clone() }]);
        assert_eq!(setup.outcome(0, &forced), Ok(()));
        // The members agree on its result.
        setup.cluster.reach_everywhere(highest_tip(&setup.cluster).0 + 3);
    });
}

#[test]
fn a_forced_mistake_rotates_only_without_proven_rotations() {
    for (needs_proof, named) in [(false, MISTYPED), (true, B256::ZERO)] {
        cluster_run(1, move |_| {
            let evolve = json!({ "proposerControlAdmin": admin(), "provenRotations": needs_proof });
            let mut setup =
                Setup::with(evolve, 0, None, ClusterPlan { forced_epoch: Some(2), ..ClusterPlan::default() });
            let (forced, machine) = (direct(MISTYPED), setup.cluster.machine(0));
            machine.oracle.attempt(&forced);
            machine.ledger.append(vec![Blob { namespace: Namespace::of("forced"), data: forced.0.clone() }]);
            assert_eq!(setup.outcome(0, &forced), Ok(()));
            setup.cluster.reach_everywhere(highest_tip(&setup.cluster).0 + 3);
            let slot = baton_evm_engine::state::slot(&machine.disk.attach(), PRECOMPILE, SLOT);
            assert_eq!(B256::from(slot.expect("readable")), named);
        });
    }
}

#[test]
fn slow_copies_of_a_signed_rotation_get_a_tenth_of_the_time() {
    cluster_run(1, |_| {
        let mut setup = Setup::start(SAFE, 0, None, ClusterPlan::default());
        let copies: Vec<Tx> =
            SLOW_SENDERS.map(|sender| single(sender, 0, rotation(SAFE, MISTYPED))).collect();
        let began = setup.cluster.elapsed();
        copies.iter().for_each(|copy| setup.submit(0, copy));
        let transfer = Tx(Key::of(1).raw(EvTx { gas_limit: 21_000, ..unsigned(0, &[pay(1)]) }.terms()).0);
        assert_eq!(setup.send(0, &transfer), Ok(()));
        assert_eq!(copies.iter().map(|copy| setup.executions(copy)).sum::<usize>(), 1);
        assert!(copies.iter().all(|copy| setup.outcome(0, copy).is_err()));
        assert!(setup.cluster.elapsed() - began >= 2 * 10 * SLOW);
        assert_eq!(setup.send(0, &single(1, 1, pay(1))), Ok(()), "the pause ends");
    });
}
