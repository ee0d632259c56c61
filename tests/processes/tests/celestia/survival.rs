//! Three members and a full node with forced inclusion survive an empty account, a halt and a pruned DA node.
//! No operator acts, and no blob is paid for twice. Then all members are lost, and the archive brings the chain back.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use serde_json::{Value, json};
use sim::Ack;
use sim::process::{Child, DaNetwork, Follower, Load, Members, PATIENCE};
use tempfile::TempDir;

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
    archive: TempDir,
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
    assert!(trial.members.verify_on(&trial.network).await.acknowledged > 0);
    assert_eq!(blobs.len(), BTreeSet::from_iter(&blobs).len(), "paid blobs, and distinct blobs");
    trial.lose_all_members().await;
}

impl Trial {
    async fn start(network: DaNetwork, flags: &[&str]) -> Self {
        let flags = [flags, &[FORCED]].concat();
        let mut wish = wish(&network, 3, &flags);
        wish.genesis_flags.push(format!("--forced-inclusion-epoch={EPOCH_BLOCKS}"));
        let archive = tempfile::tempdir().expect("a temporary directory");
        wish.flags.push(format!("--archive.url={}", archive.path().display()));
        let members = started(&network, wish).await;
        let block_time = format!("--da.block_time={:?}", network.block_time);
        let flags = [&flags[..], &["--da.auth_token", &network.read_token, &block_time]].concat();
        let mut full = Follower::new(&members.home(0).genesis(), &network.url, &flags).await;
        full.start();
        full.reach(finalize(&members).await).await;
        Self { members, full, network, archive }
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

    /// Deletes the members while they produce, and restores a sequencer from the key and the archive.
    async fn lose_all_members(&mut self) {
        self.members.start_all().await;
        self.full.terminate().await;
        self.full.start_with(&[("BATON_P2P_PEERS", self.members.peer_address(0).await)]);
        self.full.execute(self.members.height().await + 5).await;
        let (safe, home) =
            (tempfile::tempdir().expect("a temporary directory"), self.members.home(0).clone());
        fs::copy(home.signer(), safe.path().join("signer.json")).expect("a copy");
        let tip = self.members.complete_status(self.members.leader().await).await["tip"]["height"].clone();
        for number in 0..3 {
            self.members.kill(number).await;
            fs::remove_dir_all(self.members.home(number).root()).expect("the home exists");
        }
        let head: Value =
            serde_json::from_slice(&fs::read(self.archive.path().join("head.json")).expect("a head"))
                .expect("JSON");
        println!("lost at block {tip}, with block {} in the archive", head["last"]);
        self.force("lost").await;

        let restore = format!(
            "backup restore {} --others-are-gone --signer-from={} --signer.passphrase_file={} --da.address={} --p2p.peers={} \
             --p2p.listen_address=/ip4/127.0.0.1/tcp/0 --rpc.address=127.0.0.1:0 --kv.listen=",
            self.archive.path().display(),
            safe.path().display(),
            home.root().with_file_name("passphrase").display(),
            self.network.url,
            self.full.peer_address()
        );
        let env = [
            ("BATON_HOME", home.root().display().to_string()),
            ("BATON_DA_AUTH_TOKEN", self.network.write_token.clone()),
        ];
        let run = |line: &str| {
            Child::start(
                "restored",
                &line.split(' ').map(str::to_owned).collect::<Vec<_>>(),
                &env,
                &self.members.log(0),
            )
        };
        assert!(
            run(&restore).ended(PATIENCE).await.is_some_and(|status| status.success()),
            "{}",
            self.members.tail(0)
        );
        let (_restored, full) = (run("start"), &self.full);
        full.until("the forced transaction", || async { full.kv("/kv?key=lost").await.0 == 200 }).await;
        full.reach(full.status().await["tip"]["height"].as_u64().expect("a height")).await;
        full.until("readiness", || async { full.unready().await.is_empty() }).await;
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
