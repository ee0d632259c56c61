//! The optional parts of an encoded head.
//!
//! The layout is `TAG`, the number of sections (one byte), the sections, and the encoded head without them. A
//! section is its kind (one byte), its length (four bytes, big-endian) and its content. Kinds ascend strictly.

use baton_messages::codec::CodecError;

/// Tag byte of an encoded head with sections.
const TAG: u8 = 4;

/// The kind of a section.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub(super) enum Section {
    /// The record of the cluster's settings.
    Settings = 1,
    /// The shared queue.
    Queue = 2,
    /// The idempotency keys.
    Keys = 3,
    /// The chain's amendments.
    Amendments = 4,
    /// The cluster's facts, from command version 6 on.
    Facts = 5,
}

impl Section {
    const ALL: &[Self] = &[Self::Settings, Self::Queue, Self::Keys, Self::Amendments, Self::Facts];
}

/// The sections of an encoded head, each with its content.
type Found<'a> = Vec<(Section, &'a [u8])>;

/// Puts `sections`, which must ascend by kind, before an encoded head. Without sections, the head is unchanged.
pub(super) fn write(sections: &[(Section, Vec<u8>)], head: Vec<u8>) -> Vec<u8> {
    if sections.is_empty() {
        return head;
    }
    let mut bytes = vec![TAG, u8::try_from(sections.len()).expect("each kind occurs once")];
    for (kind, content) in sections {
        bytes.push(*kind as u8);
        bytes.extend(u32::try_from(content.len()).expect("every section has a bound").to_be_bytes());
        bytes.extend(content);
    }
    bytes.extend(head);
    bytes
}

/// Splits the output of `write` into the sections and the head.
///
/// A section of an unknown kind is an error. Skipping it would lose state that later verdicts depend on.
pub(super) fn read(bytes: &[u8]) -> Result<(Found<'_>, &[u8]), CodecError> {
    let [TAG, count @ 1..=u8::MAX, rest @ ..] = bytes else { return Ok((vec![], bytes)) };
    let malformed = |reason: &str| CodecError::Malformed(format!("a section of the snapshot {reason}"));
    let (mut sections, mut rest) = (Found::new(), rest);
    for _ in 0..*count {
        let (&[kind, length @ ..], after) =
            rest.split_first_chunk::<5>().ok_or_else(|| malformed("is cut"))?;
        let known = Section::ALL.iter().find(|known| **known as u8 == kind);
        let kind = *known.ok_or_else(|| malformed(&format!("has the unknown kind {kind}")))?;
        if sections.last().is_some_and(|(last, _)| *last >= kind) {
            return Err(malformed("is out of order"));
        }
        let content = after.split_at_checked(u32::from_be_bytes(length) as usize);
        let (content, after) = content.ok_or_else(|| malformed("is cut"))?;
        sections.push((kind, content));
        rest = after;
    }
    Ok((sections, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sections_have_a_stable_encoding() {
        let bytes = write(&[(Section::Queue, b"ab".to_vec())], b"head".to_vec());
        assert_eq!(bytes, b"\x04\x01\x02\0\0\0\x02abhead");
        assert_eq!(read(&bytes), Ok((vec![(Section::Queue, &b"ab"[..])], &b"head"[..])));
        let bytes = write(&[(Section::Settings, b"ab".to_vec())], b"head".to_vec());
        assert_eq!(bytes, b"\x04\x01\x01\0\0\0\x02abhead");
        assert_eq!(read(&bytes), Ok((vec![(Section::Settings, &b"ab"[..])], &b"head"[..])));
        assert_eq!(write(&[], b"\x02head".to_vec()), b"\x02head");
        assert_eq!(read(b"\x02head"), Ok((vec![], &b"\x02head"[..])));
    }

    #[test]
    fn unknown_repeated_and_cut_sections_are_refused() {
        let unknown = &b"\x04\x01\xff\0\0\0\0head"[..];
        for bytes in
            [unknown, b"\x04\x02\x02\0\0\0\0\x02\0\0\0\0head", b"\x04\x01\x02\0\0\0\x09a", b"\x04\x01\x01"]
        {
            assert!(matches!(read(bytes), Err(CodecError::Malformed(_))), "{bytes:?}");
        }
    }
}
