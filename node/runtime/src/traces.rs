//! Exports spans to an OpenTelemetry collector: `step!` -> `tracing` layer -> bounded queue -> thread -> OTLP/HTTP.

#[cfg(feature = "otel")]
mod exporter;
#[cfg(feature = "otel")]
mod options;
#[cfg(feature = "otel")]
mod span;

use baton_base::exit::ExitError;
use baton_base::logging;
use baton_ports::spans;
use tracing::warn;

use crate::config::{Config, table};

/// Starts logging and, if configured, the exporter. Returns a function that enables spans for a chain.
///
/// A node that cannot export spans warns, and runs without them.
pub(crate) fn start(config: &Config) -> Result<impl FnOnce(&str) + use<>, ExitError> {
    let (layer, warnings) = match config.settings.value(table::INSTRUMENTATION_TRACING).then(|| layer(config))
    {
        Some(Ok((layer, ignored))) => (Some(layer), ignored),
        Some(Err(reason)) => (None, vec![format!("instrumentation.tracing has no effect: {reason}")]),
        None => (None, vec![]),
    };
    let rate = layer.is_some().then(|| config.settings.value(table::INSTRUMENTATION_TRACING_SAMPLE_RATE));
    logging::start(&config.log, layer)?;
    for warning in warnings {
        warn!("{warning}");
    }
    Ok(move |chain: &str| {
        if let Some(rate) = rate {
            spans::enable(chain, rate);
        }
    })
}

/// Starts the exporter. Returns its layer, and warnings about ignored variables.
#[cfg(feature = "otel")]
fn layer(config: &Config) -> Result<(logging::SpanLayer, Vec<String>), String> {
    let (lookup, mut ignored) = (|name: &str| std::env::var(name).ok(), vec![]);
    let variables = options::Variables { lookup: &lookup, ignored: &mut ignored };
    let layer: logging::SpanLayer =
        Box::new(exporter::start(variables.options(&config.settings, &config.raft.node_id)?)?);
    Ok((layer, ignored))
}

#[cfg(not(feature = "otel"))]
fn layer(_: &Config) -> Result<(logging::SpanLayer, Vec<String>), String> {
    Err("this build lacks the feature `otel`: use a package, or `make release`".to_owned())
}

/// Sends the queued spans, waiting at most one second.
pub(crate) fn flush() {
    #[cfg(feature = "otel")]
    exporter::flush();
}
