//! [Inquiries](crate::inquiry) on the cluster port.
//!
//! ```text
//! inquirer   hello of class 4 ─────▶
//!                             ◀───── welcome
//!                        call ─────▶                    one at a time
//!                             ◀───── answer | denied
//! ```
//!
//! Both nodes need a certificate of the cluster's authority.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use baton_messages::types::Hash;
use baton_ports::world::World;
use bytes::Bytes;
use futures::StreamExt;
use tokio::io::split;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::TlsConnector;
use tokio_util::codec::FramedRead;
use uuid::Uuid;

use crate::cluster::breakage::{self, CLOSED, SLOW_HANDSHAKE, describe_handshake};
use crate::cluster::certificates::{load, read_certificate};
use crate::cluster::connection::{Counted, Liveness, Reader, Wire, Writer};
use crate::cluster::frame::{Frame, FrameError, Frames};
use crate::cluster::handshake::plaintext_refusal;
use crate::cluster::hello::{Cause, Hello, Refusal};
use crate::cluster::net::{Net, Tcp};
use crate::cluster::security::Security;
use crate::cluster::tls::{self, TlsError};
use crate::inquiry::{
    CONNECT_TIMEOUT, InquiryError, MAX_REPLY_BYTES, MAX_REQUEST_BYTES, NO_RESPONDER, REPLY_TIMEOUT, Responder,
};

/// The value of [`Hello::class`] that begins an inquiry. The other fields of such a hello are ignored.
pub(super) const CLASS: u8 = 4;

/// Time without a request after which the answering node closes the connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Answers requests until the inquirer closes the connection, stalls, violates the protocol or is revoked.
pub(super) async fn answer_all(
    mut reader: Reader,
    mut writer: Writer,
    responder: Option<Responder>,
    is_revoked: impl Fn() -> bool,
) -> Option<()> {
    *reader.decoder_mut() = Frames::up_to(MAX_REQUEST_BYTES);
    let mut reply = Frame::Welcome;
    loop {
        timeout(REPLY_TIMEOUT, reply.write(&mut writer)).await.ok()?.ok()?;
        let Frame::Call { id, body, .. } = timeout(IDLE_TIMEOUT, reader.next()).await.ok()??.ok()? else {
            return None;
        };
        if is_revoked() {
            return None;
        }
        reply = match responder.as_ref().map(|respond| respond(&body)) {
            Some(Ok(body)) => Frame::Answer { id, body },
            Some(Err(reason)) => Frame::Denied { id, reason },
            None => Frame::Denied { id, reason: NO_RESPONDER.to_owned() },
        };
    }
}

/// The credentials with which a node sends inquiries to members.
#[derive(Clone)]
pub struct Inquirer {
    name: String,
    tls: Option<TlsConnector>,
}

baton_ports::debug_with!(Inquirer { name });

impl Inquirer {
    /// Loads the certificates of the node `name`.
    ///
    /// # Errors
    ///
    /// Returns an error if a file is unreadable or invalid, or if members would reject the certificate.
    pub fn new(security: &Security, name: &str, world: &World) -> Result<Self, TlsError> {
        let tls = match security {
            Security::Tls(files) => Some(load(files, name, world)?.client.into()),
            Security::InsecureLoopback => None,
        };
        Ok(Self { name: name.to_owned(), tls })
    }

    /// Connects to the member at `address`.
    ///
    /// # Errors
    ///
    /// Returns an error if the member is unreachable or runs an earlier version, or if a certificate is refused.
    pub async fn connect(&self, address: &str) -> Result<Session, InquiryError> {
        self.connect_over(&Tcp::default(), address).await
    }

    pub(super) async fn connect_over<N: Net>(&self, net: &N, address: &str) -> Result<Session, InquiryError> {
        let deadline = Instant::now() + CONNECT_TIMEOUT;
        let connected =
            timeout_at(deadline, net.connect(address)).await.map_err(|_| late(CONNECT_TIMEOUT))?;
        let (stream, resolved) = connected.map_err(broken)?;
        let began = Instant::now();
        match timeout_at(deadline, self.handshake(net, stream, resolved)).await {
            Ok(Err(InquiryError::Unreachable(reason))) => {
                Err(InquiryError::Unreachable(describe_handshake(reason, began.elapsed())))
            }
            Ok(outcome) => outcome,
            Err(_) => Err(InquiryError::Unreachable(SLOW_HANDSHAKE.to_owned())),
        }
    }

    async fn handshake<N: Net>(
        &self,
        net: &N,
        stream: N::Stream,
        resolved: SocketAddr,
    ) -> Result<Session, InquiryError> {
        let (wire, names): (Box<dyn Wire>, _) = match &self.tls {
            Some(tls) => {
                let stream = tls.connect(tls::server_name(""), stream).await.map_err(broken)?;
                let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
                let names = certificate.and_then(|it| read_certificate(it).ok()).map(|it| it.names);
                (Box::new(stream), names)
            }
            None if net.is_private(resolved) => (Box::new(stream), None),
            None => return Err(InquiryError::Refused(plaintext_refusal(resolved).reason)),
        };
        let ((read, write), liveness) = (split(wire), Liveness::new());
        let mut session = Session {
            reader: FramedRead::new(Counted::new(read, liveness.clone()), Frames::up_to(MAX_REPLY_BYTES)),
            writer: Counted::new(write, liveness),
            names,
        };
        let hello = Hello {
            chain_id: String::new(),
            genesis: Hash::default(),
            cluster: None,
            name: self.name.clone(),
            storage: Uuid::nil(),
            boot: 0,
            run: Uuid::nil(),
            class: CLASS,
        };
        match session.exchange(hello.frame()).await? {
            Frame::Welcome => Ok(session),
            Frame::Refused(text) => Err(match Refusal::parse(&text) {
                Refusal { cause: Cause::Malformed, .. } => InquiryError::Unsupported,
                Refusal { reason, .. } => InquiryError::Refused(reason),
            }),
            _ => Err(foreign()),
        }
    }
}

/// A connection on which a member answers inquiries.
pub struct Session {
    reader: Reader,
    writer: Writer,
    names: Option<Vec<String>>,
}

baton_ports::debug_with!(Session {});

impl Session {
    /// Returns the DNS names in the member's certificate, or `None` without TLS.
    #[must_use]
    pub fn certified_names(&self) -> Option<&[String]> {
        self.names.as_deref()
    }

    /// Sends a request and returns the reply.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection fails or the member refuses the request.
    pub async fn request(&mut self, body: Bytes) -> Result<Bytes, InquiryError> {
        let reply = timeout(REPLY_TIMEOUT, self.exchange(Frame::Call { id: 0, within: 0, body })).await;
        match reply.map_err(|_| late(REPLY_TIMEOUT))?? {
            Frame::Answer { body, .. } => Ok(body),
            Frame::Denied { reason, .. } => Err(InquiryError::Refused(reason)),
            _ => Err(foreign()),
        }
    }

    async fn exchange(&mut self, frame: Frame) -> Result<Frame, InquiryError> {
        frame.write(&mut self.writer).await.map_err(broken)?;
        match self.reader.next().await {
            Some(Ok(frame)) => Ok(frame),
            Some(Err(FrameError::Io(error))) => Err(broken(error)),
            Some(Err(FrameError::TooLarge { .. } | FrameError::Malformed)) => Err(foreign()),
            None => Err(InquiryError::Unreachable(CLOSED.to_owned())),
        }
    }
}

fn broken(error: io::Error) -> InquiryError {
    match tls::as_refusal(&error) {
        Some((_, refusal)) => InquiryError::Refused(refusal.reason),
        None => InquiryError::Unreachable(breakage::describe(&error)),
    }
}

fn late(within: Duration) -> InquiryError {
    InquiryError::Unreachable(format!("no reply within {within:?}"))
}

fn foreign() -> InquiryError {
    let reason =
        "not the cluster protocol: use a member's raft.raft_addr, with TLS on both nodes or on neither";
    InquiryError::Refused(reason.to_owned())
}
