//! `baton init` without flags. As in ev-node, it prepares the home of a full node whose genesis is supplied later.

use std::path::Path;

use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_ports::signer::files::{self, Overwrite};
use baton_runtime::config::template::template;
use baton_runtime::config::{Config, Env, Flags, Settings, config_file, table};
use baton_runtime::init::args::InitArgs;
use baton_runtime::keys;

use super::{add_inferred_engine, chain_values, member, refuse_complete};
use crate::git::hide_from_git;

/// Returns whether no flag, variable or file indicates the node's role.
pub(super) fn applies(root: &Path, args: &InitArgs) -> Result<bool, ExitError> {
    let joins =
        args.member || args.genesis.is_some() || args.profile_hash.is_some() || args.signer_from.is_some();
    let begins = args.new_chain || args.chain_id.is_some() || args.eth_chain_id.is_some();
    let has_rules = args.fund_dev_accounts || !args.fund.is_empty() || args.ethereum.is_given();
    if joins || begins || has_rules || !args.node.flags.0.is_empty() || config_file(root).exists() {
        return Ok(false);
    }
    let settings = Settings::gather(None, &Flags::default(), &Env::of_process())?;
    let roles = [table::NODE_AGGREGATOR.name, table::NODE_LIGHT.name, table::NODE_CATCHUP_TIMEOUT.name];
    let has_role = settings.iter().any(|one| {
        one.is_set()
            && (roles.contains(&one.key.name) || matches!(one.key.section(), "signer" | "raft" | "control"))
    });
    Ok(!has_role && !keys::has_key(&settings.files(root)))
}

/// Writes the configuration and the peer key. The store needs the genesis, so `baton start` creates it.
pub(super) fn create(root: &Path, args: &InitArgs) -> Result<(), ExitError> {
    let (env, mut flags) = (Env::of_process(), Flags::default());
    flags.0.insert(table::NODE_AGGREGATOR.name, "false".to_owned());
    add_inferred_engine(&mut flags, &env, root)?;
    let (config, warnings) = Config::without_file(root, &flags, &env)?;
    refuse_complete(&config.files)?;
    crate::import::refuse_init(&config.files)?;
    warnings.iter().for_each(|warning| note(&format!("warning: {warning}")));
    let (config, _) = Config::without_file(root, &chain_values::add(flags, &config, args), &env)?;
    member::mark(
        &config.files.bare_mark(),
        "Created by `baton init` without flags: `baton start` creates the store.",
    )?;
    hide_from_git(&config.files)?;
    keys::node_key(&config.files)?;
    // The configuration comes last, so that an interrupted command can be repeated.
    let text = template(&config.settings);
    files::write_private(&config_file(root), text.as_bytes(), Overwrite::Refuse)
        .map_err(keys::KeysError::from)?;
    note(&format!(
        "assuming a full node, as ev-node does: copy the chain's genesis to {}, then run `baton start`. For a sequencer, \
         run `baton init --signer.passphrase_file FILE` in an empty home instead",
        config.files.genesis().display()
    ));
    print(&format!("{}\n", root.display()))
}
