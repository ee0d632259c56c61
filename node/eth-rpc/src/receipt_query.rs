//! The criteria of the subscription `transactionReceipts`.

use alloy_primitives::B256;
use serde::Deserialize;

use super::error::RpcError;
use super::params::Params;

/// Maximum number of hashes in a query. Matches geth.
const MAX_HASHES: usize = 200;

/// A selection of transactions. Without hashes, it selects all.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ReceiptQuery {
    transaction_hashes: Vec<B256>,
}

impl ReceiptQuery {
    /// Parses the next parameter, which may be missing.
    ///
    /// # Errors
    ///
    /// Returns an error if the parameter has the wrong type or too many hashes.
    pub(super) fn parse(params: &mut Params) -> Result<Self, RpcError> {
        let mut query: Self = params.optional()?.unwrap_or_default();
        if query.transaction_hashes.len() > MAX_HASHES {
            return Err(RpcError::server(
                "exceed max number of transaction hashes allowed per transactionReceipts subscription",
            ));
        }
        query.transaction_hashes.sort_unstable();
        Ok(query)
    }

    pub(super) fn matches(&self, hash: &B256) -> bool {
        self.transaction_hashes.is_empty() || self.transaction_hashes.binary_search(hash).is_ok()
    }
}
