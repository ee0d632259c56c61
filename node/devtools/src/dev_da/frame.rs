//! The on-disk format of a block of the dev DA server.
//!
//! A frame consists of the payload length (`u32`), the CRC-32 of the payload, and the payload. The payload
//! holds the height, the time, the number of blobs, and the blobs. Each blob holds its namespace, share
//! version, signer, commitment and data. Integers are little-endian.

use std::io;

/// Size of the length and checksum fields, in bytes.
const PREFIX: usize = 8;
/// Size of a frame's fixed header, in bytes. The header holds the length, the checksum, the height, the time
/// and the number of blobs.
pub(crate) const START: usize = PREFIX + 8 + 8 + 4;
/// Maximum payload size, in bytes. It is large enough for all blobs of the largest request, which is 100 MiB
/// of base64.
const MAX_PAYLOAD_BYTES: usize = 128 << 20;

/// A submitted blob.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredBlob {
    pub namespace: [u8; 29],
    pub data: Vec<u8>,
    /// The version of Celestia's share format: 1 if the blob has a signer, otherwise 0.
    pub share_version: u8,
    /// The commitment to the data.
    pub commitment: [u8; 32],
    /// The signer's account address, present only in version 1 blobs.
    pub signer: Option<[u8; 20]>,
}

/// Encodes a block as a frame.
pub(crate) fn encode(height: u64, time: u64, blobs: &[StoredBlob]) -> io::Result<Vec<u8>> {
    let data: usize = blobs.iter().map(|blob| blob.data.len() + 128).sum();
    if START + data > MAX_PAYLOAD_BYTES {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, "the block would be over 128 MiB"));
    }
    let mut bytes = Vec::with_capacity(START + data);
    bytes.extend_from_slice(&[0; PREFIX]);
    bytes.extend_from_slice(&height.to_le_bytes());
    bytes.extend_from_slice(&time.to_le_bytes());
    bytes.extend_from_slice(&bounded(blobs.len()).to_le_bytes());
    for blob in blobs {
        bytes.extend_from_slice(&blob.namespace);
        bytes.push(blob.share_version);
        bytes.push(u8::from(blob.signer.is_some()));
        bytes.extend_from_slice(&blob.signer.unwrap_or_default());
        bytes.extend_from_slice(&blob.commitment);
        bytes.extend_from_slice(&bounded(blob.data.len()).to_le_bytes());
        bytes.extend_from_slice(&blob.data);
    }
    let length = bounded(bytes.len() - PREFIX);
    let checksum = crc32fast::hash(&bytes[PREFIX..]);
    bytes[..4].copy_from_slice(&length.to_le_bytes());
    bytes[4..PREFIX].copy_from_slice(&checksum.to_le_bytes());
    Ok(bytes)
}

fn bounded(length: usize) -> u32 {
    u32::try_from(length).expect("blocks are at most 128 MiB")
}

/// Returns the total length of a frame from its header, or `None` if the length is out of range.
pub(crate) fn length(start: &[u8]) -> Option<usize> {
    let mut start = start;
    let payload = number(take(&mut start)?) as usize;
    (START - PREFIX..=MAX_PAYLOAD_BYTES).contains(&payload).then_some(PREFIX + payload)
}

/// Returns the block time from a frame's header.
pub(crate) fn time(start: &[u8; START]) -> u64 {
    let mut rest = &start[PREFIX + 8..];
    take(&mut rest).map(u64::from_le_bytes).expect("the start of a frame holds a time")
}

/// Verifies a frame's checksum. If `height` is given, also verifies that the frame has that height.
///
/// Returns `None` if a check fails. Otherwise returns `Some(true)` for a block without blobs, and
/// `Some(false)` for a block with blobs.
pub(crate) fn check(frame: &[u8], height: Option<u64>) -> Option<bool> {
    let mut rest = frame;
    take::<4>(&mut rest)?;
    let checksum = number(take(&mut rest)?);
    if crc32fast::hash(rest) != checksum {
        return None;
    }
    let found = u64::from_le_bytes(take(&mut rest)?);
    take::<8>(&mut rest)?;
    let blobs = number(take(&mut rest)?);
    height.is_none_or(|height| height == found).then_some(blobs == 0)
}

/// Decodes the blobs of a frame. Returns `None` if the frame is corrupt.
pub(crate) fn decode(frame: &[u8]) -> Option<Vec<StoredBlob>> {
    check(frame, None)?;
    let mut rest = frame.get(START - 4..)?;
    let count = number(take(&mut rest)?);
    let blobs = (0..count).map(|_| decode_blob(&mut rest)).collect::<Option<_>>()?;
    rest.is_empty().then_some(blobs)
}

fn decode_blob(rest: &mut &[u8]) -> Option<StoredBlob> {
    let namespace = take(rest)?;
    let [share_version, has_signer] = take(rest)?;
    let signer = take(rest)?;
    let commitment = take(rest)?;
    let length = number(take(rest)?) as usize;
    let (data, after) = rest.split_at_checked(length)?;
    *rest = after;
    let signer = (has_signer != 0).then_some(signer);
    Some(StoredBlob { namespace, data: data.to_vec(), share_version, commitment, signer })
}

const fn number(bytes: [u8; 4]) -> u32 {
    u32::from_le_bytes(bytes)
}

fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (first, after) = rest.split_first_chunk()?;
    *rest = after;
    Some(*first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_frame_encoding_matches_the_golden_bytes() {
        let plain = StoredBlob {
            namespace: [1; 29],
            data: vec![2, 3],
            share_version: 0,
            commitment: [4; 32],
            signer: None,
        };
        let signed = StoredBlob { share_version: 1, signer: Some([5; 20]), ..plain.clone() };
        let blobs = [plain, signed];
        let frame = encode(7, 8, &blobs).unwrap();
        let blob = |head: &str, signer: &str| {
            [&"01".repeat(29), head, &signer.repeat(20), &"04".repeat(32), "02000000", "0203"].concat()
        };
        let payload =
            ["0700000000000000", "0800000000000000", "02000000", &blob("0000", "00"), &blob("0101", "05")];
        let golden = ["c6000000", "73ebee8c", &payload.concat()].concat();
        assert_eq!(hex::encode(&frame), golden);
        assert_eq!(decode(&frame).unwrap(), blobs);
        assert_eq!(length(&frame), Some(frame.len()));
    }

    #[test]
    fn a_frame_with_a_flipped_bit_is_rejected() {
        let frame = encode(7, 8, &[]).unwrap();
        for bit in 32..frame.len() * 8 {
            let mut damaged = frame.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&damaged), None, "bit {bit}");
        }
    }
}
