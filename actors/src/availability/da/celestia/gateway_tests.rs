//! Runs the DA client through the replies that gateways send in place of a DA node.

use gateway::{Gateway, table};

use super::*;

const HEIGHT: DaHeight = DaHeight(7);

fn client(scheme: &str, gateway: &Gateway) -> Celestia {
    Celestia::new(Config::at(format!("{scheme}://{}", gateway.address()))).unwrap()
}

#[tokio::test]
async fn a_gateway_proves_nothing_about_a_da_block() {
    let (gateway, mut wrong) = (Gateway::start(), Vec::new());
    let (namespace, commitment, proof) = (Namespace::of("a"), Hash([1; 32]), Proof(serde_json::Value::Null));
    for scheme in ["http", "ws"] {
        let da = client(scheme, &gateway);
        for reply in table() {
            gateway.inject(reply);
            let results = [
                ("get_all", da.get_all(HEIGHT, &[namespace]).await.map(drop)),
                ("get", da.get(HEIGHT, namespace, commitment).await.map(drop)),
                ("proof", da.proof(HEIGHT, namespace, commitment).await.map(drop)),
                ("included", da.included(HEIGHT, namespace, &proof, commitment).await.map(drop)),
                ("header", da.header(HEIGHT).await.map(drop)),
            ];
            for (call, result) in results {
                // Readers skip a block after `Other`, which means that the DA node cannot serve it.
                if !matches!(result, Err(DaError::Unavailable(_) | DaError::NotSent(_))) {
                    wrong.push(format!("{scheme} {call}, {reply}: {result:?}"));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{} wrong:\n{}", wrong.len(), wrong.join("\n"));
}

#[tokio::test]
async fn a_gateway_reports_no_head_and_no_balance() {
    let (gateway, mut wrong) = (Gateway::start(), Vec::new());
    let da = client("http", &gateway);
    for reply in table() {
        gateway.inject(reply);
        let head = da.head().await;
        if !matches!(
            head,
            Err(DaError::Unavailable(_)
                | DaError::NotSent(_)
                | DaError::NotCalled { .. }
                | DaError::Other(_))
        ) {
            wrong.push(format!("head, {reply}: {head:?}"));
        }
        let balance = da.balance().await;
        if !matches!(balance, Err(BalanceError::Failed(_))) {
            wrong.push(format!("balance, {reply}: {balance:?}"));
        }
    }
    assert!(wrong.is_empty(), "{} wrong:\n{}", wrong.len(), wrong.join("\n"));
    assert_eq!(da.network(), None);
}

#[tokio::test]
async fn a_submission_stays_open_unless_http_refuses_it() {
    let (gateway, mut wrong) = (Gateway::start(), Vec::new());
    let da = client("http", &gateway);
    let blobs = [Blob { namespace: Namespace::of("a"), data: Bytes::from_static(b"data") }];
    for reply in table() {
        gateway.inject(reply);
        let result = da.submit(&blobs).await;
        let is_right = matches!(
            (reply.status, &result),
            (_, Err(DaError::Unavailable(_)))
                | (401 | 403, Err(DaError::Rejected(_)))
                | (413, Err(DaError::TooBig(_)))
                | (429, Err(DaError::NotSent(_)))
        );
        if !is_right {
            wrong.push(format!("submit, {reply}: {result:?}"));
        }
    }
    assert!(wrong.is_empty(), "{} wrong:\n{}", wrong.len(), wrong.join("\n"));
}
