//! Arranges the ordered pairs of steps in short sequences. Nothing here runs a process.
//!
//! Each step of a sequence is the second of one pair and the first of the next, so a pair costs about one step.

use std::collections::BTreeSet;
use std::fmt::{self, Display};

use crate::script::{Script, Slip};
use crate::steps::{self, AMSTERDAM, CHANGE_STATE, FINALIZE, Kind, UPGRADE};

/// The deployment of the sequences.
pub const DEPLOYMENT: &str = "three file pruning headers archive accounts forced";
pub const PAIRS_PER_SEQUENCE: usize = 12;

/// Two steps in a row, written as `FIRST[+lasting]:SECOND`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pair {
    pub first: &'static str,
    /// Whether the first step is an outage that continues during the second.
    pub is_lasting: bool,
    pub second: &'static str,
}

impl Pair {
    /// Returns the pair that begins with a script's step at `index`.
    pub fn at(script: &Script, index: usize) -> Option<Self> {
        let ((first, slip), (second, _)) = script.steps.get(index).zip(script.steps.get(index + 1))?;
        Some(Self { first: first.name, is_lasting: *slip == Some(Slip::Lasting), second: second.name })
    }

    fn first_word(self) -> String {
        format!("{}{}", self.first, if self.is_lasting { "+lasting" } else { "" })
    }

    /// Returns whether a word selects this pair: `STEP`, `FIRST:`, `:SECOND` or `FIRST:SECOND`.
    pub fn matches(self, word: &str) -> bool {
        match word.split_once(':') {
            None => word == self.first_word() || word == self.first || word == self.second,
            Some((first, "")) => first == self.first_word() || first == self.first,
            Some(("", second)) => second == self.second,
            Some(_) => word == self.to_string(),
        }
    }

    /// Returns whether `next` can follow.
    fn leads_to(self, next: Self) -> bool {
        next.first == self.second && !next.must_begin() && !(self.is_lasting && next.is_lasting)
    }

    /// Returns whether the pair begins its sequence. An upgrade and a finalization have an effect only once, and the
    /// steps before them use the last release or its formats.
    fn must_begin(self) -> bool {
        [UPGRADE, FINALIZE].contains(&self.second)
    }

    fn is_possible(self) -> bool {
        match self.first {
            UPGRADE | FINALIZE => self.second != UPGRADE,
            CHANGE_STATE => !self.must_begin(),
            AMSTERDAM => !self.must_begin() && self.second != AMSTERDAM,
            _ => true,
        }
    }
}

impl Display for Pair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.first_word(), self.second)
    }
}

/// Returns every ordered pair of the steps that are marked as paired.
pub fn all() -> BTreeSet<Pair> {
    let paired = || steps::ALL.iter().filter(|step| step.is_paired);
    let mut pairs = BTreeSet::new();
    for first in paired() {
        for second in paired() {
            let pair = Pair { first: first.name, is_lasting: false, second: second.name };
            if pair.is_possible() {
                pairs.insert(pair);
            }
            if first.kind == Kind::Outage && first.name != second.name {
                pairs.insert(Pair { is_lasting: true, ..pair });
            }
        }
    }
    pairs
}

/// Takes the pairs of one sequence out of `open`. Where none continues it, one of `bridges` leads to further ones.
pub fn take_sequence(open: &mut BTreeSet<Pair>, bridges: &BTreeSet<Pair>, max_pairs: usize) -> Vec<Pair> {
    let mut sequence = vec![];
    let mut next = open.iter().copied().max_by_key(|pair| (pair.must_begin(), exits(open, pair.first)));
    while let Some(last) = next {
        open.remove(&last);
        sequence.push(last);
        let room = max_pairs.saturating_sub(sequence.len());
        // A chain forks only once.
        let has_forked = sequence.iter().any(|pair| pair.matches(AMSTERDAM));
        let can_follow = |pair: &Pair| last.leads_to(*pair) && !(has_forked && pair.second == AMSTERDAM);
        let followers = open.iter().copied().filter(|pair| room > 0 && can_follow(pair));
        next = followers.max_by_key(|pair| (pair.is_lasting, exits(open, pair.second))).or_else(|| {
            let leads_on = |bridge: &Pair| {
                let has_forked = has_forked || bridge.second == AMSTERDAM;
                open.iter().any(|pair| bridge.leads_to(*pair) && !(has_forked && pair.second == AMSTERDAM))
            };
            let usable = |pair: &Pair| room > 1 && !pair.is_lasting && can_follow(pair) && leads_on(pair);
            bridges.iter().copied().filter(usable).max_by_key(|pair| exits(open, pair.second))
        });
    }
    sequence
}

/// Returns the number of open pairs that can continue a sequence after `step`.
fn exits(open: &BTreeSet<Pair>, step: &str) -> usize {
    open.iter().filter(|pair| pair.first == step && !pair.must_begin()).count()
}

pub fn script(seed: u64, deployment: &str, sequence: &[Pair]) -> Script {
    let mut words: Vec<_> = sequence.iter().map(|pair| pair.first_word()).collect();
    words.extend(sequence.last().map(|pair| pair.second.to_owned()));
    Script::parse(seed, &format!("{deployment}: {}", words.join(" ")))
}

#[test]
fn short_sequences_have_every_pair_in_few_steps() {
    let all = all();
    let (mut open, mut covered, mut steps) = (all.clone(), BTreeSet::new(), 0);
    while !open.is_empty() {
        let script = script(1, DEPLOYMENT, &take_sequence(&mut open, &all, PAIRS_PER_SEQUENCE));
        assert!(script.steps.len() <= PAIRS_PER_SEQUENCE + 1, "{script}");
        assert!(
            script.steps.iter().skip(2).all(|(step, _)| ![UPGRADE, FINALIZE].contains(&step.name)),
            "{script}"
        );
        assert!(script.steps.iter().filter(|(step, _)| step.name == AMSTERDAM).count() <= 1, "{script}");
        covered.extend((0..script.steps.len()).filter_map(|index| Pair::at(&script, index)));
        steps += script.steps.len();
    }
    assert_eq!(covered, all);
    assert!(3 * steps < 4 * all.len(), "{steps} steps for {} pairs", all.len());
}

#[test]
fn a_word_selects_pairs_by_either_step() {
    let pair = Pair { first: "da-away", is_lasting: true, second: "pause" };
    for word in ["pause", "da-away", "da-away+lasting", "da-away:", ":pause", "da-away+lasting:pause"] {
        assert!(pair.matches(word), "{word}");
    }
    for word in ["restore", "pause:", ":da-away", "da-away:pause"] {
        assert!(!pair.matches(word), "{word}");
    }
}
