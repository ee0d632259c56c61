//! Runs each host's installation up to its first write, and prints the changes that it would make.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use baton_base::exit::{ExitCode, ExitError};
use baton_base::logging::{note, print};
use baton_runtime::config::file::File;
use baton_runtime::config::{Env, Flags, Settings, config_file, table};

use super::reach::{execute, is_unreachable, judge};
use super::{Operation, Run};
use crate::plan::file::{Host, Role};
use crate::plan::listen::multiaddr;

/// The mark of a change or a step that no later run reverses.
pub(super) const PERMANENT: &str = " (cannot be undone)";

/// The change that `install.sh --check` reports for a host without a home.
const NEW_HOME: &str = "+ a new home";

/// The line by which `host.sh` reports that a node runs, and that no file has changed since its start.
const SETTLED: &str = "settled";

/// The settings that list other hosts.
const PEER_LISTS: [&str; 3] = [table::P2P_PEERS.name, table::RAFT_JOIN.name, table::ETH_FORWARD.name];

/// The result of comparing the hosts with the plan.
#[derive(Default)]
pub(super) struct Comparison {
    /// The hosts that were not compared.
    pub(super) uncompared: Vec<String>,
    /// The hosts that have the plan's files, apart from the addresses of further full nodes.
    pub(super) current: BTreeSet<String>,
    /// The hosts on which a restart would change nothing.
    pub(super) settled: BTreeSet<String>,
    pub(super) has_new_full_node: bool,
}

impl Run<'_> {
    /// Fails before any host is changed if one of them refuses the plan.
    pub(super) fn preview(&self) -> Result<Comparison, ExitError> {
        let is_dry = self.operation.common().dry_run;
        // A host that is down must not delay a revocation.
        let is_urgent = matches!(self.operation, Operation::Rotate(_)) && !is_dry;
        let mut changes: Vec<(String, Vec<&str>)> = vec![];
        let mut settled = BTreeSet::new();
        let mut uncompared = vec![];
        let (mut current, mut has_new_full_node) = (BTreeSet::new(), false);
        let full_nodes: Vec<_> = self.plan.hosts.iter().filter(|host| host.role == Role::Full).collect();
        let entries = FullNodeEntries::of(&full_nodes);
        for node in &self.nodes {
            let host = node.host.name.as_str();
            let output = execute(&mut self.command(host, &["preview"]))?;
            let report = match judge(host, &output) {
                Err(error)
                    if (is_urgent && error.code != ExitCode::Config)
                        || (is_dry && is_unreachable(&output)) =>
                {
                    note(&format!("warning: {error}"));
                    uncompared.push(host.to_owned());
                    continue;
                }
                report => report?,
            };
            let stderr = String::from_utf8_lossy(&output.stderr);
            for warning in stderr.lines().filter_map(|line| line.strip_prefix("warning: ")) {
                note(&format!("warning: {host}: {warning}"));
            }
            let file = config_file(&self.files.join("hosts").join(host).join("home"));
            let planned = Settings::gather(Some(&file), &Flags::default(), &Env::default())?;
            if is_current(&report, &planned, &entries) {
                current.insert(host.to_owned());
            }
            let has_settled = report.lines().any(|line| line == SETTLED);
            if has_settled && is_current(&report, &planned, &FullNodeEntries::of(&[])) {
                settled.insert(host.to_owned());
            }
            has_new_full_node |=
                node.host.role == Role::Full && tagged(&report, "change ").any(|change| change == NEW_HOME);
            for change in describe(&report, &planned) {
                match changes.iter_mut().find(|(known, _)| *known == change) {
                    Some((_, hosts)) => hosts.push(host),
                    None => changes.push((change, vec![host])),
                }
            }
        }
        let mut groups: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (change, mut hosts) in changes {
            // A file may get the same line several times.
            hosts.dedup();
            groups.entry(hosts.join(", ")).or_default().push(change);
        }
        for (hosts, lines) in &groups {
            print(&format!("changes on {hosts}:\n  {}\n", lines.join("\n  ")))?;
        }
        if groups.is_empty() && uncompared.len() < self.nodes.len() {
            let hosts = if uncompared.is_empty() { "the hosts" } else { "the other hosts" };
            print(&format!("{hosts} have the plan's files and this program\n"))?;
        }
        Ok(Comparison { uncompared, current, settled, has_new_full_node })
    }

    /// Fails if a full node refuses this copy of the plan, as it would at the end of a restore. A refusal of the `member`
    /// is a warning, because its disk is lost by then.
    pub(super) fn check_survivors(&self, member: &str) -> Result<(), ExitError> {
        let hosts = self.nodes.iter().map(|node| node.host);
        for host in hosts.filter(|host| host.role == Role::Full || host.name == member) {
            match self.on(&host.name, &["preview"]) {
                Err(error) if host.role == Role::Full && error.code == ExitCode::Config => return Err(error),
                Err(error) => note(&format!("  warning: {error}")),
                Ok(_) => {}
            }
        }
        Ok(())
    }
}

/// The entries by which other hosts' settings name the full nodes.
///
/// A running node does without them: a full node dials its peers itself, and is served like any other client.
struct FullNodeEntries {
    /// The beginnings of the entries in `p2p.peers`.
    peers: Vec<String>,
    /// The entries in `eth.exempt_clients`.
    clients: Vec<String>,
}

impl FullNodeEntries {
    fn of(full_nodes: &[&Host]) -> Self {
        Self {
            peers: full_nodes.iter().map(|host| format!("{}/tcp/", multiaddr(host))).collect(),
            clients: full_nodes.iter().map(|host| host.address.clone()).collect(),
        }
    }

    /// Returns whether the planned value of a setting is the installed one with more of these entries.
    fn explain(&self, name: &str, installed: &Settings, planned: &Settings) -> bool {
        if name == table::P2P_PEERS.name {
            let is_full_node =
                |entry: &String| self.peers.iter().any(|peer| entry.starts_with(peer.as_str()));
            adds_only(&installed.value(table::P2P_PEERS), &planned.value(table::P2P_PEERS), is_full_node)
        } else if name == table::ETH_EXEMPT_CLIENTS.name {
            let (old, new) =
                (installed.value(table::ETH_EXEMPT_CLIENTS), planned.value(table::ETH_EXEMPT_CLIENTS));
            adds_only(&old, &new, |entry| self.clients.contains(entry))
        } else {
            false
        }
    }
}

fn adds_only(old: &[String], new: &[String], may_add: impl Fn(&String) -> bool) -> bool {
    old.iter().all(|entry| new.contains(entry))
        && new.iter().all(|entry| old.contains(entry) || may_add(entry))
}

/// Returns whether the output of `install.sh --check` shows no change but further full nodes.
fn is_current(report: &str, planned: &Settings, entries: &FullNodeEntries) -> bool {
    let text = tagged(report, "setting ").collect::<Vec<_>>().join("\n");
    if text.is_empty() || tagged(report, "change ").next().is_some() {
        return false;
    }
    let Ok(installed) = parse(&text) else { return false };
    changed_settings(&installed, planned).into_iter().all(|name| entries.explain(name, &installed, planned))
}

/// Returns the rest of each line that begins with a tag.
fn tagged<'a>(report: &'a str, tag: &'a str) -> impl Iterator<Item = &'a str> {
    report.lines().filter_map(move |line| line.strip_prefix(tag))
}

/// Lists the changes in the output of `install.sh --check`.
fn describe(report: &str, planned: &Settings) -> Vec<String> {
    let mut changes: Vec<String> = vec![];
    for line in report.lines() {
        match (line.split_once(' '), changes.last_mut()) {
            // A running node takes a `live` change without a restart.
            (Some(("change" | "live", change)), _) => changes.push(change.to_owned()),
            (Some(("detail", detail)), Some(change)) => change.extend(["\n    ", detail]),
            _ => {}
        }
    }
    let text = tagged(report, "setting ").collect::<Vec<_>>().join("\n");
    if text.is_empty() {
        return changes;
    }
    match parse(&text) {
        Ok(installed) => changes.extend(differences(&installed, planned)),
        Err(error) => changes.push(format!("~ all settings, because the host's are unreadable: {error}")),
    }
    changes
}

fn parse(text: &str) -> Result<Settings, ExitError> {
    let yaml = serde_yaml_ng::from_str(text).map_err(ExitError::config)?;
    let mut settings = Settings::defaults();
    settings.add_part(&File { path: Path::new("evnode.yaml"), text, prefix: "" }, &yaml)?;
    Ok(settings)
}

/// Returns the names of the settings whose values differ.
fn changed_settings(installed: &Settings, planned: &Settings) -> Vec<&'static str> {
    // The settings that form the cluster have had no effect since the launch.
    let is_founder = !installed.value(table::RAFT_PEERS).is_empty();
    let is_spent = |name: &str| is_founder && [table::RAFT_PEERS.name, table::RAFT_JOIN.name].contains(&name);
    let pairs = installed.iter().zip(planned.iter());
    pairs
        .filter(|(old, new)| old.value != new.value && !is_spent(old.key.name))
        .map(|(old, _)| old.key.name)
        .collect()
}

fn differences(installed: &Settings, planned: &Settings) -> Vec<String> {
    let line = |name: &str| {
        if PEER_LISTS.contains(&name) {
            return format!(
                "~ {name}: {}",
                list_difference(&installed.get(name).shown(), &planned.get(name).shown())
            );
        }
        let mark = if deletes_data(name, installed, planned) { PERMANENT } else { "" };
        format!("~ {name}: {:?} -> {:?}{mark}", installed.get(name).shown(), planned.get(name).shown())
    };
    changed_settings(installed, planned).into_iter().map(line).collect()
}

/// Returns the entries that a list loses and gains, with the ends of their peer ids.
fn list_difference(old: &str, new: &str) -> String {
    let mut changes = vec![];
    for (sign, list, other) in [('-', old, new), ('+', new, old)] {
        for entry in list.split_terminator(',').filter(|entry| other.split(',').all(|kept| kept != *entry)) {
            changes.push(match entry.split_once("/p2p/") {
                Some((address, id)) => {
                    format!("{sign} {address}/p2p/…{}", id.get(id.len().saturating_sub(6)..).unwrap_or(id))
                }
                None => format!("{sign} {entry}"),
            });
        }
    }
    if changes.is_empty() { "the order or a credential".to_owned() } else { changes.join(", ") }
}

/// Returns whether the change of a setting shortens a retention. Zero keeps everything.
fn deletes_data(name: &str, installed: &Settings, planned: &Settings) -> bool {
    let retentions = [
        table::NODE_KEEP_BLOCKS,
        table::ETH_KEEP_STATES,
        table::SNAPSHOT_KEEP,
        table::ARCHIVE_KEEP_BLOCKS,
        table::ARCHIVE_KEEP_SNAPSHOTS,
        table::AUDIT_KEEP,
    ];
    match retentions.into_iter().find(|key| key.name == name) {
        Some(key) => planned.value(key) > 0 && !(1..=planned.value(key)).contains(&installed.value(key)),
        None if name == table::NODE_PRUNE_HEADERS.name => planned.value(table::NODE_PRUNE_HEADERS),
        None => name == table::NODE_ARCHIVE.name && installed.value(table::NODE_ARCHIVE),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_further_full_nodes_leave_a_host_current() {
        let peer = |number: u8| format!("/ip4/10.0.0.{number}/tcp/7676/p2p/PEER_ID");
        let settings = |peers: &[u8], clients: &str| {
            let peers: Vec<_> = peers.iter().copied().map(peer).collect();
            format!("p2p.peers: [{}]\neth.exempt_clients: [{clients}]", peers.join(", "))
        };
        let entries = FullNodeEntries {
            peers: vec!["/ip4/10.0.0.9/tcp/".to_owned()],
            clients: vec!["10.0.0.9".to_owned()],
        };
        let report: String =
            settings(&[2], "10.0.0.8").lines().flat_map(|line| ["setting ", line, "\n"]).collect();
        let grown = settings(&[2, 9], "10.0.0.8, 10.0.0.9");
        for (more, planned, expected) in [
            ("", settings(&[2], "10.0.0.8"), true),
            ("", grown.clone(), true),
            ("", settings(&[2, 3, 9], "10.0.0.8"), false),
            ("", settings(&[2, 90], "10.0.0.8"), false),
            ("", settings(&[9], "10.0.0.8"), false),
            ("", settings(&[2], "10.0.0.9"), false),
            ("", format!("{grown}\nlog.level: debug"), false),
            ("change ~ program\n", grown.clone(), false),
        ] {
            let found = is_current(&format!("{report}{more}"), &parse(&planned).unwrap(), &entries);
            assert_eq!(found, expected, "{more}{planned}");
        }
        assert!(!is_current("", &Settings::defaults(), &entries));
    }

    #[test]
    fn the_installer_reports_a_new_home_in_these_words() {
        assert!(include_str!("../../../../../contrib/install.sh").contains(&format!("'change {NEW_HOME}'")));
    }
}
