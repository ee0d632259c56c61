//! Tests `baton devnet` from the viewpoint of a program that controls it. That program reads the JSON events,
//! kills a node, and sends signals.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::process::Stdio;

use baton_devtools::devnet::TIME_OVER;
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use serde_json::Value;
use sim::process::{CALM, Devnet, PATIENCE, baton, free_ports, pid};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

fn is_alive(pid: Pid) -> bool {
    test_kill_process(pid).is_ok()
}

async fn height(node: &Value) -> u64 {
    let url = format!("{}/status", node["http"].as_str().expect("a node has HTTP"));
    let status: Value =
        sim::process::http_get(url).await.expect("the node answers").json().await.expect("JSON");
    status["tip"]["height"].as_u64().expect("a height")
}

/// Posts a transaction and waits until it is executed.
async fn post(node: &Value, tx: &str) {
    let url = format!("{}/tx?wait=executed", node["kv"].as_str().expect("a node has the key-value app"));
    let answer =
        sim::process::http_client().post(url).body(tx.to_owned()).send().await.expect("the node answers");
    assert_eq!(answer.status().as_u16(), 200, "{tx}");
}

async fn value(node: &Value, key: &str) -> String {
    let url = format!("{}/kv?key={key}", node["kv"].as_str().expect("a node has the key-value app"));
    sim::process::http_get(url).await.expect("the node answers").text().await.expect("text")
}

#[tokio::test]
async fn the_devnet_reports_a_killed_node_and_recognises_its_restart() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (home, port) = (directory.path().join("a net"), free_ports(14));
    let mut devnet = Devnet::start(&home, port, &[]);

    let da = devnet.next().await.expect("the first line is a process");
    assert_eq!(
        (da["role"].as_str(), da["rpc"].as_str()),
        (Some("da"), Some(&*format!("http://127.0.0.1:{port}")))
    );
    let node = devnet.next().await.expect("the second line is a process");
    assert_eq!((node["role"].as_str(), node["name"].as_str()), (Some("node"), Some("node1")));
    for (field, scheme) in
        [("rpc", "http"), ("http", "http"), ("kv", "http"), ("p2p", "tcp"), ("raft", "tcp")]
    {
        let url = node[field].as_str().expect("a node has all addresses");
        assert!(url.starts_with(&format!("{scheme}://127.0.0.1:")), "{field} {url}");
    }
    devnet.event("producing").await;
    post(&node, "a=1").await;

    kill_process(pid(&node), Signal::KILL).expect("it runs");
    let exited = devnet.event("exited").await;
    assert_eq!((exited["name"].as_str(), exited["signal"].as_i64()), (Some("node1"), Some(9)));
    assert_eq!(exited["pid"], node["pid"]);
    assert!(is_alive(pid(&da)), "the rest goes on");

    let command = exited["restart"].as_str().expect("the event says how to restart");
    let mut again = Command::new("sh");
    again.arg("-c").arg(format!("exec {command}")).envs(CALM).stdin(Stdio::null()).stdout(Stdio::null());
    let mut again = again.stderr(Stdio::null()).kill_on_drop(true).spawn().expect("a shell");
    let back = devnet.listening().await;
    assert_eq!(back["pid"].as_u64(), again.id().map(u64::from), "the new process is recognised");
    devnet.event("restarted").await;
    devnet.event("producing").await;
    assert_eq!(value(&back, "a").await, "1");
    post(&back, "b=2").await;
    let before = height(&back).await;

    // The devnet also stops the manually restarted node.
    devnet.signal(Signal::TERM);
    let (rest, status) = devnet.end().await;
    assert_eq!(status.code(), Some(0), "{rest:?}");
    assert_eq!(rest.last().expect("a last line")["event"], "stopped");
    let ended = timeout(PATIENCE, again.wait()).await.expect("it was told to stop").expect("it was a child");
    assert_eq!(ended.code(), Some(0));
    assert!(!is_alive(pid(&da)), "a child was left");

    let mut devnet = Devnet::start(&home, port, &[]);
    let (da, node) = (devnet.listening().await, devnet.listening().await);
    devnet.event("producing").await;
    assert!(height(&node).await >= before, "the same home resumes the chain");
    assert_eq!((value(&node, "a").await, value(&node, "b").await), ("1".to_owned(), "2".to_owned()));
    devnet.signal(Signal::TERM);
    let (rest, status) = devnet.end().await;
    assert_eq!(status.code(), Some(0), "{rest:?}");
    assert!(!is_alive(pid(&da)) && !is_alive(pid(&node)), "a child was left");

    let (lines, status) = Devnet::start(&home, port, &["--for", "1s"]).end().await;
    assert_eq!(status.code(), Some(0), "{lines:?}");
    assert_eq!(lines.last().expect("a last line")["reason"], TIME_OVER);
    let mut started = lines.iter().filter(|line| line["event"] == "started");
    assert!(!started.any(|line| is_alive(pid(line))), "a child was left");
}

#[tokio::test]
async fn a_taken_port_is_named_before_anything_starts() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (home, port) = (directory.path().join("net"), free_ports(14));
    for offset in [0, 10, 11, 13] {
        let taken = port + offset;
        let _holder = TcpListener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, taken))).expect("it was free");
        let devnet = Devnet::start(&home, port, &[]).child.wait_with_output();
        let output = timeout(PATIENCE, devnet).await.expect("it ends").expect("it was a child");
        assert_eq!(output.status.code(), Some(75), "worth another try");
        let stderr_text = String::from_utf8_lossy(&output.stderr);
        assert!(stderr_text.contains(&format!("port {taken} (")), "{stderr_text}");
        assert!(!home.exists(), "nothing was made");
    }
}

#[tokio::test]
async fn the_text_shows_the_url_the_sample_and_the_next_step() {
    let (directory, port) = (tempfile::tempdir().expect("a temporary directory"), free_ports(14));
    let mut command = Command::new(baton());
    command
        .args(["devnet", "--sample", "--base-port", &port.to_string(), "--home"])
        .arg(directory.path().join("net"));
    command.envs(CALM).stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().expect("the program can be started");
    let mut lines = BufReader::new(child.stdout.take().expect("it is piped")).lines();
    let mut text = String::new();
    while !text.contains("first-chain.md") {
        let line = timeout(PATIENCE, lines.next_line()).await.expect(&text).expect("text").expect(&text);
        text.extend([line.as_str(), "\n"]);
    }
    assert!(text.starts_with("one URL") && text.contains("executed \"hello=world\""), "{text}");
    assert!(!text.contains("is starting") && !text.contains("is learner"), "{text}");
    let id = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?)).expect("it runs");
    kill_process(id, Signal::TERM).expect("it is a child");
    assert!(timeout(PATIENCE, child.wait()).await.expect("it ends").expect("it was a child").success());
}
