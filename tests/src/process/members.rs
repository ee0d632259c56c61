//! Runs a cluster as real processes, with a DA server and optional fault-injecting proxies between the
//! members.

mod replace;

use std::fs;
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use baton_base::home::Home;
use baton_messages::genesis::Genesis;
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::{Instant, timeout};

use super::child::{Child, baton, free_ports, init_env};
use super::da_network::DaNetwork;
use super::da_scan::{self, NAMESPACES};
use super::link::{Link, Weather};
use super::namespaces::Namespaces;
use super::verify::{Found, check_guard, verify_all};
use super::{PATIENCE, poll_pause};
use crate::client::Oracle;

/// Number of ports per member: RPC, key-value app and cluster transport.
const PORTS: u16 = 3;

/// Options for creating a cluster.
#[derive(Clone, Debug)]
pub struct Wish {
    /// Number of initial members.
    pub first: usize,
    /// Number of additional home directories, for members that join later.
    pub later: usize,
    /// Indices of the members that are witnesses.
    pub witnesses: Vec<usize>,
    /// Whether each pair of members communicates through proxies that can inject faults.
    pub links: bool,
    /// Whether members authenticate each other with certificates from a common CA.
    pub tls: bool,
    /// Network namespaces for the members. With `None`, all members use the loopback address.
    pub apart: Option<Arc<Namespaces>>,
    /// A binary to use instead of the binary under test. It initialises all members, and runs each member
    /// until `set_program` selects another binary.
    pub program: Option<PathBuf>,
    /// Flags for every member, appended to the generated flags.
    pub flags: Vec<String>,
    /// Flags for the `baton init` that creates the genesis.
    pub genesis_flags: Vec<String>,
    /// Environment variables for every member and its commands.
    pub env: Vec<(String, String)>,
}

impl Wish {
    /// Returns the options for `first` initial members with these flags.
    #[must_use]
    pub fn of(first: usize, flags: &[&str]) -> Self {
        let flags = flags.iter().map(|flag| (*flag).to_owned()).collect();
        Self {
            first,
            later: 0,
            witnesses: vec![],
            links: false,
            tls: false,
            apart: None,
            program: None,
            flags,
            genesis_flags: vec![],
            env: vec![],
        }
    }

    /// Returns the common environment variables, followed by `own`.
    fn env_with<'a>(&'a self, own: &[(&'a str, String)]) -> Vec<(&'a str, String)> {
        self.env.iter().map(|(name, value)| (name.as_str(), value.clone())).chain(own.to_vec()).collect()
    }
}

/// A member's home directory and, while it runs, its process.
#[derive(Debug)]
struct MemberProcess {
    name: String,
    home: Home,
    child: Option<Child>,
    /// Proxies to the other members, by member index.
    links: Vec<Option<Link>>,
    /// Flags for this member only.
    flags: Vec<String>,
    /// A binary to run instead of the binary under test.
    program: Option<PathBuf>,
    /// A cluster port that overrides the member's default port.
    moved_to: Option<u16>,
    /// The index and cluster address of the member through which a replacement joins.
    joins: Option<(usize, String)>,
}

/// A cluster of processes.
#[derive(Debug)]
pub struct Members {
    directory: Option<TempDir>,
    wish: Wish,
    members: Vec<MemberProcess>,
    /// The replies that clients have received.
    pub oracle: Oracle,
    da: Option<Child>,
    is_da_strict: bool,
    /// The URL of a DA node that the test runs instead.
    external_da: Option<String>,
    port: u16,
    http: reqwest::Client,
}

impl Members {
    /// Initialises the home directories and starts the DA server. Does not start the members.
    ///
    /// # Panics
    ///
    /// Panics on any failure, as do the other methods of this type.
    pub async fn new(wish: Wish) -> Self {
        let mut members = Self::homes(wish, None).await;
        members.start_da().await;
        members
    }

    /// Like [`Members::new`], with a DA server that makes a block for each submission.
    pub async fn with_lenient_da(wish: Wish) -> Self {
        let mut members = Self::homes(wish, None).await;
        members.is_da_strict = false;
        members.start_da().await;
        members
    }

    /// Like [`Members::new`], for a cluster that posts to `network`.
    pub async fn on(network: &DaNetwork, mut wish: Wish) -> Self {
        wish.flags.push(format!("--da.block_time={:?}", network.block_time));
        // A token in the wish comes later, and so takes precedence.
        wish.env.insert(0, ("BATON_DA_AUTH_TOKEN".to_owned(), network.write_token.clone()));
        Self::homes(wish, Some(network.url.clone())).await
    }

    async fn homes(wish: Wish, external_da: Option<String>) -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let mut file = fs::OpenOptions::new();
        let file = file.write(true).create_new(true).mode(0o600).open(directory.path().join("passphrase"));
        writeln!(file.expect("a new file"), "a passphrase for tests").expect("a line is written");
        let count = wish.first + wish.later;
        let members = (0..count).map(|number| MemberProcess {
            name: format!("n{number}"),
            home: Home::new(directory.path().join(format!("n{number}"))),
            child: None,
            links: vec![],
            flags: vec![],
            program: wish.program.clone(),
            moved_to: None,
            joins: None,
        });
        let http = baton_ports::http::bare().timeout(Duration::from_secs(5)).build();
        let mut site = Self {
            members: members.collect(),
            oracle: Oracle::default(),
            da: None,
            // With forced inclusion, epochs depend on the DA block time. `Members::on` has a strict DA layer for that.
            is_da_strict: !wish.flags.iter().any(|flag| flag.contains("forced_inclusion")),
            external_da,
            port: free_ports(1 + u16::try_from(count).expect("few") * PORTS),
            http: http.expect("an HTTP client"),
            directory: Some(directory),
            wish,
        };
        if site.wish.links {
            site.make_links().await;
        }
        if site.wish.tls {
            site.certify("ca").await;
        }
        for number in 0..count {
            site.init(number).await;
        }
        site
    }

    async fn make_links(&mut self) {
        for from in 0..self.members.len() {
            let mut links = vec![];
            for to in 0..self.members.len() {
                let target = self.cluster_socket(to);
                links.push(if from == to { None } else { Some(Link::to(target).await) });
            }
            self.members[from].links = links;
        }
    }

    /// Creates a CA and issues a certificate to every member.
    pub async fn certify(&self, authority: &str) {
        let authority = show(&self.root().join(authority));
        self.run(&["tls", "ca", "--out", &authority]).await;
        for member in &self.members {
            let directory = show(&self.tls_directory(&member.name));
            let _none = fs::remove_dir_all(&directory);
            self.run(&["tls", "node", &member.name, "--ca", &authority, "--out", &directory]).await;
        }
    }

    /// Gives a member a certificate from a different CA. Takes effect at the member's next start.
    pub async fn certify_elsewhere(&self, number: usize) {
        let authority = show(&self.root().join("another-ca"));
        self.run(&["tls", "ca", "--out", &authority]).await;
        let name = &self.members[number].name;
        let directory = self.tls_directory(name);
        fs::remove_dir_all(&directory).expect("it had one");
        self.run(&["tls", "node", name, "--ca", &authority, "--out", &show(&directory)]).await;
    }

    /// Gives a member a new certificate from the cluster's CA.
    pub async fn recertify(&self, number: usize) {
        let (authority, name) = (show(&self.root().join("ca")), &self.members[number].name);
        let directory = self.tls_directory(name);
        fs::remove_dir_all(&directory).expect("it had one");
        self.run(&["tls", "node", name, "--ca", &authority, "--out", &show(&directory)]).await;
    }

    /// Gives all members one certificate with all their names, as the Helm chart does.
    pub async fn share_certificate(&self) {
        let (authority, shared) = (show(&self.root().join("ca")), self.root().join("shared-tls"));
        let out = show(&shared);
        let mut command = vec!["tls", "node", "shared", "--ca", &authority, "--out", &out];
        command.extend(self.members.iter().flat_map(|member| ["--address", &member.name]));
        self.run(&command).await;
        for member in &self.members {
            for file in ["node.pem", "node.key"] {
                fs::copy(shared.join(file), self.tls_directory(&member.name).join(file)).expect("it exists");
            }
        }
    }

    fn tls_directory(&self, name: &str) -> PathBuf {
        self.root().join(format!("{name}-tls"))
    }

    async fn run(&self, words: &[&str]) {
        let args: Vec<String> = words.iter().map(|&word| word.to_owned()).collect();
        let mut ran = Child::start(words[0], &args, &[], &self.root().join("commands-log"));
        let ended = ran.ended(PATIENCE).await;
        assert!(ended.is_some_and(|status| status.success()), "{words:?}");
    }

    async fn init(&self, number: usize) {
        let source = self.members[number].joins.as_ref().map_or(0, |(via, _)| *via);
        let first = &self.members[source].home;
        let mut args = self.args("init", number);
        args.push("--insecure-fast-kdf".to_owned());
        if number == source {
            args.extend(["--chain_id", "chaos"].map(str::to_owned));
            args.extend(self.wish.genesis_flags.iter().cloned());
        } else {
            args.extend(["--member".to_owned(), "--genesis".to_owned(), show(&first.genesis())]);
            if !self.is_witness(number) {
                args.extend(["--signer-from".to_owned(), show(&first.root().join("config"))]);
            }
        }
        let program = self.members[number].program.clone().unwrap_or_else(baton);
        // An earlier release needs none of these settings, and does not know all of them.
        let env = if program == baton() { init_env() } else { vec![] };
        let mut init = Child::of(&program, "init", &args, &self.wish.env_with(&env), &self.log(number));
        let init = init.ended(PATIENCE).await;
        assert!(init.is_some_and(|status| status.success()), "{}", self.tail(number));
    }

    /// Recreates a member's home directory as after a disk replacement, with a new storage UUID and a new
    /// guard.
    pub async fn replace_disk(&mut self, number: usize) {
        assert!(self.members[number].child.is_none(), "it runs");
        fs::remove_dir_all(self.members[number].home.root()).expect("the old home is there");
        self.init(number).await;
    }

    /// Simulates an operator mistake: reinitialises a member as a single node, with the cluster's genesis and
    /// key.
    pub async fn found_alone(&mut self, number: usize) {
        let (first, home) = (self.members[0].home.clone(), self.members[number].home.clone());
        fs::remove_dir_all(home.root()).expect("the old home is there");
        fs::create_dir_all(home.genesis().parent().expect("it is in a directory")).expect("a directory");
        fs::copy(first.genesis(), home.genesis()).expect("the genesis is there");
        fs::copy(first.signer(), home.signer()).expect("the key is there");
        let mut args = self.args("init", number);
        args.extend(["--insecure-fast-kdf", "--new-chain"].map(str::to_owned));
        let init = Child::start("init", &args, &init_env(), &self.log(number)).ended(PATIENCE).await;
        assert!(init.is_some_and(|status| status.success()), "{}", self.tail(number));
    }

    /// Moves the home directory of a stopped member.
    pub fn move_home(&mut self, number: usize, to: &Path) {
        assert!(self.members[number].child.is_none(), "it runs");
        let from = self.members[number].home.root().to_owned();
        let copied = std::process::Command::new("cp").arg("-a").arg(&from).arg(to).status();
        assert!(copied.is_ok_and(|status| status.success()), "{} to {}", from.display(), to.display());
        fs::remove_dir_all(from).expect("it was copied");
        self.members[number].home = Home::new(to);
    }

    /// Kills the DA server. Its blocks remain on disk.
    pub async fn end_da(&mut self) {
        self.da.take().expect("it runs").kill().await;
    }

    /// Starts the DA server.
    pub async fn start_da(&mut self) {
        let listen = self.address_of_da().to_string();
        let home = show(&self.root().join("da"));
        let args = [&["da", "--listen", &listen, "--home", &home], da_scan::mode(self.is_da_strict)].concat();
        let args: Vec<String> = args.iter().map(|&arg| arg.to_owned()).collect();
        self.da = Some(Child::start("da", &args, &[], &self.root().join("da-log")));
        let url = self.da_url();
        self.until("the DA server", || async { self.http.get(&url).send().await.is_ok() }).await;
    }

    fn root(&self) -> &Path {
        self.directory.as_ref().expect("there is one until the end").path()
    }

    fn address_of_da(&self) -> SocketAddr {
        SocketAddr::from((self.host(None), self.port))
    }

    /// Returns a member's IP address. For `None`, returns the address of the clients and the DA server.
    fn host(&self, number: Option<usize>) -> Ipv4Addr {
        let apart = self.wish.apart.as_ref();
        apart.map_or(Ipv4Addr::LOCALHOST, |_| number.map_or_else(Namespaces::hub, Namespaces::address))
    }

    /// Returns the URL of the DA server.
    #[must_use]
    pub fn da_url(&self) -> String {
        self.external_da.clone().unwrap_or_else(|| format!("http://{}", self.address_of_da()))
    }

    fn address(&self, number: usize, offset: u16) -> SocketAddr {
        let host = self.host(Some(number));
        let number = u16::try_from(number).expect("few");
        SocketAddr::from((host, self.port + 1 + number * PORTS + offset))
    }

    fn is_witness(&self, number: usize) -> bool {
        self.wish.witnesses.contains(&number)
    }

    /// Returns the number of members, including those that join later.
    #[must_use]
    pub const fn count(&self) -> usize {
        self.members.len()
    }

    /// Returns a member's name.
    #[must_use]
    pub fn name(&self, number: usize) -> &str {
        &self.members[number].name
    }

    /// Returns the address of a member's cluster transport.
    #[must_use]
    pub fn cluster_address(&self, number: usize) -> String {
        self.cluster_socket(number).to_string()
    }

    fn cluster_socket(&self, number: usize) -> SocketAddr {
        let mut address = self.address(number, 2);
        if let Some(port) = self.members[number].moved_to {
            address.set_port(port);
        }
        address
    }

    /// Assigns a new cluster port to a member. Takes effect at the member's next start.
    pub fn move_to_another_port(&mut self, number: usize) {
        self.members[number].moved_to = Some(free_ports(1));
    }

    /// Returns a member's home directory.
    #[must_use]
    pub fn home(&self, number: usize) -> &Home {
        &self.members[number].home
    }

    /// Returns the URL of a member's key-value app.
    #[must_use]
    pub fn kv_url(&self, number: usize) -> String {
        format!("http://{}", self.address(number, 1))
    }

    /// Returns the key-value app URLs of all members except witnesses.
    #[must_use]
    pub fn kv_urls(&self) -> Vec<String> {
        (0..self.count())
            .filter(|number| !self.is_witness(*number))
            .map(|number| self.kv_url(number))
            .collect()
    }

    /// Returns the base URL of a member's RPC, health and status endpoints.
    #[must_use]
    pub fn rpc_url(&self, number: usize) -> String {
        format!("http://{}", self.address(number, 0))
    }

    /// Returns the path of a member's log file. Every run appends to it.
    #[must_use]
    pub fn log(&self, number: usize) -> PathBuf {
        self.root().join(format!("n{number}-log"))
    }

    /// Returns the last lines of a member's log.
    #[must_use]
    pub fn tail(&self, number: usize) -> String {
        let log = fs::read(self.log(number)).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(30)..].join("\n")
    }

    fn tails(&self) -> String {
        (0..self.count()).map(|number| format!("--- n{number}\n{}\n", self.tail(number))).collect()
    }

    fn args(&self, command: &str, number: usize) -> Vec<String> {
        let member = &self.members[number];
        let peers = (0..self.wish.first).map(|peer| format!("n{peer}@{}", self.cluster_address(peer)));
        let peers: Vec<String> = peers.collect();
        let mut flags = vec![
            ("--home", show(member.home.root())),
            ("--evnode.p2p.listen_address", "/ip4/127.0.0.1/tcp/0".to_owned()),
            ("--evnode.rpc.address", self.address(number, 0).to_string()),
            ("--evnode.raft.node_id", member.name.clone()),
            ("--evnode.raft.raft_addr", self.cluster_address(number)),
        ];
        // A witness runs without DA, app and signer settings, as documented in `docs/reference/config.md`.
        if !self.is_witness(number) {
            flags.push(("--evnode.da.address", self.da_url()));
            flags.push(("--evnode.da.namespace", NAMESPACES[0].to_owned()));
            flags.push(("--evnode.da.data_namespace", NAMESPACES[1].to_owned()));
            if self.external_da.is_none() {
                flags.push(("--evnode.da.mempool_ttl", "1".to_owned()));
            }
            flags.push(("--kv-endpoint", self.address(number, 1).to_string()));
            flags.push(("--evnode.signer.passphrase_file", show(&self.root().join("passphrase"))));
        }
        if let Some((_, address)) = &member.joins {
            flags.push(("--raft.join", address.clone()));
        } else if number >= self.wish.first {
            flags.push(("--raft.join", self.address(0, 2).to_string()));
        } else if self.wish.first > 1 {
            flags.push(("--evnode.raft.peers", peers.join(",")));
        }
        let links = member.links.iter().enumerate().filter_map(|(to, link)| Some((to, link.as_ref()?)));
        let dial: Vec<String> = links.map(|(to, link)| format!("n{to}@{}", link.address())).collect();
        if !dial.is_empty() {
            flags.push(("--raft.dial", dial.join(",")));
        }
        let mut args = vec![command.to_owned()];
        args.extend(flags.into_iter().flat_map(|(name, value)| [name.to_owned(), value]));
        args.push("--evnode.raft.enable".to_owned());
        if self.wish.tls {
            let directory = self.tls_directory(&member.name);
            let files = [("ca", "ca.pem"), ("cert", "node.pem"), ("key", "node.key")];
            let flags = files.map(|(flag, file)| [format!("--raft.tls.{flag}"), show(&directory.join(file))]);
            args.extend(flags.into_iter().flatten());
        } else {
            args.push("--raft.tls.insecure_loopback".to_owned());
        }
        if self.is_witness(number) {
            args.push("--witness".to_owned());
        }
        args.extend(self.wish.flags.iter().cloned());
        args.extend(member.flags.iter().cloned());
        args
    }

    /// Sets additional flags for one member. Takes effect at the member's next start.
    pub fn set_flags(&mut self, number: usize, flags: &[&str]) {
        self.members[number].flags = flags.iter().map(|flag| (*flag).to_owned()).collect();
    }

    /// Sets the binary for a member's next start. `None` selects the binary under test.
    pub fn set_program(&mut self, number: usize, program: Option<&Path>) {
        self.members[number].program = program.map(Path::to_owned);
    }

    /// Starts a member with additional environment variables, without waiting for it to become ready.
    pub fn start(&mut self, number: usize, env: &[(&str, String)]) {
        assert!(self.members[number].child.is_none(), "{} runs", self.members[number].name);
        let args = self.args("start", number);
        let program = self.members[number].program.clone().unwrap_or_else(baton);
        let (program, args) = match &self.wish.apart {
            Some(apart) => apart.inside(number, &program, args),
            None => (program, args),
        };
        let child = Child::of(
            &program,
            &self.members[number].name,
            &args,
            &self.wish.env_with(env),
            &self.log(number),
        );
        self.members[number].child = Some(child);
    }

    /// Starts all initial members and waits until a leader produces blocks.
    pub async fn start_all(&mut self) {
        for number in 0..self.wish.first {
            self.start(number, &[]);
        }
        self.leader().await;
        let height = self.height().await;
        self.reach(height + 2).await;
    }

    /// Returns whether the test has started a member and still holds its process. The test gives up the
    /// process when it stops the member or waits for its exit. A member that has crashed by itself therefore
    /// still counts as running.
    #[must_use]
    pub fn is_up(&self, number: usize) -> bool {
        self.members[number].child.is_some()
    }

    /// Returns the process ID of a running member.
    #[must_use]
    pub fn pid(&self, number: usize) -> u32 {
        self.members[number].child.as_ref().expect("it runs").pid()
    }

    /// Sends a signal to a member.
    pub fn signal(&self, number: usize, signal: Signal) {
        self.members[number].child.as_ref().expect("it runs").signal(signal);
    }

    /// Kills a member with SIGKILL, then checks its guard.
    pub async fn kill(&mut self, number: usize) {
        self.members[number].child.take().expect("it runs").kill().await;
        if !self.is_witness(number) {
            check_guard(&self.members[number].home);
        }
    }

    /// Sends SIGTERM to a member and expects exit code 0.
    pub async fn terminate(&mut self, number: usize) {
        let code = self.members[number].child.take().expect("it runs").terminate().await;
        assert_eq!(code, Some(0), "{}", self.tail(number));
    }

    /// Waits for a member to exit and returns its exit code.
    pub async fn ended(&mut self, number: usize, within: Duration) -> Option<i32> {
        let mut child = self.members[number].child.take().expect("it runs");
        let ended = child.ended(within).await;
        ended.unwrap_or_else(|| panic!("n{number} does not end:\n{}", self.tail(number))).code()
    }

    /// Sets the network conditions of the link from one member to another.
    pub fn weather(&self, from: usize, to: usize, weather: Weather) {
        self.members[from].links[to].as_ref().expect("there is a link").set(weather);
    }

    /// Sets the network conditions of all links to and from a member.
    pub fn isolate(&self, number: usize, weather: Weather) {
        for other in (0..self.count()).filter(|other| *other != number) {
            self.weather(number, other, weather);
            self.weather(other, number, weather);
        }
    }

    /// Runs a `baton` command on a member's home directory. Returns the exit code and the output.
    pub async fn command(&self, number: usize, words: &[&str]) -> (Option<i32>, String) {
        let home = show(self.members[number].home.root());
        let mut command = tokio::process::Command::new(baton());
        command.args(words).args(["--home", &home]).envs(self.wish.env.clone()).kill_on_drop(true);
        let output = timeout(PATIENCE, command.output()).await;
        let output = output.expect("commands end").expect("the program runs");
        let text =
            format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        (output.status.code(), text)
    }

    /// Fetches `path` from a member's RPC port as JSON.
    pub async fn get(&self, number: usize, path: &str) -> Option<Value> {
        let url = format!("{}{path}", self.rpc_url(number));
        self.http.get(url).send().await.ok()?.json().await.ok()
    }

    /// Fetches `path` from a member's RPC port. Returns the status code and body.
    pub async fn answer(&self, number: usize, path: &str) -> Option<(u16, String)> {
        let answer = self.http.get(format!("{}{path}", self.rpc_url(number))).send().await.ok()?;
        let code = answer.status().as_u16();
        Some((code, answer.text().await.unwrap_or_default()))
    }

    /// Returns a member's `/status`, or `None` if the member does not respond.
    pub async fn status(&self, number: usize) -> Option<Value> {
        self.get(number, "/status").await
    }

    /// Waits for a member's `/status` with all its sections. On a busy machine, the node omits the section of an
    /// actor that replies late.
    pub async fn complete_status(&self, number: usize) -> Value {
        let last = std::cell::RefCell::new(Value::Null);
        let is_complete = || async {
            last.replace(self.status(number).await.unwrap_or_default());
            ["raft", "cluster", "supervisor", "queue"].iter().all(|part| last.borrow()[part].is_object())
        };
        self.until("a complete status", is_complete).await;
        last.into_inner()
    }

    /// Returns the peer-to-peer multiaddress of a running member.
    pub async fn peer_address(&self, number: usize) -> String {
        let url = format!("{}/evnode.v1.P2PService/GetNetInfo", self.rpc_url(number));
        let answer = self.http.post(url).json(&serde_json::json!({})).send().await.expect("it answers");
        let info: Value = answer.json().await.expect("the answer is JSON");
        info["netInfo"]["listenAddresses"][0].as_str().expect("it listens").to_owned()
    }

    /// Returns the index of a responding leader that holds a grant and is not paused.
    pub async fn granted(&self) -> Option<usize> {
        for number in (0..self.count()).filter(|number| self.is_up(*number)) {
            let reply = timeout(Duration::from_millis(500), self.status(number)).await;
            let Ok(Some(status)) = reply else { continue };
            let leads = status["raft"]["role"] == "leader" && status["supervisor"]["grant"].is_u64();
            if leads && status["supervisor"]["pause"].is_null() {
                return Some(number);
            }
        }
        None
    }

    /// Waits until a leader is producing, and returns its index.
    pub async fn leader(&self) -> usize {
        let deadline = Instant::now() + PATIENCE;
        loop {
            if let Some(leader) = self.granted().await {
                return leader;
            }
            assert!(Instant::now() < deadline, "nobody leads for {PATIENCE:?}:\n{}", self.tails());
            poll_pause(deadline).await;
        }
    }

    /// Returns the highest tip among the members that respond.
    pub async fn height(&self) -> u64 {
        let mut height = 0;
        for number in (0..self.count()).filter(|number| self.is_up(*number)) {
            if let Ok(Some(status)) = timeout(Duration::from_millis(500), self.status(number)).await {
                height = height.max(status["tip"]["height"].as_u64().unwrap_or(0));
            }
        }
        height
    }

    /// Returns the height of a member's tip, or zero if the member does not respond.
    pub async fn height_of(&self, number: usize) -> u64 {
        self.status(number).await.and_then(|status| status["tip"]["height"].as_u64()).unwrap_or(0)
    }

    /// Returns whether a member responds, and is at most three blocks behind the highest one.
    pub async fn is_caught_up(&self, number: usize) -> bool {
        let own = self.status(number).await.and_then(|status| status["tip"]["height"].as_u64());
        let highest = self.height().await;
        own.is_some_and(|own| own + 3 >= highest)
    }

    /// Waits until any member reaches `height`.
    pub async fn reach(&self, height: u64) {
        self.until("a height", || async { self.height().await >= height }).await;
    }

    /// Waits until every running member reaches `height`. `start_all` does not wait for the followers.
    pub async fn reach_everywhere(&self, height: u64) {
        for number in (0..self.count()).filter(|number| self.is_up(*number)) {
            self.until("a height on every member", || async { self.height_of(number).await >= height }).await;
        }
    }

    /// Waits until `holds` returns `true`.
    pub async fn until<F: Future<Output = bool>>(&self, what: &str, holds: impl Fn() -> F) {
        let deadline = Instant::now() + PATIENCE;
        while !holds().await {
            assert!(Instant::now() < deadline, "waited {PATIENCE:?} for {what}:\n{}", self.tails());
            poll_pause(deadline).await;
        }
    }

    /// Waits until every running member has an empty queue, has applied all current blocks, and knows that
    /// these blocks are on DA.
    pub async fn drain(&self) {
        let goal = self.height().await + 1;
        self.until("empty queues, level members, everything on DA", || async {
            for number in (0..self.count()).filter(|number| self.is_up(*number)) {
                let Some(status) = self.status(number).await else { return false };
                let included = status["da"]["included"].as_u64().is_some_and(|height| height >= goal);
                let caught_up = status["tip"]["height"].as_u64().is_some_and(|height| height >= goal);
                if status["queue"]["txs"] != 0 || !included || !caught_up {
                    return false;
                }
            }
            true
        })
        .await;
    }

    /// Waits until the queues are empty and the blocks are on DA. Then stops every member, and checks the
    /// stored data (P1, P2, P3, P7).
    pub async fn verify(&mut self) -> Found {
        self.drain_and_stop().await;
        self.check_stores(&da_scan::on_da(&self.http, &self.da_url()).await)
    }

    /// Like [`Members::verify`], for a cluster that posts to `network`.
    pub async fn verify_on(&mut self, network: &DaNetwork) -> Found {
        self.drain_and_stop().await;
        // The DA node may confirm a submission before it has the block.
        network.reach(network.height().await + 2).await;
        self.check_stores(&network.blobs().await)
    }

    async fn drain_and_stop(&mut self) {
        self.drain().await;
        for number in 0..self.count() {
            if self.is_up(number) {
                self.terminate(number).await;
            }
        }
    }

    fn check_stores(&self, on_da: &[Vec<Vec<u8>>; 2]) -> Found {
        let homes: Vec<Home> = self.members.iter().map(|member| member.home.clone()).collect();
        let keyed = (0..self.count()).filter(|number| !self.is_witness(*number));
        keyed.for_each(|number| check_guard(&homes[number]));
        verify_all(&homes, &self.genesis(), &self.oracle, on_da)
    }

    fn genesis(&self) -> Genesis {
        baton_base::genesis::load(&self.members[0].home.genesis()).expect("init made one")
    }
}

impl Drop for Members {
    /// Keeps the files of a failed test for inspection.
    fn drop(&mut self) {
        if std::thread::panicking()
            && let Some(directory) = self.directory.take()
        {
            eprintln!("kept {}", directory.keep().display());
        }
    }
}

fn show(path: &Path) -> String {
    path.display().to_string()
}
