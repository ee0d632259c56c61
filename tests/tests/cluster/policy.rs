//! Tests that the fittest member leads, that a sick voter is replaced, and that the manual has the table of reasons.

use std::time::Duration;

use baton_messages::cluster::MemberChange;
use baton_messages::reason::{self, Effect, Kind, Reason};
use sim::{Cluster, ClusterPlan, cluster_run, name};

use super::roster::{advance, repairing};
use super::{highest_tip, running_cluster, tips};

const SECOND: Duration = Duration::from_secs(1);

/// Returns the reasons of the member `of`, as the member `at` has received them.
fn reasons(cluster: &mut Cluster, at: usize, of: usize) -> String {
    let line = cluster.view(at).members.into_iter().find(|line| line.member.name == name(of));
    reason::describe(&line.and_then(|line| line.condition).expect("it has reported").reasons)
}

/// Lets time pass while DA makes blocks, and returns the sequence of leaders.
fn leaders(cluster: &mut Cluster, seconds: u32, mut each_step: impl FnMut(&Cluster)) -> Vec<usize> {
    let mut leaders = Vec::from_iter(cluster.leader());
    for _ in 0..seconds * 5 {
        each_step(cluster);
        cluster.machine(0).ledger.make_block();
        cluster.pass(SECOND / 5);
        leaders.extend(cluster.leader());
    }
    leaders.dedup();
    leaders
}

#[test]
fn the_lead_returns_to_the_member_that_can_pay() {
    cluster_run(1, |seed| {
        let mut cluster =
            Cluster::start_with(3, seed, ClusterPlan { witness: Some(2), ..ClusterPlan::default() });
        cluster.reach_everywhere(5);
        cluster.elect(0);
        cluster.edit_roster(&["admit n1=1", "prefer-after 1s"]).expect("a roster");
        let (ledger, accounts) = (cluster.machine(0).ledger, [0, 1].map(|it| cluster.machine(it).storage));
        ledger.set_poor([accounts[1]]);
        assert_eq!(leaders(&mut cluster, 18, |_| ()), [0, 1, 0], "not even a priority sends it back");
        assert!(reasons(&mut cluster, 0, 1).starts_with("unproven: "));
        ledger.set_poor([accounts[0]]);
        let goal = highest_tip(&cluster).next();
        assert_eq!(leaders(&mut cluster, 12, |_| ()), [0, 1], "the earlier refusal is no obstacle");
        cluster.until("finality", |it| it.reader(1).da_progress().included > goal);
    });
}

#[test]
fn a_leader_with_a_slow_disk_hands_over_and_names_the_disk() {
    cluster_run(2, |seed| {
        let mut cluster = running_cluster(seed);
        let slow = cluster.wait_for_leader();
        cluster.slow_disk(slow, Some(SECOND / 4));
        let [_, next] = leaders(&mut cluster, 10, |_| ())[..] else { panic!("{}", cluster.describe()) };
        let reason = reasons(&mut cluster, next, slow);
        assert!(reason.contains("slow: a sync of the disk takes 25"), "{reason}");
        let before = highest_tip(&cluster).0;
        cluster.pass(SECOND * 3);
        assert!(highest_tip(&cluster).0 >= before + 27);
        cluster.slow_disk(slow, None);
        assert_eq!(leaders(&mut cluster, 14, |_| ()), [next]);
        assert_eq!(reasons(&mut cluster, next, slow), "");
    });
}

#[test]
fn a_load_that_follows_the_leader_does_not_chase_it_around() {
    cluster_run(3, |seed| {
        let mut cluster =
            Cluster::start_with(3, seed, ClusterPlan { observed: true, ..ClusterPlan::default() });
        cluster.reach_everywhere(5);
        let load = |it: &Cluster| {
            (0..3)
                .for_each(|index| it.script(index).slow(SECOND / 10 * u32::from(it.leader() == Some(index))));
        };
        let leaders = leaders(&mut cluster, 50, load);
        assert_eq!(leaders.len(), 3, "each member has one turn: {leaders:?}");
    });
}

#[test]
fn a_spare_replaces_a_voter_whose_disk_hangs() {
    cluster_run(4, |seed| {
        let mut cluster = repairing(seed, 1);
        cluster.hang_disk(1);
        cluster.pass(SECOND * 2);
        assert!(cluster.votes(1));
        cluster.pass(SECOND * 2);
        assert!(cluster.votes(3) && !cluster.votes(1), "{}", cluster.describe());
        cluster.kill(2);
        cluster.reach(highest_tip(&cluster).0 + 5);
    });
}

#[test]
fn a_preferred_member_gets_its_vote_back_and_the_spare_stays() {
    for is_by_hand in [false, true] {
        cluster_run(5, move |seed| {
            let mut cluster = repairing(seed, 1);
            cluster.kill(1);
            cluster
                .edit_roster(&["admit n1=1", if is_by_hand { "prefer-after 1h" } else { "" }])
                .expect("a roster");
            cluster.until("the spare to vote", |it| it.votes(3));
            cluster.restart(1);
            if is_by_hand {
                advance(&mut cluster);
                cluster.change_at_leader(&MemberChange::Replace { old: name(3), new: name(1) });
            }
            cluster.until("the vote to return", |it| it.votes(1) && (is_by_hand || it.leader() == Some(1)));
            assert!(!cluster.votes(3));
            cluster.kill(2);
            cluster.until("the spare to vote again", |it| it.votes(3));
        });
    }
}

#[test]
fn every_member_shows_a_fork_and_stays_eligible() {
    cluster_run(6, |seed| {
        let mut cluster = tips::start(3, seed, ClusterPlan::default());
        let finder = cluster.wait_for_leader();
        tips::forge(&cluster, &cluster.machine(0), 30);
        cluster.until("evidence", |it| !it.reader(finder).evidence().is_empty());
        assert_eq!(leaders(&mut cluster, 1, |_| ()), [finder]);
        for at in 0..3 {
            let reason = reasons(&mut cluster, at, finder);
            assert!(reason.starts_with("fork: the key signed two blocks of height 30"), "{reason}");
            assert!(cluster.view(at).members.iter().flat_map(|it| &it.condition).all(|it| it.is_eligible()));
        }
        (0..3).for_each(|index| cluster.jump_clock(index, 3_600_000));
        cluster.pass(SECOND * 8);
        assert!(!reasons(&mut cluster, (finder + 1) % 3, finder).contains("fork"), "an hour has passed");
    });
}

#[test]
fn the_table_of_reasons_is_consistent() {
    for &kind in Kind::ALL {
        assert_eq!(Reason::decode(&kind.because("disk: x").to_string()).kind, kind);
        assert!(!kind.has(Effect::Stops) || kind.has(Effect::Produces), "{kind:?}");
    }
}

#[test]
fn the_manual_has_the_table_of_reasons() {
    // Turns `[TakesOver, Votes]` into `takes over, votes`.
    let words = |value: &dyn std::fmt::Debug| {
        let letters = format!("{value:?}").replace(['[', ']', ' '], "");
        let spaced: String =
            letters.chars().flat_map(|it| it.is_uppercase().then_some(' ').into_iter().chain([it])).collect();
        spaced.trim().to_lowercase()
    };
    let rows = Kind::ALL.iter().map(|kind| {
        let row = kind.row();
        let cells = [words(&row.effects), words(&row.scope), words(&row.ends)].join(" | ");
        format!("| `{}` | {} | {cells} |", row.name, row.meaning)
    });
    let table = rows.collect::<Vec<_>>().join("\n");
    let manual =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/reasons.md"))
            .unwrap();
    assert!(
        manual.contains(&format!("--- |\n{table}\n\n")),
        "docs/reference/reasons.md needs these rows:\n{table}"
    );
}

#[test]
fn the_alerts_name_the_reasons_of_the_table() {
    let alerts = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/alerts.yml")).unwrap();
    let selectors = alerts.split("evnode_failover_ineligible{part=").skip(1);
    let names: Vec<_> = selectors.flat_map(|rest| rest.split('"').nth(1).unwrap().split('|')).collect();
    for name in &names {
        assert!(Kind::named(name).is_some_and(|kind| !kind.is_warning()), "the metric has no part {name}");
    }
    // A member that does not serve raises the alert for readiness.
    for kind in Kind::ALL.iter().filter(|kind| !kind.has(Effect::Serves)) {
        let effects = [Effect::TakesOver, Effect::Posts, Effect::Unproven, Effect::Pace, Effect::Votes];
        let needs_alert = effects.into_iter().any(|effect| kind.has(effect));
        assert!(!needs_alert || names.contains(&kind.name()), "no alert names {kind:?}");
    }
}
