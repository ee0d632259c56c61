//! Measures how much of its grace the oldest forced transaction has used, for an alert before full nodes object.

use std::collections::VecDeque;

use baton_messages::types::{DaHeight, Height};

/// Maximum number of tracked epochs. Only the oldest one is reported.
const MAX_EPOCHS: usize = 64;

/// The epochs whose forced transactions are not yet in blocks on DA: the last DA height of each, and the block by
/// which the chain had consumed it.
#[derive(Debug, Default)]
pub(super) struct Owed(VecDeque<(DaHeight, Option<Height>)>);

impl Owed {
    /// Records a forced transaction in the epoch that ends at `end`.
    pub(super) fn add(&mut self, end: DaHeight) {
        if self.0.len() < MAX_EPOCHS && self.0.back().is_none_or(|(last, _)| *last < end) {
            self.0.push_back((end, None));
        }
    }

    /// Returns the end of the oldest epoch that is owed. The chain has consumed the DA heights below `position`.
    pub(super) fn oldest(&mut self, position: DaHeight, tip: Height, included: Height) -> Option<DaHeight> {
        for (_, block) in self.0.iter_mut().filter(|(end, _)| *end < position) {
            block.get_or_insert(tip);
        }
        self.0.retain(|(_, block)| block.is_none_or(|block| block > included));
        self.0.front().map(|(end, _)| *end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_epoch_is_owed_until_its_block_is_on_da() {
        let mut owed = Owed::default();
        [19, 19, 39].into_iter().for_each(|end| owed.add(DaHeight(end)));
        let steps = [(10, 5, 5), (20, 6, 5), (30, 9, 5), (30, 9, 6), (40, 10, 10)];
        let oldest =
            steps.map(|(at, tip, included)| owed.oldest(DaHeight(at), Height(tip), Height(included)));
        assert_eq!(oldest, [Some(19), Some(19), Some(19), Some(39), None].map(|end| end.map(DaHeight)));
    }
}
