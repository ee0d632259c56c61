//! The frame format of cluster connections.
//!
//! ```text
//! length u32 BE (of what follows) | kind u8 | fixed fields, LE | body
//! ```
//!
//! The decoder checks the length against the connection's limit before it allocates memory. Each side starts
//! with a hello frame. A refusal is plain text in every protocol version, so that nodes of different versions
//! can still report why they disconnect.

use std::io;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio_util::codec::Decoder;
use uuid::Uuid;

/// Maximum size of a frame's kind and fixed fields, in bytes.
pub(super) const OVERHEAD: usize = 1 + 8 + 4;
/// Maximum size of a frame's body during the handshake, in bytes.
pub(super) const HELLO: usize = 4096;
/// The body of a call that is a beacon. No request has this encoding.
pub(super) const BEACON: &[u8] = b"\xffbeacon";
/// Maximum length of the reason in a `Refused` or `Denied` frame, in bytes. Longer text is truncated.
const MAX_REASON_BYTES: usize = 1024;
/// Maximum size of a body that is sent in the same write as its header, in bytes.
const MAX_COALESCED_BYTES: usize = 16 << 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    /// The sender's identity: the protocol version and an encoded [`Hello`](super::hello::Hello).
    Hello {
        /// The protocol version.
        version: u16,
        /// The hello, in the encoding of that version.
        body: Bytes,
    },
    /// The sender is closing the connection for the given reason.
    Refused(String),
    /// The dialling node has accepted the peer's hello.
    Welcome,
    Call {
        /// The call id, unique on this connection.
        id: u64,
        /// The time for the reply once the request has arrived, in milliseconds.
        within: u32,
        /// The encoded request.
        body: Bytes,
    },
    /// The reply to a call.
    Answer {
        /// The call id.
        id: u64,
        /// The encoded reply.
        body: Bytes,
    },
    /// An error reply to a call.
    Denied {
        /// The call id.
        id: u64,
        reason: String,
    },
    /// A liveness probe.
    Ping,
    /// The reply to a `Ping`.
    Pong,
    /// The sender has joined the given cluster.
    Belongs(Uuid),
}

/// An error while reading a frame.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FrameError {
    /// The frame exceeds the connection's size limit.
    #[error("a frame has {bytes} bytes, the limit is {limit}")]
    TooLarge {
        /// The length in the frame's header.
        bytes: usize,
        limit: usize,
    },
    /// The bytes are not a valid frame.
    #[error("not a frame of the cluster protocol")]
    Malformed,
    /// The connection failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Frame {
    const HELLO: u8 = 1;
    const REFUSED: u8 = 2;
    const WELCOME: u8 = 3;
    const CALL: u8 = 4;
    const ANSWER: u8 = 5;
    const DENIED: u8 = 6;
    const PING: u8 = 7;
    const PONG: u8 = 8;
    const BELONGS: u8 = 9;

    /// Decodes the bytes after the length prefix. Returns `None` if they are malformed.
    #[must_use]
    pub(crate) fn decode(mut bytes: Bytes) -> Option<Self> {
        let kind = bytes.try_get_u8().ok()?;
        let text =
            |bytes: &Bytes| String::from_utf8_lossy(&bytes[..bytes.len().min(MAX_REASON_BYTES)]).into_owned();
        Some(match kind {
            Self::HELLO => Self::Hello { version: bytes.try_get_u16_le().ok()?, body: bytes },
            Self::REFUSED => Self::Refused(text(&bytes)),
            Self::CALL => {
                let id = bytes.try_get_u64_le().ok()?;
                Self::Call { id, within: bytes.try_get_u32_le().ok()?, body: bytes }
            }
            Self::ANSWER => Self::Answer { id: bytes.try_get_u64_le().ok()?, body: bytes },
            Self::DENIED => Self::Denied { id: bytes.try_get_u64_le().ok()?, reason: text(&bytes) },
            Self::BELONGS => Self::Belongs(Uuid::from_slice(&bytes).ok()?),
            Self::WELCOME if bytes.is_empty() => Self::Welcome,
            Self::PING if bytes.is_empty() => Self::Ping,
            Self::PONG if bytes.is_empty() => Self::Pong,
            _ => return None,
        })
    }

    /// Returns the header, including the length prefix, and the body.
    fn encode(&self) -> (BytesMut, Bytes) {
        let mut head = BytesMut::with_capacity(4 + OVERHEAD);
        head.put_u32(0);
        let text = |text: &str| Bytes::copy_from_slice(&text.as_bytes()[..text.len().min(MAX_REASON_BYTES)]);
        let body = match self {
            Self::Hello { version, body } => {
                head.put_u8(Self::HELLO);
                head.put_u16_le(*version);
                body.clone()
            }
            Self::Refused(reason) => {
                head.put_u8(Self::REFUSED);
                text(reason)
            }
            Self::Welcome => {
                head.put_u8(Self::WELCOME);
                Bytes::new()
            }
            Self::Call { id, within, body } => {
                head.put_u8(Self::CALL);
                head.put_u64_le(*id);
                head.put_u32_le(*within);
                body.clone()
            }
            Self::Answer { id, body } => {
                head.put_u8(Self::ANSWER);
                head.put_u64_le(*id);
                body.clone()
            }
            Self::Denied { id, reason } => {
                head.put_u8(Self::DENIED);
                head.put_u64_le(*id);
                text(reason)
            }
            Self::Ping => {
                head.put_u8(Self::PING);
                Bytes::new()
            }
            Self::Pong => {
                head.put_u8(Self::PONG);
                Bytes::new()
            }
            Self::Belongs(cluster) => {
                head.put_u8(Self::BELONGS);
                Bytes::copy_from_slice(cluster.as_bytes())
            }
        };
        let length = u32::try_from(head.len() - 4 + body.len()).unwrap_or(u32::MAX);
        head[..4].copy_from_slice(&length.to_be_bytes());
        (head, body)
    }

    /// Writes the frame and flushes the stream.
    ///
    /// # Errors
    ///
    /// Returns an error if writing fails.
    pub async fn write(&self, to: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        let (mut head, body) = self.encode();
        if body.len() <= MAX_COALESCED_BYTES {
            head.extend_from_slice(&body);
            to.write_all(&head).await?;
        } else {
            to.write_all(&head).await?;
            to.write_all(&body).await?;
        }
        to.flush().await
    }
}

/// Minimum step by which the read buffer grows for a large frame, in bytes.
const RESERVE_STEP: usize = 64 << 10;

/// A decoder that splits a byte stream into frames.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Frames {
    limit: usize,
}

impl Frames {
    /// Creates a decoder that accepts bodies of up to `body` bytes.
    #[must_use]
    pub(crate) const fn up_to(body: usize) -> Self {
        Self { limit: body.saturating_add(OVERHEAD) }
    }
}

impl Decoder for Frames {
    type Item = Frame;
    type Error = FrameError;

    fn decode(&mut self, bytes: &mut BytesMut) -> Result<Option<Frame>, FrameError> {
        let Some(head) = bytes.first_chunk::<4>() else { return Ok(None) };
        let length = u32::from_be_bytes(*head) as usize;
        if length > self.limit {
            return Err(FrameError::TooLarge { bytes: length, limit: self.limit });
        }
        if bytes.len() < 4 + length {
            // The peer may announce a large frame and never send it, so grow the buffer only as data arrives.
            let more = (4 + length - bytes.len()).min(bytes.len().max(RESERVE_STEP));
            bytes.reserve(more);
            return Ok(None);
        }
        bytes.advance(4);
        Frame::decode(bytes.split_to(length).freeze()).map(Some).ok_or(FrameError::Malformed)
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{Rng, RngExt, SeedableRng};

    use super::*;

    fn all() -> Vec<Frame> {
        let body = Bytes::from_static(b"body");
        vec![
            Frame::Hello { version: 7, body: body.clone() },
            Frame::Refused("why".to_owned()),
            Frame::Welcome,
            Frame::Call { id: u64::MAX, within: 5, body: body.clone() },
            Frame::Answer { id: 1, body },
            Frame::Denied { id: 2, reason: "no".to_owned() },
            Frame::Ping,
            Frame::Pong,
            Frame::Belongs(Uuid::from_u128(9)),
        ]
    }

    fn bytes_of(frame: &Frame) -> BytesMut {
        let (mut head, body) = frame.encode();
        head.extend_from_slice(&body);
        head
    }

    #[test]
    fn every_frame_round_trips_when_received_byte_by_byte() {
        let mut stream = BytesMut::new();
        let mut seen = vec![];
        for frame in all() {
            for byte in bytes_of(&frame) {
                stream.put_u8(byte);
                seen.extend(Frames::up_to(100).decode(&mut stream).unwrap());
            }
        }
        assert_eq!(seen, all());
    }

    #[test]
    fn frame_headers_match_the_documented_format() {
        let call = Frame::Call { id: 1, within: 2, body: Bytes::from_static(b"x") };
        assert_eq!(hex::encode(bytes_of(&call)), "0000000e04010000000000000002000000".to_owned() + "78");
        assert_eq!(hex::encode(bytes_of(&Frame::Refused("x".to_owned()))), "000000020278");
        let hello = Frame::Hello { version: 1, body: Bytes::from_static(b"x") };
        assert_eq!(hex::encode(bytes_of(&hello)), "0000000401010078");
    }

    #[test]
    fn a_frame_length_over_the_limit_is_refused_before_allocating() {
        let mut stream = BytesMut::from(&u32::MAX.to_be_bytes()[..]);
        let refused = Frames::up_to(1000).decode(&mut stream);
        assert!(matches!(refused, Err(FrameError::TooLarge { bytes: 0xffff_ffff, limit: 1013 })));
        assert!(stream.capacity() < 100);
        let largest = Frame::Call { id: 0, within: 0, body: vec![0; 1000].into() };
        assert!(Frames::up_to(1000).decode(&mut bytes_of(&largest)).unwrap().is_some());
        assert!(Frames::up_to(999).decode(&mut bytes_of(&largest)).is_err());
    }

    #[test]
    fn a_long_reason_is_truncated_and_decodes_as_text() {
        let long = Frame::Refused("ü".repeat(2000));
        let Ok(Some(Frame::Refused(text))) = Frames::up_to(HELLO).decode(&mut bytes_of(&long)) else {
            panic!("a refusal is a refusal");
        };
        assert!(text.starts_with("üü") && text.len() <= MAX_REASON_BYTES + 3);
    }

    #[test]
    fn a_frame_buffer_never_exceeds_twice_the_received_bytes() {
        let mut frames = Frames::up_to(64 << 20);
        let length = 64_u32 << 20;
        let mut bytes = BytesMut::from(&length.to_be_bytes()[..]);
        assert!(frames.decode(&mut bytes).unwrap().is_none());
        assert!(bytes.capacity() <= 2 * RESERVE_STEP, "{}", bytes.capacity());
        bytes.resize(1 << 20, 0);
        assert!(frames.decode(&mut bytes).unwrap().is_none());
        assert!(bytes.capacity() <= (2 << 20) + RESERVE_STEP, "{}", bytes.capacity());
    }

    #[test]
    fn the_frame_decoder_never_panics_or_exceeds_its_memory_limit() {
        let mut rng = StdRng::seed_from_u64(3);
        for round in 0..20_000 {
            let mut bytes = match round % 3 {
                0 => BytesMut::zeroed(rng.random_range(0..64)),
                _ => bytes_of(&all()[rng.random_range(0..9)]),
            };
            match round % 3 {
                0 => rng.fill_bytes(&mut bytes),
                1 => {
                    let at = rng.random_range(0..bytes.len());
                    bytes[at] = rng.random();
                }
                _ => bytes.truncate(rng.random_range(0..bytes.len())),
            }
            let _ = Frames::up_to(256).decode(&mut bytes);
            assert!(bytes.capacity() < 1024);
            let _ = Frame::decode(bytes.freeze());
        }
    }
}
