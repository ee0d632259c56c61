//! Health checks for the port of an app's own server, where a load balancer looks for them.

use axum::Router;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;

use super::Condition;

impl Condition {
    /// Returns `/health/live` and `/health/ready` with the same status codes as on the RPC port.
    ///
    /// The port may be public, so the responses omit the reasons, which name members and addresses.
    pub fn probes(&self) -> Router {
        let (for_live, for_ready) = (self.clone(), self.clone());
        let live = async move || verdict(for_live.ask().await.is_some(), "OK\n", "FAIL\n");
        let ready = async move || {
            let is_ready = for_ready.ask().await.is_some_and(|report| report.reasons.is_empty());
            verdict(is_ready, "READY\n", "UNREADY: /health/ready on the RPC port lists the reasons\n")
        };
        Router::new().route("/health/live", get(live)).route("/health/ready", get(ready))
    }
}

fn verdict(passes: bool, passed: &'static str, failed: &'static str) -> Response {
    let (status, body) =
        if passes { (StatusCode::OK, passed) } else { (StatusCode::SERVICE_UNAVAILABLE, failed) };
    (status, [(header::CACHE_CONTROL, "no-store")], body).into_response()
}
