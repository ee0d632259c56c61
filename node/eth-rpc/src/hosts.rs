//! Checks the `Host` header to protect against DNS rebinding.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

/// Middleware that rejects requests whose host name is not allowed.
pub(super) async fn check(State(hosts): State<Arc<[String]>>, request: Request, next: Next) -> Response {
    match refusal(&hosts, &request) {
        Some(refusal) => refusal,
        None => next.run(request).await,
    }
}

/// Returns the response to a request whose host name is not allowed.
pub(super) fn refusal(hosts: &[String], request: &Request) -> Option<Response> {
    let header = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    // HTTP/2 carries the host in the URI authority instead of a header.
    let host = header.or_else(|| request.uri().authority().map(|authority| authority.as_str()));
    if allows(hosts, host?) {
        return None;
    }
    Some((StatusCode::FORBIDDEN, "invalid host specified: eth.hosts does not name it\n").into_response())
}

/// Returns whether `host` is an IP address, `localhost` or a configured name. The port is ignored.
fn allows(hosts: &[String], host: &str) -> bool {
    if let Some(address) = host.strip_prefix('[') {
        return address.split(']').next().is_some_and(|address| address.parse::<Ipv6Addr>().is_ok());
    }
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
    let is_address = name.parse::<IpAddr>().is_ok() || host.parse::<IpAddr>().is_ok();
    is_address
        || name.eq_ignore_ascii_case("localhost")
        || hosts.iter().any(|host| host == "*" || name_in(host).eq_ignore_ascii_case(name))
}

/// Returns the name in an entry of `eth.hosts`, which may have a port or be a whole URL.
fn name_in(entry: &str) -> &str {
    let rest = entry.split_once("://").map_or(entry, |(_, rest)| rest);
    rest.split([':', '/']).next().filter(|name| !name.is_empty()).unwrap_or(entry)
}

#[cfg(test)]
mod tests {
    use super::allows;

    #[test]
    fn a_configured_port_or_url_allows_its_name() {
        for entry in ["rpc.test:8545", "https://rpc.test/", "http://RPC.test:8545/path"] {
            let hosts = [entry.to_owned()];
            assert!(allows(&hosts, "rpc.test:8545") && allows(&hosts, "rpc.test"), "{entry}");
            assert!(!allows(&hosts, "other.test:8545") && !allows(&hosts, "https"), "{entry}");
        }
    }

    #[test]
    fn addresses_localhost_and_configured_names_are_allowed() {
        let hosts = ["rpc.example.com".to_owned()];
        for host in [
            "127.0.0.1:8545",
            "10.1.2.3",
            "[::1]:8545",
            "[::1]",
            "::1",
            "LOCALHOST:8545",
            "localhost",
            "rpc.example.com:443",
            "RPC.example.COM",
        ] {
            assert!(allows(&hosts, host), "{host}");
        }
        for host in
            ["evil.example:8545", "rpc.example.com.evil.example", "localhost.evil.example", "[evil]:1", ""]
        {
            assert!(!allows(&hosts, host), "{host}");
            assert!(allows(&["*".to_owned()], host) || host.starts_with('['), "{host}");
        }
    }
}
