//! Rebuilds a pruning Ethereum cluster with forced inclusion from its archive, after DA has pruned its start.

use std::time::Duration;

use baton_evm_engine::dev::Key;
use sim::process::{DaNetwork, Eth, EthCluster, free_ports};
use tempfile::TempDir;

use super::ethereum::{mined, transfer};
use super::*;

/// Flags with which members prune, and take and archive snapshots, within seconds.
pub(super) const SHORT_HISTORY: [&str; 7] = [
    "--node.keep_blocks=20",
    "--sequencer.replay_window=10",
    "--snapshot.interval=20",
    "--snapshot.join_blocks=5",
    "--raft.snapshot_threshold=20",
    "--raft.trailing_logs=5",
    "--archive.snapshot_interval=0s",
];

/// A node that gets all but its ports from the archive.
pub(super) struct Newcomer {
    directory: TempDir,
    pub(super) port: u16,
}

impl Newcomer {
    /// Makes the home with this command.
    pub(super) async fn made_by(command: &[&str]) -> Self {
        let node =
            Self { directory: tempfile::tempdir().expect("a temporary directory"), port: free_ports(3) };
        let ports = (node.port..).zip(["rpc.address", "eth.address", "kv.listen"]);
        let ports: Vec<_> = ports.map(|(port, key)| format!("--{key}=127.0.0.1:{port}")).collect();
        let ports =
            ports.iter().map(String::as_str).chain(["--p2p.listen_address=", "--snapshot.join_blocks=5"]);
        run_in(&node.home(), 0, &[command, &ports.collect::<Vec<_>>()].concat()).await;
        node
    }

    pub(super) fn home(&self) -> std::path::PathBuf {
        self.directory.path().join("home")
    }

    pub(super) fn start(&self, flags: &[&str]) -> Child {
        let words = ["start", "--home", show(&self.home())]
            .iter()
            .chain(flags)
            .map(|&word| word.to_owned())
            .collect::<Vec<_>>();
        Child::start("newcomer", &words, &[], &self.directory.path().join("log"))
    }

    pub(super) fn log(&self) -> String {
        fs::read_to_string(self.directory.path().join("log")).unwrap_or_default()
    }

    /// Waits for a status, and returns it.
    pub(super) async fn until(&self, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
        let (http, began) =
            (baton_ports::http::bare().no_proxy().build().expect("a client"), tokio::time::Instant::now());
        loop {
            let status = async {
                http.get(format!("http://127.0.0.1:{}/status", self.port)).send().await?.json().await
            };
            let status: Value = status.await.unwrap_or_default();
            if holds(&status) {
                return status;
            }
            assert!(began.elapsed() < PATIENCE, "waited for {what}: {status}\n{}", self.log());
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

/// Waits until the leader reports a snapshot at `height` or above in the archive.
pub(super) async fn archive_snapshot(members: &Members, height: u64) {
    let is_there = || async {
        let status = members.status(members.leader().await).await.unwrap_or_default();
        status["cluster"]["archive"]["snapshot"].as_u64() >= Some(height)
    };
    members.until("a snapshot in the archive", is_there).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_key_and_the_archive_bring_a_pruned_chain_back() {
    const FORCED: &str = "--da.forced_inclusion_namespace=forced";
    let (archive, safe) =
        (tempfile::tempdir().expect("a directory"), tempfile::tempdir().expect("a directory"));
    let url = format!("--archive.url={}", archive.path().display());
    let mut network = DaNetwork::strict().await;
    let (da, token) =
        (format!("--da.address={}", network.url), format!("--da.auth_token={}", network.write_token));
    let mut wish =
        three_members(&[&SHORT_HISTORY[..], &[&url, FORCED, "--eth.min_tip=0", &da, &token]].concat());
    wish.genesis_flags.push("--forced-inclusion-epoch=20".to_owned());
    let genesis = EthCluster::genesis((0..2).map(|number| Key::of(number).address()));
    let mut cluster = EthCluster::start(wish, &genesis, &[]).await;
    let members = &cluster.members;
    let force = async |nonce| run(0, &["force", &transfer(1, nonce).to_string(), &da, &token, FORCED]).await;
    force(0).await;
    mined(members, &cluster.eth[0], &transfer(1, 0)).await;
    // The guard beside the key is older than every snapshot that the restore can take.
    for name in ["signer.json", "guard"] {
        fs::copy(members.home(0).signer().with_file_name(name), safe.path().join(name)).expect("a copy");
    }
    let revoke = async || members.command(0, &["cluster", "roster", "revoke", "carol"]).await.1;
    members
        .until("a revocation", || async { revoke().await.contains("carol is revoked, but is neither") })
        .await;
    for number in 0..3 {
        fs::write(members.home(number).data().join("moved.json"), r#"[["former",1000000]]"#).expect("a file");
    }
    let tail = network.height().await;
    archive_snapshot(members, members.height().await + 60).await;
    force(1).await;
    mined(members, &cluster.eth[0], &transfer(1, 1)).await;
    network.prune(tail).await;
    let (_, shown) = members.command(0, &["cluster", "status"]).await;
    assert!(shown.contains("archive  block"), "{shown}");

    let last = cluster.eth[0].block(cluster.eth[0].height().await).await;
    let (tip, passphrase) =
        (sim::process::quantity::<u64>(&last["number"]), members.home(0).root().with_file_name("passphrase"));
    archive_snapshot(members, tip).await;
    for number in 0..3 {
        cluster.members.kill(number).await;
        fs::remove_dir_all(cluster.members.home(number).root()).expect("the home exists");
    }
    force(2).await;
    let secrets = std::process::Command::new("grep")
        .args(["-rE", &format!("{}|priv_key|127.0.0.1", network.write_token), show(archive.path())])
        .status();
    assert_eq!(secrets.expect("grep is there").code(), Some(1));
    run(0, &["backup", "verify", show(archive.path())]).await;

    let key = ["--signer-from", show(safe.path()), "--signer.passphrase_file", show(&passphrase)];
    let restore =
        [&["backup", "restore", show(archive.path()), &da, &token, "--da.mempool_ttl=1"], &key[..]].concat();
    run_in(&safe.path().join("home"), 64, &restore).await.reports("--others-are-gone");
    let restore = [&restore[..], &["--others-are-gone"]].concat();
    let other = tempfile::tempdir().expect("a directory");
    run_in(&other.path().join("home"), 0, &restore).await.reports("only named nodes can join");
    let written = fs::read_to_string(other.path().join("home/config/evnode.yaml")).expect("a configuration");
    assert!(written.contains(r#"roster: "admission named""#), "{written}");
    let restored = Newcomer::made_by(&restore).await;
    let waiting = restored.start(&[]);
    let asks = |status: &Value| status["reasons"].to_string().contains("archive.restore_without_peers");
    restored
        .until("the question for full nodes", |status| {
            asks(status) && status["tip"]["height"].as_u64() >= Some(tip)
        })
        .await;
    let (members, eth) = (&cluster.members, Eth::new(restored.port + 1));
    assert!(restored.log().contains("imported a snapshot"), "{}", restored.log());
    run_in(&restored.home(), 75, &["cluster", "roster"]).await.reports("is restoring the chain");
    waiting.kill().await;
    let producing = restored.start(&["--archive.restore_without_peers", "--node.keep_blocks=2000"]);
    let status = restored.until("production", |status| status["supervisor"]["grant"].is_u64()).await;
    let trusted = format!(
        "--node.trusted_block={}:{}",
        status["tip"]["height"],
        status["tip"]["hash"].as_str().expect("a hash")
    );
    mined(members, &eth, &transfer(1, 2)).await;
    eth.get("eth_sendRawTransaction", json!([transfer(0, 0)])).await;
    mined(members, &eth, &transfer(0, 0)).await;
    assert!(run_in(&restored.home(), 0, &["cluster", "roster"]).await.out.contains("revoke carol"));
    restored
        .until("the signpost", |_| restored.log().contains("posted a header to the chain's former"))
        .await;
    // The node has produced from a snapshot. Older blocks come from the archive, and their receipts from a replay.
    restored.until("all history", |status| status["history"]["first"] == 1).await;
    mined(members, &eth, &transfer(1, 0)).await;
    drill(&restored, archive.path()).await;

    // This node executes every block from the genesis, and checks forced inclusion as far as DA reaches.
    let full =
        Newcomer::made_by(&["init", "--node.aggregator=false", &url, &da, &token, "--node.keep_blocks=0"])
            .await;
    let (_following, goal) = (full.start(&["--snapshot.join_blocks=0"]), eth.height().await);
    full.until("finality", |status| status["da"]["included"].as_u64() >= Some(goal)).await;
    let public = Eth::new(full.port + 1);
    mined(members, &public, &transfer(0, 0)).await;
    assert_eq!((public.block(tip).await, public.nonce(Key::of(1).address(), "latest").await), (last, 3));

    run_in(&safe.path().join("home"), 78, &restore).await.reports("a sequencer still runs");
    producing.kill().await;
    restore_without_da_and_snapshots(&mut network, archive.path(), &[&restore[..], &[&trusted]].concat())
        .await;
}

/// A drill begins with a snapshot, as the restore has, and fails for an archive that has lost its blocks.
async fn drill(live: &Newcomer, archive: &Path) {
    let [scratch, broken] = ["scratch", "broken"].map(|name| live.directory.path().join(name));
    let (home, drill) = (live.home(), ["backup", "drill", show(&scratch)]);
    let passed = run_in(&home, 0, &drill).await;
    assert!(passed.reports("checking the snapshot").out.contains("is the live chain's") && !scratch.exists());
    fs::create_dir(&broken).expect("a directory");
    for name in ["head.json", "profile.json"] {
        fs::copy(archive.join(name), broken.join(name)).expect("a copy");
    }
    let flags = ["--timeout=2s", "--archive.url", show(&broken)];
    run_in(&home, 70, &[&drill[..], &flags].concat()).await.reports("stops at block 0");
    run_in(&home, 64, &["backup", "drill", show(&home)]).await.reports("is not empty");
}

/// Final blocks stay final when `da.start_height` skips the pruned DA blocks. The trusted block is among them.
async fn restore_without_da_and_snapshots(
    network: &mut DaNetwork,
    archive: &std::path::Path,
    restore: &[&str],
) {
    let head: Value =
        serde_json::from_slice(&fs::read(archive.join("head.json")).expect("a head")).expect("JSON");
    fs::remove_dir_all(archive.join("snapshots")).expect("there are snapshots");
    let tail = network.height().await + 3;
    network.prune(tail).await;
    let (node, skip) = (Newcomer::made_by(restore).await, format!("--da.start_height={tail}"));
    let _running = node.start(&["--archive.restore_without_peers", &skip]);
    let status = node.until("the takeover", |status| status["supervisor"].is_object()).await;
    assert_eq!(status["da"]["included"], head["included"], "{status}");
}
