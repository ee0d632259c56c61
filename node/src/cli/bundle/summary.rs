//! The bundle's first file: the state of the chain, the problems, the missed nodes, and then the evidence.

use std::collections::BTreeSet;
use std::fmt::Write;

use baton_messages::types::Role;
use baton_web::admin::show;
use baton_web::admin::status::{Status, differences};
use baton_web::public_status::PublicStatus;
use baton_web::{units, versions};

use super::node::{Collection, Node};
use super::problems;
use super::timeline::{self, Entry, one_line};

const MAX_SECTION_LINES: usize = 60;
const LATEST_EVENTS: usize = 12;
/// The number of warnings of each node, and of last lines of each log.
const LATEST_LINES: usize = 4;

/// Formats the summary. `now` is the end of the collection, in nanoseconds since the Unix epoch.
pub(super) fn text(now: u64, collection: &Collection, entries: &[Entry]) -> String {
    let Collection { nodes, missed, logs } = collection;
    let time = timeline::format(now);
    let mut text = format!("Bundle of {time}, collected by baton {}\n\n", crate::cli::version());
    let _ = writeln!(text, "{}", one_line(&verdict(nodes)));
    let problems = problems::lines(nodes);
    if problems.is_empty() && !nodes.is_empty() {
        text.push_str("The nodes that answered report no problem.\n");
    }
    section(&mut text, "Problems now", problems);
    section(&mut text, "Missed (run `baton bundle --home DIR` on their machines)", missed.clone());
    section(&mut text, "Nodes", nodes.iter().map(describe).collect());
    section(
        &mut text,
        "Past warnings of each node (their causes may have ended)",
        latest_warnings(entries, now),
    );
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
        let retention = node.status.as_ref().and_then(|status| status.retention.as_ref());
        let page = show::page(&view, &versions::of(&node.shared_settings), retention);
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
        (None, None) if is_producing && view.da.trouble.is_some() => {
            format!("NO FINALITY: {name} produces blocks, but DA takes none.")
        }
        (None, None) if is_producing => format!("{name} leads in term {} and produces blocks.", leader.term),
        (None, None) => format!("NO BLOCKS: {name} leads, but does not produce."),
    }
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
    if let Some(PublicStatus { tip, now, da, disk, .. }) = &node.status {
        if tip.height.0 > 0 {
            facts.push(format!(
                "block {} is {} s old",
                tip.height,
                now.0.saturating_sub(tip.time.0) / 1_000_000_000
            ));
        }
        facts.push(format!("{} blocks wait for DA", da.backlog));
        facts.push(format!("{} MiB free", disk.free_bytes >> 20));
    }
    format!("{}: {} (from {})", node.name, facts.join(", "), node.source)
}

/// Returns each node's latest warnings. Of those that differ only in numbers, it keeps the last.
fn latest_warnings(entries: &[Entry], now: u64) -> Vec<String> {
    let mut shown: BTreeSet<(&str, String)> = BTreeSet::new();
    let mut lines = vec![];
    for entry in entries.iter().rev().filter(|entry| entry.is_warning) {
        let has_room = shown.iter().filter(|(node, _)| *node == entry.node).count() < LATEST_LINES;
        if has_room && shown.insert((entry.node.as_str(), entry.text.replace(char::is_numeric, ""))) {
            let age = units::time_left(now.saturating_sub(entry.time) / 1_000_000_000);
            lines.push(format!("{age} ago  {}  {}", entry.node, entry.text));
        }
    }
    lines.reverse();
    lines
}

#[cfg(test)]
mod tests {
    use baton_web::admin::status::{Leader, Line};

    use super::*;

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
        let mut without_da = good.clone();
        without_da.da.trouble = Some("no funds".into());
        for (view, wanted) in [
            (without_da, "NO FINALITY"),
            (good.clone(), "a leads in term 2"),
            (Status { spare_voters: None, ..good.clone() }, "NO QUORUM"),
            (
                Status { paused: Some("upgrade".to_owned().into()), ..good.clone() },
                "PAUSED by an operator (upgrade)",
            ),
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
