//! Keeps the process's latest warnings and errors in memory, for `baton bundle`.

use std::collections::VecDeque;
use std::fmt::{self, Write};

use baton_messages::sync::Mutex;
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::layer::{Context, Layer};

const MAX_LINES: usize = 200;
/// The limit for one statement in the source, so that a repeated warning does not displace its cause.
const MAX_LINES_PER_SITE: usize = 8;
const MAX_LINE_BYTES: usize = 2048;

/// The file and line of a log statement.
type Site = (Option<&'static str>, Option<u32>);

static RECENT: Mutex<Recent> = Mutex::new(Recent { lines: VecDeque::new() });

struct Recent {
    lines: VecDeque<(Site, String)>,
}

impl Recent {
    fn push(&mut self, site: Site, mut line: String) {
        if line.len() > MAX_LINE_BYTES {
            // Half of a secret would not be recognised, so the line ends between words.
            line.truncate(
                line.as_bytes()[..MAX_LINE_BYTES].iter().rposition(|byte| *byte == b' ').unwrap_or(0),
            );
            line.push_str(" …");
            line.shrink_to_fit();
        }
        let same: Vec<_> = (0..self.lines.len()).filter(|index| self.lines[*index].0 == site).collect();
        if same.len() >= MAX_LINES_PER_SITE {
            // The first one shows when the problem began.
            self.lines.remove(same[1]);
        } else if self.lines.len() >= MAX_LINES {
            self.lines.pop_front();
        }
        self.lines.push_back((site, line));
    }
}

/// Returns the lines, the oldest first. They may contain secrets.
#[must_use]
pub fn lines() -> Vec<String> {
    RECENT.lock().lines.iter().map(|(_, line)| line.clone()).collect()
}

/// The layer that records the lines.
pub(super) struct Recorder;

impl<S: Subscriber> Layer<S> for Recorder {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let metadata = event.metadata();
        if ![Level::WARN, Level::ERROR].contains(metadata.level()) {
            return;
        }
        let mut line = String::new();
        let _ = SystemTime.format_time(&mut Writer::new(&mut line));
        let _ = write!(line, " {} {}:", metadata.level(), metadata.target());
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            let _ = match field.name() {
                "message" => write!(line, " {value:?}"),
                name => write!(line, " {name}={value:?}"),
            };
        });
        RECENT.lock().push((metadata.file(), metadata.line()), line);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_keeps_its_cause_and_its_first_line() {
        let mut recent = Recent { lines: VecDeque::new() };
        recent.push((None, Some(1)), format!("cause {}", "é".repeat(MAX_LINE_BYTES)));
        (0..1000).for_each(|number| recent.push((None, Some(2)), number.to_string()));
        let lines: Vec<_> = recent.lines.iter().map(|(_, line)| line.as_str()).collect();
        assert_eq!(lines, ["cause …", "0", "993", "994", "995", "996", "997", "998", "999"]);
        (3..1000).for_each(|site| recent.push((None, Some(site)), String::new()));
        assert_eq!(recent.lines.len(), MAX_LINES);
    }
}
