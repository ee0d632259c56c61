//! Beacons on the simulated network. They are delayed, lost and cut like calls, and stop while their sender is frozen.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_actors::consensus::raft::transport::silence::{BEACONS_PER_LIMIT, Silence};
use baton_messages::types::Member;
use tokio::time::{Instant, sleep, sleep_until};
use uuid::Uuid;

use super::{Arrival, Endpoint, Stream};

/// A beacon in transit.
pub(super) struct Beacon {
    from: Uuid,
    limit: Duration,
    due: Instant,
}

/// The beacons that one member sends, and the data that it has received.
#[derive(Default)]
pub(super) struct Beacons {
    receivers: Vec<Member>,
    limit: Duration,
    is_sending: bool,
    last_bytes: BTreeMap<Uuid, Instant>,
    last_beacons: BTreeMap<Uuid, (Instant, Duration)>,
}

impl Beacons {
    pub(super) fn record_data(&mut self, from: Uuid) {
        self.last_bytes.insert(from, Instant::now());
    }

    /// Forgets a member whose connections have closed.
    pub(super) fn forget(&mut self, member: Uuid) {
        self.last_beacons.remove(&member);
    }

    pub(super) fn silence(&self, of: Uuid) -> Option<Silence> {
        Silence::after(*self.last_bytes.get(&of)?, *self.last_beacons.get(&of)?)
    }
}

impl Endpoint {
    pub(super) fn set_beacons(&self, receivers: Vec<Member>, limit: Duration) {
        let mut beacons = self.beacons.lock();
        beacons.receivers = receivers;
        beacons.limit = limit;
        if !beacons.is_sending && !beacons.receivers.is_empty() {
            beacons.is_sending = true;
            let endpoint = self.clone();
            tokio::task::spawn_local(async move {
                while let Some(interval) = endpoint.send_round() {
                    sleep(interval).await;
                }
            });
        }
    }

    /// Sends one beacon to each receiver. Returns the time until the next round, or `None` without receivers.
    fn send_round(&self) -> Option<Duration> {
        let from = self.own().storage;
        let mut beacons = self.beacons.lock();
        let mut net = self.net.lock();
        for to in &beacons.receivers {
            if !net.is_held(&self.address, &to.address)
                && net.firewall(&self.address, &to.address).is_none()
                && let Some(delay) = net.latency(Stream::Beacons, &self.address, &to.address)
                && let Some((_, inbox)) = net.inboxes.get(&to.address)
            {
                let _ = inbox.send(Arrival::Beacon(Beacon {
                    from,
                    limit: beacons.limit,
                    due: Instant::now() + delay,
                }));
            }
        }
        beacons.is_sending = !beacons.receivers.is_empty();
        beacons.is_sending.then(|| beacons.limit / BEACONS_PER_LIMIT)
    }

    pub(super) async fn receive_beacon(self, Beacon { from, limit, due }: Beacon) {
        sleep_until(due).await;
        let mut beacons = self.beacons.lock();
        beacons.record_data(from);
        beacons.last_beacons.insert(from, (Instant::now(), limit));
    }
}
