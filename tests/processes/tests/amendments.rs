//! `baton chain accept` on a single sequencer and its full nodes, none of which restarts for it.

use std::path::PathBuf;

use alloy_consensus::TxEip1559;
use alloy_primitives::Address;
use baton_evm_engine::dev::{FIRST_KEY, Key};
use baton_evm_engine::rules::genesis::AMSTERDAM_CONTRACTS;
use baton_ports::signer::files::{Overwrite, write_private};
use serde_json::{Value, json};
use sim::process::{Eth, Site, baton, free_ports, quantity};
use tempfile::TempDir;
use tokio::process::{Child, Command};

const VICTIM: Address = Address::repeat_byte(0x34);

/// The operator's directory, with the homes of further nodes.
struct Desk {
    site: Site,
    eth: Eth,
    directory: TempDir,
}

impl Desk {
    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(baton());
        command.args(line.split_whitespace()).current_dir(self.directory.path()).kill_on_drop(true);
        command.env("BATON_HOME", self.site.home.root());
        command
    }

    /// Runs a command, by default on the sequencer. Its exit code must be `code`, and its output must contain `part`.
    async fn expect(&self, line: &str, code: i32, part: &str) -> String {
        let output = self.command(line).output().await.expect("it runs");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(
            output.status.code() == Some(code) && text.contains(part),
            "{line}: {}: {text}",
            output.status
        );
        text
    }

    /// Writes a change in UTF-16, as PowerShell does.
    fn write_refund(&self, name: &str, wei: u64) {
        let text =
            format!("\u{feff}{}\r\n", json!({ "accounts": { VICTIM.to_string(): { "balance": wei } } }));
        let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        std::fs::write(self.path(name), bytes).expect("the directory is writable");
    }

    /// Creates a full node from the sequencer's profile, and starts it.
    async fn full_node(&self, home: &str) -> (Child, Eth) {
        let eth = self.init_full_node(home, "").await;
        (self.start(home), eth)
    }

    async fn init_full_node(&self, home: &str, further_flags: &str) -> Eth {
        let (port, peer, da) = (free_ports(2), self.site.peer_address().await, self.site.da_url());
        let flags = format!(
            "--home {home} --node.aggregator=false --p2p.peers {peer} --da.address {da} --eth.address 127.0.0.1:{port} \
             --rpc.address 127.0.0.1:{} --p2p.listen_address /ip4/127.0.0.1/tcp/0 --kv-endpoint=",
            port + 1
        );
        self.expect(&format!("init {flags} {further_flags}"), 0, "took the profile").await;
        Eth::at(([127, 0, 0, 1], port).into())
    }

    fn start(&self, home: &str) -> Child {
        let log =
            std::fs::File::create(self.path(&format!("{home}.log"))).expect("the directory is writable");
        let mut start = self.command(&format!("start --home {home}"));
        start.stdout(log.try_clone().expect("a handle")).stderr(log).spawn().expect("it runs")
    }

    /// Moves the fork as near as this machine can, and returns the command for another node.
    async fn schedule_amsterdam_soon(&self) -> String {
        for margin in 2..30 {
            let latest = self.eth.get("eth_getBlockByNumber", json!(["latest", false])).await;
            let line =
                format!("chain schedule amsterdam --at {}", quantity::<u64>(&latest["timestamp"]) + margin);
            if self.command(&format!("{line} --replace")).output().await.expect("it runs").status.success() {
                return line;
            }
        }
        panic!("every time is refused");
    }

    async fn until_logged(&self, home: &str, part: &str) {
        let log = || std::fs::read_to_string(self.path(&format!("{home}.log"))).unwrap_or_default();
        self.site.until(part, || async { log().contains(part) }).await;
    }

    /// Waits until a node has executed block `height`, and returns the victim's balance before and after it.
    async fn balances(&self, node: &Eth, height: u64) -> [u64; 2] {
        let at =
            async |height: u64| node.ask("eth_getBalance", json!([VICTIM, format!("{height:#x}")])).await;
        self.site.until("the block of the change", || async { at(height).await.is_ok() }).await;
        [at(height - 1).await, at(height).await]
            .map(|balance| quantity(&balance.expect("the node has the block")))
    }
}

/// Returns the word after the first `label` in a command's output.
fn word_after(text: &str, label: &str) -> String {
    let rest = text.split_once(label).expect("the output has the label").1;
    rest.chars().take_while(char::is_ascii_alphanumeric).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_runs_the_last_accepted_change_once() {
    let port = free_ports(1);
    let flags =
        ["--engine.kind=evm", &format!("--eth.address=127.0.0.1:{port}"), "--evnode.node.block_time=100ms"];
    let site = Site::made_with(&flags, &["--fund-dev-accounts"]).await;
    let sequencer = site.started().await;
    let directory = tempfile::tempdir().expect("a temporary directory");
    let desk = Desk { site, eth: Eth::at(([127, 0, 0, 1], port).into()), directory };
    let (_early_node, early) = desk.full_node("early").await;
    desk.write_refund("wrong.json", 1);
    desk.write_refund("right.json", 7);

    // A change is postponed, and then withdrawn.
    desk.expect("chain accept wrong.json", 64, "baton pause").await;
    desk.expect("chain accept wrong.json --height 900000", 0, "accepted").await;
    desk.expect("chain accept wrong.json --height 900001", 64, "--replace").await;
    let postponed = desk.expect("chain accept wrong.json --height 900001 --replace", 0, "replaces").await;
    let status = desk.expect("cluster status", 0, "waits for block 900001").await;
    assert!(!status.contains("900000"), "{status}");
    desk.expect(&format!("chain withdraw {}", word_after(&postponed, "hash ")), 0, "withdrawn").await;

    // The full node keeps a change that the cluster replaces. The resume names no change.
    desk.expect("pause", 0, "").await;
    let height = word_after(&desk.expect("chain accept wrong.json", 0, "accepted").await, "from block ");
    desk.expect(&format!("chain accept wrong.json --height {height} --home early"), 0, "accepted").await;
    desk.expect("chain accept right.json --replace", 0, "balance 7 wei").await;
    desk.expect("backup create backup", 0, "").await;
    desk.expect("resume", 0, "").await;
    let changed = height.parse().expect("a height");
    assert_eq!(desk.balances(&desk.eth, changed).await, [0, 7]);
    desk.expect("chain accept right.json", 0, "has this already").await;

    desk.until_logged("early", &format!("baton chain accept FILE --height {height}")).await;
    desk.expect(&format!("chain accept wrong.json --height {height} --home early"), 64, "does not announce")
        .await;
    desk.expect(&format!("chain accept right.json --height {height} --home early"), 64, "--replace").await;
    let replace = format!("chain accept right.json --height {height} --home early --replace");
    assert!(desk.expect(&replace, 0, "accepted").await.contains("the supply rises by 7 wei"));
    assert_eq!(desk.balances(&early, changed).await, [0, 7]);

    let (_late_node, late) = desk.full_node("late").await;
    assert_eq!(desk.balances(&late, changed).await, [0, 7]);
    desk.expect("chain accept late/config/amendments.json --home early", 0, "already").await;

    sequencer.terminate().await;
    let passphrase = desk.site.log().with_file_name("passphrase");
    let flags = format!(
        "--others-are-gone --signer-from {} --signer.passphrase_file {}",
        desk.site.home.signer_directory().display(),
        passphrase.display()
    );
    desk.expect(&format!("backup restore backup --home restored {flags}"), 0, "restored chain").await;
    desk.expect(&format!("chain accept right.json --height {height} --home restored"), 0, "has this already")
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_node_names_a_fork_that_no_header_announces() {
    let (port, directory) = (free_ports(1), tempfile::tempdir().expect("a temporary directory"));
    std::fs::create_dir(directory.path().join("archive")).expect("the directory is writable");
    let flags = [
        "--engine.kind=evm",
        &format!("--eth.address=127.0.0.1:{port}"),
        &format!("--archive.url={}", directory.path().join("archive").display()),
        "--evnode.node.block_time=100ms",
        "--snapshot.interval=5",
        "--archive.interval=1s",
        "--archive.idle_interval=1s",
    ];
    let site = Site::made_with(&flags, &["--fund-dev-accounts"]).await;
    let _sequencer = site.started().await;
    let desk = Desk { site, eth: Eth::at(([127, 0, 0, 1], port).into()), directory };
    let (mut running, running_eth) = desk.full_node("running").await;
    desk.init_full_node("joining", "--snapshot.join_blocks=5").await;
    write_private(&desk.path("payer.key"), FIRST_KEY.to_string().as_bytes(), Overwrite::Refuse)
        .expect("a new file");
    desk.expect("chain schedule amsterdam --at 2100-01-01 --key-file payer.key", 0, "accepted").await;
    let fork = desk.schedule_amsterdam_soon().await;

    // One node executes past the fork, and stops.
    desk.until_logged("running", "lacks a rule that a peer reports, eth.amsterdamTime").await;
    assert_eq!(running.wait().await.expect("it ends").code(), Some(70));
    let advice = desk.expect(&format!("{fork} --home running"), 0, "run `baton rollback").await;
    let rollback = advice.split('`').find_map(|part| part.strip_prefix("baton ")).expect("a command");
    desk.expect(&format!("{rollback} --home running"), 0, "").await;
    let _running = desk.start("running");
    let height: u64 = quantity(&desk.eth.get("eth_blockNumber", json!([])).await);
    desk.balances(&running_eth, height + 20).await;

    // The other meets a snapshot that has it.
    let has_snapshot = || async {
        desk.site.status().await.is_some_and(|status| status["retention"]["snapshot"].as_u64() > Some(height))
    };
    desk.site.until("a snapshot after the fork", has_snapshot).await;
    let _joining = desk.start("joining");
    desk.until_logged("joining", "passing over a snapshot").await;
    desk.until_logged("joining", "lacks a rule that a peer reports, eth.amsterdamTime").await;

    // The archive has the fork, so a drill passes it.
    let is_archived = || async {
        let head = std::fs::read(desk.path("archive/head.json")).unwrap_or_default();
        serde_json::from_slice::<Value>(&head).is_ok_and(|head| head["last"].as_u64() > Some(height + 5))
    };
    desk.site.until("the archive to pass the fork", is_archived).await;
    desk.expect("backup drill scratch", 0, "is the live chain's").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_and_a_rule_are_tried_on_the_running_node() {
    let port = free_ports(1);
    let flags =
        ["--engine.kind=evm", &format!("--eth.address=127.0.0.1:{port}"), "--evnode.node.block_time=100ms"];
    let site = Site::made_with(&flags, &["--fund-dev-accounts"]).await;
    let _sequencer = site.started().await;
    let directory = tempfile::tempdir().expect("a temporary directory");
    let desk = Desk { site, eth: Eth::at(([127, 0, 0, 1], port).into()), directory };
    let (key, chain_id) = (Key::new(FIRST_KEY).expect("a key"), desk.eth.get("eth_chainId", json!([])).await);
    let send = async |nonce, to: Address| {
        let raw = key.raw(TxEip1559 {
            chain_id: quantity(&chain_id),
            nonce,
            gas_limit: 100_000,
            max_fee_per_gas: 2_000_000_000,
            max_priority_fee_per_gas: 1_000_000,
            to: to.into(),
            ..TxEip1559::default()
        });
        desk.eth.get("eth_sendRawTransaction", json!([raw])).await.as_str().expect("a hash").to_owned()
    };
    desk.expect("replay", 75, "nothing tested").await;

    desk.expect("pause", 0, "").await;
    let (payment, theft) = (send(0, Address::repeat_byte(9)).await, send(1, VICTIM).await);
    let mut change = json!({ "accounts": { VICTIM.to_string(): { "code": "0x5f5ffd" } } });
    std::fs::write(desk.path("change.json"), change.to_string()).expect("the directory is writable");
    desk.expect("chain accept change.json --height 900000", 64, "has no contract").await;
    change["newContracts"] = json!([VICTIM]);
    std::fs::write(desk.path("change.json"), change.to_string()).expect("the directory is writable");
    let shown = desk.expect("chain accept change.json --height 900000", 0, "with another outcome: 1").await;
    let line = format!(
        "{theft} from {} failed with 21004 gas and 0 logs; without the change, it succeeded with 21000 gas",
        key.address()
    );
    assert!(shown.contains(&line) && !shown.contains(&payment), "{shown}");

    desk.expect("resume", 0, "").await;
    desk.site
        .until("the transactions", || async { desk.eth.nonce(key.address(), "latest").await == 2 })
        .await;
    desk.expect("replay", 0, "2 transactions").await;
    let faulty = desk.command("replay").env("FAILPOINTS", "engine.wrong_fee=return").output().await;
    assert_eq!(faulty.expect("it runs").status.code(), Some(70));
    desk.expect("chain schedule minBaseFee=3000000000 --height 900001", 0, "accepted").await;
    let shown = desk.expect("replay", 0, "2 of them would fail").await;
    assert!(shown.contains(&payment) && shown.contains(&theft), "{shown}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fork_is_scheduled_only_with_its_contracts() {
    let port = free_ports(1);
    let flags =
        ["--engine.kind=evm", &format!("--eth.address=127.0.0.1:{port}"), "--evnode.node.block_time=100ms"];
    let site = Site::made_with(&flags, &["--fund-dev-accounts"]).await;
    let _sequencer = site.started().await;
    let directory = tempfile::tempdir().expect("a temporary directory");
    let desk = Desk { site, eth: Eth::at(([127, 0, 0, 1], port).into()), directory };
    write_private(&desk.path("payer.key"), FIRST_KEY.to_string().as_bytes(), Overwrite::Refuse)
        .expect("a new file");
    for (flags, refusal) in [
        ("amsterdam --at 2020-01-01", "in the past"),
        ("amsterdam --at 4102444800000", "milliseconds"),
        ("amsterdam --at 2100-01-01T12:00", "with its zone"),
        ("amsterdam --height 900000", "set --at"),
        ("amsterdam --at 2100-01-01", "add --key-file"),
        ("freeGas --height 1", "has reached"),
        ("freegas --height 900000", "neither a fork"),
    ] {
        desk.expect(&format!("chain schedule {flags}"), 64, refusal).await;
    }
    desk.expect("chain schedule amsterdam --at 2100-01-01 --key-file payer.key", 0, "accepted").await;
    for (address, code) in AMSTERDAM_CONTRACTS {
        assert_eq!(desk.eth.get("eth_getCode", json!([address, "latest"])).await, json!(code));
    }
    desk.expect("chain schedule amsterdam --at 4102444800", 0, "has this already").await;
    desk.expect("chain schedule freeGas --height 900000", 0, "accepted").await;
    desk.expect("cluster status", 0, "(2100-01-01T00:00:00Z): eth.amsterdamTime").await;
    let rules = "block 900000: eth.batchTransactions=off, eth.evolve=on, eth.freeGas=on";
    desk.expect("cluster status", 0, rules).await;
}
