//! The channel of every gRPC client. It tells a server's replies from those of a gateway in front of it (ADR 85).
//!
//! tonic turns any HTTP response into a gRPC status, such as a page with status 404 into `UNIMPLEMENTED`. Here only the
//! server's own status has no source. A broken connection has one, and so has a reply that is not gRPC: [`Foreign`].

use std::error::Error as _;
use std::future::ready;
use std::io;

use axum::http::header::CONTENT_TYPE;
use axum::http::uri::{Authority, PathAndQuery, Scheme};
use axum::http::{self, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::{Request, Response, Status, transport};
use tonic_prost::ProstCodec;
use tower::BoxError;
use tower::util::MapResult;

/// The beginnings of the messages that tonic writes for a body that is not gRPC. It has no error type for them.
const NOT_GRPC: [&str; 4] =
    ["grpc-status header missing", "protocol error:", "Unexpected EOF decoding", "Missing response message"];

/// A reply that is not gRPC, with its HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the reply is not gRPC: HTTP status {0}")]
pub struct Foreign(pub StatusCode);

impl Foreign {
    /// Returns the cause of a failed call, if that is a reply which is not gRPC.
    #[must_use]
    pub fn of(status: &Status) -> Option<Self> {
        status.source()?.downcast_ref().copied()
    }
}

/// One HTTP/2 connection. It never reconnects, because another connection may reach another server.
#[derive(Clone, Debug)]
pub struct Channel(transport::Channel);

impl Channel {
    /// Starts HTTP/2 on a connected stream. `scheme` names the stream's kind; no TLS is added.
    ///
    /// # Errors
    ///
    /// Returns a status with the cause as its source if the handshake fails.
    pub async fn open<S>(stream: S, scheme: Scheme, authority: &Authority) -> Result<Self, Status>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let uri =
            |scheme| Uri::builder().scheme(scheme).authority(authority.clone()).path_and_query("/").build();
        let endpoint = transport::Channel::builder(uri(Scheme::HTTP).map_err(broken)?);
        let endpoint = endpoint.origin(uri(scheme).map_err(broken)?);
        let endpoint = endpoint.user_agent(baton_ports::http::USER_AGENT).map_err(broken)?;
        let mut stream = Some(TokioIo::new(stream));
        let closed = || io::Error::new(io::ErrorKind::NotConnected, "the server closed the connection");
        let once = tower::service_fn(move |_: Uri| ready(stream.take().ok_or_else(closed)));
        endpoint.connect_with_connector(once).await.map(Self).map_err(broken)
    }

    /// Calls the method at `path`, and accepts a response of at most `max_bytes`. The caller sets the timeout.
    ///
    /// # Errors
    ///
    /// Returns the server's status, or one with a source if the outcome is unknown.
    pub async fn call<Q, A>(
        &self,
        path: &'static str,
        request: Request<Q>,
        max_bytes: usize,
    ) -> Result<Response<A>, Status>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let mut client =
            Grpc::new(MapResult::new(self.0.clone(), check_head)).max_decoding_message_size(max_bytes);
        client.ready().await.map_err(Status::from_error)?;
        let reply =
            client.unary(request, PathAndQuery::from_static(path), ProstCodec::<Q, A>::default()).await;
        reply.map_err(|status| {
            let is_foreign =
                status.source().is_none() && NOT_GRPC.iter().any(|start| status.message().starts_with(start));
            if is_foreign { broken(Foreign(StatusCode::OK)) } else { status }
        })
    }
}

/// Refuses a response by its HTTP head, before tonic reads its body as messages.
fn check_head(
    response: Result<http::Response<Body>, transport::Error>,
) -> Result<http::Response<Body>, BoxError> {
    let response = response?;
    let content_type = response.headers().get(CONTENT_TYPE);
    let is_grpc = content_type.is_none_or(|value| value.as_bytes().starts_with(b"application/grpc"));
    if response.status() != StatusCode::OK || !is_grpc {
        return Err(Foreign(response.status()).into());
    }
    Ok(response)
}

/// Returns a status whose source is `error`.
pub fn broken(error: impl std::error::Error + Send + Sync + 'static) -> Status {
    Status::from_error(Box::new(error))
}
