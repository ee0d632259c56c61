//! `baton init` with a source that runs an earlier version, or whose replies are wrong.

use std::fs;
use std::sync::Arc;

use baton_messages::types::Hash;
use baton_runtime::profile::{FileDigest, History, Profile, Reply, Request, Standing};
use baton_transport::cluster::hello::{Cause, Refusal};
use baton_transport::inquiry::Responder;
use baton_transport::p2p;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::net::TcpListener;

use super::{FOUNDER, Homes};

#[tokio::test]
async fn a_member_of_an_earlier_version_is_named_as_such() {
    let homes = Homes::new();
    homes.init(0, &format!("{FOUNDER} {}", homes.member(0))).await;
    let listener = TcpListener::bind(homes.cluster_address(0)).await.unwrap();
    let earlier = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        Refusal::new(Cause::Malformed, "unknown connection class").frame().write(&mut stream).await.unwrap();
        tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.ok();
    };
    let joiner = homes.joiner(1);
    tokio::join!(
        earlier,
        homes.init_refuses(1, &joiner, 78, "earlier version, which sends neither: copy the files")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_profile_creates_no_file_and_no_other_setting() {
    let homes = Homes::new();
    homes.init(0, &format!("{FOUNDER} {}", homes.member(0))).await;
    let honest = Profile {
        amendments: None,
        genesis: fs::read_to_string(homes.home(0).genesis()).unwrap(),
        settings: [("engine.kind".into(), "kv".into())].into(),
        file: None,
        proposer: None,
    };
    let served = Arc::new(Mutex::new(honest.clone()));
    let responder: Responder = {
        let served = Arc::clone(&served);
        Arc::new(move |request| match serde_json::from_slice(request).unwrap() {
            Request::Amendments { .. } => Err("the chain has no amendments".to_owned()),
            Request::File { .. } => Ok(Bytes::from_static(b"{}")),
            Request::Profile => {
                let profile = serde_json::to_string(&*served.lock()).unwrap();
                let reply = Reply {
                    profile,
                    standing: Standing::Established,
                    history: History::default(),
                    proposer: None,
                };
                Ok(serde_json::to_vec(&reply).unwrap().into())
            }
        })
    };
    let config = p2p::Config {
        listen: format!("/ip4/127.0.0.1/tcp/{}", homes.port(0, 2)).parse().unwrap(),
        peers: vec![],
        blocked: Default::default(),
        discovers: false,
        headers_only: false,
    };
    let key = baton_runtime::keys::node_key(&homes.home(0)).unwrap();
    let _peer = p2p::open(&config, &key, "joined", Default::default(), Some(responder), Default::default())
        .await
        .unwrap();

    let with = |settings: &[(&str, &str)]| {
        let mut profile = honest.clone();
        profile
            .settings
            .extend(settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        profile
    };
    let ethereum = |file| Profile { file, ..with(&[("engine.kind", "evm")]) };
    let wrong = [
        (Profile { genesis: "{}".to_owned(), ..honest.clone() }, 78, "invalid reply"),
        (with(&[("da.namespace", "a\"\ndb_path: \"x")]), 78, "da.namespace"),
        (with(&[("node.block_time", "soon")]), 78, "node.block_time"),
        (with(&[("engine.kind", "abacus")]), 78, "abacus"),
        (with(&[("padding", &"x".repeat(1 << 20))]), 75, "more than"),
        (ethereum(None), 78, "lacks the Ethereum genesis"),
        (ethereum(Some(FileDigest { bytes: u64::MAX, ..FileDigest::of(b"") })), 78, "more than"),
        (ethereum(Some(FileDigest::of(b"longer"))), 78, "wrong size"),
        (ethereum(Some(FileDigest::of(b"[]"))), 78, "does not have its hash"),
        (ethereum(Some(FileDigest::of(b"{}"))), 78, "the Ethereum genesis: "),
    ];
    for (profile, code, cause) in wrong {
        *served.lock() = profile;
        homes.init_refuses(1, &homes.follower(), code, cause).await;
    }

    let outside = homes.path("outside").display().to_string();
    let local = ["db_path", "eth.genesis", "audit.path", "da.address", "node.aggregator"];
    *served.lock() = with(&local.map(|name| (name, outside.as_str())));
    assert!(homes.init(1, &homes.follower()).await.contains("ignored settings"));
    assert_eq!(homes.settings(1, local), ["data", "", "audit.jsonl", "", "false"]);
    assert!(!homes.path("outside").exists());
    assert_eq!(homes.settings(1, ["snapshot.trusted_proposer"]), [""]);

    // After a rotation, the pin covers the key whose snapshots the node trusts.
    let current = Hash::of(b"current").to_string();
    let rotated = Profile { proposer: Some(current.clone()), ..honest.clone() };
    let pin = Hash::of(serde_json::to_string(&rotated).unwrap().as_bytes());
    let pinned = format!("{} --profile-hash {pin}", homes.follower());
    *served.lock() = honest.clone();
    homes.init_refuses(2, &pinned, 78, "--profile-hash").await;
    *served.lock() = rotated;
    homes.init(2, &pinned).await;
    assert_eq!(homes.settings(2, ["snapshot.trusted_proposer"]), [current]);
}
