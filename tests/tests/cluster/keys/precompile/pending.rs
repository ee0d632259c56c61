//! Tests which rotations a leader confirms under `pendingRotations`.

use baton_evm_engine::rules::proposer::confirmation;

use super::*;

const SUCCESSOR: B256 = B256::repeat_byte(8);

fn start(admin: Address, holders: usize, plan: ClusterPlan) -> Setup {
    let evolve = json!({ "proposerControlAdmin": admin, "provenRotations": true, "pendingRotations": true });
    let setup = Setup::with(evolve, holders, Some(SUCCESSOR), plan);
    // The oracle refuses any other confirmation, as a transaction that no client has sent.
    for number in 1..2_000 {
        for key in [setup.new, SUCCESSOR] {
            setup.cluster.machine(0).oracle.attempt(&confirmation(number, Hash(key.0)));
        }
    }
    setup
}

fn forcing() -> ClusterPlan {
    ClusterPlan { forced_epoch: Some(2), ..ClusterPlan::default() }
}

fn force(setup: &mut Setup, tx: &Tx) {
    let machine = setup.cluster.machine(0);
    machine.oracle.attempt(tx);
    machine.ledger.append(vec![Blob { namespace: Namespace::of("forced"), data: tx.0.clone() }]);
    assert_eq!(setup.outcome(0, tx), Ok(()));
}

fn named(cluster: &Cluster, member: usize) -> B256 {
    let disk = cluster.machine(member).disk.attach();
    baton_evm_engine::state::slot(&disk, PRECOMPILE, SLOT).expect("readable").into()
}

fn await_rotation(cluster: &mut Cluster, key: B256) {
    cluster.until("the rotation", |cluster| (0..3).all(|member| named(cluster, member) == key));
}

#[test]
fn a_queued_call_is_confirmed_in_its_own_block() {
    for (admin, through, lazy) in [(admin(), PRECOMPILE, true), (SAFE, SAFE, false)] {
        cluster_run(1, move |_| {
            let plan = ClusterPlan {
                adjust: Some(Rc::new(move |_, wiring| wiring.settings.executor.lazy = lazy)),
                ..ClusterPlan::default()
            };
            let mut setup = start(admin, 2, plan);
            setup.send(1, &single(0, 0, rotation(through, MISTYPED))).expect_err("no member has the key");
            for (nonce, key) in [(0, setup.new), (1, SUCCESSOR)] {
                let tx = single(0, nonce, rotation(through, key));
                assert_eq!(setup.send(1, &tx), Ok(()));
                await_rotation(&mut setup.cluster, key);
                let reader = setup.cluster.reader(0);
                assert!((1..=reader.tip().height.0).any(|number| {
                    let block = reader.block(Height(number)).expect("readable").expect("stored");
                    block.txs() == [tx.clone(), confirmation(number, Hash(key.0))]
                }));
            }
        });
    }
}

#[test]
fn a_forced_mistake_stays_pending_until_it_is_corrected() {
    cluster_run(1, |_| {
        let mut setup = start(admin(), 3, forcing());
        force(&mut setup, &direct(MISTYPED));
        setup.cluster.pass(Duration::from_secs(3));
        assert_eq!(setup.send(0, &single(1, 0, pay(1))), Ok(()));
        assert_eq!(named(&setup.cluster, 0), B256::ZERO);
        let correction = single(0, 1, rotation(PRECOMPILE, setup.new));
        force(&mut setup, &correction);
        await_rotation(&mut setup.cluster, setup.new);
    });
}

#[test]
fn a_later_leader_confirms_once_a_majority_has_the_key() {
    cluster_run(1, |_| {
        let mut setup = start(admin(), 1, forcing());
        let tx = direct(setup.new);
        force(&mut setup, &tx);
        setup.cluster.pass(Duration::from_secs(3));
        assert_eq!(named(&setup.cluster, 0), B256::ZERO, "only the leader has the key");
        (0..3).for_each(|member| setup.cluster.kill(member));
        for member in [1, 2] {
            setup.cluster.machine(member).key_service.hold_only(&[0, 1]);
            setup.cluster.restart(member);
        }
        let new = setup.new;
        setup.cluster.until("a confirmation", |cluster| named(cluster, 1) == new);
        setup.cluster.restart(0);
        await_rotation(&mut setup.cluster, new);
    });
}
