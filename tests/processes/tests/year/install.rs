//! Makes and updates homes: from `baton cluster plan`, or for a single node, which no plan allows, by `baton init`.

use std::collections::BTreeMap;
use std::fs;

use alloy_primitives::B256;
use baton_evm_engine::dev::Key;
use serde_json::{Value, json};

use crate::clients::{self, CHAIN_ID};
use crate::endurance::WRITERS;
use crate::hosts::{Host, Port, Role};
use crate::progress::first_block;
use crate::script::{Feature, name};
use crate::settings::{
    ACCOUNTS_DIRECTORY, ARCHIVE, EXECUTE_ALL, FIRST_VAULT_KEY, FORCED_EPOCH_DA_BLOCKS, data_namespace, flags,
    header_namespace, words,
};
use crate::year::Year;

/// The operator's copy of the genesis files and keys. A single node's operator keeps it in the plan's layout.
pub const CHAIN: &str = "cluster/chain/config";
pub const PASSPHRASE: &str = "--signer.passphrase_file $PWD/cluster/chain/passphrase";
pub const ETH_GENESIS: &str = "eth-genesis.json";
const ADMIN_KEY: B256 = B256::repeat_byte(0xa1);
const PLAN: &str = "baton cluster plan cluster.yaml --insecure-fast-kdf";
/// The flag with which a new chain reaches its first pruning in seconds.
const FAST_BLOCKS: &str = "--node.block_time 30ms";

fn yaml(settings: &[String]) -> Value {
    json!(settings.iter().filter_map(|setting| setting.split_once('=')).collect::<BTreeMap<_, _>>())
}

impl Year {
    /// Returns the `baton init` command for a home without a plan.
    pub fn init(&self, host: Host) -> String {
        let role = match host.role {
            Role::Full => "--node.aggregator=false".to_owned(),
            _ if self.script.has(Feature::Vault) => flags(&self.member_settings()),
            _ => format!("{} {PASSPHRASE}", flags(&self.member_settings())),
        };
        format!(
            "baton init --home {host} {} {role}",
            flags(&[self.shared_settings(), self.host_settings(host)].concat())
        )
    }

    /// Returns the flags in the host's unit. Without a plan, they have the settings that steps change.
    pub fn start_flags(&self, host: Host) -> String {
        let has_account = host.role == Role::Member && self.script.has(Feature::Accounts);
        let needs_passphrase = has_account || self.sh.has(&format!("cluster/hosts/{host}/passphrase"));
        let mut settings = vec![];
        if self.is_single() {
            settings = [self.da_settings(), self.retention_settings(), self.host_settings(host)].concat();
            if self.sh.has(&format!("{host}/config/control-access")) {
                let tls = "control.tls.ca=config/tls/ca.pem control.tls.cert=config/tls/node.pem control.tls.key=config/tls/node.key";
                settings.extend(words(tls));
                settings.push(self.control_address(host));
            }
        }
        // Once the keeper has the history, only its retention protects that from a snapshot.
        if host == Host::KEEPER && !self.ledger.served.borrow().contains_key(&host) {
            settings.push(EXECUTE_ALL.to_owned());
        }
        format!("{} {}", if needs_passphrase { PASSPHRASE } else { "" }, flags(&settings))
    }

    /// Returns the flag that makes these running nodes peers.
    pub async fn peers_flag(&self, hosts: &[Host]) -> String {
        let mut peers = vec![];
        for host in hosts {
            let address = async || {
                let info = self.sh.attempt(&format!("baton net-info --home {host}")).await.stdout;
                info.lines().find_map(|line| Some(line.strip_prefix("listens: ")?.to_owned()))
            };
            peers.push(self.wait_for(&format!("the peer address of {host}"), address).await);
        }
        format!("--p2p.peers {}", peers.join(","))
    }

    /// Writes the plan and runs it, and gives new accounts their grants.
    pub async fn plan(&mut self) {
        self.outages.has_missed_changes.set(true);
        if !self.is_single() {
            self.write_plan();
            self.change(PLAN).await;
        }
        if !self.script.has(Feature::Accounts) || !self.da.is_strict {
            return;
        }
        for entry in fs::read_dir(self.sh.path(ACCOUNTS_DIRECTORY)).expect("the members have accounts") {
            let path = entry.expect("the directory is readable").path();
            if path.extension().is_some_and(|extension| extension == "json") {
                let text = fs::read_to_string(path).expect("the account is readable");
                let address = text.split('"').find(|word| word.starts_with("celestia1"));
                self.da.grant(address.expect("the file names its address")).await;
            }
        }
    }

    fn write_plan(&self) {
        let mut plan = yaml(&[self.shared_settings(), self.member_settings()].concat());
        for flag in self.etcd.as_ref().map(|etcd| etcd.flags()).unwrap_or_default().chunks(2) {
            plan[flag[0].trim_start_matches('-')] = json!(flag[1]);
        }
        plan["chain"] = json!({ "id": "year", "eth_genesis": ETH_GENESIS, "forced_inclusion_epoch": FORCED_EPOCH_DA_BLOCKS });
        // The clients' tips are fixed, also on a chain without a minimum base fee.
        plan["eth.min_tip"] = json!(1);
        if let Some(former) = self.namespace_moves.checked_sub(1) {
            plan["chain"]["former_namespaces"] = json!([header_namespace(former), data_namespace(former)]);
        }
        for host in self.planned_hosts() {
            let (mut settings, raft) = (self.host_settings(host), self.network.address(host, Port::Raft));
            if host.role != Role::Full {
                settings.extend([format!("raft.raft_addr={raft}"), self.control_address(host)]);
            }
            plan["hosts"][host.to_string()] =
                json!({ "address": raft.ip(), "role": name(host.role), "settings": yaml(&settings) });
        }
        for spare in &self.spares {
            plan["hosts"][spare.to_string()]["spare"] = json!(true);
            plan["hosts"][spare.to_string()]["priority"] = json!(1);
            (plan["repair_after"], plan["prefer_after"]) = (json!("5s"), json!("1s"));
        }
        self.sh.write("cluster.yaml", &format!("{plan:#}"));
    }

    pub fn install_sh(host: Host) -> String {
        format!("sh cluster/hosts/{host}/install.sh --home {host}")
    }

    /// Gives a host the current files.
    pub async fn deploy(&mut self, host: Host) {
        if !self.is_single() {
            self.change(&Self::install_sh(host)).await;
            return;
        }
        if host.role == Role::Full && !self.sh.has(&host.to_string()) {
            let others: Vec<_> = self.running().into_iter().filter(|other| *other != host).collect();
            let peers = self.peers_flag(&others).await;
            self.change_once(&format!("{} {peers}", self.init(host)), &["a store already exists"]).await;
        }
        self.sh.run(&format!("cp {ETH_GENESIS} {host}/config/ && cp {ETH_GENESIS} {CHAIN}/")).await;
        if host.role != Role::Full
            && self.script.has(Feature::Control)
            && !self.sh.has(&format!("{host}/config/tls"))
        {
            let ip = self.network.address(host, Port::Control).ip();
            self.sh
                .run(&format!("baton tls node {host} --ca cluster/ca --out {host}/config/tls --address {ip}"))
                .await;
            self.sh.write(&format!("{host}/config/control-access"), "admin admin\n");
        }
    }

    /// Creates the chain, and starts all nodes and the clients. A chain that prunes has then done so.
    pub async fn install_new_chain(&mut self) {
        self.create_homes().await;
        let prunes = self.script.has(Feature::Pruning);
        self.start_with(&self.voters, if prunes { FAST_BLOCKS } else { "" });
        self.until_ready(&self.voters).await;
        self.clients.start();
        if prunes {
            self.until_first_pruning().await;
            self.kill(&self.voters).await;
            self.start(&self.voters);
        }
        self.advance().await;
        for host in self.full_nodes.clone() {
            self.deploy(host).await;
            self.start(&[host]);
        }
    }

    async fn until_first_pruning(&self) {
        for host in self.members() {
            let has_pruned = async || first_block(&self.network.status(host).await) > Some(1);
            self.until(&format!("{host} to prune"), has_pruned).await;
            if self.script.has(Feature::Headers) {
                let has_deleted = async || self.network.first_header(host).await > Some(1);
                self.until(&format!("{host} to delete headers"), has_deleted).await;
            }
        }
    }

    async fn create_homes(&mut self) {
        let (first, admin) = (self.voters[0], Key::new(ADMIN_KEY).expect("a key").address());
        self.sh.write("admin.key", &hex::encode(ADMIN_KEY));
        if let Some(vault) = &self.vault {
            vault.create_key(FIRST_VAULT_KEY);
        }
        let mut init = format!(
            "{} --insecure-fast-kdf --chain_id year --eth-chain-id {CHAIN_ID} --proposer-admin {admin} \
             --forced-inclusion-epoch {FORCED_EPOCH_DA_BLOCKS}",
            self.init(first)
        );
        for address in (0..WRITERS.end).map(|account| clients::key(account).address()).chain([admin]) {
            init += &format!(" --fund {address}=1000");
        }
        if self.script.has(Feature::Fees) {
            init += &format!(
                " --min-base-fee 0.45gwei --gas-per-byte 0 --fee-recipient {admin} --parameter-admin {admin}"
            );
        } else {
            init += " --min-base-fee 0";
        }
        self.sh.run(&format!("mkdir -p cluster/chain {ARCHIVE}")).await;
        self.sh.write("cluster/chain/passphrase", "a passphrase for tests\n");
        self.sh.run(&format!("{init} && cp {first}/config/{ETH_GENESIS} .")).await;
        if self.is_single() {
            self.sh
                .run(&format!("cp -a {first}/config {CHAIN} && rm -f {CHAIN}/guard* {CHAIN}/lives.json"))
                .await;
            self.sh.run("baton tls ca --out cluster/ca").await;
            self.sh.run("baton tls client admin --ca cluster/ca --out cluster/operators/admin").await;
            if self.script.has(Feature::Accounts) {
                self.sh
                    .run(&format!("baton da account create --home {first} --insecure-fast-kdf {PASSPHRASE}"))
                    .await;
            }
            self.plan().await;
            self.deploy(first).await;
        } else {
            // As in the deployment guide, that home only provides the Ethereum genesis.
            self.sh.run(&format!("rm -r {first} cluster")).await;
            self.plan().await;
            for &host in &self.voters {
                self.sh.run(&format!("{} --new-chain", Self::install_sh(host))).await;
            }
        }
    }
}
