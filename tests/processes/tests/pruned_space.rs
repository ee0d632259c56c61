//! Tests that pruning returns disk space, with a real node and its RocksDB.

use std::fs;

use baton_messages::types::Hash;
use sim::process::Site;

const TXS: u64 = 16;
/// Number of hashes in the value of a transaction, which then has half a megabyte.
const HASHES_PER_TX: u64 = 8_000;

fn blob_bytes(site: &Site) -> u64 {
    let files = fs::read_dir(site.home.data().join("baton")).expect("there is a store").flatten();
    let blobs = files.filter(|file| file.path().extension().is_some_and(|extension| extension == "blob"));
    blobs.filter_map(|file| Some(file.metadata().ok()?.len())).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pruning_returns_the_space_on_a_quiet_chain() {
    let flags = "--node.block_time 100ms --snapshot.interval 10 --raft.snapshot_threshold 20 --raft.trailing_logs 10 \
                 --sequencer.replay_window 5";
    let site = Site::new(&flags.split(' ').collect::<Vec<_>>()).await;
    let node = site.started().await;
    for tx in 0..TXS {
        let parts = tx * HASHES_PER_TX..(tx + 1) * HASHES_PER_TX;
        let value: String = parts.map(|part| Hash::of(&part.to_be_bytes()).to_string()).collect();
        let (code, reply) = site.post(&format!("key={value}"), "accepted").await;
        assert!(code < 300, "{reply}");
    }
    site.drain().await;
    assert_eq!(node.terminate().await, Some(0));
    // Opening the store moves the write-ahead log into tables.
    assert_eq!(site.command("store inspect", &[]).await, Some(0));
    let before = blob_bytes(&site);
    assert!(before > TXS * HASHES_PER_TX * 32, "{before} bytes");

    let node = site.start(&[("BATON_NODE_KEEP_BLOCKS", "10".to_owned())]);
    site.until("the space of the pruned blocks", || async { blob_bytes(&site) < before / 10 }).await;
    assert_eq!(node.terminate().await, Some(0));
}
