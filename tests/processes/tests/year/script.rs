//! Draws a year's deployment and steps from a seed. Nothing here runs a process.

use std::collections::BTreeSet;
use std::fmt::{self, Debug, Display};

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};

use crate::steps::{self, Step};

/// Number of consecutive seeds that together have every step in every shape.
pub const FULL_BATCH: u64 = 30;
const STEPS_PER_YEAR: usize = 10;

/// The voters. Every deployment also has a full node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    One,
    Three,
    Five,
    /// Two members and a witness.
    Witness,
    /// Two members and a vote record in etcd.
    Record,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// The first key is in a file. A deployment has either this feature or `Vault`.
    File,
    Vault,
    Pruning,
    Forced,
    Fees,
    Control,
}

/// A mistake within a procedure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Slip {
    /// Commands that change something run twice.
    Repeat,
    /// Commands that change something are killed, and run again.
    Interrupt,
    /// An instruction of the guide is left out.
    Skip,
}

pub const SHAPES: &[Shape] = &[Shape::One, Shape::Three, Shape::Five, Shape::Witness, Shape::Record];
pub const FEATURES: &[Feature] =
    &[Feature::File, Feature::Vault, Feature::Pruning, Feature::Forced, Feature::Fees, Feature::Control];
pub const SLIPS: &[Slip] = &[Slip::Repeat, Slip::Interrupt, Slip::Skip];

/// Returns the word for a shape, feature or slip.
pub fn name(value: impl Debug) -> String {
    format!("{value:?}").to_lowercase()
}

fn named<T: Copy + Debug>(all: &[T], word: &str) -> T {
    *all.iter().find(|one| name(one) == word).unwrap_or_else(|| panic!("{word} is none of {all:?}"))
}

/// A year, written as `SHAPE FEATURE…: STEP[+SLIP]…`.
#[derive(Clone)]
pub struct Script {
    /// Also decides the choices within steps, such as the machine that fails.
    pub seed: u64,
    pub shape: Shape,
    features: Vec<Feature>,
    pub steps: Vec<(&'static Step, Option<Slip>)>,
}

impl Script {
    pub fn of(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let (round, shape) = (seed as usize / SHAPES.len(), SHAPES[seed as usize % SHAPES.len()]);
        let mut features = vec![FEATURES[rng.random_range(0..2)]];
        features.extend(FEATURES[2..].iter().filter(|_| rng.random_bool(0.5)));

        // A shape's steps take turns in its years, so that no full batch misses one. The rest is random.
        let mut steps: Vec<_> = steps::ALL.iter().filter(|step| step.shapes.contains(&shape)).collect();
        let due = steps.len().div_ceil(FULL_BATCH as usize / SHAPES.len());
        let first_due = round * due % steps.len();
        steps.rotate_left(first_due);
        steps[due..].shuffle(&mut rng);
        steps.truncate(STEPS_PER_YEAR);
        steps.shuffle(&mut rng);
        // The last release has known faults in other steps.
        steps.sort_by_key(|step| step.name != steps::UPGRADE);
        let with_slip = |step| (step, SLIPS.choose(&mut rng).copied().filter(|_| rng.random_bool(0.6)));
        Self { seed, shape, features, steps: steps.into_iter().map(with_slip).collect() }
    }

    pub fn parse(seed: u64, text: &str) -> Self {
        let (deployment, steps) = text.split_once(':').expect("a colon after the deployment");
        let mut words = deployment.split_whitespace();
        let shape = named(SHAPES, words.next().expect("a shape"));
        let step = |word: &str| {
            let (name, slip) = word.split_once('+').map_or((word, None), |(name, slip)| (name, Some(slip)));
            let step = steps::ALL.iter().find(|step| step.name == name && step.shapes.contains(&shape));
            (
                step.unwrap_or_else(|| panic!("{shape:?} has no step {name}")),
                slip.map(|slip| named(SLIPS, slip)),
            )
        };
        let features = words.map(|word| named(FEATURES, word)).collect();
        Self { seed, shape, features, steps: steps.split_whitespace().map(step).collect() }
    }

    pub fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    pub fn has_step(&self, name: &str) -> bool {
        self.steps.iter().any(|(step, _)| step.name == name)
    }

    /// Returns the names of the shape and the features.
    pub fn deployment(&self) -> Vec<String> {
        [name(self.shape)].into_iter().chain(self.features.iter().map(name)).collect()
    }

    /// Returns each pair of a shape or feature and a step.
    pub fn pairs(&self) -> BTreeSet<(String, &'static str)> {
        let (mut words, mut pairs) = (self.deployment(), BTreeSet::new());
        for (step, _) in &self.steps {
            pairs.extend(words.iter().map(|word| (word.clone(), step.name)));
            if step.name == steps::ROTATE_TO_VAULT {
                words.retain(|word| *word != name(Feature::File));
            }
        }
        pairs
    }
}

impl Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:", self.deployment().join(" "))?;
        self.steps.iter().try_for_each(|(step, slip)| match slip {
            Some(slip) => write!(f, " {}+{}", step.name, name(slip)),
            None => write!(f, " {}", step.name),
        })
    }
}

/// Returns every possible pair of a shape or feature and a step.
pub fn all_pairs() -> BTreeSet<(String, &'static str)> {
    let pairs = |step: &'static Step| {
        step.shapes.iter().map(name).chain(FEATURES.iter().map(name)).map(|word| (word, step.name))
    };
    steps::ALL.iter().flat_map(pairs).collect()
}

/// Selects a few seeds from `first` on, which together have every pair.
pub fn with_all_pairs(first: u64) -> Vec<Script> {
    let (mut missing, mut chosen) = (all_pairs(), vec![]);
    let mut candidates = (first..).map(Script::of);
    while !missing.is_empty() {
        let gain = |script: &Script| script.pairs().intersection(&missing).count();
        let best = candidates.by_ref().take(100).max_by_key(gain).expect("seeds do not end");
        missing = &missing - &best.pairs();
        chosen.push(best);
    }
    chosen
}
