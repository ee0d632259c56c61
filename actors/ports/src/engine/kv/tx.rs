//! Parses the key-value app's transactions, which have the form `key=value`.

use baton_messages::types::Tx;

/// A valid transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Assignment<'a> {
    pub key: &'a [u8],
    pub value: &'a [u8],
}

/// Parses a transaction. The error is the reason for skipping it.
///
/// Splits at the first `=` and trims Unicode white space from both sides, like Go's `strings.TrimSpace`. Keys
/// and values need not be UTF-8. The value may be empty, but the key may not.
pub(super) fn parse(tx: &Tx) -> Result<Assignment<'_>, &'static str> {
    if tx.0.is_empty() {
        return Err("empty");
    }
    let split = tx.0.iter().position(|byte| *byte == b'=').ok_or("not key=value")?;
    let (key, value) = (trim(&tx.0[..split]), trim(&tx.0[split + 1..]));
    if key.is_empty() {
        return Err("empty key");
    }
    Ok(Assignment { key, value })
}

/// Trims white space from both ends. Invalid UTF-8 does not count as white space.
fn trim(bytes: &[u8]) -> &[u8] {
    let is_plain = |byte: Option<&u8>| byte.is_none_or(u8::is_ascii_graphic);
    if is_plain(bytes.first()) && is_plain(bytes.last()) {
        return bytes;
    }
    let (mut at, mut start, mut end) = (0, None, 0);
    for chunk in bytes.utf8_chunks() {
        let text = chunk.valid();
        if let Some(offset) = text.find(|letter: char| !letter.is_whitespace()) {
            start.get_or_insert(at + offset);
            end = at + text.trim_end().len();
        }
        at += text.len();
        if !chunk.invalid().is_empty() {
            start.get_or_insert(at);
            at += chunk.invalid().len();
            end = at;
        }
    }
    start.map_or(&[], |start| &bytes[start..end])
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn read(bytes: &'static [u8]) -> Result<(Bytes, Bytes), &'static str> {
        parse(&Tx(Bytes::from_static(bytes))).map(|set| (set.key.to_vec().into(), set.value.to_vec().into()))
    }

    fn set(key: &'static [u8], value: &'static [u8]) -> Result<(Bytes, Bytes), &'static str> {
        Ok((Bytes::from_static(key), Bytes::from_static(value)))
    }

    #[test]
    fn the_first_equals_sign_splits_and_both_sides_are_trimmed() {
        assert_eq!(read(b"a=1"), set(b"a", b"1"));
        assert_eq!(read(b" a \t= 1=2 \n"), set(b"a", b"1=2"));
        assert_eq!(read(b"a b = c d "), set(b"a b", b"c d"));
        assert_eq!(read(b"a="), set(b"a", b""));
        assert_eq!(read(b"a= \x0b\x0c\r"), set(b"a", b""));
    }

    #[test]
    fn unicode_space_is_trimmed_and_other_bytes_stay() {
        assert_eq!(read("\u{2003}a\u{a0}=\u{85}ä ".as_bytes()), set(b"a", "ä".as_bytes()));
        assert_eq!(read(b"\xff = \xfe\x00 "), set(b"\xff", b"\xfe\x00"));
        assert_eq!(read(b" \xff \xff = x"), set(b"\xff \xff", b"x"));
        assert_eq!(read(b" a \xff = b\xff c "), set(b"a \xff", b"b\xff c"));
    }

    #[test]
    fn a_malformed_transaction_is_refused_with_a_reason() {
        assert_eq!(read(b""), Err("empty"));
        assert_eq!(read(b"hello"), Err("not key=value"));
        assert_eq!(read(b"=x"), Err("empty key"));
        assert_eq!(read(b" \t =x"), Err("empty key"));
    }

    proptest::proptest! {
        #[test]
        fn text_is_trimmed_as_the_standard_library_does(text in "[ \t\u{a0}\u{2003}aä]{0,12}") {
            proptest::prop_assert_eq!(trim(text.as_bytes()), text.trim().as_bytes());
        }
    }
}
