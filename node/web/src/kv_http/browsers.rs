//! Refuses the requests of foreign web pages, which could otherwise use a browser to reach a private port.
//!
//! The node does not know the names under which programs and proxies reach it. So the checks rely on headers that
//! a browser adds, and that a page can neither set nor remove.

use std::net::IpAddr;

use axum::Router;
use axum::extract::Request;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::Response;

use super::answer::error_text;

/// Makes an app's own routes refuse foreign pages.
pub fn refuse_foreign_pages(routes: Router) -> Router {
    routes.layer(middleware::from_fn(check))
}

async fn check(request: Request, next: Next) -> Response {
    match refusal(request.headers()) {
        Some(reason) => error_text(StatusCode::FORBIDDEN, reason),
        None => next.run(request).await,
    }
}

/// Returns the reason to refuse a request, if it may come from a foreign page.
pub(super) fn refusal(headers: &HeaderMap) -> Option<&'static str> {
    // A browser sends `Origin` with every POST. It sends `Sec-Fetch-*` only over TLS or to `localhost`, so a page
    // whose own name resolves to this node never counts as of the same origin.
    let is_same_origin = headers.get("sec-fetch-site").is_some_and(|site| site == "same-origin");
    if headers.contains_key(header::ORIGIN) && !is_same_origin {
        return Some("origin not allowed: serve the page and this API from one HTTPS origin");
    }
    // After DNS rebinding, a GET has no `Origin`.
    if is_browser_without_tls(headers) && !names_an_address(headers) {
        return Some("host not allowed: a browser must use an IP address, localhost or HTTPS");
    }
    None
}

/// Returns whether a request has the form that a browser sends over plain HTTP.
///
/// Some libraries send two of these marks: Node's `fetch` differs only by `Sec-Fetch-Mode`.
fn is_browser_without_tls(headers: &HeaderMap) -> bool {
    let connection = headers.get(header::CONNECTION);
    connection.is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"keep-alive"))
        && headers.contains_key(header::ACCEPT_LANGUAGE)
        && !headers.contains_key("sec-fetch-mode")
}

/// Returns whether `Host` is an IP address or `localhost`, which no foreign name server can redirect.
fn names_an_address(headers: &HeaderMap) -> bool {
    let Some(host) = headers.get(header::HOST) else { return false };
    let Ok(authority) = Authority::try_from(host.as_bytes()) else { return false };
    let host = authority.host().trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use axum::http::HeaderValue;
    use axum::routing::post;
    use tower::ServiceExt;

    use super::*;

    type Pairs<'a> = &'a [(&'static str, &'static str)];

    const BROWSER: Pairs<'static> = &[("connection", "keep-alive"), ("accept-language", "en")];

    fn is_refused(host: &'static str, common: Pairs<'_>, further: Pairs<'_>) -> bool {
        let mut headers = HeaderMap::new();
        headers.insert(header::HOST, HeaderValue::from_static(host));
        for (name, value) in common.iter().chain(further) {
            headers.insert(*name, HeaderValue::from_static(value));
        }
        refusal(&headers).is_some()
    }

    #[test]
    fn a_page_of_another_origin_is_refused() {
        assert!(is_refused("127.0.0.1:9090", &[], &[("origin", "null")]));
        let marks = [("origin", "https://page.test"), ("sec-fetch-mode", "no-cors")];
        assert!(is_refused("127.0.0.1:9090", &marks, &[("sec-fetch-site", "cross-site")]));
        assert!(!is_refused("page.test", &marks, &[("sec-fetch-site", "same-origin")]));
    }

    #[test]
    fn a_page_whose_name_resolves_to_the_node_is_refused() {
        assert!(is_refused("page.test:9090", BROWSER, &[]));
        assert!(is_refused("localhost.page.test", BROWSER, &[("accept-language", "")]));
        assert!(is_refused("page.test:9090", &[], &[("origin", "http://page.test:9090")]));
        for host in ["10.0.0.1:9090", "[::1]:9090", "localhost:9090"] {
            assert!(!is_refused(host, BROWSER, &[]), "{host}");
        }
    }

    #[tokio::test]
    async fn an_apps_own_routes_refuse_a_foreign_page() {
        let routes = refuse_foreign_pages(Router::new().route("/own", post(|| async { "done" })));
        let fallback = Router::new().fallback(|| async { StatusCode::GONE });
        let routes = fallback.merge(routes);
        for (path, name, status) in
            [("/own", "origin", 403), ("/own", "referer", 200), ("/other", "referer", 410)]
        {
            let request = Request::post(path).header(name, "https://page.test").body(Body::empty()).unwrap();
            assert_eq!(routes.clone().oneshot(request).await.unwrap().status(), status, "{path} {name}");
        }
    }

    #[test]
    fn programs_and_proxies_may_use_any_name() {
        let host = "baton.chain.svc:9090";
        assert!(!is_refused(host, &[], &[]), "curl");
        assert!(!is_refused(host, &[], &[("connection", "keep-alive")]), "Python's requests");
        assert!(!is_refused(host, BROWSER, &[("sec-fetch-mode", "cors")]), "Node, or a browser with TLS");
        assert!(!is_refused(host, BROWSER, &[("connection", "close")]), "a proxy");
    }
}
