//! A start, a restore and `baton recover` ask the archive and the peers, and stay off an abandoned DA network (P13).

use std::io::Write;
use std::path::PathBuf;

use sim::process::{DaNetwork, free_ports};
use tempfile::{NamedTempFile, TempDir};

use super::archive::Newcomer;
use super::moved::{da_flags, finalize};
use super::*;

/// A sequencer with an archive, on a development server. It can move to a network with another id.
struct Chain {
    sequencer: Newcomer,
    files: TempDir,
    passphrase: NamedTempFile,
    former_address: String,
    _former: Child,
    present: DaNetwork,
}

fn copy(from: &Path, to: &Path) {
    let copied = std::process::Command::new("cp").args(["-a", show(from), show(to)]).status();
    assert!(copied.expect("cp is there").success());
}

fn archived_head(archive: &Path) -> Value {
    serde_json::from_slice(&fs::read(archive.join("head.json")).unwrap_or_default()).unwrap_or_default()
}

/// Returns a free address for `p2p.listen_address`.
fn listen_address() -> String {
    format!("/ip4/127.0.0.1/tcp/{}", free_ports(1))
}

/// Returns the flag that makes a running node the only peer.
async fn peer_flag(node: &Newcomer, address: &str) -> String {
    let shown = run_in(&node.home(), 0, &["net-info"]).await.out;
    let id = shown.split(|c: char| !c.is_ascii_alphanumeric()).find(|word| word.starts_with("12D3"));
    format!("--p2p.peers={address}/p2p/{}", id.expect("a peer id"))
}

impl Chain {
    async fn new() -> Self {
        let files = tempfile::tempdir().expect("a directory");
        let archive = files.path().join("archive");
        fs::create_dir(&archive).expect("a directory");
        let mut passphrase = NamedTempFile::new().expect("a private file");
        writeln!(passphrase, "a passphrase for this test").expect("a line is written");
        let address = format!("127.0.0.1:{}", free_ports(1));
        let words = ["da", "--listen", &address].map(str::to_owned);
        let former = Child::start("da", &words, &[], &files.path().join("da.log"));
        let present = DaNetwork::strict().await;
        let former_address = format!("--da.address=http://{address}");
        let [_, token] = da_flags(&present);
        let mut init =
            vec!["init", "--insecure-fast-kdf", "--signer.passphrase_file", show(passphrase.path())];
        init.extend([former_address.as_str(), token.as_str(), "--archive.url", show(&archive)]);
        init.extend(["--archive.interval=200ms", "--da.mempool_ttl=1"]);
        init.extend(FAST);
        let sequencer = Newcomer::made_by(&init).await;
        Self { sequencer, files, passphrase, former_address, _former: former, present }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.files.path().join(name)
    }

    /// Moves the stopped sequencer, and runs it until the archive has final blocks of the new network.
    async fn move_on(&self, flags: &[&str]) -> Child {
        let [da, _] = da_flags(&self.present);
        run_in(&self.sequencer.home(), 0, &["da", "move", "--yes", &da]).await;
        let running = self.sequencer.start(&[&[da.as_str()][..], flags].concat());
        let goal = finalize(&self.sequencer, 20).await;
        let is_archived = |_: &Value| archived_head(&self.path("archive"))["included"].as_u64() >= Some(goal);
        self.sequencer.until("the upload", is_archived).await;
        running
    }

    /// Returns the words with which a refusal names the present network.
    fn present_network(&self) -> String {
        format!("the DA network {}", archived_head(&self.path("archive"))["da_network"])
    }

    async fn restore(&self, from: &str, flags: &[&str]) -> Newcomer {
        let from = self.path(from);
        let mut restore = vec!["backup", "restore", show(&from), "--others-are-gone"];
        restore.extend(["--signer.passphrase_file", show(self.passphrase.path())]);
        restore.extend(flags);
        Newcomer::made_by(&restore).await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_from_before_a_move_signs_nothing() {
    let chain = Chain::new().await;
    let home = chain.sequencer.home();
    let running = chain.sequencer.start(&[]);
    finalize(&chain.sequencer, 1).await;
    running.terminate().await;
    copy(&home, &chain.path("image"));
    chain.move_on(&[]).await.kill().await;
    let network = chain.present_network();

    fs::remove_dir_all(&home).expect("the home exists");
    copy(&chain.path("image"), &home);
    let _running = chain.sequencer.start(&[]);
    let has_verdict = |status: &Value| {
        status["supervisor"]["grant"].is_u64() || status.to_string().contains("which this node lacks")
    };
    let status = chain.sequencer.until("a verdict", has_verdict).await;
    assert!(status["supervisor"]["grant"].is_null(), "{status}");
    let shown = status.to_string().replace('\\', "");
    assert!(shown.contains("the archive has block") && shown.contains(&network), "{shown}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_does_not_return_to_the_former_network() {
    const NO_PEERS: &str = "--archive.restore_without_peers";
    let chain = Chain::new().await;
    let running = chain.sequencer.start(&[]);
    finalize(&chain.sequencer, 1).await;
    run_in(&chain.sequencer.home(), 0, &["backup", "create", show(&chain.path("backup")), "--with-key"])
        .await;
    running.terminate().await;
    let address = listen_address();
    let running = chain.move_on(&[&format!("--p2p.listen_address={address}")]).await;
    let network = chain.present_network();

    // Without the archive, a peer's profile names the network.
    let peer = peer_flag(&chain.sequencer, &address).await;
    let restored = chain.restore("backup", &[NO_PEERS]).await;
    let listen = format!("--p2p.listen_address={}", listen_address());
    let beside_peer = ["start", "--archive.url=", &peer, &listen];
    run_in(&restored.home(), 78, &beside_peer).await.reports("the peer").reports(&network);
    running.kill().await;
    run_in(&restored.home(), 78, &["start"]).await.reports(&network).reports("baton da move");

    let [da, _] = da_flags(&chain.present);
    run_in(&restored.home(), 0, &["da", "move", "--yes", &da]).await;
    let running = restored.start(&[&da]);
    finalize(&restored, 1).await;
    running.kill().await;

    // The operator may still choose the other network.
    let keys = chain.sequencer.home().join("config");
    let flags = [NO_PEERS, chain.former_address.as_str(), "--signer-from", show(&keys)];
    let returned = chain.restore("archive", &flags).await;
    run_in(&returned.home(), 78, &["start"]).await.reports(&network);
    run_in(&returned.home(), 0, &["da", "move", "--yes"]).await;
    let _running = returned.start(&[]);
    returned.until("the archive's blocks", |status| status["tip"]["height"].as_u64() > Some(20)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recover_asks_the_archive_and_the_full_nodes() {
    let archive = tempfile::tempdir().expect("a directory");
    let url = format!("--archive.url={}", archive.path().display());
    let mut members = Members::new(three_members(&[&url, "--archive.interval=200ms"])).await;
    members.start_all().await;
    members.reach_everywhere(3).await;
    let behind = (members.leader().await + 1) % 3;
    members.kill(behind).await;
    let goal = members.height().await + 30;
    members
        .until("the upload", || async { archived_head(archive.path())["last"].as_u64() >= Some(goal) })
        .await;
    let full = Newcomer::made_by(&["init", "--node.aggregator=false", &url]).await;
    let address = listen_address();
    let _following = full.start(&["--da.address=", &format!("--p2p.listen_address={address}")]);
    full.until("the chain", |status| status["tip"]["height"].as_u64() >= Some(goal)).await;
    members.kill((behind + 1) % 3).await;
    members.kill((behind + 2) % 3).await;

    let home = members.home(behind).root().to_owned();
    let recover = async |code: i32, flags: &[&str]| {
        let words = ["recover", "--at=1", "--unreachable-ok", "--da.address="];
        run_in(&home, code, &[&words[..], flags].concat()).await
    };
    recover(78, &[url.as_str()]).await.reports("the archive has block");
    let peer = peer_flag(&full, &address).await;
    recover(78, &["--archive.url=", peer.as_str()]).await.reports("a peer has block");
    let away = format!("{url}/unmounted");
    recover(64, &[away.as_str()]).await.reports("the archive may have later").reports("--others-are-gone");
}
