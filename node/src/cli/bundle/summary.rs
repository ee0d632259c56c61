//! The bundle's first file: the state of the chain, the problems, the missed nodes, and then the evidence.

use std::collections::BTreeSet;
use std::fmt::Write;

use baton_messages::types::Role;
use baton_web::admin::problems::{self, Problem};
use baton_web::admin::{runbooks, show};
use baton_web::versions;
use serde::Deserialize;
use serde_json::Value;

use super::node::{Collection, Node};
use super::timeline::{Entry, one_line};
use crate::admin::status::{Status, differences};

const MAX_SECTION_LINES: usize = 60;
const LATEST_EVENTS: usize = 12;
/// The number of warnings of each node, and of last lines of each log.
const LATEST_LINES: usize = 4;
/// The age of a report at which a member counts as silent, for a node that does not list its problems itself.
const SILENT_AFTER_MS: u64 = 5000;

pub(super) fn text(time: &str, collection: &Collection, entries: &[Entry]) -> String {
    let Collection { nodes, missed, logs } = collection;
    let mut text = format!("Bundle of {time}, collected by baton {}\n\n", crate::cli::version());
    let _ = writeln!(text, "{}", one_line(&verdict(nodes)));
    section(&mut text, "Problems", problems_of(nodes));
    section(&mut text, "Missed (run `baton bundle --home DIR` on their machines)", missed.clone());
    section(&mut text, "Nodes", nodes.iter().map(describe).collect());
    section(&mut text, "Latest warnings of each node", latest_warnings(entries));
    let events: Vec<_> = entries.iter().filter(|entry| !entry.is_warning).map(ToString::to_string).collect();
    section(&mut text, "Latest events (all in timeline.txt)", last(&events, LATEST_EVENTS).to_vec());
    for log in logs {
        // The last line of a failed start or exit has its cause, but no time.
        let lines: Vec<_> = log.text.lines().map(str::to_owned).collect();
        section(&mut text, &format!("End of {}", one_line(&log.name)), last(&lines, LATEST_LINES).to_vec());
    }
    for node in nodes.iter().filter(|node| !node.is_running()) {
        let lines = node.files.get("home.txt").into_iter().flat_map(|home| home.lines()).map(str::to_owned);
        section(&mut text, &format!("Home of {}", one_line(&node.name)), lines.collect());
    }
    if let Some((node, view)) = best_view(nodes) {
        let view = Status { differences: differences(&node.shared_settings), ..view.clone() };
        let page = show::page_with(&view, &versions::of(&node.shared_settings), None);
        let title = format!("The cluster, as {} sees it", one_line(&node.name));
        section(&mut text, &title, page.lines().map(str::to_owned).collect());
    }
    let gaps = nodes.iter().flat_map(|node| node.gaps.iter().map(move |gap| format!("{}: {gap}", node.name)));
    section(&mut text, "Not collected", gaps.collect());
    text
}

fn section(text: &mut String, title: &str, lines: Vec<String>) {
    if lines.is_empty() {
        return;
    }
    let _ = writeln!(text, "\n{title}");
    for line in lines.iter().take(MAX_SECTION_LINES) {
        let _ = writeln!(text, "  {}", one_line(line));
    }
    if lines.len() > MAX_SECTION_LINES {
        let _ = writeln!(text, "  and {} more", lines.len() - MAX_SECTION_LINES);
    }
}

fn last<T>(items: &[T], count: usize) -> &[T] {
    &items[items.len().saturating_sub(count)..]
}

fn leads(view: &Status) -> bool {
    view.role == Some(Role::Leader) && view.spare_voters.is_some()
}

/// Returns the view of the leader, or else of a member that knows one. A member that is cut off has the worst.
fn best_view(nodes: &[Node]) -> Option<(&Node, &Status)> {
    let views = nodes.iter().filter_map(|node| Some((node, node.view.as_ref()?)));
    views.max_by_key(|(_, view)| (leads(view), view.leader.is_some(), view.term))
}

/// States in one sentence whether the chain makes blocks.
fn verdict(nodes: &[Node]) -> String {
    let Some((node, view)) = best_view(nodes) else {
        return "No member answered, so the state of the chain is unknown.".to_owned();
    };
    let Some(leader) = &view.leader else {
        return "NO LEADER: no member that answered knows a leader.".to_owned();
    };
    let is_producing = view.members.iter().any(|line| line.producing && line.name == leader.name);
    let name = &leader.name;
    match (view.paused.as_ref(), view.pause.as_ref()) {
        _ if view.spare_voters.is_none() => format!("NO QUORUM: {} reaches too few voters.", node.name),
        (Some(reason), _) => format!("PAUSED by an operator ({reason}): `baton resume` continues."),
        (None, Some(reason)) => format!("NO BLOCKS: {name} leads, but waits: {reason}"),
        (None, None) if is_producing => format!("{name} leads in term {} and produces blocks.", leader.term),
        (None, None) => format!("NO BLOCKS: {name} leads, but does not produce."),
    }
}

/// Returns each problem once, with the nodes that report it. Their disagreement reveals a partition.
fn problems_of(nodes: &[Node]) -> Vec<String> {
    let mut reported: Vec<(Listed, Vec<&str>)> = vec![];
    let mut own = vec![];
    for node in nodes {
        let reasons = node.status["reasons"].as_array().into_iter().flatten().filter_map(Value::as_str);
        own.extend(reasons.map(|reason| format!("{} is not ready: {reason}", node.name)));
        own.extend(node.findings.iter().map(|finding| format!("{}: {finding}", node.name)));
        for problem in listed_by(node) {
            match reported.iter().position(|(known, _)| known.text == problem.text) {
                Some(index) => reported[index].1.push(node.name.as_str()),
                None => reported.push((problem, vec![node.name.as_str()])),
            }
        }
    }
    let mut lines = vec![];
    for (Listed { text, runbook }, names) in reported {
        lines.push(text);
        let remedy = runbook.map(|runbook| format!("; see {runbook}")).unwrap_or_default();
        lines.push(format!("    reported by {}{remedy}", names.join(" ")));
    }
    lines.extend(own);
    lines
}

/// An entry of `problems` in `/status`.
#[derive(Deserialize)]
struct Listed {
    text: String,
    runbook: Option<String>,
}

/// Returns a node's own list. For a full node, or a member of an earlier release, it derives one.
fn listed_by(node: &Node) -> Vec<Listed> {
    if let Ok(listed) = Vec::deserialize(&node.status["problems"]) {
        return listed;
    }
    if let Some(view) = &node.view {
        let listed =
            |problem: Problem| Listed { text: problem.text, runbook: problem.runbook.map(str::to_owned) };
        return problems::all(view, SILENT_AFTER_MS).into_iter().map(listed).collect();
    }
    let Some(trouble) = node.status["follow"]["da_trouble"].as_str() else { return vec![] };
    vec![Listed { text: format!("DA cannot be read: {trouble}"), runbook: Some(runbooks::DA.to_owned()) }]
}

fn describe(node: &Node) -> String {
    let mut facts = vec![format!("version {}", node.version.as_deref().unwrap_or("unknown"))];
    if !node.is_running() {
        facts.push("not running".to_owned());
    }
    if let Some(view) = &node.view {
        facts.push(format!(
            "knows leader {}",
            view.leader.as_ref().map_or("none", |leader| leader.name.as_str())
        ));
        facts.extend(view.term.map(|term| format!("term {term}")));
    }
    let tip = &node.status["tip"];
    if let (Some(height @ 1..), Some(time), Some(now)) =
        (tip["height"].as_u64(), tip["time"].as_u64(), node.status["now"].as_u64())
    {
        facts.push(format!("block {height} is {} s old", now.saturating_sub(time) / 1_000_000_000));
    }
    facts.extend(node.status["da"]["backlog"].as_u64().map(|blocks| format!("{blocks} blocks wait for DA")));
    facts.extend(node.status["disk"]["free_bytes"].as_u64().map(|bytes| format!("{} MiB free", bytes >> 20)));
    format!("{}: {} (from {})", node.name, facts.join(", "), node.source)
}

/// Returns each node's latest warnings. Of those that differ only in numbers, it keeps the last.
fn latest_warnings(entries: &[Entry]) -> Vec<String> {
    let mut shown: BTreeSet<(&str, String)> = BTreeSet::new();
    let mut lines = vec![];
    for entry in entries.iter().rev().filter(|entry| entry.is_warning) {
        let has_room = shown.iter().filter(|(node, _)| *node == entry.node).count() < LATEST_LINES;
        if has_room && shown.insert((entry.node.as_str(), entry.text.replace(char::is_numeric, ""))) {
            lines.push(entry.to_string());
        }
    }
    lines.reverse();
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::status::{Leader, Line};

    #[test]
    fn the_verdict_follows_the_best_view() {
        let leader = Leader {
            id: String::new(),
            name: "a".into(),
            address: String::new(),
            rpc: String::new(),
            intake: String::new(),
            term: 2,
        };
        let members = vec![Line { name: "a".into(), producing: true, ..Line::default() }];
        let good = Status { leader: Some(leader), spare_voters: Some(1), members, ..Status::default() };
        for (view, wanted) in [
            (good.clone(), "a leads in term 2"),
            (Status { spare_voters: None, ..good.clone() }, "NO QUORUM"),
            (Status { paused: Some("upgrade".into()), ..good.clone() }, "PAUSED by an operator (upgrade)"),
            (Status { pause: Some("DA".into()), ..good.clone() }, "NO BLOCKS: a leads, but waits: DA"),
            (Status { members: vec![], ..good }, "NO BLOCKS: a leads, but does not"),
            (Status::default(), "NO LEADER"),
        ] {
            let cut_off = Status { term: Some(9), ..Status::default() };
            let nodes = [view, cut_off].map(|view| Node { view: Some(view), ..Node::default() });
            assert!(verdict(&nodes).starts_with(wanted), "{}", verdict(&nodes));
        }
    }
}
