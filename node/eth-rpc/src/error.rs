//! JSON-RPC errors. They use geth's codes and messages, because tools match on them.

use alloy_primitives::hex;
use alloy_sol_types::{Panic, Revert, SolError};
use baton_evm_engine::rules::tx::Refusal;
use baton_evm_engine::state::database::ReadError;
use baton_storage::StoreError;
use revm::database::bal::EvmDatabaseError;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A JSON-RPC error object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct RpcError {
    pub code: i64,
    pub message: String,
    /// Additional data, such as the output of a reverted call.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<Value>,
}

impl RpcError {
    /// The code of the errors that `RpcError::unavailable` creates.
    pub(crate) const UNAVAILABLE: i64 = -32002;

    /// The code of the errors that `RpcError::pruned` creates.
    pub(crate) const PRUNED: i64 = 4444;

    /// Returns whether a node uses this code in its reply to a request that a full node forwards.
    pub(crate) const fn is_own_code(code: i64) -> bool {
        matches!(code, -32005..=-32000 | -32603..=-32600 | 3 | Self::PRUNED)
    }

    /// Creates an error without data.
    pub fn new(code: i64, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), data: None }
    }

    /// Creates the generic error for a well-formed request that cannot be served.
    pub fn server(message: impl Into<String>) -> Self {
        Self::new(-32000, message)
    }

    /// Creates the error for a request that this node cannot serve right now, although another node might
    /// (EIP-1474).
    pub fn unavailable(message: impl Into<String>) -> Self {
        Self::new(Self::UNAVAILABLE, message)
    }

    /// Creates the error for invalid parameters.
    pub fn params(message: impl Into<String>) -> Self {
        Self::new(-32602, message)
    }

    /// Creates the error for a request that exceeds a limit.
    pub fn limit(message: impl Into<String>) -> Self {
        Self::new(-32005, message)
    }

    /// Creates the error for a fault in the node.
    pub fn internal(cause: &dyn std::fmt::Display) -> Self {
        Self::new(-32603, cause.to_string())
    }

    /// Creates the error for a response that exceeds the size limit.
    #[must_use]
    pub(crate) fn too_large() -> Self {
        Self::new(-32003, "response too large")
    }

    /// Creates the error for an exhausted memory budget.
    #[must_use]
    pub(crate) fn no_memory() -> Self {
        Self::limit("too many large requests or unread responses are in progress, try again")
    }

    /// Creates the error for a node that is shutting down.
    #[must_use]
    pub(crate) fn stopping() -> Self {
        Self::unavailable("this node is stopping: use another member")
    }

    /// Creates the error for an unknown kind of subscription.
    #[must_use]
    pub(crate) fn no_subscription(name: &str) -> Self {
        let truncated: String = name.chars().take(100).collect();
        Self::new(-32601, format!("no \"{truncated}\" subscription in eth namespace"))
    }

    /// Creates the error for pruned history (EIP-4444). `first` is the oldest available block.
    #[must_use]
    pub(crate) fn pruned(first: u64) -> Self {
        Self::new(Self::PRUNED, format!("pruned history unavailable: this node keeps blocks from {first} on"))
    }

    /// Creates the error for an unknown method.
    #[must_use]
    pub fn no_method(name: &str) -> Self {
        let truncated: String = name.chars().take(100).collect();
        Self::new(-32601, format!("the method {truncated} does not exist/is not available"))
    }

    /// Creates the error for a call that reverted with `output`.
    #[must_use]
    pub fn reverted(output: &[u8]) -> Self {
        let message = match reason(output) {
            Some(reason) => format!("execution reverted: {reason}"),
            None => "execution reverted".to_owned(),
        };
        Self { code: 3, message, data: Some(hex::encode_prefixed(output).into()) }
    }
}

/// Decodes the revert reason, if `output` is a Solidity `Error(string)` or `Panic(uint256)`.
fn reason(output: &[u8]) -> Option<String> {
    if let Ok(revert) = Revert::abi_decode(output) {
        return Some(revert.reason);
    }
    let code = Panic::abi_decode(output).ok()?.code;
    let known = match u64::try_from(code).ok()? {
        0x00 => "generic panic",
        0x01 => "assert(false)",
        0x11 => "arithmetic underflow or overflow",
        0x12 => "division or modulo by zero",
        0x21 => "enum overflow",
        0x22 => "invalid encoded storage byte array accessed",
        0x31 => "out-of-bounds array access; popping on an empty array",
        0x32 => "out-of-bounds access of an array or bytesN",
        0x41 => "out of memory",
        0x51 => "uninitialized function",
        _ => return Some(format!("unknown panic code: {code:#x}")),
    };
    Some(known.to_owned())
}

impl From<StoreError> for RpcError {
    fn from(error: StoreError) -> Self {
        // A background task can overlap with a clean stop.
        if !error.is_closed() {
            tracing::error!(%error, "cannot answer a request from the store");
        }
        Self::new(-32603, "the node cannot read its store")
    }
}

impl From<ReadError> for RpcError {
    fn from(ReadError(error): ReadError) -> Self {
        error.into()
    }
}

impl From<EvmDatabaseError<ReadError>> for RpcError {
    fn from(error: EvmDatabaseError<ReadError>) -> Self {
        match error {
            EvmDatabaseError::Database(error) => error.into(),
            other => Self::new(-32603, other.to_string()),
        }
    }
}

impl From<Refusal> for RpcError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Unavailable(reason) => Self::unavailable(reason),
            refusal => Self::server(refusal.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::U256;

    use super::*;

    #[test]
    fn revert_errors_use_geths_messages() {
        let revert = |reason: &str| Revert { reason: reason.to_owned() }.abi_encode();
        let panic = |code: u64| Panic { code: U256::from(code) }.abi_encode();
        for (output, message) in [
            (vec![], "execution reverted"),
            (b"hello".to_vec(), "execution reverted"),
            (revert("no thirteen"), "execution reverted: no thirteen"),
            (panic(1), "execution reverted: assert(false)"),
            (panic(0x11), "execution reverted: arithmetic underflow or overflow"),
            (panic(0x99), "execution reverted: unknown panic code: 0x99"),
        ] {
            let error = RpcError::reverted(&output);
            assert_eq!((error.code, &*error.message), (3, message));
            assert_eq!(error.data, Some(hex::encode_prefixed(&output).into()));
        }
    }
}
