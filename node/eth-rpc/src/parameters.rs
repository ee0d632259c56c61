//! `baton_getChainParameters`: the gas limit, prices and accounts that apply to the next block.

use std::collections::BTreeMap;

use alloy_eips::BlockId;
use alloy_primitives::Address;
use baton_evm_engine::rules::fee_admin::Stored;
use baton_evm_engine::rules::fees::{PRECOMPILE, Report, floor};
use baton_evm_engine::state;
use serde::Serialize;

use super::Api;
use super::error::RpcError;

/// The answer. Only a chain with a list of senders or a state change has the fields after the report.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ChainParameters {
    #[serde(flatten)]
    report: Report,
    #[serde(skip_serializing_if = "Option::is_none")]
    sender_list_mode: Option<String>,
    /// The current admins, by their keys in `config.evolve`.
    #[serde(skip_serializing_if = "Option::is_none")]
    admins: Option<BTreeMap<&'static str, Address>>,
}

impl Api {
    /// Handles `baton_getChainParameters` for the block after `id`, by default after the latest.
    pub(super) fn chain_parameters(&self, id: Option<BlockId>) -> Result<ChainParameters, RpcError> {
        let (chain, head) = (&self.shared.chain(), self.block_with_state(id)?.header);
        let (number, env) = (head.number + 1, chain.next(&head, head.timestamp));
        let slot = |slot| match chain.changed_parameter_slot(number, slot) {
            Some(value) => Ok(value),
            None => state::slot_at(self.backend.as_ref(), PRECOMPILE, slot, head.number),
        };
        let stored = Stored::of_genesis(chain, number).map(|genesis| genesis.read(slot)).transpose()?;
        let block = &env.block_env;
        let report = Report {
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
        };
        let list = chain.sender_list();
        let mut admins = chain.admins_at(number);
        admins.extend(report.admin.map(|admin| ("parameterAdmin", admin)));
        Ok(ChainParameters {
            report,
            sender_list_mode: list.filter(|(from, _)| *from <= number).map(|(_, mode)| mode.to_string()),
            admins: (list.is_some() || !chain.state_changes().is_empty()).then_some(admins),
        })
    }
}
