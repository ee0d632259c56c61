//! Counts the voters with an engine by the settings hash that they report.
//!
//! Witnesses use none of the cluster's settings, and learners have no vote, so neither is counted.

use baton_messages::types::Hash;

/// Age at which a status report no longer counts, in heartbeat intervals.
pub const MAX_AGE_BEATS: u32 = 100;

/// The settings hash of each voter with an engine; `None` for a voter without a recent status report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tally(pub Vec<Option<Hash>>);

impl Tally {
    fn count(&self, hash: Hash) -> usize {
        self.0.iter().filter(|reported| **reported == Some(hash)).count()
    }

    /// Returns the hash that more than half of the voters report.
    #[must_use]
    pub fn majority(&self) -> Option<Hash> {
        self.0.iter().flatten().copied().find(|hash| self.count(*hash) * 2 > self.0.len())
    }

    /// Returns whether so many voters report `hash` that no other hash can have a majority.
    #[must_use]
    pub fn confirms(&self, hash: Hash) -> bool {
        !self.0.is_empty() && self.count(hash) * 2 >= self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn voters_without_a_report_count_against_every_hash() {
        let hash = |letter: u8| (letter != b'?').then(|| Hash::of(&[letter]));
        for (voters, majority, confirms_a) in [
            ("", b'?', false),
            ("a", b'a', true),
            ("ab", b'?', true),
            ("a?", b'?', true),
            ("a??", b'?', false),
            ("ab?", b'?', false),
            ("abb", b'b', false),
            ("aa?", b'a', true),
            ("aabb", b'?', true),
            ("aab??", b'?', false),
        ] {
            let tally = Tally(voters.bytes().map(hash).collect());
            assert_eq!(tally.majority(), hash(majority), "{voters}");
            assert_eq!(tally.confirms(Hash::of(b"a")), confirms_a, "{voters}");
        }
    }
}
