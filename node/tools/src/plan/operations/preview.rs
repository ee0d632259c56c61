//! Runs each host's installation up to its first write, and prints the changes that it would make.

use std::collections::BTreeMap;
use std::path::Path;

use super::reach::{execute, is_unreachable, judge};
use super::{Operation, Run};
use crate::config::file::File;
use crate::config::{Env, Flags, Settings, config_file, table};
use crate::exit::{ExitCode, ExitError};
use crate::logging::{note, print};
use crate::plan::file::Role;

/// The mark of a change or a step that no later run reverses.
pub(super) const PERMANENT: &str = " (cannot be undone)";

impl Run<'_> {
    /// Fails before any host is changed if one of them refuses the plan. Returns the hosts that were not compared.
    pub(super) fn preview(&self) -> Result<Vec<String>, ExitError> {
        let is_dry = self.operation.common().dry_run;
        // A host that is down must not delay a revocation.
        let is_urgent = matches!(self.operation, Operation::Rotate(_)) && !is_dry;
        let mut changes: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        let mut uncompared = vec![];
        for host in self.nodes.iter().map(|node| node.host.name.as_str()) {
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
            for change in
                describe(&report, &Settings::gather(Some(&file), &Flags::default(), &Env::default())?)
            {
                changes.entry(change).or_default().push(host);
            }
        }
        let mut groups: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (change, hosts) in changes {
            groups.entry(hosts.join(", ")).or_default().push(change);
        }
        for (hosts, lines) in &groups {
            print(&format!("changes on {hosts}:\n  {}\n", lines.join("\n  ")))?;
        }
        if groups.is_empty() && uncompared.len() < self.nodes.len() {
            let hosts = if uncompared.is_empty() { "the hosts" } else { "the other hosts" };
            print(&format!("{hosts} have the plan's files and this program\n"))?;
        }
        Ok(uncompared)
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

/// Lists the changes in the output of `install.sh --check`.
fn describe(report: &str, planned: &Settings) -> Vec<String> {
    let tagged = |tag: &'static str| report.lines().filter_map(move |line| line.strip_prefix(tag));
    let mut changes: Vec<_> = tagged("change ").map(str::to_owned).collect();
    let text = tagged("setting ").collect::<Vec<_>>().join("\n");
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

fn differences(installed: &Settings, planned: &Settings) -> Vec<String> {
    // The settings that form the cluster have had no effect since the launch.
    let is_founder = !installed.value(table::RAFT_PEERS).is_empty();
    let is_spent = |name: &str| is_founder && [table::RAFT_PEERS.name, table::RAFT_JOIN.name].contains(&name);
    let pairs = installed.iter().zip(planned.iter());
    pairs
        .filter(|(old, new)| old.value != new.value && !is_spent(old.key.name))
        .map(|(old, new)| {
            let mark = if deletes_data(old.key.name, installed, planned) { PERMANENT } else { "" };
            format!("~ {}: {:?} -> {:?}{mark}", old.key.name, old.shown(), new.shown())
        })
        .collect()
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
