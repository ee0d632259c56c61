//! A signed later block in the archive prevents a confirmation, and nothing else there does (P13).

use std::time::Duration;

use baton_actors::retention::archive::{HEAD, NEWEST};
use baton_actors::retention::archiver::Retention;
use baton_messages::chain::{P2pSignedHeader, SignedHeader};
use baton_messages::types::{Hash, Height};
use futures::executor::block_on;
use sim::{Bucket, Cluster, ClusterPlan, Machine, cluster_run};

use super::highest_tip;
use super::tips::{assert_refuses, restart_all, signed_by};

const SECOND: Duration = Duration::from_secs(1);

fn start(count: usize) -> (Cluster, Bucket) {
    let mut cluster = Cluster::of(count, 1, ClusterPlan::default());
    let bucket = Bucket::default();
    cluster.machine(0).use_archive(bucket.setup(Retention::default()));
    (0..count).for_each(|index| cluster.restart(index));
    cluster.reach_everywhere(20);
    (cluster, bucket)
}

fn stop(cluster: &mut Cluster) {
    (0..cluster.len()).for_each(|index| cluster.kill(index));
    // Requests that are in flight end.
    cluster.pass(SECOND);
}

/// Writes a run of consecutive headers, without data.
pub(super) fn put_run(bucket: &Bucket, name: &str, headers: &[SignedHeader]) {
    let mut run = headers[0].header.height.0.to_be_bytes().to_vec();
    for signed in headers {
        let header = P2pSignedHeader { signed: signed.clone(), da_height_hint: 0 }.encode();
        run.extend(u32::try_from(header.len()).expect("a header is short").to_be_bytes());
        run.extend(header);
        run.extend(0_u32.to_be_bytes());
    }
    run.extend(Hash::of(&run).0);
    bucket.lock().objects.insert(name.to_owned(), run.into());
}

/// Changes the head, which is unsigned.
pub(super) fn claim(bucket: &Bucket, last: u64, network: &str) {
    let mut head = bucket.head();
    head.last = Height(last);
    head.da_network = Some(network.to_owned());
    bucket.lock().objects.insert(HEAD.to_owned(), serde_json::to_vec(&head).expect("JSON").into());
}

/// Returns the time until the cluster has made three more blocks.
fn time_to_produce(cluster: &mut Cluster) -> Duration {
    let began = cluster.elapsed();
    cluster.reach(highest_tip(cluster).0 + 3);
    cluster.elapsed() - began
}

#[test]
fn a_later_block_in_the_archive_stops_a_start() {
    for count in [1, 3] {
        cluster_run(1, move |_| {
            let (mut cluster, bucket) = start(count);
            stop(&mut cluster);
            put_run(&bucket, NEWEST, &[signed_by(&cluster.machine(0), 1_000)]);
            (0..count).for_each(|index| cluster.restart(index));
            assert_refuses(&mut cluster, 0, "the archive has block 1000, which this node lacks");
            bucket.lock().fails = true;
            cluster.pass(30 * SECOND);
            assert_refuses(&mut cluster, 0, "the archive has block 1000");
        });
    }
}

#[test]
fn an_old_disk_learns_the_network_from_the_archive() {
    cluster_run(1, |_| {
        let (mut cluster, bucket) = start(1);
        stop(&mut cluster);
        block_on(cluster.machine(0).open().keep_da_network("first")).unwrap();
        put_run(&bucket, NEWEST, &[signed_by(&cluster.machine(0), 1_000)]);
        claim(&bucket, 1_000, "second");
        cluster.restart(0);
        assert_refuses(&mut cluster, 0, "the chain has moved to the DA network \"second\"");
    });
}

#[test]
fn the_oldest_archived_block_counts_after_a_rotation() {
    cluster_run(1, |_| {
        let (mut cluster, bucket) = start(1);
        stop(&mut cluster);
        put_run(&bucket, "blocks/000000/000000000512", &[signed_by(&cluster.machine(0), 512)]);
        put_run(&bucket, NEWEST, &[signed_by(&Machine::new(99), 513)]);
        let mut head = bucket.head();
        head.first = Height(512);
        head.sealed = Height(512);
        head.last = Height(513);
        bucket.lock().objects.insert(HEAD.to_owned(), serde_json::to_vec(&head).unwrap().into());
        cluster.restart(0);
        assert_refuses(&mut cluster, 0, "the archive has block 512");
    });
}

#[test]
fn an_unknown_key_counts_after_the_removed_blocks() {
    cluster_run(1, |_| {
        let (mut cluster, bucket) = start(1);
        stop(&mut cluster);
        put_run(&bucket, "blocks/000000/000000000512", &[signed_by(&Machine::new(99), 512)]);
        put_run(&bucket, NEWEST, &[signed_by(&Machine::new(99), 513)]);
        let mut head = bucket.head();
        head.first = Height(512);
        head.sealed = Height(512);
        head.last = Height(513);
        bucket.lock().objects.insert(HEAD.to_owned(), serde_json::to_vec(&head).unwrap().into());
        cluster.restart(0);
        assert_refuses(&mut cluster, 0, "the archive has block 512");
        bucket.lock().fails = true;
        cluster.pass(30 * SECOND);
        assert_refuses(&mut cluster, 0, "the archive has block 512");
    });
}

#[test]
fn a_short_outage_hides_no_block_of_the_archive() {
    cluster_run(1, |_| {
        let (mut cluster, bucket) = start(1);
        stop(&mut cluster);
        put_run(&bucket, NEWEST, &[signed_by(&cluster.machine(0), 1_000)]);
        bucket.lock().fails = true;
        cluster.restart(0);
        cluster.pass(5 * SECOND);
        bucket.lock().fails = false;
        assert_refuses(&mut cluster, 0, "the archive has block 1000");
    });
}

#[test]
fn forged_content_of_the_archive_delays_no_start() {
    cluster_run(1, |_| {
        let (mut cluster, bucket) = start(1);
        let machine = cluster.machine(0);
        let mut unsigned = signed_by(&machine, 1_000);
        unsigned.signature = signed_by(&machine, 1_001).signature;
        // The last one is of a branch that was given up, and that the chain has passed.
        for header in [unsigned, signed_by(&Machine::new(99), 1_000), signed_by(&machine, 3)] {
            stop(&mut cluster);
            put_run(&bucket, NEWEST, &[header]);
            claim(&bucket, 1_000, "elsewhere");
            cluster.restart(0);
            assert!(time_to_produce(&mut cluster) < 5 * SECOND);
        }
    });
}

#[test]
fn an_unreachable_archive_delays_a_start_but_no_failover() {
    for hangs in [true, false] {
        cluster_run(1, move |_| {
            let (mut cluster, bucket) = start(3);
            bucket.lock().hangs = hangs;
            bucket.lock().fails = !hangs;
            restart_all(&mut cluster);
            let delay = time_to_produce(&mut cluster);
            assert!(delay > 9 * SECOND && delay < 15 * SECOND, "{delay:?}");
            for _ in 0..3 {
                let leader = cluster.wait_for_leader();
                cluster.kill(leader);
                assert!(time_to_produce(&mut cluster) < 4 * SECOND);
                cluster.restart(leader);
                cluster.pass(2 * SECOND);
            }
        });
    }
}

#[test]
fn a_thief_with_the_bucket_stops_no_rolling_restart() {
    cluster_run(1, |_| {
        let (mut cluster, bucket) = start(3);
        for index in 0..3 {
            cluster.kill(index);
            put_run(&bucket, NEWEST, &[signed_by(&cluster.machine(0), 1_000)]);
            claim(&bucket, 1_000, "elsewhere");
            cluster.restart(index);
            cluster.pass(SECOND);
            cluster.reach_everywhere(highest_tip(&cluster).0 + 3);
        }
    });
}

#[test]
fn an_operator_overrules_the_archive() {
    cluster_run(1, |_| {
        let (mut cluster, bucket) = start(1);
        stop(&mut cluster);
        put_run(&bucket, NEWEST, &[signed_by(&cluster.machine(0), 1_000)]);
        cluster.restart(0);
        let code = assert_refuses(&mut cluster, 0, "the archive has block 1000");
        cluster.machine(0).confirm_tips(true, &code);
        restart_all(&mut cluster);
        assert!(time_to_produce(&mut cluster) < 5 * SECOND);
    });
}
