//! Tests a real cluster's operator interface: events, admin commands, audit log, dashboard and alerts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use baton_actors::support::journal;
use baton_base::home::Home;
use baton_messages::command::SHARED_VERSION;
use baton_messages::types::{Hash, Height};
use baton_ports::journal::Event;
use baton_web::admin::protocol::Answer;
use reqwest::{Client, Method};
use rustix::process::{Signal, kill_process};
use serde_json::{Value, json};
use sim::process::{
    CALM, Devnet, Follower, PATIENCE, Scrape, baton, free_ports, peer_address, pid, scrape_ethereum_node,
};
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::{Instant, sleep};

/// A running devnet, usually of three nodes.
struct Site {
    directory: TempDir,
    devnet: Devnet,
    /// The JSON event in which the devnet announced each node's addresses, by node name.
    nodes: BTreeMap<String, Value>,
    client: Client,
}

impl Site {
    async fn start(more: &[&str]) -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let args = [&["--nodes", "3"], more].concat();
        let mut devnet = Devnet::start(&directory.path().join("net"), free_ports(44), &args);
        let mut nodes = BTreeMap::new();
        devnet.listening().await;
        for _ in 0..3 {
            let node = devnet.listening().await;
            nodes.insert(node["name"].as_str().expect("a name").to_owned(), node);
        }
        let client =
            baton_ports::http::bare().timeout(Duration::from_secs(5)).build().expect("an HTTP client");
        let mut site = Self { directory, devnet, nodes, client };
        site.devnet.event("producing").await;
        site
    }

    fn home(&self, name: &str) -> PathBuf {
        PathBuf::from(self.nodes[name]["home"].as_str().expect("a home"))
    }

    fn url(&self, name: &str) -> String {
        self.nodes[name]["http"].as_str().expect("a URL").to_owned()
    }

    async fn get(&self, name: &str, path: &str) -> Option<(u16, String)> {
        let url = format!("{}{path}", self.url(name));
        let answer = self.client.get(url).send().await.ok()?;
        Some((answer.status().as_u16(), answer.text().await.ok()?))
    }

    /// Waits for a node that reports itself as leader, and returns its name.
    async fn leader(&self) -> String {
        let deadline = Instant::now() + PATIENCE;
        loop {
            for name in self.nodes.keys() {
                if self.get(name, "/health/leader").await.is_some_and(|(status, _)| status == 200) {
                    return name.clone();
                }
            }
            assert!(Instant::now() < deadline, "waited {PATIENCE:?} for a leader");
            sleep(Duration::from_millis(20)).await;
        }
    }

    fn other_than(&self, name: &str) -> String {
        self.nodes.keys().find(|other| *other != name).expect("there are three").clone()
    }

    /// Runs a command on a node. Returns the exit code, and stdout followed by stderr.
    async fn command(&self, name: &str, args: &[&str]) -> (i32, String) {
        let output = Command::new(baton())
            .args(args)
            .arg("--home")
            .arg(self.home(name))
            .stdin(Stdio::null())
            .output()
            .await
            .expect("the program can be started");
        let text = [output.stdout, output.stderr].concat();
        (output.status.code().unwrap_or(-1), String::from_utf8_lossy(&text).into_owned())
    }

    /// Repeats a command on the current leader until it exits with `code`. Returns that leader's name.
    async fn order(&self, args: &[&str], code: i32) -> String {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let leader = self.leader().await;
            if self.ends_with(&leader, args, code).await {
                return leader;
            }
            assert!(Instant::now() < deadline, "{args:?} does not end with {code}");
        }
    }

    /// Runs a command on a node. Returns `true` if it exits with `code`, and `false` after a temporary
    /// failure such as an election.
    async fn ends_with(&self, name: &str, args: &[&str], code: i32) -> bool {
        let (ended, printed) = self.command(name, args).await;
        assert!(ended == code || ended == 75, "{args:?} ended with {ended}: {printed}");
        if ended != code {
            sleep(Duration::from_millis(100)).await;
        }
        ended == code
    }

    /// Hands off leadership, retrying if an election interferes. Returns the old and the new leader.
    async fn hand_over(&self) -> (String, String) {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let from = self.leader().await;
            let to = self.other_than(&from);
            let (code, printed) = self.command(&from, &["handoff", "--to", &to]).await;
            if code == 0 && self.leader().await == to {
                return (from, to);
            }
            assert!([0, 75].contains(&code) && Instant::now() < deadline, "{code}: {printed}");
        }
    }

    /// Repeats a command on a follower until the follower refuses it with an error that names the leader.
    async fn is_referred(&self, args: &[&str]) {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let leader = self.leader().await;
            let (code, printed) = self.command(&self.other_than(&leader), args).await;
            if code == 75 && printed.contains(&leader) {
                return;
            }
            assert!(Instant::now() < deadline, "{args:?} ended with {code}: {printed}");
        }
    }

    async fn cluster(&self, name: &str) -> Value {
        let (code, text) = self.command(name, &["cluster", "status", "--json"]).await;
        assert_eq!(code, 0, "{text}");
        serde_json::from_str(&text).expect("the status is JSON")
    }

    async fn until_cluster(&self, name: &str, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let status = self.cluster(name).await;
            if holds(&status) {
                return status;
            }
            assert!(Instant::now() < deadline, "waited {PATIENCE:?} for {what}: {status:#}");
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// Posts a transaction and waits until that node has executed it.
    async fn post(&self, name: &str, tx: &str) {
        let url = format!("{}/tx?wait=executed", self.nodes[name]["kv"].as_str().expect("a URL"));
        let deadline = Instant::now() + PATIENCE;
        loop {
            let answer = self.client.post(&url).body(tx.to_owned()).send().await;
            if answer.is_ok_and(|answer| answer.status().is_success()) {
                return;
            }
            assert!(Instant::now() < deadline, "{name} does not take {tx}");
            sleep(Duration::from_millis(50)).await;
        }
    }

    async fn end(self) {
        self.devnet.signal(Signal::TERM);
        let (rest, status) = self.devnet.end().await;
        assert_eq!(status.code(), Some(0), "{rest:?}");
        drop(self.directory);
    }
}

/// Returns whether a cluster status lists three eligible voters.
fn all_are_well(status: &Value) -> bool {
    let members = status["members"].as_array().map_or(&[][..], Vec::as_slice);
    members.len() == 3 && members.iter().all(|member| member["voter"] == true && member["eligible"] == true)
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_moves_on_command_and_after_a_kill_and_is_audited() {
    let mut site = Site::start(&["--", "--audit.empty_blocks_per_line=1"]).await;
    let first = site.leader().await;
    site.until_cluster(&first, "three voters that are well", all_are_well).await;
    for name in site.nodes.keys() {
        site.post(name, &format!("{name}=1")).await;
    }

    // A follower refers the operator to the leader.
    site.is_referred(&["handoff"]).await;
    site.is_referred(&["cluster", "remove", "nobody"]).await;

    // The devnet's failover event normally names the target of the hand-off. If an election follows the
    // hand-off at once, the event names that election's winner instead. In that case, hand off again.
    let deadline = Instant::now() + PATIENCE;
    let from = loop {
        let (from, to) = site.hand_over().await;
        let failover = site.devnet.failover_from(&from).await;
        assert!(failover["gap_ms"].as_u64().is_some(), "{failover}");
        if failover["name"] == *to {
            break from;
        }
        assert!(Instant::now() < deadline, "to {to}: {failover}");
    };

    let can_pause = |status: &Value| status["command_version"].as_u64() >= Some(SHARED_VERSION.into());
    site.until_cluster(&from, "entries that can say a pause", can_pause).await;
    let paused = site.order(&["pause", "--reason", "a look"], 0).await;
    site.until_cluster(&paused, "the pause", |status| status["pause"].is_string()).await;
    // `order` waits for a node that reports itself as leader, and no node does so during a pause. So send
    // `resume` directly to the node that received `pause`.
    let deadline = Instant::now() + PATIENCE;
    while !site.ends_with(&paused, &["resume"], 0).await {
        assert!(Instant::now() < deadline, "it does not resume");
    }
    site.until_cluster(&paused, "its end", |status| status["pause"].is_null()).await;

    // The leader must refuse two changes: one that names the wrong config version, and one that promotes an
    // unknown member.
    let version = site.cluster(&paused).await["version"].as_u64().expect("a version");
    let old = (version + 1).to_string();
    site.order(&["cluster", "demote", &from, "--version", &old], 75).await;
    site.order(&["cluster", "promote", "nobody"], 64).await;

    let killed = site.leader().await;
    kill_process(pid(&site.nodes[&killed]), Signal::KILL).expect("it runs");
    let exited = site.devnet.event("exited").await;
    assert_eq!(exited["name"].as_str(), Some(&*killed));
    site.devnet.failover_from(&killed).await;
    let second = site.leader().await;
    assert_ne!(second, killed);
    site.post(&second, "after=the kill").await;

    let restart = exited["restart"].as_str().expect("the event says how").to_owned();
    let mut again = Command::new("sh");
    let again = again.arg("-c").arg(format!("exec {restart}")).envs(CALM).stdin(Stdio::null());
    let _again =
        again.stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).spawn().expect("a shell");
    site.devnet.event("restarted").await;
    site.until_cluster(&second, "the killed one to be well again", all_are_well).await;

    check_records(&site, &paused).await;
    site.end().await;
}

/// Asserts that the members' audit logs record the same hash at each height. Also asserts that the pause
/// command is in the audit log of the node named `paused`.
async fn check_records(site: &Site, paused: &str) {
    let mut hashes: BTreeMap<Height, BTreeSet<Hash>> = BTreeMap::new();
    for name in site.nodes.keys() {
        let lines = journal::read(&Home::new(site.home(name)).events()).expect("a record");
        let mut last = Height(0);
        let (mut led, mut members) = (false, false);
        for line in &lines {
            match &line.event {
                Event::Block { height, hash, .. } => {
                    assert!(*height > last, "{name} has {height} after {last}");
                    last = *height;
                    hashes.entry(*height).or_default().insert(*hash);
                }
                Event::Leadership { .. } => led = true,
                Event::Members { voters, .. } => members |= voters.len() == 3,
                Event::Unrecorded { .. } | Event::Command { .. } => {}
                Event::HandshakeRefused { .. } | Event::Fork { .. } | Event::RootDispute { .. } => {}
            }
        }
        assert!(led && members && last > Height(10), "{name}: {lines:?}");
        if name == paused {
            let is_paused = |event: &Event| {
                matches!(event, Event::Command { command, outcome, .. }
                    if command == "pause: a look" && *outcome == Answer::Paused.words())
            };
            assert!(lines.iter().any(|line| is_paused(&line.event)), "{lines:?}");
        }
    }
    let forked: Vec<_> = hashes.iter().filter(|(_, hashes)| hashes.len() > 1).collect();
    assert!(forked.is_empty(), "{forked:?}");
}

/// Sends requests that resemble admin commands to every port of every node.
async fn send_commands_to_every_port(site: &Site) {
    let words = [
        "handoff",
        "pause",
        "resume",
        "shutdown",
        "cluster",
        "cluster/add",
        "cluster/promote",
        "cluster/remove",
    ];
    let roots = [
        "",
        "admin/",
        "raft/",
        "v1/",
        "api/",
        "health/",
        "evnode.v1.AdminService/",
        "evnode.v1.ConfigService/",
    ];
    let methods = [Method::POST, Method::PUT, Method::PATCH, Method::DELETE, Method::GET];
    let body = json!({ "v": 1, "command": { "pause": { "reason": "over TCP" } } }).to_string();
    for node in site.nodes.values() {
        let http = node["http"].as_str().expect("a URL");
        let kv = node["kv"].as_str().expect("a URL");
        for base in [http, kv] {
            for path in roots.iter().flat_map(|root| words.iter().map(move |word| format!("{root}{word}"))) {
                for method in &methods {
                    let request =
                        site.client.request(method.clone(), format!("{base}/{path}")).body(body.clone());
                    let answer = request.header("content-type", "application/json").send().await;
                    let status = answer.expect("an answer").status().as_u16();
                    assert!((400..=599).contains(&status), "{method} {base}/{path}: {status}");
                }
            }
            for path in ["/raft/node", "/status", "/health/leader", "/health/ready"] {
                let answer = site.client.post(format!("{base}{path}")).body(body.clone()).send().await;
                assert!(answer.expect("an answer").status().is_client_error(), "{base}{path}");
            }
        }
        // The cluster port serves only members, and an admin command is not a valid handshake.
        let raft = node["raft"].as_str().expect("a URL").trim_start_matches("tcp://");
        let mut stream = tokio::net::TcpStream::connect(raft).await.expect("the port is open");
        let _refused = tokio::io::AsyncWriteExt::write_all(&mut stream, format!("{body}\n").as_bytes()).await;
        let mut answer = vec![];
        let _closed = tokio::io::AsyncReadExt::read_to_end(&mut stream, &mut answer).await;
        let answer = String::from_utf8_lossy(&answer);
        assert!(!answer.contains("paused"), "{answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_network_port_accepts_commands_or_changes_the_cluster() {
    let site = Site::start(&[]).await;
    let leader = site.leader().await;
    site.until_cluster(&leader, "three voters that are well", all_are_well).await;
    let deadline = Instant::now() + PATIENCE;
    loop {
        let before = site.cluster(&leader).await;
        send_commands_to_every_port(&site).await;
        let after = site.cluster(&leader).await;
        assert_eq!((&after["version"], &after["paused"]), (&before["version"], &before["paused"]));
        // The requests must not change the leader. But a busy machine can cause an unrelated election, so
        // retry after a change of leader. One attempt without such a change is enough.
        if (&after["term"], &after["leader"]) == (&before["term"], &before["leader"]) {
            break;
        }
        assert!(Instant::now() < deadline, "it changes who leads: {before} {after}");
    }
    for name in site.nodes.keys() {
        let lines = journal::read(&Home::new(site.home(name)).events()).expect("a record");
        assert!(!lines.iter().any(|line| matches!(line.event, Event::Command { .. })), "{name}");
    }
    site.end().await;
}

/// Returns all metric names in a text.
fn named(text: &str) -> BTreeSet<String> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    let metric = |word: &&str| {
        word.starts_with("evnode_") || word.starts_with("process_") || word.starts_with("baton_")
    };
    words.filter(metric).map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn dashboard_and_alerts_use_only_metrics_that_a_cluster_exports() {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
    let read = |name: &str| std::fs::read_to_string(docs.join(name)).expect("the documentation is here");
    let (dashboard, alerts) = (read("grafana/baton.json"), read("alerts.yml"));
    serde_json::from_str::<Value>(&dashboard).expect("the dashboard is JSON");
    let mut names = named(&dashboard);
    names.extend(named(&alerts));
    assert!(names.len() > 30, "{names:?}");

    let site = Site::start(&["--tls"]).await;
    let leader = site.leader().await;
    site.until_cluster(&leader, "three voters that are well", all_are_well).await;
    for name in site.nodes.keys() {
        site.post(name, &format!("{name}=1")).await;
    }
    // Some metrics appear only after a node has held a certain role: candidate, leader or follower. A
    // hand-off makes nodes change roles.
    site.hand_over().await;
    let place = [("--p2p.peers", &*peer_address(&site.client, &site.url(&leader)).await)];
    let mut follower = Follower::of(&Home::new(site.home(&leader)).genesis(), &place, &[]).await;
    follower.start();
    follower.execute(1).await;
    let following = follower.metrics().await;
    let following = Scrape::parse(&following).unwrap_or_else(|wrong| panic!("not valid: {wrong}"));
    let mut families: BTreeSet<String> = following.families().into_iter().map(str::to_owned).collect();
    follower.terminate().await;
    families.extend(scrape_ethereum_node().await.families().into_iter().map(str::to_owned));
    let is_exported = |families: &BTreeSet<String>, name: &str| {
        let suffixes = ["", "_total", "_bucket", "_sum", "_count", "_info"];
        suffixes.iter().filter_map(|suffix| name.strip_suffix(suffix)).any(|family| families.contains(family))
    };
    // A metric with labels appears only after its first sample, such as a member's first reply to the leader.
    // So poll until all metrics have appeared.
    let until = Instant::now() + PATIENCE;
    let missing = loop {
        for name in site.nodes.keys() {
            let (status, text) = site.get(name, "/metrics").await.expect("an answer");
            assert_eq!(status, 200);
            let scrape =
                Scrape::parse(&text).unwrap_or_else(|wrong| panic!("/metrics is not valid: {wrong}"));
            families.extend(scrape.families().into_iter().map(str::to_owned));
        }
        let missing: Vec<_> = names.iter().filter(|name| !is_exported(&families, name)).collect();
        if missing.is_empty() || Instant::now() >= until {
            break missing;
        }
        sleep(Duration::from_millis(100)).await;
    };
    assert!(missing.is_empty(), "nobody exports {missing:?}; there are {families:#?}");
    site.end().await;
}

/// Creates a node outside the devnet with `baton init --member --join`, and starts it.
async fn joiner(site: &Path, first: &Value, da: &str, name: &str, port: u16) -> tokio::process::Child {
    let home = site.join(name).display().to_string();
    let first_home = first["home"].as_str().expect("a home");
    let (genesis, keys) = (format!("{first_home}/config/genesis.json"), format!("{first_home}/config"));
    let passphrase = format!("{first_home}/passphrase");
    let raft = format!("127.0.0.1:{port}");
    let join = first["raft"].as_str().expect("a URL").trim_start_matches("tcp://");
    let init = ["init", "--member", "--home", &home, "--genesis", &genesis, "--signer-from", &keys];
    let own =
        ["--insecure-fast-kdf", "--signer.passphrase_file", &passphrase, "--da.namespace", "baton-devnet"];
    let cluster =
        ["--raft.node_id", name, "--raft.raft_addr", &raft, "--join", join, "--raft.tls.insecure_loopback"];
    let made = Command::new(baton()).args(init).args(own).args(cluster).output().await.expect("it runs");
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    let (rpc, kv) = (format!("127.0.0.1:{}", port + 1), format!("127.0.0.1:{}", port + 2));
    let start = [
        "start",
        "--home",
        &home,
        "--rpc.address",
        &rpc,
        "--kv.listen",
        &kv,
        "--node.block_time",
        "50ms",
        "--p2p.listen_address",
        "",
    ];
    let log = std::fs::File::create(site.join(format!("{name}.log"))).expect("a log");
    let mut command = Command::new(baton());
    let command = command.args(start).args(["--da.address", da]).stdin(Stdio::null());
    command.stdout(Stdio::null()).stderr(log).kill_on_drop(true).spawn().expect("the program can be started")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_node_grows_to_three_voters_and_shrinks_by_command() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let mut devnet = Devnet::start(&directory.path().join("net"), free_ports(14), &[]);
    let da = devnet.listening().await;
    let da = da["rpc"].as_str().expect("a URL");
    let node = devnet.listening().await;
    devnet.event("producing").await;
    let nodes = BTreeMap::from([("node1".to_owned(), node.clone())]);
    let client = baton_ports::http::bare().timeout(Duration::from_secs(5)).build().expect("an HTTP client");
    let port = free_ports(6);
    let _second = joiner(directory.path(), &node, da, "node2", port).await;
    let _third = joiner(directory.path(), &node, da, "node3", port + 3).await;
    let site = Site { directory, devnet, nodes, client };

    let learners = |status: &Value| {
        let members = status["members"].as_array().map_or(&[][..], Vec::as_slice);
        members.iter().filter(|member| member["role"] == "learner" && member["eligible"] == true).count() == 2
    };
    let status = site.until_cluster("node1", "two learners that are level", learners).await;
    let version = status["version"].as_u64().expect("a version").to_string();

    let (code, printed) = site.command("node1", &["cluster", "promote", "node2"]).await;
    assert_eq!(code, 64, "two voters are worse than one: {printed}");
    let promote = ["cluster", "promote", "node2", "node3", "--version", &version];
    let (code, printed) = site.command("node1", &promote).await;
    assert_eq!(code, 0, "{printed}");
    site.until_cluster("node1", "three voters that are well", all_are_well).await;
    site.post("node1", "grown=yes").await;
    let (code, printed) = site.command("node1", &promote).await;
    assert_eq!(code, 75, "the version is over: {printed}");

    let (code, printed) = site.command("node1", &["cluster", "remove", "node3"]).await;
    assert_eq!(code, 64, "two voters would be left: {printed}");
    assert_eq!(site.command("node1", &["cluster", "demote", "node3", "--force"]).await.0, 0);
    assert_eq!(site.command("node1", &["cluster", "remove", "node3"]).await.0, 0);
    assert_eq!(site.command("node1", &["cluster", "demote", "node2"]).await.0, 0);
    let status = site.until_cluster("node1", "one voter", |status| {
        let members = status["members"].as_array().map_or(&[][..], Vec::as_slice);
        members.iter().filter(|member| member["voter"] == true).count() == 1
    });
    assert_eq!(status.await["members"].as_array().map(Vec::len), Some(2));
    site.post("node1", "shrunk=yes").await;
    site.end().await;
}
