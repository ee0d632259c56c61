//! Merges the events, warnings and failed DA submissions of all nodes by time.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::Value;

use super::node::Collection;

/// Maximum number of entries. The latest stay.
const MAX_ENTRIES: usize = 3000;
/// Maximum length of an entry's text. The node's own files have all of it.
const MAX_TEXT_CHARS: usize = 500;

const LEVELS: [&str; 5] = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR"];

/// One line of the timeline.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    /// The time by the node's clock, in nanoseconds since the Unix epoch.
    pub(super) time: u64,
    pub(super) node: String,
    pub(super) text: String,
    pub(super) is_warning: bool,
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}  {}  {}", format(self.time), one_line(&self.node), one_line(&self.text))
    }
}

/// Returns the entries, the oldest first.
pub(super) fn merge(collection: &Collection) -> Vec<Entry> {
    let members = collection.nodes.iter().flat_map(|node| &node.view).flat_map(|view| &view.members);
    let names: BTreeMap<&str, &str> = members
        .filter(|line| !line.id.is_empty())
        .map(|line| (line.id.as_str(), line.name.as_str()))
        .collect();
    let mut entries = BTreeSet::new();
    for node in &collection.nodes {
        // `/status` repeats events of the file, with fewer fields. The file's come last in the list.
        let mut seen = BTreeSet::new();
        for event in node.events.iter().rev() {
            let (Some(time), Some(kind)) = (time_of(&event["time"]), event["event"].as_str()) else {
                continue;
            };
            let is_from_file = event["time"].is_string();
            if is_from_file {
                seen.insert((time, kind));
            }
            if is_from_file || !seen.contains(&(time, kind)) {
                let mut text = format!("{kind}{}", fields(event, &["time", "event"]));
                // A node records a member's id while it does not know the name yet.
                for (id, name) in &names {
                    text = text.replace(&format!("\"{id}\""), &format!("\"{name}\""));
                }
                entries.insert(Entry { time, node: node.name.clone(), text, is_warning: false });
            }
        }
        // Every member lists the cluster's submissions, so they are entered under the sender's name.
        let submissions = node.status.iter().flat_map(|status| &status.da.submissions).flatten();
        for failed in submissions.filter(|submission| submission.message.is_some()) {
            let text = format!("da_submission_failed{}", fields(&serde_json::json!(failed), &["time", "by"]));
            entries.insert(Entry { time: failed.time.0, node: failed.by.clone(), text, is_warning: true });
        }
        entries.extend(node.warnings.iter().filter_map(|line| warning(&node.name, line)));
    }
    for log in &collection.logs {
        entries.extend(log.text.lines().filter_map(|line| warning(&log.name, line)));
    }
    let excess = entries.len().saturating_sub(MAX_ENTRIES);
    entries.into_iter().skip(excess).collect()
}

/// Parses a log line in text or JSON, if its level is warning or error. A prefix, such as journald's, is skipped.
fn warning(node: &str, line: &str) -> Option<Entry> {
    let json = line.find('{').and_then(|at| serde_json::from_str::<Value>(&line[at..]).ok());
    let (time, text) = match json.filter(|json| json["timestamp"].is_string()) {
        Some(json) => {
            let text = format!("{}{}", json["level"].as_str()?, fields(&json, &["timestamp", "level"]));
            (time_of(&json["timestamp"])?, text)
        }
        None => {
            let words: Vec<_> = line.split_whitespace().collect();
            let level = words.iter().position(|word| LEVELS.contains(word))?;
            (parse_time(words[..level].last()?)?, words[level..].join(" "))
        }
    };
    let is_warning = matches!(text.split(' ').next(), Some("WARN" | "ERROR"));
    is_warning.then(|| Entry { time, node: node.to_owned(), text, is_warning })
}

/// Formats an object's fields as ` name=value`.
fn fields(object: &Value, omitted: &[&str]) -> String {
    let all = object.as_object().into_iter().flatten();
    let shown = all.filter(|(name, value)| !omitted.contains(&name.as_str()) && !value.is_null());
    shown.map(|(name, value)| format!(" {name}={value}")).collect()
}

/// Reads nanoseconds, as in `/status`, or RFC 3339, as in files.
fn time_of(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| parse_time(value.as_str()?))
}

fn parse_time(text: &str) -> Option<u64> {
    Some(text)
        .filter(|text| text.is_ascii())
        .and_then(|text| humantime::parse_rfc3339(text).ok())
        .map(nanoseconds)
}

pub(super) fn nanoseconds(time: SystemTime) -> u64 {
    u64::try_from(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos()).unwrap_or(u64::MAX)
}

pub(super) fn format(nanoseconds: u64) -> String {
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_nanos(nanoseconds)).to_string()
}

/// Shortens a node's text, and keeps it from forging further lines.
pub(super) fn one_line(text: &str) -> String {
    let mut line: String =
        text.chars().take(MAX_TEXT_CHARS).map(|c| if c.is_control() { ' ' } else { c }).collect();
    if text.chars().nth(MAX_TEXT_CHARS).is_some() {
        line.push('…');
    }
    line
}

/// Removes the characters that would control a terminal.
pub(super) fn printable(text: &str) -> String {
    text.replace(|c: char| c.is_control() && c != '\n', " ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::node::{Log, Node};
    use super::*;

    #[test]
    fn all_sources_are_merged_by_time_without_repeats() {
        let events = vec![
            json!({ "time": 3_000_000_000_u64, "event": "command" }),
            json!({ "time": "1970-01-01T00:00:03Z", "event": "command", "uid": 0 }),
        ];
        let warnings = vec!["1970-01-01T00:00:01.000000Z WARN raft: quorum\nlost".to_owned()];
        let text = "host baton[1]: 1970-01-01T00:00:04Z ERROR store: full\n1970-01-01T00:00:05Z  INFO fine\n\
                    {\"timestamp\":\"1970-01-01T00:00:02Z\",\"level\":\"WARN\",\"message\":\"slow\"}\n";
        let collection = Collection {
            nodes: vec![
                Node { name: "a".into(), events, ..Node::default() },
                Node { name: "b".into(), warnings, ..Node::default() },
            ],
            missed: vec![],
            logs: vec![Log { name: "c.log".into(), text: text.into() }],
        };
        let lines: Vec<_> = merge(&collection).iter().map(ToString::to_string).collect();
        let wanted = [
            "1970-01-01T00:00:01.000Z  b  WARN raft: quorum lost",
            "1970-01-01T00:00:02.000Z  c.log  WARN message=\"slow\"",
            "1970-01-01T00:00:03.000Z  a  command uid=0",
            "1970-01-01T00:00:04.000Z  c.log  ERROR store: full",
        ];
        assert_eq!(lines, wanted);
    }
}
