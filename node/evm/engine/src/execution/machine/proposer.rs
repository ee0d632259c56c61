//! ev-reth's proposer precompile, and Baton's `provenRotations` and `pendingRotations`. None emits logs.

use alloy_evm::precompiles::{DynPrecompile, PrecompileInput};
use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_sol_types::{SolCall, SolInterface};
use baton_messages::key_proof::KeyProof;
use baton_messages::types::Hash;
use revm::precompile::{PrecompileId, PrecompileOutput};

use super::stateful::{Access, Failure, admit, keep_account, require};
use crate::rules::chain::Chain;
use crate::rules::chain::extensions::active;
use crate::rules::proposer::IProposerControl::IProposerControlCalls as Function;
use crate::rules::proposer::pending::pendingProposerCall;
use crate::rules::proposer::proven::IProven::IProvenCalls as ProvenFunction;
use crate::rules::proposer::{COUNT_SLOT, PENDING_SLOT, PRECOMPILE, ProposerControl, SLOT, challenge};
use crate::rules::state_change::Role;

/// The gas for verifying a proof and counting the rotation, in addition to that of a write.
const PROOF_GAS: u64 = 30_000;

/// The rules of the precompile in one block.
#[derive(Clone, Copy)]
struct Rules {
    control: ProposerControl,
    is_strict: bool,
    needs_proof: bool,
    has_pending: bool,
    chain_id: u64,
    fingerprint: B256,
}

/// Returns the precompile, if block `number` has it.
pub(super) fn at(chain: &Chain, number: u64) -> Option<(Address, DynPrecompile)> {
    let extensions = chain.extensions()?;
    let first = *active(&extensions.proposer_control, number)?;
    let rules = Rules {
        control: ProposerControl { admin: chain.admin_at(Role::Proposer, number, first.admin), ..first },
        is_strict: extensions.is_strict(number),
        needs_proof: chain.has_proven_rotations_at(number),
        has_pending: chain.has_pending_rotations_at(number),
        chain_id: chain.id_at(number),
        fingerprint: chain.fingerprint(),
    };
    let precompile =
        DynPrecompile::new_stateful(PrecompileId::custom("proposer_control"), move |mut input| {
            let output = match ProvenFunction::abi_decode(input.data) {
                Ok(function) if rules.needs_proof => proven_call(rules, &function, &mut input),
                _ if rules.has_pending && input.data.starts_with(&pendingProposerCall::SELECTOR) => {
                    read_pending(&mut input)
                }
                _ => call(rules, &mut input),
            };
            output.or_else(|failure| failure.into_result(&input))
        });
    Some((PRECOMPILE, precompile))
}

fn read_pending(input: &mut PrecompileInput<'_>) -> Result<PrecompileOutput, Failure> {
    let gas = admit(input, Access::Read, true)?;
    input.internals.load_account(PRECOMPILE)?;
    let pending = B256::from(input.internals.sload(PRECOMPILE, PENDING_SLOT)?.data);
    Ok(PrecompileOutput::new(gas, pending.into(), input.reservoir))
}

/// Executes a function of `provenRotations`. ev-reth has none of them, so they are always strict.
fn proven_call(
    rules: Rules,
    function: &ProvenFunction,
    input: &mut PrecompileInput<'_>,
) -> Result<PrecompileOutput, Failure> {
    let gas = match function {
        ProvenFunction::rotationChallenge(_) => admit(input, Access::Read, true)?,
        ProvenFunction::setProvenProposer(_) => admit(input, Access::Write, true)? + PROOF_GAS,
    };
    require(input.gas >= gas, "out of gas")?;
    let (caller, state) = (input.caller, &mut input.internals);
    state.load_account(PRECOMPILE)?;
    let count = state.sload(PRECOMPILE, COUNT_SLOT)?.data;
    let challenge = challenge(rules.chain_id, rules.fingerprint, count);
    let ProvenFunction::setProvenProposer(call) = function else {
        return Ok(PrecompileOutput::new(gas, challenge.into(), input.reservoir));
    };
    // The admin has already named a pending key, so any account may supply its proof.
    let is_pending =
        rules.has_pending && B256::from(state.sload(PRECOMPILE, PENDING_SLOT)?.data) == call.proposer;
    require(is_pending || caller == rules.control.admin, "unauthorized caller")?;
    let proof = KeyProof { public_key: call.publicKey.0, r: call.r.0, s: call.s.0 };
    require(
        proof.proves(Hash(call.proposer.0), Hash(challenge.0)),
        "the new key has not signed the challenge",
    )?;
    keep_account(state, PRECOMPILE)?;
    state.sstore(PRECOMPILE, SLOT, call.proposer.into())?;
    state.sstore(PRECOMPILE, COUNT_SLOT, count.wrapping_add(U256::ONE))?;
    if rules.has_pending {
        state.sstore(PRECOMPILE, PENDING_SLOT, U256::ZERO)?;
    }
    Ok(PrecompileOutput::new(gas, Bytes::new(), input.reservoir))
}

fn call(
    Rules { control, is_strict, needs_proof, has_pending, .. }: Rules,
    input: &mut PrecompileInput<'_>,
) -> Result<PrecompileOutput, Failure> {
    let function = Function::abi_decode(input.data).map_err(|_| Failure::Halt("malformed call"))?;
    let access = if matches!(function, Function::setNextProposer(_)) { Access::Write } else { Access::Read };
    // Otherwise a contract that the admin calls could name its own key, and then prove it.
    let is_strict = is_strict || (has_pending && access == Access::Write);
    let gas = admit(input, access, is_strict)?;
    let (caller, is_static, state) = (input.caller, input.is_static_call(), &mut input.internals);
    let is_new = state.load_account(PRECOMPILE)?.is_loaded_as_not_existing();
    let output = match function {
        Function::admin(_) => control.admin.into_word().into(),
        Function::nextProposer(_) => control.value(state.sload(PRECOMPILE, SLOT)?.data).into(),
        Function::setNextProposer(call) => {
            require(has_pending || !needs_proof, "a rotation needs a proof of the new key")?;
            require(!is_static, "write in a static call")?;
            require(caller == control.admin, "unauthorized caller")?;
            require(!call.proposer.is_zero(), "zero proposer")?;
            // ev-reth gives no code to an account that exists, for example because it has received coins.
            if is_strict || is_new {
                keep_account(state, PRECOMPILE)?;
            }
            let slot = if has_pending { PENDING_SLOT } else { SLOT };
            state.sstore(PRECOMPILE, slot, call.proposer.into())?;
            state.touch_account(PRECOMPILE)?;
            Bytes::new()
        }
    };
    Ok(PrecompileOutput::new(gas, output, input.reservoir))
}
