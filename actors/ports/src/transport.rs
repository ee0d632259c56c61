//! Interface to the cluster transport, which carries encoded requests and replies between members.
//!
//! The `wire` module defines the content. The transport handles connections, TLS, the handshake and framing.
//! The TCP implementation is in `node/transport/src/cluster`. Simulations run the same implementation over a
//! simulated network.

pub mod progress;
pub mod silence;

use std::sync::Arc;
use std::time::Duration;

use baton_messages::types::{Member, MemberId};
use bytes::Bytes;
use futures::future::BoxFuture;
use uuid::Uuid;

/// The traffic class of a call. Each class has its own connection to each member. A heartbeat therefore never
/// waits behind a new block, and a new block never waits behind old blocks (hazard S15).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Class {
    /// Small, latency-sensitive calls: heartbeats, votes, leadership transfers and status reports.
    Urgent,
    /// Log entries.
    Append,
    /// Snapshots, old blocks, forwarded transactions and operator requests.
    Bulk,
}

impl Class {
    /// All variants.
    pub const ALL: [Self; 3] = [Self::Urgent, Self::Append, Self::Bulk];

    /// Returns the name used in logs and metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Urgent => "urgent",
            Self::Append => "append",
            Self::Bulk => "bulk",
        }
    }
}

/// The remote node's identity, as established by the handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The member id, derived from the storage UUID.
    pub id: MemberId,
    /// The node's name. With TLS, this is the name in its certificate.
    pub name: String,
    /// The UUID of the node's storage.
    pub storage: Uuid,
    /// The storage's boot counter, which increases with each start.
    pub boot: u64,
    /// The node's cluster, or `None` if it has not joined one yet.
    pub cluster: Option<Uuid>,
}

/// The reason why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The connection could not be established or broke. The call may have been executed.
    #[error("unreachable: {0}")]
    Unreachable(String),
    /// No reply arrived in time. The call may have been executed.
    #[error("no reply within {0:?}")]
    TimedOut(Duration),
    /// The handshake failed because of a mismatch in cluster, chain, version, boot counter or certificate. Raft also
    /// refuses to call a member whose release is too old.
    #[error("refused in the handshake: {0}")]
    Refused(String),
    /// The handshake failed because the remote node has recorded a conflicting boot counter for this node's
    /// storage, which indicates a copied or rolled-back disk.
    #[error("refused in the handshake: {0}")]
    Outlived(String),
    /// The receiver read the call and denied it.
    #[error("refused: {0}")]
    Denied(String),
    /// The request exceeds the frame limit of its class. Nothing was sent.
    #[error("{bytes} bytes exceed the limit of {limit}")]
    TooLarge {
        /// The size of the request.
        bytes: usize,
        limit: usize,
    },
}

/// Returns the time needed to transfer and store `bytes` at about 4 MiB per second.
///
/// Callers add this time to their timeouts, for the receiver's disk, and for a member or a transport that
/// reports no [progress].
#[must_use]
pub fn transfer_time(bytes: usize) -> Duration {
    let units = u64::try_from(bytes >> 16).unwrap_or(u64::MAX);
    Duration::from_millis(units.saturating_mul(16))
}

/// Handler for incoming calls. The caller receives an error as [`CallError::Denied`].
pub type Serve = Arc<dyn Fn(Caller, Class, Bytes) -> BoxFuture<'static, Result<Bytes, String>> + Send + Sync>;

/// Looks up the member name for a storage UUID. Returns `None` for a non-member.
pub type Names = Arc<dyn Fn(Uuid) -> Option<String> + Send + Sync>;

/// Callback that is invoked when another node's process has ended. The transport assumes this when that node
/// has closed or reset every connection.
pub type Gone = Arc<dyn Fn(Uuid) + Send + Sync>;

/// Sends calls to other members and receives their calls. Each process has one transport.
pub trait Transport: Send + Sync + 'static {
    /// Calls a member and waits for its reply, connecting first if necessary.
    ///
    /// The call is refused if the remote storage UUID differs from `to.storage`. During joining and bootstrap
    /// only the address is known, and `to.storage` is nil. Any node of the same chain may then reply.
    ///
    /// Except in [`Class::Urgent`], `within` should count from the last [progress] of a slow frame on the call's
    /// connection. A caller with a fixed deadline drops the future.
    fn call(
        &self,
        to: Member,
        class: Class,
        request: Bytes,
        within: Duration,
    ) -> BoxFuture<'static, Result<(Caller, Bytes), CallError>>;

    /// Sets the handler for incoming calls. With `None`, no calls are served.
    fn serve(&self, serve: Option<Serve>);

    /// Sets the lookup of member names. From then on, the transport refuses a node that presents a member's
    /// storage UUID under a different name. Such a node runs on a copy of that member's disk.
    fn know(&self, _: Option<Names>) {}

    /// Sets the callback for nodes whose process ended. The callback is not invoked if a machine vanishes and
    /// leaves its connections open.
    fn watch(&self, _: Option<Gone>) {}

    /// Sends beacons to these members until the next call, [several](silence::BEACONS_PER_LIMIT) within `limit`.
    ///
    /// Beacons must not wait for calls, handlers or the disk.
    fn send_beacons(&self, _to: Vec<Member>, _limit: Duration) {}

    /// Returns the current silence of the node with this storage UUID, or `None` if that node sends no beacons.
    fn silence(&self, _: Uuid) -> Option<silence::Silence> {
        None
    }

    /// Returns the names and fingerprints of this node's certificate and of those on open connections, each with its
    /// node's storage UUID.
    fn certificates(&self) -> Vec<(Uuid, String)> {
        vec![]
    }

    /// Sets this node's cluster, which is sent in handshakes. Nodes of other clusters are refused from then
    /// on.
    fn belongs_to(&self, cluster: Uuid);

    /// Returns the maximum size of a request or reply in a class, in bytes.
    fn limit(&self, class: Class) -> usize;
}

/// A transport without connections, for a sole voter that has no cluster address.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoTransport;

impl Transport for NoTransport {
    fn call(
        &self,
        to: Member,
        _: Class,
        _: Bytes,
        _: Duration,
    ) -> BoxFuture<'static, Result<(Caller, Bytes), CallError>> {
        let reason = format!("this node has no cluster address and cannot connect to {}", to.name);
        Box::pin(std::future::ready(Err(CallError::Unreachable(reason))))
    }

    fn serve(&self, _: Option<Serve>) {}

    fn belongs_to(&self, _: Uuid) {}

    fn limit(&self, _: Class) -> usize {
        usize::MAX
    }
}
