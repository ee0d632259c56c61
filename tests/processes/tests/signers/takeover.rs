//! Import and catch-up of chains with a rotated or an external key. A Baton node is the old sequencer.

use std::fs;
use std::path::PathBuf;

use baton_tools::import::judge::Refusal;
use baton_wiring::catch_up::plan::Wait;
use signer_fixtures::AwsKms;
use sim::process::{EthCluster, Follower, Members, Wish};

use super::rotation::{rotatable, rotate};
use super::{key_files, run, signer_at, start, wish};

/// Starts a single node and rotates to a second key file. Returns its address, and a directory with a copy of it.
async fn rotated() -> (EthCluster, String, PathBuf) {
    let mut cluster = rotatable(wish(1, &[])).await;
    let new = run(&cluster.members, 0, &["keys", "add", "--generate", "--insecure-fast-kdf"]).await;
    cluster.start_all().await;
    rotate(&cluster, &new).await.expect("the node has the key");
    // The node has loaded the key. Without the directory, its home looks like one from before the rotation.
    let home = cluster.members.home(0);
    let aside = home.root().with_file_name("new-key");
    fs::rename(home.signer_directory().join("keys").join(&new), &aside).expect("the key was added");
    (cluster, new, aside)
}

/// Pauses the node, and returns its last height once DA has it.
async fn run_out(members: &Members) -> u64 {
    members.until("a pause", || async { members.command(0, &["pause"]).await.0 == Some(0) }).await;
    let is_included = || async {
        let node = members.get(0, "/raft/node").await.unwrap_or_default();
        let status = members.complete_status(0).await;
        node["producing"] == false
            && node["applied"] == node["last_log"]
            && status["da"]["included"] == status["tip"]["height"]
    };
    members.until("every block on DA", is_included).await;
    members.height().await
}

/// Replaces the stopped node's home by an import of it, which follows the chain up to `last`.
async fn import(members: &mut Members, last: u64, flags: &[&str]) {
    let home = members.home(0).root();
    let old = home.with_file_name("old");
    fs::rename(home, &old).expect("the home exists");
    let from = format!("--from={}", old.display());
    run(members, 0, &["import", &from, "--raft.enable=false", "--engine.kv_roots=tree"]).await;
    members.set_flags(0, &[flags, &["--evnode.raft.enable=false"]].concat());
    members.start(0, &[]);
    let has_chain = || async {
        members
            .status(0)
            .await
            .is_some_and(|status| status["follow"]["executed"] == last && status["da"]["included"] == last)
    };
    members.until("the old chain", has_chain).await;
    members.terminate(0).await;
}

/// Finishes the import, and returns the signer of the next block.
async fn finish(members: &mut Members, last: u64) -> String {
    run(members, 0, &["import", "--finish", &format!("--at={last}"), "--old-key-stays"]).await;
    start(members, 0, &[]).await;
    members.drain().await;
    let signer = signer_at(&members.rpc_url(0), last + 1).await;
    members.verify().await;
    signer
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rotated_chain_is_imported_only_with_its_current_key() {
    let (mut cluster, new, aside) = rotated().await;
    let (members, eth) = (&mut cluster.members, format!("--eth.address={}", cluster.eth[0].server()));
    let last = run_out(members).await;
    members.terminate(0).await;
    import(members, last, &[&eth]).await;
    let (code, output) =
        members.command(0, &["import", "--finish", &format!("--at={last}"), "--old-key-stays"]).await;
    assert!(code == Some(78) && output.contains(&Refusal::MissingKey(new.clone()).to_string()), "{output}");

    // The home of ev-node's current sequencer has only the new key.
    let home = members.home(0);
    fs::remove_dir_all(home.root()).expect("the import made it");
    fs::rename(home.root().with_file_name("old"), home.root()).expect("the old home exists");
    fs::copy(aside.join("signer.json"), home.signer()).expect("the key exists");
    import(members, last, &[&eth]).await;
    assert_eq!(finish(members, last).await, new);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_chain_with_a_kms_key_is_imported() {
    let kms = AwsKms::start();
    let flags = [
        "--signer.signer_type=kms",
        "--signer.data_key_from=1",
        "--signer.kms.provider=aws",
        "--signer.kms.aws.key_id",
        AwsKms::ARN,
        "--signer.kms.aws.endpoint",
        &kms.endpoint(),
    ];
    let mut members = Members::new(Wish { env: kms.env(), ..wish(1, &flags) }).await;
    members.start_all().await;
    let last = run_out(&members).await;
    let address = signer_at(&members.rpc_url(0), last).await;
    members.terminate(0).await;
    // ev-node does not store the public key.
    fs::remove_file(members.home(0).signer_directory().join("signer.pub")).expect("init stored it");
    import(&mut members, last, &[]).await;
    let (code, output) = members.command(0, &["import", "--finish", &format!("--at={last}")]).await;
    assert!(code == Some(78) && output.contains(&Refusal::SharedKey.to_string()), "{output}");
    assert_eq!(finish(&mut members, last).await, address);
    assert!(key_files(members.home(0).root()).is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "part of `make nightly`"]
async fn a_restored_sequencer_waits_for_the_current_key() {
    let (mut cluster, new, aside) = rotated().await;
    let (flags, _) = cluster.full_node_flags();
    let (members, eth) = (&mut cluster.members, format!("--eth.address={}", cluster.eth[0].server()));
    let peer = members.peer_address(0).await;
    let mut full = Follower::of(
        &members.home(0).genesis(),
        &[("--p2p.peers", &peer)],
        &flags.each_ref().map(String::as_str),
    )
    .await;
    full.start();
    let last = run_out(members).await;
    full.execute(last).await;
    members.kill(0).await;
    fs::remove_dir_all(members.home(0).data()).expect("there was a store");
    let restore = ["--evnode.raft.enable=false", "--node.catchup_timeout=2m"];
    run(members, 0, &[&["init"], &restore[..]].concat()).await;
    members.set_flags(0, &[&restore[..], &[&eth, "--p2p.peers", &full.peer_address()]].concat());
    members.start(0, &[]);
    let reason = Wait::MissingKey(new.clone()).to_string();
    let names_key =
        || async { members.answer(0, "/health/ready").await.is_some_and(|(_, body)| body.contains(&reason)) };
    members.until("the missing key", names_key).await;
    members.terminate(0).await;

    run(members, 0, &["keys", "add", &format!("--signer-from={}", aside.display())]).await;
    members.start(0, &[]);
    full.execute(last + 3).await;
    assert_eq!(signer_at(&full.rpc_url(), last + 1).await, new);
    assert_eq!(full.status().await["follow"]["evidence"], 0);
    full.terminate().await;
    members.verify().await;
}
