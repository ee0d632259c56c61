//! The service's metrics and health checks, on a port without TLS.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::routing::get;
use baton_ports::key::PROBE;
use baton_web::metrics::{Builder, CONTENT_TYPE};
use baton_web::rpc::serve;
use bytes::Bytes;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::watch;
use tonic::Code;

use super::GuardedKey;
use super::guard::History;

/// Pause between readiness checks. Requests read the last result, so they cannot cause load on the key.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

baton_ports::metrics! {
    /// Metrics of the signer service.
    pub struct Metrics {
        prefix "signer_service" {
            signed: Family<[(&'static str, &'static str); 1], Counter> => "signed", "Signatures, by kind of message";
            refused: Family<[(&'static str, String); 1], Counter> => "refused", "Refused requests, by gRPC code";
            height: Gauge => "guard_height", "Highest height in the guard";
            pub handshakes_refused: Counter => "handshakes_refused", "Failed TLS handshakes";
            pub connections: serve::Metrics;
        }
    }
}

impl Metrics {
    pub(super) fn count_signed(&self, kind: &'static str) {
        self.signed.get_or_create(&[("kind", kind)]).inc();
    }

    pub(super) fn count_refused(&self, code: Code) {
        self.refused.get_or_create(&[("code", format!("{code:?}"))]).inc();
    }

    pub(super) fn observe_guard(&self, history: &History) {
        self.height.set(i64::try_from(history.highest().0).unwrap_or(i64::MAX));
    }
}

/// The response to `/health/ready`.
type Readiness = (StatusCode, String);

/// Serves the routes until the future is dropped.
pub(super) async fn run(listener: serve::Listener, key: Arc<GuardedKey>) {
    let mut builder = Builder::new(&key.chain_id, "baton");
    key.metrics.register(builder.registry());
    let registry = Arc::new(builder.into_registry());
    let scrape = move || async move {
        let mut text = String::new();
        let encoded = encode(&mut text, &registry).map_err(|_| StatusCode::INTERNAL_SERVER_ERROR);
        encoded.map(|()| ([(header::CONTENT_TYPE, CONTENT_TYPE)], text))
    };
    let (publish, readiness) = watch::channel(unready("starting"));
    let router = Router::new()
        .route("/metrics", get(scrape))
        .route("/health/live", get("OK\n"))
        .route("/health/ready", get(ready))
        .with_state(readiness);
    let checks = async {
        loop {
            let mut checking = std::pin::pin!(check(&key));
            // A stalled check is awaited instead of repeated, because it may occupy a thread.
            let result = match tokio::time::timeout(CHECK_INTERVAL, &mut checking).await {
                Ok(result) => result,
                Err(_) => {
                    publish.send_replace(unready("the key or the guard's disk does not respond"));
                    checking.await
                }
            };
            publish.send_replace(result);
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    };
    listener.serve(router, checks).await;
}

async fn ready(State(readiness): State<watch::Receiver<Readiness>>) -> Readiness {
    readiness.borrow().clone()
}

async fn check(key: &Arc<GuardedKey>) -> Readiness {
    key.sign(Bytes::from_static(PROBE)).await.map_or_else(unready, |_| (StatusCode::OK, "READY\n".into()))
}

fn unready(reason: impl std::fmt::Display) -> Readiness {
    (StatusCode::SERVICE_UNAVAILABLE, format!("UNREADY: {reason}\n"))
}
