//! A paused chain resumes only if it has not continued elsewhere (P13).

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use baton_actors::retention::archive::NEWEST;
use baton_actors::retention::archiver::Retention;
use baton_messages::chain::P2pSignedHeader;
use baton_messages::cluster::{ChangeError, CommandAudited, Pause, Resume};
use baton_messages::control::Principal;
use baton_messages::wire::exchange::HeaderResponse;
use baton_wiring::wiring::Wiring;
use sim::{Bucket, Cluster, ClusterPlan, P2pNet, Probe, cluster_run, probe};

use super::archive_evidence::{claim, put_run};
use super::highest_tip;
use super::tips::{forge, signed_by, start};

const SECOND: Duration = Duration::from_secs(1);

fn pause(cluster: &mut Cluster) -> usize {
    let (leader, pause) = (cluster.wait_for_leader(), Pause { reason: "a drill".to_owned() });
    let reply = cluster.ask(leader, async |node| node.ports().pause.send(pause).await);
    assert!(matches!(reply, Some(Ok(Ok(_)))), "{reply:?}");
    cluster.pass(2 * SECOND);
    leader
}

/// Resumes through a follower, if there is one. Returns the refusal, or an empty text.
fn resume(cluster: &mut Cluster) -> String {
    let via = (cluster.wait_for_leader() + 1) % cluster.len();
    let reply = cluster.ask(via, async |node| node.ports().resume.send(Resume).await);
    reply.expect("it runs").expect("it replies").err().map(|error| error.to_string()).unwrap_or_default()
}

#[track_caller]
fn assert_refused(cluster: &mut Cluster, words: &str) -> String {
    let refusal = resume(cluster);
    assert!(refusal.contains(words), "{refusal:?}");
    assert!(cluster.up().all(|index| cluster.reader(index).pause().is_some()));
    refusal
}

#[test]
fn a_paused_copy_resumes_only_with_the_audited_code() {
    for (count, delay) in [(1, Duration::ZERO), (3, 5 * SECOND)] {
        cluster_run(9, move |seed| {
            let should_audit: Rc<RefCell<bool>> = Rc::default();
            let journal: Rc<RefCell<Option<Probe<CommandAudited>>>> = Rc::default();
            let (shared, slot) = (should_audit.clone(), journal.clone());
            let adjust = move |_: usize, wiring: &mut Wiring| {
                if !shared.take() {
                    return;
                }
                let (port, records) = probe(|_: &CommandAudited| true);
                wiring.tip_verifier.as_mut().unwrap().audit =
                    Some((port, Principal::Local { uid: 7, pid: None }));
                slot.replace(Some(records));
            };
            let mut cluster =
                start(count, seed, ClusterPlan { adjust: Some(Rc::new(adjust)), ..ClusterPlan::default() });
            let (machine, leader) = (cluster.machine(0), pause(&mut cluster));
            forge(&cluster, &machine, 1_000);
            cluster.pass(delay);
            let refusal = assert_refused(&mut cluster, "DA has block 1000");
            let code = refusal.split_once("(code ").unwrap().1.split(')').next().unwrap();
            machine.confirm_tips(true, code);
            should_audit.replace(true);
            cluster.kill(leader);
            cluster.restart(leader);
            cluster.pass(2 * SECOND);
            cluster.elect(leader);
            let journal = journal.take().unwrap();
            drop(journal.take());
            assert_eq!(resume(&mut cluster), "");
            cluster.reach(highest_tip(&cluster).0 + 20);
            let [record] = &journal.take()[..] else { panic!("the resume needs one record") };
            assert!(
                record.command.contains(code) && record.outcome.contains("DA has block 1000"),
                "{record:?}"
            );
        });
    }
}

#[test]
fn a_slow_peer_contradicts_a_resume() {
    cluster_run(1, |seed| {
        let net = P2pNet::new(seed);
        let mut cluster = start(1, seed, ClusterPlan { p2p: Some(net.clone()), ..ClusterPlan::default() });
        pause(&mut cluster);
        let signed = signed_by(&cluster.machine(0), highest_tip(&cluster).0 + 1);
        net.script("full", move |_, _| {
            let body = P2pSignedHeader { signed: signed.clone(), da_height_hint: 0 }.encode().into();
            Some((Duration::from_millis(1_700), Ok(vec![HeaderResponse::item(body)])))
        });
        net.connect("full", "n0");
        cluster.pass(3 * SECOND);
        assert_refused(&mut cluster, &ChangeError::InProgress.to_string());
        assert_refused(&mut cluster, "a peer has block");
    });
}

#[test]
fn a_resume_reads_the_archive_anew() {
    cluster_run(1, |seed| {
        let (mut cluster, bucket) = (Cluster::start(1, seed), Bucket::default());
        cluster.machine(0).use_archive(bucket.setup(Retention { snapshots: 2, blocks: 0, member_blocks: 0 }));
        cluster.reach(20);
        pause(&mut cluster);
        let own = bucket.lock().objects[NEWEST].clone();
        put_run(&bucket, NEWEST, &[signed_by(&cluster.machine(0), 1_000)]);
        assert_refused(&mut cluster, "the archive has block 1000");
        bucket.lock().objects.insert(NEWEST.to_owned(), own);
        cluster.pass(2 * SECOND);
        bucket.lock().hangs = true;
        assert_refused(&mut cluster, &ChangeError::InProgress.to_string());
        let has_resumed = (0..50).any(|_| resume(&mut cluster).is_empty());
        assert!(has_resumed, "an archive that has failed contradicts nothing");
    });
}

#[test]
fn an_unsigned_head_prevents_no_resume() {
    cluster_run(1, |seed| {
        let (mut cluster, bucket) = (Cluster::start(1, seed), Bucket::default());
        cluster.machine(0).use_archive(bucket.setup(Retention::default()));
        cluster.reach(20);
        pause(&mut cluster);
        claim(&bucket, 1_000, "elsewhere");
        cluster.pass(2 * SECOND);
        assert_eq!(resume(&mut cluster), "");
    });
}

#[test]
fn a_followers_da_node_contradicts_a_resume() {
    cluster_run(1, |seed| {
        let mut cluster = start(3, seed, ClusterPlan::default());
        let leader = pause(&mut cluster);
        cluster.cut_da(leader, true);
        forge(&cluster, &cluster.machine(0), 1_000);
        cluster.pass(2 * SECOND);
        assert_refused(&mut cluster, "another member's DA has block 1000");
    });
}

#[test]
fn only_a_long_pause_needs_da() {
    cluster_run(1, |seed| {
        let mut cluster = start(1, seed, ClusterPlan::default());
        cluster.cut_da(0, true);
        pause(&mut cluster);
        assert_eq!(resume(&mut cluster), "");
        pause(&mut cluster);
        cluster.pass(30 * SECOND);
        assert_awaits_da(&mut cluster);
        cluster.cut_da(0, false);
        cluster.reach(highest_tip(&cluster).0 + 5);
    });
}

fn pause_reason(cluster: &mut Cluster) -> String {
    let leader = cluster.wait_for_leader();
    cluster.reader(leader).pause().map(String::from).unwrap_or_default()
}

/// Asserts that a resume is accepted, and brings no block.
fn assert_awaits_da(cluster: &mut Cluster) {
    let tip = highest_tip(cluster);
    assert_eq!(resume(cluster), "");
    cluster.pass(5 * SECOND);
    let reason = pause_reason(cluster);
    assert!(
        reason.starts_with("resumed, but blocks wait for DA") && reason.contains("not available"),
        "{reason}"
    );
    assert_eq!(highest_tip(cluster), tip);
}

fn paused_long_without_da(seed: u64) -> Cluster {
    let mut cluster = start(3, seed, ClusterPlan::default());
    pause(&mut cluster);
    cluster.machine(0).ledger.set_away(true);
    cluster.pass(30 * SECOND);
    cluster
}

#[test]
fn a_resume_that_waits_for_da_survives_a_failover() {
    cluster_run(1, |seed| {
        let mut cluster = paused_long_without_da(seed);
        assert_awaits_da(&mut cluster);
        let (leader, tip) = (cluster.wait_for_leader(), highest_tip(&cluster));
        let before = pause_reason(&mut cluster);
        cluster.kill(leader);
        cluster.pass(5 * SECOND);
        assert_ne!(pause_reason(&mut cluster), before, "the code must be the new leader's");
        assert_eq!(highest_tip(&cluster), tip);
        cluster.machine(0).ledger.heal();
        cluster.reach(tip.0 + 5);
    });
}

#[test]
fn da_or_another_pause_cancels_a_resume_that_waits() {
    for is_copy in [true, false] {
        cluster_run(1, move |seed| {
            let mut cluster = paused_long_without_da(seed);
            assert_awaits_da(&mut cluster);
            let tip = highest_tip(&cluster);
            if is_copy {
                forge(&cluster, &cluster.machine(0), 1_000);
            } else {
                pause(&mut cluster);
            }
            cluster.machine(0).ledger.heal();
            cluster.pass(10 * SECOND);
            let reason = pause_reason(&mut cluster);
            assert!(reason.contains(if is_copy { "DA has block 1000" } else { "a drill" }), "{reason}");
            assert_eq!(highest_tip(&cluster), tip);
        });
    }
}

#[test]
fn a_restart_does_not_make_a_long_pause_short() {
    cluster_run(1, |seed| {
        let mut cluster = paused_long_without_da(seed);
        let follower = (cluster.wait_for_leader() + 1) % 3;
        cluster.kill(follower);
        cluster.restart(follower);
        cluster.pass(4 * SECOND);
        cluster.elect(follower);
        assert_awaits_da(&mut cluster);
    });
}
