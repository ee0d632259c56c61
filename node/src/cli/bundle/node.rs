//! The collected data. Every text enters through a method that removes secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::ops::Range;
use std::time::Duration;

use baton_base::secrets::{MARK, Secrets, is_secret_name};
use baton_messages::cluster::MemberSettings;
use baton_web::admin::status::Status;
use baton_web::public_status::PublicStatus;
use serde_json::Value;

/// A clock that differs by more than this misleads the reader of the timeline.
const MAX_CLOCK_OFFSET_MS: u64 = 1000;

/// The result of a collection.
#[derive(Debug, Default)]
pub(super) struct Collection {
    pub(super) nodes: Vec<Node>,
    /// The members and URLs that gave nothing, each with the reason.
    pub(super) missed: Vec<String>,
    pub(super) logs: Vec<Log>,
}

/// The end of a log that the operator has added.
#[derive(Debug)]
pub(super) struct Log {
    pub(super) name: String,
    pub(super) text: String,
}

/// The data of one node.
#[derive(Debug, Default)]
pub(super) struct Node {
    pub(super) name: String,
    /// The URL or home from which it was collected.
    pub(super) source: String,
    pub(super) version: Option<String>,
    pub(super) status: Option<PublicStatus>,
    /// The time that `/status` took to arrive.
    pub(super) reply_time: Option<Duration>,
    /// The node's view of the cluster.
    pub(super) view: Option<Status>,
    /// The settings that the members compare.
    pub(super) shared_settings: BTreeMap<String, MemberSettings>,
    pub(super) events: Vec<Value>,
    /// Log lines, the oldest first.
    pub(super) warnings: Vec<String>,
    /// Problems that the collection itself has found.
    pub(super) findings: Vec<String>,
    /// The parts that are missing, each with the reason.
    pub(super) gaps: Vec<String>,
    pub(super) files: BTreeMap<&'static str, String>,
}

impl Node {
    pub(super) fn is_running(&self) -> bool {
        self.view.is_some()
            || ["status.json", "warnings.log"].iter().any(|file| self.files.contains_key(file))
    }

    /// Adds a status whose request took the period `asked`, in nanoseconds of this machine's clock.
    pub(super) fn add_status(&mut self, status: PublicStatus, asked: Range<u64>) {
        let theirs = status.now.0;
        let offset_ms = theirs.saturating_sub(asked.end).max(asked.start.saturating_sub(theirs)) / 1_000_000;
        if offset_ms > MAX_CLOCK_OFFSET_MS {
            let side = if theirs > asked.end { "ahead of" } else { "behind" };
            self.findings.push(format!("its clock is {offset_ms} ms {side} that of the collecting machine"));
        }
        self.version.get_or_insert_with(|| status.version.clone());
        self.view = self.view.take().or_else(|| status.cluster.clone());
        self.events = status.events.clone().unwrap_or_default();
        self.events.sort_by_key(|event| event["time"].as_u64());
        self.status = Some(status);
    }

    pub(super) fn add_text(&mut self, file: &'static str, text: &str, secrets: &Secrets) {
        self.files.insert(file, secrets.remove_from(text));
    }

    /// Adds a file, and returns its content without secrets.
    pub(super) fn add_json(&mut self, file: &'static str, mut value: Value, secrets: &Secrets) -> Value {
        remove_secrets(&mut value, secrets);
        self.files.insert(file, format!("{value:#}\n"));
        value
    }

    pub(super) fn add_gap(&mut self, part: &str, reason: impl Display, secrets: &Secrets) {
        self.gaps.push(secrets.remove_from(&format!("{part}: {reason}")));
    }

    /// Returns the members that this node knows. Without a view, they are those of its last recorded membership.
    pub(super) fn members(&self) -> BTreeSet<String> {
        if let Some(view) = &self.view {
            let nodes = view.members.iter().filter(|line| line.role != "record");
            return nodes.map(|line| line.name.clone()).collect();
        }
        let Some(event) = self.events.iter().rfind(|event| event["event"] == "members") else {
            return BTreeSet::new();
        };
        let names = ["voters", "learners"].into_iter().filter_map(|field| event[field].as_array()).flatten();
        names.filter_map(Value::as_str).map(str::to_owned).collect()
    }
}

/// Removes secrets from each text, so that the document stays valid JSON.
pub(super) fn remove_secrets(value: &mut Value, secrets: &Secrets) {
    match value {
        Value::String(text) => *text = secrets.remove_from(text),
        Value::Array(items) => items.iter_mut().for_each(|item| remove_secrets(item, secrets)),
        Value::Object(fields) => {
            for (name, field) in fields {
                if field.is_string() && is_secret_name(name) {
                    *field = MARK.into();
                } else {
                    remove_secrets(field, secrets);
                }
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
