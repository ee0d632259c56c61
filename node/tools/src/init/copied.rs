//! Finds the engine and the signer of a chain whose genesis or key is copied from another home.

use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_base::logging::note;
use baton_runtime::config::{Env, Flags, Settings, signer, table};
use baton_runtime::init::args::InitArgs;
use baton_runtime::keys::layout;
use baton_runtime::profile::keys::{Binding, KEYS};

/// Adds the engine settings and `signer.data_key_from`, unless they are given, from the files beside the genesis.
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
        let data_key = given.value(table::NODE_AGGREGATOR).then_some(table::SIGNER_DATA_KEY_FROM.name);
        let engine = KEYS.iter().filter(|key| key.binding == Binding::Fixed && !key.name.starts_with("da."));
        for setting in engine.map(|key| key.name).chain(data_key).filter(differs).map(|name| chain.get(name))
        {
            note(&format!("{} is {}, as in {}", setting.key.name, setting.value, path.display()));
            flags.0.insert(setting.key.name, setting.value.to_string());
        }
    }
    let kind = table::ENGINE_KIND;
    if let Some(engine) = chain_engine(args).filter(|_| !given.setting(kind).is_set()) {
        flags.0.insert(kind.name, engine);
    }
    // The other home may have no configuration file, or get its engine from a flag at every start.
    let ethereum = genesis.with_file_name("eth-genesis.json");
    if ethereum.exists() && !given.setting(kind).is_set() && !flags.0.contains_key(kind.name) {
        note(&format!("{kind} is evm, because {} exists", ethereum.display()));
        flags.0.insert(kind.name, "evm".to_owned());
    }
    Ok(())
}

/// Returns the engine that the other home has on record, or else names.
pub(super) fn chain_engine(args: &InitArgs) -> Option<String> {
    let (path, chain) = chain_settings(args)?;
    if let Some((engine, _)) = chain.recorded_engine(&path) {
        return Some(engine);
    }
    chain.setting(table::ENGINE_KIND).is_set().then(|| chain.value(table::ENGINE_KIND))
}

/// Adds the signer settings that are not given, from the files beside the key of `--signer-from`.
pub(super) fn add_signer(flags: &mut Flags, env: &Env, args: &InitArgs) -> Result<(), ExitError> {
    let names = [layout::SETTINGS_FILE, "evnode.yaml", "config/evnode.yaml"];
    let Some((_, other)) =
        args.signer_from.iter().flat_map(|from| names.map(|name| from.join(name))).find_map(read)
    else {
        return Ok(());
    };
    let (given, kind) = (Settings::gather(None, flags, env)?, table::SIGNER_SIGNER_TYPE);
    let is_same = !given.setting(kind).is_set() || given.value(kind) == other.value(kind);
    let rotated = table::SIGNER_ROTATED_ADDRESS;
    let copied = signer::location(&other).filter(|_| is_same);
    let copied = copied.chain(other.non_empty(rotated).map(|_| other.setting(rotated)));
    let unset = copied.filter(|one| !given.get(one.key.name).is_set());
    flags.0.extend(unset.map(|one| (one.key.name, one.value.to_string())));
    Ok(())
}

/// Reads the configuration file of the home from which the genesis or the key is copied.
pub(super) fn chain_settings(args: &InitArgs) -> Option<(PathBuf, Settings)> {
    let beside_genesis = args.genesis.iter().map(|genesis| genesis.with_file_name("evnode.yaml"));
    let beside_key =
        args.signer_from.iter().flat_map(|from| [from.join("evnode.yaml"), from.join("config/evnode.yaml")]);
    beside_genesis.chain(beside_key).find_map(read)
}

fn read(path: PathBuf) -> Option<(PathBuf, Settings)> {
    let settings = Settings::gather(Some(&path), &Flags::default(), &Env::default()).ok()?;
    Some((path, settings))
}
