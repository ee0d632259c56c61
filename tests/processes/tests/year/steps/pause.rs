//! Pauses the chain across a restart of its leader: `commands.md`.

use std::time::Duration;

use tokio::time::sleep;

use crate::script::Feature;
use crate::year::Year;

/// A pause after which the members confirm their last block again.
const LONG_PAUSE: Duration = Duration::from_secs(35);

pub async fn pause_and_resume(year: &mut Year) {
    let leader = year.leader().await;
    year.change(&format!("baton pause --forward {}", year.at(leader))).await;
    // One block may have been in flight.
    let last = year.height(leader).await + 1;
    year.restart(leader).await;
    if year.script.has(Feature::Long) {
        sleep(LONG_PAUSE).await;
    }
    for host in year.members() {
        let height = year.height(host).await;
        assert!(height <= last, "{host} has block {height}, although the chain paused by {last}");
    }
    year.change(&format!("baton resume --forward {}", year.at(leader))).await;
    year.advance().await;
}
