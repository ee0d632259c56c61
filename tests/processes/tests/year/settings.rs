//! The settings of a deployment, as the steps have left them. Plans and homes without a plan both take them from here.

use std::time::Duration;

use serde_json::json;

use crate::da::{DA_BLOCK_TIME, TREASURY};
use crate::hosts::{Host, Port, Role};
use crate::script::Feature;
use crate::text;
use crate::year::Year;

pub const BLOCK_TIME: Duration = Duration::from_millis(500);
pub const ELECTION_TIMEOUT: Duration = Duration::from_secs(2);
pub const FORCED_NAMESPACE: &str = "year-forced";
pub const FORCED_EPOCH_DA_BLOCKS: u64 = 20;
pub const FIRST_VAULT_KEY: &str = "first";
/// The first `node.keep_blocks` of a chain that prunes.
pub const KEEP_BLOCKS: u64 = 10;
pub const SNAPSHOT_INTERVAL_BLOCKS: u64 = 10;
/// The settings with which a node removes no block.
pub const KEEP_ALL: &str = "node.keep_blocks=0 node.prune_headers=false";
/// The setting with which a node executes every block instead of taking a snapshot.
pub const EXECUTE_ALL: &str = "snapshot.join_blocks=0";
/// The directory of the archive.
pub const ARCHIVE: &str = "archive";
/// The directory of the members' Celestia accounts, also without a plan.
pub const ACCOUNTS_DIRECTORY: &str = "cluster/chain/keys";

/// Settings as `key=value`. A later one overrides an earlier one.
pub type Settings = Vec<String>;

pub fn words(text: &str) -> Settings {
    text.split_whitespace().map(str::to_owned).collect()
}

pub fn flags(settings: &[String]) -> String {
    settings.iter().map(|setting| format!("'--{setting}'")).collect::<Vec<_>>().join(" ")
}

/// Returns the namespace of headers after this number of moves.
pub fn header_namespace(moves: u8) -> String {
    format!("year-headers-{moves}")
}

/// Returns the namespace of data after this number of moves.
pub fn data_namespace(moves: u8) -> String {
    format!("year-data-{moves}")
}

impl Year {
    /// Returns the settings that a move changes on every node.
    pub fn da_settings(&self) -> Settings {
        words(&format!(
            "da.address=http://{} da.namespace={} da.data_namespace={}",
            self.da.address,
            header_namespace(self.namespace_moves),
            data_namespace(self.namespace_moves)
        ))
    }

    /// Returns the settings with which a member pays on the present DA network.
    pub fn account_settings(&self) -> Settings {
        if !self.script.has(Feature::Accounts) {
            return vec![];
        }
        if !self.da.is_strict {
            return words("da.tx_signer.enabled=false da.submit_options=");
        }
        let mut settings = words(&format!(
            "da.tx_signer.enabled=true da.tx_signer.grpc_address=http://{} da.submit_options={}",
            self.da.address,
            json!({ "fee_granter_address": TREASURY })
        ));
        if self.is_single() {
            settings.push(format!("da.tx_signer.keyring_dir={}", self.sh.path(ACCOUNTS_DIRECTORY).display()));
        }
        settings
    }

    pub fn archive_settings(&self) -> Settings {
        if !self.script.has(Feature::Archive) {
            return vec![];
        }
        let mut settings = words("archive.interval=1s archive.snapshot_interval=10s");
        settings.push(format!("archive.url={}", self.sh.path(ARCHIVE).display()));
        settings
    }

    pub fn retention_settings(&self) -> Settings {
        if !self.script.has(Feature::Pruning) {
            return vec![];
        }
        words(&format!(
            "node.keep_blocks={} node.prune_headers={} snapshot.join_blocks={KEEP_BLOCKS}",
            self.keep_blocks,
            self.script.has(Feature::Headers)
        ))
    }

    /// Returns whether a full node joins by a snapshot, and then keeps every block. Every second added one does.
    ///
    /// After an outage it needs the archive.
    pub fn is_explorer(&self, host: Host) -> bool {
        let is_possible = self.script.has(Feature::Pruning) && self.script.has(Feature::Archive);
        is_possible && host.number > Host::FULL.number && host.number % 2 == 1
    }

    pub fn shared_settings(&self) -> Settings {
        // Batches keep the rate of a lenient server's blocks, and so the length of an epoch, close to a strict one's.
        let mut settings = words(&format!(
            "engine.kind=evm node.block_time={BLOCK_TIME:?} da.block_time={DA_BLOCK_TIME:?} \
             da.batching_strategy=time da.batch_max_delay={:?} da.mempool_ttl=1",
            4 * DA_BLOCK_TIME
        ));
        settings.extend([self.da_settings(), self.retention_settings(), self.archive_settings()].concat());
        if self.script.has(Feature::Pruning) {
            settings.push(format!("sequencer.replay_window={}", KEEP_BLOCKS / 2));
            settings.push(format!("snapshot.interval={SNAPSHOT_INTERVAL_BLOCKS}"));
        }
        if self.script.has(Feature::Forced) {
            settings.push(format!("da.forced_inclusion_namespace={FORCED_NAMESPACE}"));
        }
        if self.script.has(Feature::Endurance) {
            // A larger cache or audit file would look like a leak until it is full.
            settings.extend(words("node.memory=512MiB audit.max_bytes=65536"));
        }
        settings.extend(words(&text("BATON_SETTINGS").unwrap_or_default()));
        settings
    }

    pub fn member_settings(&self) -> Settings {
        let mut settings = self.account_settings();
        settings.push(format!("raft.heartbeat_timeout={ELECTION_TIMEOUT:?}"));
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

    /// Returns the setting with which a node accepts the snapshots of a rotated key.
    pub fn trusted_proposer(&self) -> Settings {
        self.rotations
            .last()
            .map(|last| format!("snapshot.trusted_proposer={}", last.new))
            .into_iter()
            .collect()
    }

    /// Returns the settings in which a host differs from the others.
    pub fn host_settings(&self, host: Host) -> Settings {
        let [rpc, p2p, eth] = [Port::Rpc, Port::P2p, Port::Eth].map(|port| self.network.address(host, port));
        let mut settings = words(&format!(
            "rpc.address={rpc} p2p.listen_address=/ip4/{}/tcp/{} kv.listen=",
            p2p.ip(),
            p2p.port()
        ));
        settings.extend((host.role != Role::Witness).then(|| format!("eth.address={eth}")));
        if host == Host::KEEPER || self.is_explorer(host) {
            settings.extend(words(KEEP_ALL));
        }
        // A plan sets it by itself.
        if host.role == Role::Full && self.is_single() {
            settings.extend(self.trusted_proposer());
        }
        settings
    }

    pub fn control_address(&self, host: Host) -> String {
        let address = self.script.has(Feature::Control).then(|| self.network.address(host, Port::Control));
        format!("control.address={}", address.map(|address| address.to_string()).unwrap_or_default())
    }
}
