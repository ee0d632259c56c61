//! `baton devnet --fork` with each kind of source, and `baton chain` against it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use alloy_primitives::{Address, B256, U256};
use baton_evm_engine::dev::{FIRST_KEY, Key};
use baton_evm_engine::rules::genesis;
use baton_ports::signer::files::{Overwrite, write_private};
use baton_web::admin;
use serde_json::{Value, json};
use sim::process::{Eth, Site, baton, free_ports, quantity};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

const PAYEE: Address = Address::repeat_byte(0x77);
const CHAIN_ID: u64 = 4_242;

/// The directory in which an operator runs commands.
struct Desk(TempDir);

/// A running sandbox.
struct Fork {
    eth: Eth,
    /// The event that it has printed.
    forked: Value,
    child: Child,
}

impl Desk {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a temporary directory"))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        write_private(&self.path(name), text.as_bytes(), Overwrite::Replace)
            .expect("the directory is writable");
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(baton());
        command.args(line.split_whitespace()).current_dir(self.0.path()).kill_on_drop(true);
        command
    }

    /// Runs a command. Its exit code must be `code`, and its output must contain `part`.
    async fn expect(&self, line: &str, code: i32, part: &str) {
        let output = self.command(line).output().await.expect("it runs");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(
            output.status.code() == Some(code) && text.contains(part),
            "{line}: {}: {text}",
            output.status
        );
    }

    /// Starts a sandbox in the home `fork`. `source` may end with flags.
    async fn fork(&self, source: &str) -> Fork {
        let port = free_ports(2);
        let mut command =
            self.command(&format!("devnet --json --home fork --base-port {port} --fork {source}"));
        let mut child = command.stdout(Stdio::piped()).spawn().expect("it runs");
        let line = BufReader::new(child.stdout.take().expect("a pipe")).lines().next_line().await;
        let line = line.expect("text").unwrap_or_else(|| panic!("no fork of {source}"));
        Fork { eth: Eth::new(port + 1), forked: serde_json::from_str(&line).expect("it is JSON"), child }
    }
}

impl Fork {
    async fn balance(&self) -> u64 {
        quantity(&self.eth.get("eth_getBalance", json!([PAYEE])).await)
    }

    async fn pay(&self) -> Value {
        self.eth.get("eth_sendTransaction", json!([{ "to": PAYEE, "value": "0x1" }])).await
    }

    async fn page(&self, path: &str) -> String {
        let client = baton_ports::http::bare().build().expect("a client");
        let reply = client.get(format!("http://{}/{path}", self.eth.server())).send().await.expect("a reply");
        reply.text().await.expect("text")
    }

    async fn kill(mut self) {
        self.child.kill().await.expect("it ends");
    }
}

/// Returns the contents of all files below a directory.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for path in std::fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("a file").path())
    {
        if path.is_dir() {
            found.extend(contents(&path));
        } else {
            found.insert(path.clone(), std::fs::read(path).expect("it is readable"));
        }
    }
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_source_gives_the_state_of_a_pruning_chain() {
    let (desk, port) = (Desk::new(), free_ports(1));
    std::fs::create_dir(desk.path("archive")).expect("the directory is writable");
    let flags = format!(
        "--engine.kind=evm --eth.address=127.0.0.1:{port} --evnode.node.block_time=100ms --archive.url={} \
         --node.keep_blocks=20 --sequencer.replay_window=10 --snapshot.interval=20 --snapshot.join_blocks=5 \
         --raft.snapshot_threshold=20 --raft.trailing_logs=5 --archive.snapshot_interval=0s",
        desk.path("archive").display()
    );
    let flags: Vec<&str> = flags.split_whitespace().collect();
    let site = Site::made_with(&flags, &["--fund-dev-accounts", "--eth-chain-id=4242"]).await;
    let (sequencer, eth, home) = (site.started().await, Eth::new(port), site.home.root().display());
    let raw =
        Key::new(FIRST_KEY).expect("a key").transfer(CHAIN_ID, 0, PAYEE, U256::from(5), 100_000_000_000);
    site.until("a transfer", || async { eth.ask("eth_sendRawTransaction", json!([raw])).await.is_ok() })
        .await;
    site.until("its block", || async { eth.get("eth_getBalance", json!([PAYEE])).await == "0x5" }).await;
    // Every copy needs this amendment.
    desk.write("later.json", &json!({ "accounts": { PAYEE.to_string(): { "balance": 100 } } }).to_string());
    desk.expect(&format!("chain accept later.json --height 900000 --home {home}"), 0, "accepted").await;
    let paid = json!([format!("{:#x}", eth.height().await), true]);
    let is_pruned = || async {
        eth.ask("eth_getBlockByNumber", paid.clone())
            .await
            .is_err_and(|error| error.message.contains("pruned"))
    };
    site.until("pruned blocks", is_pruned).await;
    desk.expect(&format!("backup create backup --home {home}"), 0, "").await;
    // The parts of a launched plan that name its chain and its archive.
    desk.write("plan.yaml", "");
    desk.write(
        "plan/chain/config/genesis.json",
        &std::fs::read_to_string(site.home.genesis()).expect("a file"),
    );
    desk.write(
        "plan/hosts/a/home/config/evnode.yaml",
        &format!("archive:\n  url: {}\n", desk.path("archive").display()),
    );

    let backup = contents(&desk.path("backup"));
    for source in ["backup", &site.peer_address().await, "plan.yaml", "archive"] {
        let fork = desk.fork(source).await;
        assert_eq!(
            (&fork.forked["source_chain_id"], &fork.forked["chain_id"]),
            (&json!(CHAIN_ID), &json!(31_337))
        );
        let hash = fork.pay().await;
        assert_eq!(fork.balance().await, 6, "{source}");
        assert!(
            fork.page(&format!("explorer/tx/{}", hash.as_str().expect("a hash"))).await.contains("success")
        );
        desk.expect("chain accept later.json --height 900000 --home fork", 0, "has this already").await;
        fork.kill().await;
    }
    assert!(contents(&desk.path("backup")) == backup, "the backup has changed");
    assert_eq!(eth.get("eth_getBalance", json!([PAYEE])).await, "0x5");
    for method in
        ["evm_mine", "anvil_setBalance", "hardhat_impersonateAccount", "eth_sendUnsignedTransaction"]
    {
        assert_eq!(eth.ask(method, json!([PAYEE, "0x1"])).await.expect_err("a node lacks it").code, -32601);
    }

    sequencer.terminate().await;
    let archive = contents(&desk.path("archive"));
    let earlier = desk.fork("archive").await;
    let height = earlier.forked["height"].as_u64();
    assert_eq!(earlier.balance().await, 5);
    earlier.kill().await;
    assert!(desk.fork("archive --reset").await.forked["height"].as_u64() >= height);
    assert!(contents(&desk.path("archive")) == archive, "the archive has changed");
}

#[tokio::test]
async fn a_sandbox_takes_the_commands_of_the_real_chain() {
    let desk = Desk::new();
    let mut file: Value = serde_json::from_str(&genesis::new(CHAIN_ID, &[])).expect("it is JSON");
    // A genesis of this size is read only at the first start.
    let slots: BTreeMap<_, _> =
        (1..=10_000).map(|slot| B256::from(U256::from(slot))).map(|slot| (slot, slot)).collect();
    file["alloc"][PAYEE.to_string()] = json!({ "balance": "0x0", "code": "0x00", "storage": slots });
    desk.write("genesis.json", &file.to_string());
    desk.fork("genesis.json").await.kill().await;
    assert!(desk.path("fork/copy/outline.json").exists());
    let fork = desk.fork("genesis.json").await;
    assert_eq!(quantity::<u64>(&fork.eth.get("eth_getStorageAt", json!([PAYEE, "0x9"])).await), 9);
    assert!(fork.page("").await.contains("<title>Baton") && fork.page("status").await.contains("A sandbox"));
    let mut socket = fork.eth.socket().await.expect("a web socket");
    socket.subscribe(&json!(["newHeads"])).await.expect("a subscription");

    desk.write("change.json", &json!({ "accounts": { PAYEE.to_string(): { "balance": 7 } } }).to_string());
    desk.expect("chain accept change.json --home fork", 0, "from block 2").await;
    fork.pay().await;
    assert_eq!(fork.balance().await, 8);
    socket.notification().await.expect("a block");

    desk.write("payer.key", &FIRST_KEY.to_string());
    desk.expect("chain schedule amsterdam --at 4000000000 --key-file payer.key --home fork", 0, "accepted")
        .await;
    for (time, has_fork) in [(3_999_999_999_u64, false), (4_000_000_000, true)] {
        fork.eth.get("evm_mine", json!([time])).await;
        assert_eq!(fork.eth.block(fork.eth.height().await).await["slotNumber"].is_string(), has_fork);
    }
    fork.pay().await;
    assert_eq!(fork.balance().await, 9);

    // With this list, `--plan` would amend the real chain's full nodes.
    let (home, socket) = (desk.path("fork"), desk.path("fork/admin.sock"));
    let list =
        admin::client::ask(&home, &socket, admin::protocol::Command::Amendments, Default::default()).await;
    assert!(matches!(list, Ok(admin::protocol::Answer::Refused(_))), "{list:?}");
    desk.expect("chain schedule freeGas --height 900000 --home fork", 0, "the real chain is unchanged").await;
    desk.expect("devnet --fork http://127.0.0.1:1 --home other", 75, "not its JSON-RPC").await;
    desk.expect("resume --home fork", 64, "this is a sandbox").await;
    desk.expect("devnet --fork genesis.json --home fork", 75, "a sandbox runs").await;
    fork.kill().await;
    desk.expect("start --home fork", 78, "").await;
}

#[tokio::test]
async fn a_fork_takes_no_flag_of_a_node_and_no_other_home() {
    let desk = Desk::new();
    desk.write("genesis.json", &genesis::new(CHAIN_ID, &[]));
    desk.write("node/config/signer.json", "{}");
    for (arguments, words) in [
        ("genesis.json --home fork -- --node.aggregator", "cannot be used with"),
        ("genesis.json --home fork --nodes 3", "cannot be used with"),
        ("genesis.json --home fork --eth-chain-id 4242", "is the source's"),
        ("genesis.json --home node --reset", "is not a sandbox's"),
        ("node --home fork", "baton backup create"),
        ("missing --home fork", "No such file"),
    ] {
        desk.expect(&format!("devnet --fork {arguments}"), 64, words).await;
    }
    desk.expect("replay --home node", 78, "set --home to a node's home").await;
    desk.write("backup/manifest.json", "{}");
    desk.write("backup/config/eth-genesis.json", "{}");
    desk.expect("devnet --fork backup --home backup/fork", 64, "inside the source").await;
    assert_eq!(contents(&desk.path("node")).len(), 1);
    let port = free_ports(2);
    desk.expect(
        &format!("devnet --fork genesis.json --home fork --base-port {port} --for 0s"),
        0,
        "chain id 31337",
    )
    .await;
}
