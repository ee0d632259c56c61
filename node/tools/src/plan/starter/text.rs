//! The commented text of a new plan.

use std::fmt::Write;
use std::path::Path;

use super::StarterArgs;
use super::choices::{Choices, Senders, Supply};

/// The column at which comments begin, unless their line is longer.
const COMMENT_COLUMN: usize = 30;
const SAFE_PACKAGE: &str = "safe-global-safe-contracts-1.4.1.tgz";
const FORCED_PORT: u16 = 8547;

struct Text(String);

impl Text {
    fn line(&mut self, line: &str, comment: &str) {
        let _ = if comment.is_empty() {
            writeln!(self.0, "{line}")
        } else {
            writeln!(self.0, "{line:<COMMENT_COLUMN$} # {comment}")
        };
    }

    /// Adds a line, or else shows it as a comment.
    fn optional(&mut self, is_on: bool, line: &str, comment: &str) {
        let key = line.trim_start();
        let indent = &line[..line.len() - key.len()];
        self.line(&format!("{indent}{}{key}", if is_on { "" } else { "# " }), comment);
    }
}

/// Returns a JSON string, which is also one of YAML.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn list<T: ToString>(items: &[T]) -> String {
    format!("[{}]", items.iter().map(|item| quoted(&item.to_string())).collect::<Vec<_>>().join(", "))
}

/// Returns a path of the command line as the plan must name it. A plan's paths are relative to its file.
fn path(args: &StarterArgs, given: &Path) -> String {
    let is_beside = args.output.parent().is_none_or(|parent| parent.as_os_str().is_empty());
    let absolute = std::path::absolute(given).ok().filter(|_| !is_beside);
    quoted(&absolute.as_deref().unwrap_or(given).to_string_lossy())
}

pub(super) fn plan(args: &StarterArgs, choices: &Choices, da: &str, eth_chain_id: u64) -> String {
    let mut text = Text(
        "# The plan of an Ethereum chain. Any setting of `baton config reference` may be added.\n".to_owned(),
    );
    chain(&mut text, args, choices, eth_chain_id);
    let namespace = format!("{}-{eth_chain_id}", args.chain.name);
    text.line("engine: evm", "");
    text.line("da:", "the data availability layer, which makes blocks final");
    text.line(&format!("  address: {}", quoted(da)), "");
    text.line(&format!("  namespace: {}", quoted(&namespace)), "");
    let forced = format!("  forced_inclusion_namespace: {}", quoted(&format!("{namespace}-forced")));
    text.optional(choices.has_forced_inclusion, &forced, "gives users a way around the sequencer");
    if args.da.is_some() {
        text.line("  block_time: 2.6s", "Celestia's");
        text.optional(false, "  auth_token: TOKEN", "the DA node's; the plan is then a secret");
    } else {
        text.line("  block_time: 1s", "of `baton da`; Celestia has 2.6s");
        text.line(
            "  batching_strategy: immediate",
            "delete this line for Celestia, where it multiplies the cost",
        );
    }
    text.line("node.block_time: 1s", "");
    text.line("raft.heartbeat_timeout: 2s", "safe on any network; the launch proposes faster times");
    services(&mut text, args);
    hosts(&mut text, args, choices);
    text.0
}

fn chain(text: &mut Text, args: &StarterArgs, choices: &Choices, eth_chain_id: u64) {
    let Choices { owners, threshold, supply, senders, .. } = choices;
    let admin = if choices.has_safe() { "safe".to_owned() } else { quoted(&owners[0]) };
    text.line("chain:", "permanent after the launch");
    text.line(&format!("  id: {}", quoted(&args.chain.name)), "");
    text.line(&format!("  eth_chain_id: {eth_chain_id}"), "for wallets; no other chain may have it");
    if choices.has_safe() {
        text.line(&format!("  safe_owners: {}", list(owners)), "");
        text.line(
            &format!("  safe_threshold: {threshold}"),
            "the owners that must sign; `safe` below is their Safe",
        );
        text.line(&format!("  preinstall: [{SAFE_PACKAGE}]"), "");
    }
    let mut fund: Vec<_> = owners.iter().map(|owner| format!("{owner}=1")).collect();
    let comment = match supply {
        Supply::Coins(coins) if choices.has_safe() => {
            fund.push(format!("safe={coins}"));
            "the owners' gas, and the supply"
        }
        Supply::Coins(coins) => {
            fund = vec![format!("{}={coins}", owners[0])];
            "the supply"
        }
        Supply::Bridge => "only gas, because these coins can withdraw a bridge's collateral",
    };
    text.line(&format!("  fund: {}", list(&fund)), comment);
    text.optional(*supply == Supply::Bridge, &format!("  mint_admin: {admin}"), "may let a bridge mint");
    text.line("  min_base_fee: 4.5gwei", "covers a transaction's DA cost if your coin is worth one TIA");
    text.optional(
        args.da.is_some(),
        "  gas_limit: 30000000",
        "half the default, to limit the growth of the disks",
    );
    text.line(&format!("  fee_recipient: {admin}"), "");
    text.line(&format!("  parameter_admin: {admin}"), "may change the fees and the gas limit");
    text.line(&format!("  proposer_admin: {admin}"), "may replace a stolen sequencer key");
    let (has_list, mode) =
        (*senders != Senders::Open, if *senders == Senders::Allow { "allow" } else { "deny" });
    text.optional(
        has_list,
        &format!("  sender_list: {mode}"),
        "`deny` bars the listed accounts, and `allow` all others",
    );
    text.optional(has_list, &format!("  sender_list_admin: {admin}"), "may edit that list");
    if *senders == Senders::Allow {
        text.line(&format!("  listed_senders: {}", list(owners)), "");
    }
    if let Some(file) = &args.chain.standard_contracts {
        text.line(&format!("  standard_contracts: {}", path(args, file)), "");
    }
}

fn services(text: &mut Text, args: &StarterArgs) {
    let archive =
        format!("archive.url: {}", quoted(args.archive.as_deref().unwrap_or("s3://my-bucket/my-chain")));
    text.optional(args.archive.is_some(), &archive, "restores the chain after the loss of every machine");
    if args.archive.as_deref().is_some_and(|url| url.starts_with("s3:")) {
        text.optional(false, "archive.region: eu-west-1", "");
        text.optional(false, "archive.access_key_id: ID", "unless the machines have a role");
        text.optional(false, "archive.secret_access_key: KEY", "the plan is then a secret");
    }
    if let Some(first) = args.balancer.first() {
        text.line("balancer:", "HAProxy, with the public URL on port 8545");
        text.line(&format!("  addresses: {}", list(&args.balancer)), "as the nodes see them");
        text.line(&format!("  hosts: {}", list(&args.balancer)), "for ssh");
        let file = args.certificate.as_deref().map_or_else(|| "site.pem".to_owned(), |file| path(args, file));
        text.optional(
            args.certificate.is_some(),
            &format!("  certificate: {file}"),
            "TLS: the certificates and their key",
        );
        text.line("monitor:", "Prometheus, on port 9090");
        text.line(&format!("  hosts: {}", list(&[first])), "");
        let url = quoted(args.alerts.as_deref().unwrap_or("https://pager.example/hook"));
        let receiver = format!("  receiver: {{ webhook_configs: [{{ url: {url} }}] }}");
        text.optional(args.alerts.is_some(), &receiver, "or any other receiver of Alertmanager");
    }
    text.line("operators:", "each gets a certificate for commands");
    for name in &args.operator {
        text.line(&format!("  {}: admin", quoted(name)), "");
    }
}

fn hosts(text: &mut Text, args: &StarterArgs, choices: &Choices) {
    if !args.spare.is_empty() {
        text.line("repair_after: 10m", "then a spare replaces a member that is down");
    }
    if !args.full.is_empty() {
        text.line(
            "eth.namespaces: [eth, net, web3, baton, evolve]",
            "only full nodes serve debug, trace and txpool",
        );
    }
    text.line(&format!("ssh_user: {}", quoted(&args.ssh_user)), "");
    text.line("ssh_by: address", "or `name`, to reach the hosts by their names");
    text.line("hosts:", "they need each other's ports 5001 and 7676; you need 7331, 7332 and 8545");
    let members = args.members.iter().map(|address| quoted(address));
    let spares = args.spare.iter().map(|address| format!("{{ address: {}, spare: true }}", quoted(address)));
    for (number, entry) in (1..).zip(members.chain(spares)) {
        text.line(&format!("  node{number}: {entry}"), "");
    }
    let port =
        if choices.has_forced_inclusion { format!(" forced_port: {FORCED_PORT},") } else { String::new() };
    for (number, address) in (1..).zip(&args.full) {
        let entry =
            format!("address: {}, role: full,{port} settings: {{ eth.namespaces: \"*\" }}", quoted(address));
        text.line(&format!("  full{number}: {{ {entry} }}"), "");
    }
}
