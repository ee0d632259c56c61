//! Reduces a failing history to the shortest one that breaks the same promise.

use crate::history::{Deed, History, Outcome};
use crate::kind::Kind;

/// Removes the deeds (faults and operator actions) that are not needed for the failure, then shortens the
/// history's duration.
///
/// Returns `None` if the history breaks no promise.
pub fn shrink(history: &History, report_progress: impl FnMut(&str)) -> Option<(History, Outcome)> {
    shrink_as(Kind::new(history.form, false), history, report_progress)
}

/// Like [`shrink`], for any kind of history.
pub fn shrink_as(
    kind: Kind,
    history: &History,
    mut report_progress: impl FnMut(&str),
) -> Option<(History, Outcome)> {
    let first = kind.run(history);
    let promise = first.broken.as_ref()?.promise.clone();
    report_progress(&format!("{} deeds break {promise}", history.deeds.len()));
    let run = |deeds: &[Deed], span_ms: u64| {
        let shorter = History { deeds: deeds.to_vec(), span_ms, ..history.clone() };
        let outcome = kind.run(&shorter);
        let same = outcome.broken.as_ref().is_some_and(|broken| broken.promise == promise);
        same.then_some((shorter, outcome))
    };
    // Deeds scheduled after the failure cannot have caused it.
    let at_ms = first.broken.as_ref().map_or(history.span_ms, |broken| broken.at_ms);
    let mut best = (history.clone(), first);
    let before: Vec<Deed> = history.deeds.iter().filter(|deed| deed.at_ms <= at_ms).cloned().collect();
    if let Some(shorter) = run(&before, history.span_ms) {
        best = shorter;
    }
    let deeds = best.0.deeds.clone();
    let least = least(&deeds, |fewer| {
        let found = run(fewer, history.span_ms);
        let breaks = found.is_some();
        report_progress(&format!("{} deeds: {}", fewer.len(), if breaks { "still broken" } else { "holds" }));
        if let Some(found) = found {
            best = found;
        }
        breaks
    });
    let mut span_ms = best.0.span_ms;
    while span_ms > 500 {
        span_ms = span_ms * 3 / 4;
        let Some(shorter) = run(&least, span_ms) else { break };
        report_progress(&format!("{span_ms} ms: still broken"));
        best = shorter;
    }
    Some(best)
}

/// Returns a minimal subsequence of `items` that satisfies `holds`.
///
/// Uses delta debugging: it tries to remove chunks of decreasing size.
pub fn least<T: Clone>(items: &[T], mut holds: impl FnMut(&[T]) -> bool) -> Vec<T> {
    let mut left = items.to_vec();
    if !left.is_empty() && holds(&[]) {
        return vec![];
    }
    let mut size = left.len().div_ceil(2);
    while left.len() >= 2 {
        let before = left.len();
        let mut start = 0;
        // When a chunk has been removed, continue with the next chunk instead of starting over. The earlier
        // chunks were needed when they were tried, and they usually still are.
        while start < left.len() && left.len() >= 2 {
            let end = (start + size).min(left.len());
            let fewer = [&left[..start], &left[end..]].concat();
            if holds(&fewer) {
                left = fewer;
            } else {
                start = end;
            }
        }
        if size == 1 && left.len() == before {
            break;
        }
        size = size.min(left.len()).div_ceil(2);
    }
    left
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shrinking_keeps_only_the_needed_items_in_order() {
        let items: Vec<u32> = (0..100).collect();
        let mut calls = 0;
        let left = least(&items, |fewer| {
            calls += 1;
            [17, 18, 60].iter().all(|needed| fewer.contains(needed))
        });
        assert_eq!(left, [17, 18, 60]);
        assert!(calls < 100, "asked {calls} times");
    }

    #[test]
    fn shrinking_returns_nothing_if_no_item_is_needed() {
        assert_eq!(least(&[1, 2, 3], |_| true), Vec::<i32>::new());
        assert_eq!(least(&[1], |fewer| !fewer.is_empty()), [1]);
        assert_eq!(least(&[] as &[i32], |_| true), Vec::<i32>::new());
    }
}
