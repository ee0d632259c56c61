//! Inquiries: requests from a node that has no genesis, store or identity yet.
//!
//! A node answers them on its cluster port and on its peer-to-peer port. Both transports treat requests and
//! replies as opaque bytes, and keep no record of the inquirer.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

/// Maximum size of a request, in bytes.
pub(crate) const MAX_REQUEST_BYTES: usize = 256;
/// Maximum size of a reply, in bytes.
pub const MAX_REPLY_BYTES: usize = 1 << 20;
/// Timeout of one request, long enough to transfer the largest reply at 0.5 Mbit/s.
pub(crate) const REPLY_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for connecting, including the handshake.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The reason with which a node without a [`Responder`] refuses inquiries.
pub(crate) const NO_RESPONDER: &str = "this node does not answer inquiries now";

/// Returns the reply to a request, or the reason for a refusal. It runs on a network task and must not block.
pub type Responder = Arc<dyn Fn(&[u8]) -> Result<Bytes, String> + Send + Sync>;

/// The reason why an inquiry failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InquiryError {
    /// The connection failed or timed out.
    #[error("{0}")]
    Unreachable(String),
    /// The other node does not know inquiries.
    #[error("the node runs an earlier version")]
    Unsupported,
    /// One of the nodes refused the connection or the request.
    #[error("{0}")]
    Refused(String),
}
