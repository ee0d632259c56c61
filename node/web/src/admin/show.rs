//! Formats the cluster status for a terminal.

use std::fmt::Write;

use baton_messages::holds::RetentionView;
use baton_messages::pause::PauseKind;
use baton_messages::reason::{Kind, Reason};
use baton_messages::types::Role;

use crate::admin::status::{Da, Difference, Line, SILENT_MS, Status};
use crate::admin::{finalize, history, problems};
use crate::pool::PoolStatus;
use crate::versions::{self, Versions};

/// The column headings of the member table.
pub const HEADINGS: [&str; 9] =
    ["NAME", "ROLE", "ADDRESS", "ELIGIBLE", "HEIGHT", "EXECUTED", "LAG", "MATCHED", "HEARD"];

/// Number of leading text columns, which are left-aligned. The numeric columns after them are right-aligned.
const TEXT_COLUMNS: usize = 4;

/// Formats the output without versions and holds.
#[must_use]
#[cfg(test)]
pub(crate) fn bare_page(status: &Status) -> String {
    page(status, &Versions::new(), None)
}

/// Formats a cluster summary, the members' versions, the asked member's holds, the member table and any warnings.
#[must_use]
pub fn page(status: &Status, versions: &Versions, retention: Option<&RetentionView>) -> String {
    let mut page = head(status, retention);
    if !versions.is_empty() {
        let _ = writeln!(page, "version  {}", describe_versions(status, versions));
    }
    if let Some(upgrade) = &status.upgrade {
        let _ = writeln!(page, "upgrade  {}", finalize::describe(upgrade));
    }
    if !status.members.is_empty() {
        page.push('\n');
        page.push_str(&table(&status.members));
    }
    let notes = notes(status);
    if !notes.is_empty() {
        page.push('\n');
        notes.iter().for_each(|note| page.push_str(&format!("{note}\n")));
    }
    page
}

fn head(status: &Status, retention: Option<&RetentionView>) -> String {
    let cluster = status.cluster.as_deref().unwrap_or("none yet");
    let joint = if status.joint { ", being changed" } else { "" };
    let mut head = format!("cluster  {cluster}   config version {}{joint}\n", status.version);
    let term = status.term.map_or_else(|| "-".to_owned(), |term| term.to_string());
    let leader = match &status.leader {
        Some(leader) => {
            let rpc = Some(&leader.rpc).filter(|rpc| !rpc.is_empty());
            let rpc = rpc.map(|rpc| format!(", rpc {rpc}")).unwrap_or_default();
            format!("{} at {}{rpc}", leader.name, or_dash(&leader.address))
        }
        None => "none is known".to_owned(),
    };
    let _ = writeln!(head, "leader   {leader}   term {term}");
    head.extend(status.signing.as_ref().map(ToString::to_string));
    let _ = writeln!(head, "da       {}", da(&status.da));
    head.extend(status.spending.as_ref().map(ToString::to_string));
    if let Some(PoolStatus { ready_txs, waiting_txs, oldest_ready_seconds, stuck_senders, .. }) = &status.pool
    {
        let ready = format!("{ready_txs} ready (oldest {oldest_ready_seconds} s)");
        let _ = writeln!(head, "pool     {ready}, {waiting_txs} waiting, {stuck_senders} stuck senders");
    }
    if let Some(view) = &status.archive {
        let [block, snapshot] =
            [view.height, view.snapshot].map(|it| it.map_or("-".to_owned(), |it| it.to_string()));
        let checked = view.check_age_seconds.map_or("not checked yet".to_owned(), |age| {
            format!("checked {} h {} min ago", age / 3600, age / 60 % 60)
        });
        let _ = writeln!(
            head,
            "archive  block {block}, {} s behind, snapshot {snapshot}, {checked}",
            view.lag_seconds
        );
    }
    head.extend(retention.map(crate::admin::retention::lines));
    if let Some(view) = &status.history {
        let _ = writeln!(head, "history  {}", history::describe(view));
    }
    if let Some(acknowledge) = status.acknowledge {
        let _ = writeln!(head, "acks     {acknowledge}");
    }
    if let Some(reads) = status.reads {
        let _ = writeln!(head, "reads    {reads}");
    }
    let _ = writeln!(head, "asked    {}", status.node);
    head
}

fn describe_versions(status: &Status, versions: &Versions) -> String {
    if status.members.is_empty() {
        return versions::describe(versions.keys().map(String::as_str), versions);
    }
    let processes = status.members.iter().filter(|line| line.role != "record");
    versions::describe(processes.map(|line| line.name.as_str()), versions)
}

fn da(da: &Da) -> String {
    let waiting = match da.waiting {
        0 => "everything is included".to_owned(),
        waiting => format!("included up to {}, {waiting} blocks wait", da.included),
    };
    let trouble = da.trouble.as_ref().map(|trouble| format!(": {trouble}")).unwrap_or_default();
    format!("{waiting}{trouble}")
}

fn table(members: &[Line]) -> String {
    let rows: Vec<_> = members.iter().map(cells).collect();
    let widths: [usize; 9] = std::array::from_fn(|column| {
        let cells = rows.iter().map(|row| row[column].chars().count());
        cells.chain([HEADINGS[column].len()]).max().unwrap_or(0)
    });
    let line = |cells: &[String; 9]| {
        let padded = cells.iter().enumerate().map(|(column, cell)| {
            let width = widths[column];
            if column < TEXT_COLUMNS { format!("{cell:<width$}") } else { format!("{cell:>width$}") }
        });
        padded.collect::<Vec<_>>().join("  ").trim_end().to_owned() + "\n"
    };
    std::iter::once(line(&HEADINGS.map(str::to_owned))).chain(rows.iter().map(line)).collect()
}

fn cells(line: &Line) -> [String; 9] {
    let number = |value: Option<u64>| value.map_or_else(|| "-".to_owned(), |value| value.to_string());
    let eligible = match line.eligible {
        _ if line.told_ms_ago.is_some_and(|ms| ms > SILENT_MS) => "silent",
        _ if line.witness => "-",
        Some(true) if line.producing => "producing",
        Some(true) => "yes",
        Some(false) => "no",
        None => "unknown",
    };
    [
        line.name.clone(),
        line.role.clone(),
        or_dash(&line.address).to_owned(),
        eligible.to_owned(),
        number(line.height),
        if line.witness { "-".to_owned() } else { number(line.executed) },
        number(line.lag),
        number(line.matched),
        line.told_ms_ago.map_or_else(|| "never".to_owned(), |ms| format!("{ms} ms")),
    ]
}

/// A warning printed below the member table.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Note {
    #[error("{node} is waiting: {what}")]
    Waits { node: String, what: String },
    #[error("production is paused: {0} (`baton resume` ends the pause)")]
    Paused(String),
    /// A resume that waits for DA, or that DA has contradicted. Repeating it changes nothing.
    #[error("{0}")]
    ResumeHeld(String),
    #[error("{0}")]
    Amendment(String),
    #[error("in maintenance: no lost voter is replaced until `baton cluster roster maintenance off`")]
    Maintenance,
    #[error("{0} cannot read the log, because the upgrade is finalized: upgrade it")]
    Outdated(String),
    #[error("{node} produces no blocks: {reason}")]
    Idle { node: String, reason: String },
    /// The sentence for one of a member's reasons.
    #[error("{0}")]
    Reason(String),
    #[error("{node} cannot produce: {reason}")]
    Alone { node: String, reason: String },
    #[error("no quorum: no majority of the {0} voters is connected to this node")]
    NoQuorum(usize),
    #[error("two voters: the loss of either one stops the chain")]
    TwoVoters,
    #[error("no spare voters: the loss of one more of the {0} voters stops the chain")]
    BareQuorum(usize),
    #[error("no third vote: {0}")]
    RecordTrouble(String),
    #[error("commits are on one disk: the vote record stands in for the other machine")]
    OneDisk,
    #[error("{node} cannot sign for {address}, which is not needed now: {trouble}")]
    SpareKey { node: String, address: String, trouble: String },
    #[error("{node}: {warning}")]
    Warning { node: String, warning: String },
    #[error("{0}")]
    History(String),
    #[error("settings differ: {0}")]
    Difference(String),
    #[error(
        "members differ in settings that must be the same: compare `baton config show` and the genesis files"
    )]
    Settings,
}

fn notes(status: &Status) -> Vec<Note> {
    let reasons =
        status.members.iter().flat_map(problems::of_member).map(|problem| Note::Reason(problem.text));
    let amendments = status.amendments.iter().map(|waiting| Note::Amendment(waiting.to_string()));
    production_notes(status)
        .into_iter()
        .chain(amendments)
        .chain(reasons)
        .chain(cluster_notes(status))
        .collect()
}

/// Returns the notes that explain why this node produces no blocks.
pub(super) fn production_notes(status: &Status) -> Vec<Note> {
    let (mut notes, node) = (vec![], || status.node.clone());
    notes.extend(status.waits_for.iter().map(|what| Note::Waits { node: node(), what: what.clone() }));
    if let Some(pause) = &status.paused {
        notes.push(match pause.kind() {
            PauseKind::Ordinary => Note::Paused(pause.to_string()),
            PauseKind::AwaitsDa | PauseKind::Refuted => Note::ResumeHeld(pause.to_string()),
        });
    } else if let Some(pause) = status.pause.as_ref().filter(|_| status.role == Some(Role::Leader)) {
        notes.push(Note::Idle { node: node(), reason: pause.clone() });
    }
    notes
}

/// Returns the notes that are no member's reason.
pub(super) fn cluster_notes(status: &Status) -> Vec<Note> {
    let (mut notes, node) = (vec![], || status.node.clone());
    if status.members.is_empty() {
        let alone = |reason: &Reason| Note::Alone { node: node(), reason: reason.to_string() };
        notes.extend(status.reasons.iter().map(alone));
    }
    let voters = status.members.iter().filter(|line| line.voter).count();
    match status.spare_voters {
        // A member that was removed from the cluster receives no heartbeats, so it sees no quorum. Omit the
        // quorum warning, because `status.reasons` already reports the removal.
        None if status.reasons.iter().any(|reason| reason.kind == Kind::Vote) => {}
        None if voters > 0 => notes.push(Note::NoQuorum(voters)),
        Some(0) if voters == 2 => notes.push(Note::TwoVoters),
        Some(0) if voters > 2 => notes.push(Note::BareQuorum(voters)),
        Some(_) | None => {}
    }
    notes.extend(status.maintenance.then_some(Note::Maintenance));
    let is_outdated = |line: &&Line| line.command_version.is_some_and(|known| known < status.command_version);
    notes.extend(status.members.iter().filter(is_outdated).map(|line| Note::Outdated(line.name.clone())));
    // A needed key is already among the member's reasons.
    notes.extend(status.failing_keys.iter().filter(|key| !key.needed).filter_map(|key| {
        Some(Note::SpareKey {
            node: node(),
            address: key.address.clone().into(),
            trouble: key.trouble.clone()?,
        })
    }));
    notes.extend(status.record_trouble.clone().map(Note::RecordTrouble));
    notes.extend(status.record_asked.then_some(Note::OneDisk));
    notes.extend(history::notes(&status.histories).into_iter().map(Note::History));
    let warnings = status.pool.iter().flat_map(|pool| &pool.warnings);
    let warnings = warnings.chain(status.spending.iter().flat_map(|spending| &spending.warning));
    notes.extend(warnings.map(|warning| Note::Warning { node: node(), warning: warning.clone() }));
    if !status.differences.is_empty() {
        notes.extend(status.differences.iter().map(difference));
        return notes;
    }
    // Skip witnesses. They have no engine and no DA connection, so their settings always differ.
    let mut hashes =
        status.members.iter().filter(|line| !line.witness).filter_map(|line| line.config.as_ref());
    let first = hashes.next();
    if hashes.any(|config| Some(config) != first) {
        notes.push(Note::Settings);
    }
    notes
}

fn difference(difference: &Difference) -> Note {
    let values =
        difference.values.iter().map(|(value, members)| format!("{value:?} on {}", members.join(" ")));
    Note::Difference(format!("{} is {}", difference.key, values.collect::<Vec<_>>().join(", ")))
}

fn or_dash(text: &str) -> &str {
    if text.is_empty() { "-" } else { text }
}

#[cfg(test)]
mod tests {
    use baton_messages::pause::Pause;

    use super::*;
    use crate::admin::status::{status, tests::node_status};

    #[test]
    fn the_output_shows_the_leader_and_the_state_of_each_member() {
        let page = bare_page(&status("n1", &node_status()));
        let note = Note::TwoVoters;
        let wanted = format!(
            "\
cluster  00000000-0000-0000-0000-000000000007   config version 4
leader   n1 at h1:5001, rpc h1:7331   term 3
da       included up to 0, 9 blocks wait
asked    n1

NAME  ROLE     ADDRESS  ELIGIBLE   HEIGHT  EXECUTED  LAG  MATCHED  HEARD
n1    leader   h1:5001  producing       9         9    0       13   0 ms
n2    voter    h2:5001  yes             7         6    2       12  20 ms
n3    learner  h3:5001  unknown         -         -    -        -  never

{note}
"
        );
        assert_eq!(page, wanted);
    }

    #[test]
    fn the_summary_names_the_version_of_each_member() {
        let versions = Versions::from(
            [("n1", "0.5.0"), ("n2", "0.4.0")].map(|(name, version)| (name.to_owned(), version.to_owned())),
        );
        let page = page(&status("n1", &node_status()), &versions, None);
        assert!(page.contains("\nversion  0.4.0 on n2, 0.5.0 on n1, unknown on n3\n"), "{page}");
    }

    #[test]
    fn a_vote_record_has_a_row_without_heights_and_its_own_notes() {
        let mut node = node_status();
        let view = node.cluster.as_mut().unwrap();
        let record = &mut view.members[1].member;
        (record.name, record.address) =
            (baton_messages::types::RECORD_NAME.to_owned(), "etcd://h:1/k".to_owned());
        record.witness = true;
        (view.record_trouble, view.record_asked) = (Some("away".to_owned()), true);
        let status = status("n1", &node);
        assert_eq!(cells(&status.members[1])[1..7], ["record", "etcd://h:1/k", "-", "-", "-", "-"]);
        assert_eq!(notes(&status), [Note::TwoVoters, Note::RecordTrouble("away".to_owned()), Note::OneDisk]);
    }

    #[test]
    fn a_removed_member_omits_the_quorum_warning() {
        let mut status = status("n1", &node_status());
        status.spare_voters = None;
        assert_eq!(notes(&status), [Note::NoQuorum(2)]);
        status.reasons = vec![Kind::Vote.because("removed, says n2")];
        assert_eq!(notes(&status), []);
    }

    #[test]
    fn each_problem_gets_a_warning_below_the_table() {
        let mut status = status("n1", &node_status());
        status.pause = Some("engine: hangs".to_owned());
        status.spare_voters = None;
        status.members[1].eligible = Some(false);
        status.members[1].reasons = vec![Kind::Engine.because("hangs"), Kind::Disk.because("full")];
        status.members[1].config = Some("other".to_owned());
        assert_eq!(
            notes(&status),
            [
                Note::Idle { node: "n1".to_owned(), reason: "engine: hangs".to_owned() },
                Note::Reason("n2 cannot take over: engine: hangs".to_owned()),
                Note::Reason("n2 cannot take over: disk: full".to_owned()),
                Note::NoQuorum(2),
                Note::Settings,
            ]
        );
    }

    #[test]
    fn settings_differences_are_shown_even_if_a_witness_comes_first() {
        let mut status = status("n1", &node_status());
        let (first, second) = (status.members[0].clone(), status.members[1].clone());
        status.members = vec![first.clone(), first, second];
        status.members[0].witness = true;
        status.members[0].config = Some("of a witness".to_owned());
        assert!(!notes(&status).contains(&Note::Settings), "a witness has other ones");
        status.members[2].config = Some("other".to_owned());
        assert!(notes(&status).contains(&Note::Settings));
    }

    #[test]
    fn a_setting_that_differs_is_shown_with_both_values() {
        let mut status = status("n1", &node_status());
        status.members[1].config = Some("other".to_owned());
        let values = [("1000", "n1"), ("500", "n2")];
        let values = values.map(|(value, member)| (value.to_owned(), vec![member.to_owned()])).into();
        status.differences = vec![Difference { key: "sequencer.replay_window".to_owned(), values }];
        let differs = r#"sequencer.replay_window is "1000" on n1, "500" on n2"#.to_owned();
        assert_eq!(notes(&status), [Note::TwoVoters, Note::Difference(differs)]);
    }

    #[test]
    fn a_da_error_is_shown_in_the_summary() {
        let mut status = status("n1", &node_status());
        status.da = Da { included: 5, waiting: 4, trouble: Some("DA refuses connections".to_owned()) };
        let page = bare_page(&status);
        let line = page.lines().find(|line| line.starts_with("da ")).unwrap();
        assert!(["5", "4", "DA refuses connections"].iter().all(|part| line.contains(part)), "{line}");
    }

    #[test]
    fn a_pause_and_a_lack_of_spare_voters_get_warnings() {
        let mut status = status("n1", &node_status());
        status.paused = Some(Pause::new(PauseKind::Ordinary, "a look"));
        status.members[2].voter = true;
        status.spare_voters = Some(0);
        assert_eq!(notes(&status), [Note::Paused("a look".to_owned()), Note::BareQuorum(3)]);
    }

    #[test]
    fn only_an_ordinary_pause_recommends_a_resume() {
        let mut status = status("n1", &node_status());
        for kind in [PauseKind::Ordinary, PauseKind::AwaitsDa, PauseKind::Refuted] {
            status.paused = Some(Pause::new(kind, "the chain stays paused for an hour"));
            assert_eq!(
                bare_page(&status).contains("`baton resume`"),
                kind == PauseKind::Ordinary,
                "{kind:?}"
            );
        }
    }

    #[test]
    fn a_member_with_a_stale_report_is_shown_as_silent() {
        let mut status = status("n1", &node_status());
        status.members[1].producing = true;
        status.members[1].told_ms_ago = Some(5_000);
        let page = bare_page(&status);
        let row = page.lines().find(|line| line.starts_with("n2")).unwrap();
        assert!(row.contains("silent") && !row.contains("producing"), "{row}");
    }

    #[test]
    fn the_status_of_a_node_without_a_cluster_can_be_shown() {
        let status = Status { node: "n9".to_owned(), ..Status::default() };
        let page = bare_page(&status);
        assert!(page.lines().any(|line| line.starts_with("asked ") && line.ends_with("n9")), "{page}");
    }
}
