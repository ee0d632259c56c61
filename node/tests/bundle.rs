//! Tests of `baton bundle` on a stopped home, and with a node that has only the routes of 0.4.0.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Output};

use baton_web::admin::status::{Line, Status};
use serde_json::json;

/// Every planted secret contains this text.
const PLANTED: &str = "PLANTED";

/// Secrets that only their value reveals: from settings, URLs, the environment and key files.
const KNOWN: [&str; 11] = [
    "PLANTED-overridden",
    "PLANTED-variable",
    "PLANTED-flag",
    "PLANTED-aws",
    "PLANTED-url-password",
    "PLANTED-url-path-0123",
    "PLANTED pass phrase",
    "PLANTED-vault",
    "PLANTEDnodekey",
    "PLANTEDsignerkey",
    "PLANTEDtlskey0123456789",
];

/// Secrets of other machines, which only their form reveals.
const UNKNOWN: &str = "https://u:PLANTED1@other/PLANTED2?k=PLANTED3 token=PLANTED4 Bearer PLANTED5 eyJPLANTED.e30.c2ln \
                       -----BEGIN PRIVATE KEY-----PLANTED6-----END PRIVATE KEY-----";

fn bundle(directory: &Path, args: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_baton"));
    command
        .current_dir(directory)
        .env_clear()
        .args(["bundle", "--home", "home", "--output", "b.tar"])
        .args(args);
    command.env("BATON_DA_AUTH_TOKEN", KNOWN[1]).env("AWS_SECRET_ACCESS_KEY", KNOWN[3]).output().unwrap()
}

/// Answers one request with each body, and returns the address.
#[allow(clippy::disallowed_methods, reason = "the server of a test")]
fn serve(bodies: Vec<String>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for body in bodies {
            let (mut stream, _) = listener.accept().unwrap();
            BufReader::new(&stream)
                .lines()
                .map(Result::unwrap)
                .take_while(|line| !line.is_empty())
                .for_each(drop);
            let length = body.len();
            write!(stream, "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}")
                .unwrap();
        }
    });
    address
}

#[test]
fn a_bundle_names_the_cause_and_has_no_secret() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    let write = |name: &str, text: &str| fs::write(root.join(name), text).unwrap();
    let leak = format!("{} {UNKNOWN}", KNOWN.join(" "));
    fs::create_dir_all(root.join("home/config")).unwrap();
    // Another node has taken the stopped node's port.
    let stranger = serve(vec![json!({ "node_id": "stranger" }).to_string()]);
    let settings = format!(
        "da:\n  auth_token: {}\n  address: https://me:{}@127.0.0.1:1/{}\nrpc:\n  address: {stranger}\n\
         raft:\n  node_id: n1\n  tls:\n    key: tls.key\n\
         signer:\n  passphrase_file: passphrase\n  vault:\n    token_file: vault\n",
        KNOWN[0], KNOWN[4], KNOWN[5]
    );
    write("home/config/evnode.yaml", &settings);
    write("passphrase", &format!("{}\n", KNOWN[6]));
    write("vault", KNOWN[7]);
    write("home/config/node_key.json", &json!({ "priv_key": KNOWN[8] }).to_string());
    write("home/config/signer.json", &json!({ "priv_key_encrypted": KNOWN[9] }).to_string());
    write("tls.key", &format!("-----BEGIN PRIVATE KEY-----\n{}\n-----END PRIVATE KEY-----\n", KNOWN[10]));
    let event =
        json!({ "time": "2026-01-01T00:00:01Z", "event": "command", "command": format!("pause {leak}") });
    write("home/audit-events.jsonl", &format!("{event}\n{{\"torn"));
    write("n1.log", &format!("2026-01-01T00:00:03Z ERROR store: failed {leak}\nbaton: the disk is full\n"));

    let members = ["n1", "n2", "n3"].map(|name| Line { name: name.to_owned(), ..Line::default() }).to_vec();
    let status = json!({
        "node_id": "n2",
        "version": "0.4.0",
        "ready": false,
        "reasons": [format!("no leader {leak}")],
        "cluster": Status { node: "n2".to_owned(), members, ..Status::default() },
        "events": [{ "time": 1_767_225_602_000_000_000_u64, "event": "fork", "reason": leak }],
    });
    let old = serve(vec![status.to_string(), format!("errors{{cause=\"{leak}\"}} 1\n")]);

    let output = bundle(root, &["--rpc", &old, "--log", "n1.log", "--archive.secret_access_key", KNOWN[2]]);
    let (summary, errors) =
        (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{errors}");
    for wanted in
        ["NO LEADER", "n1: the node is stopped", "n2: version 0.4.0", "member n3: ", "the disk is full"]
    {
        assert!(summary.contains(wanted), "{wanted} is not in {summary}");
    }
    let archive = fs::read_to_string(root.join("b.tar")).unwrap();
    for text in [archive.as_str(), &*summary, &*errors] {
        assert_eq!(text.lines().find(|line| line.contains(PLANTED)), None);
    }
    assert!(!archive.contains("stranger"));

    let tar = |args: &[&str]| {
        let output = Command::new("tar").current_dir(root).args(args).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let listing = tar(&["-tf", "b.tar"]);
    let paths: Vec<_> = listing.lines().collect();
    assert_eq!(tar(&["-xOf", "b.tar", paths[0]]), summary);
    let timeline = tar(&["-xOf", "b.tar", paths[1]]);
    let sources: Vec<_> = timeline.lines().map(|line| line.split("  ").nth(1).unwrap()).collect();
    assert_eq!(sources, ["n1", "n2", "n1.log"]);
    for file in ["1-n1/settings.txt", "1-n1/events.jsonl", "2-n2/status.json", "2-n2/metrics.txt"] {
        assert!(listing.contains(file), "{file} is not in {listing}");
    }

    // A status with fields of another type is still collected.
    let newer = serve(vec![
        json!({ "node_id": "n2", "ready": true, "tip": "unheard of" }).to_string(),
        String::new(),
    ]);
    fs::remove_file(root.join("b.tar")).unwrap();
    let summary = String::from_utf8(bundle(root, &["--rpc", &newer]).stdout).unwrap();
    assert!(summary.contains("n2: the summary of its status: invalid type"), "{summary}");
    assert!(fs::read_to_string(root.join("b.tar")).unwrap().contains("unheard of"));

    // Settings that cannot be read are a finding, and their secrets are still known.
    write("home/config/evnode.yaml", &format!("da:\n  auth_token: {}\n  typo: 1\n", KNOWN[0]));
    write("home/audit-events.jsonl", &json!({ "event": "command", "command": KNOWN[0] }).to_string());
    assert_eq!(bundle(root, &[]).status.code(), Some(64), "the file exists");
    fs::remove_file(root.join("b.tar")).unwrap();
    assert!(bundle(root, &[]).status.success());
    let archive = fs::read_to_string(root.join("b.tar")).unwrap();
    assert!(archive.contains("the settings are invalid") && !archive.contains(PLANTED), "{archive}");
}
