//! Identifies clients by address, and limits their request rate, concurrency and WebSocket connections.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use axum::http::{HeaderMap, HeaderName};
use baton_messages::sync::Mutex;
use ipnet::IpNet;
use lru::LruCache;
use tokio::time::Instant;

use super::error::RpcError;

/// The time for which a client can save up its rate, to spend it in a burst.
const BURST: Duration = Duration::from_secs(10);

/// Maximum number of clients whose rate is tracked. The least recently active client is forgotten first.
const MAX_TRACKED: usize = 65_536;

/// Limits per client address. The default sets none.
#[derive(Clone, Debug)]
pub struct ClientLimits {
    /// Requests per second, weighted by cost; 0 for no limit.
    pub rate: u64,
    /// Maximum number of requests or batches in progress; 0 for no limit.
    pub concurrency: usize,
    /// Clients to which no limit per client applies, such as full nodes that forward for their users.
    pub exempt: Vec<Network>,
    /// The peers whose `proxy_header` is trusted. If there are none, that of the exempt clients is.
    pub proxies: Vec<Network>,
    /// The header in which a proxy reports the client's address.
    pub proxy_header: HeaderName,
}

impl Default for ClientLimits {
    fn default() -> Self {
        let proxy_header = HeaderName::from_static("x-forwarded-for");
        Self { rate: 0, concurrency: 0, exempt: vec![], proxies: vec![], proxy_header }
    }
}

/// An IP address, or a range of addresses in CIDR notation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network(IpNet);

impl FromStr for Network {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let range = text.parse::<IpNet>().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
        range.map(Self).map_err(|_| format!("{text} is neither an IP address nor a range like 10.0.0.0/8"))
    }
}

impl Network {
    /// An IPv4 address matches in its mapped form too, which a dual-stack socket reports.
    fn contains(&self, address: IpAddr) -> bool {
        match address.to_canonical() {
            IpAddr::V4(address) => {
                self.0.contains(&IpAddr::V4(address))
                    || self.0.contains(&IpAddr::V6(address.to_ipv6_mapped()))
            }
            address @ IpAddr::V6(_) => self.0.contains(&address),
        }
    }
}

/// The origin of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Client {
    /// An IPv4 address, or the /64 prefix of an IPv6 address, because one host usually controls a whole prefix.
    pub(super) address: IpAddr,
    pub(super) is_exempt: bool,
}

impl Client {
    /// The node itself.
    pub(super) const LOCAL: Self = Self { address: IpAddr::V4(Ipv4Addr::UNSPECIFIED), is_exempt: true };
}

impl ClientLimits {
    /// Identifies the client of a request that arrived from `peer`.
    ///
    /// Each proxy appends the address of its own peer to the header. The list is therefore read from the end,
    /// up to the first address that is not a trusted proxy. That client could have forged any earlier entry.
    pub(super) fn identify(&self, peer: IpAddr, headers: &HeaderMap) -> Client {
        let lines = headers.get_all(&self.proxy_header).into_iter().rev();
        let mut hops = lines.flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b',')).map(parse_hop);
        // An exempt peer gains nothing by a false header, and an unlisted proxy must not exempt its users.
        let proxies = if self.proxies.is_empty() { &self.exempt } else { &self.proxies };
        let (mut address, mut is_unreadable) = (peer, false);
        while !is_unreadable
            && proxies.iter().any(|proxies| proxies.contains(address))
            && let Some(hop) = hops.next()
        {
            (address, is_unreadable) = (hop.unwrap_or(address), hop.is_none());
        }
        // A user whose address is unreadable counts as the proxy, but must not inherit its exemption.
        let is_exempt = !is_unreadable && self.exempt.iter().any(|exempt| exempt.contains(address));
        let address = match address.to_canonical() {
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
            address @ IpAddr::V4(_) => address,
        };
        Client { address, is_exempt }
    }
}

/// Parses an entry of the proxy header: an address, with or without a port, or an element of `Forwarded` (RFC 7239).
fn parse_hop(entry: &[u8]) -> Option<IpAddr> {
    let entry = std::str::from_utf8(entry).ok()?.trim();
    let mut pairs = entry.split(';').filter_map(|pair| pair.trim().split_once('='));
    let entry = pairs
        .find(|(name, _)| name.eq_ignore_ascii_case("for"))
        .map_or(entry, |(_, node)| node.trim_matches('"'));
    let bare = entry.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(entry);
    bare.parse().ok().or_else(|| entry.parse::<SocketAddr>().ok().map(|address| address.ip()))
}

/// A rate limiter that stores, for each client, the time at which its past requests are paid off.
#[derive(Debug)]
pub(super) struct Rates(Mutex<LruCache<IpAddr, Instant>>);

impl Default for Rates {
    fn default() -> Self {
        Self(Mutex::new(LruCache::unbounded()))
    }
}

impl Rates {
    /// Charges `weight` requests to a client that may send `rate` per second. `rate` must not be zero.
    ///
    /// # Errors
    ///
    /// Returns an error, and charges nothing, if the client has exceeded the rate.
    pub(super) fn charge(&self, client: IpAddr, weight: u32, rate: u64) -> Result<(), RpcError> {
        let (now, price) = (Instant::now(), Duration::from_nanos(1_000_000_000 / rate) * weight);
        let mut clients = self.0.lock();
        let paid_off = clients.get(&client).map_or(now, |paid_off| now.max(*paid_off)) + price;
        if paid_off > now + BURST {
            return Err(RpcError::limit(format!("rate limit exceeded: at most {rate} requests per second")));
        }
        clients.put(client, paid_off);
        if clients.len() > MAX_TRACKED {
            clients.pop_lru();
        }
        Ok(())
    }
}

/// Counts what the clients have open. It has entries only for clients with a count above zero.
#[derive(Debug, Default)]
pub(super) struct Counts(Mutex<(usize, HashMap<IpAddr, usize>)>);

/// One counted item, released on drop.
#[derive(Debug)]
pub(super) struct Counted(Arc<Counts>, IpAddr);

impl Counts {
    /// Counts another item if `admits` agrees. `admits` receives the total count and the client's count.
    pub(super) fn add(
        self: &Arc<Self>,
        client: IpAddr,
        admits: impl FnOnce(usize, usize) -> bool,
    ) -> Option<Counted> {
        let (total, clients) = &mut *self.0.lock();
        let own = clients.get(&client).copied().unwrap_or(0);
        admits(*total, own).then(|| {
            *total += 1;
            clients.insert(client, own + 1);
            Counted(Arc::clone(self), client)
        })
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        let (total, clients) = &mut *self.0.0.lock();
        *total -= 1;
        if let Some(own) = clients.remove(&self.1).filter(|own| *own > 1) {
            clients.insert(self.1, own - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_proxy_header_counts_only_from_trusted_proxies() {
        let proxies = ["10.0.0.0/8", "fd00::1"].map(|text| text.parse().unwrap()).into();
        let limits = ClientLimits { proxies, ..ClientLimits::default() };
        for (peer, lines, client) in [
            ("192.0.2.1", &["192.0.2.7"][..], "192.0.2.1"),
            ("10.1.2.3", &[], "10.1.2.3"),
            ("10.1.2.3", &["192.0.2.7"], "192.0.2.7"),
            ("::ffff:10.1.2.3", &["192.0.2.7:4711"], "192.0.2.7"),
            ("10.1.2.3", &["192.0.2.9, 192.0.2.7, 10.0.0.2"], "192.0.2.7"),
            ("10.1.2.3", &["192.0.2.9", "192.0.2.7"], "192.0.2.7"),
            ("10.1.2.3", &["é, 192.0.2.7"], "192.0.2.7"),
            ("10.1.2.3", &["192.0.2.9, unknown"], "10.1.2.3"),
            ("fd00::1", &["[2001:db8:1:2:3::4]:80"], "2001:db8:1:2::"),
            ("10.1.2.3", &["for=192.0.2.9, proto=https;For=192.0.2.7"], "192.0.2.7"),
            ("10.1.2.3", &["for=\"[2001:db8::1]\""], "2001:db8::"),
            ("fd00::2", &["192.0.2.7"], "fd00::"),
            ("::ffff:192.0.2.1", &[], "192.0.2.1"),
        ] {
            // Unlike `parse`, this accepts bytes beyond ASCII, as the server does.
            let value = |line: &str| axum::http::HeaderValue::from_bytes(line.as_bytes()).unwrap();
            let headers = lines.iter().map(|line| (limits.proxy_header.clone(), value(line)));
            let found = limits.identify(peer.parse().unwrap(), &headers.collect());
            assert_eq!(found.address.to_string(), client, "{peer} {lines:?}");
        }
    }

    #[test]
    fn an_unreadable_header_does_not_exempt_a_proxys_user() {
        let local = vec!["127.0.0.1".parse().unwrap()];
        let limits = ClientLimits { proxies: local.clone(), exempt: local, ..ClientLimits::default() };
        let is_exempt = |line: Option<&str>| {
            let headers = line.map(|line| (limits.proxy_header.clone(), line.parse().unwrap()));
            limits.identify(Ipv4Addr::LOCALHOST.into(), &headers.into_iter().collect()).is_exempt
        };
        assert_eq!([None, Some("unknown"), Some("192.0.2.1")].map(is_exempt), [true, false, false]);
    }

    #[test]
    fn the_users_of_an_unlisted_but_exempt_proxy_share_no_limit() {
        let limits = ClientLimits { exempt: vec!["10.0.0.0/8".parse().unwrap()], ..ClientLimits::default() };
        let client = |peer: &str, line: Option<&str>| {
            let headers = line.map(|line| (limits.proxy_header.clone(), line.parse().unwrap()));
            let found = limits.identify(peer.parse().unwrap(), &headers.into_iter().collect());
            (found.address.to_string(), found.is_exempt)
        };
        assert_eq!(client("10.0.0.1", None), ("10.0.0.1".to_owned(), true));
        assert_eq!(client("10.0.0.1", Some("10.0.0.2, 192.0.2.7")), ("192.0.2.7".to_owned(), false));
        assert_eq!(client("192.0.2.1", Some("10.0.0.2")), ("192.0.2.1".to_owned(), false));
    }

    #[test]
    fn networks_are_addresses_or_ranges() {
        let contains =
            |range: &str, ip: &str| range.parse::<Network>().unwrap().contains(ip.parse().unwrap());
        assert!(contains("0.0.0.0/0", "192.0.2.1") && !contains("0.0.0.0/0", "2001:db8::1"));
        assert!(contains("::/0", "2001:db8::1") && !contains("192.0.2.0/25", "192.0.2.128"));
        assert!(contains("10.0.0.9/8", "::ffff:10.1.2.3") && contains("::ffff:10.0.0.1", "10.0.0.1"));
        assert!(contains("::/0", "192.0.2.1") && !contains("10.0.0.1", "10.0.0.2"));
        for text in ["", "proxy", "10.0.0.0/33", "10.0.0.0/", "::/129", "10.0.0.1:80"] {
            assert!(text.parse::<Network>().is_err(), "{text}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_rate_allows_a_burst_and_then_refills() {
        let rates = Rates::default();
        let granted = |client: u32, weight| {
            (0..1_000).filter(|_| rates.charge(Ipv4Addr::from(client).into(), weight, 10).is_ok()).count()
        };
        assert_eq!((granted(1, 1), granted(2, 5)), (100, 20));
        tokio::time::advance(Duration::from_secs(2)).await;
        assert_eq!(granted(1, 1), 20);
        for client in 3..70_000_u32 {
            rates.charge(Ipv4Addr::from(client).into(), 1, 10).unwrap();
        }
        assert_eq!(rates.0.lock().len(), MAX_TRACKED);
    }
}
