//! Generates `docs/reference/metrics.md`, the metrics reference, from the declared metrics.
//!
//! The `add_*` functions must list the same metric structs that the `run` module registers. A test with real
//! processes checks this: it fails if a node exports a metric that the page lacks.

use std::collections::BTreeSet;
use std::fmt::Write;

use baton_actors::signing::signer;
use baton_actors::support::journal;
use baton_ports::metrics::Registrar;
use baton_transport::{cluster, p2p};
use baton_web::{admin, kv_http, metrics, rpc};
use baton_wiring::{disk, following, wiring};

const HEAD: &str = "# Metrics

<!-- Made by `baton config metrics`; a test fails when it is stale. -->

Every node serves its metrics at [`/metrics`](http.md#metrics). See also the [alert rules](../alerts.yml) and the [Grafana dashboard](../grafana/baton.json).

* The prefix `evnode` is the default of `instrumentation.namespace`.
* Every series has the label `chain_id`. A metric with further labels is exported from its first sample on.
* A histogram has series with the suffixes `_bucket`, `_sum` and `_count`.
";

const COLLECTED: &str = "Status, store and process

These are read at each scrape. A value that the node does not have is omitted: a full node reports no Raft term, for example.";

/// A metric's name, type and help text.
type Row = (String, String, String);

/// Renders the reference page as Markdown.
#[must_use]
pub fn page() -> String {
    let (collected, member, full_node) = (rows(|_| {}), rows(add_member), rows(add_full_node));
    let both = &member & &full_node;
    let sections = [
        (COLLECTED, &collected),
        ("All nodes", &(&both - &collected)),
        ("Members", &(&member - &both)),
        ("Full and light nodes", &(&full_node - &both)),
        ("Nodes of an Ethereum chain", &(&rows(add_ethereum) - &collected)),
    ];
    let mut page = HEAD.to_owned();
    for (heading, rows) in sections {
        let _ = writeln!(page, "\n## {heading}\n\n| name | type | meaning |\n| --- | --- | --- |");
        for (name, kind, help) in rows {
            let _ = writeln!(page, "| `{name}` | {kind} | {help} |");
        }
    }
    page
}

fn add_member(registrar: &mut Registrar<'_>) {
    add_shared(registrar);
    signer::Metrics::default().add_to(registrar);
    cluster::Metrics::default().add_to(registrar);
    wiring::Metrics::default().add_to(registrar);
    baton_actors::leadership::tip_verifier::Metrics::default().add_to(registrar);
    baton_actors::retention::archiver::Metrics::default().add_to(registrar);
    admin::Metrics::default().add_to(registrar);
    baton_web::spending::Metrics::default().add_to(registrar);
    baton_web::control::Metrics::default().add_to(registrar);
}

fn add_full_node(registrar: &mut Registrar<'_>) {
    add_shared(registrar);
    following::Metrics::default().add_to(registrar);
}

fn add_ethereum(registrar: &mut Registrar<'_>) {
    #[cfg(feature = "evm")]
    baton_evm_engine::pool::Metrics::default().add_to(registrar);
    #[cfg(feature = "evm")]
    baton_eth_rpc::Metrics::default().add_to(registrar);
    #[cfg(feature = "evm")]
    baton_runtime::app::evm::protections::Metrics::default().add_to(registrar);
    #[cfg(not(feature = "evm"))]
    let _ = registrar;
}

fn add_shared(registrar: &mut Registrar<'_>) {
    journal::Metrics::default().add_to(registrar);
    p2p::Metrics::default().add_to(registrar);
    kv_http::Metrics::default().add_to(registrar);
    rpc::Metrics::default().add_to(registrar);
    disk::Metrics::default().add_to(registrar);
    disk::GrowthMetrics::default().add_to(registrar);
    baton_web::deadlines::Metrics::default().add_to(registrar);
    baton_actors::retention::keeping::RetentionMetrics::default().add_to(registrar);
    baton_ports::files::Metrics::default().add_to(registrar);
    for listener in ["kv_http", "metrics_http", "app_http"] {
        rpc::serve::Metrics::default().add_to(&mut registrar.prefixed(listener));
    }
}

/// Returns the metrics that `add` registers, and those that are read at each scrape.
fn rows(add: fn(&mut Registrar<'_>)) -> BTreeSet<Row> {
    let mut builder = metrics::Builder::new("", "evnode");
    add(&mut Registrar::for_reference(builder.registry()));
    let text = builder.describe();
    let helps = text.lines().filter_map(|line| line.strip_prefix("# HELP ")?.split_once(' '));
    let kinds = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    helps.zip(kinds).map(|((family, help), (_, kind))| row(family, kind, help)).collect()
}

fn row(family: &str, kind: &str, help: &str) -> Row {
    let suffix = match kind {
        "counter" => "_total",
        "info" => "_info",
        _ => "",
    };
    // The registry appends a full stop to each help text, but the collectors that run at each scrape do not.
    // Strip it, so that all rows look alike.
    (format!("{family}{suffix}"), kind.to_owned(), help.trim_end_matches('.').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_lists_labelled_metrics_without_series() {
        assert!(page().contains("\n| `evnode_raft_call_failures_total` | counter | "));
    }

    #[test]
    fn the_page_in_the_repository_is_this_one() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/metrics.md");
        let stored = std::fs::read_to_string(path).unwrap_or_default();
        assert!(
            stored == page(),
            "docs/reference/metrics.md is stale: run `baton config metrics > docs/reference/metrics.md`"
        );
    }
}
