//! Tests, with real processes, the recovery of a sequencer that lost its machine but still has its key.
//!
//! The restored node fetches its chain from DA and from peers before it produces again. This phase is called
//! the catch-up.

use std::time::Duration;

use baton_actors::signing::signer::guard::Guard;
use baton_messages::chain::{Header, SignedHeader, Signer};
use baton_messages::types::{Hash, Height, Term};
use baton_ports::signer::FileGuard;
use baton_ports::signer::guard::GuardStore;
use baton_ports::signer::slot::ChainId;
use baton_runtime::place::open_options;
use baton_storage::Store;
use serde_json::json;
use sim::Machine;
use sim::process::{Follower, Site, baton, hashes, is_logged, last_line};
use tokio::time::sleep;

const FAST: [&str; 4] = ["--evnode.node.block_time", "100ms", "--evnode.da.block_time", "1s"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sequencer_that_lost_store_and_guard_never_signs_twice() {
    let mut site = Site::new(&FAST).await;
    let node = site.started().await;
    let (code, why) = site.post("a=1", "executed").await;
    assert_eq!(code, 200, "{why}");
    let peer = site.peer_address().await;
    let mut full = Follower::of(&site.home.genesis(), &[("--evnode.p2p.peers", &peer)], &[]).await;
    full.start();
    full.execute(20).await;
    // DA stops before the last blocks are posted, so only the peer has them.
    site.take_da().kill().await;
    let (code, why) = site.post("b=2", "executed").await;
    assert_eq!(code, 200, "{why}");
    let height = site.height().await;
    full.execute(height + 10).await;
    node.kill().await;
    let last = full.status().await["tip"]["height"].as_u64().expect("it answers");
    site.start_da(&[]).await;
    site.restore().await;

    // The node has no peer, so DA is its only source of blocks. It must not produce, even after the catch-up
    // timeout has expired.
    let alone = [("BATON_NODE_CATCHUP_TIMEOUT", "2s".to_owned())];
    let node = site.start(&alone);
    site.until("all that DA has", || waits_after_da(&site)).await;
    sleep(Duration::from_secs(10)).await;
    let status = site.status().await.expect("it answers");
    assert_eq!((&status["follow"]["mode"], &status["raft"]), (&json!("catch-up"), &json!(null)), "{status}");
    assert!(status["tip"]["height"].as_u64().is_some_and(|height| height < last), "DA lacks the last ones");
    let late = ["node.catchup_timeout", "waits="];
    assert!(is_logged(&site.log(), "ERROR", "baton_wiring::catch_up", &late), "{}", site.tail());
    let (code, why) = site.post("c=3", "executed").await;
    assert_eq!(code, 503, "{why}");
    node.kill().await;

    // With a peer that has the remaining blocks, the chain continues.
    let env = [("BATON_NODE_CATCHUP_TIMEOUT", "2s".to_owned()), ("BATON_P2P_PEERS", full.peer_address())];
    let node = site.start(&env);
    site.until("production", || async { site.unready().await.is_empty() }).await;
    let (code, why) = site.post("d=4", "executed").await;
    assert_eq!(code, 200, "{why}");
    assert!(site.height().await > last, "it goes on after block {last}");
    full.execute(last + 10).await;
    let status = full.status().await;
    assert_eq!(status["follow"]["evidence"], json!(0), "P1, P2: two headers of one height: {status}");
    assert_eq!(full.kv("/kv?key=b").await, (200, "2".to_owned()));
    assert_eq!(full.kv("/kv?key=d").await, (200, "4".to_owned()));

    // The catch-up is complete, so later starts need no peer.
    assert_eq!(node.terminate().await, Some(0));
    let node = site.start(&alone);
    site.until("production", || async { site.unready().await.is_empty() }).await;
    full.terminate().await;
    site.drain().await;
    assert_eq!(node.terminate().await, Some(0));
    let (followed, chain) = (full.hashes(), hashes(&site.home, &site.genesis()));
    assert!(followed.len() as u64 > last);
    assert_eq!(followed, chain[..followed.len()]);
}

/// The store is lost, so the node forms a new cluster. The guard survives and refuses terms older than its
/// own (P2). So the new cluster's terms must start above the guard's term.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sequencer_that_lost_only_its_store_signs_in_later_terms() {
    let site = Site::new(&FAST).await;
    let mut node = site.started().await;
    for _ in 0..3 {
        assert_eq!(node.terminate().await, Some(0));
        node = site.started().await;
    }
    let peer = site.peer_address().await;
    let mut full = Follower::of(&site.home.genesis(), &[("--evnode.p2p.peers", &peer)], &[]).await;
    full.start();
    full.execute(10).await;
    let peers = ("BATON_P2P_PEERS", full.peer_address());
    // The guard refuses a chain that lacks the last signed block. The pause is lost with the store.
    let pause =
        tokio::process::Command::new(baton()).args(["pause", "--home"]).arg(site.home.root()).output();
    let pause = pause.await.expect("the program runs");
    assert!(pause.status.success(), "{pause:?}");
    let last = site.height().await;
    full.execute(last).await;
    assert_eq!(node.terminate().await, Some(0));
    assert_eq!(store_height(&site), last);
    site.lose_store().await;
    let env = [("BATON_NODE_CATCHUP_TIMEOUT", "10s".to_owned()), peers];
    let node = site.start(&env);
    site.until("production", || async { site.unready().await.is_empty() }).await;
    let (code, why) = site.post("a=1", "executed").await;
    assert_eq!(code, 200, "{why}");
    // `drain` waits until the node's blocks are on DA. Only signed blocks reach DA, so this proves that the
    // node signs again.
    site.drain().await;
    assert_eq!(node.terminate().await, Some(0));
    full.terminate().await;
}

/// Returns whether the node has read DA up to its head, but still has a reason not to finish the catch-up.
async fn waits_after_da(site: &Site) -> bool {
    let status = site.status().await.unwrap_or_default();
    let follow = &status["follow"];
    let is_read = follow["da_head"].is_u64() && follow["da_next"].as_u64() > follow["da_head"].as_u64();
    is_read && follow["waits"].as_array().is_some_and(|waits| !waits.is_empty())
}

/// Returns the tip height in the store of a stopped node.
fn store_height(site: &Site) -> u64 {
    let store = Store::open(open_options(&site.home, &site.genesis())).expect("the store opens");
    let height = store.reader().tip().height.0;
    store.close();
    height
}

/// Returns a header far above the tip that names the proposer but is signed with another key.
fn forged(site: &Site) -> Vec<u8> {
    let stranger = Machine::new(1);
    let genesis = site.genesis();
    let header = Header {
        height: Height(1_000_000_000),
        chain_id: genesis.chain_id.clone(),
        proposer_address: genesis.proposer_address.clone(),
        time: genesis.start_time,
        ..Header::default()
    };
    let signature = stranger.sign(&header.encode());
    let signer = Signer { address: genesis.proposer_address, ..stranger.signer() };
    SignedHeader { header, signature, signer }.encode()
}

/// No peer is left, so the catch-up cannot finish by itself. The operator knows the chain's last height, and
/// ends the catch-up with `baton import --finish`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_can_end_the_catch_up_unless_the_guard_objects() {
    let mut site = Site::new(&FAST).await;
    let node = site.started().await;
    let (code, why) = site.post("a=1", "executed").await;
    assert_eq!(code, 200, "{why}");
    site.drain().await;
    let included = site.status().await.expect("it answers")["da"]["included"].as_u64().expect("a height");
    // This block reaches neither DA nor a peer.
    site.take_da().kill().await;
    let (code, why) = site.post("lost=1", "executed").await;
    assert_eq!(code, 200, "{why}");
    assert_eq!(node.terminate().await, Some(0));
    let guard = std::fs::read(site.home.guard()).expect("there is a guard");
    site.start_da(&[]).await;
    site.restore().await;
    let node = site.start(&[("BATON_NODE_CATCHUP_TIMEOUT", "1m".to_owned())]);
    site.until("what DA has", || async { site.height().await >= included }).await;
    site.until("all that DA has", || waits_after_da(&site)).await;
    assert_eq!(node.terminate().await, Some(0));
    let tip = store_height(&site);
    let at = tip.to_string();
    let finish = ["--evnode.node.catchup_timeout", "1m", "--finish", "--at", &at];
    let finish_anyway = [&finish[..], &["--unreachable-ok"]].concat();

    // The command is refused without `--unreachable-ok`, because no peer has confirmed the tip and the old
    // sequencer is unreachable.
    assert_eq!(site.command("import", &finish).await, Some(78));
    assert!(last_line(&site.log()).contains("--unreachable-ok"), "{}", site.tail());
    // Put the old guard back. The command is refused, because this guard records a block above the tip.
    let fresh = std::fs::read(site.home.guard()).expect("init made one");
    std::fs::write(site.home.guard(), &guard).expect("it can be written");
    assert_eq!(site.command("import", &finish_anyway).await, Some(78));
    let place = site.home.guard().display().to_string();
    assert!(last_line(&site.log()).contains(&place), "{}", site.tail());
    // The command also fails with a damaged guard, because that guard may have recorded a block above the
    // tip. And it fails if the guard records a different header at the tip's height, because that guard
    // belongs to a different chain.
    std::fs::write(site.home.guard(), vec![1; guard.len()]).expect("it can be written");
    assert_eq!(site.command("import", &finish_anyway).await, Some(78));
    assert!(last_line(&site.log()).contains("`baton keys guard-from-committed`"), "{}", site.tail());
    let chain = ChainId { name: site.genesis().chain_id, genesis: site.genesis().hash() };
    let another = Hash::of(b"another header");
    let other = Guard::at(&chain, Height(tip), another, Term(1)).expect("a short name");
    FileGuard::open(&site.home.guard())
        .and_then(|mut file| file.create(&other.record().encode()))
        .expect("the node has stopped");
    assert_eq!(site.command("import", &finish_anyway).await, Some(70));
    assert!(last_line(&site.log()).contains(&another.to_string()), "{}", site.tail());
    std::fs::write(site.home.guard(), fresh).expect("it can be written");
    // A header that names the proposer but has a forged signature must be ignored.
    site.write_on_da(&forged(&site)).await;
    assert_eq!(site.command("import", &finish_anyway).await, Some(0), "{}", site.tail());
    let node = site.started().await;
    let (code, why) = site.post("b=2", "executed").await;
    assert_eq!(code, 200, "{why}");
    assert!(site.height().await > tip);
    site.drain().await;
    assert_eq!(node.terminate().await, Some(0));
}
