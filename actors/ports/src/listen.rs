//! Adapts listen addresses to the address families of this machine.
//!
//! On Linux, `[::]` accepts IPv6 and IPv4. A kernel without IPv6 refuses such a socket, so `0.0.0.0` takes its place.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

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
