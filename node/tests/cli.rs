//! Tests of the CLI: the files, output and exit code of each command.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

#[cfg(feature = "evm")]
mod forks;
#[cfg(feature = "evm")]
mod new_chain;

use std::fs;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use baton::app::grpc::connection::Address;
use baton_base::genesis;
use baton_base::home::Home;
use baton_messages::da::DaError;
use baton_runtime::config::settings::Source;
use baton_runtime::config::table;
use baton_runtime::start::NoProducer;
use baton_storage::{Completion, OpenError, OpenOptions, Store};
use baton_tools::tls_tool::TlsToolError;

const DA: &str = "--da.address=http://127.0.0.1:1";

fn baton(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_baton"));
    command.args(args).env_clear().stdin(Stdio::null());
    command
}

/// Runs a command and returns its exit code, stdout and the last line of stderr.
fn run(args: &[&str]) -> (i32, String, String) {
    parse_output(&baton(args).output().unwrap())
}

fn parse_output(output: &Output) -> (i32, String, String) {
    let stderr = String::from_utf8(output.stderr.clone()).unwrap();
    assert!(!stderr.contains("panicked"), "{stderr}");
    let last = stderr.lines().last().unwrap_or_default().to_owned();
    (output.status.code().unwrap(), String::from_utf8(output.stdout.clone()).unwrap(), last)
}

struct Node {
    dir: tempfile::TempDir,
}

impl Node {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let node = Self { dir };
        node.write("passphrase", "secret\n");
        node
    }

    fn made() -> Self {
        let node = Self::new();
        let (code, _, message) = node.init(&[]);
        assert_eq!(code, 0, "{message}");
        node
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.dir.path().join(name);
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        path
    }

    fn home(&self) -> Home {
        Home::new(self.dir.path().join("home"))
    }

    fn run(&self, args: &[&str]) -> (i32, String, String) {
        let home = self.home().root().display().to_string();
        run(&[args, &["--home", &home]].concat())
    }

    fn init(&self, args: &[&str]) -> (i32, String, String) {
        let passphrase = self.dir.path().join("passphrase").display().to_string();
        self.run(
            &[&["init", "--insecure-fast-kdf", "--evnode.signer.passphrase_file", &passphrase], args]
                .concat(),
        )
    }

    fn start(&self, args: &[&str]) -> (i32, String, String) {
        self.run(&[&["start", DA], args].concat())
    }

    fn open_store(&self) -> Store {
        let home = self.home();
        let genesis = genesis::load(&home.genesis()).unwrap();
        let chain_id = genesis.chain_id.clone();
        Store::open(OpenOptions { path: home.store(), chain_id, genesis, completion: Completion::Thread })
            .unwrap()
    }
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

fn replace(path: &Path, from: &str, to: &str) {
    let text = fs::read_to_string(path).unwrap();
    assert!(text.contains(from), "{text}");
    fs::write(path, text.replace(from, to)).unwrap();
}

#[test]
fn a_port_in_use_names_its_setting() {
    let (node, taken) = (Node::made(), TcpListener::bind("127.0.0.1:0").unwrap());
    let address = taken.local_addr().unwrap();
    for (setting, other) in [("kv.listen", "--p2p.listen_address="), ("rpc.address", "--kv.listen=")] {
        let (code, _, message) = node.start(&[&format!("--{setting}={address}"), other]);
        assert!(
            code == 75 && message.contains(&format!("{setting}: {address} is in use")),
            "{code}: {message}"
        );
    }
}

#[test]
fn help_and_version_exit_0_and_usage_errors_exit_64() {
    assert!(run(&["da", "--help"]).1.contains("Not with"));
    for args in [&["--help"][..], &["--version"], &["version"], &["start", "-h"], &["init", "--help"]] {
        assert_eq!(run(args).0, 0, "{args:?}");
    }
    for args in
        [&[][..], &["jump"], &["start", "--speed"], &["rollback", "--height", "x"], &["da", "--listen", "x"]]
    {
        let (code, stdout, message) = run(args);
        assert_eq!((code, &*stdout), (64, ""), "{args:?}");
        assert!(message.starts_with("baton: "), "{message}");
    }
}

#[test]
fn force_reports_missing_settings_and_invalid_arguments() {
    let node = Node::new();
    let home = node.home().root().display().to_string();
    let refused = |args: &[&str], code: i32, part: &str| {
        let (ended, stdout, message) = run(&[&["force", "--home", &home], args].concat());
        assert_eq!((ended, &*stdout), (code, ""), "{message}");
        assert!(message.contains(part), "{message}");
    };
    let namespace = "--da.forced_inclusion_namespace=forced";
    refused(&["a=1", DA], 78, "da.forced_inclusion_namespace");
    refused(&["a=1", namespace], 78, "da.address");
    refused(&[namespace, DA], 64, "baton --help");
    refused(&["", namespace, DA], 64, "TX");
    refused(&["a=1", namespace, DA], 75, &DaError::NotSent(String::new()).to_string());
}

#[test]
fn init_creates_a_private_home_and_refuses_to_run_twice() {
    let node = Node::new();
    let (code, stdout, _) = node.init(&["--chain_id", "one", "--evnode.node.block_time=250ms"]);
    assert_eq!((code, stdout.trim()), (0, &*node.home().root().display().to_string()));
    let home = node.home();
    for file in [home.config(), home.genesis(), home.node_key(), home.signer(), home.guard()] {
        assert_eq!(mode(&file), 0o600, "{}", file.display());
    }
    assert_eq!(genesis::load(&home.genesis()).unwrap().chain_id, "one");
    let yaml = fs::read_to_string(home.config()).unwrap();
    let doc = table::find("node.block_time").unwrap().doc;
    assert!(yaml.contains(&format!("# {doc}\n  block_time: 250ms\n")), "{yaml}");
    let (code, _, message) = node.init(&[]);
    assert_eq!(code, 78);
    assert!(message.contains(&OpenError::AlreadyInitialised(home.store()).to_string()), "{message}");
}

#[test]
fn an_init_that_was_cut_short_is_resumed() {
    let node = Node::made();
    let home = node.home();
    let (config, guard) = (fs::read(home.config()).unwrap(), fs::read(home.guard()).unwrap());
    let key = fs::read(home.signer()).unwrap();
    fs::remove_dir_all(home.data()).unwrap();
    fs::remove_file(home.node_key()).unwrap();
    assert_eq!(node.init(&[]).0, 0);
    assert_eq!(fs::read(home.config()).unwrap(), config);
    assert_eq!(fs::read(home.guard()).unwrap(), guard);
    assert_eq!(fs::read(home.signer()).unwrap(), key);
    assert!(home.node_key().exists() && home.store().exists());
}

/// Checks two rules of `init`.
///
/// First, `init` must not write the genesis while DA rejects its requests. The genesis permanently records
/// the chain's DA start height, and `init` has to get that height from DA.
///
/// Second, a repeated `init` keeps the existing `evnode.yaml`. It must therefore report each flag whose value
/// differs from that file.
#[test]
fn init_writes_no_genesis_without_da_and_reports_kept_settings() {
    let (node, da) = (Node::new(), TcpListener::bind("127.0.0.1:0").unwrap());
    let address = format!("--da.address=http://{}", da.local_addr().unwrap());
    let (code, _, message) = std::thread::scope(|scope| {
        scope.spawn(|| {
            let (mut stream, _) = da.accept().unwrap();
            let _ = stream.read(&mut [0; 4096]).unwrap();
            stream.write_all(b"HTTP/1.1 401 Unauthorized\r\ncontent-length: 0\r\n\r\n").unwrap();
        });
        node.init(&[&address])
    });
    assert_eq!(code, 78);
    assert!(message.contains("BATON_DA_AUTH_TOKEN") && message.contains("evnode.yaml"), "{message}");
    assert!(!node.home().genesis().exists());
    let passphrase = node.dir.path().join("passphrase").display().to_string();
    let home = node.home().root().display().to_string();
    let again = ["init", "--insecure-fast-kdf", "--signer.passphrase_file", &passphrase, "--home", &home, DA];
    let output = baton(&again).output().unwrap();
    let message = String::from_utf8(output.stderr).unwrap();
    let is_named = message.lines().any(|line| line.contains("da.address") && line.contains("evnode.yaml"));
    assert!(output.status.success() && is_named, "{message}");
}

#[test]
fn init_keeps_a_genesis_and_refuses_one_of_another_key() {
    let node = Node::made();
    let home = node.home();
    fs::remove_dir_all(home.data()).unwrap();
    let (code, _, message) = node.init(&["--chain_id", "other"]);
    assert_eq!(code, 78, "{message}");
    fs::write(home.genesis(), include_str!("data/genesis.json")).unwrap();
    let (code, _, message) = node.init(&[]);
    assert_eq!(code, 78);
    assert!(message.contains("proposer_address"), "{message}");
    assert!(!home.store().exists());
}

#[test]
fn an_evm_chain_needs_funded_accounts_and_its_genesis_file() {
    let evm = &["--engine.kind", "evm"][..];
    let account = "0x52908400098527886E0F7030069857D2E4169EE7";
    for (flags, expected) in [
        (evm.to_vec(), "--fund-dev-accounts"),
        ([evm, &["--fund", "0x12"]].concat(), "\"0x12\""),
        (
            [evm, &["--fund", "0xF39fd6e51aad88F6F4ce6aB8827279cffFb92266"]].concat(),
            "\"0xF39fd6e51aad88F6F4ce6aB8827279cffFb92266\"",
        ),
        ([evm, &["--fund", &format!("{account}=much")]].concat(), "\"much\""),
        ([evm, &["--eth-chain-id", "0", "--fund", account]].concat(), "chainId"),
        (vec!["--fund", account], "--engine.kind evm"),
    ] {
        let (code, _, message) = Node::new().init(&flags);
        assert!(code == 64 && message.contains(expected), "{flags:?}: {code} {message}");
    }
    let node = Node::new();
    let (code, _, message) =
        node.init(&[evm, &["--eth-chain-id", "7", "--fund", &format!("{account}=1.5")]].concat());
    assert_eq!(code, 0, "{message}");
    let genesis = fs::read_to_string(node.home().root().join("config/eth-genesis.json")).unwrap();
    let genesis: serde_json::Value = serde_json::from_str(&genesis).unwrap();
    assert_eq!(genesis["config"]["chainId"], 7);
    assert_eq!(genesis["alloc"][account]["balance"], "0x14d1120d7b160000");
    let (code, _, message) = node.start(&["--engine.kind", "abacus"]);
    assert!(code == 78 && message.contains("kv, evm"), "{code} {message}");
    fs::remove_file(node.home().root().join("config/eth-genesis.json")).unwrap();
    let (code, _, message) = node.start(evm);
    assert!(code == 78 && message.contains("config/eth-genesis.json"), "{code} {message}");
}

#[cfg(feature = "evm")]
#[test]
fn an_import_refuses_ether_under_public_keys() {
    let public = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266";
    let other = format!("0x{}", "12".repeat(20));
    for (fund, is_refused) in [(format!("{other}=1"), true), (format!("{public}=0"), false)] {
        let node = Node::new();
        let dump = node.write(
            "dump",
            &format!(
                r#"{{"{public}": {{"balance": "0x5"}}, "{other}": {{"balance": "0xde0b6b3a7640000"}}}}"#
            ),
        );
        let mut init = baton(&["init", "--insecure-fast-kdf", "--engine.kind", "evm", "--fund", &fund]);
        init.current_dir(&node.dir).args(["--home", "home", "--signer.passphrase_file", "passphrase"]);
        let output = init.args(["--fee-recipient", &other, "--import-accounts"]).arg(dump).output().unwrap();
        let shown = String::from_utf8_lossy(&output.stderr);
        assert_eq!(
            (!output.status.success(), shown.contains("key is public")),
            (is_refused, is_refused),
            "{shown}"
        );
    }
}

#[test]
fn an_engine_in_another_process_needs_its_address() {
    let grpc = &["--engine.kind", "grpc"][..];
    for options in ["", "127.0.0.1:1", "https://a:1"] {
        let (code, _, message) = Node::new().init(&[grpc, &["--engine.options", options]].concat());
        let rule = options.parse::<Address>().unwrap_err();
        assert!(
            code == 78 && message.contains(rule) && message.contains("engine.options"),
            "{code} {message}"
        );
    }
    let node = Node::new();
    let (code, _, message) = node.init(&[grpc, &["--engine.options", "http://127.0.0.1:1"]].concat());
    assert_eq!(code, 0, "{message}");
    assert_eq!(node.run(&["config", "check", DA]).0, 0);
    let (code, _, message) = node.run(&["config", "check", DA, "--engine.options", "engine:1"]);
    assert!(code == 78 && message.contains("engine.options"), "{code} {message}");
    // No engine is listening on the configured address. `store inspect` works anyway, but `rollback` fails.
    let (code, stdout, message) = node.run(&["store", "inspect"]);
    assert!(code == 0 && stdout.contains("chain"), "{code} {stdout} {message}");
    let (code, _, message) = node.run(&["rollback"]);
    assert!(code == 75 && message.contains("http://127.0.0.1:1"), "{code} {message}");
}

#[test]
fn init_without_a_passphrase_creates_no_home() {
    let node = Node::new();
    for flag in ["--node.aggregator", "--chain_id=one", DA] {
        let (code, _, message) = node.run(&["init", flag]);
        assert_eq!(code, 78);
        assert!(message.contains("signer.passphrase_file"), "{message}");
        assert!(!node.home().root().exists());
    }
    // A wrong passphrase path must not create a home either. Otherwise the wrong path would be saved in the
    // configuration, and the next `init` would keep it.
    let (code, _, message) = node.run(&["init", "--signer.passphrase_file", "/nowhere"]);
    assert!(code != 0 && message.contains("/nowhere"), "{code} {message}");
    assert!(!node.home().root().exists());
}

#[test]
fn an_invalid_setup_exits_78_before_the_store_is_opened() {
    let node = Node::made();
    let home = node.home();
    let refused = |args: &[&str], part: &str| {
        let (code, _, message) = node.start(args);
        assert_eq!(code, 78, "{message}");
        assert!(message.contains(part), "{message}");
    };
    refused(&["--node.block_time", "never"], "node.block_time");
    refused(&["--evnode.node.light"], "node.light");
    refused(&["--da.address="], "da.address");
    refused(&["--signer.passphrase_file", "/nowhere"], "/nowhere");
    let wrong = node.write("wrong", "wrong\n").display().to_string();
    refused(&["--signer.passphrase_file", &wrong], "passphrase");
    fs::set_permissions(&wrong, fs::Permissions::from_mode(0o644)).unwrap();
    refused(&["--signer.passphrase_file", &wrong], "wrong");

    let genesis = fs::read(home.genesis()).unwrap();
    fs::write(home.genesis(), include_str!("data/genesis.json")).unwrap();
    refused(&[], "proposer_address");
    fs::write(home.genesis(), "{").unwrap();
    refused(&[], "genesis.json");
    fs::remove_file(home.genesis()).unwrap();
    refused(&[], "genesis.json");
    fs::write(home.genesis(), genesis).unwrap();

    fs::write(home.signer(), "{}").unwrap();
    refused(&[], "signer.json");
    fs::remove_file(home.signer()).unwrap();
    refused(&[], "signer.json");
    replace(&home.config(), "\nnode:\n", "\nnode:\n  blocktime: 1s\n");
    refused(&[], "blocktime");
    fs::remove_file(home.config()).unwrap();
    refused(&[], "baton init");
    assert!(node.open_store().identity().boot == 2, "a refused start has opened the store");
}

#[test]
fn config_show_names_every_source_and_hides_secrets() {
    let node = Node::made();
    let home = node.home().root().display().to_string();
    let mut command = baton(&["config", "show", "--home", &home, "--da.auth_token", "hunter2"]);
    let (code, stdout, _) = parse_output(&command.env("BATON_DA_BLOCK_TIME", "3s").output().unwrap());
    assert_eq!(code, 0);
    assert!(!stdout.contains("hunter2"));
    let line = |key: &str| stdout.lines().find(|line| line.starts_with(key)).unwrap();
    assert!(line("da.auth_token:").ends_with("# flag --da.auth_token"));
    let source = Source::Env("BATON_DA_BLOCK_TIME".to_owned());
    assert!(line("da.block_time:").contains(&format!("\"3s\" # {source}")));
    assert!(line("node.aggregator:").contains("evnode.yaml:"));
    assert!(line("clear_cache:").ends_with("# default"));
    for key in [
        "instrumentation.tracing_endpoint",
        "da.tx_signer.grpc_address",
        "signer.grpc.address",
        "rpc.address",
    ] {
        let (_, stdout, stderr) = node.run(&["config", "show", &format!("--{key}=me:hunter2@127.0.0.1:1")]);
        let shown = stdout + &stderr;
        assert!(shown.contains("…@127.0.0.1:1") && !shown.contains("hunter2"), "{key}: {shown}");
    }
    let (_, documented, _) = run(&["config", "reference"]);
    assert!(documented.starts_with("# Settings"));
}

#[test]
fn config_check_finds_what_a_start_would_refuse() {
    let node = Node::made();
    let (code, _, message) = node.run(&["config", "check"]);
    assert_eq!(code, 78);
    assert!(message.contains("da.address"), "{message}");
    let (code, stdout, _) = node.run(&["config", "check", DA]);
    assert_eq!(code, 0, "{stdout}");
    // `baton start` builds some components before it opens the store. `config check` must also find errors in
    // the settings of these components.
    for (flag, value, named) in [
        ("--p2p.peers", "/ip4/1.2.3.4/tcp/1", "p2p.peers"),
        ("--da.submit_options", r#"{"gas_price":"0.02"}"#, "da.submit_options"),
        ("--instrumentation.namespace", "my-chain", "instrumentation.namespace"),
    ] {
        let (code, _, message) = node.run(&["config", "check", DA, flag, value]);
        assert!(code == 78 && message.contains(named), "{code}: {message}");
    }
    let home = node.home();
    let refused = |named: &str| {
        let (code, _, message) = node.run(&["config", "check", DA]);
        assert!(code == 78 && message.contains(named), "{code}: {message}");
    };
    let host = fs::read(home.node_key()).unwrap();
    fs::write(home.node_key(), "").unwrap();
    refused("node_key.json");
    fs::write(home.node_key(), host).unwrap();
    fs::rename(home.store(), home.data().join("elsewhere")).unwrap();
    refused(&OpenError::NotInitialised(home.store()).to_string());
    fs::rename(home.data().join("elsewhere"), home.store()).unwrap();
    let settings = fs::read(home.config()).unwrap();
    fs::write(home.config(), "").unwrap();
    let (code, _, message) = node.run(&["config", "check", DA, "--da.namespace", "n"]);
    assert!(
        code == 78 && message.contains("evnode.yaml") && message.contains("node.aggregator"),
        "{message}"
    );
    fs::write(home.config(), settings).unwrap();
    assert_eq!(node.run(&["config", "check", DA]).0, 0);
    fs::remove_file(home.signer()).unwrap();
    refused("signer.json");
}

/// In a Kubernetes pod with an `fsGroup`, the kubelet makes a volume's files group-writable on every mount.
/// The node must therefore accept such secret files, and make them private again.
#[test]
fn group_writable_secrets_are_accepted_and_made_private() {
    let node = Node::made();
    let home = node.home();
    let secrets = [home.signer(), home.node_key(), home.guard()];
    for path in &secrets {
        fs::set_permissions(path, fs::Permissions::from_mode(0o660)).unwrap();
    }
    assert_eq!(node.run(&["config", "check", DA]).0, 0);
    let store = node.run(&["store", "generate", "--blocks", "1"]);
    assert_eq!(store.0, 0, "it signs: {}", store.2);
    for path in &secrets {
        assert_eq!(mode(path), 0o600, "{}", path.display());
    }
}

#[test]
fn an_unexpanded_tilde_means_the_users_home_directory() {
    let node = Node::new();
    let (user, passphrase) = (node.dir.path(), node.dir.path().join("passphrase"));
    let file = format!("--signer.passphrase_file={}", passphrase.display());
    for (flag, variable) in [("--home=~/one", "~/unused"), ("--insecure-fast-kdf", "\"~/two\"")] {
        let mut command = baton(&["init", "--insecure-fast-kdf", &file]);
        if flag.starts_with("--home") {
            command.arg(flag);
        }
        let output =
            command.env("HOME", user).env("BATON_HOME", variable).current_dir(user).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
    assert!(user.join("one/config/evnode.yaml").exists() && user.join("two/config/evnode.yaml").exists());
    assert!(!user.join("~").exists());
}

#[test]
fn a_generated_chain_is_valid_and_the_engine_can_be_rolled_back() {
    let node = Node::made();
    let (code, _, message) = node.run(&["store", "generate", "--blocks", "300", "--txs", "3"]);
    assert_eq!(code, 0, "{message}");
    let (code, stdout, _) = node.run(&["store", "inspect"]);
    assert_eq!(code, 0);
    let view: serde_json::Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!((&view["tip"]["height"], &view["engine_height"]), (&300.into(), &300.into()));
    assert_eq!((&view["tip"]["signed"], &view["missing"]), (&true.into(), &serde_json::Value::Null));
    let (_, guard, _) = node.run(&["keys", "guard"]);
    assert!(guard.contains("height 300"), "{guard}");

    let (code, stdout, _) = node.run(&["rollback", "--height", "290"]);
    assert_eq!(code, 0);
    assert!(stdout.contains("290") && stdout.contains("300"), "{stdout}");
    let (_, stdout, _) = node.run(&["store", "inspect"]);
    let view: serde_json::Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!((&view["tip"]["height"], &view["engine_height"]), (&300.into(), &290.into()));

    let (code, _, message) = node.run(&["rollback", "--height", "400"]);
    assert_eq!(code, 1, "{message}");
    let (code, _, message) = node.run(&["store", "generate", "--blocks", "1"]);
    assert_eq!(code, 78, "{message}");
    verify(&node);
}

#[test]
fn generated_blocks_have_the_given_txs_and_interval() {
    let node = Node::made();
    let generate = |txs: &str, interval: &str| {
        let file = node.write("txs", txs).display().to_string();
        node.run(&["store", "generate", "--blocks", "2", "--txs-from", &file, "--interval", interval])
    };
    for (txs, interval, reason) in [("3 00", "7us", "line 1"), ("", "0s", "zero"), ("", "24h", "future")] {
        let (code, _, message) = generate(txs, interval);
        assert!(code == 64 && message.contains(reason), "{code}: {message}");
    }
    let (code, _, message) = generate("2 0x613d62", "7us");
    assert_eq!(code, 0, "{message}");
    let store = node.open_store();
    let block = |height| store.reader().block(baton_messages::types::Height(height)).unwrap().unwrap();
    assert!(block(1).data().txs.is_empty());
    assert_eq!(block(2).data().txs, [baton_messages::types::Tx("a=b".into())]);
    assert_eq!(block(2).header().time.0 - block(1).header().time.0, 7_000);
    store.close();
}

/// Asserts that every block extends its predecessor and is signed with the chain's key.
fn verify(node: &Node) {
    let store = node.open_store();
    let reader = store.reader();
    let public = baton_actors::signing::signer::key_file::read_public(&node.home().signer()).unwrap();
    let signer = baton_messages::chain::Signer::ed25519(&public);
    let mut before: Option<baton_messages::chain::SignedHeader> = None;
    for height in (1..=300).map(baton_messages::types::Height) {
        let block = reader.block(height).unwrap().unwrap();
        let signed = reader.signed_header(height, &signer).unwrap().unwrap();
        signed.validate(baton_messages::types::Timestamp(u64::MAX / 4)).unwrap();
        signed.header.validate_data(block.data()).unwrap();
        if let Some(before) = &before {
            assert_eq!(signed.header.last_header_hash, before.header.hash().to_bytes());
            assert!(signed.header.time > before.header.time);
        }
        before = Some(signed);
    }
    store.close();
}

#[test]
fn a_store_in_use_is_75_and_a_damaged_one_70() {
    let node = Node::made();
    let store = node.open_store();
    for args in [&["store", "inspect"][..], &["rollback"], &["unsafe-clean", "--yes"]] {
        let (code, _, message) = node.run(args);
        assert_eq!(code, 75, "{args:?}: {message}");
        assert!(message.contains(&OpenError::InUse(node.home().store()).to_string()), "{message}");
    }
    store.close();
    drop(store);
    assert_eq!(node.run(&["store", "inspect"]).0, 0);

    let manifest = fs::read_dir(node.home().store()).unwrap().map(|entry| entry.unwrap().path());
    let manifest = manifest.into_iter().find(|path| path.to_string_lossy().contains("MANIFEST")).unwrap();
    fs::write(manifest, "garbage in place of what was there").unwrap();
    let (code, _, message) = node.run(&["store", "inspect"]);
    assert_eq!(code, 70, "{message}");
    assert!(message.contains(&OpenError::Damaged(String::new()).to_string()), "{message}");
}

#[test]
fn unsafe_clean_needs_confirmation_and_keeps_the_guard() {
    let node = Node::made();
    assert_eq!(node.run(&["store", "generate", "--blocks", "2"]).0, 0);
    let home = node.home();
    let guard = fs::read(home.guard()).unwrap();
    let (code, _, message) = node.run(&["unsafe-clean"]);
    assert_eq!(code, 64);
    assert!(message.contains("--yes"), "{message}");
    assert!(home.store().exists());
    assert_eq!(node.run(&["unsafe-clean", "--yes"]).0, 0);
    assert!(!home.store().exists());
    assert_eq!(fs::read(home.guard()).unwrap(), guard);
    // The store is gone, but the guard still records that the key has signed blocks. `init` therefore refuses
    // to start a new chain.
    let (code, _, message) = node.init(&[]);
    assert_eq!((code, message.contains("block 2")), (64, true), "{message}");
    let catch_up = ["--node.catchup_timeout", "2m", "--da.address", "http://127.0.0.1:1"];
    let (code, _, message) = node.init(&catch_up);
    assert_eq!(code, 0, "{message}");
    // `init` kept the existing `evnode.yaml`, so `node.catchup_timeout` was not saved. That setting makes the
    // node restore the existing chain first. Without it, the node would begin a second chain, so `start`
    // refuses to run.
    let (code, _, message) = node.run(&["start", "--da.address", "http://127.0.0.1:1"]);
    assert_eq!((code, message.contains(&NoProducer::Restores.to_string())), (78, true), "{message}");
    assert_eq!(fs::read(home.guard()).unwrap(), guard);
}

#[test]
fn the_home_flag_overrides_the_environment_in_any_position() {
    let (from_flag, named) = (Node::made(), Node::made());
    let home = |node: &Node| node.home().root().display().to_string();
    let ask = |args: &[&str]| parse_output(&baton(args).env("BATON_HOME", home(&named)).output().unwrap());
    let (code, _, message) = ask(&["--home", &home(&from_flag), "unsafe-clean", "--yes"]);
    assert_eq!(code, 0, "{message}");
    assert!(!from_flag.home().store().exists() && named.home().store().exists());
    assert_eq!(from_flag.init(&[]).0, 0);
    assert_eq!(ask(&["unsafe-clean", "--yes", "--home", &home(&from_flag)]).0, 0);
    assert!(!from_flag.home().store().exists() && named.home().store().exists());
    assert_eq!(ask(&["unsafe-clean", "--yes"]).0, 0);
    assert!(!named.home().store().exists());
    for command in [&["da"][..], &["devnet"], &["version"]] {
        let (code, _, message) = run(&[&["--home", "/nowhere"], command].concat());
        assert_eq!((code, message.contains("--home")), (64, true), "{command:?}: {message}");
    }
    let (code, _, message) = run_with_home("", &["keys", "show"]);
    assert_eq!((code, message.contains("BATON_HOME")), (64, true), "{message}");
}

fn run_with_home(home: &str, args: &[&str]) -> (i32, String, String) {
    parse_output(&baton(args).env("BATON_HOME", home).output().unwrap())
}

#[test]
fn unsafe_clean_removes_nothing_if_the_store_lock_is_unreadable() {
    let node = Node::made();
    let lock = node.home().store().join("LOCK");
    let _ = fs::remove_file(&lock);
    fs::create_dir(&lock).unwrap();
    let (code, _, message) = node.run(&["unsafe-clean", "--yes"]);
    assert_eq!((code, message.contains("LOCK")), (1, true), "{message}");
    assert!(node.home().store().exists());
}

#[test]
fn a_certificate_for_another_node_fails_before_the_store_opens() {
    let node = Node::made();
    let path = |name: &str| node.dir.path().join(name).display().to_string();
    assert_eq!(run(&["tls", "ca", "--out", &path("ca")]).0, 0);
    assert_eq!(run(&["tls", "node", "n2", "--ca", &path("ca"), "--out", &path("n2")]).0, 0);
    let files = ["ca.pem", "node.pem", "node.key"].map(|file| format!("{}/{file}", path("n2")));
    let raft = ["--raft.enable", "--raft.node_id", "n1", "--raft.raft_addr", "127.0.0.1:1"];
    let tls = ["--raft.tls.ca", &files[0], "--raft.tls.cert", &files[1], "--raft.tls.key", &files[2]];
    let args = [&[DA], &raft[..], &tls[..]].concat();
    let (code, _, checked) = node.run(&[&["config", "check"], &args[..]].concat());
    assert_eq!((code, checked.contains("baton tls node n1")), (78, true), "{checked}");
    let store = node.open_store();
    let (code, _, message) = node.start(&args);
    assert_eq!(
        (code, message.contains("baton tls node n1")),
        (78, true),
        "not that the store is in use: {message}"
    );
    store.close();
    let (code, _, message) = node.run(&[&["config", "check"], &args[..], &["--raft.node_id", "n2"]].concat());
    assert_eq!(code, 0, "{message}");
}

#[test]
fn startup_fails_if_the_admin_socket_path_is_not_a_socket() {
    let node = Node::made();
    fs::write(node.home().admin_socket(), "somebody's file").unwrap();
    let (code, _, message) = node.start(&[]);
    assert_eq!((code, message.contains("admin.sock")), (78, true), "{message}");
}

#[test]
fn an_empty_store_directory_counts_as_uninitialised() {
    let node = Node::made();
    fs::remove_dir_all(node.home().data()).unwrap();
    fs::create_dir_all(node.home().store()).unwrap();
    let (code, _, message) = node.run(&["store", "inspect"]);
    assert_eq!(code, 78);
    assert!(message.contains("baton init"), "{message}");
}

#[test]
fn keys_can_be_shown_exported_and_imported_without_cli_secrets() {
    let node = Node::made();
    let (code, shown, _) = node.run(&["keys", "show"]);
    assert_eq!(code, 0);
    let (code, hex, _) = node.run(&["keys", "export"]);
    assert_eq!((code, hex.trim().len()), (0, 128));
    let file = node.write("key.hex", &hex).display().to_string();
    let (code, _, message) = node.run(&["keys", "import", &file]);
    assert_eq!(code, 78, "{message}");
    for text in [hex.clone(), format!("\u{feff}{hex}")] {
        node.write("key.hex", &text);
        let (code, again, _) = node.run(&["keys", "import", &file, "--force"]);
        assert_eq!((code, &again), (0, &shown));
    }
    let (code, _, message) = node.run(&["keys", "guard-from-committed"]);
    assert_eq!(code, 1, "{message}");
}

#[test]
fn a_closed_stdout_pipe_is_not_an_error() {
    let mut child =
        baton(&["config", "reference"]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    drop(child.stdout.take());
    let (code, _, message) = parse_output(&child.wait_with_output().unwrap());
    assert_eq!((code, &*message), (0, ""));
}

#[test]
fn a_failed_write_to_stdout_exits_1() {
    let full = fs::OpenOptions::new().write(true).open("/dev/full").unwrap();
    let (code, _, message) = parse_output(&baton(&["config", "reference"]).stdout(full).output().unwrap());
    assert_eq!(code, 1, "{message}");
    assert!(message.starts_with("baton: ") && message.contains("stdout"), "{message}");
}

#[test]
fn logs_go_to_stderr_as_json_when_asked() {
    let node = Node::made();
    let home = node.home().root().display().to_string();
    let args = [
        "start",
        DA,
        "--home",
        &home,
        "--log.format",
        "json",
        "--clear_cache",
        "--signer.passphrase_file",
        "/nowhere",
    ];
    let output = baton(&args).output().unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    let line = |index| serde_json::from_str::<serde_json::Value>(stderr.lines().nth(index).unwrap()).unwrap();
    assert!(line(0)["version"].as_str().unwrap().starts_with(env!("CARGO_PKG_VERSION")));
    assert_eq!(line(1)["level"], "WARN");
    assert!(line(1)["message"].as_str().unwrap().contains("clear_cache"));
    assert!(output.stdout.is_empty());
}

#[test]
fn completions_know_every_command() {
    for shell in ["bash", "zsh", "fish"] {
        let (code, script, _) = run(&["completions", shell]);
        assert_eq!(code, 0);
        assert!(script.contains("unsafe-clean") && script.contains("node.block_time"), "{shell}");
    }
}

#[test]
fn tls_commands_create_certificates_and_print_the_next_step() {
    let home = tempfile::tempdir().unwrap();
    let path = |name: &str| home.path().join(name).display().to_string();
    let (ca, node) = (path("ca"), path("n1"));
    let (code, made, warned) = run(&["tls", "ca", "--out", &ca]);
    assert_eq!((code, warned.contains("ca.key")), (0, true), "{warned}");
    assert!(made.contains(&format!("baton tls node NAME --ca {ca}")), "{made}");
    let (code, made, _) = run(&["tls", "node", "n1", "--ca", &ca, "--out", &node, "--address", "10.0.0.7"]);
    assert_eq!(code, 0);
    for expected in
        ["node_id: n1", "ca: config/tls/ca.pem", "cert: config/tls/node.pem", "key: config/tls/node.key"]
    {
        assert!(made.contains(expected), "{made}");
    }
    let mode = fs::metadata(Path::new(&node).join("node.key")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    assert_eq!(run(&["tls", "client", "alice", "--ca", &ca, "--out", &path("alice")]).0, 0);
    for directory in ["ca", "n1", "alice"] {
        assert_eq!(fs::read_to_string(path(&format!("{directory}/.gitignore"))).unwrap(), "*.key\n");
    }
    let (code, _, message) = run(&["tls", "node", "n1", "--ca", &ca, "--out", &node]);
    let exists = TlsToolError::Exists(Path::new(&node).join("node.pem")).to_string();
    assert_eq!((code, message.contains(&exists)), (64, true), "{message}");
    let (code, _, message) = run(&["tls", "node", "n2", "--ca", &node, "--out", &path("n2")]);
    assert_eq!((code, message.contains("baton tls ca")), (78, true), "{message}");
}

#[test]
fn systemd_does_not_restart_after_errors_that_need_an_operator() {
    let unit = include_str!("../../contrib/baton.service");
    assert!(unit.contains("RestartPreventExitStatus=64 70 78\n") && unit.contains("Restart=on-failure\n"));
    assert!(unit.contains("LoadCredential=passphrase:") && unit.contains("TimeoutStopSec="));
    assert!(unit.contains("Type=notify\n") && unit.contains("WatchdogSec="));
}

#[test]
fn a_backup_fills_a_prepared_directory_without_replacing_it() {
    use std::os::unix::fs::MetadataExt;

    let node = Node::made();
    let volume = node.dir.path().join("volume");
    fs::create_dir_all(volume.join("lost+found")).unwrap();
    let before = fs::metadata(&volume).unwrap().ino();
    let target = volume.display().to_string();
    let (code, _, message) = node.run(&["backup", "create", &target, DA]);
    assert_eq!((code, fs::metadata(&volume).unwrap().ino()), (0, before), "{message}");
    let mut names: Vec<_> = fs::read_dir(&volume).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    names.sort();
    assert_eq!(names, ["config", "lost+found", "manifest.json", "store"]);
    let (code, _, message) = run(&["backup", "verify", &target]);
    assert_eq!(code, 0, "{message}");
}
