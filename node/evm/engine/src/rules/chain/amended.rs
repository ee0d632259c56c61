//! Applies amendments to the chain of a genesis file. The result is the chain of a file with the same keys and changes.

use std::sync::Arc;

use alloy_genesis::ChainConfig;
use alloy_primitives::B256;
use serde_json::json;

use super::checks::{self, MAX_SECONDS};
use super::extensions::changes;
use super::{Chain, Draft, GenesisError};
use crate::rules::state_change::StateChange;

fn refuse<T>(field: &str, rule: &str) -> Result<T, GenesisError> {
    Err(GenesisError::Invalid { field: field.to_owned(), rule: rule.to_owned() })
}

impl Chain {
    /// Returns this chain of a genesis file with the amendments. A later one overrides the keys of an earlier one.
    pub(crate) fn amended(&self, drafts: &[Draft]) -> Result<Self, GenesisError> {
        let mut genesis = self.genesis.clone();
        let config = &mut genesis.config;
        for (key, time) in drafts.iter().flat_map(|draft| &draft.forks) {
            set_fork(config, key, *time)?;
        }
        if drafts.iter().any(|draft| draft.change.is_some() || !draft.evolve.is_empty()) {
            // `config.evolve` has rules of its own, which earlier blocks must not get.
            let added = || json!({ "activationHeight": first_height(drafts), "batchTransactions": false });
            let mut evolve = config.extra_fields.get("evolve").cloned().unwrap_or_else(added);
            for (key, value) in drafts.iter().flat_map(|draft| &draft.evolve) {
                evolve[key] = value.clone();
            }
            config.extra_fields.insert("evolve".to_owned(), evolve);
        }
        let mut chain = Self {
            fingerprint: self.fingerprint,
            released: self.released.clone(),
            forked: self.forked,
            ..Self::new(genesis)?
        };
        chain.add_changes(drafts.iter().filter_map(|draft| draft.change.as_ref()))?;
        if drafts.iter().any(|draft| !draft.forks.is_empty()) {
            checks::forks(&chain)?;
            checks::contracts(&chain)?;
        }
        if chain.first_header(B256::ZERO) != self.first_header(B256::ZERO) {
            return refuse("config", "it would alter block 0");
        }
        // Servers choose their decoder at the start, and headers announce the file's rules whatever an amendment does.
        if self.extensions.is_none() && chain.has_batches_at(u64::MAX) {
            return refuse("config.evolve.batchTransactions", "it needs config.evolve in the genesis");
        }
        let announced: Vec<_> = chain.announced_rules().collect();
        if let Some(lost) = self.announced_rules().find(|rule| !announced.contains(rule)) {
            return refuse(&format!("config.evolve.{}", lost.key), "only the genesis can change its own");
        }
        Ok(chain)
    }

    fn add_changes<'a>(&mut self, added: impl Iterator<Item = &'a StateChange>) -> Result<(), GenesisError> {
        let Some(extensions) = self.extensions.as_mut().map(Arc::make_mut) else { return Ok(()) };
        let mut all = extensions.state_changes.to_vec();
        all.extend(added.cloned());
        all.sort_by_key(StateChange::height);
        all.dedup();
        if let Some(pair) = all.windows(2).find(|pair| pair[0].height() == pair[1].height()) {
            let rule = format!("the genesis has another change for block {}", pair[0].height());
            return refuse("config.evolve.stateChanges", &rule);
        }
        extensions.state_changes = all.into();
        changes::check(extensions)
    }
}

/// Returns the lowest height that an amendment names.
fn first_height(drafts: &[Draft]) -> u64 {
    let keys = drafts.iter().flat_map(|draft| &draft.evolve);
    let stated = keys.filter(|(key, _)| key.ends_with("Height")).filter_map(|(_, height)| height.as_u64());
    stated.chain(drafts.iter().filter_map(Draft::height)).min().unwrap_or(0)
}

fn set_fork(config: &mut ChainConfig, key: &str, time: Option<u64>) -> Result<(), GenesisError> {
    let field = format!("config.{key}");
    let fork = match key {
        "pragueTime" => &mut config.prague_time,
        "osakaTime" => &mut config.osaka_time,
        "amsterdamTime" => &mut config.amsterdam_time,
        "bpo1Time" => &mut config.bpo1_time,
        "bpo2Time" => &mut config.bpo2_time,
        "bpo3Time" => &mut config.bpo3_time,
        "bpo4Time" => &mut config.bpo4_time,
        "bpo5Time" => &mut config.bpo5_time,
        _ => {
            return refuse(
                &field,
                "an amendment can set `evolve`, and the times of forks from Prague to Amsterdam",
            );
        }
    };
    if time.is_some_and(|time| time > MAX_SECONDS) {
        return refuse(&field, "write seconds, not milliseconds");
    }
    *fork = time;
    Ok(())
}
