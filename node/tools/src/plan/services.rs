//! Derives the configuration of HAProxy and Prometheus.

use std::fmt::Write;

use super::file::{Plan, Role};
use super::hosts::GENERATED;
use super::nodes::{ETH_PORT, Node};
use crate::config::table;

const HAPROXY: &str = include_str!("../../../../contrib/haproxy.cfg");
const ALERTS: &str = include_str!("../../../../docs/alerts.yml");

/// Returns the name and the text of each file.
pub(super) fn files(plan: &Plan, nodes: &[Node<'_>]) -> [(&'static str, String); 3] {
    [
        ("haproxy.cfg", haproxy(plan, nodes)),
        ("prometheus.yml", prometheus(nodes)),
        ("alerts.yml", ALERTS.to_owned()),
    ]
}

/// Returns `contrib/haproxy.cfg` with the plan's addresses in place of its variables.
fn haproxy(plan: &Plan, nodes: &[Node<'_>]) -> String {
    let listen = plan.balancer.listen.clone().unwrap_or_else(|| format!(":{ETH_PORT}"));
    let members = nodes.iter().filter(|node| node.host.role == Role::Member);
    let servers: String = members.filter_map(|member| server(plan, member)).collect();
    let mut text = GENERATED.to_owned();
    for line in HAPROXY.lines().filter(|line| !line.trim_start().starts_with('#')) {
        if line.trim_start().starts_with("server member1 ") {
            text.push_str(&servers);
        } else if !line.contains("presetenv") && !line.contains("BATON_MEMBER") && line != ".endif" {
            let _ = writeln!(text, "{}", line.replace("$BATON_LISTEN", &listen));
        }
    }
    text
}

/// Returns a member's line in a backend, unless clients cannot reach it.
fn server(plan: &Plan, member: &Node<'_>) -> Option<String> {
    let key = if plan.is_ethereum() { table::ETH_ADDRESS } else { table::KV_LISTEN };
    let mut line = format!("    server {} {}", member.host.name, member.dial(key)?);
    if !plan.is_ethereum() {
        // An app's port has no health check.
        let _ = write!(line, " port {}", member.dial(table::RPC_ADDRESS)?.rsplit(':').next()?);
    }
    if member.host.ip().is_none() {
        // One name that does not resolve must not keep HAProxy from starting.
        line.push_str(" init-addr libc,none");
    }
    Some(line + "\n")
}

fn prometheus(nodes: &[Node<'_>]) -> String {
    let mut text = format!(
        "{GENERATED}global:\n  scrape_interval: 5s\n  evaluation_interval: 5s\nrule_files: [alerts.yml]\n\
         scrape_configs:\n  - job_name: baton\n    static_configs:\n"
    );
    for node in nodes {
        let key = match node.config.metrics {
            Some(_) => table::INSTRUMENTATION_PROMETHEUS_LISTEN_ADDR,
            None => table::RPC_ADDRESS,
        };
        if let Some(target) = node.dial(key) {
            let name = &node.host.name;
            let _ = writeln!(text, "      - {{ targets: [{target:?}], labels: {{ instance: {name:?} }} }}");
        }
    }
    text
}
