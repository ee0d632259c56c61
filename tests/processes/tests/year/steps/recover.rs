//! Loses the majority, and recovers one member: `lost-majority.md`.

use super::record::NO_VOTE;
use super::{SIGNED_BEYOND_TIP, restore};
use crate::hosts::Host;
use crate::script::Shape;
use crate::year::Year;

pub async fn lost_majority(year: &mut Year) {
    let survivor = year.any_member();
    if recover(year, survivor).await {
        year.destroy(&year.voters_except(survivor)).await;
        year.grow(survivor).await;
    } else {
        restore::rebuild(year).await;
    }
}

/// The other machines were only switched off. They return as a majority of the old cluster.
pub async fn and_others_return(year: &mut Year) {
    let mut survivor = year.leader().await;
    while !recover(year, survivor).await {
        // The leader has changed just before the failure.
        year.start(&year.voters);
        year.until_healthy().await;
        survivor = year.leader().await;
    }
    let others = year.voters_except(survivor);
    year.start_by_mistake(&others);
    let reasons = if year.script.shape == Shape::Record { NO_VOTE } else { &[SIGNED_BEYOND_TIP] };
    year.check_refusal(&others, reasons).await;
    year.destroy(&others).await;
    year.grow(survivor).await;
}

/// Kills all voters, and lets `survivor` finalise a block alone. Returns `false` if it is refused because it lags.
async fn recover(year: &mut Year, survivor: Host) -> bool {
    let promised = year.nonces(survivor, "pending").await;
    restore::kill_all(year).await;
    let newest = year.height(year.full()).await;
    let mut recover = format!("baton recover --home {survivor} --at {newest}");
    // Without the confirmation, the command makes all its checks and changes nothing.
    let report = year.sh.attempt(&recover).await.text;
    let last =
        report.split_once("up to block ").and_then(|(_, rest)| rest.split(' ').next()?.parse::<u64>().ok());
    recover += " --others-are-gone";
    if last.is_some_and(|last| last < newest) || report.contains("start the other machine") {
        year.sh.refused(&recover).await;
        return false;
    }
    year.change_once(&recover, &["nothing to recover"]).await;
    year.clients.stop().await;
    year.start(&[survivor]);
    year.check_loss(survivor, promised).await;
    true
}
