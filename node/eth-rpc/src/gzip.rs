//! Compresses large HTTP responses for clients that accept gzip.

use std::io::Write;

use axum::http::{HeaderMap, header};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;

use super::capacity::{Capacity, Cost};
use super::error::RpcError;
use super::memory::Buffer;

/// Minimum size of a compressed response. Most libraries accept gzip by default, and a smaller response costs more
/// to compress than to produce.
const MIN_BYTES: usize = 16 << 10;

/// The amount that is compressed before its output is charged. One piece takes as long as a plain read may.
const PIECE_BYTES: usize = 256 << 10;

/// The fastest level that builds Huffman codes, which halve hexadecimal digits.
const LEVEL: u32 = 2;

/// Returns the compressed response. Returns `None` if the response is small, if the request does not accept gzip, or
/// if the client gets no slot or memory.
pub(super) async fn compressed(capacity: &Capacity, request: &HeaderMap, response: &Bytes) -> Option<Bytes> {
    if response.len() < MIN_BYTES || !accepts_gzip(request) {
        return None;
    }
    let cost = if response.len() > PIECE_BYTES { Cost::Scan } else { Cost::Read };
    let response = response.clone();
    let out = capacity.answer_buffer();
    capacity.run(cost, move || compress(&response, out)).await.ok()
}

fn accepts_gzip(request: &HeaderMap) -> bool {
    let lists = request.get_all(header::ACCEPT_ENCODING).iter().filter_map(|list| list.to_str().ok());
    lists.flat_map(|list| list.split(',')).any(|entry| {
        let (coding, weight) = entry.split_once(';').unwrap_or((entry, "q=1"));
        let weight = weight.split_once('=').and_then(|(_, weight)| weight.trim().parse::<f32>().ok());
        coding.trim().eq_ignore_ascii_case("gzip") && weight.is_some_and(|weight| weight > 0.0)
    })
}

fn compress(response: &[u8], mut out: Buffer) -> Result<Bytes, RpcError> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::new(LEVEL));
    for piece in response.chunks(PIECE_BYTES) {
        encoder.write_all(piece).map_err(|error| RpcError::internal(&error))?;
        out.push(encoder.get_ref())?;
        encoder.get_mut().clear();
    }
    out.push(&encoder.finish().map_err(|error| RpcError::internal(&error))?)?;
    Ok(out.freeze())
}
