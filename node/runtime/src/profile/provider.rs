//! Identifies the provider of a member's DA node, so that `baton doctor` can compare those of a cluster.
//!
//! Members exchange only a hash of the provider's name, and only on the cluster port.

use baton_messages::types::Hash;
use reqwest::Url;

use crate::config::cluster::is_loopback;
use crate::config::{Settings, table};

/// The inquiry whose reply is the member's [`digest`]. Earlier versions refuse it.
pub(super) const REQUEST: &[u8] = br#""da_provider""#;

/// Labels below which countries register domains, as in `example.co.uk`.
const REGISTRY_LABELS: [&str; 6] = ["ac", "co", "com", "edu", "net", "org"];

/// Returns the provider of `da.address`, or `None` if the DA node is on this machine.
#[must_use]
pub fn name(settings: &Settings) -> Option<String> {
    of_url(&settings.value(table::DA_ADDRESS))
}

/// Returns the hash of the provider's name in hex, or an empty text if the DA node is on this machine.
#[must_use]
pub fn digest(settings: &Settings) -> String {
    name(settings).map(|name| Hash::of(name.as_bytes()).to_string()).unwrap_or_default()
}

/// Returns the host, or with TLS its domain, because hosted services give each endpoint a subdomain.
fn of_url(address: &str) -> Option<String> {
    let url = Url::parse(address).ok()?;
    let host = url.host_str()?.trim_end_matches('.');
    if is_loopback(&format!("{host}:0")) {
        return None;
    }
    if url.domain().is_none() || !matches!(url.scheme(), "https" | "wss") {
        return Some(host.to_owned());
    }
    let labels: Vec<_> = host.split('.').collect();
    let kept = match labels[..] {
        [.., "internal" | "local"] => labels.len(),
        [.., registry, country] if country.len() == 2 && REGISTRY_LABELS.contains(&registry) => 3,
        _ => 2,
    };
    Some(labels[labels.len().saturating_sub(kept)..].join("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_of_one_service_have_one_provider() {
        for (address, provider) in [
            ("https://user:secret@a.mainnet.Hosted.example/token", Some("hosted.example")),
            ("wss://b.hosted.example.:8443", Some("hosted.example")),
            ("https://da.example.co.uk", Some("example.co.uk")),
            ("https://da-0.da.svc.cluster.local", Some("da-0.da.svc.cluster.local")),
            ("http://da1.own.example:26658", Some("da1.own.example")),
            ("https://10.0.0.1", Some("10.0.0.1")),
            ("http://localhost:26658", None),
            ("ws://[::1]:26658", None),
            ("", None),
        ] {
            assert_eq!(of_url(address).as_deref(), provider, "{address}");
        }
    }
}
