//! Makes and updates homes: from `baton cluster plan`, or for a single node, which no plan allows, by `baton init`.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_evm_engine::dev::{FIRST_KEY, Key};
use serde_json::{Value, json};

use crate::clients::{self, CHAIN_ID, FORCER};
use crate::headers;
use crate::hosts::{Host, Port, Role};
use crate::script::{Feature, name};
use crate::year::Year;

pub const ELECTION_TIMEOUT: Duration = Duration::from_secs(2);
pub const FORCED_NAMESPACE: &str = "year-forced";
/// The operator's copy of the genesis files and keys. A single node's operator keeps it in the plan's layout.
pub const CHAIN: &str = "cluster/chain/config";
pub const PASSPHRASE: &str = "--signer.passphrase_file $PWD/cluster/chain/passphrase";
pub const ETH_GENESIS: &str = "eth-genesis.json";
const FORCED_EPOCH_DA_BLOCKS: u64 = 40;
const FIRST_VAULT_KEY: &str = "first";

/// Settings as `key=value`.
type Settings = Vec<String>;

fn words(text: &str) -> Settings {
    text.split_whitespace().map(str::to_owned).collect()
}

pub fn flags(settings: &[String]) -> String {
    settings.iter().map(|setting| format!("--{setting}")).collect::<Vec<_>>().join(" ")
}

fn yaml(settings: &[String]) -> Value {
    json!(settings.iter().filter_map(|setting| setting.split_once('=')).collect::<BTreeMap<_, _>>())
}

impl Year {
    fn shared_settings(&self) -> Settings {
        let mut settings = words(&format!(
            "engine.kind=evm node.block_time=500ms da.address=http://{} da.namespace={} da.data_namespace=year-data \
             da.block_time=500ms da.batching_strategy=immediate da.mempool_ttl=1",
            self.network.da().server(),
            headers::NAMESPACE,
        ));
        if self.script.has(Feature::Pruning) {
            settings.extend(words(
                "node.keep_blocks=20 sequencer.replay_window=10 snapshot.interval=20 snapshot.join_blocks=20",
            ));
        }
        if self.script.has(Feature::Forced) {
            settings.push(format!("da.forced_inclusion_namespace={FORCED_NAMESPACE}"));
        }
        settings
    }

    fn member_settings(&self) -> Settings {
        let mut settings = vec![format!("raft.heartbeat_timeout={ELECTION_TIMEOUT:?}")];
        if self.script.has(Feature::Pruning) {
            settings.extend(words("raft.snapshot_threshold=50 raft.trailing_logs=20"));
        }
        if self.vault.is_some() {
            settings.push("signer.data_key_from=1".to_owned());
        }
        if self.script.has(Feature::Vault) {
            settings.extend(self.vault_settings(FIRST_VAULT_KEY));
        }
        settings
    }

    pub fn vault_settings(&self, key: &str) -> Settings {
        let vault = self.vault.as_ref().expect("Vault runs");
        words(&format!(
            "signer.signer_type=vault signer.vault.address={} signer.vault.key={key} signer.vault.token_file={}",
            vault.address(),
            vault.token_file().display()
        ))
    }

    fn addresses(&self, host: Host) -> Settings {
        let [rpc, p2p, eth] = [Port::Rpc, Port::P2p, Port::Eth].map(|port| self.network.address(host, port));
        let mut settings = words(&format!(
            "rpc.address={rpc} p2p.listen_address=/ip4/{}/tcp/{} kv.listen=",
            p2p.ip(),
            p2p.port()
        ));
        settings.extend((host.role != Role::Witness).then(|| format!("eth.address={eth}")));
        settings
    }

    fn control_address(&self, host: Host) -> String {
        let address = self.script.has(Feature::Control).then(|| self.network.address(host, Port::Control));
        format!("control.address={}", address.map(|address| address.to_string()).unwrap_or_default())
    }

    /// Returns the `baton init` command for a home without a plan.
    pub fn init(&self, host: Host) -> String {
        let role = match host.role {
            Role::Full => "--node.aggregator=false".to_owned(),
            _ if self.script.has(Feature::Vault) => flags(&self.member_settings()),
            _ => format!("{} {PASSPHRASE}", flags(&self.member_settings())),
        };
        format!(
            "baton init --home {host} {} {role}",
            flags(&[self.shared_settings(), self.addresses(host)].concat())
        )
    }

    /// Returns the flags in the host's unit.
    pub fn start_flags(&self, host: Host) -> String {
        if self.sh.has(&format!("cluster/hosts/{host}/passphrase")) {
            return PASSPHRASE.to_owned();
        }
        if self.is_single() && self.sh.has(&format!("{host}/config/control-access")) {
            let tls = "control.tls.ca=config/tls/ca.pem control.tls.cert=config/tls/node.pem control.tls.key=config/tls/node.key";
            return format!("--{} {}", self.control_address(host), flags(&words(tls)));
        }
        String::new()
    }

    /// Returns the flag that makes a running node a peer.
    pub async fn peer_flag(&self, host: Host) -> String {
        let address = async || {
            let info = self.sh.attempt(&format!("baton net-info --home {host}")).await.stdout;
            info.lines().find_map(|line| Some(format!("--p2p.peers {}", line.strip_prefix("listens: ")?)))
        };
        self.wait_for(&format!("the peer address of {host}"), address).await
    }

    /// Writes the plan, and runs it.
    pub async fn plan(&mut self) {
        if self.is_single() {
            return;
        }
        let mut plan =
            yaml(&[self.shared_settings(), self.member_settings(), self.added_settings.clone()].concat());
        for flag in self.etcd.as_ref().map(|etcd| etcd.flags()).unwrap_or_default().chunks(2) {
            plan[flag[0].trim_start_matches('-')] = json!(flag[1]);
        }
        plan["chain"] = json!({ "id": "year", "eth_genesis": ETH_GENESIS, "forced_inclusion_epoch": FORCED_EPOCH_DA_BLOCKS });
        for host in self.hosts() {
            let (mut settings, raft) = (self.addresses(host), self.network.address(host, Port::Raft));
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
        self.change("baton cluster plan cluster.yaml --insecure-fast-kdf").await;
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
        if host == Host::FULL && !self.sh.has("full") {
            let peer = self.peer_flag(self.voters[0]).await;
            self.change_once(&format!("{} {peer}", self.init(host)), &["a store already exists"]).await;
        }
        self.sh.run(&format!("cp {ETH_GENESIS} {host}/config/ && cp {ETH_GENESIS} {CHAIN}/")).await;
        if host != Host::FULL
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

    /// Creates the chain, and starts all nodes.
    pub async fn install_new_chain(&mut self) {
        let (first, admin) = (self.voters[0], Key::new(FIRST_KEY).expect("a key").address());
        self.sh.write("admin.key", &hex::encode(FIRST_KEY));
        if let Some(vault) = &self.vault {
            vault.create_key(FIRST_VAULT_KEY);
        }
        let mut init = format!(
            "{} --insecure-fast-kdf --chain_id year --eth-chain-id {CHAIN_ID} --proposer-admin {admin} \
             --forced-inclusion-epoch {FORCED_EPOCH_DA_BLOCKS}",
            self.init(first)
        );
        for address in (0..=FORCER).map(|account| clients::key(account).address()).chain([admin]) {
            init += &format!(" --fund {address}=1000");
        }
        if self.script.has(Feature::Fees) {
            init += &format!(
                " --min-base-fee 0.45gwei --gas-per-byte 0 --fee-recipient {admin} --parameter-admin {admin}"
            );
        }
        self.sh.run("mkdir -p cluster/chain").await;
        self.sh.write("cluster/chain/passphrase", "a passphrase for tests\n");
        self.sh.run(&format!("{init} && cp {first}/config/{ETH_GENESIS} .")).await;
        if self.is_single() {
            self.sh
                .run(&format!("cp -a {first}/config {CHAIN} && rm -f {CHAIN}/guard* {CHAIN}/lives.json"))
                .await;
            self.sh.run("baton tls ca --out cluster/ca").await;
            self.sh.run("baton tls client admin --ca cluster/ca --out cluster/operators/admin").await;
            self.deploy(first).await;
        } else {
            // As in the deployment guide, that home only provides the Ethereum genesis.
            self.sh.run(&format!("rm -r {first} cluster")).await;
            self.plan().await;
            for &host in &self.voters {
                self.sh.run(&format!("{} --new-chain", Self::install_sh(host))).await;
            }
        }
        self.start(&self.voters);
        self.advance().await;
        self.deploy(Host::FULL).await;
        self.start(&[Host::FULL]);
    }
}
