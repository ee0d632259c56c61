//! Tests of `baton cluster plan` and its `install.sh`, without running nodes.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod accounts;
#[cfg(feature = "evm")]
mod agreement;
mod chart;
mod families;
mod files;
mod findings;
#[cfg(feature = "evm")]
mod forks;
#[cfg(feature = "evm")]
mod public_url;
#[cfg(feature = "evm")]
mod starter;

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use baton_runtime::config::{Env, Flags, Settings, config_file};
use tokio::net::TcpSocket;

const BATON: &str = env!("CARGO_BIN_EXE_baton");

const HEAD: &str = "chain:\n  id: one\nda: { address: 'http://DA_NODE', namespace: ns }\n";
const HOSTS: &str = "hosts:\n  a: 10.0.0.1\n  b: 10.0.0.2\n  w: { address: 10.0.0.3, role: witness }\n";

/// Stands in for `sh host.sh HOST VERB`, so that no host is reached. The files `fake/HOST.*` hold the hosts' state.
/// An operation stops at the first command for which no file has a reply.
const FAKE_SH: &str = r#"#!/bin/sh
host=fake/$2
[ ! -e "$host.down" ] || exit 255
case "$3 $4" in
    'state ') if [ -e "$host.store" ]; then echo running; else echo empty; fi ;;
    restore* | 'install --new-chain') touch "$host.store" ;;
    'restart ' | 'vacate ') ;;
    'baton config') baton config show --home "$host.home" ;;
    'baton cluster') cat "$host.status" ;;
    *) exit 1 ;;
esac
"#;

/// A working directory, and a port that refuses connections in place of a DA node.
struct Site(tempfile::TempDir, TcpSocket);

impl Site {
    fn new() -> Self {
        let da = TcpSocket::new_v4().unwrap();
        da.bind(([127, 0, 0, 1], 0).into()).unwrap();
        Self(tempfile::tempdir().unwrap(), da)
    }

    fn write(&self, plan: &str) {
        fs::write(self.path("out.yaml"), plan.replace("DA_NODE", &self.1.local_addr().unwrap().to_string()))
            .unwrap();
    }

    /// Creates a directory, runs the plan in it, and makes its chain permanent, as an installation does.
    fn planned(plan: &str) -> Self {
        let site = Self::new();
        site.plan(plan).unwrap();
        fs::remove_file(site.path("out/chain/draft")).unwrap();
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Runs a program, and returns its stdout, or its last line on stderr if it refuses its configuration.
    fn run(&self, program: &str, args: &[&str]) -> Result<String, String> {
        let path = format!("{}:/usr/bin:/bin", Path::new(BATON).parent().unwrap().display());
        let mut command = Command::new(program);
        command.args(args).current_dir(&self.0).env_clear().env("PATH", path).stdin(Stdio::null());
        let output = command.output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        match output.status.code() {
            Some(0) => Ok(String::from_utf8(output.stdout).unwrap()),
            Some(78) => Err(stderr.lines().last().unwrap().to_owned()),
            code => panic!("{args:?} ended with {code:?}: {stderr}"),
        }
    }

    fn plan(&self, plan: &str) -> Result<String, String> {
        self.write(plan);
        self.run(BATON, &["cluster", "plan", "out.yaml", "--insecure-fast-kdf"])
    }

    fn install(&self, host: &str, home: &str, more: &[&str]) -> Result<String, String> {
        self.run("sh", &[&[&*format!("out/hosts/{host}/install.sh"), "--home", home], more].concat())
    }

    /// Returns the contents of all files below a directory.
    fn files(&self, directory: &str) -> BTreeMap<String, Vec<u8>> {
        let listed = self.run("find", &[directory, "-type", "f"]).unwrap();
        listed.lines().map(|name| (name.to_owned(), fs::read(self.path(name)).unwrap())).collect()
    }

    fn setting(&self, home: &str, key: &str) -> String {
        let file = config_file(&self.path(home));
        Settings::gather(Some(&file), &Flags::default(), &Env::default()).unwrap().get(key).value.to_string()
    }

    /// Runs one of the plan's scripts with [`FAKE_SH`], and returns its stdout and stderr.
    fn operate(&self, script: &str, flags: &str) -> String {
        fs::create_dir_all(self.path("fake")).unwrap();
        fs::write(self.path("fake.sh"), FAKE_SH).unwrap();
        let line = format!(
            "install fake.sh fake/sh; PATH=$PWD/fake:$PATH /bin/sh out/{script}.sh out.yaml {flags} 2>&1 || true"
        );
        self.run("sh", &["-c", &line]).unwrap()
    }

    /// Checks that a plan is refused with all of `words`, and that no file or directory changes.
    #[track_caller]
    fn refuses(&self, plan: &str, words: &[&str]) {
        self.write(plan);
        let state = || (self.files("."), self.run("find", &[".", "-type", "d"]));
        let before = state();
        let message = self.plan(plan).expect_err(plan);
        assert!(words.iter().all(|word| message.contains(word)), "{plan}: {message}");
        assert!(state() == before, "{plan} changed files");
    }
}

#[test]
fn each_role_gets_its_files_and_no_guard_or_store() {
    let plan =
        format!("\u{feff}{HEAD}{HOSTS}  f: {{ address: f.example, role: full }}\nrpc.address: ':7331'\n")
            .replace('\n', "\r\n");
    let site = Site::planned(&plan);
    let files = site.files("out");
    for (host, has_key, votes) in [("a", true, true), ("w", false, true), ("f", false, false)] {
        let file = |name: &str| files.get(&format!("out/hosts/{host}/{name}"));
        assert_eq!(file("home/config/genesis.json"), files.get("out/chain/config/genesis.json"));
        assert_eq!([file("home/config/signer.json").is_some(), file("passphrase").is_some()], [has_key; 2]);
        assert_eq!(
            [file("home/config/tls/node.key").is_some(), file("new-chain.yaml").is_some()],
            [votes; 2]
        );
        let unit = String::from_utf8_lossy(file("baton.service").unwrap()).into_owned();
        assert_eq!(unit.matches("passphrase").count() > 0, has_key, "{unit}");
    }
    assert!(
        files.keys().all(|name| !name.ends_with("guard") && !name.contains("/data/")),
        "{:?}",
        files.keys()
    );
    assert_eq!(files.keys().filter(|name| name.ends_with("ca.key")).count(), 1);
    assert_eq!(fs::metadata(site.path("out")).unwrap().permissions().mode() & 0o777, 0o700);
    assert_eq!(site.setting("out/hosts/a/home", "raft.join"), "10.0.0.2:5001,10.0.0.3:5001");
    assert_eq!(site.setting("out/hosts/a/home", "sequencer.acknowledge"), "quorum");
    assert_eq!(site.setting("out/hosts/a/home", "da.batch_max_delay"), "30s");
    assert!(site.setting("out/hosts/a/home", "p2p.peers").contains("/dns/f.example/tcp/7676/p2p/12D3"));
    assert_eq!(site.setting("out/hosts/f/home", "rpc.address"), "[::]:7331");
    let targets = String::from_utf8_lossy(&files["out/prometheus.yml"]);
    assert!(
        targets.contains("\"f\", node_type: full") && targets.matches("node_type").count() == 1,
        "{targets}"
    );
}

#[test]
fn another_run_keeps_every_key_and_adds_the_new_host() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}"));
    let first = site.files("out");
    let shown = site.plan(&format!("{HEAD}{HOSTS}")).unwrap();
    assert!(shown.lines().all(|line| line.starts_with("unchanged")), "{shown}");
    assert!(site.files("out") == first);

    let shown = site.plan(&format!("{HEAD}{HOSTS}  c: 10.0.0.4\n")).unwrap();
    assert!(shown.contains("new        out/hosts/c") && shown.contains("changed    out/hosts/a"), "{shown}");
    let second = site.files("out");
    for (name, bytes) in &first {
        let is_derived =
            [".yaml", ".yml", ".cfg", "/env", "/roster", "/revisions"].iter().any(|end| name.ends_with(end));
        assert!(is_derived || second[name] == *bytes, "{name} changed");
    }
    assert_eq!(second["out/hosts/c/home/config/signer.json"], first["out/hosts/a/home/config/signer.json"]);
    assert_eq!(second["out/hosts/c/home/config/tls/ca.pem"], first["out/ca/ca.pem"]);
}

#[test]
fn installing_again_keeps_the_guard_and_the_store() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}  f: {{ address: 10.0.0.9, role: full }}\n"));
    for host in ["a", "w", "f"] {
        site.install(host, host, &["--new-chain"]).unwrap();
    }
    assert_eq!(site.setting("a", "raft.peers"), "a@10.0.0.1:5001,b@10.0.0.2:5001,w@10.0.0.3:5001");
    let (guard, store) = (site.files("a/config/guard"), site.files("a/data/baton/IDENTITY"));

    // A guard and a store appear in the plan's directory if someone runs a node there.
    site.run(BATON, &["init", "--member", "--home", "out/hosts/a/home"]).unwrap();
    fs::write(site.path("out/hosts/a/home/config/guard"), "another machine's").unwrap();
    site.plan(&format!("{HEAD}log.level: debug\n{HOSTS}")).unwrap();
    site.install("a", "a", &[]).unwrap();
    assert!((site.files("a/config/guard"), site.files("a/data/baton/IDENTITY")) == (guard, store));
    assert_eq!([site.setting("a", "log.level"), site.setting("a", "raft.peers")], ["debug", ""]);
    assert!(site.install("b", "a", &[]).unwrap_err().contains("belongs to another node or chain"));
}

#[test]
fn a_host_overrides_the_included_file_and_the_plan() {
    let site = Site::new();
    fs::write(site.path("more.yaml"), "raft:\n  heartbeat_timeout: 1s\nlog:\n  level: warn\n").unwrap();
    let own = "  c:\n    address: 'fd00::4'\n    settings: { log.level: debug, raft.raft_addr: ':6001' }\n";
    site.plan(&format!("{HEAD}raft.heartbeat_timeout: 2s\ninclude: more.yaml\n{HOSTS}{own}")).unwrap();
    let of = |host: &str, key| site.setting(&format!("out/hosts/{host}/home"), key);
    assert_eq!(
        [of("a", "raft.heartbeat_timeout"), of("a", "log.level"), of("c", "log.level")],
        ["1s", "warn", "debug"]
    );
    assert!(of("a", "raft.join").ends_with(",[fd00::4]:6001"));
}

#[test]
fn operators_get_certificates_and_lose_their_roles() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}operators: {{ ann: admin, bob: viewer }}"));
    let access = || fs::read_to_string(site.path("out/hosts/w/home/config/control-access")).unwrap();
    assert!(access().ends_with("\nadmin ann\nviewer bob\n"), "{}", access());
    let script = ". out/operators/bob/env && test -s \"$BATON_REMOTE_TLS/client.key\" && echo $BATON_REMOTE";
    assert_eq!(site.run("sh", &["-c", script]).unwrap(), "https://10.0.0.1:7332,https://10.0.0.2:7332\n");

    let (certificate, lost) = (site.files("out/operators/ann"), "ab".repeat(32));
    site.plan(&format!("{HEAD}{HOSTS}operators: {{ ann: operator }}\nrevoked: [{lost}]")).unwrap();
    assert!(access().ends_with(&format!(".\noperator ann\nrevoked {lost}\n")), "{}", access());
    assert!(site.files("out/operators/ann") == certificate);
}

#[test]
fn unknown_keys_and_contradictions_are_refused_by_name() {
    let site = Site::new();
    let added: &[(&str, &[&str])] = &[
        ("node: { blok_time: 1s }", &["unknown key node.blok_time"]),
        ("node.block_time: soon", &["node.block_time", "out.yaml:8"]),
        ("raft.peers: [x@h:1]", &["raft.peers", "sets this key itself"]),
        ("rpc.address: 10.0.0.1:80", &["hosts.b", "rpc.address", "like a"]),
        ("raft.raft_addr: 127.0.0.1:1", &["hosts.a", "cannot reach"]),
        ("node.archive: true", &["w: ", "node.archive", "raft.witness"]),
        ("engine: cobol", &["engine.kind", "\"cobol\"", "out.yaml:8"]),
        ("balancer: { listen: 'a\"b:1' }", &["balancer.listen"]),
        ("balancer: { addresses: [near] }", &["balancer", "addresses"]),
        ("operators: { eve: root }", &["operators", "eve", "break-glass"]),
        ("operators: { ../eve: admin }", &["operators", "\"../eve\""]),
        ("revoked: [abc]", &["revoked", "fingerprint"]),
        ("include: none.yaml", &["none.yaml does not exist"]),
        ("  c: { address: 10.0.0.4, rol: full }", &["hosts.c", "unknown field `rol`"]),
        ("  c: { address: 10.0.0.4, role: king }", &["hosts.c", "king", "witness"]),
        ("  c: { role: full }", &["hosts.c", "address"]),
        ("  c: { address: h, settings: { colour: red } }", &["unknown key hosts.c.settings.colour"]),
        ("  c: { address: h, settings: { da.namespace: x } }", &["da.namespace", "same on every host"]),
        ("  c: 10.0.0.1", &["hosts.c", "out.yaml:8", "has the address of a"]),
        ("  c: 10.0.0.4:5001", &["hosts.c", "without a port"]),
        ("  c: 127.0.0.1", &["hosts.c", "loopback"]),
        ("  A: 10.0.0.4", &["hosts.A", "has the name of a"]),
        ("  a: 10.0.0.4", &["duplicate", "\"a\""]),
        ("  ../c: 10.0.0.4", &["\"../c\"", "host name"]),
    ];
    for (line, words) in added {
        site.refuses(&format!("{HEAD}{HOSTS}{line}\n"), words);
    }
    let replaced: &[(&str, &str, &[&str])] = &[
        ("hosts:", "host:", &["unknown key host "]),
        ("id: one", "name: one", &["chain", "unknown field `name`"]),
        ("id: one", "id: one\n  eth_chain_id: 5", &["chain.eth_chain_id", "evm"]),
        (", namespace: ns", "", &["da.namespace is not set"]),
        ("role: witness", "role: full", &["hosts", "at least three"]),
        ("b: 10.0.0.2", "b: { address: b, role: witness }", &["hosts", "two members"]),
    ];
    for (from, to, words) in replaced {
        site.refuses(&format!("{HEAD}{HOSTS}").replace(from, to), words);
    }
    site.refuses("", &["chain, da and hosts"]);
}

#[test]
fn a_plan_leaves_only_a_namespace_that_it_calls_former() {
    let with = |namespace: &str, former: &str| {
        let head = HEAD.replace("id: one", &format!("id: one\n  former_namespaces: [{former}]"));
        format!("{head}{HOSTS}").replace("namespace: ns", &format!("namespace: {namespace}"))
    };
    let site = Site::planned(&with("ns", ""));
    site.refuses(&with("next", "other"), &["add \"ns\" to chain.former_namespaces"]);
    site.plan(&with("next", "ns")).unwrap();
    assert_eq!(site.setting("out/hosts/a/home", "da.namespace"), "next");
    for mistake in ["ns", "nxet"] {
        site.refuses(&with(mistake, "ns"), &["uses \"next\""]);
    }
    site.plan(&with("next", "")).unwrap();
}

#[test]
fn advice_depends_on_whether_the_chain_is_launched() {
    let plan = format!("{HEAD}{HOSTS}");
    let site = Site::planned(&plan);
    let next =
        || site.run("sh", &["-c", "baton cluster plan out.yaml --insecure-fast-kdf 2>&1 | tail -1"]).unwrap();
    let refusal = || {
        let refusal = site.plan(&plan.replace("id: one", "id: two")).unwrap_err();
        site.write(&plan);
        refusal
    };
    assert!(
        next().starts_with("next: `sh out/launch.sh")
            && refusal().contains("rename out and run the plan again")
    );
    fs::write(site.path("out/chain/launched"), "").unwrap();
    assert!(!next().contains("launch") && !refusal().contains("rename"));
    assert!(site.operate("restore", "").contains("the chain forks"));
}

#[test]
fn a_plan_that_contradicts_an_earlier_run_is_refused() {
    let plan = format!("{HEAD}{HOSTS}");
    let site = Site::planned(&plan);
    site.refuses(&plan.replace("id: one", "id: two"), &["chain.id is \"two\"", "\"one\""]);
    site.refuses(&plan.replace("namespace: ns", "namespace: other"), &["da.namespace is \"other\""]);
    site.refuses(&plan.replace("witness", "member"), &["hosts.w", "had the role witness"]);
    site.refuses(&plan.replace("10.0.0.1", "10.0.0.8"), &["hosts.a", "certificate", "config/tls"]);
    let grown = format!("{plan}  c: 10.0.0.4\n");
    for lost in
        ["out/ca/ca.key", "out/ca", "out/chain/config/signer.json", "out/chain/passphrase", "out/chain"]
    {
        fs::rename(site.path(lost), site.path("away")).unwrap();
        site.refuses(&grown, &[lost.rsplit('/').next().unwrap()]);
        fs::rename(site.path("away"), site.path(lost)).unwrap();
    }
    fs::remove_file(site.path("out/ca/ca.key")).unwrap();
    site.plan(&plan).expect("only a new certificate needs the authority's key");
}

#[cfg(feature = "evm")]
#[test]
fn an_ethereum_plan_connects_balancer_members_and_full_nodes() {
    let fund = "fund: [0x6B175474E89094C44Da98b954EedeAC495271d0F=5]";
    let more = "  f: { address: 10.0.0.9, role: full }\nengine: evm\nbalancer: { addresses: [10.0.0.10] }\n";
    let plan =
        |chain: &str| format!("{HEAD}{HOSTS}{more}").replace("id: one", &format!("id: one\n  {chain}"));
    let site = Site::new();
    site.refuses(&plan(""), &["chain.fund", "missing"]);
    site.refuses(&plan("fund: [nobody=1]"), &["chain.fund", "nobody"]);
    fs::create_dir(site.path("mine")).unwrap();
    for out in ["mine", "mine/new/out"] {
        site.run(BATON, &["cluster", "plan", "out.yaml", "--out", out]).unwrap_err();
        assert_eq!(site.run("find", &["mine"]).unwrap(), "mine\n");
    }
    site.refuses(&plan("eth_genesis: none.json"), &["none.json"]);
    site.refuses(&plan(fund).replace("evm", "emv"), &["\"emv\"", "must be one of", "evm"]);
    site.refuses(&plan(&format!("{fund}\n  proposer_admin: nobody")), &["chain.proposer_admin"]);
    let admin = format!("0x{}", "12".repeat(20));
    site.plan(&plan(&format!("{fund}\n  eth_chain_id: 77\n  proposer_admin: {admin}"))).unwrap();
    let written = fs::read_to_string(site.path("out/hosts/b/home/config/eth-genesis.json")).unwrap();
    assert!(written.contains(&format!(r#""proposerControlAdmin": "{admin}""#)));
    site.install("w", "w", &[]).unwrap();
    site.refuses(
        &plan(&format!("{fund}\n  eth_chain_id: 77")),
        &["chain.proposer_admin", "was created with"],
    );
    site.install("f", "f", &[]).unwrap();
    assert_eq!(site.setting("f", "eth.forward"), "http://10.0.0.1:8545,http://10.0.0.2:8545");
    assert_eq!(site.setting("f", "eth.order"), "tip");
    assert_eq!(site.setting("out/hosts/a/home", "eth.proxies"), "10.0.0.10");
    assert_eq!(site.setting("out/hosts/a/home", "eth.exempt_clients"), "127.0.0.1,::1,10.0.0.9");

    let genesis = fs::read_to_string(site.path("f/config/eth-genesis.json")).unwrap();
    let mut genesis: serde_json::Value = serde_json::from_str(&genesis).unwrap();
    assert_eq!(genesis["config"]["chainId"], 77);
    genesis["config"]["chainId"] = 78.into();
    fs::write(site.path("own.json"), genesis.to_string()).unwrap();
    site.refuses(&plan("eth_genesis: own.json"), &["chain.eth_genesis", "chain id 78"]);
    site.refuses(&plan(&format!("eth_genesis: own.json\n  {fund}")), &["chain.fund", "chain.eth_genesis"]);
    fs::remove_dir_all(site.path("out")).unwrap();
    site.plan(&plan("eth_genesis: own.json")).unwrap();
    assert_eq!(
        fs::read_to_string(site.path("out/hosts/b/home/config/eth-genesis.json")).unwrap(),
        genesis.to_string()
    );
}

#[test]
fn two_members_suffice_with_a_vote_record() {
    let url = "kubernetes://baton/baton-record";
    let site =
        Site::planned(&format!("{HEAD}raft.record.url: {url}\nhosts:\n  a: 10.0.0.1\n  b: 10.0.0.2\n"));
    assert_eq!(site.setting("out/hosts/b/home", "raft.record.url"), url);
}

#[cfg(feature = "evm")]
#[test]
fn a_plan_takes_the_fees_and_admins_of_init() {
    let (site, owner) = (Site::new(), format!("0x{}", "12".repeat(20)));
    let plan = |more: &str| {
        let keys =
            format!("id: one, fund: [{owner}], fee_recipient: {owner}, parameter_admin: {owner}, {more}");
        format!("{HEAD}{HOSTS}engine: evm\n").replace("id: one", &format!("{{ {keys} }}"))
    };
    site.refuses(&plan("min_base_fee: 4.5"), &["chain.min_base_fee", "is not a fee"]);
    site.refuses(&plan("standard_contracts: none.tgz"), &["chain.standard_contracts", "none.tgz"]);
    site.refuses(&plan(&format!("base_fee_sink: {owner}")), &["contradicts chain.fee_recipient"]);
    site.plan(&plan("min_base_fee: 4500000000, gas_limit: 30000000")).unwrap();
    let written = fs::read(site.path("out/hosts/b/home/config/eth-genesis.json")).unwrap();
    let written: serde_json::Value = serde_json::from_slice(&written).unwrap();
    let rules = serde_json::json!({
        "minBaseFee": 4_500_000_000_u64, "feeRecipient": owner, "parameterAdmin": owner,
        "strictPrecompiles": true, "batchTransactions": false,
    });
    assert_eq!((&written["config"]["evolve"], written["gasLimit"].as_str()), (&rules, Some("0x1c9c380")));
    site.install("w", "w", &[]).unwrap();
    site.refuses(&plan("gas_limit: 30000000"), &["chain.min_base_fee", "was created with"]);
}

#[test]
fn a_plan_gets_the_defaults_and_records_no_recommendations() {
    let chain =
        HEAD.replace("one", &format!("one\n  eth_chain_id: 726001\n  fund: ['0x{}=1']", "11".repeat(20)));
    let plan = format!("{chain}engine: evm\n{HOSTS}");
    let site = Site::planned(&plan);
    let keys = ["node.confirm_tip", "raft.detect_silence", "eth.max_tx_tip", "rpc.reads", "eth.order"];
    assert_eq!(
        keys.map(|key| site.setting("out/hosts/a/home", key)),
        ["wait", "true", "1", "consistent", "tip"]
    );
    assert!(!site.path("out/chain/recommended.txt").exists());
    let hosts = site.files("out/hosts");
    // Earlier releases wrote this file.
    fs::write(site.path("out/chain/recommended.txt"), "rpc.reads\n").unwrap();
    site.plan(&plan).unwrap();
    assert!(site.files("out/hosts") == hosts);
}

#[test]
fn a_plan_deletes_headers_only_if_it_says_so() {
    let plan = format!("{HEAD}{HOSTS}node.keep_blocks: 5000\n");
    let site = Site::planned(&plan);
    let prunes =
        || ["a", "w"].map(|host| site.setting(&format!("out/hosts/{host}/home"), "node.prune_headers"));
    assert_eq!(prunes(), ["false"; 2]);
    site.plan(&format!("{plan}node.prune_headers: true\n")).unwrap();
    assert_eq!(prunes(), ["true"; 2]);
}

#[test]
fn a_host_states_the_guarantees_that_0_6_0_lacks_by_default() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}"));
    let text = fs::read_to_string(config_file(&site.path("out/hosts/a/home"))).unwrap();
    for line in
        ["confirm_tip: \"wait\"", "reads: \"consistent\"", "acknowledge: \"quorum\"", "detect_silence: true"]
    {
        assert!(text.contains(line), "{line}: {text}");
    }
}

#[test]
fn a_host_with_a_renewed_certificate_is_changed() {
    let plan = format!("{HEAD}{HOSTS}");
    let site = Site::planned(&plan);
    fs::remove_dir_all(site.path("out/hosts/a/home/config/tls")).unwrap();
    let summary = site.plan(&plan).unwrap();
    assert!(
        summary.contains("changed    out/hosts/a") && summary.contains("unchanged  out/hosts/b"),
        "{summary}"
    );
}

#[test]
fn a_plan_reads_quotes_and_capitals_as_meant_and_refuses_two_amounts() {
    let (site, fund) = (Site::new(), format!("'0x{}=1'", "11".repeat(20)));
    let plan = |funds: &str| {
        let chain = HEAD.replace("one", &format!("'12'\n  eth_chain_id: '726001'\n  fund: [{funds}]"));
        format!("{chain}engine: EVM\n{HOSTS}")
    };
    site.refuses(&plan(&format!("{fund}, {fund}")), &["chain.fund", "listed twice"]);
    site.plan(&plan(&fund)).unwrap();
    assert!(fs::read_to_string(site.path("out/chain/config/eth-genesis.json")).unwrap().contains("726001"));
}

#[test]
fn installing_again_completes_an_interrupted_store() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}"));
    site.install("a", "a", &[]).unwrap();
    for interruption in ["touch a/data/baton/UNFINISHED", "rm -r a/data/baton/*"] {
        site.run("sh", &["-c", interruption]).unwrap();
        site.install("a", "a", &[]).unwrap();
        assert!(site.path("a/data/baton/CURRENT").exists() && !site.path("a/data/baton/UNFINISHED").exists());
    }
}

#[test]
fn a_spare_is_named_but_does_not_found_the_cluster() {
    let plan = format!("{HEAD}{HOSTS}  s: {{ address: 10.0.0.4, spare: true, priority: 2 }}\n");
    assert!(Site::new().plan(&plan).unwrap_err().contains("repair_after"));
    let site = Site::planned(&format!("{plan}repair_after: 10m\n"));
    for host in ["a", "s"] {
        site.install(host, host, &["--new-chain"]).unwrap();
        assert!(!site.setting(host, "raft.peers").contains("s@"));
        assert!(
            site.setting(host, "raft.roster").contains("named; members a=0 b=0 w=0 s=2; repair-after 10m")
        );
    }
}

#[test]
fn only_an_existing_chain_keeps_a_misread_namespace() {
    let with = |namespace: &str| {
        format!("{HEAD}{HOSTS}").replace("namespace: ns", &format!("namespace: {namespace}"))
    };
    let site = Site::new();
    assert!(site.plan(&with("0x00000abc")).unwrap_err().contains("number 2748"));
    site.plan(&with("2748")).unwrap();
    site.plan(&with("0x00000abc")).unwrap();
    assert_eq!(site.setting("out/hosts/a/home", "da.namespace"), "2748");

    fs::create_dir_all(site.path("new/config")).unwrap();
    fs::write(config_file(&site.path("new")), "node.aggregator: true\nda:\n  namespace: 0x0abc\n").unwrap();
    assert!(site.run(BATON, &["init", "--home", "new"]).unwrap_err().contains("number 2748"));
}

#[test]
fn a_foreign_comment_in_the_access_file_is_reported() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}"));
    site.install("w", "w", &[]).unwrap();
    fs::write(site.path("w/config/control-access"), "admin alice // was bob\n").unwrap();
    let check = |flags: &str| site.run("sh", &["-c", &format!("baton config check --home w {flags}")]);
    for flags in ["2>&1", "--control.strict_access=false 2>&1"] {
        assert!(check(flags).unwrap().contains("get no role: only # starts a comment"));
    }
}

#[test]
fn a_home_refuses_a_variable_with_a_mistyped_section() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}"));
    site.install("w", "w", &[]).unwrap();
    let check = |words: &str| site.run("sh", &["-c", &format!("{words} baton config check --home w")]);
    assert!(check("BATON_RAFTT_NODE_ID=w").unwrap_err().contains("BATON_RAFTT_NODE_ID"));
    assert!(check("BATON_RAFTT_NODE_ID=w BATON_NODE_STRICT_ENV=false").unwrap_err().contains("RAFTT"));
    check("BATON_RAFT_NODE_ID=w").unwrap();
}

#[test]
fn an_empty_disk_gets_the_keys_of_the_last_start() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}"));
    let start = |home: &str| site.install("a", home, &["--if-empty"]).unwrap();
    let keys = |words: &str| site.run("sh", &["-c", &format!("baton keys {words}")]).unwrap();
    start("old");
    start("a");
    let added = keys("add --home a --generate --signer.passphrase_file out/hosts/a/passphrase");
    for home in ["a", "old", "second"] {
        start(home);
    }
    assert!(keys("list --home second").contains(added.trim()));
    keys(&format!("retire --home a {added}"));
    start("a");
    start("third");
    assert!(!keys("list --home third").contains(added.trim()));
}

#[test]
fn a_restore_looks_for_later_blocks_where_the_plan_does() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}"));
    site.install("a", "a", &[]).unwrap();
    fs::write(site.path("a/data/moved.json"), r#"[["former",1]]"#).unwrap();
    site.run(BATON, &["backup", "create", "backup", "--with-key", "--home", "a"]).unwrap();
    let head = HEAD.replace("DA_NODE'", "DA_NODE/new', auth_token: secret");
    let full = "  f: { address: 10.0.0.9, role: full }\n";
    site.plan(&format!("{head}{HOSTS}{full}archive.url: /mnt/archive\n")).unwrap();
    site.install("a", "new", &["--restore", "backup", "--others-are-gone"]).unwrap();
    for key in ["p2p.peers", "da.address", "da.auth_token", "archive.url"] {
        assert_eq!(site.setting("new", key), site.setting("out/hosts/a/home", key), "{key}");
        assert_ne!(site.setting("new", key), site.setting("a", key), "{key}");
    }
    assert_eq!(site.setting("new", "raft.enable"), "false");
    assert!(site.path("new/data/moved.json").exists());
    assert_ne!(site.setting("new", "node.catchup_timeout"), site.setting("a", "node.catchup_timeout"));

    let command = "BATON_ARCHIVE_URL=/mnt/other BATON_ARCHIVE_RESTORE_WITHOUT_PEERS=true \
                   sh out/hosts/a/install.sh --home given --restore backup --others-are-gone";
    site.run("sh", &["-c", command]).unwrap();
    assert_eq!(site.setting("given", "archive.url"), "/mnt/other");
    assert_eq!(site.setting("given", "archive.restore_without_peers"), "true");
    assert_eq!(site.setting("given", "p2p.peers"), site.setting("new", "p2p.peers"));
}

#[test]
fn a_wrong_passphrase_reaches_no_host() {
    let plan = format!("{HEAD}{HOSTS}");
    let site = Site::planned(&plan);
    fs::write(site.path("out/chain/passphrase"), "another one\n").unwrap();
    site.refuses(&plan, &["passphrase does not open", "--keep-key"]);
}

#[test]
fn an_interrupted_change_of_the_passphrase_reaches_every_key() {
    let plan = format!("{HEAD}{HOSTS}");
    let site = Site::planned(&plan);
    let sh = |script: &str| site.run("sh", &["-ec", script]);
    let add = "baton keys add --home out/chain --generate --insecure-fast-kdf";
    let added = sh(&format!("{add} --signer.passphrase_file out/chain/passphrase")).unwrap();
    site.plan(&plan).unwrap();
    site.install("a", "a", &[]).unwrap();
    // The second run finds one of the two keys encrypted anew.
    sh("cp -Rp out/chain old").unwrap();
    for _ in 0..2 {
        sh("umask 077; cd out/chain; echo new >passphrase.next; cp ../../old/passphrase .; cp ../../old/config/signer.json config").unwrap();
        site.plan(&plan).unwrap();
    }
    site.install("a", "a", &[]).unwrap();
    for path in ["config".to_owned(), format!("config/keys/{}", added.trim())] {
        let export =
            format!("baton keys export --home a --signer.signer_path {path} --signer.passphrase_file");
        sh(&format!("{export} out/hosts/a/passphrase")).unwrap();
        sh(&format!("{export} old/passphrase")).unwrap_err();
    }
}

#[test]
fn lost_batching_and_an_empty_include_are_reported() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}"));
    let plan = format!("{HEAD}{HOSTS}da.block_time: 1s\n");
    site.refuses(&plan, &["da.block_time", "batching", "da.batch_max_delay: 30s"]);
    site.plan(&format!("{plan}da.batching_strategy: immediate\n")).unwrap();

    let site = Site::new();
    site.write(&format!("{plan}include: empty.yaml\n"));
    let shown = site
        .run("sh", &["-c", ": >empty.yaml; baton cluster plan out.yaml --insecure-fast-kdf 2>&1"])
        .unwrap();
    assert!(shown.contains("empty.yaml has no settings") && shown.contains("batching off"), "{shown}");
}

#[test]
fn dry_runs_and_refused_operations_change_nothing() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}archive.url: /mnt/archive\n"));
    // No case may get as far as a host.
    site.run("sh", &["-c", "mkdir fake; echo 'touch reached; exit 1' >fake/ssh; chmod +x fake/ssh"]).unwrap();
    let before = site.files(".");
    for (script, flags, expected) in [
        ("launch", "", "[12/12] wait until w has caught up"),
        ("launch", "--skip b", "needs every voter"),
        ("restore", "--skip a", "restore the chain on b"),
        ("restore", "--node.keep_blocks many", "node.keep_blocks"),
        ("drill", "", "scratch directory on b"),
        ("drill", "--on w", "must name a member"),
        ("upgrade", "--skip x", "no host x"),
        ("replace", "b", "edit the plan first"),
        ("rotate", "", "is permanent"),
        ("rotate", "--keep-key --stolen x", "no host or operator x"),
        ("rotate", "--keep-key --stolen a,B", "every member"),
    ] {
        let line = format!("PATH=$PWD/fake:$PATH sh out/{script}.sh out.yaml --dry-run {flags} 2>&1 || true");
        let shown = site.run("sh", &["-c", &line]).unwrap();
        assert!(shown.contains(expected), "{line}: {shown}");
    }
    assert!(site.files(".") == before);
}

#[test]
fn a_resumed_restore_starts_no_second_sequencer() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}archive.url: /mnt/archive\n"));
    let restore = |flags: &str| {
        site.operate("restore", &format!("--others-are-gone --archive.restore_without_peers {flags}"))
    };
    let refuses = |flags: &str, words: &str| {
        let shown = restore(flags);
        assert!(shown.contains(words) && !site.path("fake/b.store").exists(), "{flags}: {shown}");
    };
    refuses("", "step 5 stopped");
    refuses("", "certificates in the plan (done)");
    refuses("--skip a", "would fork the chain");
    refuses("--backup out/hosts/b/home", "would fork the chain");
    fs::write(site.path("fake/w.store"), "").unwrap();
    refuses("", "w has a store");
    fs::write(site.path("fake/a.down"), "").unwrap();
    refuses("--skip a", "may still run");

    for name in ["a.down", "a.store", "w.store"] {
        fs::remove_file(site.path("fake").join(name)).unwrap();
    }
    let shown = restore("--skip a");
    assert!(site.path("fake/b.store").exists() && !shown.contains("(done)"), "{shown}");
}

#[test]
fn a_restore_without_full_nodes_asks_before_its_first_step() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}archive.url: /mnt/archive\n"));
    let before = site.files("out/ca");
    let shown = site.operate("restore", "--others-are-gone");
    assert!(shown.contains("add --archive.restore_without_peers") && !shown.contains("[1/"), "{shown}");
    assert!(site.files("out/ca") == before);
}

#[test]
fn a_full_node_that_keeps_everything_executes_the_archive() {
    let full = "  f: { address: 10.0.0.9, role: full, settings: { node.keep_blocks: 0 } }\n";
    let plan = format!("{HEAD}{HOSTS}{full}archive.url: /mnt/archive\nnode.keep_blocks: 5000\n");
    let site = Site::planned(&plan);
    let takes_snapshot =
        |host| site.setting(&format!("out/hosts/{host}/home"), "snapshot.join_blocks") != "0";
    assert!(!takes_snapshot("f") && takes_snapshot("a"));
}

#[test]
fn a_resumed_launch_founds_no_second_chain() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}"));
    for _ in 0..2 {
        let shown = site.operate("launch", "");
        assert!(shown.contains("step 10 stopped"), "{shown}");
    }
    fs::remove_file(site.path("fake/b.store")).unwrap();
    site.write(&format!("{HEAD}{HOSTS}log.level: debug\n"));
    let shown = site.operate("launch", "");
    assert!(shown.contains("b has lost its store") && !site.path("fake/b.store").exists(), "{shown}");
}

#[test]
fn a_restore_leaves_the_retention_of_the_plan() {
    let more = "  c: { address: 10.0.0.4, settings: { node.keep_blocks: 2000 } }\n  \
                d: { address: 10.0.0.5, settings: { node.keep_blocks: 9000 } }\n  \
                f: { address: 10.0.0.9, role: full }\n";
    let site = Site::planned(&format!("{HEAD}{HOSTS}{more}archive.url: /mnt/archive\n"));
    fs::create_dir_all(site.path("fake/a.home/config")).unwrap();
    fs::write(config_file(&site.path("fake/a.home")), "node:\n  keep_blocks: 2500\n").unwrap();
    let status = r#"{"node":"a","version":1,"joint":false,"command_version":1,"paused":"a test","reasons":[],"members":[]}"#;
    fs::write(site.path("fake/a.status"), status).unwrap();
    let shown = site.operate("restore", "--others-are-gone");
    assert!(shown.contains("restart a with the plan's settings"), "{shown}");
    let kept = ["a", "b", "c", "d", "f"]
        .map(|host| site.setting(&format!("out/hosts/{host}/home"), "node.keep_blocks"));
    assert_eq!(kept, ["0", "0", "2000", "9000", "0"]);

    // The journal is left over when the next total loss occurs.
    let shown = site.operate("restore", "--others-are-gone");
    assert!(shown.contains("restore the chain on a (done)"), "{shown}");
    fs::remove_file(site.path("fake/a.store")).unwrap();
    let shown = site.operate("restore", "--others-are-gone");
    assert!(site.path("fake/a.store").exists() && !shown.contains("(done)"), "{shown}");
}

#[test]
fn an_old_copy_cannot_reinstall_a_former_authority() {
    let site = Site::planned(&format!("{HEAD}{HOSTS}archive.url: /mnt/archive\n"));
    site.run("cp", &["-Rp", "out", "old"]).unwrap();
    site.install("w", "w", &[]).unwrap();
    site.operate("restore", "--others-are-gone --archive.restore_without_peers");
    site.install("a", "a", &[]).unwrap();
    site.install("w", "w", &["--certificates"]).unwrap();
    for (host, flags) in [("a", ""), ("w", ""), ("w", "--certificates")] {
        let before = site.files(host);
        let line = format!("sh old/hosts/{host}/install.sh --home {host} {flags}");
        assert!(site.run("sh", &["-c", &line]).unwrap_err().contains("former authority"), "{line}");
        assert!(site.files(host) == before, "{line}");
        site.install(host, host, &[]).unwrap();
    }
}
