//! Runs the clients of both stores through the replies of a gateway.

use axum::Router;
use baton_ports::vote_store::Stored;
use baton_transport::cluster::issuing::{Validity, make_authority};
use gateway::{Gateway, table};
use tempfile::TempDir;
use tokio::net::TcpListener;

use super::*;

const LEASE: &str = r#"{"kind":"Lease","metadata":{"name":"l","uid":"u/1","resourceVersion":"7"}}"#;

fn seen() -> Stored {
    Stored { value: String::new(), version: "7".to_owned(), uid: "u/1".to_owned() }
}

/// Starts a gateway before a server that replies to every request with the same Lease.
async fn lease() -> (Gateway, Lease, TempDir) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let gateway = Gateway::before(listener.local_addr().unwrap());
    let routes: Router = Router::new().fallback(|| async { LEASE });
    tokio::spawn(axum::serve(listener, routes).into_future());
    let directory = tempfile::tempdir().unwrap();
    let authority = make_authority(Validity::days(0, 1)).unwrap();
    std::fs::write(directory.path().join("ca.crt"), authority.cert).unwrap();
    std::fs::write(directory.path().join("token"), "token").unwrap();
    let server = gateway.url().parse().unwrap();
    let source = Source::ServiceAccount { directory: directory.path().to_owned(), server };
    (gateway, Lease::new(LeaseName { namespace: "ns".to_owned(), name: "l".to_owned() }, source), directory)
}

async fn outcomes(store: &dyn VoteStore) -> Vec<(&'static str, Result<(), VoteStoreError>)> {
    vec![
        ("read", store.read().await.map(drop)),
        ("create", store.create("new".to_owned()).await.map(drop)),
        ("replace", store.replace(&seen(), "new".to_owned()).await.map(drop)),
    ]
}

fn is_verdict(outcome: &Result<(), VoteStoreError>) -> bool {
    !matches!(outcome, Err(VoteStoreError::Unavailable(_) | VoteStoreError::Invalid(_)))
}

#[tokio::test]
async fn no_gateway_reply_is_a_verdict_on_a_lease() {
    let (gateway, lease, _directory) = lease().await;
    let mut believed = vec![];
    for reply in table() {
        gateway.inject(reply);
        let mut all = outcomes(&lease).await;
        // These calls write only after a read.
        gateway.inject_with(move |request| (request.method != "GET").then_some(reply));
        all.push(("write after a read", lease.replace(&seen(), "new".to_owned()).await.map(drop)));
        all.push(("probe", lease.probe().await));
        all.retain(|(_, outcome)| is_verdict(outcome));
        believed.extend(all.iter().map(|(call, outcome)| format!("{reply}: {call}: {outcome:?}")));
    }
    assert!(believed.is_empty(), "{believed:#?}");
    assert!(gateway.injected() >= 3 * table().len());
}

#[tokio::test]
async fn a_lease_without_the_new_value_confirms_no_write() {
    let (_gateway, lease, _directory) = lease().await;
    for outcome in [lease.create("new".to_owned()).await, lease.replace(&seen(), "new".to_owned()).await] {
        assert!(matches!(outcome, Err(VoteStoreError::Unavailable(_))), "{outcome:?}");
    }
}

#[tokio::test]
async fn no_gateway_reply_is_a_verdict_on_an_etcd_key() {
    let gateway = Gateway::start();
    let etcd =
        Etcd::new(EtcdKey { endpoints: vec![gateway.address().to_string()], key: "/k".to_owned() }, None);
    let mut believed = vec![];
    for reply in table() {
        gateway.inject(reply);
        let mut all = outcomes(&etcd).await;
        all.push(("probe", etcd.probe().await));
        // gRPC defines a bare 401 or 403 as a denial. A member retries it like an outage.
        all.retain(|(_, outcome)| matches!(outcome, Ok(()) | Err(VoteStoreError::Conflict)));
        believed.extend(all.iter().map(|(call, outcome)| format!("{reply}: {call}: {outcome:?}")));
    }
    assert!(believed.is_empty(), "{believed:#?}");
    assert!(gateway.injected() >= 3 * table().len());
}
