//! Baton's fee rules: a minimum base fee, a gas floor for bytes, and parameters that an admin changes.
//!
//! `transaction -> precompile -> state -> header's extra data -> next block`. A header announces the parameters of the
//! next block, so the pool, the fee oracle and the verification of history need no state.
//! See `docs/adr/0037-fee-rules.md`.

pub mod abi;
pub mod floor;
mod report;
pub mod units;

use alloy_primitives::{Address, B256, U256, address};

pub use self::report::Report;

/// The address of the precompile that stores the parameters.
pub const PRECOMPILE: Address = address!("0x000000000000000000000000000000000000ba70");

/// The precompile's slot with the encoded [`Parameters`]. Zero stands for those of the genesis.
pub(crate) const PARAMETERS_SLOT: U256 = U256::ZERO;

/// The slot with the admin's address. Zero selects the admin in the genesis.
pub(crate) const ADMIN_SLOT: U256 = U256::from_limbs([1, 0, 0, 0]);

/// The slot with the address of the proposed next admin.
pub(crate) const PENDING_ADMIN_SLOT: U256 = U256::from_limbs([2, 0, 0, 0]);

/// The lowest gas limit. It has room for a multisig's transaction of 4 kB at the highest price per byte.
pub(crate) const MIN_GAS_LIMIT: u64 = 5_000_000;

/// The highest gas limit.
pub(crate) const MAX_GAS_LIMIT: u64 = 4_000_000_000;

/// The highest minimum base fee, in wei.
pub(crate) const MAX_MIN_BASE_FEE: u64 = 100_000_000_000_000;

/// The highest price of a byte, in gas.
pub(crate) const MAX_GAS_PER_BYTE: u64 = 1_000;

/// The price of a byte at which the 21 000 gas of a transfer pay for the largest possible envelope.
pub const DEFAULT_GAS_PER_BYTE: u64 = 100;

/// The fee rules in a genesis.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FeeRules {
    /// The minimum base fee, in wei.
    pub min_base_fee: u64,
    pub gas_per_byte: u64,
    /// The account that receives base fees and tips.
    pub fee_recipient: Option<Address>,
    /// The first account that may change the parameters.
    pub admin: Option<Address>,
}

impl FeeRules {
    /// Returns whether these rules choose a block's beneficiary, which then also receives the base fee.
    #[must_use]
    pub const fn has_recipient(&self) -> bool {
        self.fee_recipient.is_some() || self.admin.is_some()
    }
}

/// The values that the admin can change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parameters {
    /// The block gas limit.
    pub gas_limit: u64,
    /// The minimum base fee, in wei.
    pub min_base_fee: u64,
    /// The gas floor's price of a byte.
    pub gas_per_byte: u64,
    pub fee_recipient: Address,
}

/// A parameter outside its bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OutOfBounds {
    #[error("the gas limit must be from {MIN_GAS_LIMIT} to {MAX_GAS_LIMIT}")]
    GasLimit,
    #[error("the minimum base fee must be at most {} gwei", MAX_MIN_BASE_FEE / units::GWEI)]
    MinBaseFee,
    #[error("the gas per byte must be at most {MAX_GAS_PER_BYTE}")]
    GasPerByte,
}

/// New values for some of the [`Parameters`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Change {
    pub gas_limit: Option<u64>,
    pub min_base_fee: Option<u64>,
    pub gas_per_byte: Option<u64>,
    pub fee_recipient: Option<Address>,
}

impl Change {
    /// Checks the new values.
    ///
    /// # Errors
    ///
    /// Returns the first value that is out of bounds.
    pub fn check(&self) -> Result<(), OutOfBounds> {
        if self.gas_limit.is_some_and(|gas| !(MIN_GAS_LIMIT..=MAX_GAS_LIMIT).contains(&gas)) {
            return Err(OutOfBounds::GasLimit);
        }
        if self.min_base_fee > Some(MAX_MIN_BASE_FEE) {
            return Err(OutOfBounds::MinBaseFee);
        }
        if self.gas_per_byte > Some(MAX_GAS_PER_BYTE) { Err(OutOfBounds::GasPerByte) } else { Ok(()) }
    }

    /// Returns `current` with the new values.
    #[must_use]
    pub fn applied_to(&self, current: Parameters) -> Parameters {
        Parameters {
            gas_limit: self.gas_limit.unwrap_or(current.gas_limit),
            min_base_fee: self.min_base_fee.unwrap_or(current.min_base_fee),
            gas_per_byte: self.gas_per_byte.unwrap_or(current.gas_per_byte),
            fee_recipient: self.fee_recipient.unwrap_or(current.fee_recipient),
        }
    }
}

impl Parameters {
    /// Encodes parameters that are within their bounds: 4 bytes of gas limit, 6 of minimum base fee, 2 of gas per
    /// byte and 20 of recipient, all big-endian. Some clients refuse a header with more than 32 bytes of extra data.
    #[must_use]
    pub(crate) fn encode(&self) -> B256 {
        B256::from_slice(
            &[
                &self.gas_limit.to_be_bytes()[4..],
                &self.min_base_fee.to_be_bytes()[2..],
                &self.gas_per_byte.to_be_bytes()[6..],
                self.fee_recipient.as_slice(),
            ]
            .concat(),
        )
    }

    /// Decodes parameters. Returns `None` unless there are 32 bytes with values within their bounds.
    #[must_use]
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let word = B256::try_from(bytes).ok()?;
        let number = |bytes: &[u8]| bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte));
        let (gas_limit, min_base_fee, gas_per_byte) =
            (number(&word[..4]), number(&word[4..10]), number(&word[10..12]));
        let parameters =
            Self { gas_limit, min_base_fee, gas_per_byte, fee_recipient: Address::from_word(word) };
        Change::from(parameters).check().is_ok().then_some(parameters)
    }

    /// Returns the parameters in a value of [`PARAMETERS_SLOT`], or `self` if it holds none.
    pub(crate) fn or_stored(self, slot: U256) -> Self {
        Self::decode(&slot.to_be_bytes::<32>()).unwrap_or(self)
    }
}

impl From<Parameters> for Change {
    fn from(all: Parameters) -> Self {
        Self {
            gas_limit: Some(all.gas_limit),
            min_base_fee: Some(all.min_base_fee),
            gas_per_byte: Some(all.gas_per_byte),
            fee_recipient: Some(all.fee_recipient),
        }
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::b256;

    use super::*;

    #[test]
    fn the_encoding_of_parameters_is_fixed() {
        let fee_recipient = Address::repeat_byte(0xfe);
        let usual =
            Parameters { gas_limit: 60_000_000, min_base_fee: 450_000_000, gas_per_byte: 100, fee_recipient };
        let golden = b256!("0x0393870000001ad274800064fefefefefefefefefefefefefefefefefefefefe");
        assert_eq!(usual.encode(), golden);
        let highest = Parameters {
            gas_limit: MAX_GAS_LIMIT,
            min_base_fee: MAX_MIN_BASE_FEE,
            gas_per_byte: MAX_GAS_PER_BYTE,
            fee_recipient,
        };
        for parameters in [usual, highest] {
            assert_eq!(Parameters::decode(parameters.encode().as_slice()), Some(parameters));
        }
        for bytes in [&[][..], &golden[1..], &[0; 32], &[0xff; 32]] {
            assert_eq!(Parameters::decode(bytes), None);
        }
    }
}
