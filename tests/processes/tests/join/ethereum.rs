//! Nodes that join an Ethereum chain, by address or with copied files.

use std::fs;
use std::path::PathBuf;

use baton_evm_engine::rules::genesis;
use baton_messages::types::Hash;
use serde_json::{Value, json};

use super::{FOUNDER, Homes};

const COPIED: &str = "--genesis n0/config/genesis.json --da.namespace headers --da.data_namespace bodies";

impl Homes {
    fn eth_genesis(&self, node: u16) -> PathBuf {
        self.home(node).root().join("config/eth-genesis.json")
    }

    /// Writes an Ethereum genesis into a home, which need not exist.
    fn put_eth_genesis(&self, node: u16, padding: usize, edit: impl FnOnce(&mut Value)) {
        let mut file = serde_json::from_str(&genesis::new(4242, &[])).expect("it is JSON");
        edit(&mut file);
        fs::create_dir_all(self.home(node).root().join("config")).expect("a directory");
        fs::write(self.eth_genesis(node), format!("{}{file}", " ".repeat(padding)))
            .expect("a file is written");
    }

    /// Issues a certificate, and returns the flags of a voter that uses it.
    async fn certified(&self, node: u16, authority: &str) -> String {
        if !self.path(authority).exists() {
            assert_eq!(self.run(&format!("tls ca --out {authority}")).await.0, 0);
        }
        let out = format!("{authority}-n{node}");
        assert_eq!(self.run(&format!("tls node n{node} --ca {authority} --out {out}")).await.0, 0);
        let (voter, out) = (self.voter(node), self.path(&out).display().to_string());
        format!(
            "{voter} --raft.tls.ca {out}/ca.pem --raft.tls.cert {out}/node.pem --raft.tls.key {out}/node.key"
        )
    }
}

#[tokio::test]
async fn every_kind_of_node_joins_with_an_address() {
    let homes = Homes::new();
    // The file needs three replies.
    homes.put_eth_genesis(0, 2 << 20, |_| {});
    let key = format!("{} --signer.passphrase_file passphrase", homes.da());
    let chain = "--engine.kind evm --eth.min_tip 7 --eth.keep_states 500 --da.auth_token a-secret-token";
    homes.init(0, &format!("{FOUNDER} {chain} {key} {}", homes.certified(0, "ca").await)).await;
    let join = format!("--member --join {}", homes.cluster_address(0));
    let member = format!("{join} --signer-from n0 {key} {}", homes.certified(1, "ca").await);
    homes.init_refuses(1, &member, 75, "start that node").await;
    let _founder = homes.start(0, "");
    homes.follows(0).await;

    let (profile, (_, pin, _)) = (homes.get(0, "/profile").await, homes.run("profile --home n0").await);
    assert_eq!(pin.trim(), Hash::of(profile.as_bytes()).to_string());
    assert!(
        !["a-secret-token", "127.0.0.1", "passphrase"].iter().any(|local| profile.contains(local)),
        "{profile}"
    );
    homes.init_refuses(1, &format!("{member} --profile-hash {}", Hash::of(b"other")), 78, pin.trim()).await;
    homes.init_refuses(1, &format!("{member} --engine.kind kv"), 78, "engine.kind is \"kv\"").await;
    let foreign = format!("{join} --signer-from n0 {key} {}", homes.certified(1, "other-ca").await);
    homes.init_refuses(1, &foreign, 78, "certificate").await;

    assert!(!homes.init(1, &format!("{member} --profile-hash {pin}")).await.contains("was trusted"));
    homes.init(2, &format!("{join} --witness {}", homes.certified(2, "ca").await)).await;
    assert!(homes.init(3, &homes.follower()).await.contains("was trusted"));
    homes.init(4, &format!("--node.light --p2p.peers {}", homes.peer_address(0))).await;
    let names = ["engine.kind", "da.data_namespace", "eth.min_tip", "eth.keep_states", "da.auth_token"];
    for node in [1, 3] {
        assert_eq!(homes.settings(node, names), ["evm", "bodies", "7", "500", ""]);
        assert!(fs::read(homes.eth_genesis(node)).unwrap() == fs::read(homes.eth_genesis(0)).unwrap());
    }
    assert_eq!(homes.settings(2, ["raft.heartbeat_timeout"]), ["2s"]);
    assert!(!homes.eth_genesis(2).exists() && !homes.eth_genesis(4).exists());

    let _nodes = [1, 2, 3, 4].map(|node| homes.start(node, ""));
    homes.is_eligible(1).await;
    for node in 2..=4 {
        homes.follows(node).await;
    }
    assert_eq!(homes.run("profile --home n1").await.1, pin);
    let through_witness =
        format!("{} --witness --member --join {}", homes.certified(5, "ca").await, homes.cluster_address(2));
    homes.init_refuses(5, &through_witness, 78, "use another node").await;
}

#[tokio::test]
async fn copied_files_of_an_ethereum_chain_make_ethereum_nodes() {
    let homes = Homes::new();
    homes.init(0, &format!("{FOUNDER} --engine.kind evm --fund-dev-accounts {}", homes.member(0))).await;
    homes.init(1, &format!("{} {COPIED}", homes.joiner(1))).await;
    fs::remove_file(homes.home(0).config()).unwrap();
    homes.init(2, &format!("{} {COPIED}", homes.joiner(2))).await;
    homes.init(3, &format!("{} {COPIED}", homes.follower())).await;
    for node in 1..=3 {
        assert_eq!(homes.settings(node, ["engine.kind"]), ["evm"]);
        assert_eq!(fs::read(homes.eth_genesis(node)).unwrap(), fs::read(homes.eth_genesis(0)).unwrap());
    }

    let (code, _, stderr) = homes.run("config check --home n1").await;
    assert!(code == 0 && stderr.contains("eth-genesis.json"), "{stderr}");
    homes.put_eth_genesis(1, 0, |file| file["config"]["londonBlock"] = json!(5));
    let (code, _, stderr) = homes.run("config check --home n1").await;
    assert!(code == 78 && stderr.contains("config.londonBlock"), "{stderr}");
    fs::remove_file(homes.eth_genesis(1)).unwrap();
    let (code, _, stderr) = homes.run("config check --home n1").await;
    assert!(code == 78 && stderr.contains("does not exist"), "{stderr}");
}

#[tokio::test]
async fn a_member_with_an_external_client_gets_no_secret() {
    let homes = Homes::new();
    fs::write(homes.path("jwt"), "5e".repeat(32)).unwrap();
    // The client's URLs name a reserved port at which nothing listens.
    let url = format!("http://127.0.0.1:{}", homes.port(7, 0));
    let client = format!("--evm.jwt_secret_file jwt --evm.eth_url {url} --evm.engine_url {url}");
    let hash = format!("0x{}", "ab".repeat(32));
    let chain = format!("--engine.kind engine-api --evm.dialect testing --evm.genesis_hash {hash}");
    let founder = FOUNDER.replace("--node.block_time 50ms", "");
    homes.init(0, &format!("{founder} {chain} {client} {}", homes.member(0))).await;
    let _founder = homes.start(0, "");
    homes.until(0, "its profile", || async { homes.json(0, "/profile").await.is_object() }).await;
    let profile = homes.get(0, "/profile").await;
    assert!(!profile.contains("jwt") && !profile.contains("5e5e5e"), "{profile}");

    homes.init(1, &format!("{} {client}", homes.joiner(1))).await;
    homes.init(2, &format!("{} {client} {COPIED}", homes.joiner(2))).await;
    for node in [1, 2] {
        let names = ["engine.kind", "evm.dialect", "evm.genesis_hash"];
        assert_eq!(homes.settings(node, names), ["engine-api", "testing", &hash]);
    }
    let fees = format!("--evm.fee_recipient 0x{}", "01".repeat(20));
    homes.start_refuses(1, &fees, "evm.fee_recipient is").await;
}

#[tokio::test]
async fn a_new_node_that_differs_is_refused_by_name() {
    let homes = Homes::new();
    homes.put_eth_genesis(0, 0, |_| {});
    homes.init(0, &format!("{FOUNDER} --engine.kind evm {}", homes.member(0))).await;
    homes.init(1, &format!("{} {COPIED}", homes.joiner(1))).await;
    homes.init(2, &format!("{} {COPIED} {}", homes.follower(), homes.da())).await;
    let _founder = homes.start(0, "");
    homes.follows(0).await;
    for node in [1, 2] {
        homes
            .start_refuses(node, "--engine.kind kv", r#"engine.kind is "kv", but the chain has "evm""#)
            .await;
        homes.start_refuses(node, "--da.data_namespace other", "da.data_namespace is \"other\"").await;
        homes.put_eth_genesis(node, 0, |file| file["config"]["chainId"] = json!(7));
        homes.start_refuses(node, "", "eth-genesis.json has chain id 7").await;
        homes.put_eth_genesis(node, 0, |file| file["extraData"] = json!("0x01"));
        homes.start_refuses(node, "", "eth-genesis.json has other accounts or another block 0").await;
        // Other bytes with the same meaning are no difference.
        homes.put_eth_genesis(node, 1, |_| {});
        fs::remove_file(homes.log(node)).unwrap();
    }
    homes.start_refuses(1, "--da.forced_inclusion_namespace f", "da.forced_inclusion_namespace").await;
    fs::remove_file(homes.log(1)).unwrap();
    // The field is absent while Raft replies late.
    let has_no_learners = || async {
        let learners = homes.json(0, "/raft/node").await["learners"].clone();
        assert!(learners.is_null() || learners == json!([]), "{learners}");
        learners.is_array()
    };
    homes.until(0, "its list of learners", has_no_learners).await;

    let _corrected = [1, 2].map(|node| homes.start(node, ""));
    homes.is_eligible(1).await;
    homes.follows(2).await;

    // A node that reads only DA has no node to compare with.
    homes.init(3, &format!("--node.aggregator=false {COPIED} {} --engine.kind kv", homes.da())).await;
    homes.ends(3, homes.start(3, ""), 70, "engine.kind").await;
}

#[tokio::test]
async fn a_node_that_starts_before_the_founder_is_refused_too() {
    let homes = Homes::new();
    let peers = format!("--raft.peers n0@{},n1@{}", homes.cluster_address(0), homes.cluster_address(1));
    homes
        .init(0, &format!("{FOUNDER} --engine.kind evm --fund-dev-accounts {} {peers}", homes.member(0)))
        .await;
    homes
        .init(1, &format!("{} {peers} --member --signer-from n0 {COPIED} --engine.kind kv", homes.member(1)))
        .await;
    homes.init(2, &format!("{} {COPIED} --engine.kind kv", homes.follower())).await;
    let [member, follower] = [1, 2].map(|node| homes.start(node, ""));
    for node in [1, 2] {
        homes.until(node, "its start", || async { homes.json(node, "/status").await.is_object() }).await;
    }
    let _founder = homes.start(0, "");
    homes.ends(1, member, 78, "engine.kind is \"kv\"").await;
    homes.ends(2, follower, 78, "engine.kind is \"kv\"").await;

    // No cluster has formed with the refused member, so a new home can take its place.
    fs::remove_dir_all(homes.home(1).root()).unwrap();
    fs::remove_file(homes.log(1)).unwrap();
    homes.init(1, &format!("{} {peers} --member --signer-from n0", homes.member(1))).await;
    let _member = homes.start(1, "");
    homes.is_eligible(1).await;
}

#[tokio::test]
async fn a_genesis_with_a_private_key_is_not_sent() {
    let homes = Homes::new();
    let account = json!({ "balance": "0x1", "secretKey": format!("0x{}", "07".repeat(32)) });
    homes.put_eth_genesis(0, 0, |file| file["alloc"][format!("0x{}", "99".repeat(20))] = account);
    homes.init(0, &format!("{FOUNDER} --engine.kind evm {}", homes.member(0))).await;
    let _founder = homes.start(0, "");
    homes.follows(0).await;
    homes.init_refuses(1, &homes.follower(), 78, "private key").await;
    homes.init_refuses(1, &homes.joiner(1), 78, "private key").await;
    fs::create_dir_all(homes.home(1).root().join("config")).unwrap();
    fs::copy(homes.eth_genesis(0), homes.eth_genesis(1)).unwrap();
    homes.init(1, &homes.joiner(1)).await;
}
