//! Rules for how a node without a membership forms or joins a cluster. This module does no I/O.
//!
//! A node with listed peers never forms a cluster alone (hazard E4). If any listed peer belongs to a cluster,
//! the node joins that cluster.
//!
//! A new cluster forms only if all listed peers reply, none of them belongs to a cluster, and all have the
//! same peer list. The node whose name sorts first then forms the cluster. It records every peer's storage
//! UUID in the membership.

use std::collections::{BTreeMap, BTreeSet};

use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{Member, MemberId};
use uuid::Uuid;

use crate::consensus::members::wire::Identity;

/// An entry in the peer list of a new cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Peer {
    pub name: String,
    /// The peer's cluster transport address.
    pub address: String,
}

/// How a node forms or joins a cluster. Ignored once the node has a membership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Bootstrap {
    /// Form a single-node cluster.
    #[default]
    Sole,
    /// Form a cluster with these peers, or join their cluster. The list may include this node.
    Peers(Vec<Peer>),
    /// Join the cluster of the nodes at these addresses.
    Join(Vec<String>),
}

impl Bootstrap {
    /// Returns the sorted names of the new cluster's members, including this node. Empty without a peer list.
    #[must_use]
    pub(crate) fn names(&self, own: &str) -> Vec<String> {
        match self {
            Self::Sole | Self::Join(_) => vec![],
            Self::Peers(peers) => {
                let listed = peers.iter().map(|peer| peer.name.clone());
                listed.chain([own.to_owned()]).collect::<BTreeSet<_>>().into_iter().collect()
            }
        }
    }

    /// Returns the addresses of the listed nodes, excluding this node.
    #[must_use]
    pub(crate) fn addresses(&self, own: &Member) -> Vec<String> {
        let all: Vec<&str> = match self {
            Self::Sole => vec![],
            Self::Peers(peers) => {
                let others = peers.iter().filter(|peer| peer.name != own.name);
                others.map(|peer| peer.address.as_str()).collect()
            }
            Self::Join(addresses) => addresses.iter().map(String::as_str).collect(),
        };
        all.into_iter().filter(|address| *address != own.address).map(str::to_owned).collect()
    }
}

/// The next bootstrap action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Form the cluster with these voters.
    Initialise(BTreeMap<MemberId, Member>),
    /// Send a join request to the cluster members at these addresses.
    Join(Vec<String>),
    /// Wait, then query the listed nodes again.
    Wait(WaitReason),
}

/// The reason why a node cannot form or join a cluster yet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WaitReason {
    /// A listed node belongs to a different cluster than this node.
    #[error("{address} belongs to cluster {cluster}, this node to another one")]
    OtherCluster {
        /// The other node's address.
        address: String,
        /// The other node's cluster id, or `none` if its store was created before cluster ids were
        /// introduced.
        cluster: String,
    },
    /// Some listed nodes do not reply. Contains each address with its error.
    #[error("waiting for {}", .0.join(", "))]
    NoReply(Vec<String>),
    /// This node is configured to join, but no listed node belongs to a cluster.
    #[error("none of the nodes in raft.join belongs to a cluster yet")]
    NoCluster,
    /// Another node has a different peer list.
    #[error(
        "{address} ({name}) wants to form a cluster of {theirs:?}, this node of {ours:?}: correct raft.peers"
    )]
    OtherList {
        /// The other node's address.
        address: String,
        name: String,
        /// The names in the other node's list.
        theirs: Vec<String>,
        /// The names in this node's list.
        ours: Vec<String>,
    },
    /// A leader has already added a listed node, so a cluster exists.
    #[error("{address} ({name}) was already added to cluster {cluster}")]
    Added {
        /// The added node's address.
        address: String,
        name: String,
        cluster: Uuid,
    },
    /// Two nodes have the same name.
    #[error("two nodes are called {0}")]
    SameName(String),
    /// These names are in the peer list, but no node reported them, although every listed address replied.
    #[error("no listed address belongs to {0:?}: check names and addresses")]
    NotFound(Vec<String>),
    /// Two nodes have the same storage UUID.
    #[error("two nodes have the same storage: one is a copy")]
    Copy,
    /// Another node will form the cluster, because its name sorts first.
    #[error("waiting for {0} to form the cluster")]
    First(String),
    /// A cluster exists, but has no leader to add this node.
    #[error("the cluster has no leader now")]
    NoLeader,
}

/// Chooses the next action from the replies of the listed nodes.
#[must_use]
pub(crate) fn decide(
    bootstrap: &Bootstrap,
    own: &Member,
    cluster: Option<Uuid>,
    answers: &BTreeMap<String, Result<Identity, String>>,
) -> Step {
    let mut found = vec![];
    let mut missing = vec![];
    for (address, answer) in answers {
        match answer {
            // This node reached itself through an alias of its address.
            Ok(identity) if identity.member.storage == own.storage => {}
            Ok(identity) => found.push((address, identity)),
            Err(reason) => missing.push(format!("{address} ({reason})")),
        }
    }
    let (joined, empty): (Vec<_>, Vec<_>) = found.into_iter().partition(|(_, identity)| identity.initialised);
    let (ours, others): (Vec<_>, Vec<_>) =
        joined.into_iter().partition(|(_, identity)| cluster.is_none() || identity.cluster == cluster);
    if !ours.is_empty() {
        return Step::Join(ours.into_iter().map(|(address, _)| address.clone()).collect());
    }
    if let Some((address, identity)) = others.first() {
        let address = (*address).clone();
        let cluster = identity.cluster.map_or_else(|| "none".to_owned(), |cluster| cluster.to_string());
        return Step::Wait(WaitReason::OtherCluster { address, cluster });
    }
    if !missing.is_empty() {
        if planted(Mutation::FormAlone) {
            return Step::Initialise(BTreeMap::from([(MemberId::of(own.storage), own.clone())]));
        }
        return Step::Wait(WaitReason::NoReply(missing));
    }
    match bootstrap {
        Bootstrap::Sole => Step::Initialise(BTreeMap::from([(MemberId::of(own.storage), own.clone())])),
        Bootstrap::Join(_) => Step::Wait(WaitReason::NoCluster),
        Bootstrap::Peers(peers) => form(bootstrap, peers, own, &empty),
    }
}

fn form(bootstrap: &Bootstrap, peers: &[Peer], own: &Member, empty: &[(&String, &Identity)]) -> Step {
    let names = bootstrap.names(&own.name);
    let mut members = BTreeMap::from([(own.name.clone(), own.clone())]);
    for (address, identity) in empty {
        let name = &identity.member.name;
        let address = (*address).clone();
        let theirs = identity.forming.clone();
        if theirs != names {
            let waiting = WaitReason::OtherList { address, name: name.clone(), theirs, ours: names };
            return Step::Wait(waiting);
        }
        // This peer has a cluster id but no membership yet. It got the id from a leader, so a cluster already
        // exists.
        if let Some(cluster) = identity.cluster {
            return Step::Wait(WaitReason::Added { address, name: name.clone(), cluster });
        }
        let listed = peers.iter().find(|peer| peer.name == *name);
        let address = listed.map_or(address, |peer| peer.address.clone());
        let member = Member { address, ..identity.member.clone() };
        if members.insert(name.clone(), member).is_some() {
            return Step::Wait(WaitReason::SameName(name.clone()));
        }
    }
    let found: Vec<String> = members.keys().cloned().collect();
    if found != names {
        let missing = names.into_iter().filter(|name| !members.contains_key(name));
        return Step::Wait(WaitReason::NotFound(missing.collect()));
    }
    let all_storages: BTreeSet<_> = members.values().map(|member| member.storage).collect();
    if all_storages.len() < members.len() {
        return Step::Wait(WaitReason::Copy);
    }
    match names.first() {
        Some(first) if *first != own.name => Step::Wait(WaitReason::First(first.clone())),
        Some(_) | None => Step::Initialise(
            members.into_values().map(|member| (MemberId::of(member.storage), member)).collect(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str) -> Member {
        let storage = Uuid::from_u64_pair(name.bytes().map(u64::from).sum(), 0);
        Member { name: name.into(), address: format!("{name}:1"), storage, witness: false }
    }

    fn peers(names: &[&str]) -> Bootstrap {
        let peer = |name: &&str| Peer { name: (*name).to_owned(), address: format!("{name}:1") };
        Bootstrap::Peers(names.iter().map(peer).collect())
    }

    fn empty(name: &str) -> Result<Identity, String> {
        let forming = vec!["a".to_owned(), "b".to_owned(), "c".to_owned()];
        Ok(Identity { member: member(name), forming, ..Identity::default() })
    }

    fn step(own: &str, answers: &[(&str, Result<Identity, String>)]) -> Step {
        let answers = answers.iter().map(|(name, answer)| (format!("{name}:1"), answer.clone())).collect();
        decide(&peers(&["a", "b", "c"]), &member(own), None, &answers)
    }

    #[test]
    fn the_first_node_by_name_forms_the_cluster_if_all_are_empty() {
        let answers = [("b", empty("b")), ("c", empty("c"))];
        let all = ["a", "b", "c"].map(|name| (MemberId::of(member(name).storage), member(name)));
        assert_eq!(step("a", &answers), Step::Initialise(all.into()));
        let second = step("b", &[("a", empty("a")), ("c", empty("c"))]);
        assert_eq!(second, Step::Wait(WaitReason::First("a".into())));
    }

    #[test]
    fn the_peer_list_may_include_or_omit_this_node() {
        for listed in [&["a", "b", "c"][..], &["b", "c"]] {
            assert_eq!(peers(listed).names("a"), ["a", "b", "c"]);
            assert_eq!(peers(listed).addresses(&member("a")), ["b:1", "c:1"]);
        }
    }

    #[test]
    fn the_first_node_waits_for_every_listed_peer() {
        let missing = step("a", &[("b", empty("b")), ("c", Err("unreachable".into()))]);
        assert_eq!(missing, Step::Wait(WaitReason::NoReply(vec!["c:1 (unreachable)".into()])));
    }

    #[test]
    fn an_existing_cluster_is_joined_even_if_a_peer_is_unreachable() {
        let mut joined = empty("b").expect("is one");
        joined.initialised = true;
        joined.cluster = Some(Uuid::from_u128(1));
        let answers = [("b", Ok(joined)), ("c", Err("unreachable".into()))];
        assert_eq!(step("a", &answers), Step::Join(vec!["b:1".into()]));
    }

    #[test]
    fn no_cluster_forms_if_member_lists_differ_or_names_are_missing() {
        let mut other = empty("c").expect("is one");
        other.forming = vec!["c".into()];
        let differs = step("a", &[("b", empty("b")), ("c", Ok(other))]);
        assert!(
            matches!(&differs, Step::Wait(WaitReason::OtherList { theirs, .. }) if *theirs == ["c"]),
            "{differs:?}"
        );
        let twice = step("a", &[("b", empty("b")), ("c", empty("b"))]);
        assert_eq!(twice, Step::Wait(WaitReason::SameName("b".into())));
        let missing = step("a", &[("b", empty("b"))]);
        assert_eq!(missing, Step::Wait(WaitReason::NotFound(vec!["c".into()])));
    }

    #[test]
    fn no_cluster_forms_if_two_nodes_share_a_storage_id() {
        let mut copy = empty("c").expect("is one");
        copy.member.storage = member("b").storage;
        assert_eq!(step("a", &[("b", empty("b")), ("c", Ok(copy))]), Step::Wait(WaitReason::Copy));
    }

    #[test]
    fn a_node_already_added_to_a_cluster_does_not_count_as_empty() {
        let ours = Uuid::from_u128(1);
        let given = Identity { cluster: Some(ours), ..empty("b").expect("is one") };
        let answers = BTreeMap::from([("b:1".to_owned(), Ok(given)), ("c:1".to_owned(), empty("c"))]);
        for own in [None, Some(ours)] {
            let added = WaitReason::Added { address: "b:1".into(), name: "b".into(), cluster: ours };
            assert_eq!(decide(&peers(&["a", "b", "c"]), &member("a"), own, &answers), Step::Wait(added));
        }
    }

    #[test]
    fn a_store_of_one_cluster_never_joins_another() {
        let mut joined = empty("b").expect("is one");
        joined.initialised = true;
        joined.cluster = Some(Uuid::from_u128(1));
        let answers = BTreeMap::from([("b:1".to_owned(), Ok(joined))]);
        let ours = Some(Uuid::from_u128(2));
        let other =
            WaitReason::OtherCluster { address: "b:1".into(), cluster: Uuid::from_u128(1).to_string() };
        assert_eq!(decide(&peers(&["a", "b"]), &member("a"), ours, &answers), Step::Wait(other));
    }

    #[test]
    fn a_node_with_raft_join_never_forms_a_cluster() {
        let join = Bootstrap::Join(vec!["b:1".into()]);
        let answers = BTreeMap::from([("b:1".to_owned(), empty("b"))]);
        assert_eq!(decide(&join, &member("a"), None, &answers), Step::Wait(WaitReason::NoCluster));
    }

    #[test]
    fn a_sole_node_forms_a_cluster_of_one() {
        let own = member("a");
        let members = BTreeMap::from([(MemberId::of(own.storage), own.clone())]);
        assert_eq!(decide(&Bootstrap::Sole, &own, None, &BTreeMap::new()), Step::Initialise(members));
    }
}
