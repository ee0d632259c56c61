//! Renews the certificates of all voters and of the operator, without a restart: `by-hand.md`.

use std::time::Duration;

use crate::hosts::Host;
use crate::year::Year;

/// The error of [`expiry`], in seconds.
const TOLERANCE: u64 = 1;

pub async fn replace_authority(year: &mut Year) {
    let old = year.sh.read("cluster/ca/ca.pem");
    renew(year, "--authority").await;
    let new = year.sh.read("cluster/ca/ca.pem");
    assert!(!new.contains(&old) && !year.sh.has("cluster/ca.next"));
    assert!(year.voters.iter().all(|host| year.sh.read(&format!("{host}/config/tls/ca.pem")) == new));
}

pub async fn renew(year: &mut Year, flags: &str) {
    let mut earlier = vec![];
    for &host in &year.voters {
        earlier.push((host, expiry(year, host).await));
    }
    // A new certificate is recognised by its later end.
    tokio::time::sleep(Duration::from_secs(2 * TOLERANCE)).await;
    year.change(&format!("sh cluster/renew.sh cluster.yaml --homes . {flags}")).await;
    for (host, old) in earlier {
        let is_renewed = async || expiry(year, host).await > old + TOLERANCE;
        year.until(&format!("{host} to load its new certificate"), is_renewed).await;
        let operator = year.sh.read("cluster/operators/admin/client.pem");
        assert_eq!(year.sh.read(&format!("{host}/config/operators.pem")), operator);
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
