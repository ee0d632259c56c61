//! The handshake, which sets up TLS and verifies the identities of both nodes.
//!
//! ```text
//! dialler   hello ─────▶
//!                 ◀───── hello | refused
//!           welcome | refused ─────▶          calls may follow the welcome at once
//! ```

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use baton_messages::types::Member;
use baton_ports::transport::Class;
use futures::StreamExt;
use futures::future::BoxFuture;
use tokio::io::{AsyncReadExt, AsyncWriteExt, split};
use tokio_rustls::TlsStream;
use tokio_util::codec::FramedRead;
use uuid::Uuid;

use crate::cluster::certificates::read_certificate;
use crate::cluster::connection::{Connection, Counted, Liveness, Reader, Wire, Writer};
use crate::cluster::frame::{Frame, FrameError, Frames, HELLO};
use crate::cluster::gate::{Admission, Gate};
use crate::cluster::hello::{Cause, Expected, Hello, Refusal};
use crate::cluster::limits::Limits;
use crate::cluster::metrics::By;
use crate::cluster::refusals::PeerInfo;
use crate::cluster::{breakage, inquiry, tls};

/// How long a connection stays open after a refusal. Closing at once could discard the refusal before the
/// peer reads it.
const LINGER: Duration = Duration::from_secs(1);
/// Maximum number of bytes to read and discard after a TLS failure.
const MAX_DRAIN_BYTES: u64 = 64 << 10;

/// The reason why a handshake failed.
pub(super) enum Failure {
    /// One of the two nodes refused the other.
    Refused(By, Refusal, Option<GracefulClose>),
    /// The connection was closed, or an I/O error occurred.
    Broken(String),
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        match tls::as_refusal(&error) {
            Some((by, refusal)) => Self::Refused(by, refusal, None),
            None => Self::Broken(breakage::describe(&error)),
        }
    }
}

impl From<FrameError> for Failure {
    fn from(error: FrameError) -> Self {
        match error {
            FrameError::Io(error) => error.into(),
            FrameError::TooLarge { .. } => {
                let reason = format!("{error}: set the same block.max_bytes on every member");
                Self::Refused(By::Us, Refusal::new(Cause::TooLarge, reason), None)
            }
            FrameError::Malformed => {
                Self::Refused(By::Us, Refusal::new(Cause::Malformed, error.to_string()), None)
            }
        }
    }
}

/// Converts a frame error that occurs during the handshake.
///
/// At this stage, an oversized frame probably comes from a port scanner. It is therefore classified as
/// `Cause::Malformed`, which is not reported to the operator.
fn handshake_frame_error(error: FrameError) -> Failure {
    match error {
        FrameError::Io(error) => error.into(),
        FrameError::TooLarge { .. } | FrameError::Malformed => {
            Failure::Refused(By::Us, Refusal::new(Cause::Malformed, error.to_string()), None)
        }
    }
}

/// A future that closes a refused connection gracefully. Simply dropping a socket that has unread data resets
/// the connection, and the peer might then never read the refusal.
pub(super) type GracefulClose = BoxFuture<'static, ()>;

/// Sends the refusal and waits up to `LINGER` for the peer to close.
async fn send_refusal(mut reader: Reader, mut writer: Writer, refusal: Refusal) {
    let closing = async {
        refusal.frame().write(&mut writer).await?;
        writer.shutdown().await?;
        while let Some(Ok(_)) = reader.next().await {}
        Ok::<_, io::Error>(())
    };
    // Delivery of the refusal is best effort.
    let _ = tokio::time::timeout(LINGER, closing).await;
}

/// Closes the connection gracefully after a TLS failure. rustls has already sent the alert.
async fn close_after_alert(mut stream: impl Wire) {
    let closing = async {
        stream.shutdown().await?;
        tokio::io::copy(&mut (&mut stream).take(MAX_DRAIN_BYTES), &mut tokio::io::sink()).await
    };
    let _ = tokio::time::timeout(LINGER, closing).await;
}

fn failed_in_tls<S: Wire + 'static>((error, stream): (io::Error, S)) -> Failure {
    match Failure::from(error) {
        Failure::Refused(by, refusal, _) => {
            Failure::Refused(by, refusal, Some(Box::pin(close_after_alert(stream))))
        }
        broken @ Failure::Broken(_) => broken,
    }
}

/// An inbound connection that has completed its handshake.
pub(super) enum Accepted {
    /// A connection from a node with an identity.
    Calls(Box<Connection>),
    /// A connection for [inquiries](crate::inquiry), with the labels of the peer's certificate.
    Inquiries(Box<(Reader, Writer, Vec<String>)>),
}

/// A handshake in progress.
pub(super) struct Handshake<'a> {
    pub(super) gate: &'a Arc<Gate>,
    pub(super) limits: &'a Limits,
    /// The peer's details for refusal reports, filled in as the handshake proceeds.
    pub(super) peer_info: &'a mut PeerInfo,
}

struct Halves {
    reader: Reader,
    writer: Writer,
    liveness: Arc<Liveness>,
    /// The DNS names in the peer's certificate, or `None` without TLS.
    certified: Option<Vec<String>>,
    /// The names and the fingerprint of the peer's certificate.
    labels: Vec<String>,
}

impl Halves {
    fn of(wire: Box<dyn Wire>, certified: Option<Vec<String>>) -> Self {
        let liveness = Liveness::new();
        let (read, write) = split(wire);
        Self {
            reader: FramedRead::new(Counted::new(read, liveness.clone()), Frames::up_to(HELLO)),
            writer: Counted::new(write, liveness.clone()),
            liveness,
            certified,
            labels: vec![],
        }
    }

    fn refuse(self, refusal: Refusal) -> Failure {
        let graceful_close = send_refusal(self.reader, self.writer, refusal.clone());
        Failure::Refused(By::Us, refusal, Some(Box::pin(graceful_close)))
    }

    async fn next(&mut self) -> Result<Frame, Failure> {
        match self.reader.next().await {
            Some(frame) => match frame.map_err(handshake_frame_error)? {
                Frame::Refused(text) => Err(Failure::Refused(By::Them, Refusal::parse(&text), None)),
                frame => Ok(frame),
            },
            None => Err(Failure::Broken("the peer closed the connection during the handshake".to_owned())),
        }
    }

    async fn hello(&mut self) -> Result<Result<Hello, Refusal>, Failure> {
        Ok(match self.next().await.map_err(hint)? {
            Frame::Hello { version, body } => Hello::read(version, &body),
            _ => Err(Refusal::new(Cause::Malformed, "the first frame is not a hello")),
        })
    }
}

/// If the peer's hello was malformed, adds advice to check the TLS settings. A malformed hello usually means
/// that only one of the two nodes uses TLS.
fn hint(failure: Failure) -> Failure {
    match failure {
        Failure::Refused(By::Us, Refusal { cause: Cause::Malformed, reason }, graceful_close) => {
            let reason = format!("{reason}; check that both nodes use TLS, or neither");
            Failure::Refused(By::Us, Refusal::new(Cause::Malformed, reason), graceful_close)
        }
        other => other,
    }
}

impl Handshake<'_> {
    /// Runs the handshake on an outbound connection to `member`.
    pub(super) async fn dial<S: Wire + 'static>(
        self,
        stream: S,
        member: &Member,
        class: Class,
    ) -> Result<Connection, Failure> {
        let mut halves = match &self.gate.tls {
            Some(tls) => {
                let connecting = tls.connector().connect(tls::server_name(&member.name), stream);
                secured(connecting.into_fallible().await.map_err(failed_in_tls)?.into())?
            }
            None => Halves::of(Box::new(stream), None),
        };
        let own = self.gate.hello(class);
        own.frame().write(&mut halves.writer).await?;
        let peer = match halves.hello().await? {
            Ok(peer) => peer,
            Err(refusal) => return Err(halves.refuse(refusal)),
        };
        self.peer_info.name = Some(peer.name.clone());
        self.peer_info.storage = Some(peer.storage);
        if let Some(refusal) = self.gate.revocation(&halves.labels) {
            return Err(halves.refuse(refusal));
        }
        let expected = Expected {
            own: &own,
            certified: halves.certified.as_deref(),
            name: &member.name,
            storage: member.storage,
        };
        if let Err(refusal) = expected.check(&peer) {
            return Err(halves.refuse(refusal));
        }
        let admission = match self.gate.admit(&peer, &halves.liveness, &halves.labels).await {
            Ok(admission) => admission,
            Err(refusal) => return Err(halves.refuse(refusal)),
        };
        Frame::Welcome.write(&mut halves.writer).await?;
        Ok(self.begin(halves, &peer, &own, admission))
    }

    /// Runs the handshake on an inbound connection.
    pub(super) async fn accept<S: Wire + 'static>(self, stream: S) -> Result<Accepted, Failure> {
        let mut halves = match &self.gate.tls {
            Some(tls) => {
                let accepting = tls.acceptor().accept(stream).into_fallible();
                secured(accepting.await.map_err(failed_in_tls)?.into())?
            }
            None => Halves::of(Box::new(stream), None),
        };
        let peer = match halves.hello().await? {
            Ok(peer) => peer,
            Err(refusal) => return Err(halves.refuse(refusal)),
        };
        self.peer_info.name = Some(peer.name.clone());
        self.peer_info.storage = Some(peer.storage);
        if let Some(refusal) = self.gate.revocation(&halves.labels) {
            return Err(halves.refuse(refusal));
        }
        if peer.class == inquiry::CLASS {
            return Ok(Accepted::Inquiries(Box::new((halves.reader, halves.writer, halves.labels))));
        }
        let Some(class) = peer.class() else {
            return Err(halves.refuse(Refusal::new(Cause::Malformed, "unknown connection class")));
        };
        let own = self.gate.hello(class);
        let expected =
            Expected { own: &own, certified: halves.certified.as_deref(), name: "", storage: Uuid::nil() };
        if let Err(refusal) = expected.check(&peer).and_then(|()| self.gate.judge(&peer)) {
            return Err(halves.refuse(refusal));
        }
        own.frame().write(&mut halves.writer).await?;
        match halves.next().await? {
            Frame::Welcome => {}
            _ => {
                return Err(halves
                    .refuse(Refusal::new(Cause::Malformed, "the frame after the hello is not a welcome")));
            }
        }
        match self.gate.admit(&peer, &halves.liveness, &halves.labels).await {
            Ok(admission) => Ok(Accepted::Calls(Box::new(self.begin(halves, &peer, &own, admission)))),
            Err(refusal) => Err(halves.refuse(refusal)),
        }
    }

    fn begin(&self, halves: Halves, peer: &Hello, own: &Hello, admission: Admission) -> Connection {
        let Halves { mut reader, mut writer, liveness, .. } = halves;
        let class = own.class().expect("this node's hello names a class");
        *reader.decoder_mut() = Frames::up_to(self.limits.of(class).bytes);
        reader.get_mut().count = Some(self.gate.metrics.bytes(class, "in"));
        writer.count = Some(self.gate.metrics.bytes(class, "out"));
        let address = self.peer_info.address.clone();
        Connection {
            reader,
            writer,
            peer: peer.caller(),
            class,
            admission,
            liveness,
            address,
            announced_cluster: own.cluster,
        }
    }
}

/// Reads the names in the peer's certificate and splits the TLS stream.
fn secured<S: Wire + 'static>(stream: TlsStream<S>) -> Result<Halves, Failure> {
    let refused = |reason: String| Failure::Refused(By::Us, Refusal::new(Cause::Certificate, reason), None);
    let (_, session) = stream.get_ref();
    let certificate = session
        .peer_certificates()
        .and_then(|chain| chain.first())
        .ok_or_else(|| refused("the peer presents no certificate".to_owned()))?;
    let certificate_info = read_certificate(certificate)
        .map_err(|error| refused(format!("cannot read the peer's certificate: {error}")))?;
    let labels = tls::labels(certificate);
    Ok(Halves { labels, ..Halves::of(Box::new(stream), Some(certificate_info.names)) })
}

/// Returns the refusal for a plaintext connection with a non-loopback address.
pub(super) fn plaintext_refusal(address: SocketAddr) -> Refusal {
    let reason = format!(
        "{address} is not a loopback address, and connections to other machines require TLS: \
         set raft.tls.ca, raft.tls.cert and raft.tls.key"
    );
    Refusal::new(Cause::Plaintext, reason)
}
