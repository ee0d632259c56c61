//! The blocks whose committed state root is wrong, as a node's own operator has listed them (ADR 108).
//!
//! Header h+1 has the root after block h, and is never replaced. A node executes a listed block as usual, but does not
//! compare its root with that header. The first header after a range checks the state again.

use std::ops::RangeInclusive;
use std::str::FromStr;

use crate::chain::Header;
use crate::types::{Height, StateRoot};

/// The value of `node.wrong_roots`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WrongRoots(Vec<RangeInclusive<Height>>);

/// The text is not a list of heights.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be ranges of block heights with commas between them, like 41-57,900")]
pub struct InvalidRanges;

impl WrongRoots {
    /// An empty list.
    pub const NONE: Self = Self(Vec::new());

    /// Returns whether the chain has a wrong root for the state after this block. A snapshot that matches such a root
    /// has a wrong state.
    #[must_use]
    pub fn contains(&self, block: Height) -> bool {
        self.0.iter().any(|range| range.contains(&block))
    }

    /// Returns the state root after the parent of `next`, unless it is listed as wrong.
    #[must_use]
    pub fn root_before(&self, next: &Header) -> Option<StateRoot> {
        (!self.contains(next.height.previous())).then(|| StateRoot(next.app_hash.clone()))
    }

    /// Returns whether `next` shows that `own` is not the state root after its parent.
    #[must_use]
    pub fn contradicts(&self, next: &Header, own: &StateRoot) -> bool {
        next.app_hash != own.0 && !self.contains(next.height.previous())
    }
}

impl FromStr for WrongRoots {
    type Err = InvalidRanges;

    fn from_str(text: &str) -> Result<Self, InvalidRanges> {
        if text.trim().is_empty() {
            return Ok(Self::NONE);
        }
        text.split(',').map(parse_range).collect::<Result<_, _>>().map(Self)
    }
}

fn parse_range(text: &str) -> Result<RangeInclusive<Height>, InvalidRanges> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let height = |text: &str| text.trim().parse().map(Height).map_err(|_| InvalidRanges);
    let (first, last) = (height(first)?, height(last)?);
    // The root at height 0 is that of the genesis, so a difference means that the node has another chain's files.
    if first == Height(0) || first > last {
        return Err(InvalidRanges);
    }
    Ok(first..=last)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn only_the_headers_after_listed_blocks_go_unchecked() {
        let wrong: WrongRoots = "3-4, 7".parse().unwrap();
        let own = StateRoot(Bytes::from_static(b"own"));
        let header = |height| Header { height: Height(height), ..Header::default() };
        let unchecked: Vec<u64> =
            (1..10).filter(|height| !wrong.contradicts(&header(*height), &own)).collect();
        assert_eq!(unchecked, [4, 5, 8]);
        assert_eq!([3, 4].map(|height| wrong.root_before(&header(height)).is_some()), [true, false]);
    }

    #[test]
    fn a_range_needs_both_ends_in_order() {
        assert_eq!("".parse(), Ok(WrongRoots::NONE));
        for text in ["5-", "-5", "6-5", "0-5", "5,", "1-2-3", "all"] {
            assert_eq!(text.parse::<WrongRoots>(), Err(InvalidRanges), "{text}");
        }
    }
}
