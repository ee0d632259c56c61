//! The text at the end of an operation.

use std::collections::BTreeMap;
use std::fmt::Write;

use baton_base::exit::ExitError;
use baton_base::logging::note;
use baton_runtime::config::table;

use super::{Operation, Run};
use crate::plan::{accounts, chain, services};

/// The time for which a launch measures the network.
const MEASUREMENT: &str = "3s";

impl Run<'_> {
    /// Returns the timeouts that suit a new cluster, unless the plan has its own.
    fn timeouts(&self) -> String {
        if self.plan.settings.setting(table::RAFT_ELECTION_TIMEOUT_MAX).is_set() {
            return String::new();
        }
        let settings = match self.measure() {
            Ok(settings) => settings,
            Err(error) => {
                note(&format!("warning: the network was not measured ({error}): run `baton cluster timing`"));
                return String::new();
            }
        };
        let is_replaced = self.plan.settings.setting(table::RAFT_HEARTBEAT_TIMEOUT).is_set();
        let place = if is_replaced { ", in place of raft.heartbeat_timeout" } else { "" };
        let mut text = format!(
            "these times suit the measured network; put them into the plan{place}, and run upgrade.sh:\n"
        );
        for (name, value) in settings {
            let _ = writeln!(text, "  {name}: {value}");
        }
        text
    }

    fn measure(&self) -> Result<BTreeMap<String, String>, ExitError> {
        let words = ["cluster", "timing", "--json", "--duration", MEASUREMENT];
        let page: serde_json::Value =
            serde_json::from_str(&self.baton(&self.status()?.node, &words)?).map_err(ExitError::other)?;
        serde_json::from_value(page["proposal"]["settings"].clone()).map_err(ExitError::other)
    }

    /// Returns the reminder of the files that list the hosts, and that no script installs.
    fn left_to_install(&self) -> String {
        let files =
            [("haproxy.cfg", &self.plan.balancer.hosts), ("prometheus.yml", &self.plan.monitor.hosts)];
        let left: Vec<_> =
            files.iter().filter(|(_, hosts)| hosts.is_empty()).map(|(name, _)| *name).collect();
        if left.is_empty() { String::new() } else { format!("install {} again, ", left.join(" and ")) }
    }

    /// Returns the lines that show a new chain's URLs, and the command for its status.
    fn ways_in(&self) -> String {
        let url = |key| Some(format!("http://{}", self.members().next()?.dial(key)?));
        let operator = self.plan.operators.roles.keys().next();
        let status =
            operator.map(|name| format!(". {}/operators/{name}/env && baton status", self.out.display()));
        let lines = [
            ("wallets", url(table::ETH_ADDRESS).map(|own| services::public_url(self.plan).unwrap_or(own))),
            ("page", url(table::RPC_ADDRESS)),
            ("status", status),
        ];
        lines.into_iter().filter_map(|(name, text)| Some(format!("{name:<8} {}\n", text?))).collect()
    }

    pub(super) fn closing_words(&self) -> String {
        let (out, services) = (self.out.display(), self.left_to_install());
        let mut words = match self.operation {
            Operation::Launch(_) => {
                format!("{}{}the chain runs; update your copies of {out}", self.timeouts(), self.ways_in())
            }
            Operation::Upgrade { moves: true, .. } => {
                format!("the chain has moved, and posts its stored blocks again; update your copies of {out}")
            }
            Operation::Upgrade { moves: false, .. } => {
                format!("the hosts run this program with the plan's settings; update your copies of {out}")
            }
            Operation::Replace { .. } => {
                format!(
                    "the cluster has the plan's members; {services}erase removed disks, and update your copies of {out}"
                )
            }
            Operation::Rotate(_) => {
                format!("the hosts have the secrets of {}; replace your copies of {out}", self.journal.began)
            }
            Operation::Restore { .. } => {
                format!("the chain is restored; hand out {out}/operators, and replace your copies of {out}")
            }
            Operation::Drill { .. } => return "the plan and the archive restore the chain".to_owned(),
        };
        if self.journal.is_resumed && matches!(self.operation, Operation::Rotate(_)) {
            words += &format!(
                "\nwarning: this run only completed the rotation of {}; after a theft since then, run the command again",
                self.journal.began
            );
        }
        if !self.operation.stolen().is_empty() {
            words += &format!(
                "\nafter the theft of a host, {services}replace its credentials for DA and the archive"
            );
        }
        let mut gone = self.operation.stolen();
        if let Operation::Replace { old, .. } = self.operation {
            gone.extend(old.iter().cloned());
        }
        for step in accounts::withdrawals(&chain::root(&self.out), &gone) {
            words += &format!("\n{step}");
        }
        for name in &self.operation.common().skip {
            words += &format!("\n{name} was skipped: run replace.sh when it is back");
        }
        words
    }
}
