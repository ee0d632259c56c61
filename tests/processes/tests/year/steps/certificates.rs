//! Renews the certificates of all voters and of the operator, without a restart: `cluster-plan.md`, "Changes".

use std::time::Duration;

use crate::hosts::Host;
use crate::year::Year;

/// The error of [`expiry`], in seconds.
const TOLERANCE: u64 = 1;

pub async fn renew(year: &mut Year) {
    let mut earlier = vec![];
    for &host in &year.voters {
        earlier.push((host, expiry(year, host).await));
    }
    // A new certificate is recognised by its later end.
    tokio::time::sleep(Duration::from_secs(2 * TOLERANCE)).await;
    year.sh.run("rm -r cluster/operators/admin cluster/hosts/*/home/config/tls").await;
    year.plan().await;
    if year.skips("one host") {
        earlier.pop();
    }
    for &(host, _) in &earlier {
        year.deploy(host).await;
    }
    for (host, old) in earlier {
        let is_renewed = async || expiry(year, host).await > old + TOLERANCE;
        year.until(&format!("{host} to load its new certificate"), is_renewed).await;
    }
    // Only new connections use the certificates.
    let host = year.any_voter();
    year.restart(host).await;
}

/// Returns the end of the certificate in use, in seconds since the Unix epoch.
async fn expiry(year: &Year, host: Host) -> u64 {
    let read = async || {
        let status = year.network.status(host).await;
        Some(status["now"].as_u64()? / 1_000_000_000 + status["certificate"]["seconds_left"].as_u64()?)
    };
    year.wait_for("a certificate's end", read).await
}
