//! Numbers, selects and records the faults of a themed history.
//!
//! A history draws a fault first, and then asks whether to inject it. Shrinking omits faults by their numbers.

use std::collections::BTreeSet;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use baton_messages::types::Hash;
use baton_storage::runtime::seed_rng;

use super::swarm::Swarm;
use super::{Broken, Coverage, drive, millis, panics};
use crate::cluster::ENDED_AT;

/// A fault that a themed history has injected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Injected {
    /// The position among the faults that the seed draws.
    pub number: usize,
    /// The time in virtual milliseconds.
    pub at_ms: u64,
    pub text: String,
}

/// The faults of one run.
#[derive(Debug, Default)]
pub(crate) struct Faults {
    /// The seed that enables optional faults. Without one, all are enabled.
    seed: Option<u64>,
    swarm: Option<Swarm>,
    omitted: BTreeSet<usize>,
    drawn: usize,
    pub(crate) injected: Vec<Injected>,
    pub(crate) coverage: Coverage,
}

impl Faults {
    pub(crate) fn new(seed: u64, omitted: BTreeSet<usize>) -> Self {
        Self { seed: Some(seed), swarm: Swarm::of(seed), omitted, ..Self::default() }
    }

    /// Records a fault, and returns `false` if it is omitted.
    pub(crate) fn inject(&mut self, at: Duration, name: &str, detail: impl fmt::Display) -> bool {
        let number = self.drawn;
        self.drawn += 1;
        if self.omitted.contains(&number) {
            return false;
        }
        let text = format!("{name}: {detail}");
        tracing::info!(?at, "injecting {text}");
        self.injected.push(Injected { number, at_ms: millis(at), text });
        self.coverage.injected(name);
        true
    }

    /// Like [`Self::inject`], for a kind of fault that only some seeds enable: half, or without a swarm two in three.
    pub(crate) fn inject_optional(&mut self, at: Duration, name: &str, detail: impl fmt::Display) -> bool {
        let is_enabled = match (self.swarm, self.seed) {
            (Some(swarm), _) => swarm.enables(name),
            (None, Some(seed)) => !Hash::of(format!("{seed} {name}").as_bytes()).0[0].is_multiple_of(3),
            (None, None) => true,
        };
        is_enabled && self.inject(at, name, detail)
    }

    /// Records and returns one of the values in half of the seeds: an extreme setting, or a further fault. Returns
    /// `None` without a swarm, so a new call changes no seed that is listed without one.
    pub(crate) fn vary<T: Copy + fmt::Debug>(&mut self, at: Duration, name: &str, values: &[T]) -> Option<T> {
        let value = self.swarm?.pick(name, values)?;
        self.inject(at, name, format!("{value:?}")).then_some(value)
    }

    /// Returns the kinds of fault from which this history draws.
    pub(crate) fn subset<T: Copy + fmt::Debug>(&self, kinds: &[T]) -> Vec<T> {
        match self.swarm {
            Some(swarm) => swarm.subset(kinds),
            None => kinds.to_vec(),
        }
    }

    /// Takes over the result of a history of deeds, which has counted the deeds that took effect.
    ///
    /// # Panics
    ///
    /// Panics if that history has broken a promise.
    #[cfg(feature = "evm")]
    pub(crate) fn adopt(&mut self, outcome: super::Outcome) {
        self.coverage = outcome.coverage;
        ENDED_AT.set(outcome.virtual_time);
        if let Some(broken) = outcome.broken {
            panic!("{}", broken.text);
        }
    }
}

/// The result of a themed history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The first broken promise.
    pub broken: Option<Broken>,
    pub faults: Vec<Injected>,
    pub coverage: Coverage,
    pub virtual_time: Duration,
}

/// Plays a history in a new thread. A panic or a hang is reported as a broken promise.
pub(crate) fn run(
    seed: u64,
    mut faults: Faults,
    play: impl FnOnce(u64, &mut Faults) + Send + 'static,
) -> Report {
    let ended = crate::deadline::within(drive::LIMIT, move || {
        seed_rng(Some(seed));
        panics::start_capture();
        let ended = catch_unwind(AssertUnwindSafe(|| play(seed, &mut faults)));
        let virtual_time = ENDED_AT.get();
        let broken = ended.err().map(|_| drive::broken(virtual_time));
        Report { broken, faults: faults.injected, coverage: faults.coverage, virtual_time }
    });
    ended.and_then(Result::ok).unwrap_or_else(|| Report {
        broken: drive::lost(format!("progress: it did not end within {:?}", drive::LIMIT)).broken,
        ..Report::default()
    })
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for fault in &self.faults {
            writeln!(f, "{:>9} ms  {}", fault.at_ms, fault.text)?;
        }
        match &self.broken {
            Some(broken) => writeln!(f, "{:>9} ms  BROKEN {}", broken.at_ms, broken.text),
            None => writeln!(f, "{:>9} ms  no promise was broken", self.virtual_time.as_millis()),
        }
    }
}

/// Returns the name of an enum's variant in lowercase words: `slow disk` for `SlowDisk(40)`.
pub(crate) fn variant_name(value: &impl fmt::Debug) -> String {
    let mut name = String::new();
    for letter in format!("{value:?}").chars().take_while(char::is_ascii_alphabetic) {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push(' ');
        }
        name.push(letter.to_ascii_lowercase());
    }
    name
}
