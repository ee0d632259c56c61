//! Tests the steps of deployment scripts that were written for other releases, or for ev-node.

use std::fs;

use serde_json::Value;

use super::{FOUNDER, Homes};

/// The settings of a new sequencer, from each release that has `baton doctor`. These files never change.
const RELEASES: [&str; 4] = [
    include_str!("releases/0.2.0.yaml"),
    include_str!("releases/0.3.0.yaml"),
    include_str!("releases/0.4.0.yaml"),
    include_str!("releases/0.5.0.yaml"),
];

fn write_settings(homes: &Homes, node: u16, text: &str) {
    let file = homes.home(node).config();
    fs::create_dir_all(file.with_file_name("")).expect("a directory is made");
    fs::write(file, text).expect("a file is written");
}

/// Returns the findings that fail `doctor --strict`, without those that depend on this machine.
async fn objections(homes: &Homes, node: u16, flags: &str) -> Vec<Value> {
    let ports = "--rpc.address 127.0.0.1:0 --p2p.listen_address= --kv.listen= --eth.address=";
    let line = format!("doctor --strict --json --home n{node} {} {ports} {flags}", homes.da());
    let (_, stdout, stderr) = homes.run(&line).await;
    let report: Value = serde_json::from_str(&stdout).unwrap_or_else(|_| panic!("{stderr}"));
    let of_machine = ["clock", "disk space", "disk sync", "open files"];
    let objects = |finding: &&Value| {
        (finding["level"] == "warning" || finding["level"] == "failure")
            && of_machine.iter().all(|check| finding["check"] != *check)
    };
    report["findings"].as_array().expect("a list").iter().filter(objects).cloned().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_strict_doctor_passes_the_home_of_each_release() {
    let homes = Homes::new();
    let da = ("127.0.0.1", homes.port);
    homes.until(0, "DA", || async { tokio::net::TcpStream::connect(da).await.is_ok() }).await;
    for (node, settings) in (0..).zip(RELEASES) {
        write_settings(&homes, node, settings);
        homes.init(node, &format!("--fund-dev-accounts {}", homes.da())).await;
        let found = objections(&homes, node, "").await;
        assert!(found.is_empty(), "{settings}{found:#?}");
        let found = objections(&homes, node, "--engine.kv_roots=testapp").await;
        assert_eq!(found.len(), 1, "{settings}{found:#?}");
    }

    let new = u16::try_from(RELEASES.len()).expect("there are few releases");
    homes.init(new, &format!("--signer.passphrase_file passphrase {}", homes.da())).await;
    let found = objections(&homes, new, "").await;
    assert!(found.is_empty(), "{found:#?}");
}

/// `released_stores` starts whole homes, but only those of the last release.
#[tokio::test(flavor = "multi_thread")]
async fn the_settings_of_each_release_start() {
    let homes = Homes::new();
    for (node, settings) in (0..).zip(RELEASES) {
        write_settings(&homes, node, settings);
        let chain = format!("{} --da.namespace chain{node} --da.block_time 100ms", homes.da());
        homes.init(node, &format!("--fund-dev-accounts {chain}")).await;
        let ports =
            format!("--rpc.address 127.0.0.1:{} --p2p.listen_address= --eth.address=", homes.port(node, 0));
        let key = homes.path("passphrase");
        let flags =
            format!("{chain} {ports} --node.block_time 50ms --signer.passphrase_file {}", key.display());
        let _node = homes.start(node, &flags);
        homes.until(node, "blocks", || async { homes.tip(node).await >= 3 }).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stray_settings_do_not_change_a_known_engine() {
    let homes = Homes::new();
    homes.init(0, &format!("{FOUNDER} {}", homes.member(0))).await;
    let stray = format!("--evm.engine_url http://127.0.0.1:{}", homes.port(7, 0));
    let founder = homes.start(0, "");
    homes.follows(0).await;
    let copied = format!(
        "--node.aggregator=false --genesis n0/config/genesis.json --da.namespace headers {}",
        homes.da()
    );
    let in_file = "da: { namespace: headers, data_namespace: bodies }\nnode: { aggregator: false }\n";
    for node in [4, 5, 6] {
        write_settings(&homes, node, in_file);
    }
    for (node, flags) in [
        (1, homes.joiner(1)),
        (2, format!("{} {stray}", homes.follower())),
        (3, format!("{copied} {stray}")),
        (4, format!("{} {stray}", homes.follower())),
        (5, format!("{copied} {stray}")),
        (6, homes.follower()),
    ] {
        homes.init(node, &flags).await;
        prints(&homes, node, &format!("config show {stray}"), "engine.kind: \"kv\"").await;
    }

    // The engine stays known after the loss of the store.
    founder.kill().await;
    let founder = homes.start(0, &stray);
    homes.follows(0).await;
    founder.kill().await;
    fs::remove_dir_all(homes.home(0).store()).expect("it has a store");
    prints(&homes, 0, &format!("config show {stray}"), "engine.kind: \"kv\"").await;
}

/// Repeats a command on a node's home until it prints `text`.
async fn prints(homes: &Homes, node: u16, command: &str, text: &str) {
    let line = format!("{command} --home n{node}");
    homes.until(node, text, || async { homes.run(&line).await.1.contains(text) }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn any_node_joins_until_the_operator_names_a_member() {
    let homes = Homes::new();
    homes.init(0, &format!("{} {}", FOUNDER.replace("--raft.roster=", ""), homes.member(0))).await;
    let _founder = homes.start(0, "");
    homes.follows(0).await;
    homes.init(1, &homes.joiner(1)).await;
    let _learner = homes.start(1, "");
    homes.follows(1).await;
    prints(&homes, 0, "doctor", "run `baton cluster roster admission named`").await;
    prints(&homes, 1, "cluster roster admit n1", "admission named\nadmit n0=0\nadmit n1=0\n").await;
    prints(&homes, 0, "doctor", "only named members can join").await;
    homes.init(2, &homes.joiner(2)).await;
    let _unnamed = homes.start(2, "");
    prints(&homes, 2, "doctor", "n2 is not in the roster").await;
    prints(&homes, 2, "doctor", "needs a running member").await;
}

/// Runs a bare `init` for `n1`. Returns the flags for its start.
async fn bare_home(homes: &Homes) -> String {
    let (code, _, stderr) = homes.run("init --home n1").await;
    assert!(code == 0 && stderr.contains("assuming a full node"), "{stderr}");
    assert!(homes.home(1).node_key().exists());
    format!(
        "{} --evnode.da.namespace headers --evnode.da.data_namespace bodies --da.block_time 100ms \
         --rpc.address 127.0.0.1:{} --p2p.listen_address /ip4/127.0.0.1/tcp/{} --kv.listen= --eth.address=",
        homes.da(),
        homes.port(1, 0),
        homes.port(1, 2)
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bare_home_follows_with_an_appended_da_start_height() {
    let homes = Homes::new();
    homes.init(0, &format!("{FOUNDER} {}", homes.member(0))).await;
    let _founder = homes.start(0, "");
    let flags = bare_home(&homes).await;
    let genesis = fs::read_to_string(homes.home(0).genesis()).expect("init made one");
    let append = |entry: &str| {
        fs::write(homes.home(1).genesis(), genesis.replace('}', &format!(",{entry}}}")))
            .expect("a file is written");
    };
    for (height, assumed) in [(0, "repeats da_start_height"), (1, "da_start_height has changed")] {
        append(&format!(r#""da_start_height":{height}"#));
        let node = homes.start(1, &flags);
        homes.follows(1).await;
        let is_logged = || async { fs::read_to_string(homes.log(1)).is_ok_and(|log| log.contains(assumed)) };
        homes.until(1, assumed, is_logged).await;
        node.kill().await;
    }
    append(r#""da_start_height":1,"chain_id":"other""#);
    homes.start_refuses(1, &flags, "the store belongs to").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bare_home_takes_its_engine_from_ev_nodes_flags() {
    let homes = Homes::new();
    homes.init(0, &format!("{FOUNDER} {}", homes.member(0))).await;
    let flags = bare_home(&homes).await;
    fs::copy(homes.home(0).genesis(), homes.home(1).genesis()).expect("init made one");
    let (code, _, stderr) = homes.run(&format!("config check --home n1 {flags}")).await;
    assert_eq!(code, 0, "{stderr}");
    // Only `engine-api` reads the secret, which it does before it connects.
    let (hash, url) = ("11".repeat(32), format!("http://127.0.0.1:{}", homes.port(2, 0)));
    let flags = format!("{flags} --evm.engine-url {url} --evm.eth-url {url}");
    let flags = format!("{flags} --evm.jwt-secret-file missing.hex --evm.genesis-hash 0x{hash}");
    homes.start_refuses(1, &flags, "missing.hex").await;
}
