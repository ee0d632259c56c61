//! `GET /`: the status page, a live view of the cluster. The explorer links of wallets get the same document.
//!
//! The files in `node/web/src/page` are combined into one document. Its content security policy allows only
//! the page's own script and style, which are identified by their hashes. The policy also restricts the
//! page's requests to the node that serves it.

use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::http::{HeaderMap, HeaderName, HeaderValue, header};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use baton_messages::types::Hash;
use baton_storage::Reader;

use crate::explorer::{self, Explorer, Source};

const DOCUMENT: &str = include_str!("../page/index.html");
const STYLE: &str = include_str!("../page/style.css");
const SCRIPTS: [&str; 7] = [
    include_str!("../page/parts.js"),
    include_str!("../page/judge.js"),
    include_str!("../page/chart.js"),
    include_str!("../page/events.js"),
    include_str!("../page/live.js"),
    include_str!("../page/wallet.js"),
    include_str!("../page/explorer.js"),
];

/// Placeholders in the document for the style sheet and the script.
const STYLE_HERE: &str = "/* style */";
const SCRIPT_HERE: &str = "/* script */";

struct Page {
    body: String,
    headers: HeaderMap,
}

static PAGE: LazyLock<Page> = LazyLock::new(|| {
    let script = SCRIPTS.concat();
    let body = DOCUMENT.replacen(STYLE_HERE, STYLE, 1).replacen(SCRIPT_HERE, &script, 1);
    let hash = |text: &str| format!("'sha256-{}'", STANDARD.encode(Hash::of(text.as_bytes()).0));
    let policy = [
        "default-src 'none'".to_owned(),
        format!("script-src {}", hash(&script)),
        format!("style-src {}", hash(STYLE)),
        "connect-src 'self'".to_owned(),
        // Allows the favicon, whose colour shows the node's state.
        "img-src data:".to_owned(),
        "base-uri 'none'".to_owned(),
        "form-action 'none'".to_owned(),
        "frame-ancestors 'none'".to_owned(),
        // Prevents the script from inserting strings as HTML, so that text received from the node cannot
        // become markup.
        "require-trusted-types-for 'script'".to_owned(),
        "trusted-types 'none'".to_owned(),
    ];
    let policy = HeaderValue::from_str(&policy.join("; ")).expect("hashes and keywords are ASCII");
    let fixed = |name: HeaderName, value: &'static str| (name, HeaderValue::from_static(value));
    let headers = HeaderMap::from_iter([
        (header::CONTENT_SECURITY_POLICY, policy),
        fixed(header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        fixed(header::REFERRER_POLICY, "no-referrer"),
        fixed(header::CACHE_CONTROL, "no-cache"),
    ]);
    Page { body, headers }
});

/// Builds the routes of the page and of wallets' links (EIP-3091). The page's script reads the path.
pub(super) fn router() -> Router {
    let paths = ["/", "/tx/{*hash}", "/address/{*address}", "/token/{*address}", "/block/{*block}"];
    paths.into_iter().fold(Router::new(), |routes, path| routes.route(path, get(page)))
}

/// Builds the routes of the page and the explorer alone, for a sandbox. The caller adds `/status`.
pub fn with_explorer(reader: Reader, app: Arc<dyn Explorer>) -> Router {
    router().merge(explorer::router(Source { reader, position: None, queue: None, app: Some(app) }))
}

async fn page() -> Response {
    (PAGE.headers.clone(), Html(PAGE.body.as_str())).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_is_one_document_that_loads_nothing() {
        let body = &PAGE.body;
        assert!(!body.contains(STYLE_HERE) && !body.contains(SCRIPT_HERE), "both have found their place");
        assert_eq!((body.matches("<script").count(), body.matches("<style").count()), (1, 1));
        for outside in ["src=", "@import", "url(", "https://"] {
            assert!(!body.contains(outside), "{outside}");
        }
        // The SVG namespace looks like a URL, but is never fetched.
        let addresses = body.matches("http://").count();
        assert_eq!(
            addresses,
            body.matches("http://www.w3.org/2000/svg").count() + body.matches("`http://${").count()
        );
        for markup in ["innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "eval("] {
            assert!(!body.contains(markup), "{markup}");
        }
    }
}
