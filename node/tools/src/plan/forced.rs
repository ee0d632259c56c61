//! A full node's port for forced transactions: its unit and its Celestia account.
//!
//! The accounts are in `chain/forced/`, under a passphrase of their own, because that of the chain opens the sequencer key.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use baton_actors::signing::signer::key_file::Kdf;
use baton_base::exit::ExitError;
use baton_ports::signer::files;
use baton_runtime::config::table;
use baton_runtime::da_account;
use baton_runtime::keys::{self, layout};

use super::file::Plan;
use super::hosts::{self, GENERATED};
use super::nodes::Node;
use super::secrets::{self, PASSPHRASE};
use super::{Change, update};

pub(super) const DIRECTORY: &str = "forced";

/// The port's files in a host's directory. `install.sh` has the same names.
const UNIT: &str = "baton-force.service";
const VARIABLES: &str = "baton-force.env";
const OWN_PASSPHRASE: &str = "baton-force.passphrase";

fn account(chain: &Path, node: &Node<'_>) -> PathBuf {
    chain.join(DIRECTORY).join(format!("{}.json", node.host.name))
}

/// Returns whether a host's port signs its own Celestia transactions, as the members do.
fn signs(plan: &Plan, node: &Node<'_>) -> bool {
    node.host.forced_port.is_some() && plan.settings.value(table::DA_TX_SIGNER_ENABLED)
}

/// Writes the port's files into a host's directory, and removes those that it no longer needs.
pub(super) fn write(plan: &Plan, chain: &Path, node: &Node<'_>, kdf: Kdf) -> Result<Change, ExitError> {
    let mut wanted = vec![];
    if let Some(port) = node.host.forced_port {
        wanted.push((node.directory.join(UNIT), unit(node, port.get(), signs(plan, node)).into_bytes()));
    }
    if signs(plan, node) {
        let (passphrase, account) = (chain.join(DIRECTORY).join(PASSPHRASE), account(chain, node));
        if !passphrase.exists() && !account.exists() {
            secrets::create_passphrase(&passphrase)?;
        }
        if !account.exists() {
            da_account::create(&account, &keys::read_passphrase(&passphrase)?, kdf)?;
        }
        let read = |path: &Path| files::read_private(path, layout::MAX_BYTES).map_err(ExitError::config);
        let in_home = da_account::file(node.config.files.root(), &node.config.settings);
        wanted.push((in_home, read(&account)?.to_vec()));
        wanted.push((node.directory.join(OWN_PASSPHRASE), read(&passphrase)?.to_vec()));
        wanted.push((node.directory.join(VARIABLES), variables(plan).into_bytes()));
    }
    let mut change = Change::Unchanged;
    for path in [UNIT, VARIABLES, OWN_PASSPHRASE].map(|name| node.directory.join(name)) {
        if path.exists() && wanted.iter().all(|(kept, _)| *kept != path) {
            layout::remove(&path)?;
            change = Change::Changed;
        }
    }
    for (path, bytes) in wanted {
        change = change.max(update(&path, &bytes)?.min(Change::Changed));
    }
    Ok(change)
}

/// Returns the address of each port's account.
pub(super) fn funding(plan: &Plan, chain: &Path, nodes: &[Node<'_>]) -> Result<Vec<String>, ExitError> {
    let mut lines = vec![];
    for node in nodes.iter().filter(|node| signs(plan, node)) {
        let address = da_account::address(&account(chain, node))?;
        lines.push(format!(
            "{} forces transactions from {address}: fund it like a member's account",
            node.host.name
        ));
    }
    Ok(lines)
}

/// Returns the plan's `da.tx_signer` as a file for systemd. The full node itself must not have these settings.
fn variables(plan: &Plan) -> String {
    let mut text = GENERATED.to_owned();
    for setting in
        plan.settings.iter().filter(|one| one.is_set() && one.key.name.starts_with("da.tx_signer."))
    {
        let value = setting.value.to_string().replace('\\', r"\\").replace('"', "\\\"");
        let _ = writeln!(text, "{}=\"{value}\"", setting.key.env());
    }
    text
}

fn unit(node: &Node<'_>, port: u16, signs: bool) -> String {
    // A name may resolve to an address that the machine does not have.
    let listen = if node.host.ip().is_some() { node.host.at(port) } else { format!("0.0.0.0:{port}") };
    let mut command = format!("baton force --home /var/lib/baton --listen {listen}");
    if let Some(budget) = node.host.forced_budget {
        let _ = write!(command, " --budget {budget}");
    }
    let mut account = String::new();
    if signs {
        command += " --da.tx_signer.passphrase_file %d/passphrase";
        account =
            format!("EnvironmentFile=/etc/{VARIABLES}\nLoadCredential=passphrase:/etc/{OWN_PASSPHRASE}\n");
    }
    format!(
        "{GENERATED}[Unit]\nDescription=Baton's port for forced transactions\nAfter=baton.service\nPartOf=baton.service\n\
         StartLimitIntervalSec=0\n\n[Service]\nType=exec\nUser=baton\nGroup=baton\nEnvironmentFile=-/etc/baton.env\n\
         {account}ExecStart={command}\nRestart=on-failure\nRestartSec=2\nRestartPreventExitStatus=64 78\n\n{}\
         [Install]\nWantedBy=baton.service\n",
        hosts::sandbox()
    )
}
