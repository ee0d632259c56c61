//! Compares the members' history, so that an operator does not remove its last copy.

use std::collections::BTreeMap;

use baton_messages::history::HistoryView;

/// The extent of each member's history, by name.
pub type Histories = BTreeMap<String, HistoryView>;

/// Describes the extent of one node's history.
#[must_use]
pub fn describe(view: &HistoryView) -> String {
    let first = view.first;
    match (view.left(), &view.trouble) {
        (0, _) => format!("complete from block {first}"),
        (left, None) => format!("from block {first}, fetching {left} older blocks"),
        (left, Some(trouble)) => format!("from block {first}, lacks {left} older blocks: {trouble}"),
    }
}

/// Returns a warning if `name` has history that is worth keeping, and that no other member reports.
///
/// History is worth keeping if another member is still fetching it, or if `name` keeps more than the others by
/// its settings. Members with the same retention limit prune at different moments, which is no loss.
#[must_use]
pub fn last_copy(all: &Histories, name: &str) -> Option<String> {
    let own = all.get(name)?;
    let others = || all.iter().filter(|(other, _)| *other != name).map(|(_, view)| view);
    // A member that has only begun to execute the chain may still replace its records with a snapshot.
    let highest_first = all.values().map(|view| view.first).max()?;
    let is_copy = |view: &&HistoryView| view.last.next() >= highest_first && view.last.0 > 0;
    let warning =
        |last| format!("{name} is the last member with the history of blocks {} to {last}", own.first);
    let Some(best) = others().filter(is_copy).min_by_key(|view| view.first) else {
        return (is_copy(&own) && others().next().is_some()).then(|| warning(own.last));
    };
    // The members' tips differ a little, so a limit counts as longer only if it is twice as long.
    let kept = |view: &HistoryView| view.last.0.saturating_sub(view.wanted.0);
    let keeps_more = (own.wanted.0 <= 1 && best.wanted.0 > 1) || kept(own) / 2 > kept(best);
    let is_lost = is_copy(&own) && own.first < best.first && (best.left() > 0 || keeps_more);
    is_lost.then(|| warning(best.first.previous()))
}

/// Returns one line for each member that lacks history, and for a member that has the last copy.
#[must_use]
pub(crate) fn notes(all: &Histories) -> Vec<String> {
    let lacking = all.iter().filter(|(_, view)| view.left() > 0);
    let lacking = lacking.map(|(name, view)| format!("{name} has history {}", describe(view)));
    lacking.chain(all.keys().filter_map(|name| last_copy(all, name))).collect()
}

#[cfg(test)]
mod tests {
    use baton_messages::types::Height;

    use super::*;

    /// Names the members `a`, `b` and so on. Each is given as `[first, last, wanted]`.
    fn members(views: &[[u64; 3]]) -> Histories {
        let view = |[first, last, wanted]: [Height; 3]| HistoryView { first, last, wanted, trouble: None };
        ('a'..).zip(views).map(|(name, heights)| (name.to_string(), view(heights.map(Height)))).collect()
    }

    #[test]
    fn only_the_last_copy_of_wanted_history_is_reported() {
        let whole = [1, 900, 1];
        for (case, views, lost) in [
            ("alone", &[whole][..], None),
            ("a second copy", &[whole, whole, [500, 900, 1]], None),
            ("the others still fetch", &[whole, [500, 900, 1], [300, 900, 1]], Some("1 to 299")),
            ("an empty member is no copy", &[whole, [1, 0, 1], [500, 900, 1]], Some("1 to 499")),
            ("only an empty member remains", &[whole, [1, 0, 1]], Some("1 to 900")),
            ("an archive beside pruning members", &[whole, [290, 900, 301]], Some("1 to 289")),
            ("a longer limit", &[[95, 900, 101], [790, 900, 801]], Some("95 to 789")),
            ("the same limit", &[[780, 899, 800], [795, 900, 801]], None),
        ] {
            let expected = lost.map(|lost| format!("a is the last member with the history of blocks {lost}"));
            assert_eq!(last_copy(&members(views), "a"), expected, "{case}");
        }
    }

    #[test]
    fn the_notes_name_lacking_members_and_the_last_copy() {
        assert_eq!(notes(&members(&[[1, 900, 1], [1, 900, 1]])), [""; 0]);
        let expected = [
            "b has history from block 500, fetching 499 older blocks",
            "a is the last member with the history of blocks 1 to 499",
        ];
        assert_eq!(notes(&members(&[[1, 900, 1], [500, 900, 1]])), expected);
    }
}
