//! Reads a plan: its own keys, such as `chain` and `hosts`, and any settings of `evnode.yaml`.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_messages::roster::Roster;
use baton_runtime::config::cluster::{is_dialled, is_loopback, is_name};
use baton_runtime::config::file::{File, read_yaml};
use baton_runtime::config::{ConfigError, Settings, Source, Warning, similar, table};
use baton_runtime::profile::keys::{Binding, KEYS};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_yaml_ng::{Mapping, Value as Yaml};

use super::genesis::Chain;
use super::monitor::Monitor;
use super::operators::Operators;
use super::schedule::Entry;
use super::services::{self, SshName};
use super::{spelling, stored};
use crate::tls_tool::is_host_name;

/// Maximum number of hosts.
const MAX_HOSTS: usize = 64;

/// The keys that are no settings.
const OWN_KEYS: [&str; 12] = [
    "chain",
    "hosts",
    "balancer",
    "monitor",
    "operators",
    "revoked",
    "include",
    "repair_after",
    "prefer_after",
    "ssh_user",
    "ssh_by",
    "schedule",
];

/// Settings that follow from the hosts and their roles, or that the unit and `install.sh` rely on.
const DERIVED: [&str; 18] = [
    table::CONTROL_ACCESS.name,
    table::DA_TX_SIGNER_KEYRING_DIR.name,
    table::DA_TX_SIGNER_KEY_NAME.name,
    table::DA_TX_SIGNER_PASSPHRASE_FILE.name,
    table::DB_PATH.name,
    table::NODE_AGGREGATOR.name,
    table::NODE_LIGHT.name,
    table::NODE_CATCHUP_TIMEOUT.name,
    table::ETH_GENESIS.name,
    table::SIGNER_SIGNER_PATH.name,
    table::SIGNER_PASSPHRASE_FILE.name,
    table::RAFT_ENABLE.name,
    table::RAFT_NODE_ID.name,
    table::RAFT_PEERS.name,
    table::RAFT_JOIN.name,
    table::RAFT_ROSTER.name,
    table::RAFT_WITNESS.name,
    table::RAFT_TLS_INSECURE_LOOPBACK.name,
];

/// The description of a cluster.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) chain: Chain,
    /// The hosts, in the order of the file. At least one is a member.
    pub(super) hosts: Vec<Host>,
    pub(super) balancer: Balancer,
    pub(super) monitor: Monitor,
    pub(super) operators: Operators,
    /// The forks and rules that the scripts put into the log.
    pub(super) schedule: Vec<Entry>,
    /// The login on all hosts and balancers, unless it is root.
    pub(super) ssh_user: Option<SshName>,
    pub(super) ssh_by: SshBy,
    /// The path of the included file.
    pub(super) include: Option<PathBuf>,
    /// The roster's statement for `repair_after`, if the plan has that key.
    repair_after: Option<String>,
    /// The roster's statement for `prefer_after`, if the plan has that key.
    prefer_after: Option<String>,
    /// The texts that YAML has read as other numbers.
    pub(super) misread: Vec<Warning>,
    pub(super) warnings: Vec<String>,
    /// The number of voters in the file, including stolen ones.
    pub(super) seats: usize,
    /// The names of stolen hosts and operators, in lower case.
    pub(super) stolen: BTreeSet<String>,
    /// The settings of all hosts.
    pub(super) settings: Settings,
}

/// The destination that `ssh` gets for a host.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum SshBy {
    #[default]
    Name,
    Address,
}

/// The load balancer that provides the public URL.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "keys and values, such as `addresses: [10.0.0.10]`")]
pub(super) struct Balancer {
    /// The addresses from which HAProxy connects to the nodes.
    #[serde(default)]
    pub(super) addresses: Vec<IpAddr>,
    /// The names under which `ssh` reaches the HAProxy machines.
    #[serde(default)]
    pub(super) hosts: Vec<SshName>,
    /// The `host:port` that HAProxy binds.
    pub(super) listen: Option<String>,
    /// A file with the certificates and the private key for TLS.
    pub(super) certificate: Option<PathBuf>,
    /// The role of the hosts behind the URL: members or full nodes.
    #[serde(default)]
    pub(super) role: Role,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Role {
    /// A voter with engine and key.
    #[default]
    Member,
    /// A voter without engine and key.
    Witness,
    /// A full node, which is not part of the cluster.
    Full,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Member => "member",
            Self::Witness => "witness",
            Self::Full => "full",
        })
    }
}

/// One machine.
#[derive(Debug)]
pub(super) struct Host {
    pub(super) name: String,
    /// The IP address or host name under which the other hosts reach this one.
    pub(super) address: String,
    pub(super) role: Role,
    /// Whether the host starts as a learner.
    pub(super) is_spare: bool,
    priority: u8,
    /// The TCP port on which a full node takes forced transactions from wallets.
    pub(super) forced_port: Option<NonZeroU16>,
    /// The most that this port spends on DA in a day, in TIA.
    pub(super) forced_budget: Option<f64>,
    /// The login on this host, in place of the plan's.
    pub(super) ssh_user: Option<SshName>,
    /// The settings of this host only.
    pub(super) settings: Settings,
    /// The host's position in the file.
    pub(super) source: Source,
}

/// A host as the file describes it.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an address, or keys and values such as `address: 10.0.0.1`")]
struct HostEntry {
    address: String,
    #[serde(default)]
    role: Role,
    #[serde(default, deserialize_with = "spelling::switch")]
    spare: bool,
    #[serde(default)]
    priority: u8,
    forced_port: Option<NonZeroU16>,
    forced_budget: Option<f64>,
    ssh_user: Option<SshName>,
    #[serde(default)]
    settings: Yaml,
}

impl Plan {
    /// Reads a plan, and checks everything but the combinations of settings.
    pub(super) fn read(path: &Path) -> Result<Self, ExitError> {
        let (text, yaml) = read(path)?;
        let file = File { path, text: &text, prefix: "" };
        let Yaml::Mapping(mut top) = yaml else {
            return Err(ExitError::config(format!(
                "{} must have the keys chain, da and hosts",
                path.display()
            )));
        };
        // As in a Compose file, these keys only hold anchors.
        top.retain(|key, _| !key.as_str().is_some_and(|key| key.starts_with("x-")));
        let mut take = |key: &str| top.shift_remove(key).filter(|value| !value.is_null());
        let (chain, hosts) = (take("chain"), take("hosts"));
        let (balancer, include) = (take("balancer"), take("include"));
        let (operators, revoked) = (take("operators"), take("revoked"));
        let schedule = take("schedule").map(|yaml| schedule(file, yaml)).transpose()?.unwrap_or_default();
        let monitor =
            take("monitor").map(|yaml| typed(file, "monitor", yaml)).transpose()?.unwrap_or_default();
        let ssh_user = take("ssh_user").map(|yaml| typed(file, "ssh_user", yaml)).transpose()?;
        let ssh_by = take("ssh_by").map(|yaml| typed(file, "ssh_by", yaml)).transpose()?.unwrap_or_default();
        let mut statement = |key: &'static str| -> Result<Option<String>, ExitError> {
            let Some(time) = take(key) else { return Ok(None) };
            let statement =
                format!("{} {}", key.replace('_', "-"), spelling::roster_time(typed(file, key, time)?));
            Roster::default().edited(&[&statement]).map_err(|rule| refused(&file.source(key), key, &rule))?;
            Ok(Some(statement))
        };
        let (repair_after, prefer_after) = (statement("repair_after")?, statement("prefer_after")?);
        if let Some(engine) = top.get_mut("engine").filter(|engine| engine.is_string()) {
            let is_meant =
                |name: &&str| engine.as_str().is_some_and(|given| given.eq_ignore_ascii_case(name));
            let kind = baton_runtime::engines::names()
                .into_iter()
                .find(is_meant)
                .map_or_else(|| engine.clone(), Yaml::from);
            *engine = Yaml::Mapping([("kind".into(), kind)].into_iter().collect());
        }
        // Unknown keys come first, because a misspelt `hosts` would otherwise be reported as missing.
        let mut settings = settings(file, &Yaml::Mapping(top))?;
        let (mut misread, mut warnings) = (settings.misread().to_vec(), vec![]);
        let include = include.map(|yaml| typed::<PathBuf>(file, "include", yaml)).transpose()?;
        let include = include.map(|named| stored::locate(path, &named, stored::INCLUDE));
        if let Some(path) = &include {
            let (text, yaml) = read(path)?;
            let included = self::settings(File { path, text: &text, prefix: "" }, &yaml)?;
            if included.iter().all(|one| !one.is_set()) {
                warnings.push(format!("the included file {} has no settings", path.display()));
            }
            misread.extend_from_slice(included.misread());
            included.iter().filter(|one| one.is_set()).for_each(|one| settings.put(one.clone()));
        }
        let missing = |key| refused(&file.source(key), key, "is missing");
        let chain = chain.ok_or_else(|| missing("chain"))?;
        if let Some(key) = spelling::private_key(&chain).map(|key| format!("chain.{key}")) {
            return Err(refused(
                &file.source(&key),
                &key,
                "looks like a private key: write its address instead",
            ));
        }
        misread.extend(chain.get("id").and_then(|id| file.misread("chain.id", id, str::to_owned)));
        warnings.extend(spelling::empty_accounts(&chain));
        let mut chain: Chain = typed(file, "chain", spelling::unquote(chain))?;
        chain.eth_genesis = chain.eth_genesis.map(|named| stored::locate(path, &named, stored::ETH_GENESIS));
        chain.standard_contracts = chain.standard_contracts.map(|file| path.with_file_name("").join(file));
        chain.preinstall = chain.preinstall.iter().map(|file| path.with_file_name("").join(file)).collect();
        let hosts: Mapping = typed(file, "hosts", hosts.ok_or_else(|| missing("hosts"))?)?;
        if hosts.len() > MAX_HOSTS {
            return Err(refused(
                &file.source("hosts"),
                "hosts",
                &format!("has more than {MAX_HOSTS} entries"),
            ));
        }
        let hosts: Vec<Host> =
            hosts.into_iter().map(|(name, entry)| host(file, name, entry)).collect::<Result<_, _>>()?;
        let mut balancer: Balancer =
            balancer.map(|yaml| typed(file, "balancer", yaml)).transpose()?.unwrap_or_default();
        balancer.certificate =
            balancer.certificate.map(|named| stored::locate(path, &named, stored::CERTIFICATE));
        let operators = operators.map(|yaml| typed(file, "operators", yaml)).transpose()?;
        let revoked = revoked.map(|yaml| typed(file, "revoked", yaml)).transpose()?.unwrap_or_default();
        let operators = Operators::new(operators, revoked)
            .map_err(|(key, rule)| refused(&file.source(key), key, &rule))?;
        misread.extend(hosts.iter().flat_map(|host| host.settings.misread()).cloned());
        let seats = hosts.iter().filter(|host| host.role != Role::Full && !host.is_spare).count();
        let stolen = BTreeSet::new();
        let plan = Self {
            chain,
            hosts,
            balancer,
            monitor,
            operators,
            schedule,
            ssh_user,
            ssh_by,
            include,
            repair_after,
            prefer_after,
            misread,
            warnings,
            seats,
            stolen,
            settings,
        };
        plan.check_chain(file)?;
        plan.check_hosts(file)?;
        plan.check_balancer(file)?;
        plan.hosts.iter().try_for_each(|host| plan.check_forced_port(host))?;
        Ok(plan)
    }

    /// Leaves out stolen hosts and operators, so that they never get a file again.
    pub(super) fn exclude(&mut self, stolen: BTreeSet<String>) -> Result<(), ExitError> {
        for name in stolen {
            let hosts = self.hosts.extract_if(.., |host| host.name.eq_ignore_ascii_case(&name)).count();
            if self.operators.roles.remove(&name).is_some() || hosts > 0 {
                self.warnings
                    .push(format!("{name} was stolen, and is ignored: give its successor a new name"));
            }
            self.stolen.insert(name);
        }
        // A refusal would delay the rotation.
        if self.balancer.role == Role::Full && self.hosts.iter().all(|host| host.role != Role::Full) {
            self.balancer.role = Role::Member;
            self.warnings.push("every full node was stolen, so haproxy.cfg lists the members".to_owned());
        }
        if self.hosts.iter().any(|host| host.role == Role::Member) {
            Ok(())
        } else {
            Err(ExitError::config("every member of the plan was stolen: add hosts with new names"))
        }
    }

    /// Returns the roster's statements. They leave maintenance and revocations as they are.
    pub(super) fn roster(&self) -> Vec<String> {
        let members = self.hosts.iter().filter(|host| host.role != Role::Full);
        let members: Vec<_> = members.map(|host| format!("{}={}", host.name, host.priority)).collect();
        let default_seconds = Roster::default().prefer_after.as_secs();
        vec![
            "admission named".to_owned(),
            format!("members {}", members.join(" ")),
            self.repair_after.clone().unwrap_or_else(|| "repair-after off".to_owned()),
            self.prefer_after.clone().unwrap_or_else(|| format!("prefer-after {default_seconds}s")),
        ]
    }

    /// Returns the statements that revoke the stolen names.
    pub(super) fn revocations(&self) -> Vec<String> {
        self.stolen.iter().map(|name| format!("revoke {name}")).collect()
    }

    /// Returns whether the nodes serve Ethereum's JSON-RPC.
    pub(super) fn is_ethereum(&self) -> bool {
        matches!(self.settings.value(table::ENGINE_KIND).as_str(), "evm" | "engine-api")
    }

    /// Returns whether a host is a full node behind the public URL.
    pub(super) fn is_public_full_node(&self, host: &Host) -> bool {
        self.balancer.role == Role::Full && host.role == Role::Full
    }

    /// Returns the names under which `ssh` reaches the machines with HAProxy or Prometheus.
    pub(super) fn service_hosts(&self) -> impl Iterator<Item = &str> {
        self.balancer.hosts.iter().chain(&self.monitor.hosts).map(|name| name.0.as_str())
    }

    fn check_forced_port(&self, host: &Host) -> Result<(), ExitError> {
        let is_amount = |budget: f64| budget.is_finite() && budget > 0.0;
        let rule = match host.forced_port {
            None if host.forced_budget.is_some() => "has a forced_budget, but no forced_port",
            Some(_) if host.role != Role::Full || !self.is_ethereum() => {
                "has a forced_port, which needs a full node of an Ethereum chain"
            }
            Some(_) if self.settings.non_empty(table::DA_FORCED_INCLUSION_NAMESPACE).is_none() => {
                "has a forced_port, which needs da.forced_inclusion_namespace"
            }
            Some(_) if !host.forced_budget.is_none_or(is_amount) => {
                "needs a positive forced_budget, such as 0.5"
            }
            Some(_) | None => return Ok(()),
        };
        Err(host.refused(rule))
    }

    fn check_balancer(&self, file: File<'_>) -> Result<(), ExitError> {
        let refuse = |key: &str, rule: &str| refused(&file.source(key), key, rule);
        if let Some(path) = &self.balancer.certificate {
            services::check_certificate(path).map_err(|rule| refuse("balancer.certificate", &rule))?;
        }
        if !self.monitor.alertmanagers.iter().all(|address| !address.contains('/') && is_dialled(address)) {
            return Err(refuse("monitor.alertmanagers", "must list host:port, like 10.0.0.20:9093"));
        }
        let rule = match self.balancer.role {
            Role::Member => return Ok(()),
            Role::Witness => "must be member or full, because a witness serves no client",
            Role::Full if !self.is_ethereum() => {
                "is full, but only the full nodes of an Ethereum chain forward transactions"
            }
            Role::Full if self.hosts.iter().any(|host| host.role == Role::Full) => return Ok(()),
            Role::Full => "is full, but no host has that role",
        };
        Err(refuse("balancer.role", rule))
    }

    fn check_chain(&self, file: File<'_>) -> Result<(), ExitError> {
        let refuse = |key: &str, rule: &str| Err(refused(&file.source(key), key, rule));
        let Chain { id, eth_chain_id, fund, fund_dev_accounts, eth_genesis, .. } = &self.chain;
        if id.is_empty()
            || id != baton_runtime::config::text::tidy(id)
            || baton_runtime::config::text::hidden(id).is_some()
        {
            return refuse("chain.id", "must be a name without invisible characters, like my-chain");
        }
        // Without a generated genesis, two keys remain: the chain can be a trial, or free.
        let has_own_genesis =
            eth_genesis.is_some() || self.settings.value(table::ENGINE_KIND) == "engine-api";
        let stays_free = has_own_genesis && self.chain.flags().asks_to_be_free();
        let begins_free = self.chain.flags().initial_base_fee.as_deref() == Some("0");
        let ethereum = [
            ("chain.eth_genesis", eth_genesis.is_some()),
            ("chain.eth_chain_id", eth_chain_id.is_some()),
            ("chain.fund", !fund.is_empty()),
            ("chain.fund_dev_accounts", *fund_dev_accounts && !has_own_genesis),
        ];
        let options = self.chain.options().into_iter().map(|(key, value)| (key, value.is_some()));
        let options = options.filter(|(key, _)| !stays_free || *key != "chain.min_base_fee");
        let given: Vec<_> =
            ethereum.into_iter().chain(options).filter_map(|(key, is_set)| is_set.then_some(key)).collect();
        let kind = self.settings.value(table::ENGINE_KIND);
        // An unknown engine comes first, because the rules below would blame the chain's keys for it.
        let engines = baton_runtime::engines::names();
        if !engines.contains(&kind.as_str()) {
            let rule = format!("is {kind:?}, but engine.kind must be one of {}", engines.join(", "));
            return match &self.settings.setting(table::ENGINE_KIND).source {
                // The short form `engine: NAME` has no line for `engine.kind`.
                Source::File { path, line: None } if path == file.path => refuse("engine", &rule),
                source => Err(refused(source, "engine", &rule)),
            };
        }
        if !self.schedule.is_empty() && kind != "evm" {
            return refuse("schedule", &format!("needs the engine evm, not {kind}"));
        }
        match given[..] {
            [key, ..] if kind != "evm" => return refuse(key, &format!("needs the engine evm, not {kind}")),
            ["chain.eth_genesis", key, ..] => {
                return refuse(key, "contradicts chain.eth_genesis: remove one");
            }
            _ if given.contains(&"chain.base_fee_sink") && given.contains(&"chain.fee_recipient") => {
                return refuse("chain.base_fee_sink", "contradicts chain.fee_recipient: remove one");
            }
            _ if kind == "evm"
                && fund.is_empty()
                && !fund_dev_accounts
                && eth_genesis.is_none()
                && !begins_free =>
            {
                return refuse(
                    "chain.fund",
                    "is missing: list ADDRESS=ETHER, or no transaction can be paid for",
                );
            }
            _ => {}
        }
        let is_address = |listen: &String| {
            let host = listen.rsplit_once(':').map_or("", |(host, _)| host);
            let is_plain = host.is_empty() || is_host_name(host);
            let is_bindable = is_plain || listen.parse::<std::net::SocketAddr>().is_ok();
            is_bindable && is_dialled(&format!("host{}", &listen[host.len()..]))
        };
        if self.balancer.listen.as_ref().is_none_or(is_address) {
            Ok(())
        } else {
            refuse("balancer.listen", "must be host:port, like 0.0.0.0:8545 or [::]:8545")
        }
    }

    fn check_hosts(&self, file: File<'_>) -> Result<(), ExitError> {
        for (index, host) in self.hosts.iter().enumerate() {
            if host.is_spare && (host.role == Role::Full || self.repair_after.is_none()) {
                return Err(host.refused(
                    "is a spare: that needs a member or a witness, and a time like `repair_after: 10m`",
                ));
            }
            if host.priority > 0 && host.role != Role::Member {
                return Err(host.refused("has a priority, but only a member can lead"));
            }
            for other in &self.hosts[..index] {
                let rule = if host.name.eq_ignore_ascii_case(&other.name) {
                    "has the name of"
                } else if host.address.eq_ignore_ascii_case(&other.address) {
                    "has the address of"
                } else if host.is_loopback() != other.is_loopback() {
                    "mixes loopback and other addresses with"
                } else {
                    continue;
                };
                return Err(host.refused(&format!("{rule} {}", other.name)));
            }
        }
        let count = |role| self.hosts.iter().filter(|host| host.role == role && !host.is_spare).count();
        let (members, voters) = (count(Role::Member), count(Role::Member) + count(Role::Witness));
        let has_record = self.settings.non_empty(table::RAFT_RECORD_URL).is_some();
        let rule = match (members, voters) {
            (2, 2) if has_record => return Ok(()),
            (_, ..3) => {
                "must have at least three members and witnesses, or two members and raft.record.url: otherwise \
                 the loss of one stops the chain"
            }
            (..2, _) => "must have at least two members, because a witness cannot take over",
            (_, 9..) => {
                "must have at most seven members and witnesses, and one more while it replaces another"
            }
            _ => return Ok(()),
        };
        Err(refused(&file.source("hosts"), "hosts", rule))
    }
}

impl Host {
    /// Returns the host's address with a port.
    pub(super) fn at(&self, port: impl fmt::Display) -> String {
        match self.ip() {
            Some(IpAddr::V6(ip)) => format!("[{ip}]:{port}"),
            Some(IpAddr::V4(_)) | None => format!("{}:{port}", self.address),
        }
    }

    /// Returns the host's address, unless it is a name.
    pub(super) fn ip(&self) -> Option<IpAddr> {
        self.address.parse().ok()
    }

    pub(super) fn is_loopback(&self) -> bool {
        is_loopback(&self.at(1))
    }

    /// Returns an error that names this host.
    pub(super) fn refused(&self, rule: &str) -> ExitError {
        refused(&self.source, &format!("hosts.{}", self.name), rule)
    }
}

fn read(path: &Path) -> Result<(String, Yaml), ExitError> {
    let (text, mut yaml) = read_yaml(path).map_err(|error| match error {
        ConfigError::Missing { .. } | ConfigError::OtherName { .. } => {
            ExitError::config(format!("{} does not exist", path.display()))
        }
        error => error.into(),
    })?;
    spelling::merge(&mut yaml).map_err(|rule| ExitError::config(format!("{}: {rule}", path.display())))?;
    Ok((text, yaml))
}

fn host(file: File<'_>, name: Yaml, entry: Yaml) -> Result<Host, ExitError> {
    let name: String = typed(file, "hosts", name)?;
    let key = format!("hosts.{name}");
    let source = file.source(&key);
    if !is_name(&name) || !is_host_name(&name) {
        let rule = "must be letters, digits, '-', '_' and '.', like a host name";
        return Err(refused(&source, &format!("hosts: the name {name:?}"), rule));
    }
    let HostEntry { address, role, spare, priority, forced_port, forced_budget, ssh_user, settings: own } =
        match entry {
            Yaml::String(address) => HostEntry { address, ..HostEntry::default() },
            entry => typed(file, &key, spelling::unquote(entry))?,
        };
    let unbracketed = address.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    let address = match unbracketed.unwrap_or(&address).parse::<IpAddr>() {
        Ok(ip) if !ip.is_unspecified() && !ip.is_multicast() => ip.to_string(),
        Err(_) if is_host_name(&address) => address,
        _ => {
            let rule = format!(
                "has the address {address:?}: it must be an IP address or a host name, without a port"
            );
            return Err(refused(&source, &key, &rule));
        }
    };
    let own = settings(File { prefix: &format!("{key}.settings."), ..file }, &own)?;
    let shared = KEYS.iter().filter(|key| key.binding != Binding::Retention);
    let shared = shared.map(|key| key.name).chain([table::SIGNER_SIGNER_TYPE.name]);
    if let Some(setting) = shared.map(|name| own.get(name)).find(|setting| setting.is_set()) {
        let rule = format!("must be the same on every host: move it from {name} to the top level");
        return Err(setting.bad_value(&rule).into());
    }
    Ok(Host {
        name,
        address,
        role,
        is_spare: spare,
        priority,
        forced_port,
        forced_budget,
        ssh_user,
        settings: own,
        source,
    })
}

fn schedule(file: File<'_>, yaml: Yaml) -> Result<Vec<Entry>, ExitError> {
    let mut entries: Vec<Entry> = vec![];
    // Forks must be scheduled in their order, so that of the file is kept.
    for (names, start) in typed::<Mapping>(file, "schedule", yaml)? {
        let names: String = typed(file, "schedule", names)?;
        let key = format!("schedule.{names}");
        let refuse = |rule: &str| refused(&file.source(&key), &key, rule);
        let entry = Entry::read(&names, &typed::<String>(file, &key, start)?)
            .map_err(|why| refuse(&format!("is invalid: {why}")))?;
        if let Some(other) = entries.iter().find(|other| other.overlaps(&entry)) {
            return Err(refuse(&format!("has the subject of `{other}`: remove the one that has begun")));
        }
        entries.push(entry);
    }
    Ok(entries)
}

/// Reads the settings in one part of a file.
fn settings(file: File<'_>, yaml: &Yaml) -> Result<Settings, ExitError> {
    let mut settings = Settings::defaults();
    settings.add_part(&file, yaml).map_err(|error| match error {
        ConfigError::UnknownKey { key, from } => ExitError::config(format!(
            "unknown key {}{key} ({from}){}; a plan has {}, and the settings that `baton config reference` lists",
            file.prefix,
            similar::hint(&key, &OWN_KEYS),
            OWN_KEYS.join(", ")
        )),
        error => error.into(),
    })?;
    match DERIVED.iter().map(|name| settings.get(name)).find(|setting| setting.is_set()) {
        Some(setting) => Err(setting.bad_value("the plan sets this key itself: remove it").into()),
        None => Ok(settings),
    }
}

fn typed<T: DeserializeOwned>(file: File<'_>, key: &str, yaml: Yaml) -> Result<T, ExitError> {
    // Unlike a parsed value, text yields errors with the path of the wrong key.
    let text = serde_yaml_ng::to_string(&yaml).map_err(ExitError::config)?;
    serde_yaml_ng::from_str(&text).map_err(|error| {
        let error = error.to_string();
        let reason = error.rsplit_once(" at line ").map_or(&*error, |(reason, _)| reason);
        ExitError::config(format!("{key} ({}): {reason}", file.source(key)))
    })
}

fn refused(source: &Source, key: &str, rule: &str) -> ExitError {
    ExitError::config(format!("{key} ({source}) {rule}"))
}
