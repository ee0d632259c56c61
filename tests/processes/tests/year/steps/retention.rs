//! Changes `node.keep_blocks`: `snapshots.md`.

use crate::settings::KEEP_BLOCKS;
use crate::year::Year;

const RAISED_KEEP_BLOCKS: u64 = 3 * KEEP_BLOCKS;

/// Raises the retention of every node that prunes, or lowers it if it is raised.
pub async fn change(year: &mut Year) {
    year.keep_blocks = if year.keep_blocks == KEEP_BLOCKS { RAISED_KEEP_BLOCKS } else { KEEP_BLOCKS };
    year.plan().await;
    let mut hosts = year.hosts();
    hosts.retain(|host| year.prunes(*host));
    year.roll(&hosts).await;
}
