//! A member that has only the key from before a rotation.

use sim::process::Members;

use super::rotation::{rotatable, rotate};
use super::{run, wish};

/// Repeats a command on the leader until it ends with `code`, and prints `text`.
async fn at_leader(members: &Members, words: &[&str], code: i32, text: &str) {
    let ends = || async {
        let (found, output) = members.command(members.leader().await, words).await;
        found == Some(code) && output.contains(text)
    };
    members.until(text, ends).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_doctor_and_promote_name_the_missing_key() {
    let mut cluster = rotatable(wish(3, &[])).await;
    let new = run(&cluster.members, 0, &["keys", "add", "--generate", "--insecure-fast-kdf"]).await;
    let from = cluster.members.home(0).signer_directory().join("keys").join(&new).display().to_string();
    let add = ["keys", "add", "--signer-from", &from];
    run(&cluster.members, 1, &add).await;
    cluster.start_all().await;
    let check = ["keys", "rotate", &new, "--check"];
    cluster
        .members
        .until("a majority", || async { cluster.members.command(0, &check).await.0 == Some(0) })
        .await;
    let first = rotate(&cluster, &new).await.expect("two of three have the key");
    let members = &mut cluster.members;
    members.reach_everywhere(first).await;

    let backup = members.home(2).root().with_file_name("backup").display().to_string();
    let create = ["backup", "create", &backup, "--with-key"];
    for (words, wanted) in [(&create[..], 78), (&create[..3], 0)] {
        let (code, output) = members.command(2, words).await;
        assert!(code == Some(wanted) && output.contains(&new), "{words:?}: {code:?}: {output}");
    }

    let lacks = format!("lacks the proposer's key {new}");
    at_leader(members, &["cluster", "demote", "n2", "--force"], 0, "learner").await;
    at_leader(members, &["cluster", "promote", "n2"], 64, &lacks).await;
    at_leader(members, &["cluster", "replace", "n1", "n2"], 64, &lacks).await;
    members.terminate(2).await;
    let (code, output) = members.command(2, &["doctor"]).await;
    assert!(code == Some(78) && output.contains(&lacks), "{code:?}: {output}");

    run(members, 2, &add).await;
    members.start(2, &[]);
    at_leader(members, &["cluster", "promote", "n2"], 0, "voter").await;
}
