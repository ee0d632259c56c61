//! A simulated power switch.
//!
//! An *effect* is a node's action on the outside world, such as a disk write, a guard write or a DA
//! submission. Every effect passes through the switch, so the power can fail just before any of them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use baton_storage::backend::StoreError;
use parking_lot::{Mutex, MutexGuard};

/// A scheduled power failure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Cut {
    #[default]
    Never,
    /// The power fails just before the effect with this number, counting from one.
    AtEffect(u64),
}

/// A shared flag that is set by every effect. When the simulation finds the flag set, it checks the promises
/// again.
#[derive(Clone, Debug, Default)]
pub struct Touched(Arc<AtomicBool>);

impl Touched {
    /// Sets the flag.
    pub fn touch(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// Clears the flag and returns whether it was set.
    #[must_use]
    pub fn take(&self) -> bool {
        self.0.load(Ordering::Relaxed) && self.0.swap(false, Ordering::Relaxed)
    }
}

#[derive(Debug, Default)]
struct State {
    effects: u64,
    off: bool,
    last: Option<&'static str>,
    seen: BTreeMap<&'static str, u64>,
    /// Injected errors, by name of the disk effect.
    failing: BTreeMap<&'static str, StoreError>,
    /// Number of injected errors returned so far.
    failed: u64,
    /// Whether scheduled power failures are cancelled.
    disarmed: bool,
    /// A scheduled power failure, as a prefix and a count. Each effect whose name starts with the prefix
    /// decrements the count. The power fails when the count reaches zero.
    next_cut: Option<(&'static str, u64)>,
}

/// A machine's power switch, shared by its disk, guard, DA connection and clients.
#[derive(Clone, Debug, Default)]
pub struct Power {
    cut: Cut,
    state: Arc<Mutex<State>>,
    touched: Touched,
}

impl Power {
    /// Creates a switch that is on until `cut` turns it off.
    #[must_use]
    pub fn new(cut: Cut) -> Self {
        Self { cut, ..Self::default() }
    }

    /// Makes every effect set `touched`.
    #[must_use]
    pub fn watched(self, touched: &Touched) -> Self {
        Self { touched: touched.clone(), ..self }
    }

    /// Sets the `Touched` flag without counting an effect.
    pub fn touch(&self) {
        self.touched.touch();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Registers an effect that is about to happen. Returns `false` if the power is off, in which case the
    /// caller must skip the effect.
    pub fn effect(&self, name: &'static str) -> bool {
        let mut state = self.state();
        if state.off {
            return false;
        }
        state.effects += 1;
        *state.seen.entry(name).or_default() += 1;
        self.touched.touch();
        let now = match &mut state.next_cut {
            Some((prefix, left)) if name.starts_with(*prefix) => {
                *left = left.saturating_sub(1);
                *left == 0
            }
            _ => false,
        };
        if (now || self.cut == Cut::AtEffect(state.effects)) && !state.disarmed {
            state.off = true;
            state.last = Some(name);
        }
        !state.off
    }

    /// Schedules a power failure just before an upcoming effect whose name starts with `prefix`. `after`
    /// selects the occurrence: 1 is the next one.
    pub fn cut_at(&self, prefix: &'static str, after: u64) {
        self.state().next_cut = Some((prefix, after.max(1)));
    }

    /// Makes a disk effect fail with `error` from now on. The power stays on.
    ///
    /// `disk.write` and `disk.sync` fail before the operation. With `disk.written` and `disk.synced`, the
    /// operation takes effect but still returns the error.
    pub fn fail(&self, effect: &'static str, error: StoreError) {
        self.state().failing.insert(effect, error);
    }

    /// Clears all injected disk errors.
    pub fn heal(&self) {
        self.state().failing.clear();
    }

    /// Returns the error injected for `effect`, if any, and counts the failure.
    #[must_use]
    pub fn failure(&self, effect: &'static str) -> Option<StoreError> {
        let mut state = self.state();
        let error = state.failing.get(effect).cloned();
        state.failed += u64::from(error.is_some());
        error
    }

    /// Returns the number of effects that have failed.
    #[must_use]
    pub fn failed(&self) -> u64 {
        self.state().failed
    }

    /// Cancels all scheduled power failures.
    pub fn disarm(&self) {
        let mut state = self.state();
        state.disarmed = true;
        state.next_cut = None;
    }

    /// Turns the power off now.
    pub fn cut(&self) {
        self.state().off = true;
    }

    #[must_use]
    pub fn is_off(&self) -> bool {
        self.state().off
    }

    /// Returns the number of effects so far.
    #[must_use]
    pub fn effects(&self) -> u64 {
        self.state().effects
    }

    /// Returns the name of the effect at which the power failed.
    #[must_use]
    pub fn last(&self) -> Option<&'static str> {
        self.state().last
    }

    /// Returns the number of effects so far, by name.
    #[must_use]
    pub fn seen(&self) -> BTreeMap<&'static str, u64> {
        self.state().seen.clone()
    }
}
