//! Finds the engine of a chain whose genesis is copied from another home.

use std::path::{Path, PathBuf};

use crate::config::{Env, Flags, Settings, table};
use crate::exit::ExitError;
use crate::init::args::InitArgs;
use crate::logging::note;

/// The settings that select and configure the engine, and are fixed for a chain.
const ENGINE_KEYS: [&str; 5] = [
    table::ENGINE_KIND.name,
    table::ENGINE_KV_ROOTS.name,
    table::EVM_GENESIS_HASH.name,
    table::EVM_FEE_RECIPIENT.name,
    table::EVM_DIALECT.name,
];

/// Adds the engine settings that are not given, from the files beside the genesis.
pub(super) fn add_engine(
    flags: &mut Flags,
    env: &Env,
    root: &Path,
    args: &InitArgs,
) -> Result<(), ExitError> {
    let given = Settings::gather(None, flags, env)?;
    let genesis = args.genesis.clone().unwrap_or_else(|| given.files(root).genesis());
    if !genesis.exists() || given.value(table::RAFT_WITNESS) || given.value(table::NODE_LIGHT) {
        return Ok(());
    }
    if let Some((path, chain)) = chain_settings(args) {
        let differs =
            |name: &&str| !given.get(name).is_set() && chain.get(name).value != given.get(name).value;
        for setting in ENGINE_KEYS.into_iter().filter(differs).map(|name| chain.get(name)) {
            note(&format!("{} is {}, as in {}", setting.key.name, setting.value, path.display()));
            flags.0.insert(setting.key.name, setting.value.to_string());
        }
    }
    // The other home may have no configuration file, or get its engine from a flag at every start.
    let ethereum = genesis.with_file_name("eth-genesis.json");
    let kind = table::ENGINE_KIND;
    if ethereum.exists() && !given.setting(kind).is_set() && !flags.0.contains_key(kind.name) {
        note(&format!("{kind} is evm, because {} exists", ethereum.display()));
        flags.0.insert(kind.name, "evm".to_owned());
    }
    Ok(())
}

/// Reads the configuration file of the home from which the genesis or the key is copied.
pub(super) fn chain_settings(args: &InitArgs) -> Option<(PathBuf, Settings)> {
    let beside_genesis = args.genesis.iter().map(|genesis| genesis.with_file_name("evnode.yaml"));
    let beside_key =
        args.signer_from.iter().flat_map(|from| [from.join("evnode.yaml"), from.join("config/evnode.yaml")]);
    beside_genesis.chain(beside_key).find_map(|path| {
        let settings = Settings::gather(Some(&path), &Flags::default(), &Env::default()).ok()?;
        Some((path, settings))
    })
}
