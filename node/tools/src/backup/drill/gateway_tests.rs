//! Runs the requests to a node's RPC port through the replies of a gateway.

use gateway::{Gateway, table};

use super::*;

#[tokio::test]
async fn no_gateway_reply_is_a_status_or_a_pruned_block() {
    let gateway = Gateway::start();
    let rpc = gateway.address().to_string();
    let flags = Flags([("node.trusted_block", format!("5:{}", Hash::of(b"5")))].into());
    let settings = Settings::gather(None, &flags, &Env::default()).unwrap();
    let mut believed = vec![];
    for reply in table() {
        gateway.inject(reply);
        let calls = [
            ("status", status(&rpc).await.is_ok()),
            ("header", header(&rpc, 0).await.is_ok()),
            ("trusted block", check_branch(&settings, &rpc, 9).await.is_ok()),
        ];
        believed.extend(calls.iter().filter(|(_, is_ok)| *is_ok).map(|(call, _)| format!("{reply}: {call}")));
    }
    assert!(believed.is_empty(), "{believed:#?}");
    assert!(gateway.injected() >= table().len());
}
