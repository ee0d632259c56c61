//! Exchanges peer-to-peer addresses between members, so that they connect to each other as peers.
//!
//! Only the leader publishes blocks, but nodes that sync from peers are often connected only to followers.
//! For example, an ev-node full node connects to just two of its configured peers. The followers must
//! therefore relay the leader's blocks (P7).

use std::sync::Arc;

use baton_messages::p2p::MAX_ADDRESS;
use baton_messages::types::MemberId;

use crate::consensus::members::question;
use crate::consensus::members::shared::ClusterState;

/// Announces one of this node's listen addresses, and returns the addresses that other members have announced.
pub(crate) fn exchange(shared: &Arc<ClusterState>, listens: &[String]) -> Vec<String> {
    let others = shared.others();
    let mut peers = shared.peers();
    if let Some(address) = best(listens, &shared.own.address) {
        let notice = question::peer_address(address.to_owned());
        // Ignore failures, because the next exchange repeats the address.
        others.iter().for_each(|member| shared.notify(member.clone(), &notice, drop));
    }
    others.iter().filter_map(|member| peers.remove(&MemberId::of(member.storage))).collect()
}

/// Chooses the listen address that other members should dial. The first choice is an address on the same host
/// as `advertised`, this node's cluster address. The second choice is an address that is neither loopback nor
/// link-local, with IPv4 first, and the last is any address.
fn best<'a>(listens: &'a [String], advertised: &str) -> Option<&'a str> {
    let fits = |address: &&String| address.len() <= MAX_ADDRESS;
    let of_host = |address: &&String| {
        let host = advertised.rsplit_once(':').map_or("", |(host, _)| host.trim_matches(['[', ']']));
        host_of(address) == Some(host)
    };
    let is_near = |host: &str| host.starts_with("127.") || host == "::1" || host.starts_with("fe80:");
    let far = |address: &&String| !host_of(address).is_some_and(is_near);
    let listens = || listens.iter().filter(fits);
    let found = listens()
        .find(of_host)
        .or_else(|| listens().filter(far).min_by_key(|address| address.starts_with("/ip6/")))
        .or_else(|| listens().next());
    found.map(String::as_str)
}

/// Returns the host of a multiaddress such as `/ip4/10.0.0.5/tcp/7676/p2p/12D3…`.
fn host_of(address: &str) -> Option<&str> {
    address.split('/').nth(2)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(host: &str) -> String {
        let kind = if host.contains(':') { "ip6" } else { "ip4" };
        format!("/{kind}/{host}/tcp/7676/p2p/12D3")
    }

    #[test]
    fn the_announced_address_prefers_the_host_of_the_cluster_address() {
        let listens = ["127.0.0.1", "::1", "192.168.1.2", "10.0.0.5", "fd00::5"].map(address);
        assert_eq!(best(&listens, "10.0.0.5:5001"), Some(&*listens[3]));
        assert_eq!(best(&listens, "[fd00::5]:5001"), Some(&*listens[4]));
        assert_eq!(best(&listens, "127.0.0.1:5001"), Some(&*listens[0]), "all on one machine");
        assert_eq!(best(&listens, "node1.example:5001"), Some(&*listens[2]), "not on loopback");
        assert_eq!(best(&listens[..1], "10.0.0.5:5001"), Some(&*listens[0]));
        let both = ["fe80::5", "fd00::5", "10.0.0.5"].map(address);
        assert_eq!(best(&both, "node1.example:5001"), Some(&*both[2]));
        assert_eq!(best(&both[..2], "node1.example:5001"), Some(&*both[1]), "not link-local");
        assert_eq!(best(&[], "10.0.0.5:5001"), None);
        let long = [format!("{}{}", address("10.0.0.5"), "x".repeat(MAX_ADDRESS))];
        assert_eq!(best(&long, "10.0.0.5:5001"), None);
    }
}
