//! Metrics of the server. Every label comes from a fixed list, so no client can add series.

use std::collections::VecDeque;

use axum::http::StatusCode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use tokio::time::Instant;

use super::error::RpcError;

/// The label of all methods that are not in the server's table.
pub(super) const OTHER_METHOD: &str = "other";

type Labels<const N: usize> = [(&'static str, &'static str); N];

baton_ports::metrics! {
    /// Metrics of the JSON-RPC server.
    pub struct Metrics {
        prefix "eth_rpc" {
            requests: Family<Labels<2>, Counter>
                => "requests", "JSON-RPC requests by method and outcome: ok, reverted, error, refused (a limit), unavailable, internal or abandoned";
            duration: Family<Labels<1>, Histogram> = Family::new_with_constructor(histogram)
                => "duration" in Seconds, "Time from the start of a request, or of its batch, to its answer, by method";
            http_refusals: Family<[(&'static str, u16); 1], Counter>
                => "http_refusals", "HTTP requests and web socket handshakes that the JSON-RPC server refused, by status";
        }
    }
}

fn histogram() -> Histogram {
    Histogram::new([0.001, 0.005, 0.025, 0.1, 0.5, 2.5, 10.0])
}

impl Metrics {
    /// Exports one series of each metric, so that an idle server shows zeros.
    pub fn export(&self) {
        drop(self.requests.get_or_create(&[("method", OTHER_METHOD), ("outcome", "error")]));
        drop(self.duration.get_or_create(&[("method", OTHER_METHOD)]));
        drop(self.http_refusals.get_or_create(&[("status", StatusCode::SERVICE_UNAVAILABLE.as_u16())]));
    }

    pub(super) fn responded(&self, status: StatusCode) {
        if status.is_client_error() || status.is_server_error() {
            self.http_refusals.get_or_create(&[("status", status.as_u16())]).inc();
        }
    }

    /// Begins to measure the requests of one message.
    pub(super) fn begin(&self, methods: VecDeque<&'static str>) -> Unanswered {
        Unanswered { metrics: self.clone(), methods, since: Instant::now() }
    }
}

/// The open requests of a message, in the order of their answers. Dropping it counts them as abandoned.
#[derive(Debug)]
pub(super) struct Unanswered {
    metrics: Metrics,
    methods: VecDeque<&'static str>,
    since: Instant,
}

impl Unanswered {
    /// Records the answer to the next request.
    pub(super) fn answered(&mut self, error: Option<&RpcError>) {
        self.record(match error.map(|error| error.code) {
            None => "ok",
            Some(3) => "reverted",
            Some(-32005 | -32003) => "refused",
            Some(RpcError::UNAVAILABLE) => "unavailable",
            Some(-32603) => "internal",
            Some(_) => "error",
        });
    }

    fn record(&mut self, outcome: &'static str) {
        let Some(method) = self.methods.pop_front() else { return };
        self.metrics.requests.get_or_create(&[("method", method), ("outcome", outcome)]).inc();
        self.metrics
            .duration
            .get_or_create(&[("method", method)])
            .observe(self.since.elapsed().as_secs_f64());
    }
}

impl Drop for Unanswered {
    fn drop(&mut self) {
        (0..self.methods.len()).for_each(|_| self.record("abandoned"));
    }
}
