//! A single gRPC connection to an engine.
//!
//! It never reconnects automatically, because a new connection may reach a restarted engine that has lost its
//! state.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use axum::http::uri::{Authority, Scheme};
use axum::http::{StatusCode, Uri};
use baton_base::grpc::{Channel, Foreign};
use baton_ports::dial::Dialler;
use baton_ports::engine::BlockTimeout;
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::UnixStream;
use tokio::time::timeout;
use tonic::{Code, Request};

/// Timeout for connecting.
const CONNECT_WITHIN: Duration = Duration::from_secs(5);
/// Maximum response size, in bytes. A response with pending transactions has a separate, higher limit.
pub(crate) const LONGEST_ANSWER: usize = 4 << 20;
/// Maximum number of bytes quoted from an engine's error message.
const MAX_REASON_BYTES: usize = 500;

/// The reason of a call that got HTTP status 404. Servers that are built with connect-go, such as ev-node's, reply so
/// for a method that they lack.
pub(super) const NOT_FOUND: &str = "HTTP status 404";

/// The listen address of an engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Address {
    /// `http://host:port`
    Tcp {
        /// The host: a name or an IP address.
        host: String,
        port: u16,
    },
    /// `unix:///path`
    Unix(PathBuf),
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp { host, port } => write!(f, "http://{host}:{port}"),
            Self::Unix(path) => write!(f, "unix://{}", path.display()),
        }
    }
}

impl FromStr for Address {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.is_empty() {
            return Err("no address is set");
        }
        if let Some(path) = text.strip_prefix("unix://") {
            return if path.starts_with('/') && !path.ends_with('/') {
                Ok(Self::Unix(path.into()))
            } else {
                Err("a socket needs an absolute path, like unix:///run/engine.sock")
            };
        }
        if text.starts_with("https://") {
            return Err("https is not supported: run the engine on its node's machine");
        }
        let uri: Uri = text.parse().map_err(|_| "the address is not a URL")?;
        if uri.scheme_str() != Some("http") {
            return Err("the address must begin with http:// or unix://");
        }
        if !matches!(uri.path(), "" | "/") || uri.query().is_some() {
            return Err("the address must end after the port");
        }
        match (uri.host(), uri.port_u16()) {
            (Some(host), Some(port)) if !host.is_empty() && !text.contains('@') => {
                Ok(Self::Tcp { host: host.to_owned(), port })
            }
            _ => Err("the address needs a host and a port"),
        }
    }
}

/// The reason why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CallError {
    /// The connection could not be established.
    #[error("cannot connect to the engine at {address}: {reason}")]
    NoConnection {
        address: Address,
        /// The operating system's error message.
        reason: String,
    },
    /// The call timed out. Its outcome is unknown.
    #[error("the engine at {address} did not reply to {method} within {within:?}")]
    Late {
        address: Address,
        method: &'static str,
        /// The timeout.
        within: Duration,
    },
    /// The connection closed before the response arrived. The outcome of the call is unknown.
    #[error("the connection to the engine at {address} broke during {method}: {reason}")]
    Lost {
        address: Address,
        method: &'static str,
        /// The transport's error message.
        reason: String,
    },
    /// The engine replied with an error.
    #[error("the engine at {address} refused {method} with {code:?}: {reason}")]
    Refused {
        address: Address,
        method: &'static str,
        /// The gRPC code.
        code: Code,
        /// The engine's error message.
        reason: String,
    },
}

impl CallError {
    /// Returns the gRPC status code if the engine replied.
    #[must_use]
    pub(crate) const fn code(&self) -> Option<Code> {
        match self {
            Self::Refused { code, .. } => Some(*code),
            Self::NoConnection { .. } | Self::Late { .. } | Self::Lost { .. } => None,
        }
    }

    /// Returns whether the engine does not implement the method.
    #[must_use]
    pub(crate) fn is_unimplemented(&self) -> bool {
        self.code() == Some(Code::Unimplemented)
    }
}

/// A connection to an engine.
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    address: Address,
    channel: Channel,
    /// Timeout of one call.
    pub(super) within: Duration,
    pub(super) block_timeout: BlockTimeout,
}

fn shorten(text: &str) -> String {
    if text.len() <= MAX_REASON_BYTES {
        return text.to_owned();
    }
    format!("{}…", &text[..text.floor_char_boundary(MAX_REASON_BYTES)])
}

/// Returns the message of the innermost cause, which is the most specific.
fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    let mut cause = error;
    while let Some(deeper) = cause.source() {
        cause = deeper;
    }
    shorten(&cause.to_string())
}

async fn handshake(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    authority: &str,
) -> Result<Channel, String> {
    let authority: Authority = authority.parse().map_err(|error| root_cause(&error))?;
    Channel::open(stream, Scheme::HTTP, &authority).await.map_err(|error| root_cause(&error))
}

impl Connection {
    /// Connects to the engine. `within` is the timeout of each call.
    ///
    /// # Errors
    ///
    /// Returns `NoConnection` if connecting fails or times out.
    pub(crate) async fn open(address: &Address, within: Duration) -> Result<Self, CallError> {
        let connect = async {
            match address {
                Address::Tcp { host, port } => {
                    let connected = Dialler::default().connect_to(host, *port).await;
                    let stream = connected.map_err(|error| error.to_string())?;
                    handshake(stream, &format!("{host}:{port}")).await
                }
                Address::Unix(path) => {
                    let stream = UnixStream::connect(path).await.map_err(|error| error.to_string())?;
                    handshake(stream, "unix").await
                }
            }
        };
        let limit = CONNECT_WITHIN.min(within);
        let connected = timeout(limit, connect).await;
        match connected.unwrap_or_else(|_| Err(format!("no connection within {limit:?}"))) {
            Ok(channel) => {
                Ok(Self { address: address.clone(), channel, within, block_timeout: BlockTimeout::default() })
            }
            Err(reason) => Err(CallError::NoConnection { address: address.clone(), reason }),
        }
    }

    /// Calls the method at `path`, and accepts a response of at most `longest` bytes.
    ///
    /// # Errors
    ///
    /// Returns `Late` on a timeout, `Lost` if the connection breaks or the reply is not gRPC, and `Refused` if the
    /// engine replies with an error or with HTTP status 404.
    pub(crate) async fn call<Q, A>(
        &self,
        path: &'static str,
        request: Q,
        longest: usize,
    ) -> Result<A, CallError>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let (address, method) = (self.address.clone(), path.rsplit('/').next().unwrap_or(path));
        let answer = self.channel.call(path, Request::new(request), longest);
        match timeout(self.within, answer).await {
            Err(_) => Err(CallError::Late { address, method, within: self.within }),
            Ok(Ok(answer)) => Ok(answer.into_inner()),
            Ok(Err(status)) if Foreign::of(&status) == Some(Foreign(StatusCode::NOT_FOUND)) => {
                Err(CallError::Refused {
                    address,
                    method,
                    code: Code::Unimplemented,
                    reason: NOT_FOUND.to_owned(),
                })
            }
            Ok(Err(status)) => match std::error::Error::source(&status) {
                Some(cause) => Err(CallError::Lost { address, method, reason: root_cause(cause) }),
                None => {
                    let (code, reason) = (status.code(), shorten(status.message()));
                    Err(CallError::Refused { address, method, code, reason })
                }
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_host_with_a_port_or_a_socket() {
        for good in ["http://127.0.0.1:50051", "http://engine:1", "http://[::1]:9", "unix:///run/engine.sock"]
        {
            assert_eq!(good.parse::<Address>().map(|address| address.to_string()), Ok(good.to_owned()));
        }
        let bad = [
            "",
            "127.0.0.1:50051",
            "http://127.0.0.1",
            "http://:50051",
            "http://me@engine:1",
            "http://engine:1/path",
            "http://engine:70000",
            "https://engine:443",
            "unix://engine.sock",
            "unix:///",
            "tcp://engine:1",
        ];
        for bad in bad {
            assert!(bad.parse::<Address>().is_err(), "{bad}");
        }
    }
}
