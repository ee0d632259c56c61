//! The node's Prometheus metrics.
//!
//! If ev-node has a metric with the same meaning, Baton uses ev-node's name for it. Other metrics are named
//! `evnode_<actor>_…`. Every series has the label `chain_id`.
//!
//! Actors update their own counters. The node's status, the store's statistics and the process metrics are
//! collected at scrape time.

mod node;
mod process;
mod storage;

use std::fmt;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use baton_storage::Store;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;
use tracing::error;

use crate::rpc::Condition;

/// The content type of the OpenMetrics text format.
pub const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Collects metric registrations before the node starts.
#[derive(Debug)]
pub struct Builder {
    registry: Registry,
    namespace: String,
}

impl Builder {
    /// Creates a registry for a chain, with the process and build metrics already registered.
    ///
    /// `namespace` is the prefix of the metric names. It defaults to `evnode`, as in ev-node.
    #[must_use]
    pub fn new(chain_id: &str, namespace: &str) -> Self {
        let labels = [("chain_id".into(), chain_id.to_owned().into())];
        let mut registry = Registry::with_labels(labels.into_iter());
        let build = Info::new(vec![("version", env!("CARGO_PKG_VERSION"))]);
        registry.register("baton_build", "Version and build of this program", build);
        registry.register_collector(Box::new(process::Process));
        Self { registry, namespace: namespace.to_owned() }
    }

    /// Returns the namespaced registry in which actors register their metrics.
    ///
    /// Metrics shared with ev-node use the prefix `sequencer_`, and all others use a prefix per actor.
    /// Register each name only once, because Prometheus rejects a scrape with duplicate series.
    pub fn registry(&mut self) -> &mut Registry {
        self.registry.sub_registry_with_prefix(self.namespace.clone())
    }

    /// Finishes the registry, adding collectors that query `condition` and `store` at each scrape.
    #[must_use]
    pub fn build(mut self, condition: Condition, store: Store) -> Metrics {
        let snapshot = node::Snapshot::default();
        self.add_collectors(node::Node::new(snapshot.clone()), storage::Storage(Some(store)));
        Metrics { registry: Arc::new(self.registry), snapshot, condition }
    }

    /// Finishes the registry of a process that is not a node.
    #[must_use]
    pub fn into_registry(self) -> Registry {
        self.registry
    }

    /// Encodes the registry without a running node, to generate the documentation of the metrics. The text
    /// includes every metric of the node's status and of the store, with placeholder values.
    #[must_use]
    pub fn describe(mut self) -> String {
        self.add_collectors(node::Node::placeholder(), storage::Storage(None));
        let mut text = String::new();
        encode(&mut text, &self.registry).expect("writing to a string cannot fail");
        text
    }

    fn add_collectors(&mut self, node: node::Node, storage: storage::Storage) {
        let registry = self.registry();
        registry.sub_registry_with_prefix("node").register_collector(Box::new(node));
        registry.sub_registry_with_prefix("storage").register_collector(Box::new(storage));
    }
}

/// The complete registry, ready to be scraped.
#[derive(Clone)]
pub struct Metrics {
    registry: Arc<Registry>,
    snapshot: node::Snapshot,
    condition: Condition,
}

baton_ports::debug_with!(Metrics {});

impl Metrics {
    /// Encodes all metrics as text. Status metrics of actors that do not reply in time are omitted.
    ///
    /// # Errors
    ///
    /// Returns an error if a collector fails to encode its metrics.
    pub(crate) async fn scrape(&self) -> Result<String, fmt::Error> {
        self.snapshot.set(self.condition.ask().await);
        let mut text = String::new();
        encode(&mut text, &self.registry)?;
        Ok(text)
    }

    /// Builds the `GET /metrics` route, which is served on both the RPC port and the Prometheus port.
    pub(crate) fn router(self) -> Router {
        Router::new().route("/metrics", get(answer)).with_state(self)
    }
}

async fn answer(State(metrics): State<Metrics>) -> Response {
    match metrics.scrape().await {
        Ok(text) => ([(header::CONTENT_TYPE, CONTENT_TYPE)], text).into_response(),
        Err(error) => {
            error!(%error, "cannot write the metrics");
            (StatusCode::INTERNAL_SERVER_ERROR, "cannot write the metrics\n").into_response()
        }
    }
}
