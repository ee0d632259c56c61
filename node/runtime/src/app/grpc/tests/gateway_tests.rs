//! Runs the gRPC adapter through the replies that gateways send in place of an engine.

use gateway::{Body, Gateway, Reply, table};
use tokio::net::{TcpListener, UnixStream};

use super::*;

/// Starts a gateway in front of the fake engine's socket.
async fn gateway_before(fake: &Fake) -> Gateway {
    let Address::Unix(path) = fake.address() else { panic!("the fake listens on a socket") };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let gateway = Gateway::before(listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut outer, _)) = listener.accept().await {
            outer.set_nodelay(true).unwrap();
            let mut inner = UnixStream::connect(&path).await.unwrap();
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut outer, &mut inner).await });
        }
    });
    gateway
}

fn behind(gateway: &Gateway, disk: &Disk) -> Remote {
    let config = Config {
        address: gateway.url().parse().unwrap(),
        within: Duration::from_secs(60),
        block_bytes: 1 << 10,
        genesis: genesis(),
    };
    Remote::new(config, Arc::new(disk.attach()))
}

#[tokio::test]
async fn a_gateway_answers_no_call_of_a_session() {
    let (fake, disk, chain) = (Fake::start(Kind::Reports).await, Disk::new(), chain(4));
    let (gateway, mut wrong) = (gateway_before(&fake).await, Vec::new());
    let mut engine = behind(&gateway, &disk);
    follow(&mut engine, &chain[..3]).await.unwrap();
    for reply in table() {
        for call in ["GetTxs", "FilterTxs", "SetFinal", "GetPosition", "Rollback", "ExecuteTxs"] {
            gateway.heal();
            engine.init_chain(genesis()).await.unwrap();
            gateway.inject(reply);
            let filter = FilterTxs { txs: vec![tx("a")], max_bytes: 100, forced: 0 };
            let result = match call {
                "GetTxs" => {
                    engine.pending_txs(PendingTxs { max_bytes: 100, in_chain: vec![] }).await.map(drop)
                }
                "FilterTxs" => engine.filter_txs(filter).await.map(drop),
                "SetFinal" => engine.set_final(Height(3)).await,
                "GetPosition" => engine.position().await.map(drop),
                "Rollback" => engine.rollback(Height(2)).await.map(drop),
                _ => engine.execute_block(chain[3].clone()).await.map(drop),
            };
            if !matches!(result, Err(EngineError::Unavailable(_))) {
                wrong.push(format!("{call}, {reply}: {result:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{} wrong:\n{}", wrong.len(), wrong.join("\n"));
}

#[tokio::test]
async fn a_gateway_does_not_choose_the_methods_of_an_engine() {
    let fake = Fake::start(Kind::Reports).await;
    let (gateway, mut wrong) = (gateway_before(&fake).await, Vec::new());
    for reply in table() {
        for method in ["FilterTxs", "GetExecutionInfo", "GetPosition"] {
            let mut has_failed = false;
            gateway.inject_with(move |request| {
                has_failed |= request.path.ends_with(method);
                has_failed.then_some(reply)
            });
            let result = behind(&gateway, &Disk::new()).init_chain(genesis()).await;
            if !matches!(result, Err(EngineError::Unavailable(_))) {
                wrong.push(format!("from {method} on, {reply}: {result:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{} wrong:\n{}", wrong.len(), wrong.join("\n"));
}

#[tokio::test]
async fn only_a_lasting_404_means_a_missing_method() {
    let fake = Fake::start(Kind::Reports).await;
    let gateway = gateway_before(&fake).await;
    // ev-node's own server sends a page with its 404.
    for (failures, body, reports) in [
        (1, Body::Empty, true),
        (usize::MAX, Body::Empty, false),
        (1, Body::Html, true),
        (usize::MAX, Body::Html, false),
    ] {
        let mut left = failures;
        gateway.inject_with(move |request| {
            if left == 0 || !request.path.ends_with("GetPosition") {
                return None;
            }
            left -= 1;
            Some(Reply { status: 404, body })
        });
        let durable = behind(&gateway, &Disk::new()).durable_height().await.unwrap();
        assert_eq!(durable.is_some(), reports, "{failures} failures");
    }
}

#[tokio::test]
async fn a_probe_takes_no_gateway_for_the_engine() {
    let fake = Fake::start(Kind::Reports).await;
    let gateway = gateway_before(&fake).await;
    let probe = async || {
        let connection =
            Connection::open(&gateway.url().parse().unwrap(), Duration::from_secs(60)).await.unwrap();
        crate::app::grpc::link::probe(&connection).await
    };
    assert_eq!(probe().await.unwrap(), "replies over gRPC");
    for reply in table() {
        gateway.inject(reply);
        let found = probe().await;
        if reply.status == 404 {
            assert!(found.unwrap().starts_with("replies 404"));
        } else {
            assert!(found.is_err(), "{reply}: {found:?}");
        }
    }
}
