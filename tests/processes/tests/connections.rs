//! Nodes that reach their services through names with several addresses, changing names, and TCP balancers.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use baton_actors::availability::da::celestia::{AuthToken, Celestia, Config};
use baton_ports::da::DaLayer;
use serde_json::json;
use sim::process::{Apart, CALM_FLAGS, DaNetwork, Follower, Members, Wish};
use tokio::net::{TcpListener, TcpSocket, TcpStream, lookup_host};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

const FUNDS_UTIA: u64 = 100_000_000;
/// A port that is free in a private network namespace.
const PORT: u16 = 9_090;

/// Gives the test's private mount namespace its own `/etc/hosts`, and returns the file behind it.
fn own_hosts(directory: &Path, entries: &str) -> PathBuf {
    for (name, text) in [("hosts", entries), ("host.conf", "multi on\n")] {
        let system = Path::new("/etc").join(name);
        fs::write(directory.join(name), text).expect("a file");
        if system.exists() {
            let mounted = Command::new("mount").arg("--bind").arg(directory.join(name)).arg(system).status();
            assert!(mounted.is_ok_and(|status| status.success()), "the mount namespace is the test's own");
        }
    }
    directory.join("hosts")
}

fn address_of(network: &DaNetwork) -> SocketAddr {
    network.url.trim_start_matches("http://").parse().expect("an IP address")
}

/// Starts a TCP balancer. Returns its address, and the backend for new connections. Open connections stay.
async fn balancer(address: SocketAddr, backend: SocketAddr) -> (SocketAddr, watch::Sender<SocketAddr>) {
    let listener = TcpListener::bind(address).await.expect("a free port");
    let address = listener.local_addr().expect("an address");
    let (switch, backend) = watch::channel(backend);
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let backend = *backend.borrow();
            tokio::spawn(async move {
                let mut server = TcpStream::connect(backend).await?;
                server.set_nodelay(true)?;
                client.set_nodelay(true)?;
                tokio::io::copy_bidirectional(&mut client, &mut server).await
            });
        }
    });
    (address, switch)
}

/// Prepares a sequencer that posts through the consensus node at `endpoint`. Returns it with its funded account.
async fn posting_through(network: &DaNetwork, endpoint: &str) -> (Members, String) {
    let endpoint = format!("--da.tx_signer.grpc_address=http://{endpoint}");
    let flags = ["--node.block_time=300ms", "--da.tx_signer.enabled", endpoint.as_str()];
    let members = Members::on(network, Wish::of(1, &[&CALM_FLAGS[..], &flags[..]].concat())).await;
    let (_, account) = members.command(0, &["da", "account", "create", "--insecure-fast-kdf"]).await;
    network.fund(account.trim(), FUNDS_UTIA).await;
    (members, account.trim().to_owned())
}

async fn await_finality(members: &Members) {
    let goal = members.height().await + 2;
    let is_final =
        || async { members.status(0).await.unwrap_or_default()["da"]["included"].as_u64() >= Some(goal) };
    members.until("finality", is_final).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_first_address_does_not_stop_posting() {
    if Apart::offline("connections::a_dead_first_address_does_not_stop_posting", &[]) == Apart::Done {
        return;
    }
    let directory = tempfile::tempdir().expect("a directory");
    own_hosts(directory.path(), "127.0.0.1 localhost\n127.0.0.2 provider.test\n127.0.0.3 provider.test\n");
    let found: Vec<SocketAddr> = lookup_host(("provider.test", PORT)).await.expect("a known name").collect();
    let [dead, alive] = found[..] else { panic!("{found:?}") };
    // Once its queue is full, a listener drops connection attempts.
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind(dead).expect("a free port");
    let _listener = socket.listen(0).expect("a bound socket");
    let _queued = TcpStream::connect(dead).await.expect("room for one");

    let network = DaNetwork::strict().await;
    balancer(alive, address_of(&network)).await;
    let (mut members, _) = posting_through(&network, &format!("provider.test:{PORT}")).await;
    members.start_all().await;
    await_finality(&members).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_node_follows_a_changed_entry_of_etc_hosts() {
    if Apart::offline("connections::a_full_node_follows_a_changed_entry_of_etc_hosts", &[]) == Apart::Done {
        return;
    }
    let entries = |ip: &str| format!("127.0.0.1 localhost\n{ip} sequencer.test\n");
    let listen = |ip: &str| format!("/ip4/{ip}/tcp/{PORT}");
    let directory = tempfile::tempdir().expect("a directory");
    let hosts = own_hosts(directory.path(), &entries("127.0.0.2"));
    let mut members = Members::new(Wish::of(1, &CALM_FLAGS)).await;
    let key = baton_runtime::keys::node_key(members.home(0)).expect("init made one");
    let peer = format!("/dns/sequencer.test/tcp/{PORT}/p2p/{}", baton_transport::p2p::peer_id(&key));
    let mut follower = Follower::of(&members.home(0).genesis(), &[("--evnode.p2p.peers", &peer)], &[]).await;
    follower.start();
    for ip in ["127.0.0.2", "127.0.0.3"] {
        fs::write(&hosts, entries(ip)).expect("a file");
        members.set_flags(0, &["--evnode.p2p.listen_address", &listen(ip)]);
        members.start_all().await;
        let goal = members.height().await + 2;
        let follows = || async { follower.status().await["follow"]["executed"].as_u64() >= Some(goal) };
        follower.until("the sequencer's new blocks", follows).await;
        members.kill(0).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sequencer_leaves_a_lagging_consensus_node() {
    let network = DaNetwork::strict().await;
    network.reach(40).await;
    // A network that starts later has the same id, and stays behind.
    let lagging = DaNetwork::strict().await;
    let (address, backend) = balancer(SocketAddr::from(([127, 0, 0, 1], 0)), address_of(&lagging)).await;
    let (mut members, account) = posting_through(&network, &address.to_string()).await;
    lagging.fund(&account, FUNDS_UTIA).await;
    members.start_all().await;
    let has_noticed = || async {
        let log = fs::read_to_string(members.log(0)).unwrap_or_default();
        log.lines().any(|line| line.contains(" lags") && line.contains("at height"))
    };
    members.until("a stale reply", has_noticed).await;
    backend.send_replace(address_of(&network));
    await_finality(&members).await;
    assert_eq!(lagging.get("dev.Transactions", json!([])).await, json!([]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_da_client_leaves_a_node_whose_head_has_stopped() {
    let network = DaNetwork::strict().await;
    network.reach(20).await;
    // Without submissions, this server makes no blocks.
    let stuck = Members::with_lenient_da(Wish::of(1, &[])).await;
    let stuck_address: SocketAddr =
        stuck.da_url().rsplit('/').next().and_then(|text| text.parse().ok()).expect("an IP address");
    let leave = async |scheme: &str| {
        let (address, backend) = balancer(SocketAddr::from(([127, 0, 0, 1], 0)), stuck_address).await;
        let mut config = Config::at(format!("{scheme}://{address}"));
        config.auth_token = Some(AuthToken::new(&network.read_token));
        let client = Celestia::new(config).expect("a valid address");
        let head = async || client.head().await.expect("both nodes reply").height.0;
        assert!(head().await < 20);
        backend.send_replace(address_of(&network));
        let began = Instant::now();
        while head().await < 20 {
            assert!(
                began.elapsed() < Duration::from_secs(90),
                "{scheme}: the old connection is still in use"
            );
            sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::join!(leave("http"), leave("ws"));
}
