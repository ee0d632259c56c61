//! Exports the state of self-repair, so that alerts can distinguish a lost voter from a replaced one.

use std::collections::BTreeMap;

use baton_messages::cluster::{ClusterView, Condition};
use baton_messages::reason::Ends;
use baton_messages::roster::Roster;
use baton_web::deadlines::Metrics;
use tokio::time::sleep;

use super::TICK;
use super::takeover::{Member, is_running};

pub(super) async fn publish(member: &Member, metrics: &Metrics) {
    let mut exported = BTreeMap::new();
    loop {
        let roster = member.reader.roster().unwrap_or_default();
        metrics.maintenance.set(roster.in_maintenance.into());
        if let Some(view) = member.view().await {
            metrics.lacks_spare.set(lacks_spare(&roster, &view).into());
            let names = view.members.iter().map(|line| &line.member.name);
            let all: BTreeMap<String, bool> = names.map(|name| (name.clone(), votes(&view, name))).collect();
            if all != exported {
                metrics.votes.clear();
                for (name, votes) in &all {
                    metrics.votes.get_or_create(&vec![("member", name.clone())]).set(i64::from(*votes));
                }
                exported = all;
            }
        }
        sleep(TICK).await;
    }
}

/// During a repair, two disks may have the same name.
fn votes(view: &ClusterView, name: &str) -> bool {
    view.members.iter().any(|line| line.voter && line.member.name.to_lowercase() == name.to_lowercase())
}

fn lacks_spare(roster: &Roster, view: &ClusterView) -> bool {
    // A voter that was replaced for a defect keeps running as a learner.
    let is_sick = |report: &Condition| {
        report
            .kinds()
            .any(|kind| !kind.is_warning() && !matches!(kind.row().ends, Ends::ByItself | Ends::Never))
    };
    let running = view.members.iter().filter(|line| is_running(view, line));
    let mut healthy =
        running.filter(|line| !line.condition.as_ref().is_some_and(is_sick)).map(|line| &line.member.name);
    roster.repair_after.is_some()
        && roster.members.keys().any(|name| !votes(view, name))
        && !healthy.any(|name| roster.names(name) && !votes(view, name))
}

#[cfg(test)]
mod tests {
    use baton_messages::cluster::MemberView;

    use super::*;

    #[test]
    fn a_spare_is_lacking_if_one_is_named_and_none_runs() {
        let line = |name: &str, voter, ms| {
            let member = baton_messages::types::Member { name: name.to_owned(), ..Default::default() };
            MemberView { member, voter, told_ms_ago: Some(ms), ..MemberView::default() }
        };
        for (names, ms, lacks) in
            [("admit a b", 0, false), ("admit a b", 9_000, true), ("admit a", 9_000, false)]
        {
            let roster = Roster::default().edited(&[names, "repair-after 1s"]).unwrap();
            let mut view = ClusterView {
                members: vec![line("a", true, 0), line("b", false, ms)],
                ..ClusterView::default()
            };
            assert_eq!(lacks_spare(&roster, &view), lacks, "{names} {ms}");
            let reasons = vec![baton_messages::reason::Kind::Storage.because("it hangs")];
            view.members[1].condition = Some(Condition { reasons, ..Condition::default() });
            assert_eq!(lacks_spare(&roster, &view), roster.names("b"), "{names} {ms}");
        }
    }
}
