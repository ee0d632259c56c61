//! Decides the state root after one block from the ballots of the voters that have an engine.
//!
//! A majority of all engines decides at once. Otherwise the count waits for every working engine, and then an
//! operator's choice or a majority of the reports decides.

use std::collections::{BTreeMap, BTreeSet};

use baton_messages::roots::RootReport;
use baton_messages::types::StateRoot;

/// One engine's part in the decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ballot<'a> {
    Cast(&'a RootReport),
    /// The engine works, and has not reported this block yet.
    Expected,
    /// No report is expected: the member is down, late, or of a release without reports.
    Absent,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Open,
    /// A majority of all engines has reported this root.
    Majority(StateRoot),
    /// A majority of the working engines has reported this root, or an operator has named it.
    Chosen(StateRoot),
    /// Only one engine works.
    Unchecked(StateRoot),
    Tie(Vec<StateRoot>),
}

pub(super) fn decide(ballots: &[Ballot<'_>]) -> Verdict {
    let mut counts: BTreeMap<&StateRoot, usize> = BTreeMap::new();
    let mut trusted = BTreeSet::new();
    for ballot in ballots {
        if let Ballot::Cast(report) = ballot {
            *counts.entry(&report.root).or_default() += 1;
            if report.is_trusted {
                trusted.insert(&report.root);
            }
        }
    }
    let Some((&leading, &votes)) = counts.iter().max_by_key(|(_, votes)| **votes) else {
        return Verdict::Open;
    };
    if votes * 2 > ballots.len() {
        return Verdict::Majority(leading.clone());
    }
    if trusted.len() == 1
        && let Some(&root) = trusted.first()
    {
        return Verdict::Chosen(root.clone());
    }
    if ballots.contains(&Ballot::Expected) {
        return Verdict::Open;
    }
    let cast: usize = counts.values().sum();
    if cast == 1 {
        Verdict::Unchecked(leading.clone())
    } else if votes * 2 > cast {
        Verdict::Chosen(leading.clone())
    } else {
        Verdict::Tie(counts.into_keys().cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::types::Height;

    use super::*;

    fn root(letter: char) -> StateRoot {
        StateRoot(letter.to_ascii_lowercase().to_string().into())
    }

    /// Decides one character per engine: a letter is a root, a capital is trusted, `?` is expected and `-` absent.
    fn verdict(engines: &str) -> Verdict {
        let report = |letter: char| RootReport {
            height: Height(1),
            root: root(letter),
            is_trusted: letter.is_ascii_uppercase(),
        };
        let reports: Vec<_> = engines.chars().map(report).collect();
        let ballots = engines.chars().zip(&reports).map(|(letter, report)| match letter {
            '?' => Ballot::Expected,
            '-' => Ballot::Absent,
            _ => Ballot::Cast(report),
        });
        decide(&ballots.collect::<Vec<_>>())
    }

    #[test]
    fn a_majority_of_all_engines_waits_for_no_other() {
        for engines in ["a", "aa", "aa?", "baa", "aaa??", "bbaaa", "aaaa???", "Baa"] {
            assert_eq!(verdict(engines), Verdict::Majority(root('a')), "{engines}");
        }
    }

    #[test]
    fn a_minority_waits_for_every_working_engine() {
        for engines in ["???", "--", "a?", "a?-", "ab?", "aa???", "aa?--", "aab??", "aaa????"] {
            assert_eq!(verdict(engines), Verdict::Open, "{engines}");
        }
    }

    #[test]
    fn the_working_engines_decide_without_the_absent_ones() {
        assert_eq!(verdict("aa---"), Verdict::Chosen(root('a')));
        assert_eq!(verdict("baa--"), Verdict::Chosen(root('a')));
        assert_eq!(verdict("a-"), Verdict::Unchecked(root('a')));
        assert_eq!(verdict("a--"), Verdict::Unchecked(root('a')));
    }

    #[test]
    fn only_one_trusted_root_ends_a_tie() {
        for engines in ["ab", "ab-", "aabb-", "AB"] {
            assert_eq!(verdict(engines), Verdict::Tie(vec![root('a'), root('b')]), "{engines}");
        }
        assert_eq!(verdict("abc"), Verdict::Tie(vec![root('a'), root('b'), root('c')]));
        assert_eq!(verdict("aB"), Verdict::Chosen(root('b')));
        assert_eq!(verdict("aaBb-"), Verdict::Chosen(root('b')));
    }
}
