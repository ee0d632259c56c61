//! The key `monitor` of a plan, and the configuration of Prometheus and Alertmanager.

use std::fmt::Write;

use baton_runtime::config::table;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::file::{Plan, Role};
use super::hosts::GENERATED;
use super::nodes::Node;
use super::services::SshName;

/// The address of the Alertmanager that the scripts install beside Prometheus.
const OWN_ALERTMANAGER: &str = "127.0.0.1:9093";

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "keys and values, such as `hosts: [10.0.0.10]`")]
pub(super) struct Monitor {
    /// The names under which `ssh` reaches the Prometheus machines.
    #[serde(default)]
    pub(super) hosts: Vec<SshName>,
    /// A receiver in Alertmanager's format. With it, each of those machines runs an Alertmanager.
    pub(super) receiver: Option<Map<String, Value>>,
    /// The `host:port` of Alertmanagers outside the plan.
    #[serde(default)]
    pub(super) alertmanagers: Vec<String>,
}

impl Monitor {
    /// Returns Alertmanager's configuration, if the plan has a receiver.
    pub(super) fn alertmanager(&self) -> Option<String> {
        let mut receiver = self.receiver.clone()?;
        receiver.insert("name".to_owned(), json!("baton"));
        let route = json!({ "receiver": "baton", "group_by": ["alertname"], "group_wait": "10s" });
        // JSON is also YAML.
        Some(format!("{GENERATED}{:#}\n", json!({ "route": route, "receivers": [receiver] })))
    }

    /// Returns a warning if Prometheus would send its alerts nowhere.
    pub(super) fn warning(&self) -> Option<String> {
        let has_receiver = self.receiver.as_ref().is_some_and(|receiver| !receiver.is_empty());
        let is_silent = !self.hosts.is_empty() && !has_receiver && self.alertmanagers.is_empty();
        is_silent.then(|| "no alert reaches you: set monitor.receiver or monitor.alertmanagers".to_owned())
    }
}

pub(super) fn prometheus(plan: &Plan, nodes: &[Node<'_>]) -> String {
    let mut text = format!(
        "{GENERATED}global:\n  scrape_interval: 5s\n  evaluation_interval: 5s\nrule_files: [alerts.yml]\n"
    );
    let mut alertmanagers = plan.monitor.alertmanagers.clone();
    if plan.monitor.receiver.is_some() {
        alertmanagers.push(OWN_ALERTMANAGER.to_owned());
    }
    if !alertmanagers.is_empty() {
        let targets = json!(alertmanagers);
        let _ =
            writeln!(text, "alerting:\n  alertmanagers:\n    - static_configs: [{{ targets: {targets} }}]");
    }
    text += "scrape_configs:\n  - job_name: baton\n    static_configs:\n";
    for node in nodes {
        let key = match node.config.metrics {
            Some(_) => table::INSTRUMENTATION_PROMETHEUS_LISTEN_ADDR,
            None => table::RPC_ADDRESS,
        };
        if let Some(target) = node.dial(key) {
            let name = &node.host.name;
            let full = if node.host.role == Role::Full { ", node_type: full" } else { "" };
            let _ =
                writeln!(text, "      - {{ targets: [{target:?}], labels: {{ instance: {name:?}{full} }} }}");
        }
    }
    let ports: Vec<_> = plan.hosts.iter().filter_map(|host| Some(host.at(host.forced_port?))).collect();
    if !ports.is_empty() {
        let _ = writeln!(
            text,
            "  - job_name: baton-force\n    static_configs: [{{ targets: {} }}]",
            json!(ports)
        );
    }
    text
}
