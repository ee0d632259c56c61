//! The DA actor submits blobs to the data availability layer and reads them back.
//!
//! It handles `SubmitBlobs`, `GetBlobs`, `GetDaHead` and `AwaitDaBlock`, with timeouts and concurrency
//! limits. It remembers the newest Raft term of any submission, and refuses submissions from older terms. The
//! actor owns only the connection; the DA submitter tracks which blocks are submitted and included.

use std::future::Future;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, AsyncContext, Context, Handler, Message, Recipient, ResponseActFuture,
    ResponseFuture, WrapFuture,
};
use baton_messages::da::{
    AwaitDaBlock, Blob, DaError, DaHead, DaReceipt, DaTrial, GetBlobs, GetDaHead, GetDaHeader, HasMempool,
    SubmitBlobs, SubmitFailure, SubmitUntil,
};
use baton_messages::da_deadline::time_of;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::reason::ReasonsFound;
use baton_messages::types::{DaHeight, Grant, Term};
use baton_ports::da::DaLayer;
use baton_storage::Reader;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};
use tracing::{debug, warn};

use self::read_watch::ReadWatch;
use crate::availability::da_pace::BlockTimeEstimator;

pub mod accounts;
pub mod celestia;
mod read_watch;
mod rpc;
mod socket;
mod tracking;
mod trial;

/// Limits of the DA actor.
#[derive(Clone, Debug)]
pub struct Config {
    /// Timeout of each request. A submission with a timeout height also gets the time until that height.
    pub request_timeout: Duration,
    /// Maximum number of concurrent submissions. A submission counts until it ends, even if its caller has
    /// timed out.
    pub submits_in_flight: usize,
    /// Maximum number of concurrent blob reads. The limit is separate, so that reads cannot block
    /// submissions.
    pub reads_in_flight: usize,
    /// The configured block time of the DA layer, or zero if unknown. The actor logs a warning if the
    /// measured block time differs.
    pub block_time: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            request_timeout: Duration::from_secs(60),
            submits_in_flight: 4,
            reads_in_flight: 32,
            block_time: Duration::ZERO,
        }
    }
}

/// The label of the request metrics.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct RequestLabels {
    /// `submit`, `get_all` or `head`.
    pub request: &'static str,
}

/// The label of the failure metric.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct FailureLabels {
    /// `submit`, `get_all` or `head`.
    pub request: &'static str,
    /// [`DaError::reason`].
    pub reason: &'static str,
}

baton_ports::metrics! {
    /// Metrics of the DA actor.
    pub struct Metrics {
        prefix "" {
            pub in_flight: Family<RequestLabels, Gauge>
                => "da_requests_in_flight", "Requests to the DA layer in progress";
            pub failures: Family<FailureLabels, Counter>
                => "da_request_failures", "Failed requests to the DA layer";
            pub seconds: Family<RequestLabels, Histogram> = Family::new_with_constructor(latency)
                => "da_request_seconds", "Duration of requests to the DA layer";
            /// Zero until the first measurement.
            pub block_time: Gauge<f64, AtomicU64>
                => "da_block_time_seconds", "Measured block time of the DA layer";
            /// Metrics of the accounts that pay for submissions.
            pub accounts: accounts::Metrics;
        }
    }
}

fn latency() -> Histogram {
    Histogram::new(exponential_buckets(0.001, 2.0, 17))
}

/// Maximum number of concurrent `GetDaHead` requests. The limit is separate from that of blob reads.
/// Otherwise a blob search could use all slots and make this member's DA connection look unhealthy.
const MAX_HEAD_REQUESTS: usize = 8;

/// The dependencies that the actor has only on a member, which posts blocks.
#[derive(Clone, Debug)]
pub struct MemberParts {
    /// Notified while the DA node serves no blobs.
    pub reasons: Recipient<ReasonsFound>,
    /// Counts the fees that the layer's account pays, if the layer tracks its transactions.
    pub fees: Counter,
    /// The store. A trial fails unless the funds also pay for its waiting blocks.
    pub backlog: Reader,
}

pub struct Da {
    layer: Rc<dyn DaLayer>,
    config: Config,
    metrics: Metrics,
    newest: Term,
    submits: Arc<Semaphore>,
    reads: Arc<Semaphore>,
    heads: Arc<Semaphore>,
    block_time_estimator: BlockTimeEstimator,
    /// The height of the last head that the DA layer has reported.
    head: Option<DaHeight>,
    read_watch: Option<ReadWatch>,
    /// The total of the fees that the layer's account has paid, in utia.
    fees: Option<Counter>,
    /// The last trial of posting, and the time of its last change.
    trial: Option<(DaTrial, Instant)>,
    /// The store whose waiting blocks a trial must leave funds for.
    backlog: Option<Reader>,
    /// Whether the warning about a wrong configured block time has been logged.
    warned_block_time: bool,
}

/// Block times below this value indicate a development server, unless the layer has a mempool.
const MIN_PUBLIC_BLOCK_TIME: Duration = Duration::from_secs(1);
/// The same for a layer with a mempool.
const MIN_CELESTIA_BLOCK_TIME: Duration = Duration::from_millis(600);

impl Da {
    /// Creates the actor. Sends nothing to the DA layer until the first request.
    #[must_use]
    pub fn new(
        layer: Rc<dyn DaLayer>,
        config: Config,
        metrics: Metrics,
        member: Option<MemberParts>,
    ) -> Self {
        let submits = Arc::new(Semaphore::new(config.submits_in_flight));
        let reads = Arc::new(Semaphore::new(config.reads_in_flight));
        let heads = Arc::new(Semaphore::new(MAX_HEAD_REQUESTS));
        let newest = Term::default();
        let fees = member.as_ref().filter(|_| layer.tracker().is_some()).map(|member| member.fees.clone());
        Self {
            layer,
            config,
            metrics,
            newest,
            submits,
            reads,
            heads,
            block_time_estimator: BlockTimeEstimator::default(),
            head: None,
            read_watch: member.as_ref().map(|member| ReadWatch::new(member.reasons.clone())),
            fees,
            trial: None,
            backlog: member.map(|member| member.backlog),
            warned_block_time: false,
        }
    }

    /// Refuses a grant from an older term, because the DA submitter of that term may still be running.
    fn admit(&mut self, grant: Grant) -> Result<(), DaError> {
        if grant.term < self.newest && !planted(Mutation::NoDaFence) {
            return Err(DaError::StaleGrant(grant.term.0));
        }
        self.newest = grant.term;
        Ok(())
    }

    /// Measures the DA block time, and warns once if the configured value is wrong. Inclusion timeouts and
    /// forced inclusion depend on that value.
    fn measure(&mut self, head: DaHead) {
        let Some(measured) = self.block_time_estimator.observe(head) else { return };
        self.metrics.block_time.set(measured.as_secs_f64());
        let configured = self.config.block_time;
        let is_off = measured * 2 > configured * 3 || configured * 2 > measured * 3;
        // Do not warn if the measured block time is very short. Such a time indicates the development server,
        // which makes a block for each submission and so has no fixed block time.
        let shortest = if self.layer.has_mempool() { MIN_CELESTIA_BLOCK_TIME } else { MIN_PUBLIC_BLOCK_TIME };
        let is_off = is_off && measured >= shortest;
        if is_off && !configured.is_zero() && !std::mem::replace(&mut self.warned_block_time, true) {
            warn!(
                ?configured,
                ?measured,
                "da.block_time differs from the measured block time of the DA layer: set it to the measured value"
            );
        }
    }

    /// Runs one request with the request timeout. Refuses it if the semaphore has no free permit.
    fn run<T: 'static>(
        &self,
        request: &'static str,
        permits: &Arc<Semaphore>,
        work: impl Future<Output = Result<T, DaError>> + 'static,
    ) -> ResponseFuture<Result<T, DaError>> {
        self.run_within(self.config.request_timeout, request, permits, work)
    }

    /// Like [`Self::run`], with the timeout `limit`.
    fn run_within<T: 'static>(
        &self,
        limit: Duration,
        request: &'static str,
        permits: &Arc<Semaphore>,
        work: impl Future<Output = Result<T, DaError>> + 'static,
    ) -> ResponseFuture<Result<T, DaError>> {
        let Ok(permit) = Arc::clone(permits).try_acquire_owned() else {
            let busy = DaError::NotSent(format!("too many {request} requests are in progress"));
            return self.refuse(request, busy);
        };
        let metrics = self.metrics.clone();
        Box::pin(async move {
            let labels = RequestLabels { request };
            let in_flight = metrics.in_flight.get_or_create(&labels).clone();
            in_flight.inc();
            let started = Instant::now();
            let late = || DaError::Unavailable(format!("no response to {request} within {limit:?}"));
            let answer = timeout(limit, work).await.unwrap_or_else(|_| Err(late()));
            in_flight.dec();
            drop(permit);
            metrics.seconds.get_or_create(&labels).observe(started.elapsed().as_secs_f64());
            if let Err(error) = &answer {
                count_failure(&metrics, request, error);
            }
            answer
        })
    }

    fn refuse<T: 'static>(
        &self,
        request: &'static str,
        error: DaError,
    ) -> ResponseFuture<Result<T, DaError>> {
        count_failure(&self.metrics, request, &error);
        Box::pin(std::future::ready(Err(error)))
    }
}

impl Actor for Da {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.begin_counting_fees(ctx);
    }
}

impl Handler<SubmitBlobs> for Da {
    type Result = ResponseFuture<Result<DaHeight, DaError>>;

    fn handle(&mut self, message: SubmitBlobs, _: &mut Context<Self>) -> Self::Result {
        if let Err(error) = self.admit(message.grant) {
            return self.refuse("submit", error);
        }
        let layer = Rc::clone(&self.layer);
        self.run("submit", &self.submits, async move { layer.submit(&message.blobs).await })
    }
}

impl Handler<SubmitUntil> for Da {
    type Result = ResponseFuture<Result<DaReceipt, SubmitFailure>>;

    fn handle(&mut self, message: SubmitUntil, _: &mut Context<Self>) -> Self::Result {
        let SubmitUntil { submission, timeout_height } = message;
        let admitted = self.admit(submission.grant);
        let layer = Rc::clone(&self.layer);
        let metrics = self.metrics.clone();
        let blocks = self.head.map_or(0, |head| timeout_height.0.saturating_sub(head.0));
        let limit = self.config.request_timeout.saturating_add(time_of(blocks, self.config.block_time));
        let reply = self.run_within(limit, "submit", &self.submits, async move {
            admitted?;
            let reply = layer.submit_until(&submission.blobs, timeout_height).await;
            Ok(reply.inspect_err(|failure| count_failure(&metrics, "submit", &failure.error)))
        });
        Box::pin(async move { reply.await.unwrap_or_else(|error| Err(error.into())) })
    }
}

impl Handler<GetBlobs> for Da {
    type Result = ResponseFuture<Result<Vec<Blob>, DaError>>;

    fn handle(&mut self, message: GetBlobs, ctx: &mut Context<Self>) -> Self::Result {
        // Without a namespace, the DA node needs only the header.
        let watcher = (self.read_watch.is_some() && !message.namespaces.is_empty()).then(|| ctx.address());
        let layer = Rc::clone(&self.layer);
        let work = async move { super::da_reader::read(&*layer, message.height, &message.namespaces).await };
        let began = Instant::now();
        let read = self.run("get_all", &self.reads, work);
        Box::pin(async move {
            let blobs = read.await;
            if let Some(watcher) = watcher {
                watcher.do_send(ReadEnded { began, error: blobs.as_ref().err().cloned() });
            }
            blobs
        })
    }
}

/// A read of blobs has ended. Sent to the actor by the read, which runs outside of it.
#[derive(Message)]
#[rtype(result = "()")]
struct ReadEnded {
    began: Instant,
    error: Option<DaError>,
}

impl Handler<ReadEnded> for Da {
    type Result = ();

    fn handle(&mut self, ReadEnded { began, error }: ReadEnded, _: &mut Context<Self>) {
        if let Some(watch) = &mut self.read_watch {
            watch.record(began, error.as_ref());
        }
    }
}

impl Handler<GetDaHead> for Da {
    type Result = ResponseActFuture<Self, Result<DaHead, DaError>>;

    fn handle(&mut self, _: GetDaHead, _: &mut Context<Self>) -> Self::Result {
        let layer = Rc::clone(&self.layer);
        let head = self.run("head", &self.heads, async move { layer.head().await });
        Box::pin(head.into_actor(self).map(|head, this, _| {
            if let Ok(head) = &head {
                this.head = Some(head.height);
                this.measure(*head);
            }
            head
        }))
    }
}

impl Handler<GetDaHeader> for Da {
    type Result = ResponseFuture<Result<DaHead, DaError>>;

    fn handle(&mut self, GetDaHeader(height): GetDaHeader, _: &mut Context<Self>) -> Self::Result {
        let layer = Rc::clone(&self.layer);
        self.run("head", &self.heads, async move { layer.header(height).await })
    }
}

impl Handler<HasMempool> for Da {
    type Result = bool;

    fn handle(&mut self, _: HasMempool, _: &mut Context<Self>) -> bool {
        self.layer.has_mempool()
    }
}

impl Handler<AwaitDaBlock> for Da {
    type Result = ResponseFuture<Result<DaHead, DaError>>;

    /// Waits for the next DA block. Does not count against any concurrency limit.
    fn handle(&mut self, message: AwaitDaBlock, _: &mut Context<Self>) -> Self::Result {
        let layer = Rc::clone(&self.layer);
        Box::pin(async move {
            let late = || DaError::Unavailable(format!("no DA block within {:?}", message.within));
            timeout(message.within, layer.announced(message.namespace)).await.unwrap_or_else(|_| Err(late()))
        })
    }
}

fn count_failure(metrics: &Metrics, request: &'static str, error: &DaError) {
    debug!(%error, request, "request to the DA layer failed");
    metrics.failures.get_or_create(&FailureLabels { request, reason: error.reason() }).inc();
}

#[cfg(test)]
mod tests;
