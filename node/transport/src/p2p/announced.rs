//! `p2p.announce_addresses`: the addresses at which peers reach a node behind NAT.

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;

use super::Error;
use super::host::MAX_ADDRESSES;

/// The addresses that peers learn instead of the listen addresses. Without any, they learn the listen addresses.
#[derive(Clone, Debug, Default)]
pub struct Announced(pub(super) Vec<Multiaddr>);

impl Announced {
    /// Parses the entries of `p2p.announce_addresses`.
    ///
    /// # Errors
    ///
    /// Returns an error if a peer could not dial an entry, or if there are more entries than a peer accepts.
    pub fn parse(entries: &[String]) -> Result<Self, Error> {
        let wrong = |entry: &str, reason: String| Error::Address {
            key: "p2p.announce_addresses",
            address: entry.to_owned(),
            reason,
        };
        if let Some(entry) = entries.get(MAX_ADDRESSES) {
            return Err(wrong(entry, format!("the list may have {MAX_ADDRESSES} entries")));
        }
        let mut addresses = Vec::new();
        for entry in entries {
            let address: Multiaddr =
                entry.trim().parse().map_err(|error| wrong(entry, format!("{error}")))?;
            if !is_dialable(&address) {
                let rule = "it must be a host and a TCP port, like /ip4/203.0.113.7/tcp/7676, without a wildcard or /p2p/";
                return Err(wrong(entry, rule.to_owned()));
            }
            addresses.push(address);
        }
        Ok(Self(addresses))
    }
}

fn is_dialable(address: &Multiaddr) -> bool {
    let parts: Vec<Protocol<'_>> = address.iter().collect();
    let [host, Protocol::Tcp(1..)] = parts.as_slice() else { return false };
    match host {
        Protocol::Ip4(ip) => !ip.is_unspecified(),
        Protocol::Ip6(ip) => !ip.is_unspecified(),
        Protocol::Dns(_) | Protocol::Dns4(_) | Protocol::Dns6(_) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_that_a_peer_can_dial_are_accepted() {
        for (entry, is_valid) in [
            ("/ip4/203.0.113.7/tcp/7676", true),
            ("/ip6/2001:db8::7/tcp/7676", true),
            (" /dns4/node.example/tcp/7676", true),
            ("203.0.113.7:7676", false),
            ("/ip4/0.0.0.0/tcp/7676", false),
            ("/ip6/::/tcp/7676", false),
            ("/ip4/203.0.113.7/tcp/0", false),
            ("/ip4/203.0.113.7/udp/7676", false),
            ("/ip4/203.0.113.7/tcp/7676/ws", false),
        ] {
            assert_eq!(Announced::parse(&[entry.to_owned()]).is_ok(), is_valid, "{entry}");
        }
        let many = vec!["/ip4/203.0.113.7/tcp/7676".to_owned(); MAX_ADDRESSES + 1];
        assert!(Announced::parse(&many[1..]).is_ok() && Announced::parse(&many).is_err());
    }
}
