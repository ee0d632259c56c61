//! The checks between steps, and those of nodes that were started by mistake.

use std::collections::BTreeSet;
use std::fs;

use futures::future::join_all;
use serde_json::json;
use sim::process::quantity;
use tokio::time::{sleep, timeout};

use crate::clients::{self, FORCER, Nonces};
use crate::hosts::{Host, Port, Role};
use crate::script::{Feature, Shape};
use crate::settings::{ELECTION_TIMEOUT, FORCED_NAMESPACE};
use crate::year::Year;

impl Year {
    /// Runs all checks after a step, once its faults have ended.
    pub async fn check_step(&mut self) {
        self.sh.note("# checks");
        self.check_takeover().await;
        self.until_forced_mined().await;
        let acknowledged = self.clients.acknowledged();
        let height = self.check().await;
        self.check_header_pruning().await;
        self.check_blocks(height).await;
        self.check_transactions(acknowledged);
        self.check_fees().await;
        self.check_archive(height).await;
        self.check_progress().await;
        self.check_payments().await;
    }

    /// Returns the number of voters that a healthy cluster can lose.
    pub fn spare_voters(&self) -> u64 {
        match self.script.shape {
            Shape::One => 0,
            Shape::Three | Shape::Witness | Shape::Record => 1,
            Shape::Five => 2,
            Shape::Seven => 3,
        }
    }

    /// Waits until every node is ready, and the cluster has its full redundancy.
    pub async fn until_healthy(&self) {
        self.until_ready(&self.hosts()).await;
    }

    pub async fn until_ready(&self, hosts: &[Host]) {
        let spare_voters = self.spare_voters();
        for &host in hosts {
            let is_healthy = async || {
                let status = self.network.status(host).await;
                let cluster = &status["cluster"];
                let is_whole = cluster["spare_voters"] == spare_voters && cluster["reads"] == "consistent";
                status["ready"] == true && (host.role == Role::Full || is_whole)
            };
            self.until(&format!("{host} to be ready, with {spare_voters} spare voters"), is_healthy).await;
        }
    }

    /// Checks that a ready member can take over.
    async fn check_takeover(&mut self) {
        self.compare_headers().await;
        self.until_healthy().await;
        if !self.is_single() {
            let successor = self.any_member();
            self.hand_off(successor).await;
        }
    }

    /// Checks that all acknowledged transactions and a new one of each account become final, in one chain.
    /// Returns a final height above them.
    pub async fn check(&self) -> u64 {
        let (acknowledged, leader) = (self.clients.acknowledged(), self.leader().await);
        let are_mined =
            async || self.nonces(leader, "latest").await.iter().zip(acknowledged).all(|(is, was)| *is > was);
        self.until(&format!("P3: nonces above the acknowledged {acknowledged:?}"), are_mined).await;
        // The status is cached, so its tip may be older than the nonces.
        let eth = self.network.eth(leader);
        let latest = async || eth.ask("eth_blockNumber", json!([])).await.ok().as_ref().map(quantity);
        let height: u64 = self.wait_for(&format!("the latest block of {leader}"), latest).await;
        let mut hashes = BTreeSet::new();
        for host in self.running().into_iter().filter(|host| host.role != Role::Witness) {
            let eth = self.network.eth(host);
            let hash = async || {
                let block = eth.ask("eth_getBlockByNumber", json!([format!("{height:#x}"), false])).await;
                Some(block.ok()?["hash"].as_str()?.to_owned())
            };
            hashes.insert(self.wait_for(&format!("Ethereum block {height} on {host}"), hash).await);
        }
        assert!(hashes.len() == 1, "P5: Ethereum block {height} has the hashes {hashes:?}");
        self.until_final(height).await;
        height
    }

    pub async fn nonces(&self, host: Host, tag: &str) -> Nonces {
        let (eth, mut nonces) = (self.network.eth(host), Nonces::default());
        for (account, nonce) in nonces.iter_mut().enumerate() {
            let read = async || clients::nonce(&eth, account, tag).await;
            *nonce = self.wait_for(&format!("a nonce from {host}"), read).await;
        }
        nonces
    }

    /// Checks that `host` has the transactions that the guide promises after a loss, and starts the clients again.
    pub async fn check_loss(&mut self, host: Host, promised: Nonces) {
        self.losses += 1;
        self.finalize().await;
        let kept = self.nonces(host, "pending").await;
        let acknowledged = self.clients.acknowledged();
        self.sh.note(&format!("# transactions: {acknowledged:?} acknowledged, {kept:?} kept"));
        assert!(
            kept.iter().zip(promised).all(|(is, least)| *is >= least),
            "P3: {kept:?} of {promised:?} are left"
        );
        self.clients.start_after_loss(kept);
    }

    /// Watches nodes that were started by mistake, until all have exited, or one's status has one of the `reasons`.
    /// None may show a second header, and one that refuses must not serve an old state as the latest.
    pub async fn check_refusal(&self, hosts: &[Host], reasons: &[&str]) {
        let refuses = async |host| {
            let status = self.network.status(host).await["cluster"].to_string();
            reasons.iter().any(|reason| status.contains(reason))
        };
        let has_refused = async || {
            self.compare_headers().await;
            let running: Vec<_> = self.running().into_iter().filter(|host| hosts.contains(host)).collect();
            for &host in &running {
                if refuses(host).await {
                    return true;
                }
            }
            running.is_empty()
        };
        self.until(&format!("a refusal with one of {reasons:?}"), has_refused).await;
        let final_height = self.network.status(self.full()).await["da"]["included"].as_u64();
        // A node that only reports a refusal would win an election and produce within this time.
        let window = 2 * ELECTION_TIMEOUT;
        let serves_no_old_state = async |host: Host| {
            if refuses(host).await
                && let Ok(Ok(height)) =
                    timeout(window, self.network.eth(host).ask("eth_blockNumber", json!([]))).await
            {
                let height: u64 = quantity(&height);
                assert!(
                    Some(height) >= final_height,
                    "P12: {host} serves block {height} as the latest, below {final_height:?}"
                );
            }
            assert!(!self.network.is(host, "ready").await, "P14: {host} refuses, but is ready");
        };
        let members = hosts.iter().filter(|host| host.role == Role::Member);
        tokio::join!(sleep(window), join_all(members.map(|&host| serves_no_old_state(host))));
        self.compare_headers().await;
    }

    /// Changes the fees and forces a transaction, so that the next step has to preserve both.
    pub async fn use_features(&mut self) {
        if self.script.has(Feature::Fees) {
            self.fee_changes += 1;
            let (url, gas) = (self.network.address(self.leader().await, Port::Eth), self.fee_changes);
            self.insist(&format!(
                "baton chain set --gas-per-byte {gas} --key-file admin.key --rpc-url http://{url}"
            ))
            .await;
            self.finalize().await;
        }
        if self.script.has(Feature::Forced) {
            self.force(self.forced_txs).await;
            self.forced_txs += 1;
        }
    }

    /// Posts a transfer to DA, as a user with a DA node of their own.
    pub async fn force(&self, nonce: u64) {
        fs::write(self.sh.path("forced.tx"), clients::transfer(FORCER, nonce)).expect("a file");
        let da = format!("--da.address http://{}", self.da.client.server());
        let line =
            format!("baton force --file forced.tx {da} --da.forced_inclusion_namespace {FORCED_NAMESPACE}");
        self.sh.run(&line).await;
    }

    async fn until_forced_mined(&self) {
        let eth = self.network.eth(self.leader().await);
        let are_mined = async || clients::nonce(&eth, FORCER, "latest").await == Some(self.forced_txs);
        self.until("all forced transactions to be mined", are_mined).await;
    }

    async fn check_fees(&self) {
        if self.script.has(Feature::Fees) {
            let parameters = self.network.eth(self.full()).get("baton_getChainParameters", json!([])).await;
            assert_eq!(quantity::<u64>(&parameters["gasPerByte"]), self.fee_changes);
        }
    }
}
