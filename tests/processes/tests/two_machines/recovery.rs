//! `baton recover` and `baton backup` on a machine with a vote record.

use super::*;

async fn expect(members: &Members, number: usize, words: &[&str], code: i32, text: &str) {
    let (found, output) = members.command(number, words).await;
    assert!(found == Some(code) && output.contains(text), "{words:?}: {found:?}: {output}");
}

async fn until_trouble(members: &Members, number: usize, text: &str) {
    let shows = || async { members.command(number, &["cluster", "status"]).await.1.contains(text) };
    members.until(text, shows).await;
}

/// Backs up a stopped member, and restores that backup to a new home.
async fn restore(members: &Members, number: usize, store: &RecordStore, text: &str) {
    let [backup, home] =
        ["backup", "home"].map(|name| store.file(&format!("{name}{number}")).display().to_string());
    expect(members, number, &["backup", "create", &backup, "--with-key"], 0, "backed up").await;
    let restore = ["backup", "restore", &backup, "--others-are-gone", "--home", &home];
    let output =
        tokio::process::Command::new(sim::process::baton()).args(restore).output().await.expect("it runs");
    assert!(output.status.success() && String::from_utf8_lossy(&output.stderr).contains(text), "{output:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_reads_and_fences_the_vote_record() {
    let Some(programs) = RecordStore::programs("a_recovery_reads_and_fences_the_vote_record") else { return };
    let store = RecordStore::start(StoreKind::Etcd, programs, None).await;
    let mut wish =
        Wish::of(2, &[&CALM_FLAGS[..], &["--node.block_time=200ms", "--da.block_time=1s"]].concat());
    wish.flags.extend(store.flags());
    let mut members = Members::new(wish).await;
    members.start_all().await;
    until_either_may_fail(&members).await;
    let (ahead, behind) = (0, 1);
    members.kill(behind).await;
    advance(&members, ahead, 5).await;
    members.kill(ahead).await;
    members.start(behind, &[]);
    until_trouble(&members, behind, "start the other machine").await;
    members.kill(behind).await;

    // Without DA, only the record knows of the later blocks.
    let recover = ["recover", "--at=1", "--others-are-gone", "--unreachable-ok", "--da.address="];
    expect(&members, behind, &recover, 78, "start the other machine").await;

    store.signal(Signal::STOP);
    expect(&members, ahead, &recover[..3], 75, "cannot be read").await;
    store.signal(Signal::CONT);
    let is_recovered = || async { members.command(ahead, &recover[..3]).await.0 == Some(0) };
    members.until("a recovery", is_recovered).await;
    restore(&members, behind, &store, "was not erased").await;
    expect(&members, behind, &recover, 78, "recovered already").await;
    members.start(behind, &[]);
    until_trouble(&members, behind, "not the one in the membership").await;
    members.kill(behind).await;

    // The new cluster takes the place of the fence.
    members.start(ahead, &[]);
    members.replace_disk(behind).await;
    members.start(behind, &[]);
    let promote = ["cluster", "promote", members.name(behind)];
    members.until("a second voter", || async { members.command(ahead, &promote).await.0 == Some(0) }).await;
    until_either_may_fail(&members).await;

    // A restore takes the record from the backup's cluster.
    members.kill(ahead).await;
    members.kill(behind).await;
    restore(&members, ahead, &store, "erased the vote record").await;
    members.start(behind, &[]);
    until_trouble(&members, behind, "the record was deleted").await;
}
