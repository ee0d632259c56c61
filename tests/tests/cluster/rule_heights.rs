//! Tests the record of a rule that begins at a block.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use baton_messages::cluster::{ChangeError, Pause, Resume};
use baton_messages::settings::{ANNOUNCED, AdoptSettings, ClusterSettings, Rules};
use baton_messages::types::Hash;
use baton_wiring::wiring::Wiring;
use sim::{Cluster, ClusterPlan, cluster_run, name};

use super::highest_tip;

/// The rule's first block in each member's file.
type Files = Rc<RefCell<[Option<u64>; 3]>>;

fn settings(from: Option<u64>) -> ClusterSettings {
    let rule = from.map(|from| (format!("fees{ANNOUNCED} from block {from}"), Some(u64::MAX)));
    let rules =
        Rules { forks: rule.into_iter().chain([("osaka".into(), None)]).collect(), ..Rules::default() };
    ClusterSettings { hash: Hash::of(format!("{from:?}").as_bytes()), rules, ..ClusterSettings::default() }
}

fn start(count: usize, seed: u64, plan: ClusterPlan) -> (Cluster, Files) {
    let files = Files::default();
    let read = files.clone();
    let adjust = move |index: usize, wiring: &mut Wiring| {
        wiring.settings.supervisor.settings = settings(read.borrow()[index]);
    };
    let mut cluster = Cluster::start_with(count, seed, ClusterPlan { adjust: Some(Rc::new(adjust)), ..plan });
    cluster.reach_everywhere(15);
    (cluster, files)
}

fn update(cluster: &mut Cluster, files: &Files, index: usize, from: u64) {
    files.borrow_mut()[index] = Some(from);
    cluster.kill(index);
    cluster.restart(index);
    cluster.reach_everywhere(highest_tip(cluster).0 + 5);
}

fn recorded(cluster: &Cluster, index: usize) -> ClusterSettings {
    cluster.reader(index).settings().expect("a record").settings.clone()
}

#[test]
fn a_majority_that_forms_after_the_height_changes_no_rule() {
    cluster_run(1, |seed| {
        let (mut cluster, files) = start(3, seed, ClusterPlan::default());
        let (leader, from) = (cluster.wait_for_leader(), highest_tip(&cluster).0 + 10);
        update(&mut cluster, &files, (leader + 1) % 3, from);
        cluster.reach(from);
        update(&mut cluster, &files, (leader + 2) % 3, from);
        cluster.reach_everywhere(from + 20);
        assert_eq!((recorded(&cluster, leader), cluster.leader()), (settings(None), Some(leader)));
        // No member reports a hash that the record must not follow.
        let mut reports = cluster.view(leader).members.into_iter().filter_map(|member| member.condition);
        assert!(reports.all(|report| report.config != settings(Some(from)).hash));
        let order = AdoptSettings { name: name((leader + 1) % 3), force: false };
        let reply = cluster.ask(leader, |node| async move { node.ports().cluster.adopt.send(order).await });
        assert!(matches!(reply, Some(Ok(Err(ChangeError::Refused(why)))) if why.contains("--force")));
    });
}

#[test]
fn a_rule_for_the_very_next_block_takes_effect() {
    cluster_run(1, |seed| {
        let (mut cluster, files) = start(1, seed, ClusterPlan::default());
        let from = highest_tip(&cluster).0 + 1;
        update(&mut cluster, &files, 0, from);
        assert_eq!(recorded(&cluster, 0), settings(Some(from)));
    });
}

#[test]
fn a_paused_chain_takes_an_announced_rule_for_its_next_block() {
    cluster_run(1, |seed| {
        let (mut cluster, files) = start(3, seed, ClusterPlan::default());
        let leader = cluster.wait_for_leader();
        cluster.until("a record", |cluster| cluster.reader(leader).settings().is_some());
        let pause = Pause { reason: "an exploit".to_owned() };
        let paused = cluster.ask(leader, |node| async move { node.ports().pause.send(pause).await });
        assert!(matches!(paused, Some(Ok(Ok(_)))), "{paused:?}");
        cluster.pass(Duration::from_secs(1));
        let from = highest_tip(&cluster).next();
        let restart_and_resume = |cluster: &mut Cluster, index: usize| {
            files.borrow_mut()[index] = Some(from.0);
            cluster.kill(index);
            cluster.restart(index);
            cluster.pass(Duration::from_secs(5));
            let leader = cluster.wait_for_leader();
            // A rolling restart waits for this.
            let members = cluster.view(leader).members;
            let mut reasons =
                members.iter().flat_map(|member| &member.condition).flat_map(|report| &report.reasons);
            assert!(!reasons.any(|reason| reason.kind == baton_messages::reason::Kind::Rules), "{members:?}");
            cluster
                .ask(leader, |node| async move { node.ports().resume.send(Resume).await })
                .unwrap()
                .unwrap()
        };
        let early = restart_and_resume(&mut cluster, (leader + 1) % 3);
        assert!(
            matches!(&early, Err(ChangeError::Refused(why)) if why.contains("would lack a rule")),
            "{early:?}"
        );
        restart_and_resume(&mut cluster, (leader + 2) % 3).unwrap();
        cluster.reach(from.0 + 2);
        let reader = cluster.reader(cluster.leader().unwrap());
        let announced = |height| Rules::announced_by(reader.block(height).unwrap().unwrap().header());
        assert_eq!(
            [from, from.next()].map(announced),
            [vec![format!("fees{ANNOUNCED} from block {}", from.0)], vec![]]
        );
    });
}

#[test]
fn one_member_beside_a_witness_resumes_with_an_adopted_rule() {
    cluster_run(1, |seed| {
        let (mut cluster, files) = start(3, seed, ClusterPlan { witness: Some(2), ..ClusterPlan::default() });
        let leader = cluster.wait_for_leader();
        cluster.until("a record", |cluster| cluster.reader(leader).settings().is_some());
        let pause = Pause { reason: "an exploit".to_owned() };
        let paused = cluster.ask(leader, |node| async move { node.ports().pause.send(pause).await });
        assert!(matches!(paused, Some(Ok(Ok(_)))), "{paused:?}");
        cluster.pass(Duration::from_secs(1));
        let from = highest_tip(&cluster).next().0;
        files.borrow_mut()[leader] = Some(from);
        cluster.kill(1 - leader);
        cluster.kill(leader);
        cluster.restart(leader);
        cluster.until("the same leader", |cluster| cluster.leader() == Some(leader));
        cluster.pass(Duration::from_secs(5));
        let resume = |cluster: &mut Cluster| {
            cluster
                .ask(leader, |node| async move { node.ports().resume.send(Resume).await })
                .unwrap()
                .unwrap()
        };
        let early = resume(&mut cluster);
        assert!(
            matches!(&early, Err(ChangeError::Refused(why)) if why.contains("adopt-settings")),
            "{early:?}"
        );
        let order = AdoptSettings { name: name(leader), force: false };
        let adopted = cluster.ask(leader, |node| async move { node.ports().cluster.adopt.send(order).await });
        assert!(matches!(adopted, Some(Ok(Ok(_)))), "{adopted:?}");
        resume(&mut cluster).unwrap();
        cluster.reach(from + 2);
        assert_eq!(recorded(&cluster, leader), settings(Some(from)));
    });
}

#[test]
fn a_rule_is_recorded_while_blocks_are_always_in_flight() {
    cluster_run(1, |seed| {
        let (block_time, fsync) = (Duration::from_millis(1), Duration::from_millis(5));
        let (mut cluster, files) =
            start(3, seed, ClusterPlan { block_time, fsync, ..ClusterPlan::default() });
        let leader = cluster.wait_for_leader();
        cluster.until("a record", |cluster| cluster.reader(leader).settings().is_some());
        (1..3).for_each(|step| update(&mut cluster, &files, (leader + step) % 3, 1_000_000));
        cluster.pass(Duration::from_millis(500));
        assert_eq!(recorded(&cluster, leader), settings(Some(1_000_000)));
    });
}
