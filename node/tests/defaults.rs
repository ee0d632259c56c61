//! Tests of the settings that a home gets if nobody chooses them.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use baton_runtime::config::{Env, Flags, Settings, config_file};

const MEMBER: &str = "--member --genesis first/config/genesis.json --signer-from first";
const FULL_NODE: &str = "--node.aggregator=false --genesis first/config/genesis.json";

/// A working directory with a passphrase file and node homes.
struct Homes(tempfile::TempDir);

impl Homes {
    /// Creates the home `first` of a new chain.
    fn with_first(flags: &str, env: &[(&str, &str)]) -> Self {
        let homes = Self(tempfile::tempdir().unwrap());
        let passphrase = homes.0.path().join("passphrase");
        fs::write(&passphrase, "secret\n").unwrap();
        fs::set_permissions(&passphrase, fs::Permissions::from_mode(0o600)).unwrap();
        homes.init("first", &format!("--fund-dev-accounts {flags}"), env);
        homes
    }

    /// Runs a command that must succeed, and returns its stdout and stderr.
    fn run(&self, line: &str, env: &[(&str, &str)]) -> (String, String) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_baton"));
        command.args(line.split_whitespace()).current_dir(self.0.path()).stdin(Stdio::null());
        let output = command.env_clear().envs(env.iter().copied()).output().unwrap();
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert!(output.status.success(), "{line}: {stderr}");
        (stdout, stderr)
    }

    fn init(&self, home: &str, flags: &str, env: &[(&str, &str)]) -> String {
        let common =
            "--insecure-fast-kdf --engine.kind evm --da.namespace ns --signer.passphrase_file passphrase";
        self.run(&format!("init --home {home} {common} {flags}"), env).1
    }

    fn settings(&self, home: &str) -> Settings {
        let file = config_file(&self.0.path().join(home));
        Settings::gather(Some(&file), &Flags::default(), &Env::default()).unwrap()
    }

    /// Returns the order, the minimum tip and the limit per sender in a home's file.
    fn pool(&self, home: &str) -> [String; 3] {
        ["eth.order", "eth.min_tip", "eth.sender_txs"].map(|key| self.settings(home).get(key).shown())
    }

    fn batching(&self, home: &str) -> [String; 2] {
        ["da.batching_strategy", "da.batch_max_delay"].map(|key| self.settings(home).get(key).shown())
    }

    /// Makes the file of `first` look like one that was written by hand.
    fn remove_batching(&self) {
        let file = config_file(&self.0.path().join("first"));
        let text = fs::read_to_string(&file).unwrap();
        let kept = text.lines().filter(|line| !line.trim().starts_with("batch"));
        fs::write(&file, kept.collect::<Vec<_>>().join("\n")).unwrap();
    }
}

/// The values on which the promises and the limits rest.
const GUARANTEES: &[(&str, &str)] = &[
    ("node.confirm_tip", "wait"),
    ("sequencer.acknowledge", "quorum"),
    ("rpc.reads", "consistent"),
    ("raft.detect_silence", "true"),
    ("da.forced_omission", "wait"),
    ("eth.client_rate", "1000"),
    ("eth.client_concurrency", "256"),
    ("eth.client_filters", "256"),
    ("eth.order", "tip"),
    ("eth.min_tip", "1"),
    ("eth.private_pool", "true"),
    ("eth.sender_txs", "4096"),
    ("eth.max_tx_gas", "60000000"),
    ("eth.max_tx_tip", "1"),
    ("audit.empty_blocks_per_line", "100"),
];

#[test]
fn new_prepared_and_imported_homes_have_the_same_guarantees() {
    let homes = Homes::with_first("", &[]);
    let prepared = homes.0.path().join("prepared");
    fs::create_dir_all(prepared.join("config")).unwrap();
    fs::write(config_file(&prepared), "node: {aggregator: true}\nda: {namespace: ns}\n").unwrap();
    let key = "--signer.passphrase_file passphrase";
    homes.run(&format!("init --home prepared --insecure-fast-kdf {key}"), &[]);
    homes.run(&format!("import --home imported --from prepared --da.address http://127.0.0.1:1 {key}"), &[]);
    for home in ["first", "prepared", "imported"] {
        let settings = homes.settings(home);
        for (key, value) in GUARANTEES {
            assert_eq!(settings.get(key).shown(), *value, "{key} in {home}");
        }
        assert_eq!(fs::read_to_string(homes.0.path().join(home).join(".gitignore")).unwrap(), "*\n");
    }
}

#[test]
fn init_writes_no_default_that_was_not_chosen() {
    let settings = Homes::with_first("--node.block_time 1s", &[]).settings("first");
    let defaults = settings.iter().filter(|one| one.is_set() && one.value == one.key.default_value());
    assert_eq!(defaults.map(|one| one.key.name).collect::<Vec<_>>(), ["node.block_time", "da.address"]);
}

#[test]
fn flags_and_variables_override_the_defaults() {
    let homes = Homes::with_first("--eth.order arrival", &[("BATON_ETH_SENDER_TXS", "0")]);
    assert_eq!(homes.pool("first"), ["arrival", "1", "0"]);
}

#[test]
fn a_further_node_copies_order_and_tip_but_not_limits() {
    let homes = Homes::with_first("--eth.min_tip 7 --eth.sender_txs 9", &[]);
    homes.init("member", MEMBER, &[]);
    assert_eq!(homes.pool("member"), ["tip", "7", "4096"]);
    homes.init("full", &format!("{FULL_NODE} --eth.min_tip 8"), &[]);
    assert_eq!(homes.pool("full"), ["tip", "8", "4096"]);
}

#[test]
fn a_further_member_keeps_the_order_tip_and_batching_of_its_cluster() {
    let homes = Homes::with_first("--eth.order arrival --eth.min_tip 0", &[]);
    homes.remove_batching();
    let stderr = homes.init("member", MEMBER, &[]);
    assert!(stderr.contains("eth.order is arrival, as in "), "{stderr}");
    assert_eq!(homes.pool("member"), ["arrival", "0", "4096"]);
    assert_eq!(homes.batching("member"), ["immediate", "0s"]);
}

#[test]
fn init_warns_if_the_chains_order_and_tip_are_unknown() {
    let homes = Homes::with_first("", &[]);
    fs::remove_file(config_file(&homes.0.path().join("first"))).unwrap();
    let stderr = homes.init("member", MEMBER, &[]);
    assert!(stderr.contains("warning: eth.order") && stderr.contains("warning: eth.min_tip"), "{stderr}");
    assert_eq!(homes.pool("member"), ["tip", "1", "4096"]);
}

#[test]
fn init_leaves_an_existing_file_unchanged() {
    let homes = Homes::with_first("", &[]);
    homes.remove_batching();
    fs::create_dir_all(homes.0.path().join("other/config")).unwrap();
    let [from, to] = ["first", "other"].map(|home| config_file(&homes.0.path().join(home)));
    fs::copy(&from, &to).unwrap();
    let ignored = homes.0.path().join("other/.gitignore");
    fs::write(&ignored, "data\n").unwrap();
    homes.init("other", "--fund-dev-accounts", &[]);
    assert_eq!(fs::read_to_string(ignored).unwrap(), "data\n");
    assert_eq!(fs::read(from).unwrap(), fs::read(to).unwrap());
}

#[test]
fn members_of_a_new_chain_batch_unless_da_is_a_dev_server() {
    for (flags, expected) in [
        ("--da.block_time 2600ms", ["adaptive", "30s"]),
        ("--da.block_time 800ms", ["adaptive", "30s"]),
        ("--da.block_time 1s", ["immediate", "0s"]),
    ] {
        let homes = Homes::with_first(flags, &[]);
        homes.init("member", MEMBER, &[]);
        assert_eq!([homes.batching("first"), homes.batching("member")], [expected; 2]);
    }
}

#[test]
fn a_restored_sequencer_assumes_that_the_lost_one_batches() {
    let homes = Homes::with_first("", &[]);
    fs::remove_file(config_file(&homes.0.path().join("first"))).unwrap();
    homes.init(
        "restored",
        "--genesis first/config/genesis.json --signer-from first --node.catchup_timeout 5m",
        &[],
    );
    assert_eq!(homes.batching("restored"), ["adaptive", "30s"]);
}

#[test]
fn init_warns_of_a_fee_that_needs_a_gas_floor() {
    let homes = Homes::with_first("", &[]);
    for (home, fee, warns) in [
        ("low", "0.45gwei", true),
        ("enough", "4.5gwei", false),
        ("floor", "0.45gwei --gas-per-byte 100", false),
        ("confirmed", "0.45gwei --gas-per-byte 0", false),
    ] {
        let stderr = homes.init(home, &format!("--fund-dev-accounts --min-base-fee {fee}"), &[]);
        assert_eq!(stderr.contains("--gas-per-byte 100"), warns, "{fee}: {stderr}");
    }
}
