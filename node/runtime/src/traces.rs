//! Exports spans to an OpenTelemetry collector: `step!` -> `tracing` layer -> bounded queue -> thread -> OTLP/HTTP.

#[cfg(feature = "otel")]
mod exporter;
#[cfg(feature = "otel")]
mod span;

use baton_ports::spans;
use tracing::warn;

use crate::config::{Config, table};
use crate::exit::ExitError;
use crate::logging;

/// Starts logging and, if configured, the exporter. Returns a function that enables spans for a chain.
///
/// A node that cannot export spans warns, and runs without them.
pub(crate) fn start(config: &Config) -> Result<impl FnOnce(&str) + use<>, ExitError> {
    let (layer, failure) = match config.settings.value(table::INSTRUMENTATION_TRACING).then(|| layer(config))
    {
        Some(Ok(layer)) => (Some(layer), None),
        Some(Err(reason)) => (None, Some(reason)),
        None => (None, None),
    };
    let rate = layer.is_some().then(|| config.settings.value(table::INSTRUMENTATION_TRACING_SAMPLE_RATE));
    logging::start_with(&config.log, layer)?;
    if let Some(reason) = failure {
        warn!("instrumentation.tracing has no effect: {reason}");
    }
    Ok(move |chain: &str| {
        if let Some(rate) = rate {
            spans::enable(chain, rate);
        }
    })
}

#[cfg(feature = "otel")]
fn layer(config: &Config) -> Result<logging::SpanLayer, String> {
    let endpoint = config.settings.value(table::INSTRUMENTATION_TRACING_ENDPOINT);
    let service = config.settings.value(table::INSTRUMENTATION_TRACING_SERVICE_NAME);
    Ok(Box::new(exporter::start(&endpoint, span::resource(&service, &config.raft.node_id))?))
}

#[cfg(not(feature = "otel"))]
fn layer(_: &Config) -> Result<logging::SpanLayer, String> {
    Err("this build lacks the feature `otel`: use a package, or `make release`".to_owned())
}

/// Sends the queued spans, waiting at most one second.
pub(crate) fn flush() {
    #[cfg(feature = "otel")]
    exporter::flush();
}
