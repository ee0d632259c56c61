//! The builder of all HTTP clients, with the rules for proxies, redirects and names.

use std::sync::Arc;
use std::time::Duration;

use reqwest::redirect::Policy;
use reqwest::{Certificate, ClientBuilder, Url};
use tokio_rustls::rustls::RootCertStore;

use crate::dial::Dialler;

/// Default connect timeout. It includes the lookup, and a resolver tries its second name server after five seconds.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The name with which all clients introduce themselves. Some firewalls refuse a request without one.
pub const USER_AGENT: &str = concat!("baton/", env!("CARGO_PKG_VERSION"));

/// The use of the environment's proxy settings.
#[derive(Clone, Copy, Debug)]
pub enum Proxy<'a> {
    Never,
    /// Applies them unless this URL points to this machine, as Go's HTTP client does.
    UnlessLocal(&'a Url),
}

/// Starts a client with reqwest's own rules, which trusts no certificate authority yet.
pub fn bare() -> ClientBuilder {
    // This fails only if the process already has a provider.
    let _ = crate::tls::provider().install_default();
    ClientBuilder::new().tls_certs_only([])
}

/// Returns the system's certificate authorities. reqwest's own verifier would refuse to create any client on a machine
/// without them, even one for plain HTTP.
#[must_use]
pub fn system_roots() -> Vec<Certificate> {
    let roots = rustls_native_certs::load_native_certs().certs.into_iter();
    let readable = roots.filter(|root| RootCertStore::empty().add(root.clone()).is_ok());
    readable.filter_map(|root| Certificate::from_der(&root).ok()).collect()
}

/// Starts a client like [`trusting`], for the system's certificate authorities.
pub fn builder(proxy: Proxy<'_>) -> ClientBuilder {
    trusting(proxy, system_roots())
}

/// Starts a client that trusts only these certificate authorities, and follows no redirect.
///
/// A redirect would turn a POST into a GET, or send its body to a host that was not configured.
///
/// reqwest tries the addresses of one family in turn, each with an equal share of the connect timeout. Without one, a
/// dead first address takes minutes. A caller that waits less than ten seconds must set a shorter connect timeout.
pub fn trusting(proxy: Proxy<'_>, roots: Vec<Certificate>) -> ClientBuilder {
    let builder = bare().tls_certs_only(roots).redirect(Policy::none()).connect_timeout(CONNECT_TIMEOUT);
    let builder = builder.dns_resolver(Arc::new(Dialler::default())).user_agent(USER_AGENT);
    match proxy {
        Proxy::UnlessLocal(url) if !is_local(url) => builder,
        Proxy::UnlessLocal(_) | Proxy::Never => builder.no_proxy(),
    }
}

/// Starts a tool's client for a node's public ports. It uses no proxy, and follows redirects.
pub fn for_tool(timeout: Duration) -> ClientBuilder {
    builder(Proxy::Never)
        .redirect(Policy::default())
        .connect_timeout(timeout.min(CONNECT_TIMEOUT))
        .timeout(timeout)
}

/// Returns whether a URL points to this machine. Such URLs bypass the proxy.
#[must_use]
pub fn is_local(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;
    use crate::dial::tests::BlackHole;

    /// Starts a server that redirects `/old`.
    async fn server() -> std::net::SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (mut stream, mut head) = (BufReader::new(stream), String::new());
                while stream.read_line(&mut head).await.unwrap() > "\r\n".len() {}
                assert!(head.contains("user-agent: baton/"), "{head}");
                let status = if head.starts_with("GET /old") { "302 Found" } else { "200 OK" };
                let reply = format!("HTTP/1.1 {status}\r\nlocation: /new\r\nconnection: close\r\n\r\n");
                stream.write_all(reply.as_bytes()).await.unwrap();
            }
        });
        address
    }

    #[tokio::test]
    async fn a_dead_first_address_only_delays_a_request() {
        let hole = BlackHole::open().await;
        let addresses = [hole.address, server().await];
        for client in
            [builder(Proxy::Never).timeout(Duration::from_secs(30)), for_tool(Duration::from_secs(4))]
        {
            let client = client.resolve_to_addrs("service.test", &addresses).build().unwrap();
            assert_eq!(client.get("http://service.test/").send().await.unwrap().status(), 200);
        }
    }

    #[tokio::test]
    async fn only_a_tool_follows_a_redirect() {
        let url = Url::parse(&format!("http://localhost:{}/old", server().await.port())).unwrap();
        let tool = for_tool(Duration::from_secs(30));
        for (client, status) in
            [(builder(Proxy::Never), 302), (builder(Proxy::UnlessLocal(&url)), 302), (tool, 200)]
        {
            assert_eq!(client.build().unwrap().get(url.clone()).send().await.unwrap().status(), status);
        }
    }
}
