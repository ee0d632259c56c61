//! Chooses the settings of a new home that depend on whether its chain exists.
//!
//! A new chain gets a roster, DA batching and, without a minimum base fee, a minimum tip. A node of an existing chain
//! copies the order, the minimum tip and the batching from the home that provides its genesis or key.

use baton_base::exit::ExitError;
use baton_base::logging::note;
use baton_messages::types::Hash;
use baton_runtime::config::{Config, Flags, batching, table};
use baton_runtime::init::args::InitArgs;
use baton_runtime::profile::{Role, chain_file};

use crate::chain_settings::POOL;
use crate::init::copied::chain_settings;
use crate::init::member::mark;
use crate::new_chain;

/// Returns whether the home is for a chain that exists.
pub(super) const fn has_chain(config: &Config, args: &InitArgs) -> bool {
    args.member || !config.node.aggregator || config.node.catch_up.is_some()
}

/// Returns whether the home begins a chain. A genesis that exists may belong to one that has blocks.
fn begins_chain(config: &Config, args: &InitArgs) -> bool {
    let has_genesis = args.genesis.is_some() || config.files.genesis().exists();
    !has_chain(config, args) && (args.new_chain || !has_genesis)
}

/// Refuses a development account as the fee recipient of a new chain, unless that is a trial.
pub(super) fn check_fee_recipient(config: &Config, args: &InitArgs) -> Result<(), ExitError> {
    if args.fund_dev_accounts || !begins_chain(config, args) {
        return Ok(());
    }
    new_chain::check_fee_recipient(config, "--fund-dev-accounts")
}

/// Returns the minimum tip that a new chain needs, unless the operator has chosen one.
pub(super) fn min_tip(config: &Config, args: &InitArgs) -> Option<u64> {
    if !begins_chain(config, args) || config.settings.setting(table::ETH_MIN_TIP).is_set() {
        return None;
    }
    let in_home = chain_file(config).map(|kind| kind.path(&config.files, &config.settings));
    let to_copy = args.genesis.as_ref().map(|genesis| genesis.with_file_name("eth-genesis.json"));
    let own_genesis = in_home.into_iter().chain(to_copy).find_map(|path| std::fs::read(path).ok());
    new_chain::min_tip(config, args, own_genesis.as_deref())
}

/// Records the engine's genesis of a new chain, so that the first start checks a file that has replaced it. A trial and
/// a free chain are exempt.
pub(super) fn record_checked_genesis(config: &Config, args: &InitArgs) -> Result<(), ExitError> {
    if !begins_chain(config, args) || args.fund_dev_accounts || args.ethereum.asks_to_be_free() {
        return Ok(());
    }
    let Some(kind) = chain_file(config) else { return Ok(()) };
    let bytes = std::fs::read(kind.path(&config.files, &config.settings)).map_err(ExitError::other)?;
    mark(&config.files.checked_genesis(), &Hash::of(&bytes).to_string())
}

/// Returns `flags` with the chain's values for the settings that `config` leaves unset.
pub(super) fn add(mut flags: Flags, config: &Config, args: &InitArgs) -> Flags {
    let settings = &config.settings;
    let batching = batching::unset(settings);
    if !has_chain(config, args) {
        if !settings.setting(table::RAFT_ROSTER).is_set() {
            flags.0.insert(table::RAFT_ROSTER.name, "admission auto".to_owned());
        }
        if let Some(tip) = min_tip(config, args) {
            note(&format!("eth.min_tip is {tip} wei, so that users pay for DA without a minimum base fee"));
            flags.0.insert(table::ETH_MIN_TIP.name, tip.to_string());
        }
        flags.0.extend(batching.into_iter().map(|(key, value)| (key, value.to_owned())));
        return flags;
    }
    let has_pool = Role::of(config).has_engine()
        && matches!(settings.value(table::ENGINE_KIND).as_str(), "evm" | "engine-api");
    let pool = POOL.into_iter().filter(|key| has_pool && !settings.get(key).is_set());
    let mut unknown: Vec<_> = pool.collect();
    let other = chain_settings(args);
    for (key, value) in batching {
        // A restored sequencer derives from these values how long the old one can run without posting. Too short a
        // time would let both produce.
        if other.is_none() && config.node.catch_up.is_some() {
            note(&format!("{key} is {value}, as on a new chain: set it if the lost node had another value"));
            flags.0.insert(key, value.to_owned());
        } else {
            unknown.push(key);
        }
    }
    for key in unknown {
        let Some((path, chain)) = &other else {
            note(&format!(
                "warning: {key} must have the chain's value, but there is no readable evnode.yaml beside the genesis or \
                 the key: it stays {}. Compare with `baton config show` on a member",
                settings.get(key).value
            ));
            continue;
        };
        let setting = chain.get(key);
        note(&format!("{key} is {}, as in {}", setting.value, path.display()));
        if setting.is_set() {
            flags.0.insert(key, setting.value.to_string());
        }
    }
    flags
}
