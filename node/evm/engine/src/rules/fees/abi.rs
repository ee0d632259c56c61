//! The Solidity interface of the parameters' precompile, and the transactions that call it.

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, Bytes, TxKind};
use alloy_sol_types::SolCall;

use super::{Change, PRECOMPILE};

// The setters return a value, because Solidity otherwise requires code at the address. The account gets its code
// with the first change.
alloy_sol_types::sol! {
    #[derive(Debug)]
    interface IChainParameters {
        event ParametersChanged(uint64 gasLimit, uint64 minBaseFee, uint64 gasPerByte, address feeRecipient);
        event AdminProposed(address indexed admin);
        event AdminChanged(address indexed admin);

        function parameters() external view
            returns (uint64 gasLimit, uint64 minBaseFee, uint64 gasPerByte, address feeRecipient);
        function admin() external view returns (address);
        function pendingAdmin() external view returns (address);

        function setGasLimit(uint64 gasLimit) external returns (bool);
        function setMinBaseFee(uint64 minBaseFee) external returns (bool);
        function setGasPerByte(uint64 gasPerByte) external returns (bool);
        function setFeeRecipient(address feeRecipient) external returns (bool);
        function setParameters(uint64 gasLimit, uint64 minBaseFee, uint64 gasPerByte, address feeRecipient)
            external returns (bool);
        function proposeAdmin(address admin) external returns (bool);
        function acceptAdmin() external returns (bool);
    }
}

use self::IChainParameters::{
    acceptAdminCall, proposeAdminCall, setFeeRecipientCall, setGasLimitCall, setGasPerByteCall,
    setMinBaseFeeCall, setParametersCall,
};

impl Change {
    /// Returns the call that makes this change. There is one only for a single value, and for all four.
    #[must_use]
    pub fn calldata(&self) -> Option<Bytes> {
        let data = match (self.gas_limit, self.min_base_fee, self.gas_per_byte, self.fee_recipient) {
            (Some(gas), None, None, None) => setGasLimitCall { gasLimit: gas }.abi_encode(),
            (None, Some(fee), None, None) => setMinBaseFeeCall { minBaseFee: fee }.abi_encode(),
            (None, None, Some(price), None) => setGasPerByteCall { gasPerByte: price }.abi_encode(),
            (None, None, None, Some(to)) => setFeeRecipientCall { feeRecipient: to }.abi_encode(),
            (Some(gas), Some(fee), Some(price), Some(to)) => {
                setParametersCall { gasLimit: gas, minBaseFee: fee, gasPerByte: price, feeRecipient: to }
                    .abi_encode()
            }
            _ => return None,
        };
        Some(data.into())
    }

    /// Returns calls that make this change and touch no other value: one for all four, or else one for each.
    ///
    /// The minimum base fee comes last, because a rise could hold up the transactions after it.
    #[must_use]
    pub fn calls(&self) -> Vec<Bytes> {
        if let Some(call) = self.calldata() {
            return vec![call];
        }
        let none = Self::default();
        let singles = [
            Self { gas_limit: self.gas_limit, ..none },
            Self { fee_recipient: self.fee_recipient, ..none },
            Self { gas_per_byte: self.gas_per_byte, ..none },
            Self { min_base_fee: self.min_base_fee, ..none },
        ];
        singles.iter().filter_map(Self::calldata).collect()
    }
}

/// Returns the call with which the admin names its successor.
#[must_use]
pub fn propose_admin(admin: Address) -> Bytes {
    proposeAdminCall { admin }.abi_encode().into()
}

/// Returns the call with which the proposed admin takes over.
#[must_use]
pub fn accept_admin() -> Bytes {
    acceptAdminCall {}.abi_encode().into()
}

/// Returns a call of the precompile, without nonce, gas limit and fees.
#[must_use]
pub fn transaction(chain_id: u64, input: Bytes) -> TxEip1559 {
    TxEip1559 { chain_id, to: TxKind::Call(PRECOMPILE), input, ..TxEip1559::default() }
}
