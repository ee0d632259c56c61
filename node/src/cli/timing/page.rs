//! Prints measurements and proposal. In the text forms everything but the settings is a comment, so that the
//! output is a valid file of settings.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use baton_messages::timing::{MemberTiming, Outcome, Probe};
use baton_runtime::config::table;
use baton_runtime::config::text::quoted;
use serde_json::json;

use super::proposal::{Proposal, measurement};

/// The syntax of the proposed settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Syntax {
    /// Sections of `evnode.yaml`.
    Yaml,
    /// Lines for systemd's `EnvironmentFile`.
    Environment,
}

pub(super) fn text(members: &[MemberTiming], proposal: &Proposal, syntax: Syntax) -> String {
    let sections = [matrix(members), notes(members, proposal), summary(members, proposal)];
    let sections: Vec<_> = sections.into_iter().filter(|lines| !lines.is_empty()).collect();
    // Names and errors come from other members. A line break or a trailing backslash would change the file's meaning.
    let comment = |line: &String| format!("# {}", quoted(line).replace('\\', "/")).trim_end().to_owned();
    let mut lines: Vec<_> = sections.join(&String::new()).iter().map(comment).collect();
    let mut current = "";
    for (name, time) in proposal.settings() {
        let (section, key) = name.split_once('.').expect("every key is in a section");
        let value = setting(time);
        match syntax {
            Syntax::Environment => {
                let key = table::find(name).expect("the name comes from the table");
                lines.push(format!("{}={value}", key.env()));
            }
            Syntax::Yaml => {
                if std::mem::replace(&mut current, section) != section {
                    lines.push(format!("{section}:"));
                }
                lines.push(format!("  {key}: {value}"));
            }
        }
    }
    lines.join("\n") + "\n"
}

pub(super) fn json(members: &[MemberTiming], proposal: &Proposal) -> String {
    let settings: BTreeMap<_, _> =
        proposal.settings().into_iter().map(|(name, time)| (name, setting(time))).collect();
    let page = json!({
        "members": members,
        "proposal": {
            "complete": proposal.complete,
            "settings": settings,
            "round_trip_p99_us": proposal.slowest.round_trip.as_micros(),
            "sync_p99_us": proposal.slowest.sync.as_micros(),
            "shortest_block_time_ms": proposal.shortest_block_time.as_millis(),
            "failover_ms": proposal.failover().map(|time| time.as_millis()),
            "silence_limit_ms": proposal.silence_limit().as_millis(),
            "notes": notes(members, proposal),
        },
    });
    format!("{page:#}\n")
}

/// Formats a time as the value of a setting. One unit for all times makes their proportions visible.
fn setting(time: Duration) -> String {
    format!("{}ms", time.as_millis())
}

fn millis(time: Duration) -> String {
    format!("{:.1}", time.as_secs_f64() * 1000.0)
}

/// Returns a table with one row for each member that measured.
fn matrix(members: &[MemberTiming]) -> Vec<String> {
    let cell = |probe: Option<&Probe>| match probe {
        Some(Probe::Measured(latency)) => format!("{}/{}", millis(latency.median()), millis(latency.p99())),
        Some(Probe::Failed(_)) => "failed".to_owned(),
        None => "-".to_owned(),
    };
    let targets = || members.iter().filter(|member| member.outcome != Outcome::Record);
    let headings = targets().map(|to| format!("TO {}", to.name));
    let mut rows =
        vec![["MEMBER", "SYNC"].map(str::to_owned).into_iter().chain(headings).collect::<Vec<_>>()];
    for (from, measured) in members.iter().filter_map(|from| Some((from, measurement(from)?))) {
        let round_trips = targets().map(|to| cell(measured.round_trips.get(&to.name)));
        rows.push([from.name.clone(), cell(Some(&measured.sync))].into_iter().chain(round_trips).collect());
    }
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let line = |row: &Vec<String>| {
        let cells = row.iter().enumerate().map(|(column, cell)| format!("{cell:<0$}", width(column)));
        cells.collect::<Vec<_>>().join("  ")
    };
    let title = "Sync times and round trips in ms, median/99th percentile:".to_owned();
    std::iter::once(title).chain(rows.iter().map(line)).collect()
}

/// Returns one line for each member and connection that was not measured in full.
fn notes(members: &[MemberTiming], proposal: &Proposal) -> Vec<String> {
    let trouble = |what: String, probe: &Probe| match probe {
        Probe::Failed(error) => Some(format!("{what} failed: {error}")),
        Probe::Measured(latency) if latency.failures > 0 => Some(format!(
            "{what} failed {} of {} times",
            latency.failures,
            latency.failures + latency.samples
        )),
        Probe::Measured(_) => None,
    };
    let mut notes = vec![];
    for MemberTiming { name, outcome, .. } in members {
        let reason = match outcome {
            Outcome::Measured(measured) => {
                notes.extend(trouble(format!("{name}: the sync"), &measured.sync));
                // A member that failed has its own line.
                let failed = |to: &String| {
                    members.iter().any(|it| it.name == *to && matches!(it.outcome, Outcome::Failed(_)))
                };
                for (to, probe) in measured.round_trips.iter().filter(|(to, _)| !failed(to)) {
                    notes.extend(trouble(format!("{name}: the round trip to {to}"), probe));
                }
                continue;
            }
            Outcome::Record => "it is a vote record, which has no disk and receives no heartbeats",
            Outcome::Failed(error) => error,
        };
        notes.push(format!("{name} was not measured: {reason}"));
    }
    notes.extend(proposal.with_learners.map(|heartbeat| {
        format!("with the learners as voters, the heartbeat interval would be {}", setting(heartbeat))
    }));
    notes
}

fn summary(members: &[MemberTiming], proposal: &Proposal) -> Vec<String> {
    let show = |millis| setting(Duration::from_millis(millis));
    let current = members.iter().filter_map(measurement);
    let current: BTreeSet<_> =
        current.map(|it| (it.heartbeat_interval_ms, it.election_timeout_max_ms)).collect();
    let current = current.into_iter().map(|(heartbeat, max)| {
        format!("In use: heartbeat interval {}, maximum election timeout {}.", show(heartbeat), show(max))
    });
    let (round_trip, sync) = (millis(proposal.slowest.round_trip), millis(proposal.slowest.sync));
    let [earliest, latest] = proposal.failover().map(setting);
    let proposed = [
        format!("Slowest among the voters: round trip {round_trip} ms, sync {sync} ms."),
        format!("The shortest block time that they can keep is {}.", setting(proposal.shortest_block_time)),
        format!(
            "With the settings below, an election starts {earliest} to {latest} after the leader's machine fails."
        ),
        format!("If the voters notice its silence, it starts after {}.", setting(proposal.silence_limit())),
        if proposal.complete {
            "Set them on every member, and restart one member at a time."
        } else {
            "INCOMPLETE: not all voters were measured, so they may be too short."
        }
        .to_owned(),
    ];
    current.chain(proposed).collect()
}

#[cfg(test)]
mod tests {
    use baton_runtime::config::{Config, Env, Flags};

    use super::super::proposal::BlockSettings;
    use super::super::proposal::tests::{measured, voters};
    use super::*;

    fn page(members: &[MemberTiming], syntax: Syntax) -> String {
        let configured = BlockSettings { block_time: Some(Duration::from_millis(50)), lazy_interval: None };
        text(members, &Proposal::of(members, configured), syntax)
    }

    #[test]
    fn a_node_reads_both_forms_whatever_members_report() {
        let mut members = voters(&[80, 80, 80], 3);
        members[2].outcome = Outcome::Failed("gone\nraft: {}\r\nBATON_X=1\u{2028}x: \\".to_owned());
        let (file, home) = (tempfile::NamedTempFile::new().unwrap(), std::path::Path::new("/h"));
        std::fs::write(&file, page(&members, Syntax::Yaml)).unwrap();
        let from_file = Config::load_file(file.path(), home, &Flags::default(), &Env::default());
        let lines = page(&members, Syntax::Environment);
        assert!(!lines.contains('\\'), "{lines}");
        let variables = lines.lines().filter(|line| !line.starts_with('#'));
        let variables = variables.map(|line| line.split_once('=').unwrap());
        let env = Env(variables.map(|(name, value)| (name.into(), value.into())).collect());
        for (config, warnings) in
            [from_file, Config::without_file(home, &Flags::default(), &env)].map(Result::unwrap)
        {
            let raft = config.raft;
            let times = [raft.heartbeat_interval, raft.election_timeout_min, raft.election_timeout_max];
            assert_eq!(times.map(|time| time.as_millis()), [200, 600, 1000]);
            assert_eq!((config.node.block_time.as_millis(), warnings), (180, vec![]));
        }
    }

    #[test]
    fn every_gap_in_the_measurement_has_a_line() {
        let mut members = voters(&[1; 6], 3);
        measured(&mut members[0]).round_trips.insert("b".to_owned(), Probe::Failed("timed out".to_owned()));
        measured(&mut members[0]).round_trips.insert("c".to_owned(), Probe::Failed("refused".to_owned()));
        let Probe::Measured(sync) = &mut measured(&mut members[1]).sync else { panic!("it was measured") };
        sync.failures = 2;
        members[2].outcome = Outcome::Failed("unreachable".to_owned());
        members[3].outcome = Outcome::Failed("refused".to_owned());
        members[4].outcome = Outcome::Record;
        let expected = [
            "a: the round trip to b failed: timed out",
            "b: the sync failed 2 of 3 times",
            "c was not measured: unreachable",
            "d was not measured: refused",
            "e was not measured: it is a vote record, which has no disk and receives no heartbeats",
        ];
        assert_eq!(notes(&members, &Proposal::of(&members, BlockSettings::default())), expected);
        let page = page(&members, Syntax::Yaml);
        assert!(page.contains("INCOMPLETE") && page.contains("TO d") && !page.contains("TO e"), "{page}");
    }
}
