//! Detects leader changes from the status that the devnet polls from each node.

use crate::devnet::probe::NodeView;

/// A leader change. Block production was interrupted somewhere between the heights `last` and `first`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TakenOver {
    /// The name of the previous leader.
    pub from: String,
    /// The name of the new leader.
    pub to: String,
    /// The new leader's term.
    pub term: u64,
    /// The highest observed block that the previous leader produced.
    pub last: u64,
    /// The first observed block that the new leader produced. Its signature is already in the log, so nodes
    /// serve it.
    pub first: u64,
}

/// Tracks the current leader and a leader change in progress.
#[derive(Clone, Debug, Default)]
pub(crate) struct Succession {
    /// The name and term of the latest leader.
    leader: Option<(String, u64)>,
    /// The previous leader while a leader change is in progress, and otherwise `None`.
    before: Option<String>,
    /// The highest observed height. During a leader change, only blocks from before the new leader's term
    /// count.
    last: u64,
    /// The first height observed in the new term.
    first: Option<u64>,
}

impl Succession {
    /// Processes a node's status. Returns a leader change once the new leader has produced two blocks.
    ///
    /// The second block is needed because it carries the signature of the first, and nodes serve a block only
    /// once its signature is in the log.
    pub(crate) fn see(&mut self, name: &str, view: &NodeView) -> Option<TakenOver> {
        let known = self.leader.as_ref().map_or(0, |(_, term)| *term);
        if let Some(term) = view.term.filter(|term| view.role == "leader" && *term > known) {
            let before = self.leader.replace((name.to_owned(), term));
            // Re-electing the same node also interrupts block production, so it counts as a change. If a
            // change is already in progress, `before` is not overwritten. So after several elections in a
            // row, `before` still names the leader that produced the last block.
            self.before = self.before.take().or(before.map(|(name, _)| name));
            self.first = None;
        }
        let (to, term) = self.leader.clone()?;
        let (height, of_term) = (view.height?, view.tip_term?);
        let Some(from) = &self.before else {
            // Ignore blocks of a newer term. They come from a leader that has not been polled yet.
            if of_term <= term {
                self.last = self.last.max(height);
            }
            return None;
        };
        if of_term < term {
            self.last = self.last.max(height);
            return None;
        }
        let first = *self.first.get_or_insert(height);
        if height <= first {
            return None;
        }
        let taken = TakenOver { from: from.clone(), to, term, last: self.last, first };
        (self.before, self.first, self.last) = (None, None, height);
        Some(taken)
    }
}

/// Returns the longest gap between consecutive blocks in milliseconds, and the height of the block that ended
/// that gap. Each element of `times` is a block's height and its time in nanoseconds.
pub(crate) fn longest(times: &[(u64, u64)]) -> Option<(u64, u64)> {
    let gaps = times.windows(2).map(|pair| (pair[1].1.saturating_sub(pair[0].1) / 1_000_000, pair[1].0));
    gaps.max_by_key(|(gap, _)| *gap)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(role: &str, term: u64, height: u64, tip_term: u64) -> NodeView {
        NodeView {
            role: role.to_owned(),
            term: Some(term),
            height: Some(height),
            tip_term: Some(tip_term),
            ..NodeView::default()
        }
    }

    #[test]
    fn a_leader_change_is_reported_once_after_two_new_blocks() {
        let mut succession = Succession::default();
        assert_eq!(succession.see("a", &view("leader", 1, 5, 1)), None);
        assert_eq!(succession.see("b", &view("follower", 1, 6, 1)), None);
        assert_eq!(succession.see("b", &view("leader", 2, 7, 1)), None, "no block of its own yet");
        assert_eq!(succession.see("c", &view("follower", 2, 9, 2)), None, "it is not signed yet");
        let taken = succession.see("c", &view("follower", 2, 10, 2)).unwrap();
        let wanted = TakenOver { from: "a".to_owned(), to: "b".to_owned(), term: 2, last: 7, first: 9 };
        assert_eq!(taken, wanted);
        assert_eq!(succession.see("b", &view("leader", 2, 11, 2)), None, "told once");
    }

    #[test]
    fn a_follower_seen_before_the_new_leader_does_not_hide_the_gap() {
        let mut succession = Succession::default();
        assert_eq!(succession.see("b", &view("leader", 1, 5, 1)), None);
        assert_eq!(succession.see("a", &view("follower", 2, 7, 2)), None);
        assert_eq!(succession.see("b", &view("follower", 2, 7, 2)), None);
        assert_eq!(succession.see("c", &view("leader", 2, 7, 2)), None);
        let taken = succession.see("a", &view("follower", 2, 9, 2)).unwrap();
        assert_eq!((&*taken.from, &*taken.to, taken.last, taken.first), ("b", "c", 5, 7));
    }

    #[test]
    fn a_leader_that_produced_no_block_is_skipped() {
        let mut succession = Succession::default();
        succession.see("a", &view("leader", 1, 5, 1));
        assert_eq!(succession.see("b", &view("leader", 2, 5, 1)), None);
        assert_eq!(succession.see("c", &view("leader", 3, 5, 1)), None);
        assert_eq!(succession.see("c", &view("leader", 3, 6, 3)), None);
        let taken = succession.see("c", &view("leader", 3, 8, 3)).unwrap();
        assert_eq!((&*taken.from, &*taken.to, taken.last, taken.first), ("a", "c", 5, 6));
    }

    #[test]
    fn the_status_of_a_stale_leader_is_ignored() {
        let mut succession = Succession::default();
        succession.see("a", &view("leader", 1, 5, 1));
        succession.see("b", &view("leader", 2, 6, 2));
        assert_eq!(succession.see("a", &view("leader", 1, 5, 1)), None);
        assert_eq!(succession.leader, Some(("b".to_owned(), 2)));
    }

    #[test]
    fn the_gap_is_the_longest_between_two_blocks() {
        let times = [(7, 100_000_000), (8, 200_000_000), (9, 640_000_000), (10, 740_000_000)];
        assert_eq!(longest(&times), Some((440, 9)));
        assert_eq!(longest(&times[..1]), None);
    }
}
