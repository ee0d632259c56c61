//! Finds the metrics that only an Ethereum node exports.

use super::{Scrape, Site};

/// Runs a sequencer with the embedded EVM until it is ready, and returns one scrape of it.
pub async fn scrape_ethereum_node() -> Scrape {
    let site = Site::made_with(&["--engine.kind", "evm", "--eth.address="], &["--fund-dev-accounts"]).await;
    let node = site.started().await;
    let scrape = site.scrape().await;
    node.terminate().await;
    scrape
}
