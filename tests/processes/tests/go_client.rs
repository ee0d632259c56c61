//! Runs `tests/go-client` against a node. `scripts/go-client.sh` builds it.

use alloy_primitives::B256;
use baton_evm_engine::dev::Key;
use sim::process::{EthCluster, PATIENCE, Wish};
use tokio::process::Command;
use tokio::time::timeout;

#[tokio::test(flavor = "multi_thread")]
async fn ethclient_and_gethclient_work_unchanged() {
    let Some(program) = std::env::var_os("BATON_GO_CLIENT") else {
        return sim::skip(
            "ethclient_and_gethclient_work_unchanged",
            "go-client",
            "BATON_GO_CLIENT is not set",
        );
    };
    let secret = B256::repeat_byte(1);
    let genesis = EthCluster::genesis([Key::new(secret).unwrap().address()]);
    let node = EthCluster::start(Wish::of(1, &["--node.block_time=100ms"]), &genesis, &[]).await;
    let args =
        [format!("ws://{}", node.eth[0].server()), hex::encode(secret), EthCluster::EMITTER.to_string()];
    let output = timeout(PATIENCE, Command::new(program).args(args).kill_on_drop(true).output())
        .await
        .unwrap()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
