//! Limits inbound connections so that unauthenticated clients cannot lock members out.
//!
//! Each inbound connection occupies a slot, and can be evicted until its handshake completes. Pending
//! handshakes are limited both per source and in total. A source is an IPv4 address or an IPv6 /64 network.
//!
//! If a source is at its limit, its next connection evicts that source's oldest pending handshake. If the
//! total limit is reached, a new connection evicts the oldest of all pending handshakes. Members finish the
//! handshake within a few round trips, so eviction mostly affects idle clients.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use baton_messages::sync::{Mutex, MutexGuard};
use tokio_util::sync::CancellationToken;

use crate::cluster::limits::Limits;

/// The pool of slots for inbound connections.
#[derive(Clone, Debug)]
pub(super) struct InboundSlots(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    connections: usize,
    per_network: usize,
    handshakes: usize,
    handshakes_per_network: usize,
    next: u64,
    open: usize,
    by_network: BTreeMap<IpAddr, usize>,
    /// Connections with a pending handshake, oldest first.
    handshaking: BTreeMap<u64, (IpAddr, CancellationToken)>,
}

/// The slot of one inbound connection, released on drop.
#[derive(Debug)]
pub(super) struct InboundSlot {
    places: InboundSlots,
    network: IpAddr,
    number: u64,
    /// Cancelled when the connection is evicted, which can happen only during the handshake.
    pub(super) evicted: CancellationToken,
}

/// Returns the key for per-address limits: the IPv4 address, or the IPv6 /64 prefix. A single host can own a
/// whole /64 network, so it could evade a limit on individual IPv6 addresses.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        v4 @ IpAddr::V4(_) => v4,
        IpAddr::V6(v6) => IpAddr::V6(Ipv6Addr::from_bits(v6.to_bits() >> 64 << 64)),
    }
}

impl InboundSlots {
    pub(super) fn new(limits: &Limits) -> Self {
        Self(Arc::new(Mutex::new(State {
            connections: limits.connections,
            per_network: limits.per_address,
            handshakes: limits.handshakes.max(1),
            handshakes_per_network: limits.handshakes_per_address.max(1),
            next: 0,
            open: 0,
            by_network: BTreeMap::new(),
            handshaking: BTreeMap::new(),
        })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// Allocates a slot for a new connection, evicting an older pending handshake if necessary.
    pub(super) fn take(&self, address: IpAddr) -> Result<InboundSlot, &'static str> {
        let network = network(address);
        let mut state = self.state();
        let same = state.handshaking.iter().filter(|(_, (of, _))| *of == network);
        let same: Vec<u64> = same.map(|(number, _)| *number).collect();
        if let Some(oldest) = same.first().filter(|_| same.len() >= state.handshakes_per_network) {
            state.evict(*oldest);
        } else if state.handshaking.len() >= state.handshakes {
            let oldest = state.handshaking.keys().next().copied();
            oldest.into_iter().for_each(|number| state.evict(number));
        }
        if state.open >= state.connections {
            return Err("too many connections");
        }
        if state.by_network.get(&network).is_some_and(|count| *count >= state.per_network) {
            return Err("too many connections from one address");
        }
        let (number, evicted) = (state.next, CancellationToken::new());
        state.next += 1;
        state.open += 1;
        *state.by_network.entry(network).or_default() += 1;
        state.handshaking.insert(number, (network, evicted.clone()));
        drop(state);
        Ok(InboundSlot { places: self.clone(), network, number, evicted })
    }
}

impl State {
    fn evict(&mut self, number: u64) {
        if let Some((network, evicted)) = self.handshaking.remove(&number) {
            evicted.cancel();
            self.release(network);
        }
    }

    fn release(&mut self, network: IpAddr) {
        self.open -= 1;
        if let Some(count) = self.by_network.get_mut(&network) {
            *count -= 1;
            if *count == 0 {
                self.by_network.remove(&network);
            }
        }
    }
}

impl InboundSlot {
    /// Marks the handshake as complete, which protects the connection from eviction.
    pub(super) fn keep(&self) {
        self.places.state().handshaking.remove(&self.number);
    }
}

impl Drop for InboundSlot {
    fn drop(&mut self) {
        let mut state = self.places.state();
        state.handshaking.remove(&self.number);
        // If the connection was evicted, its slot has already been released.
        if !self.evicted.is_cancelled() {
            state.release(self.network);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn places() -> InboundSlots {
        InboundSlots::new(&Limits {
            connections: 20,
            per_address: 8,
            handshakes: 6,
            handshakes_per_address: 3,
            ..Limits::default()
        })
    }

    fn address(text: &str) -> IpAddr {
        text.parse().expect("an address")
    }

    fn over(places: &[InboundSlot]) -> Vec<bool> {
        places.iter().map(|place| place.evicted.is_cancelled()).collect()
    }

    #[test]
    fn one_address_has_few_handshake_slots_and_drops_its_oldest() {
        let places = places();
        let other = places.take(address("10.0.0.2")).unwrap();
        let all: Vec<_> = (0..4).map(|_| places.take(address("10.0.0.1")).unwrap()).collect();
        assert_eq!(over(&all), [true, false, false, false]);
        assert!(!other.evicted.is_cancelled());
    }

    #[test]
    fn when_all_handshake_slots_are_taken_the_oldest_is_dropped() {
        let places = places();
        let all: Vec<_> =
            (1..=7).map(|host| places.take(address(&format!("10.0.0.{host}"))).unwrap()).collect();
        assert_eq!(over(&all), [true, false, false, false, false, false, false]);
    }

    #[test]
    fn a_connection_is_not_evicted_after_its_handshake() {
        let places = places();
        let member = places.take(address("10.0.0.1")).unwrap();
        member.keep();
        let others: Vec<_> = (0..5).map(|_| places.take(address("10.0.0.1")).unwrap()).collect();
        assert!(!member.evicted.is_cancelled());
        assert_eq!(over(&others), [true, true, false, false, false]);
    }

    #[test]
    fn connections_per_address_are_limited_and_closing_frees_a_slot() {
        let places = places();
        let mut open = vec![];
        for _ in 0..8 {
            let place = places.take(address("10.0.0.1")).unwrap();
            place.keep();
            open.push(place);
        }
        assert!(places.take(address("10.0.0.1")).is_err());
        assert!(places.take(address("::ffff:10.0.0.1")).is_err(), "the same address in another dress");
        open.pop();
        assert!(places.take(address("10.0.0.1")).is_ok());
    }

    #[test]
    fn an_evicted_connection_releases_its_slot_at_once_and_only_once() {
        let places = places();
        let all: Vec<_> = (0..100).map(|_| places.take(address("10.0.0.1")).unwrap()).collect();
        assert_eq!(places.state().open, 3);
        drop(all);
        let state = places.state();
        assert_eq!((state.open, state.by_network.len()), (0, 0));
    }

    #[test]
    fn addresses_in_one_ipv6_64_network_share_a_limit() {
        assert_eq!(network(address("2001:db8::1")), network(address("2001:db8::ffff:1:2:3")));
        assert_ne!(network(address("2001:db8::1")), network(address("2001:db8:0:1::1")));
    }
}
