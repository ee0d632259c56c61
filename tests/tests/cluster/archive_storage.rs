//! Tests the archive in buckets with cold storage, and with versions.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_actors::retention::archive::{HEAD, NEWEST, PROFILE};
use baton_actors::retention::archiver::{Retention, Setup};
use baton_messages::types::Height;
use sim::cluster_run;

use super::archive::{archive, start, until};
use super::highest_tip;

#[test]
fn checks_skip_cold_objects_and_find_lost_ones() {
    const LOST: &str = "blocks/000000/000000000016";
    for keep_blocks in [None, Some(80)] {
        cluster_run(1, move |seed| {
            let (mut cluster, bucket) = start(seed, keep_blocks, 0);
            let setup =
                Setup { check_interval: Duration::from_secs(5), ..bucket.setup(Retention::default()) };
            cluster.machine(0).use_archive(setup.clone());
            archive(&mut cluster, &bucket, 135);
            let mut old = bucket.lock().objects.clone();
            old.retain(|name, _| name != HEAD && name != NEWEST);
            bucket.lock().cold = old.into_keys().collect();
            until(&mut cluster, &bucket, "a check", |head| head.check.cold.is_some());
            archive(&mut cluster, &bucket, 100);
            assert_eq!((bucket.head().lost(), setup.metrics.failing.get()), (None, 0));
            let cold = bucket.lock().cold.clone();
            assert!(cold.contains(LOST) && !cold.contains(PROFILE), "{cold:?}");

            bucket.lock().objects.remove(LOST);
            if keep_blocks.is_some() {
                assert!(cluster.reader(0).pruned() > Height(64), "pruning continues");
                assert!(
                    !cold.contains("blocks/000000/000000000064"),
                    "only blocks that were read back are pruned"
                );
                until(&mut cluster, &bucket, "a report", |head| {
                    head.lost() == Some((Height(16), Height(31)))
                });
            } else {
                until(&mut cluster, &bucket, "a repair", |_| bucket.lock().objects.contains_key(LOST));
            }
        });
    }
}

#[test]
fn an_idle_chain_leaves_few_versions() {
    cluster_run(2, |seed| {
        let (mut cluster, bucket) = start(seed, None, 0);
        let setup =
            Setup { snapshot_interval: Duration::from_secs(3_600), ..bucket.setup(Retention::default()) };
        cluster.machine(0).use_archive(setup.clone());
        archive(&mut cluster, &bucket, 100);
        assert_eq!(bucket.head().idle_seconds, None);
        bucket.lock().versions = Some(BTreeMap::new());
        until(&mut cluster, &bucket, "an idle head", |head| head.idle_time() == setup.idle_interval);
        bucket.lock().versions = Some(BTreeMap::new());
        cluster.pass(setup.idle_interval * 4 + setup.interval * 8);
        let versions = bucket.lock().versions.clone().unwrap_or_default();
        assert_eq!((versions[HEAD], versions[NEWEST]), (4, 4), "{versions:?}");

        let (leader, before) = (cluster.wait_for_leader(), highest_tip(&cluster));
        cluster.submit(leader, "key=value");
        cluster.pass(setup.interval * 3);
        assert!(bucket.head().last > before.next(), "a transaction does not wait");
    });
}
