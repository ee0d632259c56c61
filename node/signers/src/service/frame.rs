//! The framing of unary gRPC calls. A request announces its length, so memory is reserved before it is read.

use std::future::ready;
use std::sync::Arc;

use axum::body::{Body, BodyDataStream};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::response::{IntoResponse, Response};
use bytes::{Buf, Bytes};
use futures::TryStreamExt;
use http_body_util::{BodyExt, Full};
use prost::Message;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;

use super::classify::MAX_HEADER_BYTES;
use crate::grpc::proto::MAX_REQUEST_BYTES;

/// Size of the compression flag and the length that precede a message.
const PREFIX_BYTES: usize = 5;
/// Maximum number of concurrent requests of up to `MAX_HEADER_BYTES`.
const MAX_SMALL_REQUESTS: usize = 256;
/// Maximum total size of the larger requests in memory.
const LARGE_BUDGET_BYTES: usize = 3 * MAX_REQUEST_BYTES;
/// Maximum number of concurrent larger requests. Each occupies a thread while it is signed.
const MAX_LARGE_REQUESTS: usize = 16;

/// Reads requests. Large ones have a separate budget, so headers never wait for them.
pub(super) struct Reader {
    small: Arc<Semaphore>,
    large: Arc<Semaphore>,
}

/// A request that counts against its budget until its last slice is dropped.
struct Reserved {
    bytes: Vec<u8>,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Reserved {
    fn as_ref(&self) -> &[u8] {
        &self.bytes[PREFIX_BYTES..]
    }
}

impl Reader {
    pub(super) fn new() -> Self {
        Self {
            small: Semaphore::new(MAX_SMALL_REQUESTS).into(),
            large: Semaphore::new(LARGE_BUDGET_BYTES).into(),
        }
    }

    /// Reads the only message of a request. Waits while the budget is exhausted.
    pub(super) async fn read<M: Message + Default>(&self, body: Body) -> Result<M, Status> {
        let (mut chunks, mut bytes) = (body.into_data_stream(), vec![]);
        let malformed = || Status::invalid_argument("the request is not exactly one gRPC message");
        fill(&mut bytes, &mut chunks, PREFIX_BYTES).await?;
        let mut prefix = bytes.get(..PREFIX_BYTES).ok_or_else(malformed)?;
        if prefix.get_u8() != 0 {
            return Err(Status::unimplemented("compression is not supported"));
        }
        let length = prefix.get_u32() as usize;
        if length > MAX_REQUEST_BYTES {
            return Err(Status::out_of_range(format!("the request exceeds {MAX_REQUEST_BYTES} bytes")));
        }
        let (budget, share) = match length {
            ..=MAX_HEADER_BYTES => (&self.small, 1),
            _ => (&self.large, length.max(LARGE_BUDGET_BYTES / MAX_LARGE_REQUESTS)),
        };
        let permit = budget.clone().acquire_many_owned(share as u32).await.expect("a budget is never closed");
        let end = PREFIX_BYTES + length;
        bytes.reserve_exact(end.saturating_sub(bytes.len()));
        fill(&mut bytes, &mut chunks, end + 1).await?;
        if bytes.len() != end {
            return Err(malformed());
        }
        M::decode(Bytes::from_owner(Reserved { bytes, _permit: permit }))
            .map_err(|error| Status::invalid_argument(error.to_string()))
    }
}

/// Reads until there are at least `length` bytes, or the body ends.
async fn fill(bytes: &mut Vec<u8>, chunks: &mut BodyDataStream, length: usize) -> Result<(), Status> {
    while bytes.len() < length
        && let Some(chunk) =
            chunks.try_next().await.map_err(|_| Status::cancelled("the request is incomplete"))?
    {
        bytes.extend_from_slice(&chunk);
    }
    Ok(())
}

/// Builds a successful response.
pub(super) fn respond(message: &impl Message) -> Response {
    let message = message.encode_to_vec();
    let framed = [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat();
    let trailers = HeaderMap::from_iter([(HeaderName::from_static("grpc-status"), HeaderValue::from(0))]);
    let body = Full::new(Bytes::from(framed)).with_trailers(ready(Some(Ok(trailers))));
    ([(CONTENT_TYPE, "application/grpc")], Body::new(body)).into_response()
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, StreamExt, stream};
    use tonic::Code;

    use super::*;
    use crate::grpc::proto::SignRequest;

    const VALID: &[u8] = &[0, 0, 0, 0, 3, 0x0a, 1, 7];

    #[tokio::test]
    async fn malformed_requests_get_a_clear_code() {
        let cases: [(&[u8], _); 6] = [
            (&[], Code::InvalidArgument),
            (&VALID[..7], Code::InvalidArgument),
            (&VALID.repeat(2), Code::InvalidArgument),
            (&[0, 0, 0, 0, 1, 0xff], Code::InvalidArgument),
            (&[1, 0, 0, 0, 0], Code::Unimplemented),
            (&[0, 4, 0, 0, 1], Code::OutOfRange),
        ];
        for (bytes, code) in cases {
            let read = Reader::new().read::<SignRequest>(bytes.to_vec().into()).await;
            assert_eq!(read.unwrap_err().code(), code, "{bytes:?}");
        }
    }

    #[tokio::test]
    async fn stalled_large_requests_leave_room_for_headers() {
        let reader = Reader::new();
        let stalled = || stream::iter([Ok::<_, Status>(vec![0u8, 4, 0, 0, 0])]).chain(stream::pending());
        let mut large = [(); 4].map(|()| reader.read::<SignRequest>(Body::from_stream(stalled())).boxed());
        assert!(large.iter_mut().all(|read| read.now_or_never().is_none()));
        assert_eq!(reader.large.available_permits(), 0);

        let request: SignRequest = reader.read(VALID.into()).now_or_never().unwrap().unwrap();
        assert_eq!(reader.small.available_permits(), MAX_SMALL_REQUESTS - 1);
        assert_eq!(request.message[..], [7]);
        drop(large);
        assert_eq!(reader.large.available_permits(), LARGE_BUDGET_BYTES);
    }
}
