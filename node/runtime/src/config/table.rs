//! The table of all settings. It lists Baton's own keys and ev-node's keys. For each key of ev-node, it
//! records how Baton handles that key.
//!
//! The file parser, the flags, the environment variables, the documentation and the typed keys are all
//! derived from this table. Code reads a setting through its typed key:
//! `settings.value(table::NODE_BLOCK_TIME)`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use baton_messages::codec::MAX_BLOCK_BYTES;

use crate::config::key::{Key, TypedKey};
use crate::config::scope::Binding::{Fixed, Retention, Shared};
use crate::config::scope::HashLine::{Always, UnlessDefault};
use crate::config::scope::{BLOCK_HOLDERS, EXECUTORS, PRODUCERS, READERS, SharedKey, VOTERS};
use crate::config::value::{Kind, Rule};

const NO_GO: &str = "there is no Go runtime";
const ONLY_FULL_NODES: &str = "for full nodes only";
const OWN_KEYRING: &str =
    "the key is in a file of Baton, not in a Cosmos keyring: move it with `baton da account import`";
const NO_PRUNING: &str = "use `node.keep_blocks`";

/// The treatment of a backup's setting in a restored home.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restore {
    /// The value refers to the old cluster, or to files that may be the old node's. It returns to the default.
    Reset,
    /// The value enables a service whose files are in no backup. It is reset if the node would not start with it.
    KeepIfUsable,
}

/// Maps a [`Kind`] to the Rust type of its values.
macro_rules! value_type {
    (Bool) => { bool };
    (Duration) => { std::time::Duration };
    (Count) => { u64 };
    (Bytes) => { u64 };
    (Fraction) => { f64 };
    (Text) => { String };
    (List) => { Vec<String> };
}

/// Defines [`KEYS`] and one [`TypedKey`] constant per row.
///
/// A row has the form `CONSTANT = constructor(name, kind, default, ..).option(..);`, where the constructor and
/// the options are functions of [`Key`]. Two optional columns follow: `scope(binding, roles).option(..)` defines a
/// [`SharedKey`], and `restore(rule)` a [`Restore`].
macro_rules! settings {
    ($(
        $constant:ident = $constructor:ident($name:literal, $kind:ident, $($argument:tt)*)
        $(.$option:ident($($value:tt)*))*
        $(, scope($($scope:tt)*) $(.$scope_option:ident($($scope_value:tt)*))*)?
        $(, restore($restore:ident))?;
    )*) => {
        /// All keys, in the order of the documentation.
        pub const KEYS: &[Key] =
            &[$(Key::$constructor($name, Kind::$kind, $($argument)*)$(.$option($($value)*))*),*];

        /// The keys that have a scope.
        pub(crate) const SHARED: &[SharedKey] =
            &[$($(SharedKey::new($name, $($scope)*)$(.$scope_option($($scope_value)*))*,)?)*];

        /// The keys that a restored home does not simply take from its backup.
        pub const RESTORE: &[(&str, Restore)] = &[$($(($name, Restore::$restore),)?)*];

        $(
            #[doc = concat!("The key of `", $name, "`.")]
            pub const $constant: TypedKey<value_type!($kind)> = TypedKey::new($name);
        )*

        #[cfg(test)]
        const CONSTANT_NAMES: &[&str] = &[$(stringify!($constant)),*];
    };
}

settings! {
    DB_PATH = same("db_path", Text, "data").rule(Rule::NotEmpty).doc("Store directory."),
        restore(Reset);
    CLEAR_CACHE = ignored("clear_cache", Bool, "false", "DA progress is in the log")
        .doc("Forget at start what is known about DA inclusion.");
    // node
    NODE_AGGREGATOR = same("node.aggregator", Bool, "false")
        .doc("Produce blocks; otherwise follow a chain. `baton init` sets `true`, except with `node.light`.");
    NODE_PROMOTABLE = unsupported("node.promotable", Bool, "false", &["false"], "a full node never starts to produce; members change their key with `baton keys rotate`")
        .doc("Produce once the chain names this full node as proposer.");
    NODE_BASED_SEQUENCER = unsupported("node.based_sequencer", Bool, "false", &["false"], "based sequencing is not supported yet")
        .doc("Take transactions from DA only.");
    NODE_LIGHT = same("node.light", Bool, "false")
        .doc("Follow headers only, from peers, DA or both: no engine, blocks or finality. Cannot be changed later in the same home.");
    NODE_BLOCK_TIME = same("node.block_time", Duration, "1s").rule(Rule::Positive).doc("Time between two blocks."),
        scope(Shared, READERS);
    NODE_MAX_PENDING_HEADERS_AND_DATA = translated(
        "node.max_pending_headers_and_data",
        Count,
        "0",
        "0 means no limit in ev-node",
    )
    .doc("Maximum blocks waiting for DA; 0: 100000. Production pauses at the limit."),
        scope(Shared, PRODUCERS);
    NODE_LAZY_MODE = same("node.lazy_mode", Bool, "false").doc("Produce blocks only for transactions, or after `node.lazy_block_interval`."),
        scope(Shared, READERS);
    NODE_LAZY_BLOCK_INTERVAL = same("node.lazy_block_interval", Duration, "60s")
        .rule(Rule::Positive)
        .doc("Maximum time between two blocks in lazy mode."),
        scope(Shared, READERS);
    NODE_SCRAPE_INTERVAL = same("node.scrape_interval", Duration, "1s")
        .rule(Rule::Positive)
        .doc("Interval for polling an engine's own transaction pool.");
    NODE_MAX_CLOCK_DRIFT = own("node.max_clock_drift", Duration, "5s")
        .doc("Tolerated clock error; `0s`: unlimited. The other members and the DA layer overrule a clock with a larger error. After a larger forward jump that they do not confirm, block timestamps advance at most at double speed. The node warns of such a jump, and of a larger difference between its clock and the timestamps.");
    NODE_CATCHUP_TIMEOUT = translated(
        "node.catchup_timeout",
        Duration,
        "0s",
        "when it expires, the node logs an error and does not start producing (`docs/operate/single-node.md`)",
    )
    .doc("Set above zero to restore a sequencer that lost its store. The node first fetches every block from DA and peers, and then produces. If that takes longer than this time, it logs an error and keeps waiting.");
    NODE_CONFIRM_TIP = retired("node.confirm_tip", Text, "wait", "after a start, a member always waits until DA or another member confirms its last block");
    NODE_STRICT_ENV = retired("node.strict_env", Bool, "true", "a variable with a mistyped section is always refused");
    NODE_TRUST_TIP = own("node.trust_tip", Text, "")
        .doc("Produce although the last block is not confirmed. Takes the code that the node reports, which is valid for that block and that store only. Its use is audited, and can fork the chain.");
    NODE_TRUSTED_BLOCK = own("node.trusted_block", Text, "")
        .doc("`HEIGHT:HASH` of a header on DA. Up to that height, a full node or a restored sequencer ignores every header on DA that is not its ancestor. Selects the branch after a fork."),
        restore(Reset);
    NODE_WRONG_ROOTS = own("node.wrong_roots", Text, "")
        .doc("Blocks whose state root in the next header is wrong, like `41-57,900`. The node does not compare its own root with those, and uses no snapshot of those blocks. Set it only to what the chain's operator has announced.");
    NODE_MEMORY = own("node.memory", Bytes, "0")
        .doc("Memory by which the node sizes its store's cache and write buffers; 0: that of the machine or cgroup, which is also the maximum. Set it if the node shares them with other nodes or programs. It is no hard limit.");
    NODE_ARCHIVE = own("node.archive", Bool, "false")
        .doc("Execute every block, and keep all blocks, receipts and states. Sets `node.keep_blocks`, `eth.keep_states` and `snapshot.join_blocks` to 0.");
    NODE_KEEP_BLOCKS = own("node.keep_blocks", Count, "0")
        .doc("Number of recent blocks to keep; 0: all. An older block loses its body, receipts and undo records once it is on DA and below a complete snapshot. Its header stays, unless `node.prune_headers` is set."),
        scope(Retention, BLOCK_HOLDERS);
    NODE_PRUNE_HEADERS = own("node.prune_headers", Bool, "false")
        .doc("Also delete the headers, signatures and indexes of the blocks that `node.keep_blocks` removes, except around key rotations. Members with an external engine remove blocks only with this setting."),
        scope(Retention, BLOCK_HOLDERS);
    NODE_READINESS_WINDOW_SECONDS = translated("node.readiness_window_seconds", Count, "15", ONLY_FULL_NODES)
        .doc("A full node is not ready if, for this long, it has had neither a new block nor a confirmation that there is none; 0: no limit.");
    NODE_READINESS_MAX_BLOCKS_BEHIND = translated("node.readiness_max_blocks_behind", Count, "15", ONLY_FULL_NODES)
        .doc("Maximum lag of a ready full node.");
    // da
    DA_ADDRESS = same("da.address", Text, "").rule(Rule::DaUrl).doc("JSON-RPC URL of the DA node. Required.");
    DA_AUTH_TOKEN = same("da.auth_token", Text, "").secret().doc("The DA node's bearer token. Prefer the environment to a flag.");
    DA_SUBMIT_OPTIONS = same("da.submit_options", Text, "").rule(Rule::Json).doc("JSON options for submissions, as in celestia-node: `{\"gas_price\":0.02}`, `max_gas_price`, `gas`, `tx_priority`, `key_name`, `signer_address`, `fee_granter_address`.");
    DA_SIGNING_ADDRESSES = same("da.signing_addresses", List, "")
        .doc("DA accounts that take turns paying for submissions; empty: the DA node chooses. An account is skipped for a while after DA refuses its payment.");
    DA_SUBMITS_PER_ACCOUNT = own("da.submits_per_account", Count, "1")
        .rule(Rule::Positive)
        .doc("Concurrent submissions per signing address. With more than one, most DA nodes send them in the wrong order.");
    DA_NAMESPACE = same("da.namespace", Text, "")
        .rule(Rule::Name)
        .doc("Namespace of header blobs, same on every node. Required; `baton init` sets a random one."),
        scope(Fixed, READERS).recorded().hashed(Always(1));
    DA_DATA_NAMESPACE = same("da.data_namespace", Text, "")
        .rule(Rule::Name).doc("Namespace of data blobs; empty: `da.namespace`."),
        scope(Fixed, EXECUTORS).recorded().hashed(Always(2));
    DA_FORCED_INCLUSION_NAMESPACE = same("da.forced_inclusion_namespace", Text, "")
        .rule(Rule::Name)
        .doc("Namespace of transactions that the sequencer must include, same on every node; empty: off."),
        scope(Fixed, EXECUTORS).recorded().hashed(UnlessDefault(6, "forced "));
    DA_BLOCK_TIME = same("da.block_time", Duration, "6s").rule(Rule::Positive).doc("DA block time, for polling and back-off (Celestia: 2.6s). The node logs a warning if it measures a different block time."),
        scope(Shared, READERS);
    DA_MEMPOOL_TTL = translated("da.mempool_ttl", Count, "0", "unused in ev-node")
        .doc("DA blocks to wait before repeating a submission of unknown outcome; 0: 36, as on Celestia, or 117 for a `da.block_time` above 500ms and below 2s, except 1s. Use 1 with `baton da`, which has no pool.");
    DA_MAX_SUBMIT_ATTEMPTS = ignored(
        "da.max_submit_attempts",
        Count,
        "30",
        "blobs are submitted until included, with limited back-off",
    )
    .doc("Attempts per round.");
    DA_FORCED_OMISSION = retired("da.forced_omission", Text, "wait", "a full node always follows the chain, and holds finality").rule(Rule::OneOf(&["stop", "wait"]));
    DA_REQUEST_TIMEOUT = same("da.request_timeout", Duration, "60s").rule(Rule::Positive).doc("Timeout of a DA call. A third of it is the shortest lifetime of a transaction that the member signs.");
    DA_BATCHING_STRATEGY = translated(
        "da.batching_strategy",
        Text,
        "immediate",
        "the default is `immediate`, not `time`, because blobs accumulate during each submission anyway. Every strategy posts once the backlog reaches half of `node.max_pending_headers_and_data`",
    )
    .rule(Rule::OneOf(&["immediate", "size", "time", "adaptive"]))
    .doc("When to post headers and data: `immediate`, by `size`, by `time`, or by either (`adaptive`). `baton init` writes `adaptive` for a new chain, unless `da.block_time` is a development server's: 1s, or up to 500ms."),
        scope(Shared, PRODUCERS);
    DA_BATCH_SIZE_THRESHOLD = same("da.batch_size_threshold", Fraction, "0.8")
        .rule(Rule::Share)
        .doc("Batch size at which the strategies `size` and `adaptive` post, as a fraction of `da.max_blob_bytes`; 0: 0.8.");
    DA_BATCH_MAX_DELAY = same("da.batch_max_delay", Duration, "0s")
        .doc("Time after a submission at which the strategies `time` and `adaptive` post again; 0: `da.block_time`. A new leader posts at once. A longer time costs less, and delays finality."),
        scope(Shared, PRODUCERS);
    DA_BATCH_MIN_ITEMS = same("da.batch_min_items", Count, "1").doc("Minimum blobs per batch, except with `immediate`; 0: 1.");
    DA_START_HEIGHT = translated("da.start_height", Count, "0", "full nodes start at the highest of this, the genesis' `da_start_height` and their last position")
        .doc("First DA height to read. A member gives up the forced transactions below it, if its DA node has pruned them.");
    DA_MAX_BLOB_BYTES = own("da.max_blob_bytes", Bytes, "5242880")
        .rule(Rule::AtLeast(131_072))
        .doc("The DA layer's size limit per blob and per submission, same on every node. A forced transaction is skipped unless it is 1 KiB below this limit and at most 48 MiB."),
        scope(Shared, READERS);
    DA_MAX_RESPONSE_BYTES = own("da.max_response_bytes", Bytes, "201326592")
        .rule(Rule::AtLeast(1_048_576))
        .doc("Maximum size of a DA response. It must hold all blobs of one namespace in one DA block, which base64 makes a third larger.");
    DA_TX_SIGNER_ENABLED = same("da.tx_signer.enabled", Bool, "false")
        .doc("Sign DA transactions with [the node's own account](../operate/celestia.md#sign-transactions-in-baton). `da.address` then serves only reads.");
    DA_TX_SIGNER_GRPC_ADDRESS = same("da.tx_signer.grpc_address", Text, "")
        .doc("gRPC address of a Celestia consensus node, as `host:port`. Up to 8, separated by commas, give failover. `http://` or `https://` overrides `da.tx_signer.grpc_tls`.");
    DA_TX_SIGNER_GRPC_AUTH_TOKEN = same("da.tx_signer.grpc_auth_token", Text, "").secret()
        .doc("The `x-token` of each address, separated by commas; a token may be empty. Prefer the environment to a flag.");
    DA_TX_SIGNER_GRPC_TLS = same("da.tx_signer.grpc_tls", Bool, "true")
        .doc("Use TLS, with the system's root certificates or those in `SSL_CERT_FILE`.");
    DA_TX_SIGNER_KEYRING_DIR = translated("da.tx_signer.keyring_dir", Text, "keys", OWN_KEYRING)
        .doc("Directory of the account file.");
    DA_TX_SIGNER_KEYRING_BACKEND = translated("da.tx_signer.keyring_backend", Text, "file", OWN_KEYRING)
        .doc("Only `file`.");
    DA_TX_SIGNER_KEY_NAME = translated("da.tx_signer.key_name", Text, "", OWN_KEYRING)
        .doc("Name of the account file, without `.json`; empty: `celestia`.");
    DA_TX_SIGNER_PASSPHRASE_FILE = same("da.tx_signer.passphrase_file", Text, "")
        .doc("File with the account's passphrase, readable by its owner only; `-`: stdin; empty: `signer.passphrase_file`.");
    // p2p
    P2P_LISTEN_ADDRESS = same("p2p.listen_address", Text, "/ip4/0.0.0.0/tcp/7676").rule(Rule::MultiaddrOrOff).doc("Listen address for peers, or several with commas, such as `/ip4/0.0.0.0/tcp/7676,/ip6/::/tcp/7676`; empty: no P2P.");
    P2P_ANNOUNCE_ADDRESSES = same("p2p.announce_addresses", List, "").doc("Addresses that peers learn instead of `p2p.listen_address`, for a node behind NAT, such as `/ip4/203.0.113.7/tcp/7676`; at most 16.");
    P2P_PEERS = same("p2p.peers", List, "").doc("Peers to keep connected, as multiaddrs that end in `/p2p/<id>`.");
    P2P_BLOCKED_PEERS = same("p2p.blocked_peers", List, "").doc("Peers to refuse, in the format of `p2p.peers`.");
    P2P_ALLOWED_PEERS = same("p2p.allowed_peers", List, "").doc("Exceptions to `p2p.blocked_peers`; other peers stay allowed.");
    P2P_DISABLE_CONNECTION_GATER = translated("p2p.disable_connection_gater", Bool, "true", "no effect: `p2p.blocked_peers` always applies").doc("No effect.");
    // rpc
    RPC_ADDRESS = same("rpc.address", Text, "127.0.0.1:7331").rule(Rule::Listen).doc("Listen address of RPC, health, `/raft/node` and `/metrics`.");
    RPC_ADVERTISE = own("rpc.advertise", Text, "").rule(Rule::ListenOrOff).doc("Address to which members direct clients while this node leads; empty: `rpc.address`. A wildcard host in `rpc.address` is replaced by the host of `raft.advertise`.");
    RPC_READS = own("rpc.reads", Text, "consistent").rule(Rule::OneOf(&["local", "consistent"])).doc("State that a member answers from, on all its ports: its own (`local`), or one that includes everything committed before the request (`consistent`)."),
        scope(Shared, VOTERS);
    RPC_IDLE_TIMEOUT = own("rpc.idle_timeout", Duration, "120s").rule(Rule::Positive).doc("Time after its last request at which an HTTP connection is closed, on all ports except `control.address`. It must exceed the idle timeout of a load balancer in front.");
    RPC_ENABLE_DA_VISUALIZATION = translated("rpc.enable_da_visualization", Bool, "false", "`/da` is always served")
        .doc("Serve `/da`.");
    // control
    CONTROL_ADDRESS = own("control.address", Text, "").rule(Rule::ListenOrOff).doc("Listen address of the control API, which requires mutual TLS; empty: off."),
        restore(KeepIfUsable);
    CONTROL_ACCESS = own("control.access", Text, "config/control-access").rule(Rule::NotEmpty).doc("File with lines `ROLE NAME…` and `revoked FINGERPRINT`. It is read at every request.");
    CONTROL_STRICT_ACCESS = retired("control.strict_access", Bool, "true", "what looks like a comment never counts as a name");
    CONTROL_RATE_LIMIT = own("control.rate_limit", Count, "60").rule(Rule::Between(1, 60_000)).doc("Changes per minute that this member accepts from one certificate.");
    CONTROL_TLS_CA = own("control.tls.ca", Text, "").doc("PEM file with the authorities of client certificates; empty: `raft.tls.ca`. Changed `control.tls` files are reloaded.");
    CONTROL_TLS_CERT = own("control.tls.cert", Text, "").doc("The listener's certificate, with the host that clients dial; empty: `raft.tls.cert`.");
    CONTROL_TLS_KEY = own("control.tls.key", Text, "").doc("Private key of `control.tls.cert`; empty: `raft.tls.key`.");
    // kv
    KV_LISTEN = own("kv.listen", Text, "127.0.0.1:9090")
        .rule(Rule::ListenOrOff)
        .doc("HTTP address for `POST /tx` with any engine, and of the key-value app; empty: off. An Ethereum node does without the default port if that is taken. Also `--kv-endpoint`.");
    KV_ADVERTISE = own("kv.advertise", Text, "").rule(Rule::ListenOrOff).doc("Like `rpc.advertise`, for `kv.listen`.");
    // engine
    ENGINE_KIND = own("engine.kind", Text, "kv").rule(Rule::NotEmpty).doc("What executes blocks, fixed for a chain: `kv` (key-value app), `evm` (built-in Ethereum), `engine-api` (an Ethereum client), `grpc` (your engine in any language), or a compiled-in app. If unset, it is inferred from the `evm` settings or the Ethereum genesis."),
        scope(Fixed, EXECUTORS).recorded();
    ENGINE_OPTIONS = own("engine.options", Text, "").doc("With `grpc`, the engine's address: `http://host:port` or `unix:///path`. Compiled-in apps receive the text unchanged.");
    ENGINE_KV_ROOTS = own("engine.kv_roots", Text, "tree").rule(Rule::OneOf(&["tree", "testapp"])).doc("State roots of `kv`, fixed for a chain: `tree` (32 bytes), or `testapp` (grows with the state) for chains of ev-node's testapp."),
        scope(Fixed, EXECUTORS).with(&["kv"]).hashed(UnlessDefault(4, ""));
    ENGINE_KV_POOL = retired("engine.kv_pool", Bool, "false", "posted transactions always go to the durable queue"),
        scope(Shared, PRODUCERS).with(&["kv"]);
    ENGINE_CALL_TIMEOUT = own("engine.call_timeout", Duration, "10s").rule(Rule::Positive).doc("Timeout of an engine call, counted from the last sign of work on a block. After it, the engine counts as down.");
    // eth
    ETH_ADDRESS = own("eth.address", Text, "127.0.0.1:8545").rule(Rule::ListenOrOff).doc("Ethereum JSON-RPC over HTTP and WebSocket; empty: off. Default with `engine-api`: `127.0.0.1:8547`, because the client uses 8545.");
    ETH_PUBLIC_URL = own("eth.public_url", Text, "").rule(Rule::Url).doc("JSON-RPC URL that the page's *Add to wallet* publishes, with `evm`; empty: the page's host with the port of `eth.address`.");
    ETH_COIN_SYMBOL = own("eth.coin_symbol", Text, "ETH").rule(Rule::NotEmpty).doc("Symbol of the native coin, for the explorer and *Add to wallet*, with `evm`."),
        scope(Shared, EXECUTORS).with(&["evm"]);
    ETH_GENESIS = own("eth.genesis", Text, "").doc("Ethereum genesis in geth's format, same on every node; empty: `config/eth-genesis.json`."),
        restore(Reset);
    ETH_ORIGINS = own("eth.origins", List, "*").doc("Web origins that may use `eth.address`; `*`: all.");
    ETH_HOSTS = own("eth.hosts", List, "*").doc("Host names allowed in requests, against DNS rebinding (geth's `--http.vhosts`); `*`: all. Addresses and `localhost` are always allowed. Set it if you restrict `eth.origins`.");
    ETH_NAMESPACES = own("eth.namespaces", List, "*").doc("Namespaces served at `eth.address`, such as `eth,net,web3`; `*`: all.");
    ETH_CLIENT_RATE = own("eth.client_rate", Count, "1000").doc("Requests per second from one client address, with bursts of ten seconds' worth; 0: no limit. Each request of a batch counts, and a search or a call counts as 5.");
    ETH_CLIENT_CONCURRENCY = own("eth.client_concurrency", Count, "256").doc("Requests or batches in progress from one client address; 0: no limit.");
    ETH_CLIENT_BACKLOG = own("eth.client_backlog", Count, "2048").doc("Unanswered transactions from one client address at which further ones are refused, once the oldest has waited for a second; 0: no limit. Transactions that wait during an election do not count.");
    ETH_EXEMPT_CLIENTS = own("eth.exempt_clients", List, "127.0.0.1,::1,10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10,fc00::/7").doc("Addresses or ranges like `10.0.0.0/8` to which `eth.client_rate`, `eth.client_concurrency` and `eth.client_filters` do not apply. List the full nodes that forward to this node.");
    ETH_PROXIES = own("eth.proxies", List, "").doc("Addresses or ranges of reverse proxies whose `eth.proxy_header` is trusted; empty: those in `eth.exempt_clients`. All users of any other proxy count as one client.");
    ETH_PROXY_HEADER = own("eth.proxy_header", Text, "X-Forwarded-For").rule(Rule::NotEmpty).doc("Header in which `eth.proxies` report the client's address.");
    ETH_FORWARD = own("eth.forward", List, "").rule(Rule::HttpUrls).doc("URLs of members' `eth.address`, tried in turn. A full node forwards signed transactions and requests for `pending` nonces there; empty: it refuses them. Members ignore this setting.");
    ETH_KEEP_STATES = own("eth.keep_states", Count, "90000").doc("Number of recent blocks whose states can be queried; 0: all. `node.keep_blocks` also limits them. States that are not final are always kept."),
        scope(Retention, EXECUTORS).with(&["evm"]);
    ETH_CALL_GAS = own("eth.call_gas", Count, "50000000").rule(Rule::Positive).doc("Gas limit of a simulated call.");
    ETH_CALL_TIMEOUT = own("eth.call_timeout", Duration, "5s").rule(Rule::Positive).doc("Time limit of a request that executes code, such as a call, an estimate or a trace.");
    ETH_CALL_MEMORY = own("eth.call_memory", Bytes, "100663296").rule(Rule::Positive).doc("Working memory of a request that executes code. Four run at a time.");
    ETH_THREADS = own("eth.threads", Count, "0").doc("Threads that share the signatures and the hashing of a large block; 0: one per core.");
    ETH_TRACE_BYTES = own("eth.trace_bytes", Bytes, "33554432").rule(Rule::Positive).doc("Maximum size of the result of a trace or simulation.");
    ETH_LOG_BLOCKS = own("eth.log_blocks", Count, "1000000").rule(Rule::Positive).doc("Maximum blocks searched per log request.");
    ETH_ORDER = own("eth.order", Text, "tip").rule(Rule::OneOf(&["arrival", "tip"])).doc("Order of transactions in blocks: strictly by `arrival`, or by `tip` and then arrival, as in geth. With `tip`, a full queue evicts the cheapest transaction for a better one."),
        scope(Shared, EXECUTORS).with(&["evm", "engine-api"]);
    ETH_MIN_TIP = own("eth.min_tip", Count, "1").doc("Minimum tip per gas, in wei; same on every member. It does not apply while the base fee is zero."),
        scope(Shared, EXECUTORS).with(&["evm", "engine-api"]);
    ETH_PRIVATE_POOL = own("eth.private_pool", Bool, "true").doc("Show a pending transaction only to clients that know its hash, so that nobody can read and overtake it. The `pending` block is then empty. `false` takes effect only once a majority of the voters with an engine has it."),
        scope(Shared, EXECUTORS).with(&["evm", "engine-api"]);
    ETH_ALLOW_UNPROTECTED_TXS = own("eth.allow_unprotected_txs", Bool, "false").doc("Accept transactions without a chain id, as keyless deployments use, with `evm` (geth's `--rpc.allow-unprotected-txs`); same on every node. Anyone can then replay such a transaction from another chain."),
        scope(Shared, EXECUTORS).with(&["evm"]);
    ETH_SENDER_TXS = own("eth.sender_txs", Count, "4096").doc("Maximum pending transactions per sender; 0: no limit.");
    ETH_MAX_TX_GAS = own("eth.max_tx_gas", Count, "60000000").doc("Highest gas limit of a transaction that the pool admits; 0: as the chain allows. It bounds the pause that one transaction can cause before Osaka. Forced transactions are exempt.");
    ETH_MAX_TX_TIP = own("eth.max_tx_tip", Fraction, "1").rule(Rule::AtLeast(0)).doc("Highest total tip of a submitted transaction, in coins: its gas limit times its tip at the current base fee (compare geth's `--rpc.txfeecap`); 0: no limit. Suggested fees and forced transactions are exempt.");
    ETH_ANNOUNCED_PROPOSER = own("eth.announced_proposer", Text, "").doc("Address of another operator's key, in hex, to which the chain may be handed over. The leader drops a queued rotation to any other key that no majority of the voters holds.");
    ETH_TX_LIFETIME = own("eth.tx_lifetime", Duration, "3h").rule(Rule::Positive).doc("Time after its arrival at which a transaction expires, if it waits for an earlier nonce, funds or a lower base fee.");
    ETH_CLIENT_FILTERS = own("eth.client_filters", Count, "256").doc("Maximum installed filters per client address; 0: no limit.");
    ETH_PROOF_BLOCKS = own("eth.proof_blocks", Count, "4096").doc("Number of blocks below the final one that have proofs and execution witnesses, with `evm`; 0: all whose state is kept. The final block and newer ones are always in the window.");
    ETH_PROOF_CHANGES = own("eth.proof_changes", Count, "32768").rule(Rule::Between(0, 1_000_000)).doc("Maximum changed accounts and slots that a proof or witness reverts, with `evm`: the spacing of trie checkpoints. A lower value makes proofs faster, and blocks write more. At most 2048 with `node.archive`; 0: no checkpoints.");
    ETH_STRICT_LOOKUPS = retired("eth.strict_lookups", Bool, "false", "a lookup always fails if its transaction may be in a block that the node lacks");
    ETH_ADDRESS_INDEX = own("eth.address_index", Text, "off").rule(Rule::OneOf(&["off", "transactions", "calls"])).doc("Index by address for Otterscan and `trace_filter`, with `evm`: `transactions` finds senders, recipients and emitters of logs; `calls` also finds internal calls, but begins at the oldest state. It is built in the background, and needs `eth.address`.");
    // evm
    EVM_ETH_URL = own("evm.eth_url", Text, "http://localhost:8545").rule(Rule::Url).doc("JSON-RPC URL of the Ethereum client, with `engine-api`.");
    EVM_ENGINE_URL = own("evm.engine_url", Text, "http://localhost:8551").rule(Rule::Url).doc("Engine API URL of the Ethereum client.");
    EVM_JWT_SECRET_FILE = own("evm.jwt_secret_file", Text, "").doc("Secret file of the Engine API. Required with `engine-api`.");
    EVM_GENESIS_HASH = own("evm.genesis_hash", Text, "").doc("Hash of the client's block 0. Required with `engine-api`."),
        scope(Fixed, EXECUTORS).with(&["engine-api"]);
    EVM_FEE_RECIPIENT = own("evm.fee_recipient", Text, "").doc("Account that receives fees, same on every node; empty: the zero address. With `evm`, only `baton init` uses it, as the default of `--fee-recipient`."),
        scope(Fixed, EXECUTORS).with(&["engine-api"]);
    EVM_DIALECT = own("evm.dialect", Text, "evolve").rule(Rule::OneOf(&["evolve", "testing"])).doc("How the client gets transactions, same on every node: `evolve` (ev-reth) or `testing` (`testing_buildBlockV1` of geth, reth and others)."),
        scope(Fixed, EXECUTORS).with(&["engine-api"]);
    // queue, sequencer, block
    QUEUE_MAX_TXS = own("queue.max_txs", Count, "100000").rule(Rule::Positive).doc("Maximum queued transactions; more get HTTP 429.");
    QUEUE_MAX_BYTES = own("queue.max_bytes", Bytes, "67108864").rule(Rule::Positive).doc("Maximum bytes of queued transactions; more get HTTP 429.");
    QUEUE_MAX_WAITING = own("queue.max_waiting", Count, "10000").rule(Rule::Positive).doc("Maximum requests waiting for a transaction's outcome.");
    SEQUENCER_ACKNOWLEDGE = retired("sequencer.acknowledge", Text, "quorum", "a transaction is always acknowledged once a majority of the voters has it").rule(Rule::OneOf(&["local", "quorum"])),
        scope(Shared, PRODUCERS);
    SEQUENCER_REPLAY_WINDOW = own("sequencer.replay_window", Count, "1000").rule(Rule::Positive).doc("Number of recent blocks in which a duplicate transaction is recognised. The window is shorter if these blocks hold over a million transactions."),
        scope(Shared, EXECUTORS).recorded().hashed(Always(3));
    BLOCK_MAX_BYTES = own("block.max_bytes", Bytes, "4194304")
        .rule(Rule::Between(1024, MAX_BLOCK_BYTES as u64))
        .doc("Maximum bytes of transactions per block."),
        scope(Shared, READERS);
    // disk
    DISK_MIN_FREE = own("disk.min_free", Bytes, "268435456").doc("Production stops if the store's disk has less free space than this.");
    // snapshot
    SNAPSHOT_INTERVAL = own("snapshot.interval", Count, "10000").doc("Blocks between state snapshots; 0: only `baton snapshot create` takes one. New members and full nodes start from a snapshot. A snapshot is complete once its block is final."),
        scope(Retention, EXECUTORS);
    SNAPSHOT_KEEP = own("snapshot.keep", Count, "2").rule(Rule::Between(1, 1_000)).doc("Number of complete snapshots to keep, in `snapshots` beside the store. Each is about as large as the state.");
    SNAPSHOT_JOIN_BLOCKS = own("snapshot.join_blocks", Count, "2000").doc("Download a snapshot if it is at least this many blocks ahead and the node loses no history by it, or if no source has the next block; 0: never. A full node that keeps all blocks, and has this many, waits for a source instead.");
    SNAPSHOT_TRUSTED_PROPOSER = own("snapshot.trusted_proposer", Text, "").doc("Address of the chain's current proposer, in hex. A full node accepts only snapshots signed with this key; empty or retired: the proposer after its own last block, which on a new node is that of the genesis. `baton init` takes it from the chain's profile.");
    // archive
    ARCHIVE_URL = own("archive.url", Text, "").doc("The chain's archive: `s3://BUCKET/PREFIX` or an absolute directory, or `https://…` for reading only. The leader uploads signed blocks and snapshots; other kinds of node read them.");
    ARCHIVE_ENDED = own("archive.ended", Bool, "false").doc("End the chain's archive when this member leads without `archive.url`. Until then, a member without it prunes nothing.");
    ARCHIVE_ENDPOINT = own("archive.endpoint", Text, "").rule(Rule::HttpUrl).doc("URL of an S3-compatible server; empty: `AWS_ENDPOINT_URL`, or AWS.");
    ARCHIVE_REGION = own("archive.region", Text, "").doc("The bucket's region; empty: `AWS_REGION`, or `us-east-1`.");
    ARCHIVE_ACCESS_KEY_ID = own("archive.access_key_id", Text, "").doc("Empty: `AWS_ACCESS_KEY_ID`, or the role of the pod or machine.");
    ARCHIVE_SECRET_ACCESS_KEY = own("archive.secret_access_key", Text, "").secret().doc("The secret of `archive.access_key_id`. Prefer the environment to a flag.");
    ARCHIVE_INTERVAL = own("archive.interval", Duration, "2s").rule(Rule::Positive).doc("Time between two uploads of new blocks. Each takes two writes.");
    ARCHIVE_IDLE_INTERVAL = own("archive.idle_interval", Duration, "1m").doc("Time for which empty blocks may wait if the bucket keeps versions, as under Object Lock. Whole seconds, and at most ten minutes, count; 0: no wait.");
    ARCHIVE_SNAPSHOT_INTERVAL = own("archive.snapshot_interval", Duration, "6h").doc("Minimum time between two archived snapshots; `snapshot.interval` determines when one is taken.");
    ARCHIVE_CHECK_INTERVAL = own("archive.check_interval", Duration, "24h").rule(Rule::Positive).doc("Time between the starts of two checks. Each downloads the whole archive.");
    ARCHIVE_CHECK_RATE = own("archive.check_rate", Bytes, "1048576").rule(Rule::AtLeast(65536)).doc("Maximum number of bytes per second that a check reads.");
    ARCHIVE_KEEP_SNAPSHOTS = own("archive.keep_snapshots", Count, "2").rule(Rule::Between(1, 100)).doc("Number of newest snapshots in the archive. Up to three older ones stay if a restore needs them.");
    ARCHIVE_KEEP_BLOCKS = own("archive.keep_blocks", Count, "0").doc("Minimum number of recent blocks in the archive, raised to `node.keep_blocks`; 0: all.");
    ARCHIVE_RESTORE_WITHOUT_PEERS = own("archive.restore_without_peers", Bool, "false").doc("Let a restored sequencer produce although no peer replies. A full node that is ahead of the archive and DA is then on a fork."),
        restore(Reset);
    // audit
    AUDIT_PATH = own("audit.path", Text, "audit.jsonl").rule(Rule::NotEmpty).doc("Record of signatures."),
        restore(Reset);
    AUDIT_EVENTS_PATH = own("audit.events_path", Text, "audit-events.jsonl").rule(Rule::NotEmpty).doc("Record of blocks, leadership, membership, commands and refused connections."),
        restore(Reset);
    AUDIT_MAX_BYTES = own("audit.max_bytes", Bytes, "67108864").rule(Rule::AtLeast(65_536)).doc("Size at which an audit file is renamed to `.1`, `.2` and so on.");
    AUDIT_KEEP = own("audit.keep", Count, "8").rule(Rule::Between(1, 10_000)).doc("Number of renamed files to keep per audit file.");
    AUDIT_EMPTY_BLOCKS_PER_LINE = own("audit.empty_blocks_per_line", Count, "100").rule(Rule::Between(1, 500)).doc("Number of consecutive empty blocks that share one line in the audit files.");
    // instrumentation
    INSTRUMENTATION_PROMETHEUS = translated(
        "instrumentation.prometheus",
        Bool,
        "false",
        "`rpc.address` always serves `/metrics`",
    )
    .doc("Also serve metrics at `instrumentation.prometheus_listen_addr`.");
    INSTRUMENTATION_PROMETHEUS_LISTEN_ADDR = same("instrumentation.prometheus_listen_addr", Text, ":26660").rule(Rule::Listen).doc("Listen address of metrics.");
    INSTRUMENTATION_MAX_OPEN_CONNECTIONS = same("instrumentation.max_open_connections", Count, "3").rule(Rule::Positive).doc("Maximum connections to `instrumentation.prometheus_listen_addr`.");
    INSTRUMENTATION_NAMESPACE = same("instrumentation.namespace", Text, "evnode").rule(Rule::MetricName).doc("Prefix of the metrics that ev-node also has.");
    INSTRUMENTATION_PPROF = ignored("instrumentation.pprof", Bool, "false", NO_GO).doc("Serve profiles.");
    INSTRUMENTATION_PPROF_LISTEN_ADDR = ignored("instrumentation.pprof_listen_addr", Text, ":6060", NO_GO).doc("Address of profiles.");
    INSTRUMENTATION_TRACING = same("instrumentation.tracing", Bool, "false").doc("Export OpenTelemetry spans.");
    INSTRUMENTATION_TRACING_ENDPOINT = same("instrumentation.tracing_endpoint", Text, "localhost:4318").doc("The collector's OTLP/HTTP address: host:port, or a URL.");
    INSTRUMENTATION_TRACING_SERVICE_NAME = same("instrumentation.tracing_service_name", Text, "ev-node").doc("`service.name` of the spans.");
    INSTRUMENTATION_TRACING_SAMPLE_RATE = same("instrumentation.tracing_sample_rate", Fraction, "0.1").rule(Rule::Share).doc("Share of transactions and blocks that are traced.");
    // log
    LOG_LEVEL = translated("log.level", Text, "info", "`fatal` and `panic` mean `error`, `disabled` means `off`")
        .rule(Rule::LogLevel)
        .doc("What is logged to stderr.");
    LOG_FORMAT = same("log.format", Text, "text").rule(Rule::OneOf(&["text", "json"])).doc("Log format: `text` or `json`.");
    LOG_TRACE = ignored("log.trace", Bool, "false", "ev-node's logger ignores it too").doc("Stack traces in logs.");
    LOG_FILTER = own("log.filter", Text, "").rule(Rule::LogFilter).doc("Directives per module, added to `log.level`: `libp2p=warn,baton::rpc=debug`.");
    // signer
    SIGNER_SIGNER_TYPE = same("signer.signer_type", Text, "file").rule(Rule::OneOf(&["file", "kms", "vault", "pkcs11", "grpc"])).doc("Location of the key: `file`, `kms`, `vault`, `pkcs11` or `grpc`.");
    SIGNER_SIGNER_PATH = same("signer.signer_path", Text, "config").rule(Rule::NotEmpty).doc("Directory of the key files and the double-sign guard."),
        restore(Reset);
    SIGNER_PASSPHRASE_FILE = same("signer.passphrase_file", Text, "")
        .doc("File with the passphrase of `signer.json`, readable by its owner only; `-`: stdin. Required with a key file.");
    SIGNER_MAX_UNSIGNED_BLOCKS = own("signer.max_unsigned_blocks", Count, "0").rule(Rule::Between(0, 1000))
        .doc("Committed blocks without a signature above which production pauses; 0: 4 if all keys are files, otherwise 100.");
    SIGNER_DATA_KEY_FROM = own("signer.data_key_from", Count, "0")
        .doc("First height whose data on DA is signed with the data key; 0: never. The same on all members."),
        scope(Shared, PRODUCERS).recorded().hashed(UnlessDefault(7, "data key "));
    SIGNER_ROTATED_ADDRESS = own("signer.rotated_address", Text, "")
        .doc("Address of the configured key, in hex, if it became the proposer by a rotation; empty: it must be the genesis's.");
    SIGNER_KMS_PROVIDER = same("signer.kms.provider", Text, "").doc("`aws` or `gcp`.");
    SIGNER_KMS_AWS_KEY_ID = same("signer.kms.aws.key_id", Text, "").doc("Key id, `alias/NAME`, or ARN.");
    SIGNER_KMS_AWS_REGION = same("signer.kms.aws.region", Text, "").doc("Empty: that of the ARN, the environment or the profile.");
    SIGNER_KMS_AWS_PROFILE = same("signer.kms.aws.profile", Text, "").doc("Profile in the shared AWS files; empty: `AWS_PROFILE`.");
    SIGNER_KMS_AWS_ENDPOINT = own("signer.kms.aws.endpoint", Text, "").rule(Rule::HttpUrl).doc("Empty: `AWS_ENDPOINT_URL_KMS`, or the region's endpoint.");
    SIGNER_KMS_AWS_TIMEOUT = same("signer.kms.aws.timeout", Duration, "10s").doc("Timeout of one attempt.");
    SIGNER_KMS_AWS_MAX_RETRIES = same("signer.kms.aws.max_retries", Count, "3").doc("Retries after a temporary failure.");
    SIGNER_KMS_GCP_KEY_NAME = same("signer.kms.gcp.key_name", Text, "").doc("Full name of a key version.");
    SIGNER_KMS_GCP_CREDENTIALS_FILE = same("signer.kms.gcp.credentials_file", Text, "").doc("Empty: the application default credentials.");
    SIGNER_KMS_GCP_ENDPOINT = own("signer.kms.gcp.endpoint", Text, "").rule(Rule::HttpUrl).doc("Empty: the global endpoint.");
    SIGNER_KMS_GCP_TIMEOUT = same("signer.kms.gcp.timeout", Duration, "10s").doc("Timeout of one attempt.");
    SIGNER_KMS_GCP_MAX_RETRIES = same("signer.kms.gcp.max_retries", Count, "3").doc("Retries after a temporary failure.");
    SIGNER_VAULT_ADDRESS = own("signer.vault.address", Text, "").rule(Rule::HttpUrl).doc("The Vault or OpenBao server; empty: `VAULT_ADDR`.");
    SIGNER_VAULT_MOUNT = own("signer.vault.mount", Text, "transit").doc("Mount path of the transit engine.");
    SIGNER_VAULT_KEY = own("signer.vault.key", Text, "").doc("Name of an `ed25519` key.");
    SIGNER_VAULT_KEY_VERSION = own("signer.vault.key_version", Count, "0").doc("0: the version that was the latest when the home got the key.");
    SIGNER_VAULT_TOKEN_FILE = own("signer.vault.token_file", Text, "").doc("File with the token, read for every request; empty: `VAULT_TOKEN`, or none for a Vault Agent on this machine.");
    SIGNER_VAULT_NAMESPACE = own("signer.vault.namespace", Text, "").doc("Empty: `VAULT_NAMESPACE`.");
    SIGNER_VAULT_CA_FILE = own("signer.vault.ca_file", Text, "")
        .doc("PEM file with the server's authority; empty: `VAULT_CACERT`, or the system's.");
    SIGNER_VAULT_TIMEOUT = own("signer.vault.timeout", Duration, "10s").doc("Timeout of one attempt.");
    SIGNER_VAULT_MAX_RETRIES = own("signer.vault.max_retries", Count, "3").doc("Retries after a temporary failure.");
    SIGNER_PKCS11_MODULE = own("signer.pkcs11.module", Text, "").doc("Path of the vendor's shared library.");
    SIGNER_PKCS11_TOKEN_LABEL = own("signer.pkcs11.token_label", Text, "").doc("Label of the token.");
    SIGNER_PKCS11_KEY_LABEL = own("signer.pkcs11.key_label", Text, "").doc("Label of the Ed25519 key.");
    SIGNER_PKCS11_KEY_ID = own("signer.pkcs11.key_id", Text, "").doc("Id of the key, in hex, with or instead of its label.");
    SIGNER_PKCS11_PIN_FILE = own("signer.pkcs11.pin_file", Text, "").doc("File with the user PIN, readable by its owner only.");
    SIGNER_PKCS11_TIMEOUT = own("signer.pkcs11.timeout", Duration, "10s").doc("Timeout of one attempt.");
    SIGNER_PKCS11_MAX_RETRIES = own("signer.pkcs11.max_retries", Count, "3").doc("Retries after a temporary failure.");
    SIGNER_GRPC_ADDRESS = own("signer.grpc.address", Text, "").doc("The signer service, as `host:port`.");
    SIGNER_GRPC_CA_FILE = own("signer.grpc.ca_file", Text, "").doc("PEM file with the service's authority; empty: `raft.tls.ca`.");
    SIGNER_GRPC_CERT_FILE = own("signer.grpc.cert_file", Text, "").doc("Client certificate; empty: `raft.tls.cert`.");
    SIGNER_GRPC_KEY_FILE = own("signer.grpc.key_file", Text, "").doc("Its private key; empty: `raft.tls.key`.");
    SIGNER_GRPC_TIMEOUT = own("signer.grpc.timeout", Duration, "10s").doc("Timeout of one attempt.");
    SIGNER_GRPC_MAX_RETRIES = own("signer.grpc.max_retries", Count, "3").doc("Retries after a temporary failure.");
    // raft
    RAFT_ENABLE = translated("raft.enable", Bool, "false", "Raft always runs; `true` opens `raft.raft_addr` to other members")
        .doc("Be a cluster member; implied by `raft.join` and `raft.witness`."),
        restore(Reset);
    RAFT_NODE_ID = same("raft.node_id", Text, "")
        .rule(Rule::Name).doc("The node's name, unique in the cluster and listed in the node's certificate; empty: `baton`.");
    RAFT_RAFT_ADDR = translated("raft.raft_addr", Text, "", "may be a wildcard (`0.0.0.0`, `[::]`, `:5001`) with `raft.advertise`")
        .rule(Rule::ListenOrOff)
        .doc("Listen address for other members. Without it, no member can be added.");
    RAFT_ADVERTISE = own("raft.advertise", Text, "").rule(Rule::ListenOrOff).doc("Address that other members dial; empty: `raft.raft_addr`.");
    RAFT_RAFT_DIR = ignored("raft.raft_dir", Text, "", "the log is in the store, `db_path`").when(RAFT_ENABLE).doc("Directory of Raft's files.");
    RAFT_BOOTSTRAP = ignored("raft.bootstrap", Bool, "false", "`baton init` bootstraps").when(RAFT_ENABLE).doc("Form a cluster.");
    RAFT_PEERS = translated(
        "raft.peers",
        List,
        "",
        "may include this node. Used only until the node belongs to a cluster. If a peer has a cluster, the node joins it. If all peers reply that they have none, they form a new cluster",
    )
    .doc("Initial members of the cluster, as `id@host:port`. Ignored without `raft.enable`."),
        restore(Reset);
    RAFT_DIAL = own("raft.dial", List, "").doc("Addresses to dial instead of the members' advertised ones: `id@host:port`."),
        restore(Reset);
    RAFT_JOIN = own("raft.join", List, "").doc("Addresses of existing members, as `host:port`. A new node joins their cluster as a learner. Also `--join`."),
        restore(Reset);
    RAFT_ROSTER = own("raft.roster", Text, "").doc("Statements of the cluster's first roster, separated by `;`. Once the log has one, use `baton cluster roster`. A new chain gets `admission auto`, and from a plan `admission named`.");
    RAFT_WITNESS = own("raft.witness", Bool, "false").doc("Vote and store the log, without engine, key and DA. Also `--witness`.");
    RAFT_SNAP_COUNT = ignored("raft.snap_count", Count, "3", "the store itself is the snapshot")
        .when(RAFT_ENABLE)
        .doc("Snapshots to keep.");
    RAFT_SEND_TIMEOUT = ignored("raft.send_timeout", Duration, "200ms", "proposals do not wait in a queue")
        .when(RAFT_ENABLE)
        .doc("Longest wait to queue a proposal.");
    RAFT_HEARTBEAT_TIMEOUT = translated(
        "raft.heartbeat_timeout",
        Duration,
        "250ms",
        "default `250ms`, not `350ms`; also the base of the other Raft times",
    )
    .rule(Rule::Positive)
    .doc("Time that a follower waits for the leader."),
        scope(Shared, VOTERS);
    RAFT_LEADER_LEASE_TIMEOUT = ignored("raft.leader_lease_timeout", Duration, "175ms", "the lease is `raft.election_timeout_max`").when(RAFT_ENABLE).doc("How long a leader leads without a quorum.");
    RAFT_ELECTION_TIMEOUT = ignored("raft.election_timeout", Duration, "1000ms", "candidates wait as long as followers").when(RAFT_ENABLE).doc("How long a candidate waits for votes.");
    RAFT_SNAPSHOT_THRESHOLD = same("raft.snapshot_threshold", Count, "500").doc("Log entries between Raft snapshots; 0: 8192."),
        scope(Shared, VOTERS);
    RAFT_TRAILING_LOGS = same("raft.trailing_logs", Count, "200").doc("Log entries kept after a Raft snapshot; 0: 10240.");
    RAFT_HEARTBEAT_INTERVAL = own("raft.heartbeat_interval", Duration, "0s").doc("Time between heartbeats; 0: 1/5 of `raft.heartbeat_timeout`."),
        scope(Shared, VOTERS);
    RAFT_ELECTION_TIMEOUT_MIN = own("raft.election_timeout_min", Duration, "0s").doc("Minimum election timeout; 0: 3/5 of `raft.heartbeat_timeout`."),
        scope(Shared, VOTERS);
    RAFT_ELECTION_TIMEOUT_MAX = own("raft.election_timeout_max", Duration, "0s").doc("Maximum election timeout, and the leader's lease; 0: `raft.heartbeat_timeout`."),
        scope(Shared, VOTERS);
    RAFT_DETECT_SILENCE = retired("raft.detect_silence", Bool, "true", "a silent leader is always replaced early");
    // raft.tls
    RAFT_TLS_CA = own("raft.tls.ca", Text, "").doc("PEM file with the cluster's certificate authorities. Changed `raft.tls` files are reloaded.");
    RAFT_TLS_CERT = own("raft.tls.cert", Text, "").doc("This node's certificate, with `raft.node_id` as a DNS name.");
    RAFT_TLS_KEY = own("raft.tls.key", Text, "").doc("Private key of `raft.tls.cert`, readable by its owner only.");
    RAFT_TLS_INSECURE_LOOPBACK = own("raft.tls.insecure_loopback", Bool, "false").doc("No TLS between members. Refused unless all cluster addresses are loopback.");
    // raft.record
    RAFT_RECORD_URL = own("raft.record.url", Text, "")
        .doc("Third vote of a cluster with two machines: `kubernetes://namespace/name` (a Lease) or `etcd://host:port[,host:port]/key`."),
        restore(Reset);
    RAFT_RECORD_KUBECONFIG = own("raft.record.kubeconfig", Text, "").doc("Kubeconfig file for the Lease; empty: the pod's service account.");
    RAFT_RECORD_CONTEXT = own("raft.record.context", Text, "").doc("Context of `raft.record.kubeconfig`; empty: its current one.");
    RAFT_RECORD_CA = own("raft.record.ca", Text, "").doc("PEM file with etcd's certificate authorities; empty: no TLS, on loopback only.");
    RAFT_RECORD_CERT = own("raft.record.cert", Text, "").doc("Client certificate for etcd; its common name is the etcd user.");
    RAFT_RECORD_KEY = own("raft.record.key", Text, "").doc("Private key of `raft.record.cert`.");
    // pruning
    PRUNING_PRUNING_MODE = unsupported("pruning.pruning_mode", Text, "disabled", &["disabled"], NO_PRUNING).doc("`disabled`, `all` or `metadata`.");
    PRUNING_PRUNING_KEEP_RECENT = ignored("pruning.pruning_keep_recent", Count, "100000", NO_PRUNING).doc("Blocks to keep.");
    PRUNING_PRUNING_INTERVAL = ignored("pruning.pruning_interval", Duration, "15m", NO_PRUNING).doc("Time between two rounds.");
}

/// Returns the key with this name.
#[must_use]
pub fn find(name: &str) -> Option<&'static Key> {
    static BY_NAME: LazyLock<BTreeMap<&str, &Key>> =
        LazyLock::new(|| KEYS.iter().map(|key| (key.name, key)).collect());
    BY_NAME.get(name).copied()
}

/// Returns whether `path` is a section, that is, the parent path of at least one key.
#[must_use]
pub(crate) fn is_section(path: &str) -> bool {
    KEYS.iter().any(|key| key.name.strip_prefix(path).is_some_and(|rest| rest.starts_with('.')))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::config::key::Treatment;

    #[test]
    fn every_key_has_a_valid_default_and_a_description() {
        for key in KEYS {
            assert!(key.read(key.default).is_ok(), "{}", key.name);
            assert!(!key.doc.is_empty() && key.doc.ends_with('.'), "{}", key.name);
        }
    }

    #[test]
    fn every_constant_is_named_after_its_key() {
        for (constant, key) in CONSTANT_NAMES.iter().zip(KEYS) {
            assert_eq!(format!("BATON_{constant}"), key.env());
        }
    }

    #[test]
    fn no_two_keys_share_a_name_or_a_variable() {
        let names: BTreeSet<_> = KEYS.iter().map(|key| key.name).collect();
        let variables: BTreeSet<_> = KEYS.iter().map(Key::env).collect();
        assert_eq!((names.len(), variables.len()), (KEYS.len(), KEYS.len()));
    }

    #[test]
    fn the_table_lists_exactly_the_keys_of_ev_node() {
        let list = include_str!("../../../tests/evnode-keys.txt");
        let listed = list.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        let listed: BTreeSet<_> = listed.collect();
        let treated: BTreeSet<_> = KEYS.iter().filter(|key| key.is_evnode()).map(|key| key.name).collect();
        assert_eq!(listed.difference(&treated).collect::<Vec<_>>(), Vec::<&&str>::new(), "have no treatment");
        assert_eq!(treated.difference(&listed).collect::<Vec<_>>(), Vec::<&&str>::new(), "are not ev-node's");
        assert!(listed.len() > 70);
    }

    #[test]
    fn accepted_values_of_unsupported_keys_are_valid() {
        for key in KEYS {
            if let Treatment::Unsupported(accepted, _) = key.treatment {
                assert!(accepted.iter().all(|text| key.read(text).is_ok()), "{}", key.name);
            }
        }
    }
}
