//! Adapts listen addresses to the address families of this machine.
//!
//! On Linux, `[::]` accepts IPv6 and IPv4. A kernel without IPv6 refuses such a socket, so `0.0.0.0` takes its place.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use rustix::io::Errno;
use tokio::net::TcpSocket;

/// Returns whether this process can open IPv6 sockets. An error with another cause is left to the later `bind`.
#[must_use]
pub fn has_ipv6() -> bool {
    !TcpSocket::new_v6().is_err_and(|error| Errno::from_io_error(&error) == Some(Errno::AFNOSUPPORT))
}

/// Returns whether `::1` exists. It is missing where `disable_ipv6` is set, although `[::]` can be bound there.
#[must_use]
pub fn has_ipv6_loopback() -> bool {
    TcpSocket::new_v6().and_then(|socket| socket.bind((Ipv6Addr::LOCALHOST, 0).into())).is_ok()
}

/// Returns the address to bind for `address`.
#[must_use]
pub fn supported(address: SocketAddr) -> SocketAddr {
    select(address, has_ipv6)
}

/// The remedy for a finding of [`hidden_loopback`].
pub const LOOPBACK_REMEDY: &str = "listen on 0.0.0.0 or on this machine's IP address, or correct /etc/hosts";

/// Describes a listener that other machines cannot reach, although its `configured` address has a host name.
#[must_use]
pub fn hidden_loopback(configured: &str, bound: SocketAddr) -> Option<String> {
    let (host, _) = configured.rsplit_once(':')?;
    let host = host.trim_matches(['[', ']']);
    let is_intended = host.parse::<IpAddr>().is_ok() || host.to_ascii_lowercase().contains("localhost");
    (bound.ip().is_loopback() && !is_intended).then(|| {
        format!(
            "{configured} resolves to the loopback address {}, so no other machine can connect",
            bound.ip()
        )
    })
}

/// Logs a warning for a finding of [`hidden_loopback`].
pub fn warn_of_loopback(configured: &str, bound: SocketAddr) {
    if let Some(found) = hidden_loopback(configured, bound) {
        tracing::warn!("the listen address {found}: {LOOPBACK_REMEDY}");
    }
}

fn select(address: SocketAddr, has_ipv6: impl FnOnce() -> bool) -> SocketAddr {
    if address.ip() == Ipv6Addr::UNSPECIFIED && !has_ipv6() {
        (Ipv4Addr::UNSPECIFIED, address.port()).into()
    } else {
        address
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_name_hides_a_loopback_address() {
        for (configured, bound, is_hidden) in [
            ("n1:7", "127.0.1.1:7", true),
            ("n1:7", "192.0.2.1:7", false),
            ("LocalHost:7", "127.0.0.1:7", false),
            ("127.0.0.1:7", "127.0.0.1:7", false),
            ("[::1]:7", "[::1]:7", false),
        ] {
            assert_eq!(
                hidden_loopback(configured, bound.parse().unwrap()).is_some(),
                is_hidden,
                "{configured}"
            );
        }
    }

    #[test]
    fn only_the_ipv6_wildcard_falls_back_to_ipv4() {
        for (address, has_ipv6, bound) in [
            ("[::]:7", true, "[::]:7"),
            ("[::]:7", false, "0.0.0.0:7"),
            ("[::1]:7", false, "[::1]:7"),
            ("[fd00::1]:7", false, "[fd00::1]:7"),
            ("0.0.0.0:7", true, "0.0.0.0:7"),
        ] {
            assert_eq!(select(address.parse().unwrap(), || has_ipv6).to_string(), bound);
        }
    }
}
