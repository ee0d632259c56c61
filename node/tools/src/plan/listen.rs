//! Chooses the addresses on which a host listens.

use std::net::IpAddr;

use baton_runtime::config::key::TypedKey;
use baton_runtime::config::{Settings, table};

use super::file::Host;

/// The address families of a plan's wildcard addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Families {
    /// IPv4 and IPv6, on each host that may be dialled by IPv6.
    Both,
    /// Only IPv4. Hosts that were installed so may be behind firewalls that do not filter IPv6.
    Ipv4,
}

impl Families {
    /// Returns the choice that each listen address in a host's `earlier` settings shows.
    ///
    /// `both` and `ipv4` are the settings that the choices yield. An address that is the same in these shows nothing.
    pub(super) fn shown_by(earlier: &Settings, both: &Settings, ipv4: &Settings) -> Vec<Self> {
        let mut shown = vec![];
        for key in servers(earlier).into_iter().chain([table::P2P_LISTEN_ADDRESS]) {
            let address = earlier.value(key);
            match (address == both.value(key), address == ipv4.value(key)) {
                (true, false) => shown.push(Self::Both),
                (false, true) => shown.push(Self::Ipv4),
                (true, true) | (false, false) => {}
            }
        }
        shown
    }
}

/// Returns the settings with the `host:port` of a node's servers.
pub(super) fn servers(settings: &Settings) -> Vec<TypedKey<String>> {
    let mut keys = vec![
        table::RAFT_RAFT_ADDR,
        table::RPC_ADDRESS,
        table::CONTROL_ADDRESS,
        table::ETH_ADDRESS,
        table::KV_LISTEN,
    ];
    if settings.value(table::INSTRUMENTATION_PROMETHEUS) {
        keys.push(table::INSTRUMENTATION_PROMETHEUS_LISTEN_ADDR);
    }
    keys
}

/// The rules for the listen addresses of one host.
#[derive(Clone, Copy)]
pub(super) struct Listen<'a> {
    host: &'a Host,
    /// Whether a wildcard includes IPv6.
    is_dual_stack: bool,
}

impl<'a> Listen<'a> {
    pub(super) fn of(host: &'a Host, families: Families) -> Self {
        let may_have_ipv6 = !matches!(host.ip(), Some(IpAddr::V4(_)));
        Self { host, is_dual_stack: may_have_ipv6 && families == Families::Both }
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

/// Returns whether the Internet can route to an address.
pub(super) fn is_routable(address: IpAddr) -> bool {
    let is_internal = match address.to_canonical() {
        // The last range is 100.64.0.0/10, which clouds and VPNs use.
        IpAddr::V4(ip) => ip.is_private() || ip.is_link_local() || matches!(ip.octets(), [100, 64..=127, ..]),
        IpAddr::V6(ip) => ip.is_unique_local() || ip.is_unicast_link_local(),
    };
    !is_internal && !address.to_canonical().is_loopback()
}

/// Returns the host's address as the first part of a multiaddress.
pub(super) fn multiaddr(host: &Host) -> String {
    match host.ip() {
        Some(IpAddr::V4(ip)) => format!("/ip4/{ip}"),
        Some(IpAddr::V6(ip)) => format!("/ip6/{ip}"),
        None => format!("/dns/{}", host.address),
    }
}
