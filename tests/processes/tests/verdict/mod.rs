//! Tests that a good verdict is true, and that deadlines are announced (P14).

mod chart;
mod renewal;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use baton_transport::cluster::issuing::{Pair, Validity, make_authority, make_node};
use serde_json::{Value, json};
use signer_fixtures::{Vault, write_secret};
use sim::process::{CALM_FLAGS, Child, Link, Members, RecordStore, Wish, free_ports};
use tokio::net::{TcpListener, TcpStream};

const CAN_STOP: [&str; 5] = ["cluster", "wait", "--can-stop", "--timeout", "0s"];

fn wish(members: usize, flags: &[&str]) -> Wish {
    let flags = [&CALM_FLAGS[..], &["--node.block_time=500ms", "--da.block_time=1s"], flags].concat();
    Wish { tls: true, ..Wish::of(members, &flags) }
}

fn now() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().expect("the clock is set").as_secs()
}

fn beside_homes(members: &Members, name: &str) -> PathBuf {
    members.home(0).root().with_file_name(name)
}

/// Replaces a member's certificate by one that ends after `seconds`.
fn certify(members: &Members, number: usize, authority: &Pair, seconds: u64) {
    let (name, validity) = (members.name(number), Validity { from: now() - 600, to: now() + seconds });
    let own = make_node(authority, name, &[], validity).expect("a certificate");
    for (file, text) in [("ca.pem", &authority.cert), ("node.pem", &own.cert), ("node.key", &*own.key)] {
        write_secret(&beside_homes(members, &format!("{name}-tls")).join(file), text);
    }
}

/// Waits until a command on a member prints `text`.
async fn until_prints(members: &Members, number: usize, words: &[&str], text: &str) {
    members.until(text, || async { members.command(number, words).await.1.contains(text) }).await;
}

async fn until_spare(members: &Members, count: u64) {
    for number in 0..3 {
        let holds = || async { members.complete_status(number).await["cluster"]["spare_voters"] == count };
        members.until("the number of spare voters", holds).await;
    }
}

/// Returns an entry of a member's list, or null.
async fn deadline(members: &Members, number: usize, kind: &str, subject: &str) -> Value {
    let status = members.status(number).await.unwrap_or_default();
    let mut all = status["deadlines"].as_array().into_iter().flatten();
    all.find(|one| one["kind"] == kind && one["subject"] == subject).cloned().unwrap_or_default()
}

async fn until_ready(members: &Members, number: usize) {
    let is_ready =
        || async { members.answer(number, "/health/ready").await.is_some_and(|(code, _)| code == 200) };
    members.until("readiness", is_ready).await;
}

async fn fail_over(members: &mut Members) {
    let leader = members.leader().await;
    members.kill(leader).await;
    members.reach(members.height().await + 3).await;
    members.start(leader, &[]);
    until_ready(members, leader).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_member_may_stop_while_new_connections_fail() {
    let mut members = Members::new(wish(3, &[])).await;
    let [authority, other] = [(); 2].map(|()| make_authority(Validity::days(now(), 999)).unwrap());
    (0..3).for_each(|number| certify(&members, number, &authority, 600));
    members.start_all().await;
    until_spare(&members, 1).await;
    members.reach_everywhere(2).await;

    write_secret(&beside_homes(&members, &format!("{}-tls", members.name(0))).join("node.pem"), "damaged");
    for words in [&CAN_STOP[..], &["cluster", "status"]] {
        until_prints(&members, 0, words, "raft.tls has unusable files").await;
    }
    certify(&members, 0, &authority, 600);
    members.until("usable files", || async { members.command(0, &CAN_STOP).await.0 == Some(0) }).await;

    // These files are valid by themselves, so only a handshake shows the problem.
    let leader = members.leader().await;
    certify(&members, (leader + 1) % 3, &other, 600);
    until_prints(&members, leader, &["cluster", "status"], "connections: cannot connect to").await;
    assert_eq!(members.command(leader, &CAN_STOP).await.0, Some(75));

    (0..3).for_each(|number| certify(&members, number, &authority, 15));
    for number in 0..3 {
        until_prints(&members, number, &["cluster", "status"], "a certificate of raft.tls has expired").await;
        let caught_up = ["cluster", "wait", "--caught-up", "--timeout", "0s"];
        until_prints(&members, number, &caught_up, "certificate has expired").await;
    }
    until_spare(&members, 0).await;
    for number in 0..3 {
        assert_eq!(members.command(number, &CAN_STOP).await.0, Some(75));
        until_ready(&members, number).await;
    }
    let metrics = members.answer(0, "/metrics").await.unwrap().1;
    assert!(metrics.contains(r#"kind="certificate",subject="raft.tls",urgency="page""#), "{metrics}");
    until_prints(&members, 0, &["doctor"], "warn  takeover").await;

    (0..3).for_each(|number| certify(&members, number, &authority, 600));
    until_spare(&members, 1).await;
    fail_over(&mut members).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_learner_without_da_is_not_promoted() {
    let mut members = Members::new(Wish { later: 1, ..wish(1, &[]) }).await;
    let link = Link::to(members.da_url().trim_start_matches("http://").parse().unwrap()).await;
    members.set_flags(1, &["--evnode.da.address", &format!("http://{}", link.address())]);
    members.start(0, &[]);
    members.reach(1).await;
    members.start(1, &[]);
    until_ready(&members, 1).await;
    drop(link);
    until_prints(&members, 0, &["cluster", "promote", "n1", "--dry-run"], "n1 cannot take over (da: ").await;
    until_ready(&members, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_that_cannot_be_renewed_is_announced() {
    let Some(vault) = Vault::start() else {
        return sim::skip("a_token_that_cannot_be_renewed_is_announced", "vault", "BATON_VAULT is not set");
    };
    vault.create_key("k");
    let flags = format!(
        "--signer.signer_type=vault --signer.vault.key=k --signer.data_key_from=1 --signer.vault.address={} \
         --signer.vault.ca_file={} --signer.vault.token_file={}",
        vault.tls_address(),
        vault.ca_file().display(),
        vault.token_file().display()
    );
    let mut members = Members::new(wish(1, &Vec::from_iter(flags.split(' ')))).await;
    // A token that has ten minutes left of its 30 days. Its policy allows a lookup, but no renewal.
    let policy = r#"path "auth/token/renew-self" { capabilities = ["deny"] }"#;
    vault.write("sys/policies/acl/final", &json!({ "policy": policy }));
    let created = vault.write("auth/token/create", &json!({ "policies": ["baton", "final"], "ttl": "720h" }));
    let token = created["auth"]["client_token"].as_str().unwrap();
    vault.write("auth/token/renew", &json!({ "token": token, "increment": "10m" }));
    write_secret(&vault.token_file(), token);
    until_prints(&members, 0, &["doctor"], "a token of signer expires in").await;
    members.start_all().await;
    let reaches =
        async |kind: &str, urgency: &str| deadline(&members, 0, kind, "signer").await["urgency"] == urgency;
    members.until("an urgent deadline", || reaches("token", "page")).await;
    members.until("Vault's certificate", || reaches("certificate", "none")).await;

    // This one may only renew itself.
    write_secret(&vault.token_file(), &vault.create_token("10m"));
    members.until("the end of the alert", || reaches("token", "none")).await;
    assert!(fs::read_to_string(members.log(0)).unwrap().contains("a token of signer expires in"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_etcd_at_its_quota_is_announced() {
    let Some(programs) = RecordStore::programs("an_etcd_at_its_quota_is_announced") else { return };
    announce_a_full_etcd(&programs, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_etcd_with_its_own_http_port_is_readable() {
    let Some(programs) = RecordStore::programs("an_etcd_with_its_own_http_port_is_readable") else { return };
    announce_a_full_etcd(&programs, true).await;
}

/// Returns a port that passes only HTTP/2 on to `etcd`, as with `--listen-client-http-urls`, which older versions lack.
async fn only_grpc(etcd: u16) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("it is bound").port();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut preface = [0; 3];
                client.peek(&mut preface).await.ok().filter(|_| &preface == b"PRI")?;
                let mut server = TcpStream::connect(("127.0.0.1", etcd)).await.ok()?;
                tokio::io::copy_bidirectional(&mut client, &mut server).await.ok()
            });
        }
    });
    port
}

async fn announce_a_full_etcd(programs: &Path, is_grpc_only: bool) {
    let (directory, port) = (tempfile::tempdir().expect("a directory"), free_ports(2));
    let [url, peer] = [port, port + 1].map(|port| format!("http://127.0.0.1:{port}"));
    let flags = format!(
        "--data-dir={}/etcd --listen-client-urls={url} --advertise-client-urls={url} --listen-peer-urls={peer} \
         --initial-advertise-peer-urls={peer} --initial-cluster=default={peer} --quota-backend-bytes=8192",
        directory.path().display()
    );
    let flags = Vec::from_iter(flags.split(' ').map(str::to_owned));
    let _etcd = Child::of(&programs.join("etcd"), "etcd", &flags, &[], &directory.path().join("log"));
    let port = if is_grpc_only { only_grpc(port).await } else { port };
    let mut members = Members::new(wish(2, &[&format!("--raft.record.url=etcd://127.0.0.1:{port}/k")])).await;
    members.start_all().await;
    until_prints(&members, 0, &["cluster", "status"], "record has run out of space").await;
    let is_zero = |line: &str| line.starts_with("evnode_deadline_unreadable_sources") && line.ends_with(" 0");
    let is_read =
        || async { members.answer(0, "/metrics").await.is_some_and(|(_, text)| text.lines().any(is_zero)) };
    members.until("all sources to be readable", is_read).await;
}
