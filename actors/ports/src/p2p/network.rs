//! The interface between the p2p actor and the network adapter: commands to the adapter and events from it.
//!
//! The adapter manages connections and transfers bytes. It makes no decisions that depend on the chain. A
//! real node uses a libp2p swarm, and the simulation uses a network in virtual time.

use std::time::Duration;

use baton_messages::p2p::{PeerId, Verdict};
use baton_messages::snapshot::{SnapshotAnswer, SnapshotRequest};
use baton_messages::wire::exchange::{HeaderRequest, HeaderResponse};
use baton_messages::wire::p2p::Service;
use bytes::Bytes;

/// Maximum size of a whole reply, in bytes. A longer reply is truncated at an item boundary, but always keeps
/// at least one item.
pub const MAX_ANSWER: usize = 16 << 20;

/// Maximum duration of a reply that keeps moving. Peers are not trusted, so progress alone is not enough.
pub const LONGEST_REPLY: Duration = Duration::from_secs(120);

/// Identifies an outgoing request while it is in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AskId(pub u64);

/// Identifies an incoming gossip message or request until the actor responds. The adapter remembers a bounded
/// number of tokens. It ignores a response whose token it has evicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// A non-blocking handle for sending commands to the network adapter.
pub trait Network: Send + 'static {
    /// Submits a command.
    ///
    /// # Errors
    ///
    /// Returns an error if the adapter is overloaded. The command then has no effect.
    fn tell(&mut self, command: Command) -> Result<(), Overloaded>;

    /// Returns whether the adapter fails a request whose reply has stopped moving. The actor then waits up to
    /// [`LONGEST_REPLY`] for a reply that it needs.
    fn detects_stalls(&self) -> bool {
        false
    }
}

/// The adapter's command queue is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the network adapter is overloaded")]
pub struct Overloaded;

/// A command from the actor to the network adapter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Gossips these encoded messages in order. No message may exceed the size that peers accept.
    Publish(Vec<(Service, Bytes)>),
    /// Subscribes to the chain's gossip, or unsubscribes. Every node starts subscribed.
    Subscribe(bool),
    /// Reports whether to forward a gossip message. Sent once for every [`Event::Gossip`].
    Judge {
        token: Token,
        /// The validation result.
        verdict: Verdict,
    },
    /// Sends a request to a connected peer. The result arrives as [`Event::Answered`].
    Ask {
        /// The request ID.
        id: AskId,
        /// The peer to query.
        peer: PeerId,
        /// Headers or data.
        service: Service,
        /// The requested items.
        request: HeaderRequest,
    },
    /// Replies to a peer. Sent once for every [`Event::Asked`].
    Answer {
        /// The token of the peer's request.
        token: Token,
        /// The responses in order. `None` resets the stream.
        answer: Option<Vec<HeaderResponse>>,
    },
    /// Sends a snapshot request to a connected peer. The result arrives as [`Event::SnapshotAnswered`].
    AskSnapshot {
        /// The request ID.
        id: AskId,
        /// The peer to query.
        peer: PeerId,
        request: SnapshotRequest,
    },
    /// Replies to a snapshot request. Sent once for every [`Event::SnapshotAsked`].
    AnswerSnapshot {
        /// The token of the peer's request.
        token: Token,
        answer: SnapshotAnswer,
    },
    /// Connects to a peer, unless it is already connected.
    Dial {
        /// The peer to dial.
        peer: PeerId,
        /// The peer's multiaddrs. If empty, the addresses from discovery are used.
        addresses: Vec<String>,
    },
    /// Closes all connections to a peer and refuses new ones until it is unbanned.
    Ban(PeerId),
    /// Closes all connections to a peer.
    Close(PeerId),
    /// Allows a banned peer to connect again.
    Unban(PeerId),
    /// Searches for other peers on the same chain.
    Discover,
}

/// The reason why a request to a peer failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AskFailure {
    /// The peer does not support the protocol.
    Unsupported,
    /// The stream or the connection was closed before the reply arrived.
    Closed,
    /// The request timed out.
    Timeout,
    /// The peer sent an invalid or oversized frame.
    Malformed(String),
}

/// An event from the network adapter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// This node is listening at an address, which ends in `/p2p/<id>`.
    Listening(String),
    /// This node stopped listening at an address.
    NotListening(String),
    /// A peer connected. Sent once per peer, regardless of the number of connections.
    Connected {
        peer: PeerId,
        /// The peer's address.
        address: String,
        /// Whether this node initiated the connection.
        outbound: bool,
    },
    /// The last connection to a peer closed.
    Disconnected(PeerId),
    /// A peer identified itself. This event can repeat.
    Identified {
        peer: PeerId,
        /// The software name that the peer reports, at most 64 bytes.
        agent: String,
        /// The listen addresses that the peer reports, at most 16.
        addresses: Vec<String>,
        /// Whether the peer supports this chain's exchange protocols.
        serves: bool,
    },
    /// A peer subscribed to a topic of this chain, or unsubscribed.
    Subscribed {
        peer: PeerId,
        /// Headers or data.
        service: Service,
        /// `true` for a subscription, `false` for its cancellation.
        on: bool,
    },
    /// A dial failed.
    DialFailed {
        /// The dialled peer.
        peer: PeerId,
        reason: String,
    },
    /// The DHT lists a peer for this chain.
    Discovered { peer: PeerId },
    /// A gossip message with a valid publisher signature arrived.
    Gossip {
        /// Identifies the message.
        token: Token,
        /// The peer that forwarded the message.
        peer: PeerId,
        /// The peer that published and signed the message. That peer need not be connected to this node.
        publisher: PeerId,
        /// Headers or data.
        service: Service,
        /// The payload.
        data: Bytes,
    },
    /// A peer requested headers or data.
    Asked {
        /// Identifies the request.
        token: Token,
        peer: PeerId,
        /// Headers or data.
        service: Service,
        /// The requested items.
        request: HeaderRequest,
    },
    /// An outgoing request completed or failed.
    Answered {
        id: AskId,
        /// The responses in order, truncated at [`MAX_ANSWER`].
        outcome: Result<Vec<HeaderResponse>, AskFailure>,
        /// Time from sending the request to the end of the reply.
        took: Duration,
    },
    /// A peer sent a snapshot request.
    SnapshotAsked {
        /// Identifies the request.
        token: Token,
        peer: PeerId,
        request: SnapshotRequest,
    },
    /// An outgoing snapshot request completed or failed.
    SnapshotAnswered { id: AskId, outcome: Result<SnapshotAnswer, AskFailure> },
}
