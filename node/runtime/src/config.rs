//! The node configuration: ev-node's `evnode.yaml` format, extended with Baton's own settings.
//!
//! All settings are validated before the node opens its store or a port. An error names the key, the value,
//! the violated rule and the source of the value.

mod archive;
pub mod archive_url;
pub mod batching;
pub mod celestia;
pub mod cluster;
pub mod control;
pub mod engine;
pub mod file;
pub mod flags;
pub mod key;
pub mod old;
mod record;
pub mod reference;
pub mod rules;
pub(crate) mod scope;
pub mod settings;
pub mod signer;
pub mod similar;
pub mod table;
pub mod template;
pub mod text;
pub mod tx_signer;
pub mod value;

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use baton_actors::availability::da_submitter::batching::Batching;
use baton_actors::execution::engine::kv::Roots;
use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_base::logging::Log;
use baton_messages::types::Hash;
use baton_transport::cluster::security::TlsSettings;
use baton_transport::p2p::P2p;
use baton_web::kv_http::Queue;
use zeroize::Zeroizing;

pub use crate::config::cluster::{BootstrapMode, Cluster, Peer};
pub use crate::config::file::YamlValueError;
pub use crate::config::settings::{Env, Flags, Settings, Source};

/// The validated configuration of a node, built by [`Config::load`].
#[derive(Clone, Debug)]
pub struct Config {
    /// The home directory and the paths of its files (`db_path`, `signer.signer_path`, `audit.path`).
    pub files: Home,
    /// Block production.
    pub node: Node,
    /// The connection to the DA layer.
    pub da: Da,
    /// Peer-to-peer gossip and block exchange.
    pub p2p: P2p,
    /// RPC, health and metrics.
    pub rpc: Rpc,
    /// The HTTP server of the key-value app.
    pub kv: Kv,
    /// The execution engine.
    pub engine: Engine,
    /// Limits of the sequencer's queue.
    pub queue: Queue,
    /// Length of the replay window, in blocks (`sequencer.replay_window`).
    pub replay_window: u64,
    /// Maximum bytes of transactions per block (`block.max_bytes`).
    pub max_block_bytes: usize,
    /// Rotation of the audit files.
    pub audit: Audit,
    /// Free disk space, in bytes, below which production stops (`disk.min_free`).
    pub min_free_disk: u64,
    /// Snapshots of the engine's state.
    pub snapshot: SnapshotSettings,
    /// The dedicated metrics server. `None` unless `instrumentation.prometheus` is set.
    pub metrics: Option<Metrics>,
    /// Name prefix of the metrics that ev-node also exports.
    pub metrics_namespace: String,
    /// Logging.
    pub log: Log,
    /// The file with the key's passphrase; `-` means stdin.
    pub passphrase_file: Option<PathBuf>,
    /// Consensus.
    pub raft: Raft,
    /// All raw values, each with its source.
    pub settings: Settings,
}

/// The node's role, and the settings for producing or following blocks.
#[derive(Clone, Debug)]
pub struct Node {
    /// Whether the node produces blocks, alone or in a cluster. If `false`, it follows a chain.
    pub aggregator: bool,
    /// Whether the node follows headers only.
    pub light: bool,
    /// The catch-up timeout, for a sequencer whose store belongs to no cluster yet. With a timeout, the node
    /// first follows the existing chain and only then produces blocks. When the timeout passes, the node logs
    /// an error and keeps waiting. If `None`, the node starts producing at once.
    pub catch_up: Option<Duration>,
    /// Number of recent blocks to keep; `None` keeps all (`node.keep_blocks`).
    pub keep_blocks: Option<u64>,
    /// A full or light node counts as ready only if it is at most this many blocks behind.
    pub readiness_max_behind: u64,
    /// A full or light node counts as ready only if its last block was made or confirmed within this many seconds. Zero
    /// disables the check.
    pub readiness_window: u64,
    /// Whether a full or light node has a DA node to read from.
    pub reads_da: bool,
    /// Whether a full or light node has peers to request blocks from.
    pub asks_peers: bool,
    /// Time between two blocks.
    pub block_time: Duration,
    /// Maximum number of blocks waiting for DA inclusion; never zero.
    pub max_pending: u64,
    /// Whether blocks are produced only when there are transactions.
    pub lazy_mode: bool,
    /// Maximum time between two blocks in lazy mode.
    pub lazy_block_interval: Duration,
    /// Time between two rounds of the reaper.
    pub scrape_interval: Duration,
    /// The largest forward jump of the clock that takes effect in block timestamps immediately. After a
    /// larger jump, the timestamps catch up gradually. `Duration::MAX` disables the limit.
    pub max_clock_drift: Duration,
}

impl Node {
    /// Returns the node's mode. A sequencer has the mode `sequencer`, and a light node has the mode `light`.
    /// For a full node, the mode names the source of its blocks: `da`, `p2p`, or `full` for both.
    #[must_use]
    pub const fn mode(&self) -> &'static str {
        match (self.aggregator, self.reads_da, self.asks_peers) {
            (false, _, _) if self.light => "light",
            (true, _, _) => "sequencer",
            (false, true, true) => "full",
            (false, true, false) => "da",
            (false, false, _) => "p2p",
        }
    }
}

/// Settings of the DA layer.
#[derive(Clone, Debug)]
pub struct Da {
    /// The DA height at which a full or light node starts reading. The value applies only if it is above the
    /// chain's first DA height.
    pub start_height: u64,
    /// The JSON-RPC endpoint. A node that needs DA refuses to start if this is empty.
    pub address: String,
    /// Bearer token.
    pub auth_token: Option<Secret>,
    /// JSON object merged into the options of each submission; may be empty.
    pub submit_options: String,
    /// The DA accounts that pay for submissions. They are used in rotation.
    pub signing_addresses: Vec<String>,
    /// Maximum number of submissions in flight per account.
    pub submits_per_account: usize,
    /// The policy that decides when blobs are posted.
    pub batching: Batching,
    /// The string from which the header namespace is derived.
    pub namespace: String,
    /// The string from which the data namespace is derived. Defaults to `namespace`.
    pub data_namespace: String,
    /// The string from which the namespace of forced transactions is derived. `None` disables forced
    /// inclusion.
    pub forced_namespace: Option<String>,
    /// The DA block time, which is the base interval for polling and backoff.
    pub block_time: Duration,
    /// Number of DA blocks for which the DA layer's mempool keeps a submission.
    pub pool_blocks: u64,
    /// Timeout of one call.
    pub request_timeout: Duration,
    /// Maximum size of a blob, and of all blobs in one submission, in bytes.
    pub max_blob_bytes: usize,
    /// Maximum size of a response, in bytes.
    pub max_response_bytes: usize,
}

/// Addresses of the server for RPC, health and metrics.
#[derive(Clone, Debug)]
pub struct Rpc {
    /// `host:port` to bind.
    pub address: String,
    /// The `host:port` advertised to clients.
    pub advertise: String,
}

/// Addresses of the key-value app's HTTP server.
#[derive(Clone, Debug)]
pub struct Kv {
    /// `host:port` to bind. `None` if the server is disabled, as it always is on a witness.
    pub listen: Option<String>,
    /// The `host:port` advertised to clients; empty if the server is disabled.
    pub advertise: String,
}

/// Schedule and retention of snapshots of the engine's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotSettings {
    /// Number of blocks between snapshots. If zero, snapshots are taken only on request.
    pub interval: u64,
    /// Maximum number of complete snapshots to keep.
    pub keep: usize,
    /// Minimum number of blocks by which another node's snapshot must be ahead of this node to be downloaded.
    /// Zero disables downloads.
    pub join_blocks: u64,
    /// The address of the only key whose snapshots a full node accepts, if one is configured.
    pub trusted_proposer: Option<Hash>,
}

/// Settings of the two audit files, for signatures and for events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Audit {
    /// Maximum number of consecutive empty blocks that share a line.
    pub empty_blocks_per_line: u64,
    /// File size, in bytes, that triggers a rotation.
    pub max_bytes: u64,
    /// Number of rotated files to keep per audit file.
    pub keep: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EngineKind {
    /// The embedded key-value app.
    Kv,
    /// An app compiled into this program, identified by its name.
    App(&'static str),
}

/// Settings of the execution engine.
#[derive(Clone, Debug)]
pub struct Engine {
    pub kind: EngineKind,
    /// The format of the key-value app's state roots.
    pub kv_roots: Roots,
    /// Timeout of one engine call.
    pub call_timeout: Duration,
}

/// Settings of the dedicated metrics server.
#[derive(Clone, Debug)]
pub struct Metrics {
    /// `host:port` to bind.
    pub address: String,
    /// Maximum number of concurrent scrapes.
    pub max_connections: usize,
}

/// Raft settings.
///
/// Validation guarantees that `heartbeat_interval < election_timeout_min < election_timeout_max`, and that
/// `election_timeout_max` exceeds three heartbeat intervals.
#[derive(Clone, Debug)]
pub struct Raft {
    /// The node's name in the cluster.
    pub node_id: String,
    /// Settings for connecting to other members. If `None`, the node is the only member and none can be
    /// added.
    pub cluster: Option<Cluster>,
    /// Whether the node is a witness: a voter without engine and key.
    pub witness: bool,
    /// Time between two heartbeats.
    pub heartbeat_interval: Duration,
    /// Minimum election timeout.
    pub election_timeout_min: Duration,
    /// Maximum election timeout, which is also the leader's lease.
    pub election_timeout_max: Duration,
    /// Number of log entries between Raft snapshots.
    pub snapshot_threshold: u64,
    /// Number of log entries kept after a Raft snapshot.
    pub trailing_logs: u64,
    /// Certificates (`raft.tls`).
    pub tls: TlsSettings,
    /// The third vote of a cluster with two machines (`raft.record`).
    pub record: crate::record::Settings,
}

/// A string that is hidden in debug output and zeroed when dropped.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Zeroizing<String>);

impl Secret {
    /// Returns the secret in plain text.
    #[must_use]
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

/// A warning about a setting that is accepted but has no effect, or a different effect than in ev-node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// The setting's value and source.
    pub said: SettingOrigin,
    /// The reason why the setting has no effect.
    pub text: String,
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} has no effect: {}", self.said, self.text)
    }
}

/// A setting's key, value and source, for use in error messages and warnings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingOrigin {
    pub key: &'static str,
    /// The value, with secrets redacted.
    pub value: String,
    pub source: Source,
}

impl fmt::Display for SettingOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} = {:?} ({})", self.key, self.value, self.source)
    }
}

/// An invalid configuration. It is detected before the store or any port is opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// A required file does not exist.
    #[error("{} does not exist, so there is no {what}: run `baton init`, or correct --home", path.display())]
    Missing {
        /// The expected path.
        path: PathBuf,
        /// A description of the file's contents.
        what: &'static str,
    },
    /// The configuration file exists, but under a name from ev-node's documentation or older releases.
    #[error("{} does not exist, but {} does: rename it", path.display(), found.display())]
    OtherName {
        /// The expected path.
        path: PathBuf,
        /// The file that exists instead.
        found: PathBuf,
    },
    /// The configuration file is empty, so a required setting is missing.
    #[error("{} is empty, so every setting has its default. {missing}", path.display())]
    Empty {
        path: PathBuf,
        /// The error for the missing setting.
        missing: Box<Self>,
    },
    /// A file cannot be read.
    #[error("cannot read {what} {}: {reason}", path.display())]
    Unreadable {
        path: PathBuf,
        /// A description of the file's contents.
        what: &'static str,
        reason: String,
    },
    /// The file is not valid YAML.
    #[error("{}{} is not YAML: {reason}", path.display(), line.map(|line| format!(":{line}")).unwrap_or_default())]
    Syntax {
        path: PathBuf,
        line: Option<usize>,
        /// The parser's error.
        reason: String,
    },
    /// The key is unknown.
    #[error("unknown key {key} ({from}){}; `baton config reference` lists all keys", similar::hint(key, &[]))]
    UnknownKey { key: String, from: Source },
    /// A value violates its rule.
    #[error("{key} = {value:?} ({from}): {rule}")]
    BadValue {
        key: String,
        /// The value, with secrets redacted.
        value: String,
        rule: String,
        from: Source,
    },
    /// Two values conflict.
    #[error("{one} and {other}: {rule}")]
    Contradiction {
        one: Box<SettingOrigin>,
        other: Box<SettingOrigin>,
        /// The rule that the combination violates.
        rule: String,
    },
    /// A value that ev-node accepts but Baton does not support yet.
    #[error("{key} = {value:?} ({from}) is not supported: {why}")]
    NotSupported { key: &'static str, value: String, from: Source, why: &'static str },
    /// A required setting is not set.
    #[error("{key} is not set: {rule}")]
    NotSet { key: &'static str, rule: &'static str },
}

impl From<ConfigError> for ExitError {
    fn from(error: ConfigError) -> Self {
        Self::config(error)
    }
}

impl Config {
    /// Parses `p2p.announce_addresses`. Other programs construct [`P2p`], so it gets no new field.
    pub(crate) fn announced(&self) -> Result<baton_transport::p2p::Announced, baton_transport::p2p::Error> {
        baton_transport::p2p::Announced::parse(&self.settings.value(table::P2P_ANNOUNCE_ADDRESSES))
    }

    /// Reads `<home>/config/evnode.yaml`, the environment and the flags, and runs all checks that need no
    /// other file. Infers `engine.kind` if it is not set.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read or a setting is invalid.
    pub fn load(home: &Path, flags: &Flags, env: &Env) -> Result<(Self, Vec<Warning>), ConfigError> {
        let settings = Settings::gather(Some(&config_file(home)), flags, env)?;
        rules::build(home, settings.with_inferred_engine(home))
    }

    /// Like `load`, but reads `file`, which may belong to another home.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read or a setting is invalid.
    pub fn load_file(
        file: &Path,
        home: &Path,
        flags: &Flags,
        env: &Env,
    ) -> Result<(Self, Vec<Warning>), ConfigError> {
        rules::build(home, Settings::gather(Some(file), flags, env)?)
    }

    /// Like [`Config::load_file`], for an import of ev-node's file ([`Settings::gather_from_evnode`]).
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read or a setting is invalid.
    pub fn load_evnode_file(
        file: &Path,
        home: &Path,
        flags: &Flags,
        env: &Env,
    ) -> Result<(Self, Vec<Warning>), ConfigError> {
        rules::build(home, Settings::gather_from_evnode(file, flags, env)?)
    }

    /// Builds the configuration of a new home from the defaults, the environment and the flags.
    ///
    /// # Errors
    ///
    /// Returns an error if a setting is invalid.
    pub fn without_file(home: &Path, flags: &Flags, env: &Env) -> Result<(Self, Vec<Warning>), ConfigError> {
        rules::build(home, Settings::gather(None, flags, env)?)
    }

    /// Checks the settings that are only required to start the node: the DA address, the namespace and the
    /// passphrase file.
    ///
    /// A witness needs none of them. Only a node with a key file needs a passphrase.
    ///
    /// # Errors
    ///
    /// Returns `ConfigError::NotSet` if a setting is missing, or `ConfigError::Empty` if the configuration
    /// file is also empty.
    pub fn check_start(&self) -> Result<(), ConfigError> {
        let needs = self.check_needs();
        let Some(path) = self.settings.empty_file() else { return needs };
        // The configuration file is empty. If the home has a key, the node used to be a sequencer, and its
        // `node.aggregator: true` was lost with the file's contents. Report that setting as missing.
        let lost_role =
            !self.settings.setting(table::NODE_AGGREGATOR).is_set() && crate::keys::has_key(&self.files);
        let missing = match needs {
            Ok(()) if lost_role => ConfigError::NotSet {
                key: table::NODE_AGGREGATOR.name,
                rule: "this home has a sequencer's key: restore the file, or set node.aggregator again",
            },
            Ok(()) => return Ok(()),
            Err(missing) => missing,
        };
        Err(ConfigError::Empty { path: path.to_owned(), missing: Box::new(missing) })
    }

    fn check_needs(&self) -> Result<(), ConfigError> {
        let not_set = |key, rule| Err(ConfigError::NotSet { key, rule });
        if self.raft.witness {
            return Ok(());
        }
        if !self.node.aggregator {
            if self.da.address.is_empty()
                && self.p2p.peers.is_empty()
                && self.settings.archive_url().is_none()
            {
                return not_set(
                    table::DA_ADDRESS.name,
                    "a full node needs a DA node, or p2p.peers, or archive.url, to follow the chain",
                );
            }
            if self.da.namespace.is_empty() && !self.da.address.is_empty() {
                return not_set(table::DA_NAMESPACE.name, "set it to the chain's value");
            }
            return Ok(());
        }
        if self.da.address.is_empty() {
            return not_set(
                table::DA_ADDRESS.name,
                "a node that produces blocks must post them to a DA node",
            );
        }
        if self.da.namespace.is_empty() {
            return not_set(
                table::DA_NAMESPACE.name,
                "it has no default, because it must be the same on every node of the chain",
            );
        }
        if self.passphrase_file.is_none()
            && !crate::keys::layout::key_files(&self.files, &self.settings).is_empty()
        {
            return not_set(
                table::SIGNER_PASSPHRASE_FILE.name,
                "a node that produces blocks must decrypt its key: set --signer.passphrase_file to a file, or to - for stdin",
            );
        }
        Ok(())
    }
}

/// Returns the path of the configuration file in `home`.
#[must_use]
pub fn config_file(home: &Path) -> PathBuf {
    home.join("config").join("evnode.yaml")
}
