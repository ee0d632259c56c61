//! Tests of a home's keys: external signers, `baton keys add` and `retire`, and homes of a rotated chain.

#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test may panic, and uses real time")]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use baton_actors::signing::signer::key_file::{Kdf, Passphrase};
use baton_base::home::Home;
use baton_messages::types::Hash;
use baton_ports::key::FileKey;
use baton_runtime::keys::{Import, import};
use signer_fixtures::{AwsKms, Fault};
use tokio::net::TcpSocket;

const BATON: &str = env!("CARGO_BIN_EXE_baton");
const FILE: &str = "--insecure-fast-kdf --signer.passphrase_file=passphrase";
const DATA_KEY: &str = "--signer.data_key_from=1";

/// A working directory, a KMS, and reserved ports for DA, Raft and Ethereum.
struct Site {
    directory: tempfile::TempDir,
    kms: AwsKms,
    ports: [TcpSocket; 3],
}

/// A process that is killed on drop.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

impl Site {
    fn new() -> Self {
        let ports = [(); 3].map(|()| {
            let socket = TcpSocket::new_v4().unwrap();
            socket.set_reuseaddr(true).unwrap();
            socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
            socket
        });
        let site = Self { directory: tempfile::tempdir().unwrap(), kms: AwsKms::start(), ports };
        site.write("passphrase", "secret\n");
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text).unwrap();
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(0o600)).unwrap();
    }

    fn addresses(&self) -> [String; 3] {
        self.ports.each_ref().map(|socket| socket.local_addr().unwrap().to_string())
    }

    fn kms_address(&self) -> String {
        Hash::of(&self.kms.public()).to_string()
    }

    /// Returns the flags that name the KMS key.
    fn aws(&self) -> String {
        format!(
            "--evnode.signer.signer_type=kms --evnode.signer.kms.provider=aws --evnode.signer.kms.aws.key_id={} \
             --signer.kms.aws.endpoint={} --signer.kms.aws.max_retries=0",
            AwsKms::ARN,
            self.kms.endpoint()
        )
    }

    fn command(&self, program: &str, line: &str) -> Command {
        let mut command = Command::new(program);
        command.args(line.split_whitespace()).current_dir(&self.directory).stdin(Stdio::null());
        command.env_clear().envs(self.kms.env()).envs([
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("PATH", &format!("{}:/usr/bin:/bin", Path::new(BATON).parent().unwrap().display())),
            ("BATON_DA_ADDRESS", &format!("http://{}", self.addresses()[0])),
            ("BATON_DA_NAMESPACE", "ns"),
            ("BATON_RPC_ADDRESS", "127.0.0.1:0"),
            ("BATON_KV_LISTEN", ""),
            ("BATON_P2P_LISTEN_ADDRESS", ""),
        ]);
        command
    }

    /// Runs `baton`, and returns the exit code, and stdout followed by stderr.
    fn run(&self, line: &str) -> (i32, String) {
        let output = self.command(BATON, line).output().unwrap();
        (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    }

    #[track_caller]
    fn ok(&self, line: &str) -> String {
        let (code, text) = self.run(line);
        assert_eq!(code, 0, "{line}: {text}");
        text
    }

    #[track_caller]
    fn refused(&self, line: &str, wanted: i32, words: &str) {
        let (code, text) = self.run(line);
        assert!(code == wanted && text.contains(words), "{line}: {code}: {text}");
    }

    /// Repeats a command until it succeeds with `words` in its output.
    #[track_caller]
    fn until(&self, line: &str, words: &str) {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            let (code, text) = self.run(line);
            if code == 0 && text.contains(words) {
                return;
            }
            assert!(Instant::now() < deadline, "{line}: {text}\n{:?}", fs::read_to_string(self.path("log")));
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    fn spawn(&self, line: &str) -> Process {
        let log = fs::File::options().append(true).create(true).open(self.path("log")).unwrap();
        Process(self.command(BATON, line).stdout(Stdio::null()).stderr(log).spawn().unwrap())
    }

    fn spawn_da(&self) -> Process {
        self.spawn(&format!("da --listen {} --block-time 200ms", self.addresses()[0]))
    }

    fn keys(&self, home: &str) -> Vec<String> {
        let listed = self.ok(&format!("keys list --json --home {home}"));
        let keys: Vec<serde_json::Value> = serde_json::from_str(listed.lines().next().unwrap()).unwrap();
        keys.iter().map(|key| key["address"].as_str().unwrap().to_owned()).collect()
    }

    fn has_private_key(&self, directory: &str) -> bool {
        let found =
            self.command("find", &format!("{directory} -name signer.json -o -name passphrase")).output();
        !found.unwrap().stdout.is_empty()
    }
}

#[test]
fn a_damaged_added_key_hides_no_other_key() {
    let site = Site::new();
    site.ok(&format!("init --home a {FILE}"));
    let (intact, damaged) = (site.keys("a").remove(0), Hash::of(b"damaged").to_string());
    site.write(&format!("a/config/keys/{damaged}/signer.json"), "{");
    let (code, text) = site.run("keys list --home a");
    assert!(code == 78 && text.contains(&intact) && text.contains(&damaged), "{code}: {text}");
}

#[test]
fn init_tests_the_signer_and_start_does_not_need_it() {
    let site = Site::new();
    let init = format!("init --home a {}", site.aws());
    site.refused(&init, 78, "signer.data_key_from");
    site.refused(&format!("{init} --signer.data_key_from=2"), 78, "signer.data_key_from 1");
    site.kms.set_fault(Fault::Fail);
    site.refused(&format!("{init} {DATA_KEY}"), 75, AwsKms::ARN);
    assert!(!site.path("a").exists());

    site.kms.set_fault(Fault::None);
    site.ok(&format!("{init} {DATA_KEY}"));
    assert!(site.kms.signed() > 0 && !site.has_private_key("a") && site.path("a/config/guard").exists());
    assert!(site.run("doctor --home a").1.contains(&format!("{} signs in", AwsKms::ARN)));
    site.refused("start --home a --signer.data_key_from=0", 78, "signer.data_key_from");

    site.kms.set_fault(Fault::Fail);
    assert_eq!(site.keys("a"), [site.kms_address()]);
    site.refused("doctor --home a", 78, "FAIL  signer");
    let _da = site.spawn_da();
    let _node = site.spawn("start --home a --node.block_time=100ms");
    site.until("keys status --home a", &site.kms_address());
    site.kms.set_fault(Fault::None);
    site.until("keys status --home a", "signed up to");
}

#[test]
fn further_homes_of_an_external_key_start_no_second_chain() {
    let site = Site::new();
    let (aws, genesis) = (site.aws(), "--genesis a/config/genesis.json");
    site.ok(&format!("init --home a {aws} {DATA_KEY}"));
    site.refused(&format!("init --home b {aws} {genesis}"), 64, "--new-chain");
    site.ok(&format!("init --home b --member --signer-from a {genesis}"));
    assert_eq!(site.keys("b"), [site.kms_address()]);

    // A home as ev-node leaves it: settings and genesis, but no public key.
    let kms = format!("{{provider: aws, aws: {{key_id: '{}'}}, gcp: {{timeout: 0s}}}}", AwsKms::ARN);
    site.write(
        "c/config/evnode.yaml",
        &format!("node: {{aggregator: true}}\nsigner: {{signer_type: kms, kms: {kms}}}"),
    );
    let endpoint = format!("--signer.kms.aws.endpoint={}", site.kms.endpoint());
    site.ok(&format!("init --home c --new-chain {genesis} {endpoint} {DATA_KEY}"));
    assert!(site.path("c/config/signer.pub").exists());
}

#[test]
fn settings_can_move_a_key_but_not_replace_it() {
    let site = Site::new();
    let aws = site.aws();
    site.ok(&format!("init --home other {FILE} {DATA_KEY}"));
    site.refused(&format!("start --home other {aws}"), 78, "baton keys add");
    site.refused(
        &format!("init --home b --member --genesis other/config/genesis.json {aws}"),
        78,
        AwsKms::ARN,
    );
    let (proposer, member) = ("ab".repeat(32), "init --home b --member --genesis other/config/genesis.json");
    site.refused(
        &format!("{member} {aws} --signer.rotated_address={proposer}"),
        78,
        &format!("rotated to {proposer}"),
    );
    assert!(!site.path("b").exists() && !site.path("other/config/signer.pub").exists());

    let key = FileKey::from_seed(&AwsKms::SEED);
    let (passphrase, how) =
        (Passphrase::new(b"secret").unwrap(), Import { force: false, kdf: Kdf::INSECURE });
    import(&Home::new(site.path("a")), hex::encode(*key.to_pair()).as_bytes(), &passphrase, how).unwrap();
    site.ok(&format!("init --home a --new-chain {FILE} {DATA_KEY}"));
    fs::remove_file(site.path("passphrase")).unwrap();
    let _da = site.spawn_da();
    let _node = site.spawn(&format!("start --home a --node.block_time=100ms {aws}"));
    site.until("keys status --home a", "signed up to");
    assert!(fs::read_to_string(site.path("log")).unwrap().contains("signer.json holds a private key"));
}

#[test]
fn keys_are_added_copied_and_retired() {
    let site = Site::new();
    site.ok(&format!("init --home a {FILE}"));
    site.ok(&format!("init --home b --member --genesis a/config/genesis.json --signer-from a {FILE}"));
    let first = site.keys("a").remove(0);
    site.write("wrong", "wrong");
    site.refused("keys add --home a", 64, "--generate");
    site.refused("keys add --home a --generate --signer.passphrase_file=wrong", 78, "passphrase");
    site.refused("keys add --home a --signer-from b", 64, "already");
    site.refused(&format!("keys add --home a {} {DATA_KEY}", site.aws()), 78, "signer.data_key_from");
    site.refused(&format!("keys retire {first} --home a"), 64, "only key");

    let second = site.ok("keys add --home a --generate --insecure-fast-kdf")[..64].to_owned();
    site.ok(&format!("keys add --home b --signer-from a/config/keys/{second}"));
    assert_eq!(site.keys("b"), [&*first, &*second]);
    site.ok("backup create without --home a");
    site.ok("backup create with --with-key --home a");
    site.ok("backup restore with --home c --others-are-gone");
    assert!(site.keys("c") == site.keys("b") && !site.has_private_key("without"));

    site.refused(&format!("keys retire {first} --home a"), 64, "it is the proposer");
    site.ok(&format!("keys retire 0x{second} --home a"));
    assert!(site.keys("a") == [first] && !site.has_private_key("a/config/keys"));
    site.refused(&format!("keys retire {second} --home a"), 64, "no key");
}

#[test]
fn a_plan_with_an_external_signer_has_no_key_file() {
    let site = Site::new();
    let ([da, ..], arn, endpoint) = (site.addresses(), AwsKms::ARN, site.kms.endpoint());
    let aws = format!("{{key_id: '{arn}', endpoint: '{endpoint}', max_retries: 0}}");
    let plan = format!(
        "chain: {{id: one}}\nda: {{address: 'http://{da}', namespace: ns}}\nhosts: {{a: 127.0.0.2, b: 127.0.0.3, \
         c: 127.0.0.4}}\nsigner: {{signer_type: kms, data_key_from: 1, kms: {{provider: aws, aws: {aws}}}}}"
    );
    site.write("out.yaml", &plan);
    site.ok("cluster plan out.yaml");
    assert!(!site.has_private_key("out"));
    assert!(!fs::read_to_string(site.path("out/hosts/a/baton.service")).unwrap().contains("passphrase"));

    site.kms.set_fault(Fault::Fail);
    assert!(site.ok("cluster plan out.yaml").starts_with("unchanged"));
    let installed = site.command("sh", "out/hosts/a/install.sh --home a").output().unwrap();
    assert!(installed.status.success(), "{installed:?}");
    assert_eq!(site.keys("a"), [site.kms_address()]);
}

#[test]
fn a_plan_follows_rotations_to_a_key_file_and_a_signer() {
    let site = Site::new();
    let plan = |signer: &str| {
        let (da, hosts) = (
            &site.addresses()[0],
            "{a: 127.0.0.2, b: 127.0.0.3, c: 127.0.0.4, f: {address: 127.0.0.5, role: full}}",
        );
        let head =
            format!("chain: {{id: one}}\nda: {{address: 'http://{da}', namespace: ns}}\nhosts: {hosts}");
        site.write("out.yaml", &format!("{head}\nsigner: {{data_key_from: 1, {signer}}}"));
        "cluster plan out.yaml --insecure-fast-kdf"
    };
    let run_script =
        |host| site.command("sh", &format!("out/hosts/{host}/install.sh --home {host}")).output().unwrap();
    let install = |host| {
        let installed = run_script(host);
        assert!(installed.status.success(), "{installed:?}");
        site.keys(host)
    };
    let full_node_trusts = |key: &str| {
        let settings = fs::read_to_string(site.path("out/hosts/f/home/config/evnode.yaml")).unwrap();
        settings.lines().any(|line| line.trim_start().starts_with("trusted_proposer:") && line.contains(key))
    };
    site.ok(plan(""));
    let first = install("a").remove(0);
    assert!(!full_node_trusts(&first), "the genesis names that key");
    site.refused(plan(&format!("rotated_address: {}", "ab".repeat(32))), 78, "lacks that key");

    let add = "keys add --home out/chain --generate --insecure-fast-kdf --signer.passphrase_file=out/chain/passphrase";
    let second = site.ok(add)[..64].to_owned();
    site.ok(&format!("keys retire {first} --home out/chain"));
    site.ok(plan(""));
    assert!(
        site.ok(plan("")).starts_with("unchanged")
            && !site.path("out/hosts/a/home/config/signer.json").exists()
    );
    assert!(full_node_trusts(&second));
    assert_eq!(install("a"), [&*first, &*second], "only the member can tell whether it needs the first key");
    assert_eq!(install("b"), [&*second]);

    site.ok(&format!("keys add --home out/chain {}", site.aws()));
    site.ok(&format!("keys retire {second} --home out/chain"));
    site.ok(plan(""));
    assert!(!site.has_private_key("out/hosts"));
    assert!(full_node_trusts(&site.kms_address()));
    assert_eq!(install("c"), [site.kms_address()]);
    for host in ["a", "b"] {
        assert!(String::from_utf8_lossy(&run_script(host).stderr).contains("nothing was changed"));
    }
    site.ok(&format!("keys add --home b {}", site.aws()));
    site.ok(&format!("keys retire {second} --home b"));
    assert_eq!(install("b"), [site.kms_address()]);

    let (address, arn, endpoint) = (site.kms_address(), AwsKms::ARN, site.kms.endpoint());
    let kms = format!("{{provider: aws, aws: {{key_id: '{arn}', endpoint: '{endpoint}'}}}}");
    site.ok(plan(&format!("signer_type: kms, rotated_address: '{address}', kms: {kms}")));
    assert_eq!(install("b"), [address]);
}

#[cfg(feature = "evm")]
#[test]
fn a_rotated_chain_runs_joins_and_restores_with_the_new_key() {
    let site = Site::new();
    let ([_, raft, eth], aws, new) = (site.addresses(), site.aws(), site.kms_address());
    // The account of the private key 1.
    let admin = "0x7E5F4552091A69125d5DfCb7b8C2659029395Bdf";
    site.write("admin", &format!("{:064x}", 1));
    site.ok(&format!(
        "init --home a {FILE} {DATA_KEY} --engine.kind=evm --fund={admin} --proposer-admin={admin} --eth.address={eth} \
         --node.block_time=200ms --da.block_time=200ms --raft.enable --raft.node_id=a --raft.raft_addr={raft} \
         --raft.tls.insecure_loopback"
    ));
    let (old, key_file) = (site.keys("a").remove(0), "a/config/signer.json");
    let (retire, encrypted) =
        (format!("keys retire {old} --home a"), fs::read_to_string(site.path(key_file)).unwrap());
    site.ok(&format!("keys add --home a {aws}"));
    let da = site.spawn_da();
    let mut node = site.spawn("start --home a");
    site.until("keys status --home a", "signed up to");
    drop(da);
    site.until(&format!("keys rotate {new} --home a --key-file admin"), &new);
    site.refused(&retire, 64, "DA has not included");
    site.ok("stop --force --home a");
    node.0.wait().unwrap();
    site.refused(&retire, 64, "DA has not included");

    let _da = site.spawn_da();
    let node = site.spawn("start --home a");
    site.until("keys status --home a", "not needed");
    site.ok(&retire);
    site.refused(&format!("keys rotate {old} --home a --check"), 64, "retired or deleted");
    fs::rename(site.path("a/config/keys"), site.path("moved")).unwrap();
    fs::rename(site.path("a/config/signer.pub"), site.path("moved.pub")).unwrap();
    site.write(key_file, &encrypted);
    site.refused("doctor --home a", 78, "lacks the proposer's key");
    fs::rename(site.path("moved"), site.path("a/config/keys")).unwrap();
    fs::rename(site.path("moved.pub"), site.path("a/config/signer.pub")).unwrap();
    drop(node);

    // The state after a crash in the middle of `keys retire`.
    site.write(key_file, &encrypted);
    fs::remove_file(site.path("passphrase")).unwrap();
    let node = site.spawn("start --home a");
    site.until("keys status --home a", "can sign");
    site.until(&retire, "retired");
    assert!(site.keys("a") == [&*new] && !site.has_private_key("a"));

    let member = format!(
        "--member {aws} --raft.node_id=b --raft.raft_addr={eth} --raft.tls.insecure_loopback --join {raft}"
    );
    site.refused(
        &format!("init --home b {member} --genesis a/config/genesis.json"),
        78,
        "signer.rotated_address",
    );
    assert!(site.ok(&format!("init --home b {member}")).contains("signer.data_key_from: 1"));
    site.ok("config check --home b");
    site.ok("backup create backup --home a");
    drop(node);
    site.ok("backup restore backup --home c --others-are-gone --signer.kms.aws.max_retries=7");
    let has_flag = |file: &str| fs::read_to_string(site.path(file)).unwrap().contains("max_retries: 7");
    assert!(has_flag(&format!("c/config/keys/{new}/signer.yaml")) && !has_flag("c/config/evnode.yaml"));
    site.ok("config check --home c");
    assert_eq!(site.keys("c"), [new]);
}
