//! Tests that a DA node serves blocks, for `doctor` and for a drill.

use std::time::Duration;

use baton_actors::availability::da_reader::DaReader;
use baton_messages::da::{DaError, Namespace};
use baton_messages::types::DaHeight;
use baton_ports::da::DaLayer;
use baton_runtime::config::Config;
use tokio::time::{Instant, sleep};

/// Number of DA block times within which a DA node must serve a block that it has announced.
const MAX_DA_LAG_BLOCKS: u32 = 4;
const RETRY_PAUSE: Duration = Duration::from_millis(250);
const MIN_WAIT: Duration = Duration::from_secs(5);
const MAX_WAIT: Duration = Duration::from_secs(10);

/// Reads a block with the node's reader. A DA node announces a block shortly before it can serve it.
///
/// # Errors
///
/// Returns the last error if the DA node does not serve the block in time.
pub(crate) async fn read_blobs(
    config: &Config,
    client: &dyn DaLayer,
    height: DaHeight,
) -> Result<(), DaError> {
    // A new server for development has no block yet.
    if height == DaHeight(0) {
        return Ok(());
    }
    let reader = DaReader::direct(client, &[Namespace::of(&config.da.namespace)], config.da.request_timeout);
    let deadline =
        Instant::now() + config.da.block_time.saturating_mul(MAX_DA_LAG_BLOCKS).clamp(MIN_WAIT, MAX_WAIT);
    loop {
        match reader.block(height).await {
            Err(_) if Instant::now() < deadline => sleep(RETRY_PAUSE).await,
            read => return read.map(drop),
        }
    }
}
