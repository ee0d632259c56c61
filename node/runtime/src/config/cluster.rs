//! Settings of a multi-node cluster: this node's addresses, and how it first finds the other members.

use std::collections::{BTreeMap, BTreeSet};

use baton_messages::roster::Roster;

use crate::config::key::TypedKey;
use crate::config::settings::{Settings, contradiction};
use crate::config::text::bindable;
use crate::config::{ConfigError, Source, table};

/// The addresses through which this node and the other members connect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// `host:port` to bind.
    pub listen: String,
    /// `host:port` that the other members dial.
    pub advertise: String,
    /// The bootstrap mode, used while the node belongs to no cluster.
    pub first: BootstrapMode,
    /// Dial addresses by member name. They override the addresses in the Raft membership.
    pub dial: BTreeMap<String, String>,
}

impl Cluster {
    /// Returns all addresses that are bound or dialled.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = &str> {
        let others: Vec<&str> = match &self.first {
            BootstrapMode::Alone => vec![],
            BootstrapMode::Peers(peers) => peers.iter().map(|peer| peer.address.as_str()).collect(),
            BootstrapMode::Join(addresses) => addresses.iter().map(String::as_str).collect(),
        };
        let dialled = self.dial.values().map(String::as_str);
        [self.listen.as_str(), self.advertise.as_str()].into_iter().chain(others).chain(dialled)
    }
}

/// The bootstrap mode of a node that belongs to no cluster yet. It is ignored once the node is a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapMode {
    /// Form a single-node cluster. Other members can be added later.
    Alone,
    /// Form a cluster with these peers, which include this node. If a peer already has a cluster, join that
    /// cluster.
    Peers(Vec<Peer>),
    /// Join the cluster of any member that replies at one of these addresses.
    Join(Vec<String>),
}

/// An initial member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Peer {
    pub name: String,
    /// The member's `host:port`.
    pub address: String,
}

/// An error in a list of `name@host:port` entries.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum EntryError {
    /// An entry is malformed.
    #[error("{0:?} must be name@host:port, like node2@10.0.0.2:5001")]
    Form(String),
    /// An entry's name is not valid in a certificate.
    #[error("the name in {0:?} {NAME}")]
    Name(String),
    /// Two entries have the same name. Case is ignored, as it is in certificates.
    #[error("two members have the name {0}")]
    SameName(String),
    /// Two entries have the same address.
    #[error("two members have the address {0}")]
    SameAddress(String),
}

/// Returns whether the settings make this node a member of a multi-node cluster.
pub(crate) fn is_wanted(s: &Settings) -> bool {
    s.value(table::RAFT_ENABLE) || s.value(table::RAFT_WITNESS) || !s.value(table::RAFT_JOIN).is_empty()
}

/// Builds the cluster settings, if clustering is enabled and a listen address is set. Call [`check`] first.
pub(super) fn typed(s: &Settings) -> Option<Cluster> {
    let listen = s.value(table::RAFT_RAFT_ADDR);
    if !is_wanted(s) || listen.is_empty() {
        return None;
    }
    let advertise = advertise(s);
    let join = s.value(table::RAFT_JOIN);
    let first = match peers(s) {
        Ok(_) if !join.is_empty() => BootstrapMode::Join(join),
        Ok(mut peers) if !peers.is_empty() => {
            let own = Peer { name: s.node_id(), address: advertise.clone() };
            if !peers.iter().any(|peer| peer.name == own.name) {
                peers.push(own);
            }
            peers.sort();
            BootstrapMode::Peers(peers)
        }
        Ok(_) | Err(_) => BootstrapMode::Alone,
    };
    let dial = entries(s, table::RAFT_DIAL).unwrap_or_default();
    let dial = dial.into_iter().map(|Peer { name, address }| (name, address)).collect();
    Some(Cluster { listen: bindable(listen), advertise, first, dial })
}

/// Checks that the settings describe a valid cluster member.
pub(super) fn check(s: &Settings) -> Result<(), ConfigError> {
    if !is_wanted(s) {
        return Ok(());
    }
    for member in [table::RAFT_ENABLE, table::RAFT_WITNESS] {
        if s.value(member) && !s.value(table::NODE_AGGREGATOR) {
            let rule =
                "cluster members produce blocks: set node.aggregator to true, or unset the other setting";
            return Err(contradiction(s, member, table::NODE_AGGREGATOR, rule));
        }
    }
    // `raft.enable: false` conflicts with being a member only if the operator chose that value. An older generated
    // `evnode.yaml` contains the value by default. Only a flag or an environment variable therefore counts as
    // the operator's choice.
    let is_explicit = matches!(s.setting(table::RAFT_ENABLE).source, Source::Flag(_) | Source::Env(_));
    if is_explicit && !s.value(table::RAFT_ENABLE) {
        let rule = "the first makes this node a cluster member: unset one of them";
        return Err(if s.value(table::RAFT_JOIN).is_empty() {
            contradiction(s, table::RAFT_WITNESS, table::RAFT_ENABLE, rule)
        } else {
            contradiction(s, table::RAFT_JOIN, table::RAFT_ENABLE, rule)
        });
    }
    let others = [table::RAFT_PEERS, table::RAFT_JOIN].into_iter().filter(|key| !s.value(*key).is_empty());
    let others: Vec<_> = others.collect();
    if let [peers, join] = others[..] {
        let rule = "a node either forms a cluster with peers or joins an existing one: unset one of them";
        return Err(contradiction(s, peers, join, rule));
    }
    if s.value(table::RAFT_WITNESS) && others.is_empty() {
        return Err(ConfigError::NotSet {
            key: table::RAFT_JOIN.name,
            rule: "a witness cannot produce blocks alone: set raft.join or raft.peers",
        });
    }
    if s.value(table::RAFT_RAFT_ADDR).is_empty() {
        if others.is_empty() {
            return Ok(());
        }
        return Err(ConfigError::NotSet {
            key: table::RAFT_RAFT_ADDR.name,
            rule: "a cluster member needs a listen address for the others, like 10.0.0.1:5001",
        });
    }
    check_name(s)?;
    check_advertised(s)?;
    for address in s.value(table::RAFT_JOIN) {
        if !is_dialled(&address) {
            let rule = format!("{address:?} must be host:port, like 10.0.0.1:5001");
            return Err(s.setting(table::RAFT_JOIN).bad_value(&rule));
        }
    }
    entries(s, table::RAFT_DIAL).map_err(|rule| s.setting(table::RAFT_DIAL).bad_value(&rule.to_string()))?;
    let peers = peers(s).map_err(|rule| s.setting(table::RAFT_PEERS).bad_value(&rule.to_string()))?;
    check_own_entry(s, &peers)
}

/// Checks the node's name, which identifies the member and appears in its certificate.
fn check_name(s: &Settings) -> Result<(), ConfigError> {
    if s.value(table::RAFT_NODE_ID).is_empty() && has_others(s) {
        return Err(ConfigError::NotSet {
            key: table::RAFT_NODE_ID.name,
            rule: "every cluster member needs a unique name, like node1",
        });
    }
    if is_name(&s.node_id()) { Ok(()) } else { Err(s.setting(table::RAFT_NODE_ID).bad_value(NAME)) }
}

fn has_others(s: &Settings) -> bool {
    !s.value(table::RAFT_PEERS).is_empty() || !s.value(table::RAFT_JOIN).is_empty()
}

fn check_advertised(s: &Settings) -> Result<(), ConfigError> {
    if is_dialled(&advertise(s)) {
        return Ok(());
    }
    if s.value(table::RAFT_ADVERTISE).is_empty() {
        return Err(contradiction(
            s,
            table::RAFT_RAFT_ADDR,
            table::RAFT_ADVERTISE,
            "members cannot dial a wildcard or port 0: set raft.advertise to the address that they can dial",
        ));
    }
    let rule = "must be a host:port that other members can dial, not a wildcard";
    Err(s.setting(table::RAFT_ADVERTISE).bad_value(rule))
}

/// Checks that this node's entry in `peers` is consistent. An entry with this node's name must have this
/// node's advertised address, and vice versa. The list may also omit this node.
fn check_own_entry(s: &Settings, peers: &[Peer]) -> Result<(), ConfigError> {
    let (name, address) = (s.node_id(), advertise(s));
    for peer in peers {
        if peer.name.eq_ignore_ascii_case(&name) && peer.address != address {
            let rule = format!(
                "the list has {} for this node, which advertises {address}: correct one of them",
                peer.address
            );
            return Err(contradiction(s, table::RAFT_PEERS, address_key(s), &rule));
        }
        if peer.address == address && !peer.name.eq_ignore_ascii_case(&name) {
            let rule =
                format!("the list has this node's address under the name {}: use the same name", peer.name);
            return Err(contradiction(s, table::RAFT_PEERS, table::RAFT_NODE_ID, &rule));
        }
    }
    Ok(())
}

fn address_key(s: &Settings) -> TypedKey<String> {
    if s.value(table::RAFT_ADVERTISE).is_empty() { table::RAFT_RAFT_ADDR } else { table::RAFT_ADVERTISE }
}

/// Returns the address that the other members dial.
fn advertise(s: &Settings) -> String {
    let configured = s.value(table::RAFT_ADVERTISE);
    if configured.is_empty() { bindable(s.value(table::RAFT_RAFT_ADDR)) } else { configured }
}

/// Parses the initial members in `raft.peers`, without adding this node.
fn peers(s: &Settings) -> Result<Vec<Peer>, EntryError> {
    if !s.value(table::RAFT_ENABLE) && !s.value(table::RAFT_WITNESS) {
        return Ok(vec![]);
    }
    entries(s, table::RAFT_PEERS)
}

/// Parses a list of `name@host:port` entries, whose names and addresses must be unique.
fn entries(s: &Settings, key: TypedKey<Vec<String>>) -> Result<Vec<Peer>, EntryError> {
    let peers = s.value(key).iter().map(|entry| peer(entry)).collect::<Result<Vec<_>, _>>()?;
    let (mut names, mut addresses) = (BTreeSet::new(), BTreeSet::new());
    for peer in &peers {
        if !names.insert(peer.name.to_ascii_lowercase()) {
            return Err(EntryError::SameName(peer.name.clone()));
        }
        if !addresses.insert(&peer.address) {
            return Err(EntryError::SameAddress(peer.address.clone()));
        }
    }
    Ok(peers)
}

const NAME: &str =
    "must be at most 63 letters, digits, dots, hyphens and underscores, a letter or digit first and last";

fn peer(entry: &str) -> Result<Peer, EntryError> {
    let wrong = || EntryError::Form(entry.to_owned());
    let (name, address) = entry.split_once('@').ok_or_else(wrong)?;
    if !is_name(name) {
        return Err(EntryError::Name(entry.to_owned()));
    }
    if !is_dialled(address) {
        return Err(wrong());
    }
    Ok(Peer { name: name.to_owned(), address: address.to_owned() })
}

/// Returns whether `text` is a valid node name, which must be usable as a DNS name in a certificate.
#[must_use]
pub fn is_name(text: &str) -> bool {
    let edge = |letter: Option<char>| letter.is_some_and(|letter| letter.is_ascii_alphanumeric());
    let inside = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_');
    let is_label = |label: &str| {
        label.chars().all(inside) && !label.is_empty() && !label.starts_with('-') && !label.ends_with('-')
    };
    text.len() <= 63
        && text.split('.').all(is_label)
        && edge(text.chars().next())
        && edge(text.chars().last())
}

/// Returns whether `address` can be dialled: it needs a non-wildcard host and a non-zero port.
#[must_use]
pub fn is_dialled(address: &str) -> bool {
    crate::config::value::is_host_port(address) && !is_wildcard(address) && !address.ends_with(":0")
}

/// Returns whether `address` means all interfaces of the machine.
fn is_wildcard(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or("", |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']');
    host.is_empty() || host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_unspecified())
}

/// Returns whether `address` is reachable from this machine only.
pub fn is_loopback(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or("", |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']');
    host == "localhost" || host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Returns the address to advertise to clients for a server that listens on `bound`.
///
/// If the setting `key` is set, its value is returned. Otherwise the result is `bound`, with two exceptions:
///
/// - A wildcard host is replaced by the host that this node advertises for Raft.
/// - A loopback address yields an empty string if the cluster spans several machines.
pub(super) fn advertised(s: &Settings, key: TypedKey<String>, bound: &str) -> String {
    let configured = s.value(key);
    if !configured.is_empty() {
        return configured;
    }
    let host = |address: &str| address.rsplit_once(':').map(|(host, _)| host.to_owned());
    if is_loopback(bound) && is_dialled(&advertise(s)) && !is_loopback(&advertise(s)) {
        // A client on another machine could not use a loopback address.
        return String::new();
    }
    let port = bound.rsplit_once(':').map_or("", |(_, port)| port);
    match host(&advertise(s)).filter(|_| is_wildcard(bound) && is_dialled(&advertise(s))) {
        Some(host) => format!("{host}:{port}"),
        None => bound.to_owned(),
    }
}

/// Returns the roster in `raft.roster`, if that has statements.
pub fn first_roster(s: &Settings) -> Result<Option<Roster>, ConfigError> {
    let statements = s.non_empty(table::RAFT_ROSTER);
    let roster =
        statements.map(|text| Roster::default().edited(&text.split([';', '\n']).collect::<Vec<_>>()));
    roster.transpose().map_err(|rule| s.setting(table::RAFT_ROSTER).bad_value(&rule))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Config, Env, Flags};

    fn load(given: &[(&'static str, &str)]) -> Result<Config, ConfigError> {
        let always = [
            ("node.aggregator", "true"),
            ("raft.tls.ca", "ca.pem"),
            ("raft.tls.cert", "node.pem"),
            ("raft.tls.key", "node.key"),
        ];
        let all = always.iter().chain(given).map(|(key, value)| (*key, (*value).to_owned()));
        let loaded = Config::without_file(std::path::Path::new("/h"), &Flags(all.collect()), &Env::default());
        loaded.map(|(config, _)| config)
    }

    /// Returns the key that is reported as missing.
    fn missing(given: &[(&'static str, &str)]) -> &'static str {
        match load(given) {
            Err(ConfigError::NotSet { key, .. }) => key,
            other => panic!("{given:?}: {other:?}"),
        }
    }

    /// Returns the two keys that are reported as conflicting.
    fn conflict(given: &[(&'static str, &str)]) -> [&'static str; 2] {
        match load(given) {
            Err(ConfigError::Contradiction { one, other, .. }) => [one.key, other.key],
            other => panic!("{given:?}: {other:?}"),
        }
    }

    /// Returns the key whose value is refused, and the violated rule.
    fn broken(given: &[(&'static str, &str)]) -> (String, String) {
        match load(given) {
            Err(ConfigError::BadValue { key, rule, .. }) => (key, rule),
            other => panic!("{given:?}: {other:?}"),
        }
    }

    fn cluster(given: &[(&'static str, &str)]) -> Cluster {
        load(given).unwrap().raft.cluster.unwrap()
    }

    const MEMBER: [(&str, &str); 3] =
        [("raft.enable", "true"), ("raft.node_id", "a"), ("raft.raft_addr", "10.0.0.1:5001")];

    fn with(more: &[(&'static str, &'static str)]) -> Vec<(&'static str, &'static str)> {
        MEMBER.iter().chain(more).copied().collect()
    }

    fn peer(name: &str, address: &str) -> Peer {
        Peer { name: name.to_owned(), address: address.to_owned() }
    }

    #[test]
    fn the_peer_list_may_include_or_omit_this_node() {
        let without = cluster(&with(&[("raft.peers", "c@10.0.0.3:5001, b@10.0.0.2:5001")]));
        let all = "a@10.0.0.1:5001,b@10.0.0.2:5001,c@10.0.0.3:5001";
        assert_eq!(without, cluster(&with(&[("raft.peers", all)])));
        let peers =
            ["a", "b", "c"].into_iter().zip(1..).map(|(name, i)| peer(name, &format!("10.0.0.{i}:5001")));
        assert_eq!(without.first, BootstrapMode::Peers(peers.collect()));
    }

    #[test]
    fn a_member_without_others_is_a_cluster_of_one_that_can_grow() {
        assert_eq!(cluster(&MEMBER).first, BootstrapMode::Alone);
        assert_eq!(load(&[("raft.enable", "true")]).unwrap().raft.cluster, None);
        assert_eq!(load(&MEMBER[1..]).unwrap().raft.cluster, None, "it is not enabled");
    }

    #[test]
    fn a_wildcard_listen_address_requires_an_advertised_address() {
        for bind in ["0.0.0.0:5001", "[::]:5001", ":5001", "10.0.0.1:0"] {
            let given = [("raft.enable", "true"), ("raft.node_id", "a"), ("raft.raft_addr", bind)];
            assert_eq!(conflict(&given), ["raft.raft_addr", "raft.advertise"], "{bind}");
            let configured = [&given[..], &[("raft.advertise", "a.example:5001")]].concat();
            assert_eq!(cluster(&configured).advertise, "a.example:5001");
        }
        let configured = with(&[("raft.advertise", "0.0.0.0:5001")]);
        assert_eq!(broken(&configured).0, "raft.advertise");
    }

    #[test]
    fn addresses_advertised_to_clients_have_no_wildcard() {
        let config = load(&with(&[("rpc.address", "0.0.0.0:7331"), ("kv.listen", ":9090")])).unwrap();
        assert_eq!((&*config.rpc.address, &*config.rpc.advertise), ("0.0.0.0:7331", "10.0.0.1:7331"));
        assert_eq!(config.kv.advertise, "10.0.0.1:9090");
        let config = load(&with(&[("rpc.advertise", "a.example:80"), ("kv.listen", "")])).unwrap();
        assert_eq!((&*config.rpc.advertise, &*config.kv.advertise), ("a.example:80", ""));
    }

    #[test]
    fn a_joining_node_needs_only_its_name_and_address() {
        let given = with(&[("raft.join", "10.0.0.2:5001,10.0.0.3:5001")]);
        assert_eq!(cluster(&given[1..]), cluster(&given));
        let BootstrapMode::Join(addresses) = cluster(&given).first else { panic!("{given:?}") };
        assert_eq!(addresses, ["10.0.0.2:5001", "10.0.0.3:5001"]);
    }

    #[test]
    fn a_witness_has_no_intake_and_needs_no_da_and_no_key() {
        let config = load(&with(&[("raft.witness", "true"), ("raft.join", "10.0.0.2:5001")])).unwrap();
        assert!(config.raft.witness && config.kv.listen.is_none());
        assert_eq!(config.check_start(), Ok(()));
    }

    #[test]
    fn a_cluster_without_tls_needs_loopback_and_an_explicit_opt_in() {
        let plain = [("raft.tls.ca", ""), ("raft.tls.cert", ""), ("raft.tls.key", "")];
        let local = [("raft.raft_addr", "127.0.0.1:5001"), ("raft.peers", "b@127.0.0.1:5002")];
        let without = [&MEMBER[..], &plain, &local].concat();
        assert_eq!(missing(&without), "raft.tls.ca");
        assert!(load(&without).unwrap_err().to_string().contains("baton tls"));
        let configured = [&MEMBER[..], &plain, &local, &[("raft.tls.insecure_loopback", "true")]].concat();
        assert!(load(&configured).is_ok());
        for (key, other) in [
            ("raft.peers", "b@10.0.0.2:5002"),
            ("raft.raft_addr", "0.0.0.0:5001"),
            ("raft.advertise", "a.example:5001"),
        ] {
            let mut configured = configured.clone();
            configured.push((key, other));
            if key == "raft.raft_addr" {
                configured.push(("raft.advertise", "127.0.0.1:5001"));
            }
            assert_eq!(conflict(&configured), ["raft.tls.insecure_loopback", "raft.raft_addr"], "{key}");
        }
    }

    #[test]
    fn invalid_member_settings_are_refused_by_key() {
        let peers = ("raft.peers", "b@10.0.0.2:5001");
        let (enable, join) = (("raft.enable", "true"), ("raft.join", "10.0.0.2:5001"));
        assert_eq!(missing(&[enable, ("raft.node_id", "a"), peers]), "raft.raft_addr");
        assert_eq!(missing(&[enable, ("raft.raft_addr", "10.0.0.1:1"), peers]), "raft.node_id");
        assert_eq!(missing(&with(&[("raft.witness", "true")])), "raft.join");
        assert_eq!(conflict(&with(&[peers, join])), ["raft.peers", "raft.join"]);
        assert_eq!(conflict(&[("raft.enable", "false"), ("raft.join", "h:1")]), ["raft.join", "raft.enable"]);
        let own = |peers| conflict(&with(&[("raft.peers", peers)]));
        assert_eq!(own("b@10.0.0.1:5001"), ["raft.peers", "raft.node_id"]);
        assert_eq!(own("a@10.0.0.9:5001"), ["raft.peers", "raft.raft_addr"]);
        assert_eq!(broken(&with(&[("raft.node_id", "a b")])), ("raft.node_id".to_owned(), NAME.to_owned()));
        assert_eq!(broken(&with(&[("raft.join", "nowhere")])).0, "raft.join");
    }

    #[test]
    fn each_peer_has_a_name_and_an_address_of_its_own() {
        for entry in ["10.0.0.2:5001", "b@10.0.0.2", "b@0.0.0.0:5001"] {
            refuses_peers(entry, &EntryError::Form(entry.to_owned()));
        }
        refuses_peers("b!@10.0.0.2:5001", &EntryError::Name("b!@10.0.0.2:5001".to_owned()));
        refuses_peers("b@h:1,b@h:2", &EntryError::SameName("b".to_owned()));
        refuses_peers("b@h:1,c@h:1", &EntryError::SameAddress("h:1".to_owned()));
    }

    #[track_caller]
    fn refuses_peers(peers: &'static str, reason: &EntryError) {
        assert_eq!(broken(&with(&[("raft.peers", peers)])), ("raft.peers".to_owned(), reason.to_string()));
    }
}
