//! Checks that a member listens on the address family under which the other machines dial it.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use baton_runtime::config::{Config, table};
use tokio::net::lookup_host;
use tokio::time::timeout;

use super::finding::Finding;
use super::ports;

const CHECK: &str = "address family";
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
/// The kernel's switch that restricts `[::]` to IPv6.
const BIND_V6_ONLY: &str = "/proc/sys/net/ipv6/bindv6only";

/// Returns a finding for each server that cannot be reached under the host of `raft.advertise`.
pub(super) async fn check(config: &Config) -> Vec<Finding> {
    let Some(cluster) = &config.raft.cluster else { return vec![] };
    let advertised = &cluster.advertise;
    // A name may exist only once the node runs, or only for the other members.
    let Ok(Ok(resolved)) = timeout(LOOKUP_TIMEOUT, lookup_host(advertised)).await else { return vec![] };
    let resolved: Vec<IpAddr> = resolved.map(|address| address.ip()).collect();
    let is_v6_only = std::fs::read_to_string(BIND_V6_ONLY).is_ok_and(|value| value.trim() == "1");
    let listeners = ports::addresses(config);
    let mut findings = vec![];
    for (key, address) in &listeners {
        let same_key = listeners.iter().filter(|(other, _)| other == key);
        let bound: Vec<SocketAddr> = same_key.filter_map(|(_, address)| address.parse().ok()).collect();
        let (is_raft, is_p2p) = (*key == table::RAFT_RAFT_ADDR.name, *key == table::P2P_LISTEN_ADDRESS.name);
        // Any other server on one address may be meant for another network, or for this machine only.
        let Some(first) = bound.first().filter(|first| is_raft || first.ip().is_unspecified()) else {
            continue;
        };
        let Some(family) = missing_family(&resolved, &bound, is_v6_only || is_p2p) else { continue };
        let found =
            format!("{advertised} resolves only to {family}, but {key} {address} does not accept {family}");
        let remedy = remedy(key, first.port(), is_v6_only);
        // Other machines may reach a running member through a translator, and a failure would block its upgrade.
        findings.push(if is_raft && !ports::is_running(config) {
            Finding::failure(CHECK, found, remedy)
        } else {
            Finding::warning(CHECK, found, remedy)
        });
    }
    findings
}

/// Returns the name of the family of `resolved`, if no socket in `bound` accepts any of these addresses.
fn missing_family(resolved: &[IpAddr], bound: &[SocketAddr], is_v6_only: bool) -> Option<&'static str> {
    // The resolver may add link-local addresses to the machine's own name.
    let is_link_local = |address: &IpAddr| matches!(address, IpAddr::V6(v6) if v6.is_unicast_link_local());
    let dialled: Vec<_> = resolved.iter().map(IpAddr::to_canonical).filter(|ip| !is_link_local(ip)).collect();
    let accepts = |socket: &SocketAddr, dialled: &IpAddr| {
        let is_dual_stack = socket.ip() == Ipv6Addr::UNSPECIFIED && !is_v6_only;
        is_dual_stack || socket.ip().to_canonical().is_ipv4() == dialled.is_ipv4()
    };
    if bound.iter().any(|socket| dialled.iter().any(|dialled| accepts(socket, dialled))) {
        return None;
    }
    dialled.first().map(|address| if address.is_ipv4() { "IPv4" } else { "IPv6" })
}

fn remedy(key: &str, port: u16, is_v6_only: bool) -> String {
    if !baton_ports::listen::has_ipv6() {
        "enable IPv6 on this machine, or advertise an IPv4 address".to_owned()
    } else if key == table::P2P_LISTEN_ADDRESS.name {
        format!("set {key} to /ip4/0.0.0.0/tcp/{port},/ip6/::/tcp/{port}")
    } else if is_v6_only {
        format!(
            "net.ipv6.bindv6only is set, so set {key} to \"0.0.0.0:{port}\" for IPv4, or \"[::]:{port}\" for IPv6"
        )
    } else {
        format!("set {key} to \"[::]:{port}\", which accepts IPv4 and IPv6, and check the firewall for both")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_common_family_suffices() {
        for (resolved, bound, is_v6_only, missing) in [
            ("fd00::1", "0.0.0.0:7", false, Some("IPv6")),
            ("fd00::1", "10.0.0.1:7", false, Some("IPv6")),
            ("fd00::1", "[::]:7", true, None),
            ("fd00::1 10.0.0.1", "0.0.0.0:7", false, None),
            ("10.0.0.1", "[::]:7", false, None),
            ("10.0.0.1", "[::]:7", true, Some("IPv4")),
            ("10.0.0.1", "0.0.0.0:7 [::]:7", true, None),
            ("10.0.0.1 fe80::1", "[fd00::1]:7", false, Some("IPv4")),
            ("::ffff:10.0.0.1", "0.0.0.0:7", false, None),
            ("fe80::1", "0.0.0.0:7", false, None),
        ] {
            let addresses: Vec<IpAddr> = resolved.split(' ').map(|text| text.parse().unwrap()).collect();
            let sockets: Vec<SocketAddr> = bound.split(' ').map(|text| text.parse().unwrap()).collect();
            assert_eq!(missing_family(&addresses, &sockets, is_v6_only), missing, "{resolved} at {bound}");
        }
    }
}
