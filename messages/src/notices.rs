//! The amendments that a block's header announces.

use bytes::Bytes;

use crate::amendment::Amendments;
use crate::chain::Header;
use crate::settings::Rules;
use crate::types::Height;

impl Amendments {
    /// Returns the `validator_hash` of the header at `height`, for a node whose files have these `rules`.
    #[must_use]
    pub fn notice(&self, rules: &Rules, height: Height) -> Bytes {
        let mut beginning = self.beginning_at(height);
        beginning.forks.extend(rules.announced_at(height).into_iter().map(|name| (name, None)));
        beginning.notice(height)
    }

    /// Returns whether a header announces each amendment of its block, and nothing else but the cluster's `recorded`
    /// rules. A block that was built before the last edit may do neither.
    #[must_use]
    pub fn admit(&self, header: &Header, recorded: Option<&Rules>) -> bool {
        if self.revision == 0 {
            return true;
        }
        let due = self.beginning_at(header.height).announced_at(header.height);
        let announced = Rules::announced_by(header);
        let is_known = |name: &String| {
            due.contains(name) || recorded.is_some_and(|rules| rules.forks.contains_key(name))
        };
        due.iter().all(|name| announced.contains(name)) && announced.iter().all(is_known)
    }

    /// Returns the rules of a genesis with the entries that the amendments add or change.
    #[must_use]
    pub fn applied_to(&self, mut rules: Rules) -> Rules {
        rules.forks.extend(self.list.iter().flat_map(|amendment| amendment.rules.clone()));
        rules
    }

    fn beginning_at(&self, height: Height) -> Rules {
        let all = self.list.iter().flat_map(|amendment| &amendment.rules);
        let beginning = all.filter(|(name, _)| Rules::first_block_in(name) == Some(height));
        Rules { forks: beginning.map(|(name, time)| (name.clone(), *time)).collect(), ..Rules::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rules_of_the_genesis_are_announced_and_admitted_too() {
        let file =
            Rules { forks: [("b (announced) from block 7".to_owned(), None)].into(), ..Rules::default() };
        let amendments = Amendments { revision: 1, ..Amendments::default() };
        let header = Header {
            height: Height(7),
            validator_hash: amendments.notice(&file, Height(7)),
            ..Header::default()
        };
        assert_eq!(header.validator_hash, file.notice(Height(7)));
        assert!(amendments.admit(&header, Some(&file)) && !amendments.admit(&header, None));
    }
}
