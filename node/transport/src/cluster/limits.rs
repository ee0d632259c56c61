//! Size limits, concurrency limits and timeouts of the cluster transport.

use std::time::Duration;

use baton_messages::codec::MAX_ENCODED;
use baton_ports::transport::Class;

/// Limits of one class of connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClassLimits {
    /// Maximum size of a request or a reply, in bytes.
    pub bytes: usize,
    /// Maximum number of in-flight calls per connection.
    pub in_flight: usize,
    /// Maximum number of calls per member that wait because `in_flight` is reached. Further calls fail at
    /// once.
    pub waiting: usize,
    /// Maximum time to wait for a reply without receiving any data. When it expires, the connection is
    /// closed.
    ///
    /// After half this time, the node sends a ping. A live peer answers the ping even if its call handler is
    /// slow, so the connection stays open.
    pub silence: Duration,
}

/// Limits of the transport.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Limits for [`Class::Urgent`].
    pub urgent: ClassLimits,
    /// Limits for [`Class::Append`].
    pub append: ClassLimits,
    /// Limits for [`Class::Bulk`].
    pub bulk: ClassLimits,
    /// Connect timeout, including the DNS lookup.
    pub connect: Duration,
    /// Handshake timeout.
    pub handshake: Duration,
    /// Maximum number of inbound connections, including pending handshakes.
    pub connections: usize,
    /// Maximum number of inbound connections per IPv4 address or IPv6 /64 network.
    pub per_address: usize,
    /// Maximum number of pending inbound handshakes. At this limit, a new connection evicts the oldest
    /// pending handshake.
    pub handshakes: usize,
    /// Maximum number of pending inbound handshakes per address.
    pub handshakes_per_address: usize,
    /// Idle time after which the dialling node sends a ping. The accepting node closes the connection after
    /// three such periods without any data.
    pub idle: Duration,
    /// Maximum time without progress in writing a frame. The connection is closed when it expires.
    pub stall: Duration,
    /// Time without calls after which a link and its connection are dropped.
    pub forget: Duration,
}

impl Limits {
    /// Size limit for log entries, block history and snapshots. It equals the size of the largest value that
    /// the codec can decode.
    ///
    /// The limit is deliberately independent of `block.max_bytes`, because a block can be larger than that
    /// setting. The block may have been built with a different setting, or it may contain forced
    /// transactions. Every block must fit: a member cannot receive a block that exceeds its limit, and the
    /// chain halts if no member can receive a block.
    const MAX_BODY_BYTES: usize = MAX_ENCODED;
    /// A call occupies one of the connection's `in_flight` slots, plus one more slot for every
    /// `BYTES_PER_SLOT` bytes of its body.
    const BYTES_PER_SLOT: usize = 16 << 20;

    /// Returns the number of in-flight slots that a call of `bytes` bytes occupies. Weighting by size bounds
    /// the memory that one connection can use.
    #[must_use]
    pub(crate) fn weight(bytes: usize, in_flight: usize) -> usize {
        (bytes / Self::BYTES_PER_SLOT + 1).min(in_flight.max(1))
    }
}

impl Default for Limits {
    fn default() -> Self {
        let class = |bytes, in_flight, waiting, silence| ClassLimits {
            bytes,
            in_flight,
            waiting,
            silence: Duration::from_millis(silence),
        };
        Self {
            urgent: class(64 << 10, 64, 256, 1_000),
            append: class(Self::MAX_BODY_BYTES, 8, 32, 3_000),
            bulk: class(Self::MAX_BODY_BYTES, 16, 64, 3_000),
            connect: Duration::from_secs(1),
            handshake: Duration::from_secs(2),
            connections: 256,
            per_address: 128,
            handshakes: 64,
            // Allows five members on one machine to open three connections each at the same time.
            handshakes_per_address: 16,
            idle: Duration::from_secs(5),
            stall: Duration::from_secs(30),
            forget: Duration::from_secs(3600),
        }
    }
}

impl Limits {
    /// Returns the limits for `class`.
    #[must_use]
    pub const fn of(&self, class: Class) -> ClassLimits {
        match class {
            Class::Urgent => self.urgent,
            Class::Append => self.append,
            Class::Bulk => self.bulk,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_calls_use_several_slots_but_never_more_than_exist() {
        assert_eq!([0, 1 << 20, (16 << 20) - 1].map(|bytes| Limits::weight(bytes, 8)), [1, 1, 1]);
        assert_eq!([16 << 20, 47 << 20, 64 << 20].map(|bytes| Limits::weight(bytes, 8)), [2, 3, 5]);
        assert_eq!(Limits::weight(64 << 20, 2), 2, "it is answered all the same");
        assert_eq!(Limits::weight(64 << 20, 0), 1);
    }
}
