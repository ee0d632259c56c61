//! Converts EVM errors and halt reasons into geth's messages, which tools match on.

use alloy_evm::EvmEnv;
use revm::context::TxEnv;
use revm::context::result::{EVMError, HaltReason, InvalidTransaction, OutOfGasError};

use super::error::RpcError;

/// Returns geth's message for a halt reason, without the details that depend on the instruction.
pub(super) fn halted(reason: &HaltReason) -> String {
    match reason {
        HaltReason::OutOfGas(OutOfGasError::InvalidOperand) => "gas uint64 overflow",
        HaltReason::OutOfGas(_) => "out of gas",
        HaltReason::OpcodeNotFound | HaltReason::InvalidFEOpcode | HaltReason::NotActivated => {
            "invalid opcode: INVALID"
        }
        HaltReason::InvalidJump => "invalid jump destination",
        HaltReason::StackUnderflow => "stack underflow",
        HaltReason::StackOverflow => "stack limit reached 1024 (1023)",
        HaltReason::OutOfOffset => "return data out of bounds",
        HaltReason::CreateCollision => "contract address collision",
        HaltReason::NonceOverflow => "nonce uint64 overflow",
        HaltReason::CreateContractSizeLimit => "max code size exceeded",
        HaltReason::CreateContractStartingWithEF => "invalid code: must not begin with 0xef",
        HaltReason::CreateInitCodeSizeLimit => "max initcode size exceeded",
        HaltReason::StateChangeDuringStaticCall | HaltReason::CallNotAllowedInsideStatic => {
            "write protection"
        }
        HaltReason::OutOfFunds | HaltReason::OverflowPayment => "insufficient balance for transfer",
        HaltReason::CallTooDeep => "max call depth exceeded",
        HaltReason::PrecompileError => "precompile failed",
        HaltReason::PrecompileErrorWithContext(why) => return why.clone(),
    }
    .to_owned()
}

/// Returns geth's error for a transaction that could not be executed.
pub(super) fn refused<E: Into<RpcError>>(error: EVMError<E>, tx: &TxEnv, env: &EvmEnv) -> RpcError {
    let error = match error {
        EVMError::Database(error) => return error.into(),
        EVMError::Transaction(error) => error,
        EVMError::Header(error) => return RpcError::server(error.to_string()),
        EVMError::Custom(reason) => return RpcError::server(reason),
        EVMError::CustomAny(error) => return RpcError::server(error.to_string()),
    };
    let (sender, block) = (tx.caller, &env.block_env);
    RpcError::server(match error {
        InvalidTransaction::NonceTooLow { tx, state } => {
            format!("nonce too low: address {sender}, tx: {tx} state: {state}")
        }
        InvalidTransaction::NonceTooHigh { tx, state } => {
            format!("nonce too high: address {sender}, tx: {tx} state: {state}")
        }
        InvalidTransaction::NonceOverflowInTransaction => {
            format!("nonce has max value: address {sender}, nonce: {}", tx.nonce)
        }
        InvalidTransaction::LackOfFundForMaxFee { fee, balance } => {
            format!("insufficient funds for gas * price + value: address {sender} have {balance} want {fee}")
        }
        InvalidTransaction::OverflowPaymentInTransaction => {
            format!(
                "insufficient funds for gas * price + value: address {sender} required balance exceeds 256 bits"
            )
        }
        InvalidTransaction::CallGasCostMoreThanGasLimit { initial_gas, gas_limit } => {
            format!("intrinsic gas too low: have {gas_limit}, want {initial_gas}")
        }
        InvalidTransaction::GasFloorMoreThanGasLimit { gas_floor, gas_limit } => {
            format!("insufficient gas for floor data gas cost: have {gas_limit}, want {gas_floor}")
        }
        InvalidTransaction::GasPriceLessThanBasefee => format!(
            "max fee per gas less than block base fee: address {sender}, maxFeePerGas: {}, baseFee: {}",
            tx.gas_price, block.basefee
        ),
        InvalidTransaction::PriorityFeeGreaterThanMaxFee => format!(
            "max priority fee per gas higher than max fee per gas: address {sender}, maxPriorityFeePerGas: {}, \
             maxFeePerGas: {}",
            tx.gas_priority_fee.unwrap_or_default(),
            tx.gas_price
        ),
        InvalidTransaction::CreateInitCodeSizeLimit => format!(
            "max initcode size exceeded: code size {} limit {}",
            tx.data.len(),
            revm::context::Cfg::max_initcode_size(&env.cfg_env)
        ),
        InvalidTransaction::EmptyBlobs => "blob transaction missing blob hashes".to_owned(),
        InvalidTransaction::TooManyBlobs { .. } => "blob transaction has too many blobs".to_owned(),
        InvalidTransaction::BlobCreateTransaction => "blob transaction of type create".to_owned(),
        InvalidTransaction::BlobVersionNotSupported => {
            let wrong = tx.blob_hashes.iter().position(|hash| hash[0] != 1).unwrap_or_default();
            format!("blob {wrong} has invalid hash version")
        }
        InvalidTransaction::BlobGasPriceGreaterThanMax { block_blob_gas_price, tx_max_fee_per_blob_gas } => {
            format!(
                "max fee per blob gas less than block blob gas fee: address {sender} blobGasFeeCap: \
                 {tx_max_fee_per_blob_gas}, blobBaseFee: {block_blob_gas_price}"
            )
        }
        InvalidTransaction::EmptyAuthorizationList => {
            format!("EIP-7702 transaction with empty auth list (sender {sender})")
        }
        other => other.to_string(),
    })
}

/// Returns the error of `eth_simulateV1` for a call that could not be executed.
///
/// geth reports an invalid call without a code of its own as an internal error. Here that code means a fault of the node.
pub(super) fn refused_in_simulation<E: Into<RpcError>>(
    error: EVMError<E>,
    tx: &TxEnv,
    env: &EvmEnv,
) -> RpcError {
    let EVMError::Transaction(invalid) = &error else { return refused(error, tx, env) };
    let code = match invalid {
        InvalidTransaction::NonceTooLow { .. } => -38010,
        InvalidTransaction::NonceTooHigh { .. } => -38011,
        InvalidTransaction::GasPriceLessThanBasefee => -38012,
        InvalidTransaction::CallGasCostMoreThanGasLimit { .. } => -38013,
        InvalidTransaction::LackOfFundForMaxFee { .. } | InvalidTransaction::OverflowPaymentInTransaction => {
            -38014
        }
        InvalidTransaction::CreateInitCodeSizeLimit => -38025,
        _ => -32602,
    };
    let reason = refused(error, tx, env).message;
    RpcError::new(code, format!("err: {reason} (supplied gas {})", tx.gas_limit))
}
