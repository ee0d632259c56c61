//! The Celestia accounts of a plan's members, in `chain/keys/HOST.json`, under the chain's passphrase.
//!
//! An account outlives its host, because it may hold funds or a fee grant. A host gets only its own.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use baton_actors::signing::signer::key_file::{Kdf, Passphrase};
use baton_base::exit::ExitError;
use baton_ports::signer::files;
use baton_runtime::backup::failed;
use baton_runtime::config::table;
use baton_runtime::config::tx_signer::poster_config;
use baton_runtime::da_account;
use baton_runtime::keys::{self, layout};
use baton_runtime::profile::provider;

use super::file::Role;
use super::nodes::Node;
use super::secrets::{self, PASSPHRASE};
use super::{Change, forced, names_in, update};

const DIRECTORY: &str = "keys";

/// Returns whether a host signs its own Celestia transactions.
pub(super) fn signs(node: &Node<'_>) -> bool {
    node.host.role == Role::Member && node.config.settings.value(table::DA_TX_SIGNER_ENABLED)
}

/// Returns the hosts that have an account, including former ones.
pub(super) fn owners(chain: &Path) -> Vec<String> {
    let names = names_in(&chain.join(DIRECTORY));
    names.iter().filter_map(|name| name.strip_suffix(".json")).map(str::to_owned).collect()
}

fn file(chain: &Path, host: &str) -> PathBuf {
    chain.join(DIRECTORY).join(format!("{host}.json"))
}

/// Checks that the passphrase opens every account and that no two hosts share one. Then creates the missing accounts.
pub(super) fn provide(chain: &Path, nodes: &[Node<'_>], kdf: Kdf) -> Result<(), ExitError> {
    let passphrase = keys::read_passphrase(&chain.join(PASSPHRASE))?;
    let mut addresses = BTreeSet::new();
    for path in owners(chain).iter().map(|host| file(chain, host)) {
        let address = da_account::decrypt(&path, &passphrase)?.address();
        if !addresses.insert(address.to_string()) {
            return Err(ExitError::config(format!(
                "{} has the account of another host, {address}: remove one of the two files",
                path.display()
            )));
        }
    }
    for node in nodes.iter().filter(|node| signs(node)) {
        let path = file(chain, &node.host.name);
        if !path.exists() {
            da_account::create(&path, &passphrase, kdf)?;
        }
    }
    Ok(())
}

/// Creates the passphrase that a chain with an external key lacks until its first account.
pub(super) fn provide_passphrase(chain: &Path) -> Result<(), ExitError> {
    let path = chain.join(PASSPHRASE);
    if path.exists() || !owners(chain).is_empty() { Ok(()) } else { secrets::create_passphrase(&path) }
}

/// Copies a host's account into its directory. It stays there while it is unused, and follows the passphrase.
pub(super) fn install(chain: &Path, node: &Node<'_>) -> Result<Change, ExitError> {
    let source = file(chain, &node.host.name);
    if node.host.role != Role::Member || !source.exists() {
        return Ok(Change::Unchanged);
    }
    let bytes = files::read_private(&source, layout::MAX_BYTES).map_err(ExitError::config)?;
    let target = da_account::file(node.config.files.root(), &node.config.settings);
    Ok(update(&target, &bytes)?.min(Change::Changed))
}

/// Encrypts every account with the new passphrase. It can be repeated after a crash.
pub(super) fn reencrypt(chain: &Path, old: &Passphrase, new: &Passphrase, kdf: Kdf) -> Result<(), ExitError> {
    let directory = chain.join(DIRECTORY);
    for path in owners(chain).iter().map(|host| file(chain, host)) {
        let key = da_account::decrypt(&path, old).or_else(|_| da_account::decrypt(&path, new))?;
        let next = path.with_extension("next");
        layout::remove(&next)?;
        da_account::import(&next, &key, new, kdf)?;
        std::fs::rename(&next, &path).map_err(failed("replace", &path))?;
        std::fs::File::open(&directory)
            .and_then(|opened| opened.sync_all())
            .map_err(failed("sync", &directory))?;
    }
    Ok(())
}

/// Returns each member's address, with the way to fund it.
pub(super) fn funding(chain: &Path, nodes: &[Node<'_>]) -> Result<Vec<String>, ExitError> {
    let mut lines = vec![];
    for node in nodes.iter().filter(|node| signs(node)) {
        let host = &node.host.name;
        let address = da_account::address(&file(chain, host))?;
        let granter = poster_config(&node.config.settings)?.and_then(|config| config.granter);
        let funds = granter.map_or_else(|| "TIA".to_owned(), |granter| format!("a fee grant from {granter}"));
        lines.push(format!("{host} posts from {address}, which needs {funds}"));
    }
    Ok(lines)
}

/// Returns the instruction for each account of these removed or stolen hosts.
pub(super) fn withdrawals<'a>(chain: &Path, hosts: impl IntoIterator<Item = &'a String>) -> Vec<String> {
    let hosts: BTreeSet<_> = hosts.into_iter().map(|host| host.to_lowercase()).collect();
    let of_members = owners(chain).into_iter().map(|host| (file(chain, &host), host));
    let ports = chain.join(forced::DIRECTORY);
    let of_ports = names_in(&ports)
        .into_iter()
        .filter_map(|name| Some((ports.join(&name), name.strip_suffix(".json")?.to_owned())));
    let instruction = |(path, host): (PathBuf, String)| {
        let address = da_account::address(&path)
            .map_or_else(|error| format!("({error})"), |address| address.to_string());
        format!(
            "revoke the fee grant of {host}'s Celestia account {address}, and withdraw its funds (docs/operate/stolen-key.md)"
        )
    };
    of_members
        .chain(of_ports)
        .filter(|(_, host)| hosts.contains(&host.to_lowercase()))
        .map(instruction)
        .collect()
}

/// Warns of a single provider before a launch, when `baton doctor` has no running member to compare with.
pub(super) fn provider_warning(nodes: &[Node<'_>]) -> Option<String> {
    let first = provider::name(&nodes.iter().find(|node| signs(node))?.config.settings)?;
    let mut members = nodes.iter().filter(|node| node.host.role == Role::Member);
    members.all(|node| provider::name(&node.config.settings).as_ref() == Some(&first)).then(|| {
        format!(
            "all members read DA from {first}, which could hide final blocks: give one another da.address"
        )
    })
}
