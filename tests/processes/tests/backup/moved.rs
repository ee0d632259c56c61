//! New and restored nodes of a chain whose first blocks are only on a former DA network.

use std::collections::BTreeSet;
use std::io::Write;

use baton_evm_engine::dev::{FIRST_KEY, Key};
use baton_messages::chain::DaHeaderEnvelope;
use sim::process::{DaNetwork, Eth, free_ports};
use tempfile::{NamedTempFile, TempDir};

use super::archive::{Newcomer, SHORT_HISTORY};
use super::*;

/// An Ethereum chain of one sequencer that prunes, with an archive.
struct Chain {
    sequencer: Newcomer,
    archive: TempDir,
    passphrase: NamedTempFile,
}

fn private_file(text: &str) -> NamedTempFile {
    let mut file = NamedTempFile::new().expect("a private file");
    writeln!(file, "{text}").expect("a line is written");
    file
}

pub(super) fn da_flags(network: &DaNetwork) -> [String; 2] {
    [format!("--da.address={}", network.url), format!("--da.auth_token={}", network.write_token)]
}

/// Waits until the node has finalized `blocks` blocks above its present tip, and returns that height.
pub(super) async fn finalize(node: &Newcomer, blocks: u64) -> u64 {
    let status = node.until("production", |status| status["supervisor"]["grant"].is_u64()).await;
    let goal = status["tip"]["height"].as_u64().expect("a height") + blocks;
    node.until("finality", |status| status["da"]["included"].as_u64() >= Some(goal)).await;
    goal
}

impl Chain {
    /// Makes a stopped chain that has rotated its key, pruned the old key's blocks, and retired that key.
    async fn rotated_on([da, token]: [String; 2]) -> Self {
        let archive = tempfile::tempdir().expect("a directory");
        let passphrase = private_file("a passphrase for this test");
        let admin = Key::new(FIRST_KEY).expect("a constant is a key").address().to_string();
        let mut init = vec!["init", "--engine.kind=evm", "--fund-dev-accounts", "--insecure-fast-kdf"];
        init.extend(["--proposer-admin", &admin, "--signer.passphrase_file", show(passphrase.path())]);
        init.extend([&da, &token, "--archive.url", show(archive.path()), "--da.mempool_ttl=1"]);
        init.push("--node.prune_headers");
        init.extend(FAST);
        init.extend(SHORT_HISTORY.into_iter().filter(|flag| !flag.contains("join_blocks")));
        let sequencer = Newcomer::made_by(&init).await;
        let home = sequencer.home();
        let old = baton_runtime::keys::address(&baton_base::home::Home::new(&home))
            .expect("a key file")
            .to_string();
        let new = run_in(&home, 0, &["keys", "add", "--generate", "--insecure-fast-kdf"]).await.out;

        let running = sequencer.start(&[]);
        finalize(&sequencer, 1).await;
        let admin_key = private_file(&FIRST_KEY.to_string());
        run_in(&home, 0, &["keys", "rotate", new.trim(), "--key-file", show(admin_key.path())]).await;
        let rotated = finalize(&sequencer, 1).await;
        let eth = Eth::new(sequencer.port + 1);
        let is_pruned = async {
            while eth.ask("eth_getBlockReceipts", json!([format!("{rotated:#x}")])).await.is_ok() {
                finalize(&sequencer, 10).await;
            }
        };
        tokio::time::timeout(PATIENCE, is_pruned).await.expect("the sequencer prunes");
        run_in(&home, 0, &["keys", "retire", &old]).await;
        running.kill().await;
        Self { sequencer, archive, passphrase }
    }

    /// Restores the stopped sequencer with its current key, from the first block on, and waits for a new final block.
    async fn restore_on(&self, network: &DaNetwork) -> (Newcomer, Child) {
        let [da, token] = da_flags(network);
        let keys = self.sequencer.home().join("config");
        // The guard may be ahead of the archive.
        fs::remove_file(keys.join("guard")).expect("the sequencer has a guard");
        let mut restore = vec!["backup", "restore", show(self.archive.path()), &da, &token];
        restore.extend([
            "--signer-from",
            show(&keys),
            "--signer.passphrase_file",
            show(self.passphrase.path()),
        ]);
        restore.extend(["--others-are-gone", "--archive.restore_without_peers", "--node.keep_blocks=0"]);
        restore.push("--node.prune_headers=false");
        let restored = Newcomer::made_by(&restore).await;
        let running = restored.start(&["--snapshot.join_blocks=0"]);
        finalize(&restored, 1).await;
        (restored, running)
    }

    async fn new_full_node(&self, network: &DaNetwork) -> Newcomer {
        let [da, token] = da_flags(network);
        let url = show(self.archive.path());
        Newcomer::made_by(&["init", "--node.aggregator=false", "--archive.url", url, &da, &token]).await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_nodes_finalize_a_pruned_chain_that_has_moved() {
    let present = DaNetwork::strict().await;
    let [da, token] = da_flags(&present);
    // Strict servers share one network id, and each other server has its own.
    let address = format!("127.0.0.1:{}", free_ports(1));
    let log = private_file("");
    let _former = Child::start("da", &["da", "--listen", &address].map(str::to_owned), &[], log.path());
    let chain = Chain::rotated_on([format!("--da.address=http://{address}"), token]).await;
    run_in(&chain.sequencer.home(), 0, &["da", "move", "--yes", &da]).await;
    let running = chain.sequencer.start(&[&da]);
    let goal = finalize(&chain.sequencer, 1).await;
    let head = chain.archive.path().join("head.json");
    let is_archived = |_: &Value| {
        let head: Value = serde_json::from_slice(&fs::read(&head).expect("a head")).expect("JSON");
        head["included"].as_u64() >= Some(goal)
    };
    chain.sequencer.until("the upload", is_archived).await;

    let full = chain.new_full_node(&present).await;
    let _following = full.start(&["--snapshot.join_blocks=0"]);
    full.until("finality", |status| status["da"]["included"].as_u64() >= Some(goal)).await;

    running.kill().await;
    let (_restored, running) = chain.restore_on(&present).await;
    running.kill().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retired_key_holds_up_no_restore_on_a_reset_network() {
    let (former, present) = (DaNetwork::strict().await, DaNetwork::strict().await);
    let chain = Chain::rotated_on(da_flags(&former)).await;
    let (restored, _running) = chain.restore_on(&present).await;
    let goal = finalize(&restored, 1).await;

    // The network has kept its id, so a full node needs the command.
    let full = chain.new_full_node(&present).await;
    let following = full.start(&["--snapshot.join_blocks=0"]);
    full.until("the chain", |status| status["tip"]["height"].as_u64() >= Some(goal)).await;
    following.kill().await;
    let moved = run_in(&full.home(), 0, &["da", "move", "--yes"]).await;
    assert!(moved.out.contains("the chain continues"), "{moved:?}");
    let _following = full.start(&["--snapshot.join_blocks=0"]);
    full.until("finality", |status| status["da"]["included"].as_u64() >= Some(goal)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reset_network_gets_the_blocks_below_a_restores_snapshot() {
    let (former, present) = (DaNetwork::strict().await, DaNetwork::strict().await);
    let (archive, passphrase) =
        (tempfile::tempdir().expect("a directory"), private_file("a passphrase for this test"));
    let ([da, token], key) = (da_flags(&former), ["--signer.passphrase_file", show(passphrase.path())]);
    let mut init = vec!["init", "--insecure-fast-kdf", "--archive.url", show(archive.path()), &da, &token];
    init.extend(["--snapshot.interval=20", "--archive.snapshot_interval=0s", "--sequencer.replay_window=5"]);
    init.extend(["--da.mempool_ttl=1", "--da.namespace=chaos-headers", "--da.data_namespace=chaos-data"]);
    let sequencer = Newcomer::made_by(&[&init[..], &FAST, &key].concat()).await;
    let running = sequencer.start(&[]);
    sequencer.until("an upload", |status| status["cluster"]["archive"]["snapshot"].as_u64() > Some(0)).await;
    running.kill().await;

    let (keys, [da, token]) = (sequencer.home().join("config"), da_flags(&present));
    // The guard may be ahead of the archive.
    fs::remove_file(keys.join("guard")).expect("the sequencer has a guard");
    let mut restore =
        vec!["backup", "restore", show(archive.path()), &da, &token, "--signer-from", show(&keys)];
    restore.extend(["--others-are-gone", "--archive.restore_without_peers"]);
    let restored = Newcomer::made_by(&[&restore[..], &key].concat()).await;
    let _running = restored.start(&[]);
    let goal = finalize(&restored, 1).await;
    assert!(restored.log().contains("imported a snapshot"), "{}", restored.log());
    let has_all_headers = async || {
        let [headers, _] = present.blobs().await;
        let heights = headers
            .iter()
            .filter_map(|blob| Some(DaHeaderEnvelope::decode(blob).ok()?.signed.header.height.0));
        heights.filter(|height| *height <= goal).collect::<BTreeSet<_>>().into_iter().eq(1..=goal)
    };
    let reposted = async {
        while !has_all_headers().await {
            finalize(&restored, 1).await;
        }
    };
    tokio::time::timeout(PATIENCE, reposted).await.expect("DA gets every header");
}
