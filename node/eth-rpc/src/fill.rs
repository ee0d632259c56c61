//! `eth_fillTransaction`: completes a transaction so that it can be signed.

use alloy_primitives::U256;
use alloy_rpc_types_eth::TransactionRequest;
use baton_evm_engine::rules::tx::Refusal;
use baton_evm_engine::state;
use baton_evm_engine::state::tables::Account;
use serde_json::{Value, json};

use super::error::RpcError;
use super::unsigned::{unsigned, without_signature};
use super::{Api, to_json};

impl Api {
    /// Returns the completed transaction with its unsigned encoding.
    pub(super) fn fill(&self, request: TransactionRequest) -> Result<Value, RpcError> {
        let filled = unsigned(self.complete(request)?, self.shared.chain().id());
        let mut tx = to_json(&filled.tx)?;
        without_signature(&mut tx);
        for price in ["gasPrice", "maxFeePerGas", "maxPriorityFeePerGas"] {
            if let Some(fields) = tx.as_object_mut() {
                fields.entry(price).or_insert(Value::Null);
            }
        }
        Ok(json!({ "raw": filled.raw, "tx": tx }))
    }

    /// Fills in missing fees, nonce and gas. It estimates on the caller's thread, and no block may be reverted meanwhile.
    ///
    /// # Errors
    ///
    /// Returns the JSON-RPC error for the client if the fields contradict each other, or if the estimate fails.
    pub fn complete(&self, mut request: TransactionRequest) -> Result<TransactionRequest, RpcError> {
        let refuse = |reason: &str| Err(RpcError::server(reason));
        if request.blob_versioned_hashes.is_some() || request.sidecar.is_some() {
            return Err(Refusal::Type(3).into());
        }
        self.fill_fees(&mut request)?;
        request.value.get_or_insert(U256::ZERO);
        let sender = request.from.unwrap_or_default();
        if request.nonce.is_none() {
            let account = state::account(self.backend.as_ref(), sender)?.unwrap_or(Account::EMPTY);
            request.nonce = Some(self.shared.pool.next_nonce(sender, account.nonce));
        }
        if let (Some(input), Some(data)) = (&request.input.input, &request.input.data)
            && input != data
        {
            return refuse(
                r#"both "data" and "input" are set and not equal. Please use "input" to pass transaction call data"#,
            );
        }
        if request.to.is_none_or(|to| to.is_create()) {
            if request.input.input().is_none_or(|input| input.is_empty()) {
                return refuse("contract creation without any data provided");
            }
            if request.authorization_list.is_some() {
                return refuse(
                    r#"authorizationList provided for contract creation, but "to" field is missing"#,
                );
            }
        }
        if request.gas.is_none() {
            let unnumbered = TransactionRequest { nonce: None, chain_id: None, ..request.clone() };
            request.gas = Some(self.estimate_gas(unnumbered, None, None, None)?);
        }
        let want = self.shared.chain().id();
        if let Some(have) = request.chain_id.filter(|have| *have != want) {
            return refuse(&format!("chainId does not match node's (have={have}, want={want})"));
        }
        Ok(request)
    }

    /// Validates the fee fields and fills in missing ones.
    ///
    /// The default maximum fee is the priority fee plus twice the latest base fee, so the transaction stays
    /// valid if the base fee rises.
    fn fill_fees(&self, request: &mut TransactionRequest) -> Result<(), RpcError> {
        let refuse = |reason: &str| Err(RpcError::server(reason));
        let (most, tip) = (request.max_fee_per_gas, request.max_priority_fee_per_gas);
        match (request.gas_price, most, tip) {
            (Some(_), Some(_), _) | (Some(_), _, Some(_)) => {
                return refuse("both gasPrice and (maxFeePerGas or maxPriorityFeePerGas) specified");
            }
            (Some(_), None, None) if request.authorization_list.is_some() => {
                return refuse("both gasPrice and authorizationList specified");
            }
            (Some(0), None, None) => return refuse("gasPrice must be non-zero after london fork"),
            (Some(_), None, None) => return Ok(()),
            (None, Some(0), Some(_)) => return refuse("maxFeePerGas must be non-zero"),
            (None, ..) => {}
        }
        let input_bytes = request.input.input().map_or(0, |input| input.len());
        let tip = tip.map_or_else(|| self.suggested_tip_for(input_bytes), Ok)?;
        let (head, _) = self.header_with_state(None)?;
        let base_fee =
            head.base_fee_per_gas.unwrap_or_default().max(self.shared.chain().next_min_base_fee(&head));
        let most = most.unwrap_or(tip.saturating_add(2 * u128::from(base_fee)));
        if most < tip {
            return refuse(&format!("maxFeePerGas ({most:#x}) < maxPriorityFeePerGas ({tip:#x})"));
        }
        (request.max_fee_per_gas, request.max_priority_fee_per_gas) = (Some(most), Some(tip));
        Ok(())
    }
}
