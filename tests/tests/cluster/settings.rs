//! Tests clusters whose members differ in settings that they must share.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use baton_messages::cluster::DiskSpace;
use baton_messages::cluster::{CompareSettings, HandOff};
use baton_messages::reason::Kind;
use baton_messages::supervisor::DiskHealthChanged;
use baton_messages::types::Hash;
use sim::{Cluster, ClusterPlan, cluster_run, listed_seeds, name};

const OLD: &[u8] = b"old";
const NEW: &[u8] = b"new";

/// For each machine, a hash of the settings that must be equal on all members. This list stands in for the
/// machines' configuration files.
type Files = Rc<RefCell<Vec<Hash>>>;

fn cluster(seed: u64, witness: Option<usize>, files: &Files) -> Cluster {
    let files = files.clone();
    let adjust = move |index: usize, wiring: &mut baton_wiring::wiring::Wiring| {
        wiring.settings.supervisor.settings.hash = files.borrow()[index];
    };
    let plan = ClusterPlan { witness, adjust: Some(Rc::new(adjust)), ..ClusterPlan::default() };
    Cluster::start_with(3, seed, plan)
}

/// Reports a problem of a member's disk, or its end.
pub(super) fn set_disk(cluster: &mut Cluster, index: usize, trouble: Option<&str>) {
    let trouble = trouble.map(str::to_owned);
    let asked = cluster.ask(index, |node| async move {
        for port in &node.ports().disk {
            port.do_send(DiskHealthChanged { trouble: trouble.clone(), space: DiskSpace::Enough });
        }
    });
    assert!(asked.is_some());
}

/// A witness has no DA namespaces in its settings, so its settings differ from those of the other members. A
/// witness that becomes leader must pass leadership on anyway.
#[test]
fn a_witness_leads_only_until_another_member_has_its_entries() {
    listed_seeds("a_witness_leads_only_until_another_member_has_its_entries", 6, |seed| {
        cluster_run(seed, |seed| {
            let witness = 2;
            let files = Files::new(RefCell::new(vec![Hash::of(OLD), Hash::of(OLD), Hash::of(b"none")]));
            let mut cluster = cluster(seed, Some(witness), &files);
            cluster.reach_everywhere(5);
            cluster.until("a leader that produces", |cluster| {
                cluster.leader().is_some_and(|leader| leader != witness)
            });
            let leader = cluster.leader().expect("somebody");
            let other = 1 - leader;
            // Only the leader and the witness store the next blocks.
            cluster.partition(&[other]);
            let before = cluster.reader(leader).tip().height.0;
            cluster.reach(before + 5);
            cluster.kill(leader);
            cluster.heal();
            let since = cluster.elapsed();
            cluster.reach(before + 15);
            let took = cluster.elapsed() - since;
            assert!(took < Duration::from_secs(4), "P6: it took {took:?}");
            assert_eq!(cluster.leader(), Some(other));
            let view = cluster.ask(other, |node| async move { node.supervisor().await }).expect("up");
            let kinds: Vec<_> = view.eligibility.reasons.iter().map(|reason| reason.kind).collect();
            assert_eq!(kinds, [Kind::Unchecked]);
            cluster.restart(leader);
            cluster.reach_everywhere(before + 25);
            // A hand-off between the two members with an engine still works, because the witness's settings
            // are ignored.
            let asked = HandOff { to: Some(name(leader)), reason: "scripted".to_owned() };
            let answer = cluster.ask(other, move |node| async move {
                node.ports().hand_off.send(asked).timeout(Duration::from_secs(20)).await
            });
            assert!(matches!(answer, Some(Ok(Ok(_)))), "{answer:?}");
            cluster.come_to_rest();
        });
    });
}

/// An operator changes a setting on one member, and the third member differs too. The leader then becomes
/// ineligible. A member with other settings must take over.
#[test]
fn an_unfit_leader_is_replaced_during_a_rolling_settings_change() {
    listed_seeds("an_unfit_leader_is_replaced_during_a_rolling_settings_change", 6, |seed| {
        cluster_run(seed, |seed| {
            let files = Files::new(RefCell::new(vec![Hash::of(OLD); 3]));
            let mut cluster = cluster(seed, None, &files);
            cluster.reach_everywhere(5);
            let last = cluster.wait_for_leader();
            for index in (0..3).filter(|index| *index != last) {
                files.borrow_mut()[index] = Hash::of(name(index).as_bytes());
                cluster.kill(index);
                cluster.restart(index);
                let height = cluster.reader(last).tip().height.0;
                cluster.reach_everywhere(height + 10);
            }
            assert_eq!(cluster.leader(), Some(last), "no other settings have a majority");
            let before = cluster.reader(last).tip().height.0;
            set_disk(&mut cluster, last, Some("scripted"));
            let since = cluster.elapsed();
            cluster.reach(before + 10);
            let took = cluster.elapsed() - since;
            assert!(took < Duration::from_secs(3), "L3: it took {took:?}");
            let next = cluster.wait_for_leader();
            assert_ne!(next, last);
            files.borrow_mut()[last] = Hash::of(name(next).as_bytes());
            cluster.kill(last);
            cluster.restart(last);
            cluster.reach_everywhere(cluster.reader(next).tip().height.0 + 10);
            let view = cluster.ask(next, |node| async move { node.supervisor().await }).expect("up");
            assert_eq!(view.eligibility.reasons, [], "its settings are the cluster's now");
            cluster.come_to_rest();
        });
    });
}

#[test]
fn the_record_follows_a_rolling_change_at_its_majority() {
    cluster_run(5, |seed| {
        let files = Files::new(RefCell::new(vec![Hash::of(OLD); 3]));
        let mut cluster = cluster(seed, None, &files);
        cluster.reach_everywhere(15);
        let last = cluster.wait_for_leader();
        for (step, expected) in [(1, (1, OLD)), (2, (2, NEW)), (3, (2, NEW))] {
            let index = (last + step) % 3;
            files.borrow_mut()[index] = Hash::of(NEW);
            cluster.kill(index);
            // The member misses enough entries to need a Raft snapshot, which must carry the record.
            cluster.reach(super::highest_tip(&cluster).0 + 80);
            cluster.restart(index);
            cluster.reach_everywhere(super::highest_tip(&cluster).0 + 15);
            let record = cluster.reader(index).settings().expect("recorded");
            assert_eq!((record.revision, record.settings.hash), (expected.0, Hash::of(expected.1)));
            assert_eq!(cluster.leader() == Some(last), step == 1, "the leader has the recorded settings");
        }
        cluster.come_to_rest();
    });
}

#[test]
fn an_operator_sees_the_settings_of_every_member_that_answers() {
    cluster_run(83, |seed| {
        let adjust = |index: usize, wiring: &mut baton_wiring::wiring::Wiring| {
            let value = if index == 2 { "500" } else { "1000" };
            let settings = [("sequencer.replay_window".to_owned(), value.to_owned())];
            wiring.settings.raft.settings = settings.into();
        };
        let plan = ClusterPlan { adjust: Some(Rc::new(adjust)), ..ClusterPlan::default() };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.reach_everywhere(5);
        let shown = |cluster: &mut Cluster| {
            let asked = cluster.ask(0, |node| async move {
                node.ports().cluster.settings.send(CompareSettings).await.expect("raft answers")
            });
            let all = asked.expect("the node is up").into_iter();
            all.map(|(member, settings)| (member, settings["sequencer.replay_window"].clone()))
                .collect::<Vec<_>>()
        };
        let value = |index: usize, value: &str| (name(index), value.to_owned());
        assert_eq!(shown(&mut cluster), [value(0, "1000"), value(1, "1000"), value(2, "500")]);
        cluster.kill(1);
        assert_eq!(shown(&mut cluster), [value(0, "1000"), value(2, "500")]);
        cluster.restart(1);
        cluster.come_to_rest();
    });
}
