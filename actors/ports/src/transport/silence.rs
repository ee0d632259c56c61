//! Beacons, and the silence that shows their absence. See `docs/adr/0024-election-without-time-out.md`.

use std::time::Duration;

use tokio::time::Instant;

/// Number of beacons that a sender transmits within its silence limit.
pub const BEACONS_PER_LIMIT: u32 = 5;

/// The last data from a node that sends beacons.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Silence {
    /// The time of the last byte, on any connection.
    pub since: Instant,
    /// The silence after which the node may be considered lost, according to its last beacon.
    pub limit: Duration,
}

impl Silence {
    /// Combines the time of a node's last byte with the arrival and the limit of its last beacon.
    ///
    /// Returns `None` if other data has continued without beacons. The node has then stopped sending them, and its
    /// silence may only mean that it is busy.
    #[must_use]
    pub fn after(last_byte: Instant, (beacon, limit): (Instant, Duration)) -> Option<Self> {
        (last_byte.saturating_duration_since(beacon) <= limit).then_some(Self { since: last_byte, limit })
    }
}
