//! Tests the proposer precompile in blocks, and the proposer that the engine derives from it.

mod pending;

use baton_messages::key_proof::{self, KeyProof};
use baton_messages::types::Hash;
use baton_ports::key::{FileKey, Key as _};

use super::*;
use crate::execution::machine::mint;
use crate::rules::proposer::{self, PRECOMPILE, SLOT};
use crate::{OpenError, WrongRules};

/// The number of the admin's key.
const ADMIN: u64 = 0;

fn controlled(mut evolve: Value) -> Arc<Chain> {
    evolve["proposerControlAdmin"] = json!(address(ADMIN));
    extended(evolve)
}

fn set(proposer: u8) -> Call {
    call(PRECOMPILE, 0, proposer::set_next_proposer(B256::repeat_byte(proposer)))
}

fn named(engine: &mut Evm) -> Option<u8> {
    let height = now(engine.position()).unwrap().height;
    now(engine.next_proposer(height)).unwrap().map(|address| address.0[0])
}

fn reopened(rig: &Rig, chain: Arc<Chain>) -> Result<Evm, OpenError> {
    Evm::open(Arc::new(rig.disk.attach()), EvmHandle::new(chain), Config::default())
}

/// Returns the nonce of the precompile's account and whether it has the code `0xfe`.
fn account(rig: &Rig) -> Option<(u64, bool)> {
    let account = state::account(&rig.disk.attach(), PRECOMPILE).unwrap();
    account.map(|account| (account.nonce, account.code_hash == keccak256([0xfe])))
}

#[test]
fn only_the_admin_names_a_proposer_and_never_zero() {
    for is_strict in [false, true] {
        let mut rig = Rig::of(controlled(json!({ "strictPrecompiles": is_strict })));
        for (sender, call, succeeds, proposer) in [
            (1, call(PRECOMPILE, 0, proposer::next_proposer()), true, None),
            (1, set(7), false, None),
            (ADMIN, call(PRECOMPILE, 0, set(7).input.slice(..35)), false, None),
            (ADMIN, set(7), true, Some(7)),
            (ADMIN, set(0), false, Some(7)),
            (ADMIN, set(8), true, Some(8)),
        ] {
            assert_eq!((rig.send(sender, call), named(&mut rig.engine)), (succeeds, proposer));
            assert_eq!(account(&rig), proposer.map(|_| (1, true)));
            assert_eq!(B256::from(rig.slot(PRECOMPILE, SLOT)), B256::repeat_byte(proposer.unwrap_or(0)));
        }
    }
}

#[test]
fn naming_a_proposer_costs_gas_only_if_strict() {
    let run = |chain, sender| Rig::of(chain).run(single(sender, 0, set(7)));
    assert_eq!(run(controlled(json!({})), ADMIN), run(extended(json!({})), ADMIN));
    assert_eq!(
        run(controlled(json!({ "strictPrecompiles": true })), ADMIN),
        Ok((true, 21_000 + 36 * 16 + 30_000))
    );
    assert_eq!(run(controlled(json!({})), 1), Ok((false, 7_000_000)));
}

#[test]
fn only_ev_reths_rules_let_a_delegate_name_a_proposer() {
    let through = |contract: Address, input| call(contract, 0, input);
    for is_strict in [false, true] {
        let mut rig = Rig::of(controlled(json!({ "strictPrecompiles": is_strict })));
        assert_eq!(rig.send(ADMIN, through(DELEGATES_TO_F101, set(7).input)), !is_strict);
        assert_eq!(named(&mut rig.engine), (!is_strict).then_some(7));

        let admin = CALLS_F101_STATICALLY;
        let mut rig =
            Rig::of(extended(json!({ "proposerControlAdmin": admin, "strictPrecompiles": is_strict })));
        assert!(rig.send(1, through(admin, proposer::next_proposer())));
        assert!(!rig.send(1, through(admin, set(7).input)));
    }
}

#[test]
fn an_account_without_code_loses_its_proposer_when_emptied() {
    let burn = mint::INativeToken::burnCall { from: PRECOMPILE, amount: U256::ONE };
    for is_strict in [false, true] {
        let mut rig = Rig::of(controlled(json!({
            "mintAdmin": address(ADMIN), "proposerControlActivationHeight": 2, "strictPrecompiles": is_strict,
        })));
        assert!(rig.send(1, call(PRECOMPILE, 1, [])) && rig.send(ADMIN, set(7)));
        assert_eq!(account(&rig), Some((is_strict.into(), is_strict)));
        assert!(rig.send(ADMIN, call(mint::ADDRESS, 0, alloy_sol_types::SolCall::abi_encode(&burn))));
        assert_eq!(named(&mut rig.engine), is_strict.then_some(7));
    }
}

#[test]
fn the_proposer_survives_restart_snapshot_and_rollback() {
    let chain = controlled(
        json!({ "initialNextProposer": B256::repeat_byte(5), "proposerControlActivationHeight": 2 }),
    );
    let mut rig = Rig::of(Arc::clone(&chain));
    let steps = [
        ("before the activation", set(7), None),
        ("the initial value is no change", pay(1), None),
        ("nor is storing it", set(5), None),
        ("a rotation", set(7), Some(7)),
        ("a rotation to the initial value", set(5), Some(5)),
        ("a later block", pay(1), Some(5)),
    ];
    let mut importers: Vec<(Store, Evm)> = vec![];
    for (step, call, expected) in steps.clone() {
        assert!(rig.send(ADMIN, call));
        assert_eq!(named(&mut rig.engine), expected, "{step}");
        rig.engine = reopened(&rig, Arc::clone(&chain)).unwrap();
        assert_eq!(named(&mut rig.engine), expected, "{step}: restart");
        for (_, engine) in &mut importers {
            now(engine.execute_block(Arc::clone(rig.blocks.last().unwrap()))).unwrap();
        }
        importers.push(from_snapshot(&mut rig.engine, &rig.disk).1.unwrap());
        for (_, engine) in &mut importers {
            assert_eq!(named(engine), expected, "{step}: snapshot");
        }
    }
    for (index, (step, _, expected)) in steps.into_iter().enumerate().rev() {
        now(rig.engine.rollback(Height(index as u64 + 1))).unwrap();
        assert_eq!(named(&mut rig.engine), expected, "{step}: rollback");
        assert!(now(rig.engine.next_proposer(Height(index as u64 + 2))).is_err());
    }
}

#[test]
fn the_proposer_survives_pruning() {
    let mut rig = Rig::of(controlled(json!({ "initialNextProposer": B256::repeat_byte(5) })));
    assert!(rig.send(ADMIN, set(7)) && rig.send(ADMIN, set(5)));
    (0..258).for_each(|_| drop(rig.execute(vec![])));
    now(rig.engine.set_final(Height(260))).unwrap();
    now(rig.engine.prune(Height(260))).unwrap();
    assert_eq!((records::first_block(&rig.disk.attach()), named(&mut rig.engine)), (Ok(5), Some(5)));
}

#[test]
fn an_existing_chain_gains_proposer_control_at_a_height() {
    let from = |height: u64| controlled(json!({ "activationHeight": height, "strictPrecompiles": true }));
    let (mut upgraded, mut replaying) = (Rig::of(extended(Value::Null)), Rig::of(from(2)));
    assert!(upgraded.send(ADMIN, set(7)) && replaying.send(ADMIN, set(7)));
    assert_eq!((upgraded.last(), named(&mut upgraded.engine)), (replaying.last(), None));
    assert_eq!(reopened(&upgraded, from(1)).err(), Some(OpenError::Rules(WrongRules::Extension(Height(0)))));
    upgraded.engine = reopened(&upgraded, from(2)).unwrap();
    assert!(upgraded.send(ADMIN, set(7)) && replaying.send(ADMIN, set(7)));
    assert_eq!((upgraded.last(), named(&mut upgraded.engine)), (replaying.last(), Some(7)));
}

#[test]
fn a_snapshot_with_a_false_record_of_a_rotation_fails() {
    let mut rig = Rig::of(controlled(json!({ "initialNextProposer": B256::repeat_byte(5) })));
    assert!(rig.send(ADMIN, pay(1)));
    let (store, mut engine) = from_snapshot(&mut rig.engine, &rig.disk).1.unwrap();
    let (staged, root) = (store.backend(), rig.execute(vec![single(1, 0, pay(1))]).root);
    assert_eq!(now(engine.try_import(staged.as_ref(), &rig.blocks[1])), Ok(Some(root)));
    let mut forgery = baton_storage::Batch::default();
    forgery.put(baton_storage::Family::KvMeta, &b"evm_rotated"[..], vec![0; 8]);
    staged.write(forgery).unwrap();
    assert!(
        now(engine.try_import(staged.as_ref(), &rig.blocks[1]))
            .unwrap_err()
            .to_string()
            .contains("another proposer")
    );
}

#[test]
fn a_declined_rotation_leaves_no_trace_in_the_leaders_state() {
    actix::System::new().block_on(async {
        let chain = controlled(json!({ "proposerControlActivationHeight": 2 }));
        let [mut leader, mut follower] = [(); 2].map(|()| Rig::of(Arc::clone(&chain)));
        for rig in [&mut leader, &mut follower] {
            assert!(rig.send(1, call(PRECOMPILE, 1, [])) && rig.send(ADMIN, set(7)));
        }
        leader.shared.pool.check_rotations(actix::Actor::start(crate::fixtures::voter::Voter).recipient());
        // The creation stores the result of `nextProposer()`.
        let read = proposer::next_proposer();
        let code =
            [&[0x63][..], &read, &alloy_primitives::hex!("5f52" "60205f6004601c61f1015afa" "5f515f55")]
                .concat();
        let txs = [
            single(ADMIN, 1, set(8)),
            single(1, 1, call(PRECOMPILE, 1, read)),
            single(1, 2, Call { input: code.into(), ..create(0) }),
        ];
        assert_eq!(leader.judge(&[], &txs)[1][0], FilterStatus::Later);
        assert_eq!(leader.execute(txs[1..].into()), follower.execute(txs[1..].into()));
    });
}

fn address_of(key: u8) -> B256 {
    FileKey::from_seed(&[key; 32]).address().0.into()
}

/// Returns a call that names the key `named`, with the proof of `signer`.
fn proven(named: u8, signer: u8, challenge: B256) -> Call {
    let key = FileKey::from_seed(&[signer; 32]);
    let signature = key.sign(&key_proof::message(Hash(challenge.0))).unwrap();
    call(
        PRECOMPILE,
        0,
        proposer::set_proven_proposer(address_of(named), KeyProof::new(key.public(), &signature).unwrap()),
    )
}

#[test]
fn a_proof_counts_for_one_key_chain_and_rotation() {
    let chain = controlled(json!({ "provenRotations": true }));
    let (id, fingerprint, mut rig) = (chain.id(), chain.fingerprint(), Rig::of(chain));
    let after = |count: u8| {
        let words = format!("{id:064x}{fingerprint:x}{count:064x}");
        keccak256(alloy_primitives::hex::decode(words).unwrap())
    };
    let right = proven(1, 1, after(0));
    assert_eq!(right.input[..4], keccak256("setProvenProposer(bytes32,bytes32,bytes32,bytes32)")[..4]);
    for (case, sender, call) in [
        ("no proof", ADMIN, call(PRECOMPILE, 0, proposer::set_next_proposer(address_of(1)))),
        ("other key", ADMIN, proven(1, 2, after(0))),
        ("other chain id", ADMIN, proven(1, 1, proposer::challenge(id + 1, fingerprint, U256::ZERO))),
        ("other genesis", ADMIN, proven(1, 1, proposer::challenge(id, B256::ZERO, U256::ZERO))),
        ("later rotation", ADMIN, proven(1, 1, after(1))),
        ("truncated", ADMIN, call(PRECOMPILE, 0, right.input.slice(..131))),
        ("delegated", ADMIN, call(DELEGATES_TO_F101, 0, right.input.clone())),
        ("no admin", 1, right.clone()),
    ] {
        assert_eq!((rig.send(sender, call), named(&mut rig.engine)), (false, None), "{case}");
    }
    for (call, succeeds, key) in
        [(right.clone(), true, 1), (proven(2, 2, after(1)), true, 2), (right, false, 2)]
    {
        assert_eq!((rig.send(ADMIN, call), named(&mut rig.engine)), (succeeds, Some(address_of(key)[0])));
    }
}

#[test]
fn proofs_are_required_from_their_height_and_unknown_before() {
    let chain = controlled(json!({ "provenRotations": true, "provenRotationsActivationHeight": 3 }));
    assert_eq!(chain.extension_rules().last().unwrap().to_string(), "provenRotations=on from block 3");
    let right = proven(1, 1, proposer::challenge(chain.id(), chain.fingerprint(), U256::ZERO));
    let (mut upgraded, mut replaying) = (Rig::of(controlled(json!({}))), Rig::of(chain.clone()));
    for rig in [&mut upgraded, &mut replaying] {
        assert!(!rig.send(ADMIN, right.clone()) && rig.send(ADMIN, set(7)));
    }
    upgraded.engine = reopened(&upgraded, chain).unwrap();
    for rig in [&mut upgraded, &mut replaying] {
        assert!(!rig.send(ADMIN, set(8)) && rig.send(ADMIN, right.clone()));
    }
    assert_eq!(upgraded.last(), replaying.last());
    assert!(reopened(&upgraded, controlled(json!({}))).is_err());
}
