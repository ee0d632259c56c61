//! The moments at which a year disrupts a member, and the failed requests that they explain (P16).

use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

use crate::settings::ELECTION_TIMEOUT;

/// Time for the others to notice a silent member, to elect a leader, and for the clients' health checks to follow.
pub const RECOVERY: Duration = ELECTION_TIMEOUT.saturating_mul(5);

#[derive(Default)]
pub struct Disruptions(Mutex<State>);

#[derive(Default)]
struct State {
    last: Option<Instant>,
    ended_members: u64,
}

impl Disruptions {
    /// Records that a member is signalled, that its port drops packets, or that its root goes wrong.
    pub fn record(&self) {
        self.state().last = Some(Instant::now());
    }

    /// Records that a member's process has ended.
    pub fn record_end(&self) {
        self.record();
        self.state().ended_members += 1;
    }

    pub fn ended_members(&self) -> u64 {
        self.state().ended_members
    }

    /// Returns whether a request that began at this time may just have failed.
    pub fn explain(&self, began: Instant) -> bool {
        self.state().last.is_some_and(|last| began < last + RECOVERY)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

#[test]
fn a_disruption_explains_only_the_requests_until_the_recovery() {
    let (disruptions, before) = (Disruptions::default(), Instant::now());
    assert!(!disruptions.explain(before));
    disruptions.record();
    assert!(disruptions.explain(before));
    assert!(!disruptions.explain(Instant::now() + RECOVERY));
}
