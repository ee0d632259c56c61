//! The summary's list of problems: those that only a comparison of the nodes reveals, then those that they report.

use std::collections::BTreeSet;
use std::time::Duration;

use baton_messages::reason;
use baton_web::admin::problems::{self, Problem};
use baton_web::admin::runbooks;
use baton_web::admin::status::Line;

use super::node::Node;

/// The age of a report at which a member counts as silent.
const SILENT_AFTER_MS: u64 = 5000;
/// A reply is slow if it takes this long, and [`SLOW_FACTOR`] times as long as the fastest node's.
const SLOW_REPLY: Duration = Duration::from_secs(1);
const SLOW_FACTOR: u32 = 4;

const FORWARDING: &str = "docs/ethereum/chain.md#a-public-url-on-a-full-node";

/// A problem that a node reports.
struct Listed {
    text: String,
    runbook: Option<String>,
}

/// Returns the lines of the list. Each problem appears once, with the nodes that report it.
pub(super) fn lines(nodes: &[Node]) -> Vec<String> {
    let mut reported: Vec<(Listed, Vec<&str>)> = vec![];
    for node in nodes {
        for problem in listed_by(node) {
            match reported.iter().position(|(known, _)| known.text == problem.text) {
                Some(index) => reported[index].1.push(node.name.as_str()),
                None => reported.push((problem, vec![node.name.as_str()])),
            }
        }
    }
    let mut lines: Vec<String> = nodes.iter().flat_map(|node| link_problem(node, nodes)).flatten().collect();
    for (Listed { text, runbook }, names) in &reported {
        let remedy = runbook.as_ref().map(|runbook| format!("; see {runbook}")).unwrap_or_default();
        lines.extend([text.clone(), format!("    reported by {}{remedy}", names.join(" "))]);
    }
    lines.extend(last_reasons(nodes));
    for node in nodes {
        let reasons = node.status.iter().flat_map(|status| &status.reasons);
        lines.extend(reasons.map(|reason| format!("{} is not ready: {reason}", node.name)));
        lines.extend(node.findings.iter().map(|finding| format!("{}: {finding}", node.name)));
    }
    lines
}

/// Returns a node's own list. For a node whose `/status` has none, it derives one.
fn listed_by(node: &Node) -> Vec<Listed> {
    let own = node.status.as_ref().and_then(|status| status.problems.clone());
    if let Some(problems) = own.or_else(|| Some(problems::all(node.view.as_ref()?, SILENT_AFTER_MS))) {
        return problems.into_iter().map(|Problem { text, runbook, .. }| Listed { text, runbook }).collect();
    }
    let Some(follow) = node.status.as_ref().and_then(|status| status.follow.as_ref()) else { return vec![] };
    let listed = |trouble: Option<&String>, prefix: &str, runbook: &str| {
        Some(Listed { text: format!("{prefix} {}", trouble?), runbook: Some(runbook.to_owned()) })
    };
    let da = listed(follow.da_trouble.as_ref(), "DA cannot be read:", runbooks::DA);
    da.into_iter().chain(listed(follow.forward_trouble.as_ref(), "cannot forward to", FORWARDING)).collect()
}

/// Returns the last reasons of the members that have fallen silent. They often explain the silence.
fn last_reasons(nodes: &[Node]) -> BTreeSet<String> {
    let members = nodes.iter().flat_map(|node| &node.view).flat_map(|view| &view.members);
    let is_gone = |line: &&Line| !nodes.iter().any(|node| node.name == line.name && node.is_running());
    let silent =
        members.filter(|line| line.told_ms_ago.is_some_and(|ms| ms > SILENT_AFTER_MS)).filter(is_gone);
    silent
        .filter(|line| !line.witness && !line.reasons.is_empty())
        .map(|line| format!("{} last reported: {}", line.name, reason::describe(&line.reasons)))
        .collect()
}

/// Describes a running node that replies late, or whose reports do not reach the other members.
///
/// The members' own status cannot distinguish such a node from a stopped one.
fn link_problem(node: &Node, nodes: &[Node]) -> Option<[String; 2]> {
    let (name, reply_time) = (&node.name, node.reply_time?);
    let fastest = nodes.iter().filter_map(|node| node.reply_time).min()?;
    if reply_time >= SLOW_REPLY.max(fastest * SLOW_FACTOR) {
        let [own, fastest] = [reply_time, fastest].map(|time| time.as_millis());
        return Some([
            format!("{name} runs, but its link is slow or its machine is overloaded"),
            format!(
                "    its status took {own} ms, and another node's {fastest} ms; see {}",
                runbooks::SLOW_LINK
            ),
        ]);
    }
    let misses_it = |other: &&Node| {
        let mut members = other.view.iter().flat_map(|view| &view.members);
        members.any(|line| line.name == *name && line.told_ms_ago.is_none_or(|ms| ms > SILENT_AFTER_MS))
    };
    let others: Vec<_> = nodes.iter().filter(misses_it).map(|other| other.name.as_str()).collect();
    if others.is_empty() {
        return None;
    }
    Some([
        format!("{name} runs, but its reports do not reach {}", others.join(" ")),
        format!("    check the network and the certificates; see {}", runbooks::NO_CONNECTION),
    ])
}

#[cfg(test)]
mod tests {
    use baton_web::admin::status::Status;
    use baton_web::public_status::PublicStatus;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_running_member_is_told_from_a_dead_one() {
        let node = |name: &str, reply_ms: u64, b_told_ms_ago: u64| {
            let line = Line { name: "b".into(), told_ms_ago: Some(b_told_ms_ago), ..Line::default() };
            Node {
                name: name.to_owned(),
                status: Some(PublicStatus { problems: Some(vec![]), ..PublicStatus::default() }),
                reply_time: Some(Duration::from_millis(reply_ms)),
                view: Some(Status { members: vec![line], ..Status::default() }),
                ..Node::default()
            }
        };
        for (a_ms, b_ms, b_told_ms_ago, wanted) in [
            (10, 900, 10, None),
            // The collecting machine's own link is slow.
            (2000, 3000, 10, None),
            (10, 8000, 60_000, Some("b runs, but its link is slow or its machine is overloaded")),
            (10, 10, 60_000, Some("b runs, but its reports do not reach a")),
        ] {
            let found = lines(&[node("a", a_ms, b_told_ms_ago), node("b", b_ms, 0)]);
            assert_eq!(found.first().map(String::as_str), wanted);
        }
        assert_eq!(lines(&[node("a", 10, 60_000)]), [""; 0], "b was not collected");
        let mut survivor = node("a", 10, 60_000);
        survivor.view.as_mut().unwrap().members[0].reasons = vec![reason::Kind::Disk.because("full")];
        assert_eq!(lines(&[survivor]), ["b last reported: disk: full"]);
    }

    #[test]
    fn a_problem_appears_once_with_its_runbook() {
        let problem = json!({ "severity": "failure", "text": "DA is away", "runbook": "page" });
        let status = PublicStatus::read(&json!({ "ready": true, "problems": [problem] })).ok();
        let nodes =
            ["a", "b"].map(|name| Node { name: name.into(), status: status.clone(), ..Node::default() });
        assert_eq!(lines(&nodes), ["DA is away", "    reported by a b; see page"]);
    }
}
