//! Tests a slow, throttled or failing key service.

use std::time::Duration;

use baton_actors::production::executor::MAX_UNSIGNED;
use sim::{KeyFault, KeyPlan, cluster_run};

use super::{BLOCK_TIME, external, fill_to, include, published, set_fault_everywhere, start, term, view};
use crate::cluster::handoff::longest_gap;
use crate::cluster::highest_tip;

#[test]
fn a_slow_signer_delays_publication_but_not_commits() {
    for fault in [KeyFault::Slow(400), KeyFault::Throttled(450)] {
        cluster_run(1, move |seed| {
            let (mut cluster, net) = start(seed, external(&[]));
            cluster.pass(BLOCK_TIME / 2);
            set_fault_everywhere(&cluster, Some(fault));
            cluster.reach(7);
            assert_eq!(published(&cluster, &net).last(), Some(&3), "{fault:?}");
            assert!(cluster.machine(0).ledger.tip().0 <= 3, "{fault:?}");
            set_fault_everywhere(&cluster, None);
            cluster.reach(12);
            assert!(published(&cluster, &net).is_superset(&(4..=11).collect()), "{fault:?}");
            assert!(longest_gap(&cluster, 3) <= 1.2, "{fault:?}");
            cluster.come_to_rest();
        });
    }
}

#[test]
fn production_pauses_at_the_bound_with_a_reason_and_resumes() {
    cluster_run(2, |seed| {
        let (mut cluster, _) = start(seed, external(&[]));
        cluster.pass(BLOCK_TIME / 2);
        let leader = cluster.wait_for_leader();
        set_fault_everywhere(&cluster, Some(KeyFault::Away));
        cluster.pass(BLOCK_TIME * 10);
        assert_eq!(highest_tip(&cluster).0, 3 + MAX_UNSIGNED as u64 + 1);
        let pause = view(&mut cluster, leader).pause.expect("a reason");
        assert!(pause.contains("not signed") && pause.contains("is unreachable"), "{pause}");
        set_fault_everywhere(&cluster, None);
        include(&mut cluster, 12);
        assert_eq!(view(&mut cluster, leader).pause, None);
        cluster.come_to_rest();
    });
}

#[test]
fn a_leader_that_alone_loses_its_signer_hands_over() {
    for fault in [KeyFault::Away, KeyFault::LosesReplies] {
        cluster_run(3, move |seed| {
            let (mut cluster, _) = start(seed, external(&[]));
            let (leader, before, since) = (cluster.wait_for_leader(), term(&cluster), cluster.elapsed());
            cluster.machine(leader).key_service.set_fault(Some(fault));
            include(&mut cluster, 12);
            assert!(cluster.elapsed() - since < Duration::from_secs(8), "{fault:?}: {}", cluster.describe());
            assert_ne!(cluster.leader(), Some(leader), "{fault:?}");
            assert_eq!(term(&cluster), before + 1, "{fault:?}");
            cluster.come_to_rest();
        });
    }
}

#[test]
fn leadership_does_not_circle_while_all_signers_are_down() {
    for fault in [KeyFault::Away, KeyFault::LosesReplies] {
        cluster_run(4, move |seed| {
            let (mut cluster, _) = start(seed, external(&[]));
            let before = term(&cluster);
            set_fault_everywhere(&cluster, Some(fault));
            cluster.pass(Duration::from_secs(15));
            assert_eq!(term(&cluster), before, "{fault:?}");
            assert!(highest_tip(&cluster).0 <= 3 + MAX_UNSIGNED as u64 + 1, "{fault:?}");
            set_fault_everywhere(&cluster, None);
            include(&mut cluster, 12);
            cluster.come_to_rest();
        });
    }
}

#[test]
fn slow_signatures_for_da_do_not_delay_headers() {
    cluster_run(5, |seed| {
        let (mut cluster, net) = start(seed, external(&[]));
        set_fault_everywhere(&cluster, Some(KeyFault::SlowBackground(1_500)));
        for height in 4..=15 {
            fill_to(&mut cluster, height);
            cluster.pass(BLOCK_TIME / 4);
            assert_eq!(published(&cluster, &net).last(), Some(&height));
        }
        assert!(cluster.machine(0).ledger.tip().0 <= 3, "the fault has no effect");
        include(&mut cluster, 5);
        set_fault_everywhere(&cluster, None);
        cluster.come_to_rest();
    });
}

#[test]
fn a_bad_signature_is_never_published() {
    cluster_run(6, |seed| {
        let (mut cluster, net) = start(seed, external(&[]));
        fill_to(&mut cluster, 5);
        // The header of block 5 is signed by then, and its blobs are not.
        cluster.pass(Duration::from_millis(2));
        set_fault_everywhere(&cluster, Some(KeyFault::BadSignature));
        cluster.pass(BLOCK_TIME * 10);
        assert_eq!(published(&cluster, &net).last(), Some(&5));
        assert!(cluster.machine(0).ledger.tip().0 < 5);
        set_fault_everywhere(&cluster, None);
        include(&mut cluster, 12);
        assert!(published(&cluster, &net).is_superset(&(6..=12).collect()));
        cluster.come_to_rest();
    });
}

#[test]
fn data_over_the_size_limit_needs_the_data_key() {
    for data_key_from in [Some(1), None] {
        cluster_run(7, move |seed| {
            let keys = KeyPlan { max_message_bytes: Some(4_096), data_key_from, ..external(&[]) };
            let (mut cluster, _) = start(seed, keys);
            let leader = cluster.wait_for_leader();
            cluster.submit(leader, &format!("large={}", "v".repeat(6_000)));
            cluster.reach(12);
            assert_eq!(cluster.machine(0).ledger.data().len(), usize::from(data_key_from.is_some()));
            cluster.come_to_rest();
        });
    }
}

/// Hazard K4.
#[test]
fn a_transaction_that_the_key_cannot_sign_waits_for_the_data_key() {
    cluster_run(7, |seed| {
        let (mut cluster, _) =
            start(seed, KeyPlan { max_message_bytes: Some(4_096), data_key_from: Some(80), ..external(&[]) });
        let leader = cluster.wait_for_leader();
        for (key, bytes) in [("a", 3_000), ("b", 3_000), ("large", 6_000)] {
            cluster.submit(leader, &format!("{key}={}", "v".repeat(bytes)));
        }
        cluster.reach(100);
        let heights: Vec<_> = cluster.machine(0).ledger.data().into_keys().map(|height| height.0).collect();
        assert!(matches!(heights[..], [..80, ..80, 80]), "{heights:?}");
        cluster.come_to_rest();
    });
}
