//! Tests that a cluster rejects foreign nodes.
//!
//! One such node has a TLS certificate from another authority. Another has the cluster's sequencer key, but
//! belongs to a different cluster.

use sim::process::{Child, free_ports};

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_with_a_foreign_certificate_is_excluded_until_fixed() {
    let (mut members, load) = under_load(Wish { tls: true, ..Wish::of(3, &TIMES) }).await;
    let leader = members.leader().await;
    let stranger = (leader + 1) % 3;
    members.terminate(stranger).await;
    members.certify_elsewhere(stranger).await;
    members.start(stranger, &[]);
    // Both sides log the refusal, and the other members continue.
    let refused = |number| is_refused(&members, number, Cause::Certificate);
    members.until("the stranger's line", || async { refused(stranger) }).await;
    let others = || (0..3).filter(|number| *number != stranger);
    members.until("another member's line", || async { others().any(refused) }).await;
    let height = members.height().await;
    members.reach(height + 10).await;
    assert!(members.height_of(stranger).await < height, "it follows without a certificate");
    let known = members.get(stranger, "/raft/node").await.expect("it answers");
    assert_ne!(known["role"], "leader", "{known}");
    // With a valid certificate, the member follows again.
    members.terminate(stranger).await;
    members.recertify(stranger).await;
    members.start(stranger, &[]);
    members.until("it follows", || async { members.height_of(stranger).await > height + 10 }).await;
    verify_recovery(members, load).await;
}

/// A second cluster is started by mistake from the same genesis and key. The two clusters must stay separate.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stray_node_with_the_same_key_does_not_affect_the_cluster() {
    let (mut members, load) = under_load(Wish { later: 1, ..Wish::of(3, &TIMES) }).await;
    // The fourth node has the same genesis and key, and forms its own cluster.
    let address = format!("127.0.0.1:{}", free_ports(1));
    let log = tempfile::NamedTempFile::new().expect("a temporary file");
    let arguments = ["da", "--listen", &address, "--block-time", "200ms"].map(str::to_owned);
    let _own_da = Child::start("da", &arguments, &[], log.path());
    let url = format!("http://{address}");
    let alone = ["--raft.join", "", "--evnode.da.address", &url];
    members.set_flags(3, &alone);
    members.found_alone(3).await;
    members.start(3, &[]);
    members
        .until("the stray node makes blocks of its own", || async { members.height_of(3).await > 5 })
        .await;
    let ours = members.get(0, "/raft/node").await.expect("it answers");
    let strays = members.get(3, "/raft/node").await.expect("it answers");
    assert_ne!(ours["cluster_id"], strays["cluster_id"]);
    // An attempt to add the node is refused, and the error names the node's own cluster.
    let leader = members.leader().await;
    let added = format!("n3@{}", members.cluster_address(3));
    let (code, output) = members.command(leader, &["cluster", "add", &added]).await;
    let other = strays["cluster_id"].as_str().expect("it has a cluster");
    assert!(code == Some(64) && output.contains(other), "{code:?} {output}");
    // The node stays separate even when configured to join, because a store never changes its cluster.
    members.terminate(3).await;
    members.set_flags(3, &alone[2..]);
    members.start(3, &[]);
    let height = members.height_of(leader).await;
    members.reach(height + 20).await;
    let voters = members.get(leader, "/raft/node").await.expect("it answers");
    assert_eq!(voters["voters"].as_array().map(Vec::len), Some(3), "{voters}");
    assert_eq!(voters["learners"].as_array().map(Vec::len), Some(0), "{voters}");
    members.kill(3).await;
    members.set_flags(3, &[]);
    members.replace_disk(3).await;
    verify_recovery(members, load).await;
}
