//! Counts the voters with an engine by the settings hash that they report.
//!
//! Witnesses use none of the cluster's settings, and learners have no vote, so neither is counted.

use baton_messages::settings::Rules;
use baton_messages::types::Hash;

/// Age at which a status report no longer counts, in heartbeat intervals.
pub(crate) const MAX_AGE_BEATS: u32 = 100;

/// The settings hash of each voter with an engine; `None` for a voter without a recent status report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally(pub Vec<Option<Hash>>);

impl Tally {
    fn count(&self, hash: Hash) -> usize {
        self.0.iter().filter(|reported| **reported == Some(hash)).count()
    }

    /// Returns the hash that more than half of the voters report.
    #[must_use]
    pub(crate) fn majority(&self) -> Option<Hash> {
        self.0.iter().flatten().copied().find(|hash| self.count(*hash) * 2 > self.0.len())
    }

    /// Returns a hash with the rules that more than half of the voters have, for voters that differ in other
    /// settings too. `rules` looks up the rules behind a hash.
    #[must_use]
    pub(crate) fn sharing_rules<'a>(&self, rules: impl Fn(Hash) -> Option<&'a Rules>) -> Option<Hash> {
        let reported = || self.0.iter().flatten().copied();
        let voters_with = |wanted| reported().filter(|hash| rules(*hash) == Some(wanted)).count();
        let is_shared = |hash: &Hash| rules(*hash).is_some_and(|rules| voters_with(rules) * 2 > self.0.len());
        reported().filter(is_shared).max_by_key(|hash| (self.count(*hash), *hash))
    }

    /// Returns whether so many voters report `hash` that no other hash can have a majority.
    #[must_use]
    pub(crate) fn confirms(&self, hash: Hash) -> bool {
        !self.0.is_empty() && self.count(hash) * 2 >= self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_have_a_majority_despite_other_differences() {
        // Capital letters have the fork, and the rules of `x` are not known yet.
        let hash = |letter: u8| (letter != b'?').then(|| Hash::of(&[letter]));
        let old = Rules::default();
        let new = Rules { forks: [("f".into(), Some(1))].into(), ..Rules::default() };
        let rules = |of: Hash| match b"ABab".iter().find(|letter| hash(**letter) == Some(of))? {
            b'A' | b'B' => Some(&new),
            _ => Some(&old),
        };
        for (voters, expected) in
            [("ABa", Some(&new)), ("Aab", Some(&old)), ("Aa?", None), ("Aax", None), ("ABab", None)]
        {
            let tally = Tally(voters.bytes().map(hash).collect());
            assert_eq!(tally.sharing_rules(rules).and_then(rules), expected, "{voters}");
        }
        assert_eq!(Tally("ABBab".bytes().map(hash).collect()).sharing_rules(rules), hash(b'B'));
    }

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
