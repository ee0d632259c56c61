//! The checks between steps, and those of nodes that were started by mistake.

use std::collections::BTreeSet;
use std::fs;

use futures::future::join_all;
use serde_json::json;
use sim::process::quantity;
use tokio::time::{sleep, timeout};

use crate::clients::{self, FORCER, Nonces};
use crate::hosts::{Host, Port, Role};
use crate::install::{ELECTION_TIMEOUT, FORCED_NAMESPACE};
use crate::script::{Feature, Shape};
use crate::year::Year;

impl Year {
    /// Waits until every node is ready, and the cluster has its full redundancy.
    pub async fn until_healthy(&self) {
        let spare_voters = match self.script.shape {
            Shape::One => 0,
            Shape::Three | Shape::Witness | Shape::Record => 1,
            Shape::Five => 2,
        };
        for host in self.hosts() {
            let is_healthy = async || {
                let status = self.network.status(host).await;
                let cluster = &status["cluster"];
                let is_whole = cluster["spare_voters"] == spare_voters && cluster["reads"] == "consistent";
                status["ready"] == true && (host == Host::FULL || is_whole)
            };
            self.until(&format!("{host} to be ready, with {spare_voters} spare voters"), is_healthy).await;
        }
    }

    /// Checks that a ready member can take over.
    pub async fn check_takeover(&mut self) {
        self.compare_headers().await;
        self.until_healthy().await;
        if !self.is_single() {
            let successor = self.any_member();
            self.hand_off(successor).await;
        }
    }

    /// Checks that all acknowledged transactions and a new one of each account become final, in one chain.
    pub async fn check(&self) {
        let (acknowledged, leader) = (self.clients.acknowledged(), self.leader().await);
        let are_mined =
            async || self.nonces(leader, "latest").await.iter().zip(acknowledged).all(|(is, was)| *is > was);
        self.until(&format!("P3: nonces above the acknowledged {acknowledged:?}"), are_mined).await;
        let height = self.height(leader).await;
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
        let final_height = self.network.status(Host::FULL).await["da"]["included"].as_u64();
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

    /// Forces a transaction and changes the fees, so that the next step has to preserve both.
    pub async fn use_features(&self) {
        if self.script.has(Feature::Forced) {
            fs::write(self.sh.path("forced.tx"), clients::transfer(FORCER, self.step - 1)).expect("a file");
            let da = format!("--da.address http://{}", self.network.da().server());
            let line = format!(
                "baton force --file forced.tx {da} --da.forced_inclusion_namespace {FORCED_NAMESPACE}"
            );
            self.sh.run(&line).await;
        }
        if self.script.has(Feature::Fees) {
            self.check_fees(self.step - 1).await;
            let (url, gas) = (self.network.address(self.leader().await, Port::Eth), self.step);
            self.insist(&format!(
                "baton chain set --gas-per-byte {gas} --key-file admin.key --rpc-url http://{url}"
            ))
            .await;
        }
    }

    async fn check_fees(&self, changes: u64) {
        let parameters = self.network.eth(Host::FULL).get("baton_getChainParameters", json!([])).await;
        assert_eq!(quantity::<u64>(&parameters["gasPerByte"]), changes);
    }

    /// Checks at the end of the year that the features have had their effect.
    pub async fn check_features(&self) {
        if self.script.has(Feature::Forced) {
            let eth = self.network.eth(Host::FULL);
            let are_mined = async || clients::nonce(&eth, FORCER, "latest").await == Some(self.step);
            self.until("all forced transactions", are_mined).await;
        }
        if self.script.has(Feature::Fees) {
            self.check_fees(self.step).await;
        }
        if self.script.has(Feature::Pruning) {
            let has_pruned = |host| self.sh.read(&format!("{host}.log")).contains("pruned old blocks");
            let is_pruned = async || self.members().into_iter().any(has_pruned);
            self.until("a member to prune", is_pruned).await;
        }
    }
}
