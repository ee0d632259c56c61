//! Decodes the bytes of a text file. Parsers take the result, and never see a byte-order mark.
//!
//! A file is UTF-8, unless its byte-order mark announces UTF-16, as Windows PowerShell writes it.

use std::borrow::Cow;

use encoding_rs::UTF_8;

/// The bytes are malformed in the named encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not {0} text")]
pub struct NotText(&'static str);

/// Returns the text of a file, without its byte-order mark.
///
/// # Errors
///
/// Returns an error if any byte is malformed.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    if is_malformed { Err(NotText(encoding.name())) } else { Ok(text) }
}

/// Like [`decode`], but replaces malformed bytes by U+FFFD.
///
/// This suits formats such as PEM, whose parser skips comments and refuses that character elsewhere.
#[must_use]
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(bytes).0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_order_mark_selects_the_encoding() {
        let marked = "\u{feff}ä=1\r\n";
        let utf16 = |unit: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(unit).collect::<Vec<u8>>();
        for saved in [utf16(u16::to_le_bytes), utf16(u16::to_be_bytes), marked.into(), "ä=1\r\n".into()] {
            assert_eq!(decode(&saved).unwrap(), "ä=1\r\n");
            assert_eq!(decode_lossy(&saved), "ä=1\r\n");
        }
    }

    #[test]
    fn malformed_bytes_are_refused_with_their_encoding() {
        let cases: [(&[u8], &str); 4] = [
            (b"caf\xe9", "not UTF-8 text"),
            (b"\xef\xbb\xbfcaf\xe9", "not UTF-8 text"),
            (b"\xff\xfe\x00\xd8", "not UTF-16LE text"),
            (b"\xfe\xff\x00", "not UTF-16BE text"),
        ];
        for (bytes, error) in cases {
            assert_eq!(decode(bytes).unwrap_err().to_string(), error);
        }
        assert_eq!(decode_lossy(b"caf\xe9"), "caf\u{fffd}");
    }
}
