//! The list of problems that the page shows: `members' reasons + the notes of the status -> problems`.
//!
//! The table of reasons decides the wording and the weight of a member's problem, here and in `baton cluster status`.
//! The page only displays the list, so it needs no change for a new reason.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use baton_messages::reason::{Effect, Kind, Reason, Severity};
use serde::{Deserialize, Serialize};

use crate::admin::runbooks;
use crate::admin::show::{Note, cluster_notes, production_notes};
use crate::admin::status::{Line, Status};

/// One entry of `problems` in `/status`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    pub severity: Severity,
    /// The id of the member that has the problem. `None` for a problem of the cluster.
    pub member: Option<String>,
    /// The member's reason. `None` for a silent member, and for a problem of the cluster.
    pub reason: Option<Reason>,
    /// The sentence for an operator.
    pub text: String,
    /// The section of the manual that has the remedy, as in an alert's annotation.
    pub runbook: Option<String>,
    /// The first step of that section, as a sentence with its command.
    remedy: Option<String>,
}

/// The commands that start a devnet's processes, by their names. That of the DA server is `da`.
pub type StartCommands = BTreeMap<String, String>;

/// Returns the problems, the gravest first. A member is silent if its last report is older than `silent_after_ms`.
#[must_use]
pub fn all(status: &Status, silent_after_ms: u64) -> Vec<Problem> {
    // A lost quorum is the cause of the other problems, and their remedies assume a majority.
    let (lost_quorum, notes): (Vec<_>, Vec<_>) =
        cluster_notes(status).into_iter().partition(|note| matches!(note, Note::NoQuorum(_)));
    let silent_runbook = lost_quorum.first().and_then(runbooks::of_note).unwrap_or(runbooks::SILENT_MEMBER);
    let mut problems: Vec<_> = lost_quorum.iter().chain(&production_notes(status)).map(of_note).collect();
    problems.extend(status.da.trouble.iter().map(|trouble| Problem {
        severity: Severity::Failure,
        member: None,
        reason: None,
        text: format!("DA takes no blocks: {trouble}"),
        runbook: Some(runbooks::DA.to_owned()),
        remedy: runbooks::remedy(runbooks::DA).map(str::to_owned),
    }));
    // The vote record has notes of its own.
    for line in status.members.iter().filter(|line| line.role != "record") {
        if line.told_ms_ago.is_some_and(|ms| ms <= silent_after_ms) {
            problems.extend(of_member(line));
        } else {
            // The reasons in its last report are outdated.
            let text = format!("{} does not answer", line.name);
            problems.push(Problem {
                severity: Severity::Failure,
                member: Some(line.id.clone()),
                reason: None,
                text,
                runbook: Some(silent_runbook.to_owned()),
                remedy: runbooks::remedy(silent_runbook).map(str::to_owned),
            });
        }
    }
    problems.extend(notes.iter().map(of_note));
    problems.sort_by_key(|problem| Reverse(problem.severity));
    problems
}

/// Replaces the remedies that start a service. Each stopped process gets its own command.
pub(crate) fn adapt_to_devnet(problems: &mut [Problem], status: &Status, commands: &StartCommands) {
    for problem in problems {
        let name = match problem.runbook.as_deref() {
            Some(runbooks::DA) => Some("da"),
            Some(runbooks::SILENT_MEMBER | runbooks::LOST_MAJORITY) => {
                let line = status.members.iter().find(|line| Some(&line.id) == problem.member.as_ref());
                line.map(|line| line.name.as_str())
            }
            _ => continue,
        };
        let command = name.and_then(|name| commands.get_key_value(name));
        problem.remedy = command.map(|(name, command)| format!("If {name} has exited, run `{command}`."));
    }
}

/// Returns one problem for each reason that a healthy member lacks.
pub(super) fn of_member(line: &Line) -> Vec<Problem> {
    let name = &line.name;
    let problem = |reason: &Reason| {
        let kind = reason.kind;
        let text = if line.witness && kind.is_normal_for_witness() {
            return None;
        } else if kind == Kind::HeldBack {
            format!("{name} produces no blocks: {}", reason.text)
        } else if kind.is_warning() || (line.witness && !kind.has(Effect::Votes)) {
            format!("{name}: {reason}")
        } else if kind.is_obstacle() {
            format!("{name} cannot take over: {reason}")
        } else if kind.has(Effect::Serves) {
            format!("{name} is not ready: {reason}")
        } else {
            format!("{name} is not preferred as leader: {reason}")
        };
        Some(Problem {
            severity: kind.severity(),
            member: Some(line.id.clone()),
            reason: Some(reason.clone()),
            text,
            runbook: runbooks::of_reason(kind).map(str::to_owned),
            remedy: runbooks::of_reason(kind).and_then(runbooks::remedy).map(str::to_owned),
        })
    };
    line.reasons.iter().chain(&line.notes).filter_map(problem).collect()
}

fn of_note(note: &Note) -> Problem {
    let severity = match note {
        Note::Waits { .. } | Note::Idle { .. } | Note::Alone { .. } | Note::NoQuorum(_) => Severity::Failure,
        _ => Severity::Warning,
    };
    let runbook = runbooks::of_note(note);
    let remedy = runbook.and_then(runbooks::remedy).map(str::to_owned);
    Problem {
        severity,
        member: None,
        reason: None,
        text: note.to_string(),
        runbook: runbook.map(str::to_owned),
        remedy,
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::archive::ArchiveView;
    use baton_messages::status::NodeStatus;

    use super::*;
    use crate::admin::show::bare_page;
    use crate::admin::status::tests::node_status;
    use crate::admin::status::{SILENT_MS, status};

    /// Returns a node whose follower `n2` has these reasons. It omits the learner, which has never reported.
    fn node_with(reasons: &[&str]) -> NodeStatus {
        let mut node = node_status();
        let members = &mut node.cluster.as_mut().unwrap().members;
        members.remove(0);
        members[0].condition.as_mut().unwrap().reasons =
            reasons.iter().map(|reason| Reason::decode(reason)).collect();
        node
    }

    fn of_members(node: &NodeStatus) -> Vec<Problem> {
        all(&status("n1", node), SILENT_MS).into_iter().filter(|problem| problem.member.is_some()).collect()
    }

    fn texts(node: &NodeStatus) -> Vec<String> {
        of_members(node).into_iter().map(|problem| problem.text).collect()
    }

    #[test]
    fn every_reason_is_a_problem_and_a_line_of_the_status() {
        assert_eq!(texts(&node_with(&[])), [""; 0]);
        for kind in Kind::ALL {
            let reason = kind.because("the cause");
            let node = node_with(&[&reason.to_string()]);
            let problems = of_members(&node);
            let [problem] = &problems[..] else { panic!("{kind:?}: {problems:?}") };
            assert_eq!((problem.severity, problem.reason.as_ref()), (kind.severity(), Some(&reason)));
            assert!(problem.text.starts_with("n2") && problem.text.ends_with(": the cause"), "{problem:?}");
            assert!(bare_page(&status("n1", &node)).lines().any(|line| line == problem.text), "{kind:?}");
        }
    }

    #[test]
    fn the_gravest_problem_comes_first_and_hides_no_other() {
        let expected =
            ["n2: fork: c", "n2 cannot take over: disk: b", "n2 is not preferred as leader: slow: a"];
        assert_eq!(texts(&node_with(&["slow: a", "disk: b", "fork: c"])), expected);
    }

    #[test]
    fn a_lost_majority_comes_first_with_its_own_remedy() {
        let mut node = node_with(&[]);
        let view = node.cluster.as_mut().unwrap();
        view.leader = None;
        view.members[0].told_ms_ago = None;
        let problems = all(&status("n1", &node), SILENT_MS);
        assert!(problems[0].text.starts_with("no quorum"), "{problems:?}");
        let runbooks: Vec<_> = problems.iter().map(|problem| problem.runbook.as_deref()).collect();
        assert_eq!(runbooks, [Some("docs/operate/failures.md#a-majority-fails"); 2]);
    }

    #[test]
    fn an_outage_of_da_comes_before_its_consequences() {
        let mut node = node_with(&["da: no funds"]);
        node.cluster.as_mut().unwrap().da_trouble = Some("no funds".to_owned());
        let first = all(&status("n1", &node), SILENT_MS).remove(0);
        assert_eq!(
            (first.text.as_str(), first.runbook.as_deref()),
            ("DA takes no blocks: no funds", Some(runbooks::DA))
        );
    }

    #[test]
    fn a_witness_has_a_problem_only_beyond_its_role() {
        let mut node = node_with(&["witness: no engine", "execution: unknown", "disk: full"]);
        node.cluster.as_mut().unwrap().members[0].member.witness = true;
        assert_eq!(texts(&node), ["n2: disk: full"]);
    }

    #[test]
    fn silence_replaces_the_reasons_of_the_last_report() {
        let mut node = node_with(&["disk: full"]);
        for told_ms_ago in [Some(SILENT_MS + 1), None] {
            node.cluster.as_mut().unwrap().members[0].told_ms_ago = told_ms_ago;
            assert_eq!(texts(&node), ["n2 does not answer"]);
        }
    }

    #[test]
    fn an_outage_of_the_archive_is_listed_once() {
        let (mut node, mut archive) = (node_with(&[]), ArchiveView::default());
        archive.trouble = Some("the bucket is away".to_owned());
        node.archive = Some(archive);
        node.supervisor.as_mut().unwrap().eligibility.reasons =
            vec![Kind::Archive.because("the bucket is away")];
        let problems = all(&status("n1", &node), SILENT_MS);
        assert_eq!(
            problems.iter().filter(|problem| problem.text.contains("bucket")).count(),
            1,
            "{problems:?}"
        );
    }
}
