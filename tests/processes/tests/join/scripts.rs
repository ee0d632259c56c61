//! Tests the steps of deployment scripts that were written for other releases, or for ev-node.

use std::fs;

use super::{FOUNDER, Homes};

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
