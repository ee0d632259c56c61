//! Tests, with real processes, how new members, full nodes and light nodes get the files and settings of a chain.

mod bad_sources;
mod ethereum;
mod pruned;
mod scripts;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Stdio;

use baton_base::home::Home;
use baton_runtime::config::{Env, Flags, Settings, config_file};
use serde_json::Value;
use sim::process::{Child, PATIENCE, baton, free_ports, last_line, poll_pause};
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::{Instant, timeout};

/// Number of nodes that a test may have, and of ports for each.
const NODES: u16 = 8;
const PORTS: u16 = 3;

/// Settings of the node that creates a chain.
const FOUNDER: &str = "--chain_id joined --da.namespace headers --da.data_namespace bodies --da.block_time 100ms \
                       --node.block_time 50ms --raft.heartbeat_timeout 2s --raft.roster=";

/// A working directory with the homes `n0`, `n1` and so on, and a DA server.
struct Homes {
    directory: TempDir,
    port: u16,
    _da: Child,
}

impl Homes {
    fn new() -> Self {
        let (directory, port) = (tempfile::tempdir().expect("a directory"), free_ports(1 + NODES * PORTS));
        let passphrase = directory.path().join("passphrase");
        fs::write(&passphrase, "secret\n").expect("a file is written");
        fs::set_permissions(&passphrase, fs::Permissions::from_mode(0o600)).expect("it exists");
        let da = words(&format!("da --listen 127.0.0.1:{port} --block-time 100ms"));
        Self { _da: Child::start("da", &da, &[], &directory.path().join("da.log")), directory, port }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn home(&self, node: u16) -> Home {
        Home::new(self.path(&format!("n{node}")))
    }

    fn log(&self, node: u16) -> PathBuf {
        self.path(&format!("n{node}.log"))
    }

    fn port(&self, node: u16, offset: u16) -> u16 {
        self.port + 1 + node * PORTS + offset
    }

    fn cluster_address(&self, node: u16) -> String {
        format!("127.0.0.1:{}", self.port(node, 1))
    }

    fn peer_address(&self, node: u16) -> String {
        let key = baton_runtime::keys::node_key(&self.home(node)).expect("the home exists");
        format!("/ip4/127.0.0.1/tcp/{}/p2p/{}", self.port(node, 2), baton_transport::p2p::peer_id(&key))
    }

    fn da(&self) -> String {
        format!("--da.address http://127.0.0.1:{} --da.mempool_ttl 1", self.port)
    }

    /// Runs a command in the working directory. Returns its exit code, stdout and stderr.
    async fn run(&self, line: &str) -> (i32, String, String) {
        let mut command = Command::new(baton());
        command.args(words(line)).current_dir(self.directory.path()).stdin(Stdio::null()).kill_on_drop(true);
        let output = timeout(PATIENCE, command.output()).await.expect("it ends").expect("it runs");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        (output.status.code().expect("no signal"), text(&output.stdout), text(&output.stderr))
    }

    /// Runs `baton init` with the node's own addresses. Returns the exit code and stderr.
    async fn try_init(&self, node: u16, flags: &str) -> (i32, String) {
        let own = format!(
            "--rpc.address 127.0.0.1:{} --p2p.listen_address /ip4/127.0.0.1/tcp/{} --kv.listen= --eth.address=",
            self.port(node, 0),
            self.port(node, 2)
        );
        let (code, _, stderr) =
            self.run(&format!("init --insecure-fast-kdf --home n{node} {own} {flags}")).await;
        (code, stderr)
    }

    async fn init(&self, node: u16, flags: &str) -> String {
        let (code, stderr) = self.try_init(node, flags).await;
        assert_eq!(code, 0, "{flags}: {stderr}");
        stderr
    }

    /// Expects that `baton init` fails with `code`, names `cause` and creates no file.
    async fn init_refuses(&self, node: u16, flags: &str, code: i32, cause: &str) {
        let (ended, stderr) = self.try_init(node, flags).await;
        assert!(ended == code && stderr.contains(cause), "{flags}: {ended}: {stderr}");
        assert!(!self.home(node).root().exists(), "{flags}");
    }

    /// Returns the flags of a voter, without its security settings.
    fn voter(&self, node: u16) -> String {
        format!("--raft.enable --raft.node_id n{node} --raft.raft_addr {}", self.cluster_address(node))
    }

    /// Returns the flags of a member without TLS.
    fn member(&self, node: u16) -> String {
        let (voter, da) = (self.voter(node), self.da());
        format!("{voter} {da} --signer.passphrase_file passphrase --raft.tls.insecure_loopback")
    }

    /// Returns the flags of a member that joins `n0`.
    fn joiner(&self, node: u16) -> String {
        format!("{} --member --signer-from n0 --join {}", self.member(node), self.cluster_address(0))
    }

    /// Returns the flags of a full node that follows `n0`.
    fn follower(&self) -> String {
        format!("--node.aggregator=false --p2p.peers {}", self.peer_address(0))
    }

    fn start(&self, node: u16, flags: &str) -> Child {
        let mut args = words(&format!("start {flags} --home"));
        args.push(self.home(node).root().display().to_string());
        Child::start("node", &args, &[], &self.log(node))
    }

    /// Waits for a node's exit with `code`, and expects `cause` in its last line.
    async fn ends(&self, node: u16, mut child: Child, code: i32, cause: &str) {
        let ended = child.ended(PATIENCE).await.and_then(|status| status.code());
        let line = last_line(&self.log(node));
        assert!(ended == Some(code) && line.contains(cause), "{ended:?}: {line}");
    }

    async fn start_refuses(&self, node: u16, flags: &str, cause: &str) {
        self.ends(node, self.start(node, flags), 78, cause).await;
    }

    async fn get(&self, node: u16, path: &str) -> String {
        let Ok(answer) =
            sim::process::http_get(format!("http://127.0.0.1:{}{path}", self.port(node, 0))).await
        else {
            return String::new();
        };
        answer.text().await.unwrap_or_default()
    }

    async fn json(&self, node: u16, path: &str) -> Value {
        serde_json::from_str(&self.get(node, path).await).unwrap_or_default()
    }

    async fn until<F: Future<Output = bool>>(&self, node: u16, what: &str, holds: impl Fn() -> F) {
        let deadline = Instant::now() + PATIENCE;
        while !holds().await {
            let log = || fs::read_to_string(self.log(node)).unwrap_or_default();
            let has_failed = last_line(&self.log(node)).starts_with("baton: ");
            assert!(Instant::now() < deadline && !has_failed, "n{node} waits for {what}:\n{}", log());
            poll_pause(deadline).await;
        }
    }

    async fn tip(&self, node: u16) -> u64 {
        self.json(node, "/status").await["tip"]["height"].as_u64().unwrap_or(0)
    }

    /// Waits until a node has three blocks more than `n0` has now.
    async fn follows(&self, node: u16) {
        let height = self.tip(0).await + 3;
        self.until(node, "new blocks", || async { self.tip(node).await >= height }).await;
    }

    /// Waits until a member has executed new blocks and could lead.
    async fn is_eligible(&self, node: u16) {
        let height = self.tip(0).await + 3;
        let holds = || async {
            let status = self.json(node, "/raft/node").await;
            status["eligible"] == true && status["executed"].as_u64() >= Some(height)
        };
        self.until(node, "eligibility", holds).await;
    }

    /// Returns values from a home's configuration file.
    fn settings<const N: usize>(&self, node: u16, names: [&str; N]) -> [String; N] {
        let file = config_file(self.home(node).root());
        let settings =
            Settings::gather(Some(&file), &Flags::default(), &Env::default()).expect("it is valid");
        names.map(|name| settings.get(name).value.to_string())
    }
}

fn words(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_joining_member_adopts_no_weaker_guarantee() {
    let homes = Homes::new();
    let weaker = "--rpc.reads local --sequencer.acknowledge local";
    homes.init(0, &format!("{FOUNDER} {} {weaker}", homes.member(0))).await;
    let _founder = homes.start(0, "");
    homes.follows(0).await;
    let stderr = homes.init(1, &homes.joiner(1)).await;
    assert!(stderr.contains(r#"warning: rpc.reads is "consistent", but the chain has "local""#), "{stderr}");
    assert_eq!(homes.settings(1, ["rpc.reads", "sequencer.acknowledge"]), ["consistent", "quorum"]);
    let _joiner = homes.start(1, "");
    homes.is_eligible(1).await;
}
