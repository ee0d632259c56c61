//! Tries the URLs in `eth.forward`, so that a full node reports a wrong one before a wallet meets it.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::app::evm::try_forwarding;
use crate::config::Config;

/// Interval between the tests while all URLs work. A provider may charge for each request.
const INTERVAL: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// The first retries are quick, because a single failure may be a restart.
const QUICK_RETRIES: u32 = 15;

/// Publishes the causes for which URLs fail. Returns at once on a node that does not forward.
pub(super) async fn publish(config: &Config, trouble: watch::Sender<Option<String>>) {
    let mut failures = 0;
    loop {
        let results = try_forwarding(config).await;
        if results.is_empty() {
            return;
        }
        let describe =
            |(address, result): (String, Result<(), String>)| Some(format!("{address}: {}", result.err()?));
        let causes: Vec<String> = results.into_iter().filter_map(describe).collect();
        failures = if causes.is_empty() { 0 } else { failures + 1 };
        let now = (failures > 1).then(|| causes.join("; "));
        match (trouble.send_replace(now.clone()), now) {
            (None, Some(cause)) => warn!(cause, "a URL in eth.forward takes no transactions"),
            (Some(_), None) => info!("all URLs in eth.forward take transactions again"),
            _ => {}
        }
        sleep(if (1..=QUICK_RETRIES).contains(&failures) { RETRY_INTERVAL } else { INTERVAL }).await;
    }
}
