//! Draws a year's deployment and steps from a seed. Nothing here runs a process.

use std::collections::BTreeSet;
use std::fmt::{self, Debug, Display};

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};

use crate::endurance::FAULTS;
use crate::steps::{self, Kind, Step};

/// Number of consecutive seeds that together have every step in every shape.
pub const FULL_BATCH: u64 = 30;
const STEPS_PER_YEAR: usize = 10;

/// The voters. Every deployment also has a full node. One that prunes has a second, which keeps every block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    One,
    Three,
    Five,
    /// It has the steps of five members. No seed draws it.
    Seven,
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
    /// `node.prune_headers`. It needs `Pruning`.
    Headers,
    Archive,
    /// The members sign their DA transactions, and a treasury pays.
    Accounts,
    Forced,
    Fees,
    Control,
    /// Outages and old disks also outlast the headers that always stay, and a pause outlasts the confirmed tip.
    Long,
    /// Steady traffic, one step per minute, and a check for growth. No seed draws it.
    Endurance,
}

/// A mistake within a procedure, or the neglect of an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Slip {
    /// Commands that change something run twice.
    Repeat,
    /// Commands that change something are killed, and run again.
    Interrupt,
    /// An instruction of the guide is left out.
    Skip,
    /// The outage continues during the next step.
    Lasting,
}

pub const SHAPES: &[Shape] = &[Shape::One, Shape::Three, Shape::Five, Shape::Witness, Shape::Record];
pub const FEATURES: &[Feature] = &[
    Feature::File,
    Feature::Vault,
    Feature::Pruning,
    Feature::Headers,
    Feature::Archive,
    Feature::Accounts,
    Feature::Forced,
    Feature::Fees,
    Feature::Control,
    Feature::Long,
];
/// The features that most seeds have together.
pub const USUAL_FEATURES: &[Feature] =
    &[Feature::Pruning, Feature::Headers, Feature::Archive, Feature::Accounts];
pub const SLIPS: &[Slip] = &[Slip::Repeat, Slip::Interrupt, Slip::Skip, Slip::Lasting];
const PROCEDURE_SLIPS: &[Slip] = &[Slip::Repeat, Slip::Interrupt, Slip::Skip];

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
    /// Whether the year ends with a new member, a new full node and a drill.
    pub has_ending: bool,
    /// Whether a healthy node's warning is a fault.
    pub checks_logs: bool,
}

impl Script {
    pub fn of(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let (round, shape) = (seed as usize / SHAPES.len(), SHAPES[seed as usize % SHAPES.len()]);
        let mut features = vec![FEATURES[rng.random_range(0..2)]];
        let is_usual = rng.random_bool(0.75);
        for &feature in &FEATURES[2..] {
            let share = if feature == Feature::Long { 0.2 } else { 0.5 };
            if rng.random_bool(share) || (is_usual && USUAL_FEATURES.contains(&feature)) {
                features.push(feature);
            }
        }

        // A shape's steps take turns in its years, so that no full batch misses one. The rest is random.
        let mut steps: Vec<_> = steps::ALL.iter().filter(|step| step.shapes.contains(&shape)).collect();
        let due = steps.len().div_ceil(FULL_BATCH as usize / SHAPES.len());
        let first_due = round * due % steps.len();
        steps.rotate_left(first_due);
        steps[due..].shuffle(&mut rng);
        steps.truncate(STEPS_PER_YEAR);
        steps.shuffle(&mut rng);
        // The other steps test this release, so the upgrade comes first.
        steps.sort_by_key(|step| step.name != steps::UPGRADE);
        features.extend(steps.iter().flat_map(|step| step.needs));
        if features.contains(&Feature::Headers) {
            features.push(Feature::Pruning);
        }
        let features = FEATURES.iter().copied().filter(|feature| features.contains(feature)).collect();
        let steps = steps.into_iter().map(|step| (step, None)).collect();
        let mut script = Self { seed, shape, features, steps, has_ending: true, checks_logs: true };
        for index in 0..script.steps.len() {
            let slip = PROCEDURE_SLIPS.choose(&mut rng).copied().filter(|_| rng.random_bool(0.6));
            script.steps[index].1 = if script.can_last(index) { Some(Slip::Lasting) } else { slip };
        }
        script
    }

    /// Returns whether the step at `index` is an outage that can continue during the next step.
    ///
    /// Only the paired steps expect one, and only with three members that they can restart.
    fn can_last(&self, index: usize) -> bool {
        let step = self.steps[index].0;
        let follows_lasting = index > 0 && self.steps[index - 1].1 == Some(Slip::Lasting);
        step.kind == Kind::Outage
            && matches!(self.shape, Shape::Three | Shape::Five)
            && !follows_lasting
            && self.steps.get(index + 1).is_some_and(|(next, _)| next.is_paired && next.name != step.name)
    }

    pub fn parse(seed: u64, text: &str) -> Self {
        let (deployment, steps) = text.split_once(':').expect("a colon after the deployment");
        let mut words = deployment.split_whitespace();
        let shape = named(&[SHAPES, &[Shape::Seven]].concat(), words.next().expect("a shape"));
        let listed_as = if shape == Shape::Seven { Shape::Five } else { shape };
        let step = |word: &str| {
            let (name, slip) = word.split_once('+').map_or((word, None), |(name, slip)| (name, Some(slip)));
            let Some(step) = steps::ALL.iter().chain(steps::FIREWALL).find(|step| step.name == name) else {
                panic!("{name} is none of the steps: {}", steps::names(|_| true));
            };
            assert!(step.shapes.contains(&listed_as), "{name} needs one of the shapes {:?}", step.shapes);
            (step, slip.map(|slip| named(SLIPS, slip)))
        };
        let all_features = [FEATURES, &[Feature::Endurance]].concat();
        let features = words.map(|word| named(&all_features, word)).collect();
        let steps = steps.split_whitespace().map(step).collect();
        let script = Self { seed, shape, features, steps, has_ending: true, checks_logs: true };
        assert!(script.has(Feature::Pruning) || !script.has(Feature::Headers), "headers needs pruning");
        for (index, (step, slip)) in script.steps.iter().enumerate() {
            assert!(step.needs.iter().all(|need| script.has(*need)), "{} needs {:?}", step.name, step.needs);
            assert!(*slip != Some(Slip::Lasting) || script.can_last(index), "{} cannot last here", step.name);
            if script.has(Feature::Endurance) {
                assert!(
                    shape == Shape::Five && FAULTS.contains(&step.name),
                    "endurance needs five, and {FAULTS:?}"
                );
            }
        }
        script
    }

    pub fn without_ending(self) -> Self {
        Self { has_ending: false, ..self }
    }

    /// Accepts warnings. Beside other tests, any request can time out, and a node is right to warn of that.
    pub fn beside_other_tests(self) -> Self {
        Self { checks_logs: false, ..self }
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
