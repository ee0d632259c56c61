//! Runs the wait for a receipt through the replies of a gateway.

use futures::future::join_all;
use gateway::{Gateway, Reply, table};

use super::*;

/// Number of rows per gateway. The gateways run concurrently, because each row takes a `POLL_INTERVAL`.
const ROWS_PER_GATEWAY: usize = 16;

/// Returns the rows that end the wait.
async fn believed(rows: &[Reply]) -> Vec<String> {
    let gateway = Gateway::start();
    let node = Client::new(&gateway.url(), None, Duration::from_secs(60)).unwrap();
    let (raw, mut obstacle, mut believed) = (Bytes::new(), String::new(), vec![]);
    for &reply in rows {
        gateway.inject(reply);
        let goal = gateway.injected() + 2;
        let retried = async {
            while gateway.injected() < goal {
                sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::select! {
            biased;
            ended = deliver(&node, &raw, B256::ZERO, &mut obstacle) => {
                believed.push(format!("{reply}: {:?}", ended.map(drop)));
            }
            () = retried => {}
        }
    }
    believed
}

#[tokio::test]
async fn no_gateway_reply_ends_the_wait_for_a_receipt() {
    let rows = table();
    let believed = join_all(rows.chunks(ROWS_PER_GATEWAY).map(believed)).await.concat();
    assert!(believed.is_empty(), "{believed:#?}");
}
