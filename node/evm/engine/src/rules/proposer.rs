//! ev-reth's proposer control: an admin account names the key that signs the following blocks.
//!
//! `machine/proposer.rs` executes the calls, and `execution/proposer.rs` reports the result to the node.

use alloy_primitives::{Address, B256, Bytes, U256, address, keccak256};
use alloy_sol_types::{SolCall, sol};
use baton_messages::key_proof::KeyProof;
use baton_messages::types::{Hash, Tx};

/// The address of the precompile.
pub const PRECOMPILE: Address = address!("0x000000000000000000000000000000000000F101");

/// The storage slot of the next proposer. It is zero until the admin's first call.
pub const SLOT: U256 = U256::ZERO;

/// The storage slot of the number of proven or confirmed rotations.
pub(crate) const COUNT_SLOT: U256 = U256::ONE;

/// The storage slot of the key that awaits its confirmation, or zero.
pub(crate) const PENDING_SLOT: U256 = U256::from_limbs([2, 0, 0, 0]);

/// No Ethereum transaction begins like this, so a confirmation can be neither queued nor forced.
const CONFIRMATION_PREFIX: &[u8] = b"\0baton confirms";

pub(crate) mod pending {
    alloy_sol_types::sol! {
        /// The function that `pendingRotations` adds.
        function pendingProposer() external view returns (bytes32);
    }
}

pub(crate) mod proven {
    alloy_sol_types::sol! {
        /// The functions that replace `setNextProposer` under `provenRotations`.
        interface IProven {
            function rotationChallenge() external view returns (bytes32);
            function setProvenProposer(bytes32 proposer, bytes32 publicKey, bytes32 r, bytes32 s) external;
        }
    }
}

sol! {
    /// The functions of the precompile.
    interface IProposerControl {
        function admin() external view returns (address);
        function nextProposer() external view returns (bytes32);
        function setNextProposer(bytes32 proposer) external;
    }
}

/// The precompile's values in the genesis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProposerControl {
    /// The only account that may name a proposer.
    pub admin: Address,
    /// `initialNextProposer`, or zero.
    pub initial: B256,
}

impl ProposerControl {
    /// Returns the result of `nextProposer()` for this content of the slot.
    pub fn value(&self, stored: U256) -> B256 {
        if stored.is_zero() { self.initial } else { stored.into() }
    }
}

/// Returns the call that reads the admin.
#[must_use]
pub fn admin() -> Bytes {
    IProposerControl::adminCall {}.abi_encode().into()
}

/// Returns the call that reads the next proposer.
#[must_use]
pub fn next_proposer() -> Bytes {
    IProposerControl::nextProposerCall {}.abi_encode().into()
}

/// Returns the call that makes the key with this address sign from the next block on.
#[must_use]
pub fn set_next_proposer(proposer: B256) -> Bytes {
    IProposerControl::setNextProposerCall { proposer }.abi_encode().into()
}

/// Returns the last entry in the list of block `number`, if that block completes the pending rotation to `proposer`.
#[must_use]
pub fn confirmation(number: u64, proposer: Hash) -> Tx {
    Tx([CONFIRMATION_PREFIX, &number.to_be_bytes(), &proposer.0].concat().into())
}

/// Returns the key that `entry` confirms, if it is a [`confirmation`] for block `number`.
#[must_use]
pub fn confirmed_by(entry: &Tx, number: u64) -> Option<Hash> {
    let address = entry.0.strip_prefix(CONFIRMATION_PREFIX)?.strip_prefix(&number.to_be_bytes()[..])?;
    address.try_into().ok().map(Hash)
}

/// Returns the value that the next key must sign, after `count` proven rotations.
pub(crate) fn challenge(chain_id: u64, fingerprint: B256, count: U256) -> B256 {
    keccak256([U256::from(chain_id).to_be_bytes::<32>(), fingerprint.0, count.to_be_bytes::<32>()].concat())
}

/// Returns the call that reads the challenge. It fails without `provenRotations`.
#[must_use]
pub fn rotation_challenge() -> Bytes {
    proven::IProven::rotationChallengeCall {}.abi_encode().into()
}

/// Returns the calldata of `pendingProposer()`.
#[must_use]
pub fn pending_proposer() -> Bytes {
    pending::pendingProposerCall {}.abi_encode().into()
}

/// Like [`set_next_proposer`], for a chain with `provenRotations`.
#[must_use]
pub fn set_proven_proposer(proposer: B256, KeyProof { public_key, r, s }: KeyProof) -> Bytes {
    proven::IProven::setProvenProposerCall {
        proposer,
        publicKey: public_key.into(),
        r: r.into(),
        s: s.into(),
    }
    .abi_encode()
    .into()
}
