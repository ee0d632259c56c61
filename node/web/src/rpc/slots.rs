//! Counts the open connections of a listener, in total and per peer.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use baton_messages::sync::{Mutex, MutexGuard};
use prometheus_client::metrics::gauge::Gauge;

/// Number of connections that a peer may have once only reserved slots are left.
const PER_PEER_WHEN_SCARCE: usize = 8;

/// The connection slots of a listener.
#[derive(Debug)]
pub(super) struct Slots {
    limit: usize,
    /// Number of slots that are kept for peers with few connections.
    reserved: usize,
    gauge: Gauge,
    open: Mutex<Open>,
}

#[derive(Debug, Default)]
struct Open {
    total: usize,
    by_peer: HashMap<IpAddr, usize>,
}

/// A permit for one connection, released on drop.
#[derive(Debug)]
pub(super) struct Slot {
    slots: Arc<Slots>,
    peer: IpAddr,
}

impl Slots {
    /// Creates `limit` slots, of which `reserved` are kept for peers with few connections.
    pub(super) fn new(limit: usize, reserved: usize, gauge: Gauge) -> Arc<Self> {
        Arc::new(Self { limit, reserved, gauge, open: Mutex::default() })
    }

    fn open(&self) -> MutexGuard<'_, Open> {
        self.open.lock()
    }

    /// Takes a slot, if one is free for `peer`. All IPv6 addresses of a /64 prefix count as one peer.
    pub(super) fn take(self: &Arc<Self>, peer: IpAddr) -> Option<Slot> {
        let peer = match peer.to_canonical() {
            IpAddr::V6(peer) => Ipv6Addr::from_bits(peer.to_bits() & (u128::MAX << 64)).into(),
            peer @ IpAddr::V4(_) => peer,
        };
        let mut open = self.open();
        let own = open.by_peer.get(&peer).copied().unwrap_or(0);
        let reserved = if own < PER_PEER_WHEN_SCARCE { 0 } else { self.reserved };
        (open.total + reserved < self.limit).then(|| {
            open.total += 1;
            open.by_peer.insert(peer, own + 1);
            self.gauge.inc();
            Slot { slots: Arc::clone(self), peer }
        })
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut open = self.slots.open();
        open.total -= 1;
        if let Some(own) = open.by_peer.remove(&self.peer).filter(|own| *own > 1) {
            open.by_peer.insert(self.peer, own - 1);
        }
        self.slots.gauge.dec();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_peer_cannot_take_all_connections() {
        let slots = Slots::new(100, 25, Gauge::default());
        let fill = |peer: &str| std::iter::from_fn(|| slots.take(peer.parse().unwrap())).collect::<Vec<_>>();
        let peers =
            ["2001:db8::1", "2001:db8::2", "192.0.2.1", "::ffff:192.0.2.1", "192.0.2.2", "::1", "1::"];
        let held = peers.map(fill);
        assert_eq!(held.each_ref().map(Vec::len), [75, 0, 8, 0, 8, 8, 1]);
        drop(held);
        assert_eq!((slots.gauge.get(), slots.open().by_peer.len()), (0, 0));
    }
}
