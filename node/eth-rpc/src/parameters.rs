//! `baton_getChainParameters`: the gas limit, prices and accounts that apply to the next block.

use alloy_eips::BlockId;
use baton_evm_engine::rules::fee_admin::Stored;
use baton_evm_engine::rules::fees::{PRECOMPILE, Report, floor};
use baton_evm_engine::state;

use super::Api;
use super::error::RpcError;

impl Api {
    /// Handles `baton_getChainParameters` for the block after `id`, by default after the latest.
    pub(super) fn chain_parameters(&self, id: Option<BlockId>) -> Result<Report, RpcError> {
        let (chain, head) = (&self.shared.chain, self.block_with_state(id)?.header);
        let (number, env) = (head.number + 1, chain.next(&head, head.timestamp));
        let slot = |slot| state::slot_at(self.backend.as_ref(), PRECOMPILE, slot, head.number);
        let stored = Stored::of_genesis(chain, number).map(|genesis| genesis.read(slot)).transpose()?;
        let block = &env.block_env;
        Ok(Report {
            chain_id: chain.id(),
            block_number: number,
            gas_limit: block.gas_limit,
            base_fee: block.basefee,
            min_base_fee: chain.next_min_base_fee(&head),
            gas_per_byte: floor::price(&env.cfg_env),
            fee_recipient: block.beneficiary,
            base_fee_recipient: chain
                .extensions()
                .and_then(|all| all.base_fee_recipient(number, block.beneficiary)),
            admin: stored.map(|stored| stored.admin),
            pending_admin: stored.map(|stored| stored.pending_admin).filter(|admin| !admin.is_zero()),
            fee_rules_from: chain.fee_rules().map(|rules| rules.from),
        })
    }
}
