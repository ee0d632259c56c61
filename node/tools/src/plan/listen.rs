//! Chooses the addresses on which a host listens.

use std::net::IpAddr;

use super::file::Host;

/// The entry in `chain/recommended.txt` of a chain whose hosts listen on IPv6 without an explicit setting. The hosts
/// of earlier chains may be behind firewalls that only filter IPv4.
pub(super) const IPV6: &str = "ipv6";

/// The rules for the listen addresses of one host.
#[derive(Clone, Copy)]
pub(super) struct Listen<'a> {
    host: &'a Host,
    /// Whether a wildcard includes IPv6.
    is_dual_stack: bool,
}

impl<'a> Listen<'a> {
    /// Takes the chain's recommendations in `advice`.
    pub(super) fn of(host: &'a Host, advice: &[&str]) -> Self {
        let may_have_ipv6 = !matches!(host.ip(), Some(IpAddr::V4(_)));
        Self { host, is_dual_stack: may_have_ipv6 && advice.contains(&IPV6) }
    }

    /// Returns the default `host:port` of a server.
    ///
    /// A name may resolve to an address that the machine does not have, so only an IP address is bound.
    pub(super) fn at(self, port: u16) -> String {
        match self.host.ip() {
            Some(_) => self.host.at(port),
            None if self.is_dual_stack => format!("[::]:{port}"),
            None => format!("0.0.0.0:{port}"),
        }
    }

    /// Returns the default `p2p.listen_address`. In libp2p, each family needs its own socket.
    pub(super) fn for_peers(self, port: u16) -> String {
        match self.host.ip() {
            Some(_) => format!("{}/tcp/{port}", multiaddr(self.host)),
            None if self.is_dual_stack => format!("/ip4/0.0.0.0/tcp/{port},/ip6/::/tcp/{port}"),
            None => format!("/ip4/0.0.0.0/tcp/{port}"),
        }
    }

    /// Returns the replacement of a port alone, such as `:7000`, which a node binds on IPv4 only.
    pub(super) fn widened(self, address: &str) -> Option<String> {
        (self.is_dual_stack && address.starts_with(':')).then(|| format!("[::]{address}"))
    }
}

/// Returns the host's address as the first part of a multiaddress.
pub(super) fn multiaddr(host: &Host) -> String {
    match host.ip() {
        Some(IpAddr::V4(ip)) => format!("/ip4/{ip}"),
        Some(IpAddr::V6(ip)) => format!("/ip6/{ip}"),
        None => format!("/dns/{}", host.address),
    }
}
