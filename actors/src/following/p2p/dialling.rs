//! Redial schedule for configured peers and cluster members.
//!
//! While a peer is unreachable, the backoff doubles from 1 s to 30 s, as in ev-node.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::p2p::PeerId;
use tokio::time::Instant;

/// The initial backoff.
const FIRST_BACKOFF: Duration = Duration::from_secs(1);
/// The maximum backoff.
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// Time before a peer is reported as unreachable. It is long enough for a planned restart.
const REPORTED_AFTER: Duration = Duration::from_secs(30);
/// Time after which a dial without a result is repeated.
const DIAL_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Debug)]
enum State {
    Connected,
    Dialling { since: Instant },
    Waiting { until: Instant },
}

#[derive(Clone, Debug)]
struct Seed {
    addresses: Vec<String>,
    failures: u32,
    /// The time at which the peer became unreachable. Cleared once the outage has been reported.
    unreachable_since: Option<Instant>,
    state: State,
    /// Whether the peer was added as a cluster member rather than from the configuration.
    met: bool,
}

/// The peers to which this node stays connected.
#[derive(Clone, Debug, Default)]
pub(crate) struct Dialling {
    seeds: BTreeMap<PeerId, Seed>,
}

impl Dialling {
    /// Creates a schedule in which all given peers are due immediately. A peer may be listed several times
    /// with different addresses.
    #[must_use]
    pub(crate) fn new(peers: &[(PeerId, String)], now: Instant) -> Self {
        let mut seeds: BTreeMap<PeerId, Seed> = BTreeMap::new();
        for (peer, address) in peers {
            let fresh = || Seed {
                addresses: vec![],
                failures: 0,
                unreachable_since: None,
                state: State::Waiting { until: now },
                met: false,
            };
            seeds.entry(peer.clone()).or_insert_with(fresh).addresses.push(address.clone());
        }
        Self { seeds }
    }

    /// Replaces the set of cluster members to stay connected to. Configured peers are not affected.
    pub(crate) fn meet(&mut self, peers: &[(PeerId, String)], now: Instant) {
        self.seeds.retain(|peer, seed| !seed.met || peers.iter().any(|(met, _)| met == peer));
        for (peer, address) in peers {
            let addresses = vec![address.clone()];
            match self.seeds.get_mut(peer) {
                Some(seed) if seed.met => seed.addresses = addresses,
                Some(_) => {}
                None => {
                    let state = State::Waiting { until: now };
                    self.seeds.insert(
                        peer.clone(),
                        Seed { addresses, failures: 0, unreachable_since: None, state, met: true },
                    );
                }
            }
        }
    }

    /// Returns the peers to dial now with their addresses, and marks them as being dialled.
    pub(crate) fn due(&mut self, now: Instant) -> Vec<(PeerId, Vec<String>)> {
        let mut due = vec![];
        for (peer, seed) in &mut self.seeds {
            let is_due = match seed.state {
                State::Connected => false,
                State::Dialling { since } => since + DIAL_TIMEOUT <= now,
                State::Waiting { until } => until <= now,
            };
            if is_due {
                seed.state = State::Dialling { since: now };
                due.push((peer.clone(), seed.addresses.clone()));
            }
        }
        due
    }

    /// Records a connection and resets the peer's backoff.
    pub(crate) fn connected(&mut self, peer: &PeerId) {
        if let Some(seed) = self.seeds.get_mut(peer) {
            seed.failures = 0;
            seed.unreachable_since = None;
            seed.state = State::Connected;
        }
    }

    /// Records a disconnect or a failed dial. Returns the time until the next dial, or `None` if the peer is not
    /// in the schedule.
    pub(crate) fn failed(&mut self, peer: &PeerId, now: Instant) -> Option<Duration> {
        let seed = self.seeds.get_mut(peer)?;
        if let State::Waiting { until } = seed.state {
            // Another network component has dialled. A burst of those would raise the backoff to its maximum
            // during a short restart.
            return Some(until.saturating_duration_since(now));
        }
        let pause = (FIRST_BACKOFF * 2u32.pow(seed.failures.min(5))).min(MAX_BACKOFF);
        if seed.failures == 0 {
            seed.unreachable_since = Some(now);
        }
        seed.failures = seed.failures.saturating_add(1);
        seed.state = State::Waiting { until: now + pause };
        Some(pause)
    }

    /// Returns whether to report a peer as unreachable. Returns `true` at most once per outage.
    ///
    /// The decision depends on the duration of the outage, not on the number of failed dials. Other network
    /// components dial the peer too, so many dials can fail in a short time.
    pub(crate) fn is_worth_reporting(&mut self, peer: &PeerId, now: Instant) -> bool {
        let seed = self.seeds.get_mut(peer);
        seed.is_some_and(|seed| {
            seed.unreachable_since.take_if(|since| *since + REPORTED_AFTER <= now).is_some()
        })
    }

    /// Returns whether the peer is a configured peer or a cluster member.
    #[must_use]
    pub(crate) fn knows(&self, peer: &PeerId) -> bool {
        self.seeds.contains_key(peer)
    }

    /// Returns the addresses of the scheduled peers that are not connected.
    #[must_use]
    pub(crate) fn missing(&self) -> Vec<String> {
        let missing = self.seeds.iter().filter(|(_, seed)| !matches!(seed.state, State::Connected));
        missing.flat_map(|(_, seed)| seed.addresses.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_addresses_are_updated_and_dropped_with_the_membership() {
        let now = Instant::now();
        let (a, b) = (PeerId::from("a"), PeerId::from("b"));
        let at = |peer: &PeerId, port: u16| (peer.clone(), format!("/ip4/1.2.3.4/tcp/{port}/p2p/{peer}"));
        let mut dialling = Dialling::new(&[at(&a, 1)], now);
        dialling.meet(&[at(&a, 9), at(&b, 2)], now);
        let due = dialling.due(now);
        assert_eq!(due, [(a.clone(), vec![at(&a, 1).1]), (b.clone(), vec![at(&b, 2).1])], "as configured");
        dialling.connected(&b);
        dialling.meet(&[at(&b, 3)], now);
        assert!(dialling.due(now).is_empty(), "it is connected");
        let pause = dialling.failed(&b, now).expect("it is known");
        assert_eq!(dialling.due(now + pause), [(b.clone(), vec![at(&b, 3).1])]);
        dialling.meet(&[], now);
        assert!(dialling.knows(&a) && !dialling.knows(&b));
    }

    #[test]
    fn the_backoff_doubles_and_is_reset_by_a_connection() {
        let now = Instant::now();
        let a = PeerId::from("a");
        let mut dialling = Dialling::new(&[(a.clone(), "/ip4/1.2.3.4/tcp/1/p2p/a".to_owned())], now);
        assert_eq!(dialling.due(now).len(), 1);
        assert_eq!(dialling.due(now), [], "it is being dialled");
        let mut pauses = vec![];
        let mut reported = vec![];
        let mut at = now;
        for _ in 0..7 {
            let pause = dialling.failed(&a, at).expect("it is configured");
            assert!(!dialling.is_worth_reporting(&a, now), "a burst of failures takes no time");
            if dialling.is_worth_reporting(&a, at) {
                reported.push(at.duration_since(now).as_secs());
            }
            assert_eq!(dialling.due(at), []);
            at += pause;
            assert_eq!(dialling.due(at).len(), 1);
            pauses.push(pause.as_secs());
        }
        assert_eq!(pauses, [1, 2, 4, 8, 16, 30, 30]);
        assert_eq!(reported, [31], "once, and not during a restart");
        dialling.connected(&a);
        assert_eq!(dialling.missing(), Vec::<String>::new());
        assert_eq!(dialling.failed(&a, at), Some(FIRST_BACKOFF));
        assert_eq!(dialling.missing().len(), 1);
    }

    #[test]
    fn failed_dials_of_other_components_do_not_delay_the_next_dial() {
        let now = Instant::now();
        let a = PeerId::from("a");
        let mut dialling = Dialling::new(&[(a.clone(), "/ip4/1.2.3.4/tcp/1/p2p/a".to_owned())], now);
        dialling.connected(&a);
        assert_eq!(dialling.failed(&a, now), Some(FIRST_BACKOFF));
        for tenths in 1..10 {
            let elapsed = FIRST_BACKOFF * tenths / 10;
            assert_eq!(dialling.failed(&a, now + elapsed), Some(FIRST_BACKOFF - elapsed));
        }
        assert_eq!(dialling.due(now + FIRST_BACKOFF).len(), 1);
        assert_eq!(dialling.failed(&a, now + FIRST_BACKOFF), Some(2 * FIRST_BACKOFF));
    }

    #[test]
    fn a_dial_without_result_is_retried_and_unknown_peers_are_not() {
        let now = Instant::now();
        let a = PeerId::from("a");
        let mut dialling = Dialling::new(&[(a, "/ip4/1.2.3.4/tcp/1/p2p/a".to_owned())], now);
        assert_eq!(dialling.due(now).len(), 1);
        assert_eq!(dialling.due(now + DIAL_TIMEOUT).len(), 1);
        assert_eq!(dialling.failed(&PeerId::from("b"), now), None);
    }
}
