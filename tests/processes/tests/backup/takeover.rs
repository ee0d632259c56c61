//! The state that blocks do not record: forced-inclusion position, pause and queue.

use baton_messages::types::Height;
use baton_runtime::place::open_options;
use baton_storage::Store;
use sim::process::Follower;

use super::*;

const FORCED: [&str; 2] = ["--da.forced_inclusion_namespace=forced", "--engine.kv_roots=testapp"];
const EPOCH_BLOCKS: usize = 50;

async fn back_up(site: &Site) {
    let backup = site.home.root().with_file_name("backup");
    run_in(site.home.root(), 0, &["backup", "create", show(&backup), "--with-key"]).await;
    run(0, &["backup", "verify", show(&backup)]).await;
}

/// Replaces the node by a restored one, and starts that.
async fn restore(site: &Site, flags: &[&str]) -> Child {
    let (home, backup) = (site.home.root(), site.home.root().with_file_name("backup"));
    fs::remove_dir_all(home).expect("the home exists");
    run_in(home, 0, &[&["backup", "restore", show(&backup), "--others-are-gone"], flags].concat()).await;
    start(home, &site.log())
}

/// Lets a restored node without a peer take over at `tip`.
async fn finish(site: &Site, node: Child, tip: u64) -> Child {
    let (home, progress) = (site.home.root(), format!("restoring the chain, and has block {tip} "));
    let is_shown = || async {
        let status = run_in(home, 75, &["cluster", "status"]).await.err;
        status.contains(&progress) && status.contains("no peer")
    };
    site.until("the progress in the status", is_shown).await;
    assert_eq!(node.terminate().await, Some(0));
    let finish = ["import", "--finish", "--unreachable-ok", "--at", &tip.to_string()];
    run_in(home, 0, &finish).await.reports("does not know its address");
    start(home, &site.log())
}

/// Returns the transactions in the stored blocks of a stopped node.
fn chain(site: &Site) -> Vec<String> {
    txs_above(site, 0)
}

/// Like [`chain`], for the blocks above `height`.
fn txs_above(site: &Site, height: u64) -> Vec<String> {
    let store = Store::open(open_options(&site.home, &site.genesis())).expect("the store opens");
    let reader = store.reader();
    let blocks = (reader.first_height_with_body().0.max(height + 1)..=reader.tip().height.0)
        .map(|height| reader.block(Height(height)).expect("readable"));
    let txs = blocks.flat_map(|block| block.expect("no gap").txs().to_vec());
    let txs = txs.map(|tx| String::from_utf8_lossy(&tx.0).into_owned()).collect();
    store.close();
    txs
}

async fn forced_txs_run_once(has_peer: bool) {
    let epoch = format!("--forced-inclusion-epoch={EPOCH_BLOCKS}");
    let site = Site::made_with(&[&FAST[..], &FORCED].concat(), &[&epoch]).await;
    let node = site.started().await;
    site.force("forced", &["before=1"]).await;
    site.until("the first forced transaction", || site.kv_has("before")).await;
    back_up(&site).await;
    site.force("forced", &["malformed", "before=1", "after=1"]).await;
    site.until("the later forced transactions", || site.kv_has("after")).await;
    assert_eq!(site.post("both=1", "executed").await.0, 200);
    let tip = run_out(&site).await;
    node.kill().await;
    // The chain has the bytes of the first two, but owes them again.
    site.force("forced", &["both=1", "after=1", "outage=1"]).await;
    for _ in 0..EPOCH_BLOCKS {
        site.empty_da_block().await;
    }

    let mut full = Follower::new(&site.home.genesis(), &site.da_url(), &[&FAST[..2], &FORCED].concat()).await;
    full.start();
    full.execute(tip).await;
    let node = if has_peer {
        restore(&site, &["--p2p.peers", &full.peer_address()]).await
    } else {
        finish(&site, restore(&site, &[]).await, tip).await
    };
    full.execute(tip + 5).await;
    site.until("the transactions of the outage", || site.kv_has("outage")).await;
    assert_eq!((node.terminate().await, full.left_out().await), (Some(0), Some(0.0)));
    assert_eq!(chain(&site), ["before=1", "before=1", "after=1", "both=1", "both=1", "after=1", "outage=1"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_repeats_and_omits_no_forced_transaction() {
    forced_txs_run_once(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_without_a_peer_finds_the_forced_position() {
    forced_txs_run_once(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_finds_a_forced_transaction_below_its_snapshot() {
    let short = ["--sequencer.replay_window=2", "--snapshot.interval=5", "--snapshot.join_blocks=5"];
    let site =
        Site::made_with(&[&FAST[..], &FORCED, &short].concat(), &["--forced-inclusion-epoch=70"]).await;
    let pass_epochs = async |count: usize| {
        for _ in 0..count * 70 {
            site.empty_da_block().await;
        }
    };
    let node = site.started().await;
    back_up(&site).await;
    // A peer could serve pruned empty blocks from their headers.
    assert_eq!(site.post("pruned=1", "executed").await.0, 200);
    let posted = site.height().await;
    let flags = [&FAST[..2], &FORCED, &short, &["--node.keep_blocks=10"]].concat();
    let mut full = Follower::new(&site.home.genesis(), &site.da_url(), &flags).await;
    full.start();
    let retention = async |field: &str| full.get("/status").await?["retention"][field].as_u64();
    let has_pruned = || async {
        site.empty_da_block().await;
        retention("first_block").await > Some(posted)
    };
    full.until("the pruning of that transaction", has_pruned).await;
    let tail = site.da_height().await;
    pass_epochs(2).await;
    site.da_call("dev.Prune", json!([tail])).await;

    site.force("forced", &["once=1"]).await;
    site.until("the forced transaction", || site.kv_has("once")).await;
    let included = site.height().await;
    full.until("a later snapshot", || async { retention("snapshot").await > Some(included + 2) }).await;
    let tip = run_out(&site).await;
    full.execute(tip).await;
    node.kill().await;
    site.force("forced", &["outage=1"]).await;

    // A restored backup takes no snapshot, so only its key and its genesis are used.
    let (home, saved) = (site.home.root(), site.home.root().with_file_name("backup").join("config"));
    fs::remove_dir_all(home).expect("the home exists");
    let (genesis, peer) = (saved.join("genesis.json"), full.peer_address());
    let init = ["--genesis", show(&genesis), "--signer-from", show(&saved), "--p2p.peers", &peer];
    assert_eq!(site.command("init", &[&init[..], &["--node.catchup_timeout=2m"]].concat()).await, Some(0));
    let node = start(home, &site.log());
    site.until("the transaction of the outage", || site.kv_has("outage")).await;
    assert_eq!((node.terminate().await, full.left_out().await), (Some(0), Some(0.0)));
    assert!(fs::read_to_string(site.log()).expect("a log").contains("imported a snapshot"));
    // The node fetches the block of `once` only if the chain stopped posting within that epoch's grace.
    assert_eq!(txs_above(&site, tip), ["outage=1"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_keeps_a_pause_and_revives_no_dropped_tx() {
    let site = Site::new(&FAST).await;
    let (node, home) = (site.started().await, site.home.root());
    site.post("first=1", "executed").await;
    let tip = run_out(&site).await;
    site.post("dropped=1", "accepted").await;
    back_up(&site).await;
    let queue = run_in(home, 0, &["queue", "list", "--json"]).await.json();
    run_in(home, 0, &["queue", "drop", queue["txs"][0]["id"].as_str().expect("it is queued")]).await;
    node.kill().await;

    let node = finish(&site, restore(&site, &[]).await, tip).await;
    site.until("the pause", || async {
        site.status().await.is_some_and(|status| status.to_string().contains("operator: paused"))
    })
    .await;
    assert_eq!(site.height().await, tip);
    run_in(home, 0, &["resume"]).await;
    site.until("new blocks", || async { site.height().await > tip }).await;
    site.post("last=1", "executed").await;
    node.terminate().await;
    assert_eq!(chain(&site), ["first=1", "last=1"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn later_blocks_end_the_pause_and_the_queue_of_a_backup() {
    let site = Site::new(&FAST).await;
    let (node, home) = (site.started().await, site.home.root());
    let paused = run_out(&site).await;
    site.post("queued=1", "accepted").await;
    back_up(&site).await;
    run_in(home, 0, &["resume"]).await;
    site.until("later blocks", || async { site.height().await > paused + 3 }).await;
    let tip = run_out(&site).await;
    node.kill().await;

    let node = finish(&site, restore(&site, &[]).await, tip).await;
    site.until("new blocks", || async { site.height().await > tip + 1 }).await;
    node.terminate().await;
    assert!(chain(&site) == ["queued=1"] && !home.join("restored-queue.txt").exists());
}
