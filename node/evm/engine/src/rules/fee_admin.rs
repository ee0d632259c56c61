//! The rules of the parameters' precompile. This module does no I/O.

use alloy_primitives::{Address, B256, Bytes, LogData, U256};
use alloy_sol_types::{SolEvent, SolInterface, SolValue};

use super::chain::Chain;
use super::fees::abi::IChainParameters::{
    AdminChanged, AdminProposed, IChainParametersCalls, ParametersChanged,
};
use super::fees::{ADMIN_SLOT, Change, OutOfBounds, PARAMETERS_SLOT, PENDING_ADMIN_SLOT, Parameters};

/// The gas of a call that only reads, and of one that may write.
const READ_GAS: u64 = 2_100;
const WRITE_GAS: u64 = 30_000;

/// Generous estimates of the execution gas and the calldata with which a multisig undoes a change.
const UNDO_GAS: u64 = 200_000;
const UNDO_BYTES: u64 = 2_000;

/// The length of the longest call, in bytes. Further bytes are ignored, as in Solidity.
const MAX_CALL_BYTES: usize = 4 + 4 * 32;

/// The precompile's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stored {
    pub parameters: Parameters,
    pub admin: Address,
    /// The proposed admin, or zero.
    pub pending_admin: Address,
}

/// A decoded call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    Parameters,
    Admin,
    PendingAdmin,
    Set(Change),
    ProposeAdmin(Address),
    AcceptAdmin,
}

/// The reason for a revert.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Revert {
    #[error("unknown function or malformed arguments")]
    Malformed,
    #[error("the precompile accepts no value")]
    Value,
    #[error("the caller is not the admin {0}")]
    NotAdmin(Address),
    #[error("the caller is not the proposed admin")]
    NotProposed,
    #[error(transparent)]
    Bounds(#[from] OutOfBounds),
    #[error("the sender could not pay for undoing this change: it needs a balance of {0} wei")]
    Unaffordable(U256),
}

/// The result of a successful call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Effect {
    pub(crate) output: Bytes,
    /// Slots with their new values.
    pub(crate) writes: Vec<(U256, U256)>,
    pub(crate) event: Option<LogData>,
}

impl Effect {
    fn view(output: Vec<u8>) -> Self {
        Self { output: output.into(), writes: vec![], event: None }
    }

    fn change(writes: &[(U256, B256)], event: &impl SolEvent) -> Self {
        let writes = writes.iter().map(|(slot, value)| (*slot, U256::from_be_bytes(value.0))).collect();
        Self { output: true.abi_encode().into(), writes, event: Some(event.encode_log_data()) }
    }
}

impl Call {
    pub(crate) fn decode(data: &[u8]) -> Result<Self, Revert> {
        use IChainParametersCalls as Abi;
        let call = Abi::abi_decode_validate(&data[..data.len().min(MAX_CALL_BYTES)]);
        let none = Change::default();
        Ok(match call.map_err(|_| Revert::Malformed)? {
            Abi::parameters(_) => Self::Parameters,
            Abi::admin(_) => Self::Admin,
            Abi::pendingAdmin(_) => Self::PendingAdmin,
            Abi::setGasLimit(call) => Self::Set(Change { gas_limit: Some(call.gasLimit), ..none }),
            Abi::setMinBaseFee(call) => Self::Set(Change { min_base_fee: Some(call.minBaseFee), ..none }),
            Abi::setGasPerByte(call) => Self::Set(Change { gas_per_byte: Some(call.gasPerByte), ..none }),
            Abi::setFeeRecipient(call) => {
                Self::Set(Change { fee_recipient: Some(call.feeRecipient), ..none })
            }
            Abi::setParameters(call) => Self::Set(Change {
                gas_limit: Some(call.gasLimit),
                min_base_fee: Some(call.minBaseFee),
                gas_per_byte: Some(call.gasPerByte),
                fee_recipient: Some(call.feeRecipient),
            }),
            Abi::proposeAdmin(call) => Self::ProposeAdmin(call.admin),
            Abi::acceptAdmin(_) => Self::AcceptAdmin,
        })
    }

    pub(crate) const fn is_view(&self) -> bool {
        matches!(self, Self::Parameters | Self::Admin | Self::PendingAdmin)
    }

    pub(crate) const fn gas(&self) -> u64 {
        if self.is_view() { READ_GAS } else { WRITE_GAS }
    }
}

/// Returns the cost of undoing a change under these parameters, in wei.
fn undo_cost(parameters: &Parameters) -> U256 {
    U256::from(UNDO_GAS + UNDO_BYTES * parameters.gas_per_byte) * U256::from(parameters.min_base_fee)
}

impl Stored {
    /// Returns the values before the first change, if block `number` has the precompile.
    pub fn of_genesis(chain: &Chain, number: u64) -> Option<Self> {
        let admin = chain.fee_rules_at(number)?.admin?;
        Some(Self { parameters: chain.first_parameters()?, admin, pending_admin: Address::ZERO })
    }

    /// Reads the slots. `self` holds the values of the genesis, which apply to slots that were never written.
    pub fn read<E>(self, mut slot: impl FnMut(U256) -> Result<U256, E>) -> Result<Self, E> {
        let address = |value: U256| Address::from_word(value.into());
        let admin = address(slot(ADMIN_SLOT)?);
        Ok(Self {
            parameters: self.parameters.or_stored(slot(PARAMETERS_SLOT)?),
            admin: if admin.is_zero() { self.admin } else { admin },
            pending_admin: address(slot(PENDING_ADMIN_SLOT)?),
        })
    }

    /// Runs a call. `funds` is the balance of the transaction's sender, which is not the caller if the admin is a
    /// contract.
    pub(crate) fn run(&self, call: Call, caller: Address, funds: U256) -> Result<Effect, Revert> {
        match call {
            Call::Parameters => {
                let Parameters { gas_limit, min_base_fee, gas_per_byte, fee_recipient } = self.parameters;
                Ok(Effect::view((gas_limit, min_base_fee, gas_per_byte, fee_recipient).abi_encode()))
            }
            Call::Admin => Ok(Effect::view(self.admin.abi_encode())),
            Call::PendingAdmin => Ok(Effect::view(self.pending_admin.abi_encode())),
            Call::Set(_) | Call::ProposeAdmin(_) if caller != self.admin => Err(Revert::NotAdmin(self.admin)),
            Call::Set(change) => self.set(&change, funds),
            Call::ProposeAdmin(admin) => {
                Ok(Effect::change(&[(PENDING_ADMIN_SLOT, admin.into_word())], &AdminProposed { admin }))
            }
            Call::AcceptAdmin if caller != self.pending_admin || caller.is_zero() => Err(Revert::NotProposed),
            Call::AcceptAdmin => {
                let writes = [(ADMIN_SLOT, caller.into_word()), (PENDING_ADMIN_SLOT, B256::ZERO)];
                Ok(Effect::change(&writes, &AdminChanged { admin: caller }))
            }
        }
    }

    fn set(&self, change: &Change, funds: U256) -> Result<Effect, Revert> {
        change.check()?;
        let new = change.applied_to(self.parameters);
        // No fixed bound on the fee suits every coin, so the bound is what the sender can pay.
        let cost = undo_cost(&new);
        if cost > undo_cost(&self.parameters) && cost > funds {
            return Err(Revert::Unaffordable(cost));
        }
        let event = ParametersChanged {
            gasLimit: new.gas_limit,
            minBaseFee: new.min_base_fee,
            gasPerByte: new.gas_per_byte,
            feeRecipient: new.fee_recipient,
        };
        Ok(Effect::change(&[(PARAMETERS_SLOT, new.encode())], &event))
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;
    use crate::rules::fees::{MAX_GAS_LIMIT, MAX_GAS_PER_BYTE, MAX_MIN_BASE_FEE, MIN_GAS_LIMIT, abi};

    const ADMIN: Address = Address::repeat_byte(1);
    const OTHER: Address = Address::repeat_byte(2);
    const NONE: Change =
        Change { gas_limit: None, min_base_fee: None, gas_per_byte: None, fee_recipient: None };
    const GENESIS: Stored = Stored {
        parameters: Parameters {
            gas_limit: 60_000_000,
            min_base_fee: 10,
            gas_per_byte: 100,
            fee_recipient: OTHER,
        },
        admin: ADMIN,
        pending_admin: Address::ZERO,
    };

    /// Runs calldata, and returns the state after it.
    fn after(stored: Stored, data: &[u8], caller: Address, funds: U256) -> Result<Stored, Revert> {
        let writes = stored.run(Call::decode(data)?, caller, funds)?.writes;
        let value = |slot| writes.iter().find(|write| write.0 == slot).map_or(U256::ZERO, |write| write.1);
        Ok(stored.read(|slot| Ok::<_, Infallible>(value(slot))).unwrap())
    }

    fn set(change: Change, funds: U256) -> Result<Parameters, Revert> {
        after(GENESIS, &change.calldata().unwrap(), ADMIN, funds).map(|stored| stored.parameters)
    }

    #[test]
    fn only_values_within_their_bounds_are_set() {
        for (change, refusal) in [
            (Change { gas_limit: Some(MIN_GAS_LIMIT), ..NONE }, None),
            (Change { gas_limit: Some(MAX_GAS_LIMIT), ..NONE }, None),
            (Change { gas_limit: Some(MIN_GAS_LIMIT - 1), ..NONE }, Some(OutOfBounds::GasLimit)),
            (Change { gas_limit: Some(MAX_GAS_LIMIT + 1), ..NONE }, Some(OutOfBounds::GasLimit)),
            (Change { min_base_fee: Some(MAX_MIN_BASE_FEE), ..NONE }, None),
            (Change { min_base_fee: Some(MAX_MIN_BASE_FEE + 1), ..NONE }, Some(OutOfBounds::MinBaseFee)),
            (Change { gas_per_byte: Some(MAX_GAS_PER_BYTE), ..NONE }, None),
            (Change { gas_per_byte: Some(MAX_GAS_PER_BYTE + 1), ..NONE }, Some(OutOfBounds::GasPerByte)),
            (Change { fee_recipient: Some(ADMIN), ..NONE }, None),
            (
                Parameters { gas_limit: 7_000_000, min_base_fee: 0, gas_per_byte: 3, fee_recipient: ADMIN }
                    .into(),
                None,
            ),
        ] {
            let expected =
                refusal.map_or(Ok(change.applied_to(GENESIS.parameters)), |bound| Err(bound.into()));
            assert_eq!(set(change, U256::MAX), expected, "{change:?}");
        }
    }

    #[test]
    fn a_rise_needs_the_funds_to_undo_it() {
        let (rise, cost) = (Change { min_base_fee: Some(11), ..NONE }, U256::from(4_400_000));
        assert_eq!(set(rise, cost - U256::ONE), Err(Revert::Unaffordable(cost)));
        assert!(set(rise, cost).is_ok());
        assert!(set(Change { gas_per_byte: Some(101), ..NONE }, U256::ZERO).is_err());
        assert!(set(Change { min_base_fee: Some(9), ..NONE }, U256::ZERO).is_ok());
    }

    #[test]
    fn a_new_admin_must_accept_its_role() {
        let (propose, accept) = (abi::propose_admin(OTHER), abi::accept_admin());
        assert_eq!(after(GENESIS, &propose, OTHER, U256::ZERO), Err(Revert::NotAdmin(ADMIN)));
        assert_eq!(after(GENESIS, &accept, Address::ZERO, U256::ZERO), Err(Revert::NotProposed));
        let proposed = after(GENESIS, &propose, ADMIN, U256::ZERO).unwrap();
        assert_eq!(proposed, Stored { pending_admin: OTHER, ..GENESIS });
        assert_eq!(after(proposed, &accept, ADMIN, U256::ZERO), Err(Revert::NotProposed));
        assert_eq!(after(proposed, &accept, OTHER, U256::ZERO), Ok(Stored { admin: OTHER, ..GENESIS }));
    }

    #[test]
    fn an_argument_is_never_truncated() {
        let mut data = Change { gas_per_byte: Some(1), ..NONE }.calldata().unwrap().to_vec();
        data[4] = 1;
        for data in [&data[..], &data[..20], &[]] {
            assert_eq!(Call::decode(data), Err(Revert::Malformed));
        }
    }
}
