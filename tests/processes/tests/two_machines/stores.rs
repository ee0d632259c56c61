//! Tests the clients of the two stores against the real servers.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use baton_ports::vote_store::{Stored, VoteStore, VoteStoreError, VoteStores};
use baton_runtime::record::{EtcdTls, Settings};
use serde_json::json;
use sim::process::{Link, PATIENCE, RecordStore, StoreKind, Weather, free_ports};
use tokio::time::{Instant, sleep};

/// Repeats a call while the store is unavailable, as it can be on a busy machine.
async fn settled<T: Debug, F>(call: impl Fn() -> F) -> Result<T, VoteStoreError>
where
    F: Future<Output = Result<T, VoteStoreError>>,
{
    let deadline = Instant::now() + PATIENCE;
    loop {
        match call().await {
            Err(VoteStoreError::Unavailable(_)) if Instant::now() < deadline => {
                sleep(Duration::from_millis(50)).await
            }
            outcome => return outcome,
        }
    }
}

async fn read(client: &Arc<dyn VoteStore>) -> Option<Stored> {
    settled(|| client.read()).await.expect("the record is readable")
}

/// Checks that a write replaces only the version that its client has seen, and never a deleted record.
async fn compares_and_sets(store: &RecordStore, settings: &Settings) {
    let [one, other] = [(); 2].map(|()| settings.open(&store.url()).expect("the URL is valid"));
    let first = read(&one).await.expect("the record exists");
    assert_eq!(read(&other).await.as_ref(), Some(&first));
    let second = one.replace(&first, r#"{"term":2}"#.to_owned()).await.expect("nothing has changed");
    assert!(second.uid == first.uid && second.version != first.version, "{first:?} {second:?}");
    assert_eq!(other.replace(&first, "late".to_owned()).await, Err(VoteStoreError::Conflict));
    assert_eq!(settled(|| settings.probe()).await, Ok(()));
    store.provide_record().await;
    assert_eq!(read(&other).await.as_ref(), Some(&second), "the probe or the manifest changed the record");

    store.delete_record().await;
    assert_eq!(settled(|| one.replace(&second, "revived".to_owned())).await, Err(VoteStoreError::Conflict));
    assert_eq!(read(&one).await, None);
    store.provide_record().await;
    let anew = match read(&one).await {
        Some(empty) => empty,
        None => one.create("anew".to_owned()).await.expect("the key is free"),
    };
    assert_ne!(anew.uid, second.uid);
    assert_eq!(settled(|| other.replace(&second, "late".to_owned())).await, Err(VoteStoreError::Conflict));
}

/// Checks that the probe fails, and that its error contains `text`.
async fn is_refused(settings: Settings, text: &str) {
    let refused = settled(|| settings.probe()).await.expect_err(text).to_string();
    assert!(refused.contains(text), "{refused}");
}

#[tokio::test]
async fn etcd_compares_and_sets_the_one_permitted_key() {
    let Some(programs) = RecordStore::programs("etcd_compares_and_sets_the_one_permitted_key") else {
        return;
    };
    let store = RecordStore::start(StoreKind::Etcd, programs, None).await;
    let at = |url: &str, ca: &str| Settings {
        location: url.parse().ok(),
        etcd_tls: Some(EtcdTls {
            ca: store.file(ca),
            identity: Some((store.file("baton.pem"), store.file("baton.key"))),
        }),
        ..Settings::default()
    };
    let settings = at(&store.url(), "ca.pem");
    let client = settings.open(&store.url()).expect("the URL is valid");
    assert_eq!(read(&client).await, None);
    let created = client.create("first".to_owned()).await.expect("the key is free");
    assert_eq!(read(&client).await, Some(created));
    assert_eq!(client.create("second".to_owned()).await, Err(VoteStoreError::Conflict));
    compares_and_sets(&store, &settings).await;

    // The first endpoint refuses connections, and the second hangs.
    let hanging = Link::to(store.address()).await;
    hanging.set(Weather { mute: true, ..Weather::default() });
    let url =
        store.url().replace("etcd://", &format!("etcd://127.0.0.1:{},{},", free_ports(1), hanging.address()));
    assert_eq!(settings.open(&url).expect("the URL is valid").read().await, Ok(read(&client).await));

    is_refused(at(&store.url(), "other-ca.pem"), "is not trusted").await;
    is_refused(at(&format!("{}-2", store.url()), "ca.pem"), "permission denied").await;
    store.admin("role grant-permission baton read /read-only").await;
    is_refused(at(&format!("etcd://{}/read-only", store.address()), "ca.pem"), "permission denied").await;
}

#[tokio::test]
async fn a_lease_compares_and_sets_under_the_shipped_role() {
    let Some(programs) = RecordStore::programs("a_lease_compares_and_sets_under_the_shipped_role") else {
        return;
    };
    let store = RecordStore::start(StoreKind::Kubernetes, programs, None).await;
    let at = |url: &str, kubeconfig| Settings {
        location: url.parse().ok(),
        kubeconfig: Some(kubeconfig),
        ..Settings::default()
    };
    let settings = at(&store.url(), store.file("kubeconfig"));
    let client = settings.open(&store.url()).expect("the URL is valid");
    store.admin("label lease baton-record owner=ops").await;
    let empty = read(&client).await.expect("the manifest has created it");
    assert_eq!(empty.value, "");
    client.replace(&empty, "first".to_owned()).await.expect("nothing has changed");
    assert_eq!(store.admin("get lease baton-record -o jsonpath={.metadata.labels.owner}").await, "ops");
    compares_and_sets(&store, &settings).await;

    is_refused(at("kubernetes://baton/other", store.file("kubeconfig")), "forbidden").await;
    let forged = store.write_kubeconfig("forged", &json!({ "token": "forged" }));
    is_refused(at(&store.url(), forged), "does not accept the token").await;
    // The certificate identifies the user, who may only read.
    store.admin("create role reader --verb get --resource leases").await;
    store.admin("create rolebinding reader --role reader --user baton").await;
    let reader = json!({ "client-certificate": "baton.pem", "client-key": "baton.key" });
    let reader = at(&store.url(), store.write_kubeconfig("reader", &reader));
    is_refused(reader, "User \"baton\" cannot").await;

    store.delete_record().await;
    is_refused(settings, "contrib/kubernetes-record.yaml").await;
    assert!(matches!(settled(|| client.create("x".to_owned())).await, Err(VoteStoreError::Denied(_))));
    let admin =
        at(&store.url(), store.file("admin.kubeconfig")).open(&store.url()).expect("the URL is valid");
    let created = admin.create("made".to_owned()).await.expect("an administrator may create it");
    assert_eq!(read(&client).await, Some(created));
    assert_eq!(admin.create("again".to_owned()).await, Err(VoteStoreError::Conflict));
}
