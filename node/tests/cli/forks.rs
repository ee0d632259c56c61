//! Tests of the commands that begin an Ethereum chain with a fork or a rule, and that check one before its time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};

use super::*;

const EVM: [&str; 3] = ["--engine.kind", "evm", "--fund-dev-accounts"];
const EXIT_CONTRACT: &str = "0x000064D678505ad48F8cCb093BC65613800E8282";

/// Ports that the system chooses, and a DA address that refuses connections.
const LOCAL: [&str; 5] =
    [DA, "--rpc.address=127.0.0.1:0", "--kv.listen=127.0.0.1:0", "--eth.address=", "--p2p.listen_address="];

fn genesis_path(node: &Node) -> PathBuf {
    node.home().root().join("config/eth-genesis.json")
}

fn genesis_of(node: &Node) -> Value {
    serde_json::from_slice(&fs::read(genesis_path(node)).unwrap()).unwrap()
}

fn made(flags: &[&str]) -> Node {
    let node = Node::new();
    let (code, _, message) = node.init(&[&LOCAL, flags].concat());
    assert_eq!(code, 0, "{message}");
    node
}

/// Returns the level and the text of each finding of `baton doctor` for one check.
fn findings(node: &Node, check: &str, flags: &[&str]) -> Vec<String> {
    let report: Value = serde_json::from_str(&node.run(&[&["doctor", "--json"], flags].concat()).1).unwrap();
    let found = report["findings"].as_array().unwrap().iter().filter(|finding| finding["check"] == check);
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    found.map(|finding| format!("{}: {}", text(&finding["level"]), text(&finding["found"]))).collect()
}

#[test]
fn only_its_flag_gives_a_new_chain_amsterdam() {
    let (plain, forked) = (made(&EVM), made(&[&EVM[..], &["--amsterdam"]].concat()));
    let genesis = genesis_of(&plain);
    assert!(genesis["config"]["amsterdamTime"].is_null() && genesis["alloc"][EXIT_CONTRACT].is_null());
    assert_eq!(genesis_of(&forked)["config"]["amsterdamTime"], 0);
    let found = findings(&forked, "contracts", &[]);
    assert!(found.len() == 1 && found[0].ends_with("have code"), "{found:?}");

    let other = Node::new();
    let own_file = format!("--eth.genesis={}", genesis_path(&plain).display());
    let (code, _, message) = other.init(&[&EVM[..], &["--amsterdam", &own_file]].concat());
    assert!(code == 64 && message.contains("apply to a new Ethereum genesis"), "{code} {message}");
    let (code, _, message) = Node::new().init(&["--amsterdam"]);
    assert!(code == 64 && message.contains("--engine.kind evm"), "{code} {message}");
    let (code, _, message) = Node::new().run(&["devnet", "--amsterdam"]);
    assert!(code == 64 && message.contains("--engine evm"), "{code} {message}");
}

#[test]
fn doctor_prepares_the_embedded_evm_for_amsterdam() {
    let node = made(&EVM);
    assert!(findings(&node, "deployments", &["--eth.max_tx_gas=17000000"]).is_empty());
    let mut genesis = genesis_of(&node);
    genesis["config"]["amsterdamTime"] = json!(900);
    fs::write(genesis_path(&node), genesis.to_string()).unwrap();
    let found = findings(&node, "contracts", &[]);
    let advice =
        format!("ok: system contract {EXIT_CONTRACT} has no code, and blocks call it from the fork at 900");
    assert!(found.len() == 2 && found[1].starts_with(&advice), "{found:?}");

    assert!(findings(&node, "deployments", &[]).is_empty());
    let found = findings(&node, "deployments", &["--eth.max_tx_gas=17000000"]);
    assert!(found.len() == 1 && found[0].contains("less than 11111 bytes"), "{found:?}");
    let found = findings(&node, "worst block", &[]);
    assert!(found[0].contains("the 16777216 of a queued transaction"), "{found:?}");

    // A plan's scripts show only warnings.
    genesis["config"]["amsterdamTime"] = json!(9_000_000_000_u64);
    fs::write(genesis_path(&node), genesis.to_string()).unwrap();
    let found = findings(&node, "contracts", &[]);
    assert!(found.len() == 2 && found.iter().all(|line| line.starts_with("warning: ")), "{found:?}");
}

#[test]
fn a_new_chain_may_begin_its_deployers_and_their_admin_at_one_height() {
    let first = made(&EVM);
    let (mut genesis, admin) = (genesis_of(&first), format!("0x{}", "12".repeat(20)));
    genesis["config"]["evolve"] = json!({ "deployAllowlist": [admin], "deployAllowlistActivationHeight": 3, "deployAllowlistAdmin": admin, "strictPrecompiles": true, "batchTransactions": false });
    fs::write(genesis_path(&first), genesis.to_string()).unwrap();
    let own_file = format!("--eth.genesis={}", genesis_path(&first).display());
    let (code, _, message) = Node::new().init(&[&EVM[..], &[&own_file]].concat());
    assert_eq!(code, 0, "{message}");
}

#[test]
fn a_new_chain_needs_a_sender_and_names_an_admin_that_cannot_act() {
    let [rich, admin] = ["11", "22"].map(|byte| format!("0x{}", byte.repeat(20)));
    let (fund, list_admin) = (format!("--fund={rich}=1000"), format!("--sender-list-admin={admin}"));
    let flags = ["--engine.kind=evm", &fund, "--sender-list=allow", &list_admin];
    let (code, _, message) = Node::new().init(&flags);
    assert!(code == 64 && message.contains("no account can both send and pay"), "{code} {message}");

    let node = Node::new();
    let mut init = baton(&[&["init", "--insecure-fast-kdf", "--listed-senders", &rich], &flags[..]].concat());
    init.current_dir(&node.dir).args(["--home", "home", "--signer.passphrase_file", "passphrase"]);
    let output = init.output().unwrap();
    let shown = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && shown.contains(&format!("{admin}, cannot pay")), "{shown}");
}

/// Starts a server that replies as geth does at `now`, before the fork at `fork`. Only the exit contract can have code.
fn client(runtime: &tokio::runtime::Runtime, now: u64, fork: u64, has_code: Arc<AtomicBool>) -> String {
    let reply = async move |body: String| {
        let request: Value = serde_json::from_str(&body).unwrap();
        let is_exit = request["params"][0].as_str().is_some_and(|at| at.eq_ignore_ascii_case(EXIT_CONTRACT));
        let result = match request["method"].as_str().unwrap_or_default() {
            "eth_config" => json!({
                "current": { "activationTime": 0, "systemContracts": { "DEPOSIT_CONTRACT_ADDRESS": format!("0x{:040}", 0) } },
                "next": { "activationTime": fork, "systemContracts": { "BUILDER_EXIT_CONTRACT_ADDRESS": EXIT_CONTRACT } },
                "last": null,
            }),
            "eth_getBlockByNumber" => json!({ "number": "0x9", "timestamp": format!("{now:#x}") }),
            "eth_getCode" if is_exit && has_code.load(Ordering::Relaxed) => json!("0x00"),
            "eth_getCode" => json!("0x"),
            _ => Value::Null,
        };
        json!({ "jsonrpc": "2.0", "id": request["id"], "result": result }).to_string()
    };
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    runtime.spawn(axum::serve(listener, axum::Router::new().fallback(reply)).into_future());
    url
}

struct Running(std::process::Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the node is a process with the real clock")]
fn a_contract_that_the_client_needs_is_missed_before_its_fork() {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs();
    let (runtime, fork, has_code) = (tokio::runtime::Runtime::new().unwrap(), now + 86_400, Arc::default());
    let url = client(&runtime, now, fork, Arc::clone(&has_code));
    let secrets = Node::new();
    let node = made(&[
        "--engine.kind=engine-api",
        "--evm.dialect=testing",
        &format!("--evm.eth-url={url}"),
        &format!("--evm.engine-url={url}"),
        &format!("--evm.jwt-secret-file={}", secrets.write("jwt", &"07".repeat(32)).display()),
        &format!("--evm.genesis-hash=0x{}", "01".repeat(32)),
    ]);
    let text =
        format!("{EXIT_CONTRACT} has no code, so the client refuses all blocks from the fork at {fork}");
    let found = findings(&node, "contracts", &[]);
    assert!(found.len() == 1 && found[0].starts_with("failure") && found[0].contains(&text), "{found:?}");

    let log = node.write("log", "");
    let mut start = baton(&["start", "--home", node.home().root().to_str().unwrap()]);
    let _running = Running(start.stderr(fs::File::create(&log).unwrap()).spawn().unwrap());
    let await_status = |is_reported: bool| {
        for _ in 0..600 {
            let status = node.run(&["status", "--json"]).1;
            if !status.is_empty() && status.contains(&text) == is_reported {
                return;
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        panic!("expected {is_reported}: {}", fs::read_to_string(&log).unwrap());
    };
    await_status(true);
    has_code.store(true, Ordering::Relaxed);
    await_status(false);
    let logged = fs::read_to_string(&log).unwrap();
    assert!(logged.lines().any(|line| line.contains(&text) && line.contains("genesis.md")), "{logged}");
    assert!(findings(&node, "contracts", &[])[0].ends_with("have code"));
}
