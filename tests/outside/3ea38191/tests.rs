//! The Rust examples of the guides of 0.6.0, and a use of each name that their prose shows.

mod actors;
#[allow(dead_code, reason = "`main` would take over the process")]
mod counter;
#[allow(unused_imports, unused_mut, reason = "the examples are unchanged copies")]
mod examples;

use sim::history::History;

/// Returns a short history without faults.
fn calm() -> History {
    History { span_ms: 1_000, ..History::calm(7) }
}
