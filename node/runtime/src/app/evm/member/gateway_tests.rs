//! Runs the HTTP client for `eth.forward` through the replies that gateways send in place of a member.

use gateway::{Body, Gateway, table};

use super::*;

#[tokio::test]
async fn after_a_gateways_failure_a_member_may_have_the_tx() {
    let gateway = Gateway::start();
    let member = Upstream::new(&gateway.url()).unwrap();
    for reply in table() {
        gateway.inject(reply);
        let result = member.post(b"{}".to_vec()).await;
        if reply.status < 300 && reply.body != Body::Cut {
            // The forwarder checks the body.
            assert_eq!(result, Ok(reply.text(b"{}").into_bytes()), "{reply}");
        } else {
            assert!(matches!(result, Err(NoAnswer::Lost(_))), "{reply}: {result:?}");
        }
    }
}
