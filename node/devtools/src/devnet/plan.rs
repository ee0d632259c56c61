//! Computes the names, ports, paths and command lines of a devnet's processes, without any I/O.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use baton_base::engines::KV;
use serde::Serialize;

/// Distance between the first ports of consecutive processes.
const PORTS_PER_PROCESS: u16 = 10;

/// The DA namespace of every devnet. A fixed name is safe, because each devnet has its own DA server.
pub(crate) const NAMESPACE: &str = "baton-devnet";

/// The chain id of a devnet.
pub(crate) const CHAIN_ID: &str = "baton-devnet";

/// The role of a devnet process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// The dev DA server.
    Da,
    /// A node of the chain.
    Node,
}

/// The ports of a process, all on the loopback address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports {
    /// The port for a node's RPC, health and metrics, or for the DA server's JSON-RPC.
    pub rpc: u16,
    /// The HTTP port of the key-value app.
    pub kv: Option<u16>,
    /// The p2p port.
    pub p2p: Option<u16>,
    /// The port of the cluster transport.
    pub raft: Option<u16>,
    /// The Ethereum JSON-RPC port.
    pub eth: Option<u16>,
}

impl Ports {
    /// Returns all ports, each with a label.
    pub fn all(&self) -> Vec<(&'static str, u16)> {
        let rest = [("kv", self.kv), ("p2p", self.p2p), ("raft", self.raft), ("eth", self.eth)];
        let rest = rest.into_iter().filter_map(|(what, port)| Some((what, port?)));
        std::iter::once(("rpc", self.rpc)).chain(rest).collect()
    }

    /// Returns the HTTP ports, which accept connections once the process has started.
    pub fn served(&self) -> Vec<u16> {
        std::iter::once(self.rpc).chain(self.kv).chain(self.eth).collect()
    }
}

/// The description of one devnet process: a node or the DA server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The name of the process: `da`, `node1`, `node2` and so on.
    pub name: String,
    pub role: Role,
    pub ports: Ports,
    /// The process's home directory.
    pub home: PathBuf,
    /// The path of the log file.
    pub log: PathBuf,
    /// The command-line arguments that start the process.
    pub args: Vec<String>,
    /// The command-line arguments that initialise a node's home. Empty for the DA server.
    pub init: Vec<String>,
    /// The home of the first node, from which this node copies the signing key and its passphrase. `None` for
    /// the first node.
    pub key_of: Option<PathBuf>,
    /// The certificate directories, or `None` without TLS.
    pub tls: Option<TlsPlace>,
}

/// The certificate directories of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsPlace {
    /// The directory of the certificate authority, shared by all nodes.
    pub authority: PathBuf,
    /// The directory of the node's own certificate.
    pub own: PathBuf,
}

impl Member {
    /// Makes an Ethereum node's page offer `url` to wallets, unless the user's flags name another URL.
    pub(crate) fn offer_to_wallets(&mut self, url: &str) {
        if self.ports.eth.is_some() {
            self.args.splice(1..1, ["--eth.public_url", url].map(str::to_owned));
        }
    }

    /// Returns a shell command that starts this process.
    pub(crate) fn command_line(&self, executable: &Path) -> String {
        command_line(executable, &self.args)
    }

    /// Returns the path of the file with the passphrase of the node's key.
    pub(crate) fn passphrase(&self) -> PathBuf {
        passphrase_file(&self.home)
    }
}

/// The validated options of a devnet.
#[derive(Clone, Debug)]
pub struct Options {
    /// Number of nodes.
    pub nodes: u16,
    /// The devnet's root directory. It is absolute, so that printed commands work from any directory.
    pub home: PathBuf,
    /// The lowest port, used by the DA server.
    pub base_port: u16,
    /// The block time of the chain.
    pub block_time: Duration,
    /// The block time of the DA server.
    pub da_block_time: Duration,
    /// Whether the nodes use TLS for cluster connections.
    pub tls: bool,
    /// The value of `engine.kind`.
    pub engine: String,
    /// The value of `engine.options` for each node, or an empty list to leave it unset.
    pub engine_options: Vec<String>,
    /// The Ethereum chain id, or `None` for [`ETH_CHAIN_ID`].
    pub eth_chain_id: Option<u64>,
    /// The file with the code of Multicall3 and Permit2, for a new Ethereum chain.
    pub standard_contracts: Option<PathBuf>,
    /// The admin of the proposer precompile, for a new Ethereum chain.
    pub proposer_admin: Option<String>,
    /// Extra flags that are passed unchanged to every node.
    pub node_flags: Vec<String>,
}

/// The `engine.kind` of an Ethereum chain.
pub(super) const EVM: &str = "evm";

/// The default Ethereum chain id of a devnet. Common development tools use the same id.
pub const ETH_CHAIN_ID: u64 = 31_337;

/// The port layout does not fit below 65536.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "--base-port {base} is too high for {nodes} node(s): the last port would exceed 65535; choose a lower one"
)]
pub struct NoRoom {
    base: u16,
    nodes: u16,
}

/// Returns the ports of the DA server and of each node.
///
/// The DA server uses the base port. Node `i`, counted from one, uses `base + 10 * i` for RPC, and the next
/// three ports for the key-value app, p2p and Raft. On an Ethereum chain, a fifth port serves JSON-RPC.
pub(crate) fn ports(base: u16, nodes: u16, engine: &str) -> Result<(Ports, Vec<Ports>), NoRoom> {
    let node = |number: u16| {
        let rpc = number.checked_mul(PORTS_PER_PROCESS)?.checked_add(base)?;
        rpc.checked_add(4)?;
        let eth = (engine == EVM).then_some(rpc + 4);
        Some(Ports { rpc, kv: Some(rpc + 1), p2p: Some(rpc + 2), raft: Some(rpc + 3), eth })
    };
    let da = Ports { rpc: base, kv: None, p2p: None, raft: None, eth: None };
    let nodes_ports: Option<Vec<_>> = (1..=nodes).map(node).collect();
    Ok((da, nodes_ports.ok_or(NoRoom { base, nodes })?))
}

/// Returns the processes of a devnet in start order, with the DA server first.
pub fn members(wish: &Options) -> Result<Vec<Member>, NoRoom> {
    let (da_ports, node_ports) = ports(wish.base_port, wish.nodes, &wish.engine)?;
    let da = da_member(wish, da_ports);
    let peers =
        node_ports.iter().zip(1..).map(|(ports, number)| format!("{}@{}", name(number), raft(*ports)));
    let peers: Vec<_> = peers.collect();
    let shared = CommonSettings { wish, da_url: http_url(da.ports.rpc), peers: peers.join(",") };
    let nodes = node_ports.into_iter().zip(1..).map(|(ports, number)| node_member(&shared, ports, number));
    Ok(std::iter::once(da.clone()).chain(nodes).collect())
}

/// The settings common to all nodes.
struct CommonSettings<'a> {
    wish: &'a Options,
    da_url: String,
    peers: String,
}

fn name(number: u16) -> String {
    format!("node{number}")
}

fn raft(ports: Ports) -> SocketAddr {
    loopback(ports.raft.expect("a node has a port for the cluster"))
}

fn da_member(wish: &Options, ports: Ports) -> Member {
    let home = wish.home.join("da");
    let args = vec![
        "da".to_owned(),
        "--listen".to_owned(),
        loopback(ports.rpc).to_string(),
        "--home".to_owned(),
        home.display().to_string(),
        "--block-time".to_owned(),
        duration(wish.da_block_time),
    ];
    Member {
        name: "da".to_owned(),
        role: Role::Da,
        ports,
        log: home.join("log"),
        home,
        args,
        init: vec![],
        key_of: None,
        tls: None,
    }
}

fn node_member(shared: &CommonSettings<'_>, ports: Ports, number: u16) -> Member {
    let CommonSettings { wish, da_url, peers } = shared;
    let (name, home) = (name(number), wish.home.join(name(number)));
    let tls = wish.tls.then(|| TlsPlace { authority: wish.home.join("tls"), own: home.join("tls") });
    let kv = ports.kv.expect("a node has a port for the key-value app");
    let mut flags = vec![
        ("--home", home.display().to_string()),
        ("--evnode.da.address", da_url.clone()),
        ("--evnode.da.namespace", NAMESPACE.to_owned()),
        ("--evnode.da.block_time", duration(wish.da_block_time)),
        // `baton da` has no mempool, so a submission never stays pending there. A node therefore needs to
        // wait only one DA block before it resubmits.
        ("--evnode.da.mempool_ttl", "1".to_owned()),
        ("--evnode.node.block_time", duration(wish.block_time)),
        ("--evnode.rpc.address", loopback(ports.rpc).to_string()),
        ("--evnode.p2p.listen_address", multiaddr(ports.p2p)),
        ("--kv-endpoint", loopback(kv).to_string()),
        ("--evnode.signer.passphrase_file", passphrase_file(&home).display().to_string()),
        ("--evnode.raft.node_id", name.clone()),
        ("--evnode.raft.raft_addr", raft(ports).to_string()),
    ];
    // A node without peers forms a single-node cluster, to which members can be added later.
    if wish.nodes > 1 {
        flags.push(("--evnode.raft.peers", peers.clone()));
    }
    if let Some(TlsPlace { own, .. }) = &tls {
        let files =
            [("--raft.tls.ca", "ca.pem"), ("--raft.tls.cert", "node.pem"), ("--raft.tls.key", "node.key")];
        flags.extend(files.map(|(flag, file)| (flag, own.join(file).display().to_string())));
    }
    if let Some(eth) = ports.eth {
        flags.push(("--eth.address", loopback(eth).to_string()));
    }
    if wish.engine != KV {
        flags.push(("--engine.kind", wish.engine.clone()));
    }
    let options = wish.engine_options.get(usize::from(number - 1));
    if let Some(options) = options {
        flags.push(("--engine.options", options.clone()));
    }
    let mut args: Vec<String> =
        ["start", "--evnode.node.aggregator", "--evnode.raft.enable"].map(str::to_owned).into();
    if tls.is_none() {
        args.push("--raft.tls.insecure_loopback".to_owned());
    }
    if wish.engine == EVM {
        args.push("--eth.allow_unprotected_txs=true".to_owned());
        args.push("--eth.private_pool=false".to_owned());
        args.push("--eth.address_index=transactions".to_owned());
    }
    args.extend(flags.into_iter().flat_map(|(flag, value)| [flag.to_owned(), value]));
    args.extend(wish.node_flags.iter().cloned());
    let key_of = (number > 1).then(|| wish.home.join(self::name(1)));
    let mut init = init_args(&home, key_of.as_deref(), wish);
    if let Some(options) = options {
        init.extend(["--engine.options".to_owned(), options.clone()]);
    }
    Member { name, role: Role::Node, ports, log: home.join("log"), home, args, init, key_of, tls }
}

/// Returns the arguments of `baton init`. The first node creates the genesis and the key, and the other nodes
/// copy them.
fn init_args(home: &Path, key_of: Option<&Path>, wish: &Options) -> Vec<String> {
    let engine = wish.engine.as_str();
    let text = |path: PathBuf| path.display().to_string();
    let mut args = vec![
        "init".to_owned(),
        // The passphrase is stored next to the key, so a slow key derivation would add no protection.
        "--insecure-fast-kdf".to_owned(),
        "--home".to_owned(),
        home.display().to_string(),
        "--evnode.node.aggregator".to_owned(),
        "--evnode.da.namespace".to_owned(),
        NAMESPACE.to_owned(),
        "--evnode.signer.passphrase_file".to_owned(),
        text(passphrase_file(home)),
        // Without certificates, a name proves nothing.
        "--raft.roster=".to_owned(),
        // Quick finality matters more than cost here.
        "--da.batching_strategy=immediate".to_owned(),
        "--da.batch_max_delay=0s".to_owned(),
    ];
    if engine != KV {
        args.extend(["--engine.kind".to_owned(), engine.to_owned()]);
    }
    if engine == EVM && key_of.is_none() {
        let id = wish.eth_chain_id.unwrap_or(ETH_CHAIN_ID);
        args.extend(["--fund-dev-accounts".to_owned(), format!("--eth-chain-id={id}")]);
        args.extend(wish.proposer_admin.iter().map(|admin| format!("--proposer-admin={admin}")));
        args.extend(
            wish.standard_contracts.iter().map(|path| format!("--standard-contracts={}", path.display())),
        );
    }
    match key_of {
        None => args.extend(["--chain_id".to_owned(), CHAIN_ID.to_owned()]),
        Some(first) => args.extend([
            "--member".to_owned(),
            "--genesis".to_owned(),
            text(first.join("config/genesis.json")),
            "--signer-from".to_owned(),
            text(first.join("config")),
        ]),
    }
    args
}

/// Returns the URL of a loopback port.
pub(crate) fn http_url(port: u16) -> String {
    format!("http://{}", loopback(port))
}

/// Returns the multiaddress of a loopback port. Without a port, returns an empty string, which disables p2p.
fn multiaddr(port: Option<u16>) -> String {
    port.map(|port| format!("/ip4/127.0.0.1/tcp/{port}")).unwrap_or_default()
}

/// Returns the loopback socket address for `port`.
pub(crate) fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

/// Quotes a command line so that a shell parses it back into the same arguments.
pub(crate) fn command_line(executable: &Path, args: &[String]) -> String {
    let program = executable.display().to_string();
    let words = std::iter::once(program.as_str()).chain(args.iter().map(String::as_str));
    shlex::try_join(words).expect("an argument of a process holds no NUL byte")
}

/// Returns the path of the passphrase file in `home`.
pub(crate) fn passphrase_file(home: &Path) -> PathBuf {
    home.join("passphrase")
}

/// Formats a duration as one number and one unit, which both Go and `humantime` can parse.
fn duration(duration: Duration) -> String {
    let nanos = duration.as_nanos();
    if nanos.is_multiple_of(1_000_000) { format!("{}ms", nanos / 1_000_000) } else { format!("{nanos}ns") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wish() -> Options {
        Options {
            nodes: 1,
            home: PathBuf::from("/tmp/it's a net"),
            base_port: 27000,
            block_time: Duration::from_millis(1500),
            da_block_time: Duration::from_secs(1),
            tls: false,
            engine: KV.to_owned(),
            engine_options: vec![],
            eth_chain_id: None,
            standard_contracts: None,
            proposer_admin: None,
            node_flags: vec!["--evnode.log.level".to_owned(), "a $b".to_owned()],
        }
    }

    #[test]
    fn ports_start_at_the_base_port_and_are_ten_apart_per_process() {
        let (da, nodes) = ports(27000, 2, KV).unwrap();
        assert_eq!(da.all(), [("rpc", 27000)]);
        assert_eq!(nodes[0].all(), [("rpc", 27010), ("kv", 27011), ("p2p", 27012), ("raft", 27013)]);
        assert_eq!(nodes[1].served(), [27020, 27021]);
    }

    #[test]
    fn a_base_port_too_high_is_refused() {
        assert!(ports(65521, 1, KV).is_ok());
        assert_eq!(ports(65522, 1, KV), Err(NoRoom { base: 65522, nodes: 1 }));
        assert_eq!(ports(1, u16::MAX, KV), Err(NoRoom { base: 1, nodes: u16::MAX }));
    }

    #[test]
    fn a_printed_command_reads_back_as_the_same_words() {
        for member in members(&wish()).unwrap() {
            let line = member.command_line(Path::new("/opt/my tools/baton"));
            let words = shlex::split(&line).unwrap();
            assert_eq!(words[0], "/opt/my tools/baton");
            assert_eq!(words[1..], member.args);
            assert!(!line.contains('\n'));
        }
    }

    fn value<'a>(member: &'a Member, flag: &str) -> Option<&'a str> {
        let at = member.args.iter().position(|arg| arg == flag)?;
        member.args.get(at + 1).map(String::as_str)
    }

    #[test]
    fn nodes_list_all_peers_and_a_single_node_has_a_raft_address() {
        let members = members(&Options { nodes: 3, ..wish() }).unwrap();
        let peers = "node1@127.0.0.1:27013,node2@127.0.0.1:27023,node3@127.0.0.1:27033";
        for (member, number) in members[1..].iter().zip(1..) {
            assert_eq!(value(member, "--evnode.raft.peers"), Some(peers));
            assert_eq!(value(member, "--evnode.raft.node_id"), Some(&*format!("node{number}")));
        }
        let alone = &self::members(&wish()).unwrap()[1];
        assert_eq!(value(alone, "--evnode.raft.peers"), None);
        assert_eq!(value(alone, "--evnode.raft.raft_addr"), Some("127.0.0.1:27013"));
    }

    #[test]
    fn an_ethereum_chain_has_one_genesis_and_a_port_for_wallets() {
        let proposer_admin = Some("0x12".to_owned());
        let members =
            members(&Options { nodes: 2, engine: EVM.to_owned(), proposer_admin, ..wish() }).unwrap();
        assert!(members[1].init.contains(&"--proposer-admin=0x12".to_owned()));
        assert_eq!(value(&members[2], "--eth.address"), Some("127.0.0.1:27024"));
        assert!(members[2].args.contains(&"--eth.allow_unprotected_txs=true".to_owned()));
        assert!(members[2].args.contains(&"--eth.private_pool=false".to_owned()));
        assert!(members[1].init.contains(&"--fund-dev-accounts".to_owned()));
        assert!(!members[2].init.contains(&"--fund-dev-accounts".to_owned()), "it copies the first one's");
    }

    #[test]
    fn only_the_first_node_creates_a_chain_and_no_guard_is_copied() {
        let members = members(&Options { nodes: 2, ..wish() }).unwrap();
        assert!(members[1].init.contains(&CHAIN_ID.to_owned()) && members[1].key_of.is_none());
        assert!(members[2].init.contains(&"--member".to_owned()));
        assert_eq!(members[2].key_of.as_deref(), Some(&*members[1].home));
        assert!(!members.iter().flat_map(|member| &member.init).any(|arg| arg.contains("guard")));
    }

    #[test]
    fn with_tls_each_node_has_a_certificate_and_no_insecure_flag() {
        let members = members(&Options { nodes: 2, tls: true, ..wish() }).unwrap();
        for member in &members[1..] {
            assert!(!member.args.contains(&"--raft.tls.insecure_loopback".to_owned()));
            let own = format!("/{}/tls/node.pem", member.name);
            assert!(value(member, "--raft.tls.cert").unwrap().ends_with(&own));
        }
    }

    #[test]
    fn node_flags_come_last_and_win() {
        let members = members(&wish()).unwrap();
        assert_eq!(members[1].args.last().unwrap(), "a $b");
        assert!(!members[0].args.contains(&"a $b".to_owned()));
    }

    #[test]
    fn durations_are_formatted_for_both_go_and_humantime() {
        for time in [Duration::from_millis(1500), Duration::from_secs(90_000), Duration::from_nanos(1)] {
            let word = duration(time);
            assert_eq!(humantime::parse_duration(&word).unwrap(), time);
            // The node expects Go's duration syntax, which allows neither days nor spaces.
            assert!(word.ends_with("ms") || word.ends_with("ns"), "{word}");
        }
    }
}
