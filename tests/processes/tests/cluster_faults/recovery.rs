//! Tests `baton recover` after the permanent loss of a majority.

use super::*;

/// Runs `baton recover` on a stopped member.
async fn recover(members: &Members, number: usize, words: &[&str]) -> (Option<i32>, String) {
    members.command(number, &[&["recover"], words].concat()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_of_three_members_recovers_without_losing_commits() {
    let mut members = Members::new(Wish::of(3, &TIMES)).await;
    members.start_all().await;
    let (left, lost) = (0, [1, 2]);
    // Clients post only to the member that will survive. The other members will lose their disks, and with
    // them any transactions in their queues.
    let load = Load::over(&[members.kv_url(left)], &members.oracle, 3, Duration::from_millis(20));
    members.reach(members.height().await + 10).await;

    // Let the surviving member fall behind. The test then tries the recovery twice. The first attempt must be
    // refused because the other members still run. The second attempt must be refused because DA has later
    // blocks.
    members.kill(left).await;
    let stopped = members.height().await;
    members
        .until("later blocks on DA", || async {
            let status = members.status(1).await.unwrap_or_default();
            status["da"]["included"].as_u64().is_some_and(|included| included > stopped + 5)
        })
        .await;
    let at = stopped.to_string();
    let (code, output) = recover(&members, left, &["--at", &at, "--others-are-gone"]).await;
    let answers = lost.iter().any(|number| output.contains(&members.cluster_address(*number)));
    assert!(code == Some(78) && answers, "{code:?}: {output}");
    members.terminate(1).await;
    members.terminate(2).await;
    let (code, output) = recover(&members, left, &["--at", &at, "--others-are-gone"]).await;
    assert!(code == Some(78) && output.contains("--signer-from"), "{code:?}: {output}");
    for number in 0..3 {
        members.start(number, &[]);
    }
    members.until("it is level", || async { members.height_of(left).await > stopped + 5 }).await;
    members.reach(members.height().await + 10).await;

    // Now the other members are lost with their disks.
    load.stop().await;
    let shown = members.height_of(left).await;
    for number in lost {
        members.kill(number).await;
        members.replace_disk(number).await;
    }
    members.kill(left).await;
    let (code, output) = recover(&members, left, &[]).await;
    assert!(code == Some(64) && output.contains("--at HEIGHT"), "{code:?}: {output}");
    let later = (shown + 1_000).to_string();
    let (code, output) = recover(&members, left, &["--at", &later, "--others-are-gone"]).await;
    assert!(code == Some(78) && output.contains(&later), "{code:?}: {output}");
    let at = shown.to_string();
    let (code, output) = recover(&members, left, &["--at", &at]).await;
    assert!(code == Some(64) && output.contains("--others-are-gone"), "{code:?}: {output}");
    let (code, output) = recover(&members, left, &["--at", &at, "--others-are-gone"]).await;
    assert_eq!(code, Some(0), "{output}");

    members.start(left, &[]);
    members.reach(shown + 5).await;
    assert_eq!(members.leader().await, left);
    let load = Load::over(&[members.kv_url(left)], &members.oracle, 3, Duration::from_millis(20));
    for number in lost {
        members.start(number, &[]);
        joined(&members, number).await;
    }
    let (code, output) = members.command(left, &["cluster", "promote", "n1", "n2"]).await;
    assert_eq!(code, Some(0), "{output}");
    members.kill(left).await;
    successor(&members, left).await;
    members.start(left, &[]);
    verify_recovery(members, load).await;
}

/// Both members with an engine are lost. The witness has every block but cannot produce.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_surviving_witness_recovers_the_chain_for_a_new_member() {
    let mut members = Members::new(Wish { witnesses: vec![2], later: 1, ..Wish::of(3, &TIMES) }).await;
    members.start_all().await;
    let load = Load::over(&[members.kv_url(0)], &members.oracle, 3, Duration::from_millis(20));
    members.reach(members.height().await + 10).await;
    load.stop().await;
    members.drain().await;
    let shown = members.height().await;
    for number in [0, 1, 2] {
        members.kill(number).await;
    }
    let at = shown.to_string();
    let words = ["--at", &at, "--others-are-gone"];
    let (code, output) = recover(&members, 2, &words).await;
    assert!(code == Some(75) && output.contains("--unreachable-ok"), "{code:?}: {output}");
    let url = members.da_url();
    let da = ["--da.address", &url, "--da.namespace", "chaos-headers"];
    let (code, output) = recover(&members, 2, &[&words[..], &da].concat()).await;
    assert_eq!(code, Some(0), "{output}");
    members.start(2, &[]);
    members.set_flags(3, &["--raft.join", &members.cluster_address(2)]);
    members.start(3, &[]);
    joined(&members, 3).await;
    let (code, output) = members.command(2, &["cluster", "promote", "n3", "--force"]).await;
    assert_eq!(code, Some(0), "{output}");
    assert_eq!(members.leader().await, 3);
    members.reach(shown + 5).await;
}
