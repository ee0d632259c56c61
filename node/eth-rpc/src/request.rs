//! Converts a call request into an EVM transaction. Defaults, errors and the order of checks match geth.

use alloy_primitives::TxKind;
use alloy_rpc_types_eth::TransactionRequest;
use revm::DatabaseRef;
use revm::context::TxEnv;
use revm::context_interface::either::Either;

use super::Api;
use super::block_gas::is_amsterdam;
use super::error::RpcError;
use super::sandbox::Sandbox;

/// The EIP-2718 type of blob transactions.
pub(super) const BLOBS: u8 = 3;

impl Api {
    /// Converts a request into an EVM transaction. Also changes the sandbox to disable the checks that apply only
    /// to signed transactions.
    ///
    /// As in geth, the call has the sender's next nonce. From Amsterdam on, the gas of a deployment depends on whether
    /// the account at the address for that nonce exists.
    pub(super) fn callable(
        &self,
        sandbox: &mut Sandbox<'_>,
        mut request: TransactionRequest,
    ) -> Result<TxEnv, RpcError> {
        let most = self.config.call_gas;
        request.gas = Some(request.gas.unwrap_or(most).min(most));
        let mut tx = runnable(request, self.shared.chain().id())?;
        // revm refuses the highest nonce even without its check of nonces.
        tx.nonce = sandbox.db.basic_ref(tx.caller)?.unwrap_or_default().nonce.min(u64::MAX - 1);
        let (cfg, block) = (&mut sandbox.env.cfg_env, &mut sandbox.env.block_env);
        cfg.disable_nonce_check = true;
        cfg.disable_eip3607 = true;
        cfg.disable_block_gas_limit = true;
        cfg.tx_gas_limit_cap = Some(u64::MAX);
        cfg.disable_base_fee = is_free(&tx);
        if is_free(&tx) {
            block.basefee = 0;
        }
        if let Some(blobs) = &mut block.blob_excess_gas_and_price
            && (tx.tx_type, tx.max_fee_per_blob_gas) == (BLOBS, 0)
        {
            blobs.blob_gasprice = 0;
        }
        Ok(tx)
    }

    /// Like `callable`, for a transaction that is yet to be sent. From Amsterdam on, its gas above the cap pays only
    /// for new state, as in a block. It keeps a later nonce, because the sender's pending transactions precede it.
    pub(super) fn sendable(
        &self,
        sandbox: &mut Sandbox<'_>,
        request: TransactionRequest,
    ) -> Result<TxEnv, RpcError> {
        let (cap, requested_nonce) = (sandbox.env.cfg_env.tx_gas_limit_cap, request.nonce);
        let mut tx = self.callable(sandbox, request)?;
        tx.nonce = tx.nonce.max(requested_nonce.unwrap_or_default());
        if is_amsterdam(&sandbox.env) {
            sandbox.env.cfg_env.tx_gas_limit_cap = cap;
        }
        Ok(tx)
    }
}

/// Returns whether a call has a zero gas price. Such calls are exempt from the base fee.
pub(super) fn is_free(tx: &TxEnv) -> bool {
    tx.gas_price == 0 && tx.gas_priority_fee.unwrap_or_default() == 0
}

/// Rejects a request that sets a blob fee but has no blobs. `eth_simulateV1` and the tracers skip this check.
pub(super) fn check_blob_fee(request: &TransactionRequest) -> Result<(), RpcError> {
    let no_blobs = request.blob_versioned_hashes.as_ref().is_none_or(Vec::is_empty);
    if request.max_fee_per_blob_gas.is_some() && no_blobs {
        Err(RpcError::server("maxFeePerBlobGas specified without blobVersionedHashes"))
    } else {
        Ok(())
    }
}

/// Converts a request into an EVM transaction. Fees, value and nonce default to zero. The caller must set
/// `gas`.
pub(super) fn runnable(request: TransactionRequest, chain_id: u64) -> Result<TxEnv, RpcError> {
    let TransactionRequest {
        from,
        to,
        gas_price,
        max_fee_per_gas,
        max_priority_fee_per_gas,
        max_fee_per_blob_gas,
        gas,
        value,
        input,
        nonce,
        chain_id: requested_id,
        access_list,
        blob_versioned_hashes,
        authorization_list,
        ..
    } = request;
    if gas_price.is_some() && (max_fee_per_gas.is_some() || max_priority_fee_per_gas.is_some()) {
        return Err(RpcError::server("both gasPrice and (maxFeePerGas or maxPriorityFeePerGas) specified"));
    }
    let kind = to.unwrap_or(TxKind::Create);
    if kind.is_create() && blob_versioned_hashes.is_some() {
        return Err(RpcError::server("blob transaction of type create"));
    }
    if kind.is_create() && authorization_list.is_some() {
        return Err(RpcError::server("EIP-7702 transaction cannot be used to create contract"));
    }
    if let Some(have) = requested_id.filter(|requested| *requested != chain_id) {
        return Err(RpcError::server(format!(
            "chainId does not match node's (have={have}, want={chain_id})"
        )));
    }
    // The fields that are set determine the transaction type.
    let tx_type = match (&authorization_list, &blob_versioned_hashes, gas_price, &access_list) {
        (Some(_), ..) => 4,
        (None, Some(_), ..) => BLOBS,
        (None, None, None, _) => 2,
        (None, None, Some(_), Some(_)) => 1,
        (None, None, Some(_), None) => 0,
    };
    Ok(TxEnv {
        tx_type,
        caller: from.unwrap_or_default(),
        gas_limit: gas.unwrap_or_default(),
        gas_price: gas_price.or(max_fee_per_gas).unwrap_or_default(),
        gas_priority_fee: (tx_type > 1).then(|| gas_price.or(max_priority_fee_per_gas).unwrap_or_default()),
        kind,
        value: value.unwrap_or_default(),
        data: input.into_input().unwrap_or_default(),
        nonce: nonce.unwrap_or_default(),
        chain_id: Some(chain_id),
        access_list: access_list.unwrap_or_default(),
        blob_hashes: blob_versioned_hashes.unwrap_or_default(),
        max_fee_per_blob_gas: max_fee_per_blob_gas.unwrap_or_default(),
        authorization_list: authorization_list.unwrap_or_default().into_iter().map(Either::Left).collect(),
    })
}
