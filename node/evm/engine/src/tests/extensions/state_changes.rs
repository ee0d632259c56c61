//! Tests state changes in blocks, and the nodes that lack one.

use alloy_sol_types::SolCall;
use baton_messages::amendment::{Amender, Amendments, Position, Request};
use baton_messages::sync::Mutex;

use super::*;
use crate::execution::machine::deployers::IDeployPermissions::addDeployerCall;
use crate::execution::machine::mint::{self, INativeToken};
use crate::rules::amendment::{LiveChain, Planner};
use crate::rules::fees::{self, Change};
use crate::rules::{deployers, proposer, sender_list};

/// Code that stores 7 in slot 1.
const STORES_SEVEN: &str = "0x6007600155";

/// Returns a chain whose block 2 replaces a contract, and moves coins.
fn repaired() -> Arc<Chain> {
    extended(json!({ "stateChanges": [{ "height": 2, "accounts": {
        REVERTS.to_string(): { "code": STORES_SEVEN, "storage": { "0x0": "0x0", "0x2": "0x9" } },
        address(1).to_string(): { "balance": "0" },
        address(PENNILESS).to_string(): { "balance": ETHER.to_string() },
    }}]}))
}

/// Restarts the node with another genesis file.
fn restart(rig: &mut Rig, chain: Arc<Chain>) {
    rig.shared = EvmHandle::new(chain);
    rig.engine = Evm::open(Arc::new(rig.disk.attach()), rig.shared.clone(), Config::default()).unwrap();
}

fn refusal(rig: &mut Rig, block: &Arc<Block>) -> String {
    match now(rig.engine.execute_block(Arc::clone(block))) {
        Err(EngineError::Unavailable(reason)) => reason,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_change_precedes_the_transactions_of_its_block() {
    let mut rig = Rig::of(repaired());
    assert!(!rig.send(1, call(REVERTS, 0, [])));
    let results = rig.execute(vec![single(1, 1, pay(1)), single(PENNILESS, 0, call(REVERTS, 0, []))]).results;
    assert!(matches!(results[..], [TxResult::Skipped(_), TxResult::Applied(_)]), "{results:?}");
    assert_eq!([0, 1, 2].map(|slot| rig.slot(REVERTS, U256::from(slot)).to::<u64>()), [0, 7, 9]);
    let left = rig.balance(address(PENNILESS));
    // The code is in the store, and the change does not repeat.
    restart(&mut rig, repaired());
    assert!(rig.send(0, call(REVERTS, 0, [])));
    assert!(left < U256::from(ETHER) && rig.balance(address(PENNILESS)) == left);
}

#[test]
fn a_built_block_and_a_repeated_one_have_the_same_change() {
    let (mut leader, mut follower) = (Rig::of(repaired()), Rig::of(repaired()));
    let txs = vec![single(0, 0, call(REVERTS, 0, []))];
    assert_eq!(leader.execute(vec![]), follower.execute(vec![]));
    leader.judge(&[], &txs);
    now(leader.engine.finish_build());
    let executed = leader.execute(txs.clone());
    assert_eq!(follower.execute(txs), executed);

    now(leader.engine.rollback(Height(1))).unwrap();
    assert_eq!([0, 2].map(|slot| leader.slot(REVERTS, U256::from(slot)).to::<u64>()), [1, 0]);
    assert_eq!(now(leader.engine.execute_block(Arc::clone(&leader.blocks[1]))).unwrap(), executed);
}

#[test]
fn storage_survives_in_an_account_without_code() {
    let mut rig = Rig::of(extended(json!({ "stateChanges": [
        { "height": 1, "accounts": { REVERTS.to_string(): { "code": "0x" }, PAYEE.to_string(): { "storage": { "0x0": "0x1" } } } },
        { "height": 2, "accounts": { address(1).to_string(): { "balance": 0 }, SINK.to_string(): { "balance": 0 } } },
    ]})));
    assert!(rig.send(0, call(REVERTS, 0, [])) && rig.send(0, pay(0)));
    assert_eq!([REVERTS, PAYEE].map(|account| rig.slot(account, U256::ZERO)), [U256::ONE; 2]);
    for emptied in [address(1), SINK] {
        assert_eq!(state::account(&rig.disk.attach(), emptied).unwrap(), None);
    }
}

#[test]
fn every_admin_can_be_replaced_again_and_again() {
    let admins = |key: u64| {
        let keys = [
            "mintAdmin",
            "parameterAdmin",
            "proposerControlAdmin",
            "deployAllowlistAdmin",
            "senderListAdmin",
        ];
        Value::from_iter(keys.map(|name| (name, json!(address(key)))))
    };
    let mut evolve = admins(0);
    evolve["senderListMode"] = json!("deny");
    evolve["stateChanges"] =
        json!([{ "height": 33, "admins": admins(2) }, { "height": 17, "admins": admins(1) }]);
    let mut rig = Rig::of(extended(evolve));
    for admin in 0..3 {
        let successor = call(fees::PRECOMPILE, 0, fees::abi::propose_admin(address(5)));
        assert!(rig.send(admin, successor));
        for sender in 0..3 {
            let calls = [
                call(mint::ADDRESS, 0, INativeToken::mintCall { to: PAYEE, amount: U256::ONE }.abi_encode()),
                set(Change { gas_per_byte: Some(admin), ..NO_CHANGE }),
                call(proposer::PRECOMPILE, 0, proposer::set_next_proposer(B256::repeat_byte(1))),
                call(deployers::PRECOMPILE, 0, addDeployerCall { account: PAYEE }.abi_encode()),
                call(sender_list::PRECOMPILE, 0, sender_list::add(PAYEE)),
            ];
            assert_eq!(calls.map(|call| rig.send(sender, call)), [sender == admin; 5], "{admin} {sender}");
        }
    }
}

#[test]
fn a_replaced_admin_loses_its_proposed_successor() {
    let mut evolve = owned_by(address(0));
    evolve["stateChanges"] = json!([{ "height": 2, "admins": { "parameterAdmin": address(1) } }]);
    let mut rig = Rig::of(extended(evolve));
    assert!(rig.send(0, call(fees::PRECOMPILE, 0, fees::abi::propose_admin(address(2)))));
    assert!(!rig.send(2, call(fees::PRECOMPILE, 0, fees::abi::accept_admin())));
}

#[test]
fn a_plain_chain_gets_a_list_and_an_entry_for_its_next_block() {
    let mut rig = Rig::of(extended(Value::Null));
    assert!(rig.send(1, pay(1)));
    let mut evolve = with_sender_list("deny", &[2]);
    evolve["activationHeight"] = json!(2);
    evolve["stateChanges"] =
        json!([{ "height": 2, "senders": { "add": [address(1)], "remove": [address(2)] } }]);
    restart(&mut rig, extended(evolve));
    let results = rig.execute(vec![single(1, 1, pay(1)), single(2, 0, pay(1))]).results;
    assert!(matches!(results[..], [TxResult::Skipped(_), TxResult::Applied(_)]), "{results:?}");
}

#[test]
fn a_node_without_the_change_waits_for_it() {
    let (mut leader, mut full) = (Rig::of(repaired()), Rig::of(extended(json!({}))));
    assert_eq!(leader.execute(vec![]), full.execute(vec![]));
    let executed = leader.execute(vec![]);
    let hash = leader.shared.chain().state_changes()[0].hash().to_string();
    let other =
        json!({ "stateChanges": [{ "height": 2, "accounts": { PAYEE.to_string(): { "balance": 1 } } }] });
    for evolve in [json!({}), other] {
        restart(&mut full, extended(evolve));
        let reason = refusal(&mut full, &leader.blocks[1]);
        assert!(
            ["block 2 ", &hash, "`baton chain accept FILE --height 2`"]
                .iter()
                .all(|part| reason.contains(part)),
            "{reason}"
        );
        now(full.engine.set_final(Height(2))).unwrap();
        let position = now(full.engine.position()).unwrap();
        assert_eq!((position.height, position.final_height), (Height(1), Height(1)));
    }
    restart(&mut full, repaired());
    assert_eq!(now(full.engine.execute_block(Arc::clone(&leader.blocks[1]))).unwrap(), executed);
}

#[test]
fn an_engine_follows_amendments_unless_they_alter_its_blocks() {
    let (file, current) = (extended(json!({})), Arc::new(Mutex::new(Arc::<Amendments>::default())));
    let (mut rig, source) = (Rig::of(Arc::clone(&file)), Arc::clone(&current));
    rig.shared =
        EvmHandle::new(LiveChain::new(Arc::clone(&file), Arc::new(move || source.lock().clone())).unwrap());
    rig.engine = Evm::open(Arc::new(rig.disk.attach()), rig.shared.clone(), Config::default()).unwrap();
    let text = json!({ "accounts": { PAYEE.to_string(): { "balance": 7 } } }).to_string();
    let request = Request::Accept { text, height: Some(2), replace: false, allow_public_keys: false };
    let position = Position::Follower { executed: Default::default() };
    let plan = Planner(file).plan(&Amendments::default(), &request, position).unwrap();

    rig.execute(vec![]);
    *current.lock() = Arc::new(Amendments::default().edited(&plan.edit));
    rig.execute(vec![]);
    assert_eq!(rig.balance(PAYEE), U256::from(7));

    rig.execute(vec![]);
    now(rig.engine.rollback(Height(2))).unwrap();
    *current.lock() = Arc::default();
    let third = Arc::clone(&rig.blocks[2]);
    assert!(refusal(&mut rig, &third).contains("baton rollback"));
}

#[test]
fn a_node_applies_no_change_that_the_chain_has_not_taken() {
    let (mut leader, mut full) = (Rig::of(extended(json!({}))), Rig::of(repaired()));
    assert_eq!(leader.execute(vec![]), full.execute(vec![]));
    leader.execute(vec![]);
    let reason = refusal(&mut full, &leader.blocks[1]);
    assert!(reason.contains("produced without this node's rule eth.stateChange="), "{reason}");
}

#[test]
fn a_node_without_the_list_waits_for_it() {
    let leader = Rig::of(extended(with_sender_list("deny", &[1])));
    let reason = refusal(&mut Rig::of(extended(json!({}))), &leader.block(vec![]));
    assert!(reason.contains("lacks, eth.senderList=deny/admin"), "{reason}");
}
