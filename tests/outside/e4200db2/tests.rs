//! A user's extensions: an app with every optional part, replaced actors, and replaced parts of a node.

mod actors;
mod app;
mod parts;

use sim::history::History;

/// Returns a short history without faults.
fn calm() -> History {
    History { span_ms: 2_000, ..History::calm(7) }
}
