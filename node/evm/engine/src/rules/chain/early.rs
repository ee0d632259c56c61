//! Chains for rehearsals, in which later rules begin early. No node executes a block with one.

use std::sync::Arc;

use alloy_consensus::Header;

use super::Chain;
use super::extensions::{Extensions, Scheduled};
use crate::rules::state_change::{self, StateChange};

impl Chain {
    /// Returns a chain whose block `number` has the extensions and the state change of the later block `height`.
    pub(crate) fn brought_forward(&self, height: u64, number: u64) -> Self {
        let mut chain =
            self.with_heights(|from| if (number..=height).contains(&from) { number } else { from });
        let past = self.state_changes().iter().filter(|change| change.height() < number).cloned();
        let moved =
            self.state_change_at(height).map(|change| StateChange::new(number, change.effects.clone()));
        if let Some(extensions) = chain.extensions.as_mut() {
            Arc::make_mut(extensions).state_changes = past.chain(moved).collect();
        }
        chain
    }

    /// Returns the names of the forks and extensions that begin after block `head`.
    pub(crate) fn scheduled_after(&self, head: &Header) -> Vec<String> {
        let forks = self.forks().into_iter().filter(|(_, time)| *time > Some(head.timestamp));
        let rules = self.extension_rules().into_iter();
        let rules = rules.filter(|rule| rule.from > head.number && rule.key != state_change::RULE);
        forks.map(|(name, _)| name).chain(rules.map(|rule| rule.key)).map(str::to_owned).collect()
    }

    /// Returns a chain that has always had the rules of [`Chain::scheduled_after`].
    pub(crate) fn with_scheduled_rules(&self, head: &Header) -> Self {
        let mut chain = self.with_heights(|from| if from > head.number { 0 } else { from });
        let config = &mut chain.genesis.config;
        // The other forks change only the prices of blobs.
        for fork in [&mut config.prague_time, &mut config.osaka_time, &mut config.amsterdam_time] {
            if *fork > Some(head.timestamp) {
                *fork = Some(0);
            }
        }
        chain
    }

    /// Returns this chain with another first block for each extension.
    fn with_heights(&self, moved: impl Fn(u64) -> u64) -> Self {
        fn first<T>(rule: &mut Option<Scheduled<T>>) -> Option<&mut u64> {
            rule.as_mut().map(|rule| &mut rule.from)
        }
        let mut chain = self.clone();
        let Some(extensions) = chain.extensions.as_mut() else { return chain };
        let Extensions {
            from,
            initial_base_fee: _,
            base_fee_sink,
            base_fee_params,
            contract_size_limit,
            deploy_allowlist,
            mint_admin,
            proposer_control,
            strict_precompiles,
            ev_reth_05_batches,
            fee_rules,
            batches,
            proven_rotations,
            pending_rotations,
            free_gas,
            deploy_admin,
            sender_list,
            state_changes: _,
        } = Arc::make_mut(extensions);
        let heights = [
            Some(from),
            first(base_fee_sink),
            first(base_fee_params),
            first(contract_size_limit),
            first(deploy_allowlist),
            first(mint_admin),
            first(proposer_control),
            first(strict_precompiles),
            first(ev_reth_05_batches),
            first(fee_rules),
            first(batches),
            first(proven_rotations),
            first(pending_rotations),
            first(free_gas),
            first(deploy_admin),
            first(sender_list),
        ];
        for height in heights.into_iter().flatten() {
            *height = moved(*height);
        }
        chain
    }
}
