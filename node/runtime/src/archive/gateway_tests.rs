//! Runs the clients of a bucket and of a web server through the replies of a gateway.

use futures::future::join_all;
use gateway::{Body, Gateway, Reply, table};

use super::*;
use crate::config::{Env, Flags};

const RUN: &str = "blocks/000000/000000000001";
const MAX_BYTES: usize = 1 << 20;
/// Number of rows per gateway. The gateways run concurrently, because the bucket's client pauses before a retry.
const ROWS_PER_GATEWAY: usize = 16;

fn settings(given: &[(&'static str, &str)]) -> Settings {
    let flags = Flags(given.iter().map(|&(key, value)| (key, value.to_owned())).collect());
    Settings::gather(None, &flags, &Env::default()).unwrap()
}

/// Returns the reads that succeed, or that report a missing or damaged object.
async fn believed_reads(archive: &Archive) -> Vec<String> {
    let (head, profile, run) =
        futures::join!(archive.head(), archive.get(PROFILE, MAX_BYTES), archive.get(RUN, MAX_BYTES));
    [("head", head.map(drop)), ("profile", profile.map(drop)), ("run", run.map(drop))]
        .into_iter()
        .filter(|(_, outcome)| !matches!(outcome, Err(archive::Error::Unavailable { .. })))
        .map(|(call, outcome)| format!("{call}: {outcome:?}"))
        .collect()
}

async fn believed_by_a_bucket(rows: &[Reply]) -> Vec<String> {
    let gateway = Gateway::start();
    let given = settings(&[
        ("archive.endpoint", &gateway.url()),
        ("archive.access_key_id", "id"),
        ("archive.secret_access_key", "secret"),
        ("node.aggregator", "false"),
    ]);
    let archive =
        bucket(&given, "bucket".to_owned(), &Path::from("chain"), AmazonS3Builder::new(), true).unwrap();
    let mut believed = vec![];
    for &reply in rows {
        gateway.inject(reply);
        let (mut calls, put, delete, list) = futures::join!(
            believed_reads(&archive),
            archive.put(HEAD, Bytes::from_static(b"content")),
            archive.delete(RUN),
            archive.0.list("blocks").try_collect::<Vec<_>>(),
        );
        // This is also a bucket's own reply to a deletion. The next listing finds an object that has remained.
        let is_like_a_deletion = matches!(reply, Reply { status: 200 | 204, body: Body::Empty });
        let others =
            [("put", put.is_ok()), ("delete", delete.is_ok() && !is_like_a_deletion), ("list", list.is_ok())];
        calls.extend(others.iter().filter(|(_, is_done)| *is_done).map(|(call, _)| format!("{call}: done")));
        believed.extend(calls.iter().map(|call| format!("{reply}: {call}")));
    }
    assert!(gateway.injected() >= 6 * rows.len());
    believed
}

#[tokio::test]
async fn no_gateway_reply_is_a_verdict_on_a_bucket() {
    let rows = table();
    let believed = join_all(rows.chunks(ROWS_PER_GATEWAY).map(believed_by_a_bucket)).await.concat();
    assert!(believed.is_empty(), "{believed:#?}");
}

#[tokio::test]
async fn no_gateway_reply_is_a_verdict_on_a_web_archive() {
    let gateway = Gateway::start();
    let archive = open(&settings(&[("archive.url", &format!("{}/chain", gateway.url()))])).unwrap().unwrap();
    let mut believed = vec![];
    for reply in table() {
        gateway.inject(reply);
        believed.extend(believed_reads(&archive).await.iter().map(|call| format!("{reply}: {call}")));
    }
    assert!(believed.is_empty(), "{believed:#?}");
    assert!(gateway.injected() >= 3 * table().len());
}
