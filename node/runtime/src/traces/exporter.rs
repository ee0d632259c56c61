//! The queue of finished spans, and the thread that posts them.
//!
//! Recording never waits: a span is dropped if the queue is full, and a batch is dropped if its request fails.
#![allow(clippy::disallowed_methods, reason = "the exporter is no actor, and runs in no simulation")]

use std::io::Write;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use baton_ports::spans::TARGET;
use flate2::Compression;
use flate2::write::GzEncoder;
use reqwest::header::{CONTENT_ENCODING, CONTENT_TYPE};
use reqwest::{RequestBuilder, Response, StatusCode};
use serde_json::Value;
use tokio::runtime::Runtime;
use tracing::span::{Attributes, Id};
use tracing::{Subscriber, warn};
use tracing_subscriber::layer::{Context, Layer};

use super::options::Options;
use super::span::{self, Span};

const MAX_QUEUED_SPANS: usize = 16_384;
const MAX_BATCH_SPANS: usize = 512;
const BATCH_INTERVAL: Duration = Duration::from_millis(200);
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A request to empty the queue. The exporter replies by dropping it.
type Flush = SyncSender<()>;

static FLUSH: OnceLock<SyncSender<Flush>> = OnceLock::new();

/// The layer that queues spans.
pub(super) struct Queue {
    spans: SyncSender<Span>,
    dropped: Arc<AtomicUsize>,
}

impl<S: Subscriber> Layer<S> for Queue {
    fn on_new_span(&self, fields: &Attributes<'_>, _: &Id, _: Context<'_, S>) {
        if fields.metadata().target() == TARGET && self.spans.try_send(Span::ending_now(fields)).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

struct Exporter {
    runtime: Runtime,
    options: Options,
    resource: Value,
    spans: Receiver<Span>,
    dropped: Arc<AtomicUsize>,
    warned_at: Option<Instant>,
}

/// Starts the exporter's thread.
pub(super) fn start(options: Options) -> Result<Queue, String> {
    let resource = span::resource(&options.resource);
    let runtime = crate::this_thread().map_err(|error| error.to_string())?;
    let ((sender, spans), (flush, flushes)) = (sync_channel(MAX_QUEUED_SPANS), sync_channel(1));
    FLUSH.set(flush).map_err(|_| "this process already exports spans")?;
    let queue = Queue { spans: sender, dropped: Arc::default() };
    let mut exporter =
        Exporter { runtime, options, resource, spans, dropped: queue.dropped.clone(), warned_at: None };
    let thread = std::thread::Builder::new().name("spans".to_owned()).spawn(move || {
        loop {
            let _flush = flushes.recv_timeout(BATCH_INTERVAL);
            while exporter.send_batch() {}
        }
    });
    thread.map(|_| queue).map_err(|error| error.to_string())
}

pub(super) fn flush() {
    let (request, done) = sync_channel(0);
    if FLUSH.get().is_some_and(|flush| flush.try_send(request).is_ok()) {
        let _ = done.recv_timeout(FLUSH_TIMEOUT);
    }
}

fn post(options: &Options, body: &Value) -> RequestBuilder {
    let request = options.client.post(options.url.clone());
    if !options.gzip {
        return request.json(body);
    }
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    let packed = encoder.write_all(body.to_string().as_bytes()).and_then(|()| encoder.finish());
    let request = request.header(CONTENT_TYPE, "application/json").header(CONTENT_ENCODING, "gzip");
    request.body(packed.expect("a write to memory cannot fail"))
}

impl Exporter {
    /// Posts the oldest spans, and returns whether another batch should follow at once.
    fn send_batch(&mut self) -> bool {
        let spans: Vec<Span> = self.spans.try_iter().take(MAX_BATCH_SPANS).collect();
        let count = spans.len();
        if count == 0 {
            return false;
        }
        let request = post(&self.options, &span::request(&self.resource, spans));
        let sent = self.runtime.block_on(async {
            let mut response: Response = request.send().await?;
            // The connection is reused only after the body has been read.
            while response.chunk().await?.is_some() {}
            Ok::<_, reqwest::Error>(response.status())
        });
        // reqwest's messages contain the URL, which may hold a secret.
        let failure = match sent {
            Ok(status) if status.is_success() => None,
            Ok(status @ (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN)) => {
                Some(format!("the collector replied {status}; check OTEL_EXPORTER_OTLP_HEADERS"))
            }
            Ok(status) => Some(format!("the collector replied {status}")),
            Err(error) if error.is_timeout() => Some("the collector does not reply".to_owned()),
            Err(_) => Some("the connection to the collector failed".to_owned()),
        };
        if failure.is_some() {
            self.dropped.fetch_add(count, Ordering::Relaxed);
        }
        self.report_drops(failure.as_deref().unwrap_or("the collector was slow or unavailable"));
        failure.is_none() && count == MAX_BATCH_SPANS
    }

    fn report_drops(&mut self, reason: &str) {
        if self.warned_at.is_some_and(|at| at.elapsed() < WARNING_INTERVAL) {
            return;
        }
        let spans = self.dropped.swap(0, Ordering::Relaxed);
        if spans > 0 {
            self.warned_at = Some(Instant::now());
            warn!(spans, reason, "dropped spans: check instrumentation.tracing_endpoint and the sample rate");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::settings::Settings;
    use crate::traces::options::Variables;

    #[test]
    fn a_batch_is_compressed_on_request() {
        let lookup = |name: &str| (name == "OTEL_EXPORTER_OTLP_COMPRESSION").then(|| "gzip".to_owned());
        let options =
            Variables { lookup: &lookup, ignored: &mut vec![] }.options(&Settings::defaults(), "n1");
        let request = post(&options.unwrap(), &Value::from(7)).build().unwrap();
        assert_eq!(request.headers()[CONTENT_ENCODING], "gzip");
        let body = flate2::read::GzDecoder::new(request.body().unwrap().as_bytes().unwrap());
        assert_eq!(std::io::read_to_string(body).unwrap(), "7");
    }
}
