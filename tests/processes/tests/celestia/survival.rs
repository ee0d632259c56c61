//! Three members and a full node with forced inclusion survive an empty account, a halt and a pruned DA node.
//! No operator acts, and no blob is paid for twice.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;
use sim::Ack;
use sim::process::{DaNetwork, Follower, Load, Members};

use super::{finalize, started, wish};

const FORCED: &str = "--da.forced_inclusion_namespace=forced";
const EPOCH_BLOCKS: u64 = 24;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_survives_the_faults_of_the_strict_mode() {
    // The halt outlasts a request and the time of the mempool's 36 blocks.
    survive(DaNetwork::strict().await, &["--da.request_timeout=2s"], Duration::from_secs(12)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run with --ignored"]
async fn a_cluster_survives_the_faults_of_the_real_celestia() {
    let test = "celestia::survival::a_cluster_survives_the_faults_of_the_real_celestia";
    if let Some(network) = DaNetwork::real(test).await {
        survive(network, &[], Duration::from_secs(300)).await;
    }
}

struct Trial {
    members: Members,
    full: Follower,
    network: DaNetwork,
}

async fn survive(network: DaNetwork, flags: &[&str], halt: Duration) {
    let mut trial = Trial::start(network, flags).await;
    let load = Load::over(&trial.members.kv_urls(), &trial.members.oracle, 1, 2 * trial.network.block_time);
    trial.empty_the_leaders_account("empty").await;

    trial.force("halt").await;
    trial.network.halt().await;
    let tail = trial.network.height().await;
    tokio::time::sleep(halt).await;
    trial.network.resume().await;
    trial.settle("halt").await;

    // A DA node prunes only blocks whose epoch and grace are long over.
    trial.network.reach(tail + 3 * EPOCH_BLOCKS).await;
    trial.settle("halt").await;
    trial.network.prune(tail).await;
    trial.restart_readers().await;
    trial.empty_the_leaders_account("pruned").await;

    load.stop().await;
    let blobs = trial.network.blobs().await.concat();
    trial.full.terminate().await;
    assert!(trial.members.verify_on(&trial.network).await.acknowledged > 0);
    assert_eq!(blobs.len(), BTreeSet::from_iter(&blobs).len(), "paid blobs, and distinct blobs");
}

impl Trial {
    async fn start(network: DaNetwork, flags: &[&str]) -> Self {
        let flags = [flags, &[FORCED]].concat();
        let mut wish = wish(&network, 3, &flags);
        wish.genesis_flags.push(format!("--forced-inclusion-epoch={EPOCH_BLOCKS}"));
        let members = started(&network, wish).await;
        let block_time = format!("--da.block_time={:?}", network.block_time);
        let flags = [&flags[..], &["--da.auth_token", &network.read_token, &block_time]].concat();
        let mut full = Follower::new(&members.home(0).genesis(), &network.url, &flags).await;
        full.start();
        full.reach(finalize(&members).await).await;
        Self { members, full, network }
    }

    async fn force(&self, key: &str) {
        let tx = baton_messages::types::Tx(format!("{key}=1").into());
        self.network.submit("forced", &tx.0, json!({})).await.expect("anyone can post");
        self.members.oracle.told(&tx, Ack::Accepted);
    }

    /// Waits until the forced transaction is final on every node, and the full node is ready.
    async fn settle(&self, key: &str) {
        let (full, path) = (&self.full, format!("/kv?key={key}"));
        full.reach(finalize(&self.members).await).await;
        full.until(key, || async { full.kv(&path).await.0 == 200 }).await;
        full.reach(finalize(&self.members).await).await;
        full.until("readiness", || async { full.unready().await.is_empty() }).await;
        println!("{key}: final at DA height {}", self.network.height().await);
    }

    async fn empty_the_leaders_account(&self, key: &str) {
        self.network.empty(&self.network.accounts[self.members.leader().await]).await;
        self.force(key).await;
        self.settle(key).await;
    }

    /// Restarts the followers and the full node, so that each must find its place on the pruned DA node.
    async fn restart_readers(&mut self) {
        for number in 0..3 {
            finalize(&self.members).await;
            if number != self.members.leader().await {
                self.members.kill(number).await;
                self.members.start(number, &[]);
            }
        }
        self.full.kill().await;
        self.full.start();
        finalize(&self.members).await;
    }
}
