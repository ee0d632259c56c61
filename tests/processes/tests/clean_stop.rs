//! Tests that actors which outlast the store report no failure during a clean stop, and the form of that log.

use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::os::unix::fs::MetadataExt;

use sim::process::Site;

/// A request whose body never arrives. The server waits for it, so the actors keep running after the store has closed.
const UNFINISHED_REQUEST: &str = "POST /evnode.v1.StoreService/GetState HTTP/1.1\r\nHost: 127.0.0.1\r\n\
                                  Content-Type: application/json\r\nContent-Length: 9\r\n\r\n";

#[tokio::test(flavor = "multi_thread")]
async fn a_closed_store_is_no_failure_of_da_archive_or_pruning() {
    let archive = tempfile::tempdir().expect("a temporary directory");
    let flags = [
        ["--node.block_time", "50ms"],
        ["--da.block_time", "50ms"],
        ["--da.forced_inclusion_namespace", "forced"],
        ["--node.keep_blocks", "8"],
        ["--sequencer.replay_window", "4"],
        ["--archive.url", archive.path().to_str().expect("the path is text")],
    ];
    let site = Site::new(flags.as_flattened()).await;
    // systemd names the journal's stream in this way.
    let journal = fs::File::options().append(true).create(true).open(site.log()).expect("a log");
    let journal = journal.metadata().expect("it is open");
    let node = site.start(&[
        ("FAILPOINTS", "node.after_close=sleep(1500)".to_owned()),
        ("JOURNAL_STREAM", format!("{}:{}", journal.dev(), journal.ino())),
    ]);
    site.until("readiness", || async { site.unready().await.is_empty() }).await;
    site.drain().await;
    let mut client = TcpStream::connect(site.rpc_url().trim_start_matches("http://")).expect("it listens");
    client.write_all(UNFINISHED_REQUEST.as_bytes()).expect("the request is sent");
    site.drain().await;

    assert_eq!(node.terminate().await, Some(0), "{}", site.tail());
    let log = fs::read_to_string(site.log()).expect("the node has a log");
    for warning in log.lines().filter(|line| line.contains(" WARN ")) {
        assert!(!warning.contains("closed") && !warning.contains("failed to prune"), "{warning}");
    }
    let start = log.lines().find(|line| line.contains("starting baton")).expect("the start is logged");
    assert!(start.starts_with("<6>") && start.contains(env!("CARGO_PKG_VERSION")), "{start}");
}
