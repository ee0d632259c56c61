//! Decodes an admin's call of a precompile into the text that a Safe's owners review.

use alloy_primitives::{Address, Bytes, hex};
use alloy_sol_types::{SolCall, SolInterface};

use super::fees::abi::IChainParameters::IChainParametersCalls;
use super::fees::units::format_exact_fee;
use super::proposer::IProposerControl::setNextProposerCall;
use super::proposer::proven::IProven::setProvenProposerCall;
use super::sender_list::ISenderList::ISenderListCalls;
use super::{fees, proposer, sender_list};

/// A call without value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminCall {
    pub to: Address,
    pub data: Bytes,
}

impl AdminCall {
    /// Returns the effect, or `None` unless the call changes the parameters, the list of senders or the proposer.
    #[must_use]
    pub fn effect(&self) -> Option<String> {
        match self.to {
            fees::PRECOMPILE => on_parameters(&self.data),
            sender_list::PRECOMPILE => on_senders(&self.data),
            proposer::PRECOMPILE => on_proposer(&self.data),
            _ => None,
        }
    }
}

fn on_parameters(data: &[u8]) -> Option<String> {
    Some(match IChainParametersCalls::abi_decode_validate(data).ok()? {
        IChainParametersCalls::setGasLimit(call) => format!("gas limit: {} gas", call.gasLimit),
        IChainParametersCalls::setMinBaseFee(call) => {
            format!("minimum base fee: {}", format_exact_fee(call.minBaseFee))
        }
        IChainParametersCalls::setGasPerByte(call) => format!("gas per byte: {} gas", call.gasPerByte),
        IChainParametersCalls::setFeeRecipient(call) => format!("fee recipient: {}", call.feeRecipient),
        IChainParametersCalls::setParameters(call) => format!(
            "gas limit: {} gas, minimum base fee: {}, gas per byte: {} gas, fee recipient: {}",
            call.gasLimit,
            format_exact_fee(call.minBaseFee),
            call.gasPerByte,
            call.feeRecipient
        ),
        IChainParametersCalls::proposeAdmin(call) => format!("proposed admin: {}", call.admin),
        IChainParametersCalls::acceptAdmin(_) => "admin: this account".to_owned(),
        IChainParametersCalls::parameters(_)
        | IChainParametersCalls::admin(_)
        | IChainParametersCalls::pendingAdmin(_) => return None,
    })
}

fn on_senders(data: &[u8]) -> Option<String> {
    match ISenderListCalls::abi_decode_validate(data).ok()? {
        ISenderListCalls::add(call) => Some(format!("add to the list of senders: {}", call.account)),
        ISenderListCalls::remove(call) => Some(format!("remove from the list of senders: {}", call.account)),
        _ => None,
    }
}

fn on_proposer(data: &[u8]) -> Option<String> {
    let plain = setNextProposerCall::abi_decode_validate(data).map(|call| call.proposer);
    let key = plain.or_else(|_| setProvenProposerCall::abi_decode_validate(data).map(|call| call.proposer));
    Some(format!("sequencer key: {}", hex::encode(key.ok()?)))
}
