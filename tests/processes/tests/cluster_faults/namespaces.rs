//! Tests kernel-level faults: packet loss, limited bandwidth, delay and full file systems.
//!
//! These tests need Linux namespaces, which some machines do not allow. The sibling modules inject the same
//! faults without privileges.

use std::io::Write;
use std::sync::Arc;

use baton_messages::types::Tx;
use sim::process::{Apart, Namespaces};

use super::*;

/// Starts a cluster with one network namespace per member.
///
/// The test runs in two processes. In the original process, this function runs `test` again in a child
/// process inside the namespaces, and then returns `None`. In the child process, it returns the cluster.
async fn apart(test: &str) -> Option<(Members, Arc<Namespaces>, Load)> {
    if Apart::of(test) == Apart::Done {
        return None;
    }
    let namespaces = Arc::new(Namespaces::new(3));
    let wish = Wish { tls: true, apart: Some(namespaces.clone()), ..Wish::of(3, &TIMES) };
    let (members, load) = under_load(wish).await;
    Some((members, namespaces, load))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_way_and_two_way_packet_loss_stop_production_only_briefly() {
    let test = "cluster_faults::namespaces::one_way_and_two_way_packet_loss_stop_production_only_briefly";
    let Some((members, nets, load)) = apart(test).await else { return };
    // Drop packets in both directions, which leaves the leader in the minority.
    let leader = members.leader().await;
    let others: Vec<usize> = (0..3).filter(|number| *number != leader).collect();
    for other in &others {
        nets.silence(leader, *other);
        nets.silence(*other, leader);
    }
    let next = successor(&members, leader).await;
    let frozen = members.height_of(leader).await;
    let height = members.height_of(next).await;
    members.reach(height + 10).await;
    assert!(members.height_of(leader).await <= frozen + 1, "it made blocks without a quorum");
    members.until("it says why, without a quorum", || lacks_quorum(&members, leader)).await;
    for other in &others {
        nets.hear(leader, *other);
        nets.hear(*other, leader);
    }
    let height = members.height().await;
    members.until("the old leader follows", || async { members.height_of(leader).await > height + 5 }).await;
    // Drop only the packets sent to the leader.
    let leader = members.leader().await;
    let others: Vec<usize> = (0..3).filter(|number| *number != leader).collect();
    others.iter().for_each(|other| nets.silence(*other, leader));
    let next = successor(&members, leader).await;
    let height = members.height_of(next).await;
    members.reach(height + 10).await;
    others.iter().for_each(|other| nets.hear(*other, leader));
    verify_recovery(members, load).await;
}

/// Commits about 320 KiB of transactions.
async fn large(members: &Members, number: usize) {
    let (http, url) = (sim::process::http_client(), format!("{}/tx?wait=committed", members.kv_url(number)));
    for key in 0..40 {
        let tx = Tx(format!("large/{key}={}", "x".repeat(8 << 10)).into());
        members.oracle.attempt(&tx);
        let answer = http.post(&url).body(tx.0.clone()).send().await;
        assert!(answer.is_ok_and(|answer| answer.status().is_success()));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_catches_up_over_slow_links() {
    let test = "cluster_faults::namespaces::a_member_catches_up_over_slow_links";
    let Some((mut members, nets, load)) = apart(test).await else { return };
    // 1 Mbit/s is enough for this load and the heartbeats.
    (0..3).for_each(|number| nets.narrow(number, 1_000));
    let height = members.height().await;
    members.reach(height + 20).await;
    // A member that was down must catch up over the slow link. This works only if each batch is small enough
    // to arrive within the request timeout.
    let leader = members.leader().await;
    let away = (leader + 1) % 3;
    members.kill(away).await;
    large(&members, leader).await;
    let height = members.height().await;
    members.start(away, &[]);
    members.until("it is level again", || async { members.height_of(away).await >= height }).await;
    (0..3).for_each(|number| nets.clear(number));
    verify_recovery(members, load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delayed_and_lossy_links_work_or_halt_the_chain_safely() {
    let check = "delayed_and_lossy_links_work_or_halt_the_chain_safely";
    let Some((members, nets, load)) = apart(&format!("cluster_faults::namespaces::{check}")).await else {
        return;
    };
    if !(0..3).all(|number| nets.delay(number, 5, 1)) {
        load.stop().await;
        return sim::skip(check, "netem", "this kernel cannot delay or drop packets");
    }
    let height = members.height().await;
    members.reach(height + 20).await;
    (0..3).for_each(|number| nets.clear(number));
    assert!((0..3).all(|number| nets.delay(number, 700, 0)));
    sleep(SEVERAL_ELECTIONS).await;
    let height = members.height().await;
    sleep(SEVERAL_ELECTIONS).await;
    assert!(members.height().await <= height + 1, "blocks are made without a quorum in time");
    (0..3).for_each(|number| nets.clear(number));
    verify_recovery(members, load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_with_a_full_file_system_is_replaced_and_recovers() {
    let test = "cluster_faults::namespaces::a_leader_with_a_full_file_system_is_replaced_and_recovers";
    if Apart::of(test) == Apart::Done {
        return;
    }
    let _lo = Namespaces::new(0);
    let small = tempfile::tempdir().expect("a directory");
    let mut members = Members::new(Wish::of(3, &TIMES)).await;
    // Give each member its own file system.
    for number in 0..3 {
        let place = small.path().join(number.to_string());
        fs::create_dir(&place).expect("a directory");
        let mut mount = std::process::Command::new("mount");
        let mounted = mount.args(["-t", "tmpfs", "-o", "size=320m", "tmpfs"]).arg(&place).status();
        assert!(mounted.is_ok_and(|status| status.success()), "the mount namespace is the test's own");
        members.move_home(number, &place.join("home"));
        // Each node keeps a reserve file, which it deletes to free space when its disk is full. Set
        // `disk.min_free` above the size of that file, so that the node still counts as low on space after
        // the deletion.
        members.set_flags(number, &["--disk.min_free", "67108864"]);
    }
    members.start_all().await;
    let load = clients(&members);
    sleep(Duration::from_secs(2)).await;
    for _ in 0..2 {
        let leader = members.leader().await;
        let filler = small.path().join(leader.to_string()).join("filler");
        fill(&filler);
        let next = successor(&members, leader).await;
        let height = members.height_of(next).await;
        members.reach(height + 10).await;
        let (code, reason) = members.answer(leader, "/health/ready").await.expect("RPC answers");
        assert!(code == 503 && lacks_disk(&members, leader).await, "{reason}");
        fs::remove_file(&filler).expect("it was written");
        let height = members.height().await;
        members.until("it follows again", || async { members.height_of(leader).await > height + 5 }).await;
    }
    verify_recovery(members, load).await;
}

/// Writes to `path` until the file system is completely full.
fn fill(path: &Path) {
    let mut file = fs::File::create(path).expect("a file");
    for length in [1 << 20, 4 << 10, 1] {
        let piece = vec![7; length];
        while file.write_all(&piece).is_ok() {}
    }
}
