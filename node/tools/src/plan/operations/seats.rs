//! Decides which change brings the members closer to the plan. The leader still checks each one.

use std::collections::BTreeSet;

use baton_ports::health::MIN_SILENCE;
use baton_web::admin::status::Line;

use crate::plan::file::Plan;

/// Number of voters below which none is removed without a successor.
const MIN_VOTERS: usize = 3;

/// Returns whether a member reports, and has no obstacle.
pub(super) fn is_fit(line: &Line) -> bool {
    line.told_ms_ago.is_some_and(|ms| u128::from(ms) <= MIN_SILENCE.as_millis()) && line.obstacles().is_none()
}

/// Returns whether the voters other than `host` need a stolen one for a majority. That voter still counts as connected
/// for some seconds after its revocation.
pub(super) fn relies_on_stolen(members: &[Line], stolen: &BTreeSet<String>, host: &str) -> bool {
    let voters = members.iter().filter(|line| line.voter);
    let (lost, left): (Vec<&Line>, Vec<&Line>) = voters
        .clone()
        .filter(|line| line.name != host)
        .partition(|line| stolen.contains(&line.name.to_lowercase()));
    !lost.is_empty() && left.len() <= voters.count() / 2
}

/// Returns whether a majority is left during a restart, without the stolen voters.
pub(super) fn can_restart(members: &[Line], stolen: &BTreeSet<String>) -> bool {
    let voters = members.iter().filter(|line| line.voter);
    let left = voters.clone().filter(|line| is_fit(line) && !stolen.contains(&line.name.to_lowercase()));
    left.count() > voters.count() / 2 + 1
}

/// Returns the members that the plan lacks.
pub(super) fn leavers<'a>(plan: &Plan, members: &'a [Line]) -> impl Iterator<Item = &'a Line> {
    members
        .iter()
        .filter(move |line| line.role != "record" && plan.hosts.iter().all(|host| host.name != line.name))
}

/// Returns the arguments of the hand-off that is due if the plan lacks the leader.
pub(super) fn hand_off<'a>(plan: &Plan, members: &'a [Line]) -> Option<Vec<&'a str>> {
    leavers(plan, members).find(|line| line.role == "leader")?;
    let staying = members.iter().filter(|line| plan.hosts.iter().any(|host| host.name == line.name));
    let heir = staying.filter(|line| line.voter && !line.witness).max_by_key(|line| is_fit(line))?;
    Some(vec!["handoff", "--to", heir.name.as_str()])
}

/// Returns the arguments of the next command, or `None` if no change is left. `skipped` hosts get no vote.
pub(super) fn next<'a>(plan: &Plan, members: &'a [Line], skipped: &[String]) -> Option<Vec<&'a str>> {
    let host = |line: &Line| plan.hosts.iter().find(|host| host.name == line.name);
    let mut learners: Vec<_> = members
        .iter()
        .filter(|line| !line.voter && host(line).is_some() && !skipped.contains(&line.name))
        .collect();
    learners.sort_by_key(|line| host(line).map(|host| host.is_spare));
    let voters = members.iter().filter(|line| line.voter && line.role != "record").count();
    let mut leaving: Vec<_> = leavers(plan, members).collect();
    // The leader is last, because its successor may need a vote first.
    leaving.sort_by_key(|line| line.role == "leader");
    for old in leaving {
        let may_follow =
            |new: &&&Line| old.witness || !new.witness || host(new).is_some_and(|host| !host.is_spare);
        match learners.iter().find(may_follow).copied().filter(|_| old.voter && voters <= plan.seats) {
            _ if old.role == "leader" => return hand_off(plan, members),
            Some(new) => return Some(vec!["cluster", "replace", old.name.as_str(), new.name.as_str()]),
            None if !old.voter || voters > MIN_VOTERS.min(plan.seats) => {
                return Some(vec!["cluster", "remove", old.name.as_str()]);
            }
            None => {}
        }
    }
    learners.truncate(plan.seats.saturating_sub(voters));
    (!learners.is_empty()).then(|| {
        ["cluster", "promote"]
            .into_iter()
            .chain(learners.into_iter().map(|line| line.name.as_str()))
            .collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stolen_voter_does_not_cover_a_restart() {
        let members = ["x", "a", "b", "c", "d"].map(|name| Line {
            name: name.to_owned(),
            voter: true,
            ..Line::default()
        });
        let stolen = BTreeSet::from(["x".to_owned()]);
        assert!(relies_on_stolen(&members[..3], &stolen, "a") && !relies_on_stolen(&members, &stolen, "a"));
    }

    #[test]
    fn votes_go_to_planned_hosts_and_then_to_spares() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let hosts = "{ s: { address: s, spare: true }, a: a, b: b, c: c }";
        std::fs::write(&file, format!("chain: {{ id: one }}\nrepair_after: 1m\nhosts: {hosts}")).unwrap();
        let plan = Plan::read(file.path()).unwrap();
        // The first voter leads, and the plan lacks x.
        for (voters, learners, skipped, expected) in [
            ("abc", "s", "", ""),
            ("abs", "c", "", ""),
            ("a", "sbc", "", "cluster promote b c"),
            ("a", "sbc", "c", "cluster promote b s"),
            ("abx", "sc", "", "cluster replace x c"),
            ("abx", "s", "", "cluster replace x s"),
            ("abx", "", "", ""),
            ("abcx", "s", "", "cluster remove x"),
            ("abc", "sx", "", "cluster remove x"),
            ("xab", "c", "", "handoff --to b"),
        ] {
            let line = |name: char| Line {
                name: name.to_string(),
                voter: voters.contains(name),
                role: if voters.starts_with(name) { "leader" } else { "" }.to_owned(),
                ..Line::default()
            };
            let members: Vec<_> = voters.chars().chain(learners.chars()).map(line).collect();
            let command = next(&plan, &members, &[skipped.to_owned()]).unwrap_or_default();
            assert_eq!(command.join(" "), expected, "{voters} and {learners}");
        }
    }
}
