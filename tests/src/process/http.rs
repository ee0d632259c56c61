//! HTTP clients for tests.

use reqwest::{Client, IntoUrl, Response};

/// Returns a new client, which follows redirects.
#[must_use]
pub fn http_client() -> Client {
    baton_ports::http::bare().build().expect("a client without certificates needs no file")
}

/// Sends a GET request on a new connection.
///
/// # Errors
///
/// Returns an error if the server does not reply.
pub async fn http_get(url: impl IntoUrl) -> reqwest::Result<Response> {
    http_client().get(url).send().await
}
