//! Derives the configuration of HAProxy and `ssh`, and lists the files of all services.

use std::fmt::Write;
use std::net::SocketAddr;
use std::path::Path;

use baton_ports::signer::files::read_public;
use baton_runtime::config::table;
use serde::Deserialize;

use super::draft;
use super::file::{Host, Plan, Role, SshBy};
use super::hosts::GENERATED;
use super::monitor;
use super::nodes::{ETH_PORT, Node};

pub(super) const HAPROXY_FILE: &str = "haproxy.cfg";
/// The place of `balancer.certificate` on a balancer. `service.sh` has the same path.
const CERTIFICATE: &str = "/etc/haproxy/baton.pem";
const MAX_CERTIFICATE_BYTES: u64 = 1 << 20;
const HAPROXY: &str = include_str!("../../../../contrib/haproxy.cfg");
const RENEW: &str = include_str!("../../../../contrib/renew.sh");
const SERVICE: &str = include_str!("../../../../contrib/service.sh");
const ALERTS: &str = include_str!("../../../../docs/alerts.yml");

/// Keeps a client on one full node, because full nodes differ in height and share no filters. HAProxy's second pass
/// has the client's address only in this header.
const BALANCE_BY_CLIENT: &str = "    balance hdr(X-Forwarded-For)\n    hash-type consistent\n";

/// The name of a user or a machine, which `ssh` cannot take for an option.
#[derive(Debug, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct SshName(pub(super) String);

impl TryFrom<String> for SshName {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        let is_plain = name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.:@".contains(letter));
        if name.is_empty() || name.starts_with('-') || !is_plain {
            return Err(format!("{name:?} is not a name for ssh: use letters, digits, '-', '_' and '.'"));
        }
        Ok(Self(name))
    }
}

/// Returns the name and the text of each file.
pub(super) fn files(plan: &Plan, nodes: &[Node<'_>], out: &Path) -> Vec<(&'static str, String)> {
    let mut files = vec![
        (HAPROXY_FILE, haproxy(plan, nodes, out)),
        ("prometheus.yml", monitor::prometheus(plan, nodes)),
        ("alerts.yml", ALERTS.to_owned()),
        ("renew.sh", RENEW.to_owned()),
        ("service.sh", SERVICE.to_owned()),
        ("logins", logins(plan)),
    ];
    files.extend(plan.monitor.alertmanager().map(|text| ("alertmanager.yml", text)));
    files
}

/// Returns the lines `HOST USER [ADDRESS]` for `host.sh`. The host `*` stands for all others.
fn logins(plan: &Plan) -> String {
    let user = plan.ssh_user.as_ref().map_or("root", |user| &user.0);
    let mut text = GENERATED.to_owned();
    for host in &plan.hosts {
        let own = host.ssh_user.as_ref().map(|own| own.0.as_str());
        match plan.ssh_by {
            SshBy::Name => text.extend(own.map(|own| format!("{} {own}\n", host.name))),
            SshBy::Address => text += &format!("{} {} {}\n", host.name, own.unwrap_or(user), host.address),
        }
    }
    text.extend(plan.service_hosts().map(|name| format!("{name} {user}\n")));
    format!("{text}* {user}\n")
}

/// Returns `contrib/haproxy.cfg` with the plan's addresses in place of its variables.
fn haproxy(plan: &Plan, nodes: &[Node<'_>], out: &Path) -> String {
    let listen = plan.balancer.listen.clone().unwrap_or_else(|| default_listen(plan, out));
    let public = nodes.iter().filter(|node| node.host.role == plan.balancer.role);
    // HAProxy's resolver needs `/etc/resolv.conf`, which a network without names may lack.
    let has_names = public.clone().any(|node| node.host.ip().is_none());
    let is_needed = |line: &&str| has_names || !(line.contains("resolv") || line.contains(" hold "));
    let servers: String = public.filter_map(|node| server(plan, node)).collect();
    let mut text = GENERATED.to_owned();
    for line in HAPROXY.lines().filter(|line| !line.trim_start().starts_with('#')).filter(is_needed) {
        if line.trim_start().starts_with("server member1 ") {
            text.push_str(&servers);
        } else if line.trim() == "balance roundrobin" && plan.balancer.role == Role::Full {
            text.push_str(BALANCE_BY_CLIENT);
        } else if line.trim() == r#"bind "$BATON_LISTEN""# && plan.balancer.certificate.is_some() {
            let _ = writeln!(text, "    bind \"{listen}\" ssl crt {CERTIFICATE}");
        } else if !line.contains("presetenv") && !line.contains("BATON_MEMBER") && line != ".endif" {
            let _ = writeln!(text, "{}", line.replace("$BATON_LISTEN", &listen));
        }
    }
    text
}

/// Returns the ways in which users would notice which nodes serve the public URL.
pub(super) fn balancer_warnings(plan: &Plan, nodes: &[Node<'_>]) -> Vec<String> {
    let public: Vec<_> = nodes.iter().filter(|node| plan.is_public_full_node(node.host)).collect();
    let prunes = |node: &Node<'_>| node.config.settings.value(table::NODE_KEEP_BLOCKS) > 0;
    let members_prune = nodes.iter().any(|node| node.host.role == Role::Member && prunes(node));
    let mut warnings = vec![];
    if plan.is_ethereum() && plan.balancer.role == Role::Member && members_prune {
        let kept = nodes.iter().filter(|node| node.host.role == Role::Member && prunes(node));
        let blocks = kept.map(|node| node.config.settings.value(table::NODE_KEEP_BLOCKS)).min().unwrap_or(0);
        warnings.push(format!(
            "the members prune, so their users get error 4444 for transactions, receipts and logs that are over {blocks} \
             blocks old: to keep those, add two full nodes and `balancer.role: full`"
        ));
    }
    if let [only] = public[..] {
        let name = &only.host.name;
        warnings.push(format!("the public URL is down whenever {name} is: add a second full node"));
    }
    for node in public {
        let name = &node.host.name;
        if prunes(node) {
            warnings
                .push(format!("{name} serves the public URL, but its node.keep_blocks removes old blocks"));
        } else if members_prune && node.config.settings.archive_url().is_none() {
            warnings.push(format!("{name} cannot get pruned blocks from the members: set archive.url"));
        }
    }
    warnings
}

/// Returns a warning for each full node that joins a pruning chain by a snapshot, although it should keep all blocks.
pub(super) fn history_warnings(nodes: &[Node<'_>]) -> Vec<String> {
    let prunes = |node: &Node<'_>| node.config.settings.value(table::NODE_KEEP_BLOCKS) > 0;
    if !nodes.iter().any(|node| node.host.role == Role::Member && prunes(node)) {
        return vec![];
    }
    let skips_blocks = |node: &&Node<'_>| {
        let is_new = !node.config.files.root().exists();
        let takes_snapshot = node.config.settings.value(table::SNAPSHOT_JOIN_BLOCKS) > 0;
        node.host.role == Role::Full && is_new && takes_snapshot && !prunes(node)
    };
    let warning = |node: &Node<'_>| {
        format!(
            "{} will start from a snapshot, and lack the blocks that the members have pruned: to execute all blocks of \
             the archive, set its snapshot.join_blocks to 0",
            node.host.name
        )
    };
    nodes.iter().filter(skips_blocks).map(warning).collect()
}

/// Returns HAProxy's address. It would not start with `[::]` on a kernel without IPv6, so the plan must show IPv6.
///
/// An installed balancer that listens only on IPv4 stays so, because its firewall may not filter IPv6.
fn default_listen(plan: &Plan, out: &Path) -> String {
    let hosts = plan.hosts.iter().filter_map(Host::ip);
    let has_ipv6 = hosts.chain(plan.balancer.addresses.iter().copied()).any(|address| address.is_ipv6());
    let ipv4 = format!(":{ETH_PORT}");
    let earlier = std::fs::read_to_string(out.join(HAPROXY_FILE)).unwrap_or_default();
    let keeps_ipv4 = !draft::is_draft(out) && earlier.contains(&format!("bind \"{ipv4}\""));
    if has_ipv6 && !keeps_ipv4 { format!("[::]{ipv4}") } else { ipv4 }
}

/// Returns the URL of the first balancer, if the plan has one.
pub(super) fn public_url(plan: &Plan) -> Option<String> {
    let listen = plan.balancer.listen.as_deref();
    let port = listen.and_then(|listen| listen.rsplit(':').next()?.parse().ok()).unwrap_or(ETH_PORT);
    let scheme = if plan.balancer.certificate.is_some() { "https" } else { "http" };
    Some(format!("{scheme}://{}", SocketAddr::new(*plan.balancer.addresses.first()?, port)))
}

/// Refuses a `balancer.certificate` that HAProxy could not use.
pub(super) fn check_certificate(path: &Path) -> Result<(), String> {
    let bytes =
        read_public(path, MAX_CERTIFICATE_BYTES).map_err(|error| format!("is unreadable: {error}"))?;
    let text = String::from_utf8_lossy(&bytes);
    if text.contains("BEGIN CERTIFICATE-----") && text.contains("PRIVATE KEY-----") {
        Ok(())
    } else {
        Err("must have the certificates and their private key: join both in a new file".to_owned())
    }
}

/// Returns a node's line in a backend, unless clients cannot reach it.
fn server(plan: &Plan, node: &Node<'_>) -> Option<String> {
    let key = if plan.is_ethereum() { table::ETH_ADDRESS } else { table::KV_LISTEN };
    let mut line = format!("    server {} {}", node.host.name, node.dial(key)?);
    if !plan.is_ethereum() {
        // An app's port has no health check.
        let _ = write!(line, " port {}", node.dial(table::RPC_ADDRESS)?.rsplit(':').next()?);
    }
    Some(line + "\n")
}
