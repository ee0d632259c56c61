//! Tests of `baton init --member`, and of commands sent to a node that is not running.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use baton_base::home::Home;
use baton_messages::types::{Hash, Height, Tip};
use baton_runtime::keys::Committed;
use baton_runtime::start::NoProducer;

/// Runs the binary and returns its exit code, stdout and stderr.
fn run(args: &[&str]) -> (i32, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_baton"));
    let output = command.args(args).env_clear().stdin(Stdio::null()).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let stderr = text(output.stderr);
    assert!(!stderr.contains("panicked"), "{stderr}");
    (output.status.code().unwrap(), text(output.stdout), stderr)
}

/// A temporary directory that holds a passphrase file and node homes.
struct TestDir(tempfile::TempDir);

impl TestDir {
    fn new() -> Self {
        let site = Self(tempfile::tempdir().unwrap());
        fs::write(site.passphrase(), "secret\n").unwrap();
        fs::set_permissions(site.passphrase(), fs::Permissions::from_mode(0o600)).unwrap();
        site
    }

    fn passphrase(&self) -> PathBuf {
        self.0.path().join("passphrase")
    }

    fn home(&self, name: &str) -> Home {
        Home::new(self.0.path().join(name))
    }

    fn init(&self, name: &str, more: &[&str]) -> (i32, String, String) {
        let home = self.home(name).root().display().to_string();
        run(&[&["init", "--insecure-fast-kdf", "--home", &home], more].concat())
    }

    /// Initialises the first node of a chain.
    fn first(&self) -> Home {
        let passphrase = self.passphrase().display().to_string();
        let (code, _, message) =
            self.init("first", &["--signer.passphrase_file", &passphrase, "--chain_id", "one"]);
        assert_eq!(code, 0, "{message}");
        self.home("first")
    }

    /// Initialises another member of the first node's chain.
    fn member(&self, name: &str, more: &[&str]) -> (i32, String, String) {
        let first = self.home("first");
        let (genesis, signer) = (show(&first.genesis()), show(&first.root().join("config")));
        let passphrase = show(&self.passphrase());
        let taken = ["--genesis", &genesis, "--signer-from", &signer];
        let own = ["--signer.passphrase_file", &passphrase, "--da.namespace", "ns", "--raft.node_id", name];
        self.init(name, &[&["--member"], &taken[..], &own[..], more].concat())
    }
}

fn show(path: &Path) -> String {
    path.display().to_string()
}

const JOIN: [&str; 5] =
    ["--raft.raft_addr", "127.0.0.1:5002", "--join", "127.0.0.1:5001", "--raft.tls.insecure_loopback"];

#[test]
fn init_member_copies_genesis_and_key_but_not_the_guard() {
    let site = TestDir::new();
    let first = site.first();
    fs::write(first.guard(), b"what the first machine signed").unwrap();
    let (code, _, message) = site.member("second", &JOIN);
    assert_eq!(code, 0, "{message}");
    assert!(message.contains(&show(&first.guard())), "{message}");
    let second = site.home("second");
    assert_eq!(fs::read(second.genesis()).unwrap(), fs::read(first.genesis()).unwrap());
    assert_eq!(fs::read(second.signer()).unwrap(), fs::read(first.signer()).unwrap());
    assert_eq!(fs::metadata(second.signer()).unwrap().permissions().mode() & 0o777, 0o600);
    assert_ne!(fs::read(second.guard()).unwrap(), fs::read(first.guard()).unwrap());
    assert_ne!(fs::read(second.node_key()).unwrap(), fs::read(first.node_key()).unwrap());
    assert!(second.store().exists() && second.member_mark().exists());
    let yaml = fs::read_to_string(second.config()).unwrap();
    assert!(yaml.contains(r#"join: ["127.0.0.1:5001"]"#) && yaml.contains(r#"node_id: "second""#), "{yaml}");
}

/// A sequencer that is restored in a new home must get a copy of the old guard. The guard is the most
/// reliable record of what the key has signed, because some signed blocks may have reached neither DA nor a
/// peer. Without the guard, the restored node could sign different blocks at those heights.
#[test]
fn a_restored_sequencer_keeps_the_guard_and_starts_no_new_chain() {
    let site = TestDir::new();
    let first = site.first();
    let chain = baton_base::genesis::load(&first.genesis()).unwrap();
    let tip = Tip { height: Height(7), hash: Hash::of(b"seven"), ..Tip::default() };
    let signed = Committed { tip, last_signed: Some((tip.height, tip.hash)) };
    baton_runtime::keys::guard_from_committed(&first, &chain, &signed, true).unwrap();

    let (genesis, config) = (show(&first.genesis()), show(&first.root().join("config")));
    let (passphrase, namespace) = (show(&site.passphrase()), ["--da.namespace", "ns"]);
    let key = ["--genesis", &genesis, "--signer-from", &config, "--signer.passphrase_file", &passphrase];
    let (code, _, message) = site.init("new", &[&key[..], &namespace].concat());
    assert_eq!(code, 64, "{message}");
    assert!(message.contains("block 7") && message.contains("--node.catchup_timeout"), "{message}");
    assert!(!site.home("new").root().exists());

    let catch_up = ["--node.catchup_timeout", "2m", "--da.address", "http://127.0.0.1:1"];
    let (code, _, message) = site.init("new", &[&key[..], &namespace, &catch_up].concat());
    assert_eq!(code, 0, "{message}");
    assert_eq!(fs::read(site.home("new").guard()).unwrap(), fs::read(first.guard()).unwrap());

    // The new home may already have a guard of its own. `init` compares that guard with the old home's guard:
    //
    // - If the new home's guard has a greater height, `init` keeps it.
    // - If it has a lower height, `init` fails.
    // - If it records a different block at the same height, `init` fails too.
    let place = |name: &str, at: u64| {
        let tip = Tip { height: Height(at), hash: Hash::of(&at.to_be_bytes()), ..Tip::default() };
        let signed = Committed { tip, last_signed: Some((tip.height, tip.hash)) };
        let home = site.home(name);
        fs::create_dir_all(home.root().join("config")).unwrap();
        fs::copy(first.genesis(), home.genesis()).unwrap();
        baton_runtime::keys::guard_from_committed(&home, &chain, &signed, true).unwrap();
        fs::read(home.guard()).unwrap()
    };
    let later = place("later", 9);
    let (code, _, message) = site.init("later", &[&key[..], &namespace, &catch_up].concat());
    assert!(code == 0 && message.contains("block 9") && message.contains("block 7"), "{message}");
    assert_eq!(fs::read(site.home("later").guard()).unwrap(), later);
    place("earlier", 5);
    let (code, _, message) = site.init("earlier", &[&key[..], &namespace, &catch_up].concat());
    assert!(code == 78 && message.contains("block 5") && message.contains("block 7"), "{message}");
    place("contradicting", 7);
    let (code, _, message) = site.init("contradicting", &[&key[..], &namespace, &catch_up].concat());
    assert!(code == 70 && message.contains("block 7"), "{message}");

    // Simulate a backup of the key without its guard. The last signed height is then unknown.
    fs::remove_file(first.guard()).unwrap();
    let (code, _, message) = site.init("other", &[&key[..], &namespace].concat());
    assert_eq!((code, message.contains("--new-chain")), (64, true), "{message}");
    let (code, _, message) = site.init("other", &[&key[..], &namespace, &["--new-chain"]].concat());
    assert_eq!(code, 0, "{message}");
}

#[test]
fn init_resumes_if_interrupted_but_not_after_a_lost_store() {
    let site = TestDir::new();
    let first = site.first();
    let again = || site.init("first", &["--signer.passphrase_file", &show(&site.passphrase())]);
    fs::remove_dir_all(first.store()).unwrap();
    fs::remove_file(first.guard()).unwrap();
    let (code, _, message) = again();
    assert_eq!((code, message.contains("--new-chain")), (64, true), "{message}");
    // Simulate an `init` that was killed before it wrote the guard. Such an `init` leaves a marker file that
    // names the new key. The next `init` resumes only if the marker names this home's key.
    fs::write(first.beginning_mark(), Hash::of(b"another").to_string()).unwrap();
    assert_eq!(again().0, 64);
    fs::write(first.beginning_mark(), baton_runtime::keys::address(&first).unwrap().to_string()).unwrap();
    let (code, _, message) = again();
    assert_eq!(code, 0, "{message}");
    assert!(first.guard().exists() && !first.beginning_mark().exists());
}

#[test]
fn a_member_without_peers_does_not_form_a_cluster_alone() {
    let site = TestDir::new();
    site.first();
    assert_eq!(site.member("second", &[]).0, 0);
    let home = show(site.home("second").root());
    let (code, _, message) = run(&["start", "--home", &home, "--da.address", "http://127.0.0.1:1"]);
    assert_eq!(code, 78, "{message}");
    assert!(message.contains(&NoProducer::Joins.to_string()), "{message}");
}

#[test]
fn init_member_reports_missing_options_and_creates_no_home() {
    let site = TestDir::new();
    let first = site.first();
    let (genesis, config) = (show(&first.genesis()), show(&first.root().join("config")));
    let passphrase = show(&site.passphrase());
    let key = ["--signer.passphrase_file", &passphrase];
    let all = [&["--member", "--genesis", &genesis, "--signer-from", &config], &key[..]].concat();
    for (args, expected) in [
        ([&["--member"], &key[..]].concat(), "--genesis"),
        ([&["--member", "--genesis", &genesis], &key[..]].concat(), "--signer-from"),
        (all.clone(), "da.namespace"),
        ([&all[..], &["--da.namespace", "n", "--witness", "--join", "h:1"]].concat(), "raft.raft_addr"),
        ([&["--witness", "--raft.node_id", "w"], &JOIN[..]].concat(), "--member"),
    ] {
        let (code, _, stderr) = site.init("none", &args);
        assert!(matches!(code, 64 | 78), "{args:?}: {stderr}");
        assert!(stderr.contains(expected), "{args:?}: {stderr}");
        assert!(!site.home("none").root().exists(), "{args:?}");
    }
    let nowhere = show(site.0.path());
    let (code, _, stderr) =
        site.init("none", &[&all[..], &["--da.namespace", "n", "--signer-from", &nowhere]].concat());
    assert_ne!(code, 0);
    assert!(stderr.contains("signer"), "{stderr}");
}

#[test]
fn a_witness_has_no_key_and_no_guard() {
    let site = TestDir::new();
    let genesis = show(&site.first().genesis());
    let own = ["--member", "--genesis", &genesis, "--witness", "--raft.node_id", "w"];
    let (code, _, message) = site.init("w", &[&own[..], &JOIN[..]].concat());
    assert_eq!(code, 0, "{message}");
    let home = site.home("w");
    assert!(home.store().exists() && !home.signer().exists() && !home.guard().exists());
    let (code, _, message) = run(&["config", "check", "--home", &show(home.root())]);
    assert_eq!(code, 0, "{message}");
}

#[test]
fn config_check_refuses_a_member_without_a_cluster_like_start() {
    let site = TestDir::new();
    site.first();
    assert_eq!(site.member("second", &[]).0, 0);
    let home = show(site.home("second").root());
    let check = ["config", "check", "--home", &home, "--da.address", "http://127.0.0.1:1"];
    let (code, _, message) = run(&check);
    assert!(code == 78 && message.contains(&NoProducer::Joins.to_string()), "{code}: {message}");
    let (code, _, message) = run(&[&check[..], &JOIN[..]].concat());
    assert_eq!(code, 0, "{message}");
}

#[test]
fn admin_commands_exit_75_if_the_node_is_not_running() {
    let site = TestDir::new();
    let home = show(site.first().root());
    for command in [
        &["handoff"][..],
        &["handoff", "--to", "b"],
        &["pause", "--reason", "r"],
        &["resume"],
        &["cluster", "status", "--json"],
        &["cluster", "add", "b@10.0.0.2:5001"],
        &["cluster", "promote", "b", "c", "--version", "3", "--force"],
        &["cluster", "demote", "b"],
        &["cluster", "remove", "b"],
        &["cluster", "replace", "b", "d"],
    ] {
        let (code, stdout, message) = run(&[command, &["--home", &home]].concat());
        assert_eq!((code, &*stdout), (75, ""), "{command:?}: {message}");
        assert!(message.contains(&home), "{message}");
    }
    assert_eq!(run(&["cluster", "add", "b", "--home", &home]).0, 64);
    assert_eq!(run(&["cluster", "promote", "--home", &home]).0, 64);
}

#[test]
fn init_member_refuses_the_guard_of_another_chain() {
    let site = TestDir::new();
    site.first();
    let passphrase = show(&site.passphrase());
    assert_eq!(site.init("other", &["--signer.passphrase_file", &passphrase, "--chain_id", "two"]).0, 0);
    let second = site.home("second");
    fs::create_dir_all(second.root().join("config")).unwrap();
    fs::copy(site.home("other").guard(), second.guard()).unwrap();
    let (code, _, message) = site.member("second", &JOIN);
    assert!(code == 78 && message.contains("records no block, so remove it"), "{code}: {message}");
    fs::remove_file(second.guard()).unwrap();
    let (code, _, message) = site.member("second", &JOIN);
    assert_eq!(code, 0, "{message}");
}

#[test]
fn a_relaunch_refuses_the_guard_of_the_abandoned_chain() {
    let site = TestDir::new();
    let first = site.first();
    fs::remove_dir_all(first.data()).unwrap();
    fs::remove_file(first.genesis()).unwrap();
    let again = || site.init("first", &["--new-chain"]);
    let (code, _, message) = again();
    assert!(code == 78 && message.contains("it records no block, so remove it"), "{message}");
    fs::remove_file(first.guard()).unwrap();
    let (code, _, message) = again();
    assert_eq!(code, 0, "{message}");
}
