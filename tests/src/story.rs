//! Formats the run of a history for reading: an event log (the *story*), an SVG timeline and a failure
//! report.

mod timeline;
mod words;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::io;
use std::path::{Path, PathBuf};

use crate::cluster::{FULL, FULL_NAME};
use crate::history::{Broken, Event, EventKind, Form, History, Outcome};
pub use crate::kind::HISTORIES;
use crate::kind::Kind;

pub use timeline::timeline;
use words::{deed_text, event_text};

/// Length of the period before a failure in which the event log lists every event. Before this period,
/// routine events such as commits are summarised.
const CLOSE_MS: u64 = 150;

/// The width of a node's column.
const COLUMN: usize = 14;

/// Returns the event log of a run, with one line per event and one column per node.
///
/// Routine events, such as commits and signatures, are summarised. They are listed individually only in the
/// last moments before a broken promise.
#[must_use]
pub fn story(history: &History, outcome: &Outcome) -> String {
    let nodes = nodes(history, outcome);
    let mut text = headline(history, outcome);
    let _ = write!(text, "{:>9}", "ms");
    for node in &nodes {
        let _ = write!(text, "  {:<width$}", node_name(*node), width = COLUMN - 2);
    }
    text.push('\n');
    let close = outcome.broken.as_ref().map_or(u64::MAX, |broken| broken.at_ms.saturating_sub(CLOSE_MS));
    let mut routine = Routine::default();
    for event in &outcome.events {
        if event.at_ms < close && is_routine(&event.what) {
            routine.take(event);
            continue;
        }
        routine.flush(&mut text);
        let column = event.node.and_then(|node| nodes.iter().position(|known| *known == node));
        line(&mut text, event.at_ms, column, &event_text(&event.what));
    }
    routine.flush(&mut text);
    if let Some(broken) = &outcome.broken {
        line(&mut text, broken.at_ms, None, &format!("BROKEN {}", named(broken)));
    }
    text
}

fn headline(history: &History, outcome: &Outcome) -> String {
    let shape = &history.shape;
    let mut text = format!(
        "seed {}: {} voters, {} learners{}{}{}, a block every {} ms, {} deeds in {} ms, trace {:.16}\n",
        history.seed,
        shape.voters,
        shape.learners,
        if shape.witness { ", the last voter a witness" } else { "" },
        match shape.full.map(|full| (full.sources.peers, full.sources.da)) {
            None => "",
            Some((true, true)) => ", a full node over peers and DA",
            Some((_, false)) => ", a full node over peers",
            Some((false, true)) => ", a full node over DA",
        },
        if shape.full.is_some_and(|full| full.light) { " (light)" } else { "" },
        shape.block_time_ms,
        history.deeds.len(),
        history.span_ms,
        outcome.trace.to_string(),
    );
    match &outcome.broken {
        Some(broken) => {
            let _ = writeln!(text, "broken after {} ms: {}", broken.at_ms, named(broken));
        }
        None => text.push_str("no promise was broken\n"),
    }
    text
}

/// Returns the failure message, prefixed with the promise's ID unless the message already starts with it.
fn named(broken: &Broken) -> String {
    if broken.text.starts_with(&broken.promise) {
        broken.text.clone()
    } else {
        format!("{}: {}", broken.promise, broken.text)
    }
}

fn line(text: &mut String, at_ms: u64, column: Option<usize>, what: &str) {
    let indent = column.map_or(0, |column| column * COLUMN);
    let mark = if column.is_some() { "" } else { "-- " };
    let _ = writeln!(text, "{at_ms:>9}  {:indent$}{mark}{what}", "");
}

/// Returns the indices of all nodes, including members that joined later and the full node.
fn nodes(history: &History, outcome: &Outcome) -> Vec<usize> {
    let members = outcome.events.iter().filter_map(|event| event.node).filter(|node| *node != FULL);
    let seen = members.max().map_or(0, |last| last + 1);
    let members = 0..seen.max(history.shape.voters + history.shape.learners);
    members.chain(history.shape.full.map(|_| FULL)).collect()
}

/// Returns the display name of a node.
fn node_name(node: usize) -> String {
    if node == FULL { FULL_NAME.to_owned() } else { format!("n{node}") }
}

/// Returns whether an event occurs for every block.
const fn is_routine(what: &EventKind) -> bool {
    matches!(
        what,
        EventKind::Committed { .. }
            | EventKind::Applied { .. }
            | EventKind::Signed { .. }
            | EventKind::Executed { .. }
            | EventKind::Posted { .. }
            | EventKind::Included { .. }
    )
}

/// A summary of consecutive routine events.
#[derive(Default)]
struct Routine {
    at_ms: u64,
    blocks: Option<(u64, u64)>,
    txs: usize,
    applied: BTreeMap<usize, u64>,
    included: Option<u64>,
}

impl Routine {
    fn take(&mut self, event: &Event) {
        self.at_ms = event.at_ms;
        match (&event.what, event.node) {
            (EventKind::Committed { height, txs, .. }, _) => {
                let (first, last) = self.blocks.unwrap_or((*height, *height));
                self.blocks = Some((first.min(*height), last.max(*height)));
                self.txs += txs;
            }
            (EventKind::Applied { height }, Some(node)) => {
                self.applied.insert(node, *height);
            }
            (EventKind::Included { height }, _) => self.included = Some(*height),
            _ => {}
        }
    }

    fn flush(&mut self, text: &mut String) {
        let Self { at_ms, blocks, txs, applied, included } = std::mem::take(self);
        let mut parts = vec![];
        match blocks {
            Some((first, last)) if first == last => parts.push(format!("block {first}")),
            Some((first, last)) => parts.push(format!("blocks {first} to {last}")),
            None => {}
        }
        if txs > 0 {
            parts.push(format!("{txs} transactions"));
        }
        if !applied.is_empty() {
            let applied = applied.iter().map(|(node, height)| format!("{} {height}", node_name(*node)));
            let applied: Vec<String> = applied.collect();
            parts.push(format!("applied: {}", applied.join(", ")));
        }
        if let Some(height) = included {
            parts.push(format!("on DA to {height}"));
        }
        if !parts.is_empty() {
            line(text, at_ms, None, &parts.join("; "));
        }
    }
}

/// Lists a history's deeds, one per line. This is useful for a shrunk history.
#[must_use]
pub fn deeds(history: &History) -> String {
    let mut text = String::new();
    for deed in &history.deeds {
        let _ = writeln!(text, "{:>9}  {}", deed.at_ms, deed_text(&deed.what));
    }
    text
}

/// Writes the event log and the timeline to `directory`, and returns their paths.
///
/// The files are named `seed-N.txt` and `seed-N.svg`. If the cluster size is not the default, the name
/// includes it: `seed-5-N.txt` is for five voters.
///
/// # Errors
///
/// Returns an error if the directory or a file cannot be written.
pub fn write(history: &History, outcome: &Outcome, directory: &Path) -> io::Result<(PathBuf, PathBuf)> {
    write_as(Kind::new(history.form, false), history, outcome, directory)
}

/// Like [`write()`], for any kind of history.
///
/// # Errors
///
/// Returns an error if the directory or a file cannot be written.
pub fn write_as(
    kind: Kind,
    history: &History,
    outcome: &Outcome,
    directory: &Path,
) -> io::Result<(PathBuf, PathBuf)> {
    std::fs::create_dir_all(directory)?;
    let path = |extension: &str| directory.join(format!("{}.{extension}", kind.file_name(history.seed)));
    let (txt, svg) = (path("txt"), path("svg"));
    std::fs::write(&txt, story(history, outcome))?;
    std::fs::write(&svg, timeline(history, outcome))?;
    Ok((txt, svg))
}

/// Returns the base name of a history's files, without an extension.
#[must_use]
pub fn file_name(history: &History) -> String {
    Kind::new(history.form, false).file_name(history.seed)
}

/// Writes the event log and the timeline of a failed run, and returns a failure report.
///
/// The report contains the broken promise, the replay command, the paths of both files, and the line to add
/// to `tests/seeds.txt`.
#[must_use]
pub fn failure(history: &History, outcome: &Outcome, directory: &Path) -> String {
    failure_as(Kind::new(history.form, false), history, outcome, directory)
}

/// Like [`failure`], for any kind of history.
#[must_use]
pub fn failure_as(kind: Kind, history: &History, outcome: &Outcome, directory: &Path) -> String {
    let seed = history.seed;
    let Some(broken) = &outcome.broken else { return format!("seed {seed}: no promise was broken\n") };
    let mut text = format!("seed {seed} broke a promise after {} ms: {}\n", broken.at_ms, named(broken));
    let _ = writeln!(text, "  replay it:       {}", kind.replay_command(seed));
    match write_as(kind, history, outcome, directory) {
        Ok((story, timeline)) => {
            let _ = writeln!(text, "  story, timeline: {} {}", story.display(), timeline.display());
        }
        Err(error) => {
            let _ = writeln!(text, "  story, timeline: not written to {}: {error}", directory.display());
        }
    }
    let _ = writeln!(text, "  tests/seeds.txt: {}", regression_line_as(kind, seed, outcome));
    text
}

/// Describes an event in one line.
#[must_use]
pub fn in_words(event: &Event) -> String {
    let node = event.node.map_or_else(String::new, |node| format!("n{node} "));
    format!("{node}{} at {} ms", event_text(&event.what), event.at_ms)
}

/// Returns the command that replays a history.
#[must_use]
pub fn replay_command(history: &History) -> String {
    Kind::new(history.form, false).replay_command(history.seed)
}

/// Returns the name under which `tests/seeds.txt` lists histories with this cluster size.
#[must_use]
pub fn listed_as(form: Form) -> String {
    Kind::new(form, false).listed_as()
}

/// Returns the line that adds this seed to the regression list, `tests/seeds.txt`.
#[must_use]
pub fn regression_line(history: &History, outcome: &Outcome) -> String {
    regression_line_as(Kind::new(history.form, false), history.seed, outcome)
}

/// Like [`regression_line`], for any kind of history.
#[must_use]
pub fn regression_line_as(kind: Kind, seed: u64, outcome: &Outcome) -> String {
    let found = outcome.broken.as_ref().map_or_else(String::new, |broken| {
        let first = broken.text.lines().next().unwrap_or_default();
        format!(" {}", first.chars().take(120).collect::<String>())
    });
    format!("{} {seed}{found}", kind.listed_as())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use baton_messages::types::Hash;

    use super::*;
    use crate::history::Coverage;

    fn event(at_ms: u64, node: usize, what: EventKind) -> Event {
        Event { at_ms, node: Some(node), what }
    }

    fn outcome(events: Vec<Event>) -> Outcome {
        let broken = Broken { promise: "I2".to_owned(), at_ms: 900, text: "I2: two blocks".to_owned() };
        Outcome {
            broken: Some(broken),
            trace: Hash::default(),
            coverage: Coverage::default(),
            events,
            virtual_time: Duration::from_millis(900),
        }
    }

    fn committed(height: u64) -> EventKind {
        EventKind::Committed { height, term: 1, hash: "aa".to_owned(), txs: 2 }
    }

    #[test]
    fn routine_events_are_summarised_until_shortly_before_the_end() {
        let events = vec![
            event(100, 0, EventKind::Leads { term: 1 }),
            event(200, 0, committed(1)),
            event(210, 2, EventKind::Applied { height: 1 }),
            event(300, 0, committed(2)),
            event(400, 0, EventKind::Ended { reason: "crash".to_owned() }),
            event(800, 1, committed(3)),
        ];
        let told = story(&History::of(1), &outcome(events));
        assert!(told.contains("      300  -- blocks 1 to 2; 4 transactions; applied: n2 1\n"), "{told}");
        assert!(told.contains(&format!("      800  {:COLUMN$}block 3", "")), "{told}");
        assert!(told.contains("      400  ended: crash\n"), "{told}");
        assert!(told.ends_with("      900  -- BROKEN I2: two blocks\n"), "{told}");
    }

    #[test]
    fn a_failure_report_has_the_replay_command_and_the_list_entry() {
        let directory = tempfile::tempdir().expect("a directory");
        let told = failure(&History::of(7), &outcome(vec![]), directory.path());
        assert!(told.contains("make replay SEED=7\n"), "{told}");
        assert!(told.contains(&format!("{HISTORIES} 7 I2: two blocks\n")), "{told}");
        let five = History::with("5".parse().expect("a form"), 7);
        let told = failure(&five, &outcome(vec![]), directory.path());
        assert!(told.contains("make replay SEED=7 SHAPE=5\n"), "{told}");
        assert!(told.contains(&format!("{HISTORIES}/5 7 I2: two blocks\n")), "{told}");
        assert!(directory.path().join("seed-7.svg").exists() && directory.path().join("seed-7.txt").exists());
    }
}
