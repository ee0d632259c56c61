//! The libp2p protocol for state snapshots.
//!
//! Each stream carries one request and one reply. There is no length prefix: a message ends when its sender
//! closes its side of the stream. All reads have a size limit.

use std::io;
use std::time::Duration;

use baton_messages::codec;
use baton_messages::snapshot::{
    self, MAX_SNAPSHOT_ANSWER, MAX_SNAPSHOT_REQUEST, SnapshotAnswer, SnapshotRequest,
};
use baton_ports::p2p::network::LONGEST_REPLY;
use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use libp2p::{StreamProtocol, request_response};
use serde::de::DeserializeOwned;

use super::moving::Moving;

/// Maximum time without progress on a stream.
const STALL_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of concurrent streams per connection, inbound and outbound together.
const MAX_STREAMS: usize = 8;

/// The request-response behaviour for snapshots.
pub(super) type Behaviour = request_response::Behaviour<Codec>;

/// Creates the snapshot behaviour for a chain.
pub(super) fn behaviour(chain_id: &str) -> Result<Behaviour, String> {
    let protocol = StreamProtocol::try_from_owned(snapshot::protocol(chain_id));
    let protocol = protocol.map_err(|error| error.to_string())?;
    let config = request_response::Config::default()
        .with_request_timeout(LONGEST_REPLY)
        .with_max_concurrent_streams(MAX_STREAMS);
    let both_ways = request_response::ProtocolSupport::Full;
    Ok(Behaviour::with_codec(Codec, [(protocol, both_ways)], config))
}

/// Encodes requests and replies with `baton_messages::codec`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Codec;

async fn read<T: DeserializeOwned>(
    io: &mut (impl AsyncRead + Unpin + Send),
    max_bytes: usize,
) -> io::Result<T> {
    let mut bytes = vec![];
    Moving::new(io, STALL_TIMEOUT).take(max_bytes as u64 + 1).read_to_end(&mut bytes).await?;
    let malformed = |reason: String| io::Error::new(io::ErrorKind::InvalidData, reason);
    match bytes.len() {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        length if length > max_bytes => Err(malformed(format!("more than {max_bytes} bytes"))),
        _ => codec::decode(&bytes).map_err(|error| malformed(error.to_string())),
    }
}

impl request_response::Codec for Codec {
    type Protocol = StreamProtocol;
    type Request = SnapshotRequest;
    type Response = SnapshotAnswer;

    async fn read_request<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<SnapshotRequest>
    where
        T: AsyncRead + Unpin + Send,
    {
        read(io, MAX_SNAPSHOT_REQUEST).await
    }

    async fn read_response<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<SnapshotAnswer>
    where
        T: AsyncRead + Unpin + Send,
    {
        read(io, MAX_SNAPSHOT_ANSWER).await
    }

    async fn write_request<T>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        request: SnapshotRequest,
    ) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        io.write_all(&codec::encode(&request)).await?;
        io.flush().await
    }

    async fn write_response<T>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        answer: SnapshotAnswer,
    ) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        let mut io = Moving::new(io, STALL_TIMEOUT);
        io.write_all(&codec::encode(&answer)).await?;
        io.flush().await
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::types::Height;
    use bytes::Bytes;
    use futures::executor::block_on;
    use futures::io::Cursor;
    use libp2p::request_response::Codec as _;

    use super::*;

    const PROTOCOL: StreamProtocol = StreamProtocol::new("/test");

    #[test]
    fn requests_and_answers_are_read_as_they_were_written() {
        let request = SnapshotRequest::Offers { from: Height(7) };
        let mut stream = Cursor::new(vec![]);
        block_on(Codec.write_request(&PROTOCOL, &mut stream, request)).expect("memory takes it");
        let read = block_on(Codec.read_request(&PROTOCOL, &mut Cursor::new(stream.into_inner())));
        assert_eq!(read.expect("well formed"), request);
        let answer = SnapshotAnswer::Chunk(Some(Bytes::from(vec![7; 1 << 20])));
        let mut stream = Cursor::new(vec![]);
        block_on(Codec.write_response(&PROTOCOL, &mut stream, answer.clone())).expect("memory takes it");
        let read = block_on(Codec.read_response(&PROTOCOL, &mut Cursor::new(stream.into_inner())));
        assert_eq!(read.expect("well formed"), answer);
    }

    #[test]
    fn oversized_or_malformed_snapshot_messages_are_refused() {
        let read = |bytes: Vec<u8>| {
            let read = block_on(Codec.read_request(&PROTOCOL, &mut Cursor::new(bytes)));
            read.expect_err("no request").kind()
        };
        assert_eq!(read(vec![0; MAX_SNAPSHOT_REQUEST + 1]), io::ErrorKind::InvalidData);
        assert_eq!(read(vec![9, 9]), io::ErrorKind::InvalidData);
        assert_eq!(read(vec![]), io::ErrorKind::UnexpectedEof);
        let answer = vec![0; MAX_SNAPSHOT_ANSWER + 1];
        let answer = block_on(Codec.read_response(&PROTOCOL, &mut Cursor::new(answer)));
        assert_eq!(answer.expect_err("too long").kind(), io::ErrorKind::InvalidData);
    }
}
