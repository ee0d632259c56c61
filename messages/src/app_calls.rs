//! Requests that an app's server delegates to the same server on another member.
//!
//! A request names its receiver by member id, and only the membership resolves that id to an address. The
//! cluster treats requests and replies as opaque bytes.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use actix::{Message, Recipient};
use bytes::Bytes;

use crate::types::MemberId;

/// Send a request to another member's server, and reply with that server's response.
///
/// Sent by an app's server to the messenger. The sender must bound the requests in flight, because they share a
/// connection with forwarded transactions. After an error, the request may still be executed.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Bytes, AppCallError>")]
pub struct CallApp {
    pub to: MemberId,
    pub request: Bytes,
    pub timeout: Duration,
}

/// The reason why a delegated request got no response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppCallError {
    #[error("no other member has this id")]
    NoMember,
    #[error("no reply from the member: {0}")]
    NoReply(String),
}

/// A server's handler for delegated requests. Its future resolves to `None` if the request is invalid.
pub type AppHandler = Arc<dyn Fn(Bytes) -> Pin<Box<dyn Future<Output = Option<Bytes>> + Send>> + Send + Sync>;

/// Set the handler for the requests that other members delegate to this one.
///
/// Sent once by an app's server to the messenger. Until then, such requests are denied.
#[derive(Clone, Message)]
#[rtype(result = "()")]
pub struct ServeApp(pub AppHandler);

impl std::fmt::Debug for ServeApp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("ServeApp").finish_non_exhaustive()
    }
}

/// A server's access to the servers of the other members.
#[derive(Clone, Debug)]
pub struct AppCalls {
    /// This member's id.
    pub own: MemberId,
    pub send: Recipient<CallApp>,
    pub serve: Recipient<ServeApp>,
}
