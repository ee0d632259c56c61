//! Records the events of a run, and the situations (notable states that tests should cover) that it reaches.

use crate::history::{Coverage, Event, EventKind, Situation};

/// A recorder of events and situations. It records nothing until `begin` is called.
#[derive(Debug, Default)]
pub(crate) struct Recorder {
    on: bool,
    /// The timestamp for new events, in virtual milliseconds.
    pub(crate) now_ms: u64,
    events: Vec<Event>,
    coverage: Coverage,
}

impl Recorder {
    pub(crate) fn begin(&mut self) {
        self.on = true;
    }

    pub(crate) const fn is_on(&self) -> bool {
        self.on
    }

    pub(crate) fn note(&mut self, node: Option<usize>, what: impl FnOnce() -> EventKind) {
        if self.on {
            self.events.push(Event { at_ms: self.now_ms, node, what: what() });
        }
    }

    pub(crate) fn reached(&mut self, situation: Situation) {
        if self.on {
            self.coverage.reached(situation);
        }
    }

    /// Returns the events after the first `count`.
    pub(crate) fn since(&self, count: usize) -> &[Event] {
        self.events.get(count..).unwrap_or_default()
    }

    /// Removes and returns all events and the coverage.
    pub(crate) fn take(&mut self) -> (Vec<Event>, Coverage) {
        (std::mem::take(&mut self.events), std::mem::take(&mut self.coverage))
    }
}
