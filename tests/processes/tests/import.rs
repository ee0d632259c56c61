//! Tests the migration from a single sequencer to a cluster, with real processes.
//!
//! The old sequencer is normally an ev-node. Some tests use a Baton node as the old sequencer, because Baton
//! and ev-node have the same files in their home directories.

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use baton_base::home::Home;
use baton_messages::genesis::Genesis;
use baton_messages::types::Height;
use baton_runtime::config::{Env, Flags, Settings};
use baton_tools::import::judge::Refusal;
use serde_json::{Value, json};
use sim::process::{Child, EvNode, FEES, Follower, Geth, PATIENCE, Site, baton, free_ports, hashes};
use sim::skip;
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use super::engine_api::{Client, evolve_urls};

const FAST: [&str; 4] = ["--evnode.node.block_time", "100ms", "--evnode.da.block_time", "1s"];

/// The nodes that the chain migrates to.
struct Target {
    directory: TempDir,
    port: u16,
    passphrase: PathBuf,
    http: reqwest::Client,
}

impl Target {
    fn new(passphrase: &Path) -> Self {
        Self {
            directory: tempfile::tempdir().expect("a temporary directory"),
            port: free_ports(9),
            passphrase: passphrase.to_owned(),
            http: baton_ports::http::bare().timeout(Duration::from_secs(5)).build().expect("a client"),
        }
    }

    fn home(&self, number: u16) -> Home {
        Home::new(self.directory.path().join(format!("n{number}")))
    }

    fn address(&self, number: u16, offset: u16) -> String {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.port + number * 3 + offset)).to_string()
    }

    fn log(&self, number: u16) -> PathBuf {
        self.directory.path().join(format!("log{number}"))
    }

    fn tail(&self, number: u16) -> String {
        let log = fs::read(self.log(number)).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(30)..].join("\n")
    }

    /// Runs a command on a home. Returns the exit code, and stdout followed by stderr.
    async fn command(&self, number: u16, words: &[&str]) -> (i32, String) {
        let output = Command::new(baton())
            .args(words)
            .arg("--home")
            .arg(self.home(number).root())
            .stdin(Stdio::null())
            .output()
            .await
            .expect("the program can be started");
        let text = [output.stdout, output.stderr].concat();
        (output.status.code().unwrap_or(-1), String::from_utf8_lossy(&text).into_owned())
    }

    /// Starts a node with its addresses and the given flags.
    fn start(&self, number: u16, flags: &[&str]) -> Child {
        let home = self.home(number).root().display().to_string();
        let (rpc, kv) = (self.address(number, 0), self.address(number, 1));
        let passphrase = self.passphrase.display().to_string();
        let fixed = ["start", "--home", &home, "--rpc.address", &rpc, "--kv-endpoint", &kv];
        let fixed = [&fixed[..], &["--signer.passphrase_file", &passphrase]].concat();
        // The nodes share one machine, so each takes a free port.
        let fixed = [&fixed[..], &["--p2p.listen_address", "/ip4/127.0.0.1/tcp/0"]].concat();
        let args: Vec<String> = fixed.iter().chain(flags).map(|word| (*word).to_owned()).collect();
        Child::start("target", &args, &[], &self.log(number))
    }

    async fn status(&self, number: u16) -> Value {
        let answer = self.http.get(format!("http://{}/status", self.address(number, 0))).send().await;
        match answer {
            Ok(answer) => answer.json().await.unwrap_or_default(),
            Err(_) => Value::Null,
        }
    }

    async fn height(&self, number: u16) -> u64 {
        self.status(number).await["tip"]["height"].as_u64().unwrap_or_default()
    }

    async fn is_leader(&self, number: u16) -> bool {
        let answer = self.http.get(format!("http://{}/health/leader", self.address(number, 0))).send().await;
        answer.is_ok_and(|answer| answer.status().is_success())
    }

    async fn post(&self, number: u16, tx: &str) -> bool {
        let url = format!("http://{}/tx?wait=executed&timeout=5s", self.address(number, 1));
        let answer = self.http.post(url).body(tx.to_owned()).send().await;
        answer.is_ok_and(|answer| answer.status().is_success())
    }

    async fn until<F: Future<Output = bool>>(&self, what: &str, holds: impl Fn() -> F) {
        let deadline = Instant::now() + PATIENCE;
        while !holds().await {
            let logs = (0..3).map(|number| self.tail(number)).collect::<Vec<_>>().join("\n---\n");
            assert!(Instant::now() < deadline, "waited {PATIENCE:?} for {what}:\n{logs}");
            sleep(Duration::from_millis(50)).await;
        }
    }
}

/// Returns the contents of the files directly inside a directory.
fn files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).expect("readable").flatten() {
        let path = entry.path();
        if path.is_file() {
            found.insert(path.clone(), fs::read(&path).expect("readable"));
        }
    }
    found
}

fn import_args(old: &Home, passphrase: &Path) -> Vec<String> {
    let (old, passphrase) = (old.root().display().to_string(), passphrase.display().to_string());
    let words = ["import", "--from", &old, "--signer.passphrase_file", &passphrase];
    words
        .iter()
        .chain(&["--engine.kv_roots", "tree", "--raft.node_id", "n0"])
        .map(|word| (*word).to_owned())
        .collect()
}

fn words(args: &[String]) -> Vec<&str> {
    args.iter().map(String::as_str).collect()
}

/// Pauses the old sequencer, waits until all its blocks are on DA, and returns its last height.
async fn pause_and_drain(site: &Site) -> u64 {
    let output = Command::new(baton()).args(["pause", "--home"]).arg(site.home.root()).output().await;
    assert!(output.expect("the program can be started").status.success());
    site.until("everything on DA", || async {
        let status = site.status().await.unwrap_or_default();
        status["da"]["included"].is_u64() && status["da"]["included"] == status["tip"]["height"]
    })
    .await;
    let height = site.height().await;
    sleep(Duration::from_millis(500)).await;
    assert_eq!(site.height().await, height, "it rests");
    height
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_evm_chain_is_taken_over_with_its_client_and_data() {
    let Some(program) = Geth::program() else {
        let check = "an_evm_chain_is_taken_over_with_its_client_and_data";
        return skip(check, "geth", "BATON_GETH does not name geth");
    };
    let directory = tempfile::tempdir().expect("a temporary directory");
    let genesis =
        baton_evm_engine::rules::genesis::new(31_337, &baton_evm_engine::rules::genesis::dev_accounts());
    let mut geth = Geth::new(&program, directory.path(), &genesis).await;
    geth.start().await;
    let (first, secret) = (geth.hash(0).await.expect("block 0"), geth.secret());
    let (eth, engine, port) = (geth.eth_url(), geth.engine_url(), free_ports(2));
    let [old_address, new_address] = [port, port + 1].map(|port| format!("127.0.0.1:{port}"));
    let client = ["--evm.eth-url", &eth, "--evm.engine-url", &engine, "--evm.jwt-secret-file", &secret];
    let chain = ["--engine.kind", "engine-api", "--evm.dialect", "testing", "--evm.genesis-hash", &first];
    let flags = [&client[..], &chain].concat();

    let site = Site::new(
        &[&flags[..], &["--eth.address", &old_address, "--da.block_time", "1s", "--eth.min_tip=1"]].concat(),
    )
    .await;
    let old = site.started().await;
    let key = baton_evm_engine::dev::Key::new(baton_evm_engine::dev::FIRST_KEY).expect("a constant is a key");
    let raw = key.transfer(31_337, 0, key.address(), alloy_primitives::U256::from(1), 10_000_000_000);
    geth.ask("eth_sendRawTransaction", json!([raw]))
        .await
        .expect("the leader takes it from its client's pool");
    let sent = async || {
        let count = geth.ask("eth_getTransactionCount", json!([key.address(), "latest"])).await;
        count.is_ok_and(|count| count == "0x1")
    };
    site.until("the transfer", &sent).await;

    // `baton import` recognises an ev-node EVM chain by this directory. For such a chain, it requires the
    // flags for the Ethereum client.
    fs::create_dir_all(site.home.data().join("evm-single")).expect("it can be made");
    let passphrase = site.home.root().with_file_name("passphrase");
    let target = Target::new(&passphrase);
    let import = import_args(&site.home, &passphrase);
    let (code, printed) = target.command(0, &words(&import)).await;
    assert!(code == 78 && printed.contains("--engine.kind engine-api"), "{printed}");
    let (code, printed) = target.command(0, &[&words(&import)[..], &flags].concat()).await;
    assert_eq!(code, 0, "{printed}");

    // The new node reads from the old node's Ethereum client, and does not modify it.
    let own = [&flags[..], &["--eth.address", &new_address, "--da.block_time", "1s"]].concat();
    let follower = target.start(0, &own);
    target.until("the follower to follow", || async { target.height(0).await > 3 }).await;
    let last = pause_and_drain(&site).await;
    assert_eq!(old.terminate().await, Some(0));
    target.until("the old chain's last block", || async { target.height(0).await >= last }).await;
    assert_eq!(follower.terminate().await, Some(0));
    let (before, height) = (geth.hash(last).await, geth.height().await);
    assert_eq!(height, last, "nobody else has moved the client");

    fs::rename(site.home.signer(), site.home.signer().with_extension("retired")).expect("it is there");
    let (code, printed) = target.command(0, &["import", "--finish", "--at", &last.to_string()]).await;
    assert_eq!(code, 0, "{printed}");
    let node = target.start(0, &own);
    target.until("the chain to go on", || async { geth.height().await > last + 3 }).await;
    assert_eq!(geth.hash(last).await, before, "the client keeps its data");
    assert!(sent().await);
    assert_eq!(node.terminate().await, Some(0));
}

/// ev-node's EVM app produces a chain. A Baton full node follows the chain with its own Ethereum client.
/// Another Baton node then takes over the chain, and reuses ev-node's Ethereum client with its data.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_chain_of_ev_nodes_evm_app_is_followed_and_taken_over() {
    let check = "a_chain_of_ev_nodes_evm_app_is_followed_and_taken_over";
    let Some(evm) = EvNode::evm_program() else {
        return skip(check, "ev-node-evm", "BATON_EVNODE_EVM does not name ev-node's evm app");
    };
    let Some(program) = Geth::program() else {
        return skip(check, "geth", "BATON_GETH does not name geth");
    };
    follow_and_take_over(&evm, &Client::Geth(program)).await;
}

pub async fn follow_and_take_over(evm: &Path, program: &Client) {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let genesis =
        baton_evm_engine::rules::genesis::new(31_337, &baton_evm_engine::rules::genesis::dev_accounts());
    let mut geths = vec![];
    for name in ["old", "other"] {
        geths.push(program.started(&directory.path().join(name), &genesis).await);
    }
    if geths[0].is_ev_reth() {
        // A restarted ev-node can name block 0 as the head, so its client must not roll back.
        geths[0].terminate().await;
        geths[0].start_with(&[]).await;
    }
    let [geth, other] = &geths[..] else { unreachable!("there are two") };
    let (eth, engine) = evolve_urls(geth).await;
    let (first, secret) = (geth.hash(0).await.expect("block 0"), geth.secret());
    let client = ["--evm.eth-url", &eth, "--evm.engine-url", &engine, "--evm.jwt-secret-file", &secret];
    let chain = ["--evm.genesis-hash", &first, "--evm.fee-recipient", FEES];
    // The site provides only the DA server. Its node is never started.
    let site = Site::new(&[]).await;
    let da_url = site.da_url();
    let da = ["--da.address", &da_url, "--da.namespace", "interop"];

    let theirs = ["--evnode.da.address", &da_url, "--evnode.da.namespace", "interop"];
    let pace = ["--evnode.node.block_time", "1s", "--evnode.da.block_time", "1s"];
    let pace = [&pace[..], &["--evnode.da.batching_strategy", "immediate"]].concat();
    let mut old = EvNode::aggregator(evm, &[&client[..], &chain, &theirs, &pace].concat()).await;
    old.start().await;
    let key = baton_evm_engine::dev::Key::new(baton_evm_engine::dev::FIRST_KEY).expect("a constant is a key");
    let raw = key.transfer(31_337, 0, key.address(), alloy_primitives::U256::from(1), 10_000_000_000);
    geth.ask("eth_sendRawTransaction", json!([raw])).await.expect("ev-node reads the client's pool");
    let sent = async |geth: &Geth| {
        let count = geth.ask("eth_getTransactionCount", json!([key.address(), "latest"])).await;
        count.is_ok_and(|count| count == "0x1")
    };
    old.until("the transfer", || sent(geth)).await;

    let (eth, engine, other_secret) = (other.eth_url(), other.engine_url(), other.secret());
    let own = ["--evm.eth-url", &eth, "--evm.engine-url", &engine, "--evm.jwt-secret-file", &other_secret];
    let own =
        [&own[..], &chain, &["--engine.kind", "engine-api", "--evm.dialect", program.dialect()]].concat();
    let port = free_ports(2);
    let [full_address, address] = [port, port + 1].map(|port| format!("127.0.0.1:{port}"));
    let own = [&own[..], &["--eth.address", &full_address, "--da.block_time", "1s"]].concat();
    let place = [("--da.address", da_url.as_str()), ("--da.namespace", "interop")];
    let mut full = Follower::of(&old.genesis(), &place, &own).await;
    full.start();
    old.until("the full node", || async { other.height().await >= 5 && sent(other).await }).await;

    let old_home = Home::new(old.home());
    assert!(old_home.data().join("evm-single").exists(), "the name of its database");
    let target = Target::new(&old.passphrase());
    let ours =
        [&client[..], &chain, &da, &["--engine.kind", "engine-api", "--evm.dialect", "evolve"]].concat();
    let import = import_args(&old_home, &old.passphrase());
    let (code, printed) = target.command(0, &[&words(&import)[..], &ours].concat()).await;
    assert_eq!(code, 0, "{printed}");
    let flags = ["--eth.address", &address, "--da.block_time", "1s"];
    let follower = target.start(0, &flags);
    target.until("the follower to follow", || async { target.height(0).await > 5 }).await;

    // In lazy mode, ev-node produces no more blocks but still posts the existing ones. A restarted ev-node can roll
    // geth back to block 0, so the test reads the last height from the nodes.
    old.stop().await;
    old.start_with(&["--evnode.node.lazy_mode", "--evnode.node.lazy_block_interval", "24h"]).await;
    target
        .until("the last block", || async {
            let last = old.height().await;
            // After its restart, ev-node may still produce one block that was already due. Wait for that
            // block, because the import fails if a block appears above `last`.
            sleep(Duration::from_secs(3)).await;
            last == old.height().await && last == target.height(0).await
        })
        .await;
    let last = target.height(0).await;
    old.stop().await;
    assert_eq!(follower.terminate().await, Some(0));
    fs::rename(old_home.signer(), old_home.signer().with_extension("retired")).expect("it is there");
    let (code, printed) = target.command(0, &["import", "--finish", "--at", &last.to_string()]).await;
    assert_eq!(code, 0, "{printed}");
    let before = geth.hash(last).await;
    let node = target.start(0, &flags);
    target.until("the chain to go on", || async { geth.height().await > last + 3 }).await;
    target.until("the full node", || async { other.height().await > last + 3 }).await;
    if before.is_some() {
        assert_eq!(geth.hash(last).await, before, "the client keeps its data");
    }
    for number in 0..=last + 3 {
        assert_eq!(geth.hash(number).await, other.hash(number).await, "block {number}");
    }
    assert_eq!(node.terminate().await, Some(0));
    full.terminate().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_chain_of_a_single_sequencer_goes_on_in_a_cluster() {
    let site = Site::new(&FAST).await;
    let old = site.started().await;
    let (code, why) = site.post("before=1", "executed").await;
    assert_eq!(code, 200, "{why}");
    let passphrase = site.home.root().with_file_name("passphrase");
    let target = Target::new(&passphrase);
    let before = files(&site.home.root().join("config"));

    let import = import_args(&site.home, &passphrase);
    let (code, printed) = target.command(0, &words(&import)).await;
    assert_eq!(code, 0, "{printed}");
    let guard = site.home.guard();
    let unchanged = |found: BTreeMap<PathBuf, Vec<u8>>| -> BTreeMap<_, _> {
        found.into_iter().filter(|(path, _)| *path != guard).collect()
    };
    assert_eq!(
        unchanged(files(&site.home.root().join("config"))),
        unchanged(before),
        "nothing of the old home is changed"
    );
    let (code, printed) = target.command(0, &words(&import)).await;
    assert_eq!(code, 78, "{printed}");
    assert!(printed.contains("--finish"), "{printed}");

    // An imported home must not produce before the import is finished, regardless of its settings.
    let mut eager = target.start(0, &["--node.aggregator=true"]);
    assert_eq!(eager.ended(PATIENCE).await.and_then(|end| end.code()), Some(78));
    assert!(target.tail(0).contains("baton import --finish"), "{}", target.tail(0));

    let follower = target.start(0, &["--da.block_time", "1s"]);
    target.until("the follower to follow", || async { target.height(0).await > 10 }).await;
    let (code, printed) = target.command(0, &["import", "--finish", "--at", "10"]).await;
    assert_eq!(code, 75, "the node runs: {printed}");
    assert_eq!(follower.terminate().await, Some(0));
    let (code, printed) = target.command(0, &["import", "--finish", "--at", "10"]).await;
    assert_eq!(code, 78, "{printed}");
    let database = site.home.store().display().to_string();
    assert!(printed.contains(&database), "M1: the old sequencer runs: {printed}");

    let last = pause_and_drain(&site).await;
    assert_eq!(old.terminate().await, Some(0));
    let follower = target.start(0, &["--da.block_time", "1s"]);
    target.until("the old chain's last block", || async { target.height(0).await >= last }).await;
    assert_eq!(follower.terminate().await, Some(0));

    let at = last.to_string();
    let tip = Height(last);
    let (before, after) = (Height(last - 1), Height(last + 1));
    for (height, refusal) in
        [(before, Refusal::Ahead { tip, height: before }), (after, Refusal::Behind { tip, height: after })]
    {
        let (code, printed) = target.command(0, &["import", "--finish", "--at", &height.to_string()]).await;
        assert_eq!(code, 78, "{printed}");
        assert!(printed.contains(&refusal.to_string()), "{printed}");
    }
    let (code, printed) = target.command(0, &["import", "--finish", "--at", &at]).await;
    assert_eq!(code, 78, "{printed}");
    assert!(printed.contains(&site.home.signer().display().to_string()), "M1: {printed}");
    fs::rename(site.home.signer(), site.home.signer().with_extension("retired")).expect("it is there");
    for _ in 0..2 {
        let (code, printed) = target.command(0, &["import", "--finish", "--at", &at]).await;
        assert_eq!(code, 0, "it can be done again: {printed}");
    }

    // The new node continues the chain from the old sequencer's last block. At first it is the sole voter.
    let cluster = target.address(0, 2);
    let own = ["--node.block_time", "100ms", "--da.block_time", "1s", "--raft.enable"];
    let own = [&own[..], &["--raft.raft_addr", &cluster, "--raft.tls.insecure_loopback"]].concat();
    let mut nodes = vec![target.start(0, &own)];
    target.until("the chain to go on", || async { target.height(0).await > last + 5 }).await;
    target.until("a transaction", || async { target.post(0, "alone=1").await }).await;

    let first = target.home(0);
    for number in [1, 2] {
        let (genesis, keys) = (first.genesis().display().to_string(), first.root().join("config"));
        let (keys, name) = (keys.display().to_string(), format!("n{number}"));
        let passphrase = passphrase.display().to_string();
        let (own, da) = (target.address(number, 2), site.da_url());
        let member = ["init", "--member", "--genesis", &genesis, "--signer-from", &keys];
        let member =
            [&member[..], &["--signer.passphrase_file", &passphrase, "--raft.node_id", &name]].concat();
        let member =
            [&member[..], &["--raft.enable", "--raft.raft_addr", &own, "--raft.join", &cluster]].concat();
        let member = [&member[..], &["--raft.tls.insecure_loopback", "--da.address", &da]].concat();
        let namespaces = target_namespaces(&first);
        let names = ["--da.namespace", &namespaces[0], "--da.data_namespace", &namespaces[1]];
        let (code, printed) = target.command(number, &[&member[..], &names].concat()).await;
        assert_eq!(code, 0, "{printed}");
        assert!(target.home(number).import_record().exists(), "M3: it waits for the same block");
        nodes.push(target.start(number, &["--node.block_time", "100ms", "--da.block_time", "1s"]));
    }
    target
        .until("two learners to be level and promoted", || async {
            target.command(0, &["cluster", "promote", "n1", "n2"]).await.0 == 0
        })
        .await;
    target
        .until("the others to have it", || async {
            target.height(1).await > last + 5 && target.height(2).await > last + 5
        })
        .await;

    // The chain continues after the node that took over is killed.
    let before = target.height(1).await;
    nodes.remove(0).kill().await;
    target.until("a new leader", || async { target.is_leader(1).await || target.is_leader(2).await }).await;
    target.until("more blocks", || async { target.height(1).await > before + 5 }).await;
    target.until("a transaction", || async { target.post(1, "after=1").await }).await;
    for node in nodes {
        assert_eq!(node.terminate().await, Some(0));
    }

    let genesis: Genesis = site.genesis();
    let old = hashes(&site.home, &genesis);
    assert_eq!(old.len() as u64, last);
    for number in 0..3 {
        let new = hashes(&target.home(number), &genesis);
        assert!(new.len() > old.len() + 5, "{} blocks", new.len());
        assert_eq!(new[..old.len()], old[..], "one chain, on node {number}");
    }
}

/// Returns the header and data namespaces from a home's configuration.
fn target_namespaces(home: &Home) -> [String; 2] {
    let settings =
        Settings::gather(Some(&home.config()), &Flags::default(), &Env::default()).expect("it is valid");
    ["da.namespace", "da.data_namespace"].map(|key| settings.text(key))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_cannot_be_imported_is_refused_and_nothing_is_made() {
    let site = Site::new(&FAST).await;
    let passphrase = site.home.root().with_file_name("passphrase");
    let target = Target::new(&passphrase);
    let refused = |number: u16, named: &str| {
        let (target, import, named) = (&target, import_args(&site.home, &passphrase), named.to_owned());
        async move {
            let (code, printed) = target.command(number, &words(&import)).await;
            assert!(code == 78 || code == 64, "{code}: {printed}");
            assert!(printed.contains(&named), "{named}: {printed}");
            assert!(!target.home(number).store().exists(), "{printed}");
        }
    };
    let config = site.home.config();
    let text = fs::read_to_string(&config).expect("init wrote it");
    let write = |more: &str| fs::write(&config, format!("{text}\n{more}")).expect("it can be written");
    write("nonsense:\n  key: 1\n");
    refused(0, "nonsense").await;
    write("pruning:\n  pruning_mode: all\n");
    refused(0, "pruning.pruning_mode").await;
    fs::write(&config, &text).expect("it can be written");

    let evm = site.home.data().join("evm-single");
    fs::create_dir_all(&evm).expect("it can be made");
    refused(0, "--engine.kind engine-api").await;
    fs::remove_dir(&evm).expect("it is there");

    let aside = site.home.signer().with_extension("aside");
    fs::rename(site.home.signer(), &aside).expect("it is there");
    refused(0, &site.home.signer().display().to_string()).await;
    fs::rename(&aside, site.home.signer()).expect("it is there");

    let inside = ["import", "--from", &site.home.root().display().to_string()].map(str::to_owned);
    let output = Command::new(baton()).args(&inside).arg("--home").arg(site.home.root()).output().await;
    let output = output.expect("the program can be started");
    assert_eq!(output.status.code(), Some(64), "{}", String::from_utf8_lossy(&output.stderr));

    // ev-node's file lists its defaults.
    write("instrumentation:\n  max_open_connections: 3\n");
    // Simulate an interrupted import. `init` must refuse to start a new chain in that home, and a second
    // import must complete the first.
    let (code, printed) = target.command(0, &words(&import_args(&site.home, &passphrase))).await;
    assert_eq!(code, 0, "{printed}");
    let imported = fs::read_to_string(target.home(0).config()).expect("the import wrote it");
    assert!(
        !imported.contains("max_open_connections:") && imported.contains("kv_roots: \"tree\""),
        "{imported}"
    );
    fs::remove_dir_all(target.home(0).store()).expect("it is there");
    let (code, printed) = target.command(0, &["init"]).await;
    assert_eq!(code, 78, "{printed}");
    assert!(printed.contains("baton import"), "M4: {printed}");
    let (code, printed) = target.command(0, &words(&import_args(&site.home, &passphrase))).await;
    assert_eq!(code, 0, "{printed}");
}
