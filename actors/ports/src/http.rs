//! Rules for outgoing HTTP connections.

use reqwest::Url;

/// Returns whether a URL points to this machine. Such URLs bypass the proxy.
#[must_use]
pub fn is_local(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback())
}
