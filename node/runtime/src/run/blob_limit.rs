//! Keeps a member from committing a block that Celestia can never take (hazard D19).

use std::time::Duration;

use baton_ports::da::DaLayer;
use baton_ports::da_cost::MAX_CELESTIA_BLOB_BYTES;
use tokio::time::timeout;
use tracing::warn;

use crate::config::Config;
use crate::config::rules::{BLOB_OVERHEAD, TX_FRAME};

const REPLY_WITHIN: Duration = Duration::from_secs(5);

/// Lowers the sizes of blobs, blocks and transactions to Celestia's limit, unless the DA layer proves to be another.
pub(super) async fn apply(config: &mut Config, da: &dyn DaLayer) {
    if config.da.max_blob_bytes <= MAX_CELESTIA_BLOB_BYTES {
        return;
    }
    if matches!(timeout(REPLY_WITHIN, da.head()).await, Ok(Ok(_))) && !da.has_mempool() {
        return;
    }
    config.da.max_blob_bytes = MAX_CELESTIA_BLOB_BYTES;
    config.max_block_bytes = config.max_block_bytes.min(MAX_CELESTIA_BLOB_BYTES - BLOB_OVERHEAD);
    config.queue.max_tx_bytes = config.queue.max_tx_bytes.min(config.max_block_bytes - TX_FRAME);
    warn!(
        max_blob_bytes = config.da.max_blob_bytes,
        max_block_bytes = config.max_block_bytes,
        "da.max_blob_bytes exceeds Celestia's limit, and the DA layer is Celestia or does not reply: using these limits"
    );
}
