//! Derives the configuration of every host from a plan. Nothing here writes a file.
//!
//! A setting comes from the first of these that has it: the host, the plan's top level, the hosts' addresses and
//! roles, the defaults.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_messages::types::Hash;
use baton_runtime::config::cluster::{is_dialled, is_loopback};
use baton_runtime::config::key::TypedKey;
use baton_runtime::config::{
    Config, ConfigError, Env, Flags, Settings, Source, Warning, batching, config_file, rules, table,
};
use baton_runtime::keys::{layout, parse_address};

use super::certificates::TLS_DIRECTORY;
use super::file::{Host, Plan, Role};
use super::listen::{Families, Listen, is_routable, multiaddr, servers};

/// The home in a host's directory.
const HOME: &str = "home";

const RAFT_PORT: u16 = 5001;
const RPC_PORT: u16 = 7331;
const CONTROL_PORT: u16 = 7332;
const P2P_PORT: u16 = 7676;
const APP_PORT: u16 = 9090;
pub(super) const ETH_PORT: u16 = 8545;
/// The Ethereum port beside an external client, which uses [`ETH_PORT`] itself.
const ETH_PORT_BESIDE_CLIENT: u16 = 8547;

/// The settings by which a node loses or skips old blocks. At a plan's top level, they do not reach the full nodes
/// behind the public URL.
const HISTORY_LIMITS: [&str; 3] =
    [table::NODE_KEEP_BLOCKS.name, table::NODE_PRUNE_HEADERS.name, table::SNAPSHOT_JOIN_BLOCKS.name];

/// The peer-to-peer identities, by host name.
pub(super) type PeerIds<'a> = BTreeMap<&'a str, String>;

/// A host with its validated configuration.
#[derive(Debug)]
pub(super) struct Node<'a> {
    pub(super) host: &'a Host,
    /// The host's directory in the output.
    pub(super) directory: PathBuf,
    /// The configuration with which the node joins an existing cluster.
    pub(super) config: Config,
    /// The settings with which a voter forms the cluster, together with all other voters.
    pub(super) new_chain: Option<Settings>,
    pub(super) warnings: Vec<Warning>,
}

impl Node<'_> {
    /// Returns the address at which other machines reach the server of a listen setting.
    pub(super) fn dial(&self, key: TypedKey<String>) -> Option<String> {
        dial(self.host, &self.config.settings.value(key))
    }
}

/// A host with settings that are not complete yet.
struct Draft<'a> {
    host: &'a Host,
    settings: Settings,
}

/// Returns the configuration of every host. A host that is not in `peer_ids` is left out of `p2p.peers`.
pub(super) fn configure<'a>(
    plan: &'a Plan,
    out: &Path,
    peer_ids: &PeerIds<'_>,
) -> Result<Vec<Node<'a>>, ExitError> {
    let families = families(plan, out)?;
    let mut all =
        plan.hosts.iter().map(|host| Draft::of(plan, host, families)).collect::<Result<Vec<_>, _>>()?;
    limit_history(&mut all, &super::chain::root(out))?;
    raise_min_tip(plan, &mut all, &super::chain::root(out))?;
    select_branch(&mut all, &super::chain::root(out))?;
    trust_proposer(&mut all, &super::chain::root(out))?;
    check_addresses(&all)?;
    plan.hosts.iter().try_for_each(|host| check_status_port(plan, host))?;
    let configure = |own: &Draft<'a>| {
        let mut draft = Draft { host: own.host, settings: own.settings.clone() };
        draft.connect(plan, &all, peer_ids).and_then(|()| draft.finish(&all, out))
    };
    let named = |draft: &Draft<'_>, error| ExitError::config(format!("{}: {error}", draft.host.name));
    all.iter().map(|draft| configure(draft).map_err(|error| named(draft, error))).collect()
}

/// Returns the address families of the plan. Once it is installed, its hosts keep those of their homes.
fn families(plan: &Plan, out: &Path) -> Result<Families, ExitError> {
    if super::draft::is_draft(out) {
        return Ok(Families::Both);
    }
    let mut shown = vec![];
    for host in &plan.hosts {
        let path = config_file(&host_directory(out, host).join(HOME));
        if !path.exists() {
            continue;
        }
        let earlier = Settings::gather(Some(&path), &Flags::default(), &Env::default())?;
        let both = Draft::of(plan, host, Families::Both)?;
        let ipv4 = Draft::of(plan, host, Families::Ipv4)?;
        shown.extend(Families::shown_by(&earlier, &both.settings, &ipv4.settings));
    }
    // The majority decides, because an earlier plan may have stated single addresses.
    let ipv4 = shown.iter().filter(|families| **families == Families::Ipv4).count();
    Ok(if 2 * ipv4 > shown.len() { Families::Ipv4 } else { Families::Both })
}

fn host_directory(out: &Path, host: &Host) -> PathBuf {
    out.join("hosts").join(&host.name)
}

/// Lowers the members' `node.keep_blocks` to the limit that a restore of version 0.3.0 has stored with the plan.
fn limit_history(all: &mut [Draft<'_>], chain: &Path) -> Result<(), ExitError> {
    let (name, mut limit) = (super::chain::KEEP_BLOCKS, Settings::defaults());
    let Some(text) = super::secrets::list(chain, name)?.pop_first() else { return Ok(()) };
    let key = limit.setting(table::NODE_KEEP_BLOCKS).key;
    limit.set(key, &text, Source::File { path: chain.join(name), line: None })?;
    for draft in all.iter_mut().filter(|one| one.host.role == Role::Member) {
        if keeps_more(&draft.settings, limit.value(table::NODE_KEEP_BLOCKS))
            && !draft.settings.value(table::NODE_ARCHIVE)
        {
            draft.settings.put(limit.setting(table::NODE_KEEP_BLOCKS).clone());
        }
    }
    Ok(())
}

/// Gives the chain's stored minimum tip to each host with a pool, unless the plan sets one.
fn raise_min_tip(plan: &Plan, all: &mut [Draft<'_>], chain: &Path) -> Result<(), ExitError> {
    let key = table::ETH_MIN_TIP;
    let Some(tip) = super::secrets::list(chain, super::chain::MIN_TIP)?.pop_first() else { return Ok(()) };
    if !plan.is_ethereum() || plan.settings.setting(key).is_set() {
        return Ok(());
    }
    for draft in all.iter_mut().filter(|draft| draft.host.role != Role::Witness) {
        if !draft.host.settings.setting(key).is_set() {
            draft.set(key.name, &tip)?;
        }
    }
    Ok(())
}

/// Gives the stored trusted block to each host for which the plan names no later one.
fn select_branch(all: &mut [Draft<'_>], chain: &Path) -> Result<(), ExitError> {
    let name = super::chain::TRUSTED_BLOCK;
    let Some(text) = super::secrets::list(chain, name)?.pop_first() else { return Ok(()) };
    let mut stored = Settings::defaults();
    let key = stored.setting(table::NODE_TRUSTED_BLOCK).key;
    stored.set(key, &text, Source::File { path: chain.join(name), line: None })?;
    let height = |settings: &Settings| settings.trusted_block().map(|block| block.map(|(height, _)| height));
    for draft in all.iter_mut().filter(|draft| draft.host.role != Role::Witness) {
        if height(&draft.settings)? < height(&stored)? {
            draft.settings.put(stored.setting(table::NODE_TRUSTED_BLOCK).clone());
        }
    }
    Ok(())
}

/// Makes the full nodes trust the snapshots of the plan's key, once a rotation has retired that of the genesis.
fn trust_proposer(all: &mut [Draft<'_>], chain: &Path) -> Result<(), ExitError> {
    let home = Home::new(chain);
    // A new plan has no chain yet, and a damaged one is reported when its files are read.
    let Ok(genesis) = baton_base::genesis::load(&home.genesis()) else { return Ok(()) };
    let mut held: BTreeSet<Hash> = layout::added(&home)?.into_iter().collect();
    let members = all.iter().filter(|draft| draft.host.role == Role::Member);
    held.extend(
        members.filter_map(|draft| parse_address(&draft.settings.value(table::SIGNER_ROTATED_ADDRESS)).ok()),
    );
    held.extend(<[u8; 32]>::try_from(&genesis.proposer_address[..]).ok().map(Hash));
    held.retain(|key| layout::holds(&home, *key));
    let Some(key) = rotated_key(&held, &genesis.proposer_address) else { return Ok(()) };
    for draft in all.iter_mut().filter(|draft| draft.host.role == Role::Full) {
        draft.or_set(table::SNAPSHOT_TRUSTED_PROPOSER, &key.to_string())?;
    }
    Ok(())
}

/// Returns the plan's only key, unless that is the `first` one. With two keys, either may be the proposer.
fn rotated_key(held: &BTreeSet<Hash>, first: &[u8]) -> Option<Hash> {
    held.first().copied().filter(|key| held.len() == 1 && key.0[..] != *first)
}

/// Returns whether a node keeps more than `blocks` blocks. Zero means all.
fn keeps_more(settings: &Settings, blocks: u64) -> bool {
    blocks > 0 && !(1..=blocks).contains(&settings.value(table::NODE_KEEP_BLOCKS))
}

/// Refuses a voter that the others cannot reach, and a fixed address that several hosts have inherited.
fn check_addresses(all: &[Draft<'_>]) -> Result<(), ExitError> {
    if let Some(Draft { host, .. }) = all.iter().find(|one| one.is_voter() && one.raft_address().is_empty()) {
        return Err(host.refused("has a raft.raft_addr that the other members cannot reach"));
    }
    for key in [
        table::RAFT_ADVERTISE,
        table::RPC_ADDRESS,
        table::CONTROL_ADDRESS,
        table::ETH_ADDRESS,
        table::KV_LISTEN,
    ] {
        let mut owners = BTreeMap::new();
        for (host, address) in all.iter().filter_map(|one| Some((one.host, one.dial(key)?))) {
            if let Some(other) = owners.insert(address.clone(), &host.name) {
                let rule = format!(
                    "has {key} {address}, like {other}: set it per host, or only its port, as \":PORT\""
                );
                return Err(host.refused(&rule));
            }
        }
    }
    Ok(())
}

/// Refuses to put `rpc.address`, which has no login, on a public address or on all interfaces, unless the plan sets it.
fn check_status_port(plan: &Plan, host: &Host) -> Result<(), ExitError> {
    let key = table::RPC_ADDRESS;
    let is_chosen = plan.settings.setting(key).is_set() || host.settings.setting(key).is_set();
    if is_chosen {
        return Ok(());
    }
    let exposure = match host.ip() {
        Some(ip) if is_routable(ip) => "has a public address",
        Some(_) => return Ok(()),
        None => "has a name, so it binds all interfaces",
    };
    Err(host.refused(&format!(
        "{exposure}, where anyone could read the status and the members on port {RPC_PORT}: use its private IP \
         address, or close that port in a firewall and add `{key}: \":{RPC_PORT}\"` to the plan"
    )))
}

/// Returns the address at which other machines reach a server that listens on `bound`, if they can.
fn dial(host: &Host, bound: &str) -> Option<String> {
    let (_, port) = bound.rsplit_once(':').filter(|(_, port)| *port != "0")?;
    if !is_dialled(bound) {
        Some(host.at(port))
    } else if is_loopback(bound) && !host.is_loopback() {
        None
    } else {
        Some(bound.to_owned())
    }
}

impl<'a> Draft<'a> {
    /// Merges the settings of the plan and the host, and adds those that follow from the host alone.
    fn of(plan: &Plan, host: &'a Host, families: Families) -> Result<Self, ConfigError> {
        let mut draft = Self { host, settings: Settings::defaults() };
        let is_public = plan.is_public_full_node(host);
        let applies = |name: &str| match name.split('.').next() {
            Some("raft" | "control") => draft.is_voter(),
            Some("signer") => host.role == Role::Member,
            Some("da") if name.starts_with("da.tx_signer.") => host.role == Role::Member,
            _ => !(is_public && HISTORY_LIMITS.contains(&name)),
        };
        let shared: Vec<_> = plan.settings.iter().filter(|setting| applies(setting.key.name)).collect();
        for setting in shared.into_iter().chain(host.settings.iter()).filter(|setting| setting.is_set()) {
            draft.settings.put(setting.clone());
        }
        let listen = Listen::of(host, families);
        draft.or_set(table::NODE_AGGREGATOR, &draft.is_voter().to_string())?;
        // A host would otherwise infer its engine from other settings.
        draft.or_set(table::ENGINE_KIND, &plan.settings.value(table::ENGINE_KIND))?;
        draft.or_set(table::RPC_ADDRESS, &listen.at(RPC_PORT))?;
        draft.or_set(table::P2P_LISTEN_ADDRESS, &listen.for_peers(P2P_PORT))?;
        let (app, eth) = match (host.role, plan.settings.value(table::ENGINE_KIND).as_str()) {
            (Role::Witness, _) => (String::new(), String::new()),
            (_, "evm") => (String::new(), listen.at(ETH_PORT)),
            (_, "engine-api") => (String::new(), listen.at(ETH_PORT_BESIDE_CLIENT)),
            _ => (listen.at(APP_PORT), String::new()),
        };
        draft.or_set(table::KV_LISTEN, &app)?;
        draft.or_set(table::ETH_ADDRESS, &eth)?;
        // A node that starts from a snapshot lacks the blocks before it.
        if is_public && draft.settings.value(table::NODE_KEEP_BLOCKS) == 0 {
            draft.or_set(table::SNAPSHOT_JOIN_BLOCKS, "0")?;
        }
        // Below a snapshot, a full node can fetch only what its peers have. It executes the archive's blocks instead.
        if host.role == Role::Full
            && draft.settings.value(table::NODE_KEEP_BLOCKS) == 0
            && plan.settings.value(table::NODE_KEEP_BLOCKS) > 0
            && draft.settings.non_empty(table::ARCHIVE_URL).is_some()
            && !host.settings.setting(table::SNAPSHOT_JOIN_BLOCKS).is_set()
        {
            draft.set(table::SNAPSHOT_JOIN_BLOCKS.name, "0")?;
        }
        if draft.is_voter() {
            draft.or_set(table::RAFT_ENABLE, "true")?;
            draft.or_set(table::RAFT_ROSTER, &[plan.roster(), plan.revocations()].concat().join("; "))?;
            draft.or_set(table::RAFT_NODE_ID, &host.name)?;
            draft.or_set(table::RAFT_WITNESS, &(host.role == Role::Witness).to_string())?;
            draft.or_set(table::RAFT_RAFT_ADDR, &listen.at(RAFT_PORT))?;
            draft.or_set(table::RAFT_ADVERTISE, &draft.dial(table::RAFT_RAFT_ADDR).unwrap_or_default())?;
            draft.or_set(table::CONTROL_ADDRESS, &listen.at(CONTROL_PORT))?;
            draft.or_set(table::RAFT_TLS_CA, &format!("{TLS_DIRECTORY}/ca.pem"))?;
            draft.or_set(table::RAFT_TLS_CERT, &format!("{TLS_DIRECTORY}/node.pem"))?;
            draft.or_set(table::RAFT_TLS_KEY, &format!("{TLS_DIRECTORY}/node.key"))?;
        }
        draft.state_defaults(plan)?;
        // A plan lists its proxies and full nodes, so the rest of a private network needs no exemption.
        if plan.is_ethereum() && host.role != Role::Witness {
            draft.or_set(table::ETH_EXEMPT_CLIENTS, "127.0.0.1,::1")?;
        }
        for (key, value) in batching::unset(&draft.settings) {
            draft.set(key, value)?;
        }
        draft.widen_ports(listen)?;
        Ok(draft)
    }

    /// Writes out the defaults that are weaker in 0.6.0. `upgrade.sh --program` gives that release these files.
    fn state_defaults(&mut self, plan: &Plan) -> Result<(), ConfigError> {
        self.state_default(table::NODE_STRICT_ENV)?;
        if self.is_voter() {
            self.state_default(table::CONTROL_STRICT_ACCESS)?;
            self.state_default(table::NODE_CONFIRM_TIP)?;
            self.state_default(table::RPC_READS)?;
            self.state_default(table::SEQUENCER_ACKNOWLEDGE)?;
            self.state_default(table::RAFT_DETECT_SILENCE)?;
        } else if self.settings.non_empty(table::DA_FORCED_INCLUSION_NAMESPACE).is_some() {
            self.state_default(table::DA_FORCED_OMISSION)?;
        }
        self.state_default(table::AUDIT_EMPTY_BLOCKS_PER_LINE)?;
        if !plan.is_ethereum() || self.host.role == Role::Witness {
            return Ok(());
        }
        self.state_default(table::ETH_CLIENT_RATE)?;
        self.state_default(table::ETH_CLIENT_CONCURRENCY)?;
        self.state_default(table::ETH_ORDER)?;
        self.state_default(table::ETH_MIN_TIP)?;
        self.state_default(table::ETH_PRIVATE_POOL)?;
        self.state_default(table::ETH_SENDER_TXS)?;
        self.state_default(table::ETH_MAX_TX_GAS)?;
        self.state_default(table::ETH_MAX_TX_TIP)?;
        if self.settings.value(table::ENGINE_KIND) == "evm" {
            self.state_default(table::ETH_CLIENT_FILTERS)?;
        }
        Ok(())
    }

    fn state_default<T>(&mut self, key: TypedKey<T>) -> Result<(), ConfigError> {
        self.or_set(key, self.settings.setting(key).key.default)
    }

    /// Makes each server that has only a port listen on the families under which this host may be dialled.
    fn widen_ports(&mut self, listen: Listen<'_>) -> Result<(), ConfigError> {
        for key in servers(&self.settings) {
            if let Some(address) = listen.widened(&self.settings.value(key)) {
                self.set(key.name, &address)?;
            }
        }
        Ok(())
    }

    /// Adds the addresses of the other hosts.
    fn connect(&mut self, plan: &Plan, all: &[Self], peer_ids: &PeerIds<'_>) -> Result<(), ConfigError> {
        let own = self.host;
        let others = || all.iter().filter(|other| other.host.name != own.name);
        let with_role = |role| others().filter(move |other| other.host.role == role);
        if self.is_voter() {
            self.extend(table::RAFT_JOIN, others().filter(|other| other.is_voter()).map(Self::raft_address))?;
        }
        if own.role == Role::Witness {
            return Ok(());
        }
        let peers = with_role(Role::Member).chain(with_role(Role::Full));
        self.extend(table::P2P_PEERS, peers.filter_map(|other| other.peer_address(peer_ids)))?;
        if !plan.is_ethereum() {
            return Ok(());
        }
        // Members trust the balancer in any case, so that the URL can move between the roles at any time.
        if own.role == Role::Member || plan.is_public_full_node(own) {
            self.extend(table::ETH_PROXIES, plan.balancer.addresses.iter().map(IpAddr::to_string))?;
        }
        if own.role == Role::Full {
            let members = with_role(Role::Member).filter_map(|member| member.dial(table::ETH_ADDRESS));
            return self.extend(table::ETH_FORWARD, members.map(|address| format!("http://{address}")));
        }
        let full_nodes = with_role(Role::Full).filter_map(|full| full.host.ip());
        self.extend(table::ETH_EXEMPT_CLIENTS, full_nodes.map(|ip| ip.to_string()))
    }

    fn finish(mut self, all: &[Self], out: &Path) -> Result<Node<'a>, ConfigError> {
        let directory = host_directory(out, self.host);
        let home = directory.join(HOME);
        let (config, warnings) = rules::build(&home, self.settings.clone())?;
        // The unit provides the passphrase.
        Config { passphrase_file: Some(PathBuf::new()), ..config.clone() }.check_start()?;
        let mut new_chain = None;
        if self.host.is_spare {
            new_chain = Some(config.settings.clone());
        } else if self.is_voter() {
            let voters = all.iter().filter(|one| one.is_voter() && !one.host.is_spare);
            self.set(table::RAFT_JOIN.name, "")?;
            self.extend(
                table::RAFT_PEERS,
                voters.map(|one| format!("{}@{}", one.host.name, one.raft_address())),
            )?;
            new_chain = Some(rules::build(&home, self.settings)?.0.settings);
        }
        Ok(Node { host: self.host, directory, config, new_chain, warnings })
    }

    fn is_voter(&self) -> bool {
        self.host.role != Role::Full
    }

    fn raft_address(&self) -> String {
        self.settings.value(table::RAFT_ADVERTISE)
    }

    fn dial(&self, key: TypedKey<String>) -> Option<String> {
        dial(self.host, &self.settings.value(key))
    }

    /// Returns this host's entry in the others' `p2p.peers`.
    fn peer_address(&self, peer_ids: &PeerIds<'_>) -> Option<String> {
        let listen = self.settings.value(table::P2P_LISTEN_ADDRESS);
        let (_, port) = listen.rsplit_once("/tcp/")?;
        Some(format!("{}/tcp/{port}/p2p/{}", multiaddr(self.host), peer_ids.get(self.host.name.as_str())?))
    }

    fn set(&mut self, name: &str, text: &str) -> Result<(), ConfigError> {
        let key = table::find(name).expect("the name comes from the table");
        self.settings.set(key, text, self.host.source.clone())
    }

    /// Sets a key unless the plan does.
    fn or_set<T>(&mut self, key: TypedKey<T>, text: &str) -> Result<(), ConfigError> {
        if self.settings.setting(key).is_set() { Ok(()) } else { self.set(key.name, text) }
    }

    /// Appends to a list the entries that it lacks.
    fn extend(
        &mut self,
        key: TypedKey<Vec<String>>,
        more: impl Iterator<Item = String>,
    ) -> Result<(), ConfigError> {
        let given = self.settings.value(key);
        let more: Vec<_> = more.filter(|entry| !given.contains(entry)).collect();
        self.set(key.name, &[given, more].concat().join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_nodes_trust_the_key_that_a_rotation_leaves() {
        for (held, expected) in
            [(vec![1_u8], None), (vec![1, 2], None), (vec![2], Some(2)), (vec![2, 3], None)]
        {
            let held = held.iter().map(|byte| Hash([*byte; 32])).collect();
            assert_eq!(rotated_key(&held, &[1; 32]), expected.map(|byte| Hash([byte; 32])), "{held:?}");
        }
    }
}
