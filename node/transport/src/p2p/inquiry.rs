//! [Inquiries](crate::inquiry) on the peer-to-peer port.
//!
//! Each stream carries one request and one reply, and a message ends when its sender closes the stream. The first
//! byte of a reply is 0 before an answer, and 1 before the reason for a refusal.
//!
//! The inquirer uses a new key for each connection. The peer id in the dialled address authenticates the other node.

use std::io;

use bytes::Bytes;
use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, StreamExt};
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use libp2p::request_response::{self, Event, Message, OutboundFailure, ProtocolSupport};
use libp2p::swarm::SwarmEvent;
use libp2p::{Multiaddr, PeerId, StreamProtocol, Swarm};
use tokio::time::timeout;

use super::{innermost, swarm_with};
use crate::inquiry::{
    CONNECT_TIMEOUT, InquiryError, MAX_REPLY_BYTES, MAX_REQUEST_BYTES, NO_RESPONDER, REPLY_TIMEOUT, Responder,
};

/// The protocol's name. It has no chain id, because the inquirer does not know the chain yet.
const PROTOCOL: StreamProtocol = StreamProtocol::new("/baton/inquiry/1");
/// Maximum number of concurrent streams per connection.
const MAX_STREAMS: usize = 4;

type Reply = Result<Bytes, String>;

/// The request-response behaviour for inquiries.
pub(super) type Behaviour = request_response::Behaviour<Codec>;

pub(super) fn behaviour(support: ProtocolSupport) -> Behaviour {
    let config = request_response::Config::default()
        .with_request_timeout(REPLY_TIMEOUT)
        .with_max_concurrent_streams(MAX_STREAMS);
    Behaviour::with_codec(Codec, [(PROTOCOL, support)], config)
}

/// Answers the request in `event`, if there is one.
pub(super) fn answer(behaviour: &mut Behaviour, responder: Option<&Responder>, event: Event<Bytes, Reply>) {
    if let Event::Message { message: Message::Request { request, channel, .. }, .. } = event {
        let reply = responder.map_or_else(|| Err(NO_RESPONDER.to_owned()), |respond| respond(&request));
        // Sending fails only if the inquirer has abandoned the request.
        let _ = behaviour.send_response(channel, reply);
    }
}

/// A connection on which a peer answers inquiries.
pub struct Session {
    swarm: Swarm<Behaviour>,
    peer: PeerId,
}

baton_ports::debug_with!(Session { peer });

impl Session {
    /// Connects to a multiaddress that ends with a peer id.
    ///
    /// # Errors
    ///
    /// Returns an error if the address is invalid or unreachable, or if another peer listens there.
    pub async fn connect(address: &str) -> Result<Self, InquiryError> {
        let invalid =
            || InquiryError::Refused("not a multiaddress that ends with /p2p/ and a peer id".to_owned());
        let address: Multiaddr = address.trim().parse().map_err(|_| invalid())?;
        let Some(Protocol::P2p(peer)) = address.iter().last() else { return Err(invalid()) };
        let swarm = swarm_with(&Keypair::generate_ed25519(), behaviour(ProtocolSupport::Outbound));
        let mut swarm = swarm.map_err(InquiryError::Unreachable)?;
        swarm.dial(address).map_err(|error| InquiryError::Unreachable(innermost(&error)))?;
        let connected = async {
            loop {
                match swarm.select_next_some().await {
                    SwarmEvent::ConnectionEstablished { .. } => return Ok(()),
                    SwarmEvent::OutgoingConnectionError { error, .. } => return Err(error.to_string()),
                    _ => {}
                }
            }
        };
        let connected = timeout(CONNECT_TIMEOUT, connected).await;
        connected
            .unwrap_or_else(|_| Err(format!("no connection within {CONNECT_TIMEOUT:?}")))
            .map_err(InquiryError::Unreachable)?;
        Ok(Self { swarm, peer })
    }

    /// Sends a request and returns the reply.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection fails, or if the peer refuses the request or lacks the protocol.
    pub async fn request(&mut self, body: Bytes) -> Result<Bytes, InquiryError> {
        self.swarm.behaviour_mut().send_request(&self.peer, body);
        // The behaviour ends every request with one of these events, at the latest after `REPLY_TIMEOUT`.
        loop {
            match self.swarm.select_next_some().await {
                SwarmEvent::Behaviour(Event::Message {
                    message: Message::Response { response, .. }, ..
                }) => {
                    return response.map_err(InquiryError::Refused);
                }
                SwarmEvent::Behaviour(Event::OutboundFailure { error, .. }) => {
                    return Err(match error {
                        OutboundFailure::UnsupportedProtocols => InquiryError::Unsupported,
                        error => InquiryError::Unreachable(error.to_string()),
                    });
                }
                _ => {}
            }
        }
    }
}

/// Reads and writes the messages of an inquiry.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Codec;

async fn read(io: &mut (impl AsyncRead + Unpin + Send), max_bytes: usize) -> io::Result<Bytes> {
    let mut bytes = vec![];
    io.take(max_bytes as u64 + 1).read_to_end(&mut bytes).await?;
    if bytes.len() > max_bytes {
        Err(io::Error::new(io::ErrorKind::InvalidData, format!("more than {max_bytes} bytes")))
    } else {
        Ok(bytes.into())
    }
}

impl request_response::Codec for Codec {
    type Protocol = StreamProtocol;
    type Request = Bytes;
    type Response = Reply;

    async fn read_request<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Bytes>
    where
        T: AsyncRead + Unpin + Send,
    {
        read(io, MAX_REQUEST_BYTES).await
    }

    async fn read_response<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Reply>
    where
        T: AsyncRead + Unpin + Send,
    {
        let bytes = read(io, 1 + MAX_REPLY_BYTES).await?;
        match bytes.first() {
            Some(0) => Ok(Ok(bytes.slice(1..))),
            Some(1) => Ok(Err(String::from_utf8_lossy(&bytes[1..]).into_owned())),
            _ => Err(io::Error::new(io::ErrorKind::InvalidData, "not a reply to an inquiry")),
        }
    }

    async fn write_request<T>(&mut self, _: &StreamProtocol, io: &mut T, request: Bytes) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        io.write_all(&request).await?;
        io.flush().await
    }

    async fn write_response<T>(&mut self, _: &StreamProtocol, io: &mut T, reply: Reply) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        let (kind, body) = reply.map_or_else(|reason| (1, reason.into()), |body| (0, body));
        io.write_all(&[kind]).await?;
        io.write_all(&body).await?;
        io.flush().await
    }
}

#[cfg(test)]
mod tests {
    use futures::io::Cursor;
    use libp2p::request_response::Codec as _;

    use super::*;

    #[tokio::test]
    async fn replies_keep_their_encoding() {
        for (reply, bytes) in
            [(Ok(Bytes::from_static(b"yes")), &b"\0yes"[..]), (Err("no".to_owned()), b"\x01no")]
        {
            let mut written = Cursor::new(vec![]);
            Codec.write_response(&PROTOCOL, &mut written, reply.clone()).await.unwrap();
            assert_eq!(written.into_inner(), bytes);
            assert_eq!(Codec.read_response(&PROTOCOL, &mut Cursor::new(bytes)).await.unwrap(), reply);
        }
    }

    #[tokio::test]
    async fn oversized_and_malformed_messages_are_refused() {
        for bytes in [vec![], vec![2], vec![0; MAX_REPLY_BYTES + 2]] {
            assert!(Codec.read_response(&PROTOCOL, &mut Cursor::new(bytes)).await.is_err());
        }
        let request = vec![0; MAX_REQUEST_BYTES + 1];
        assert!(Codec.read_request(&PROTOCOL, &mut Cursor::new(request)).await.is_err());
    }
}
