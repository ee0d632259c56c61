//! A link carries the calls of one `Class` (urgent, append or bulk) to one member. The link limits the number
//! of concurrent calls and passes them to a `Dialler` task, which connects on demand.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::Member;
use baton_ports::transport::progress::unless_stalled;
use baton_ports::transport::{CallError, Caller, Class};
use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::cluster::TransportState;
use crate::cluster::dialler::Dialler;
use crate::cluster::limits::ClassLimits;
use crate::cluster::metrics::{GaugeGuard, Metrics};
use crate::cluster::net::Net;
use crate::cluster::progress::Progress;

type Answer = Result<(Caller, Bytes), CallError>;

/// A permit for one call. The link has `ClassLimits::in_flight` such slots.
#[derive(Debug)]
struct CallSlot {
    _permit: OwnedSemaphorePermit,
    _counted: GaugeGuard,
}

/// A call queued for the `Dialler` task.
pub(super) struct Request {
    pub(super) id: u64,
    pub(super) body: Bytes,
    pub(super) within: Duration,
    pub(super) waiting: PendingCall,
}

/// The reply channel and the slot of an unfinished call.
#[derive(Debug)]
pub(super) struct PendingCall {
    pub(super) answer: oneshot::Sender<Answer>,
    _place: CallSlot,
}

impl PendingCall {
    pub(super) fn fail(self, error: &CallError) {
        // Sending fails only if the caller has cancelled the call.
        let _ = self.answer.send(Err(error.clone()));
    }
}

/// Calls that await a reply, by call id.
#[derive(Clone, Debug, Default)]
pub(super) struct Pending(Arc<Mutex<BTreeMap<u64, PendingCall>>>);

impl Pending {
    pub(super) fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, PendingCall>> {
        self.0.lock()
    }

    pub(super) fn take(&self, id: u64) -> Option<PendingCall> {
        self.lock().remove(&id)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lock().is_empty()
    }

    pub(super) fn fail(&self, error: &CallError) {
        let all = std::mem::take(&mut *self.lock());
        all.into_values().for_each(|waiting| waiting.fail(error));
    }
}

/// A drop guard that removes a cancelled call from `Pending`, which frees its slot.
struct CancelGuard {
    pending: Pending,
    id: u64,
}

impl Drop for CancelGuard {
    fn drop(&mut self) {
        drop(self.pending.take(self.id));
    }
}

/// A handle for sending calls of one class to one member.
#[derive(Clone, Debug)]
pub(super) struct Link {
    name: Arc<str>,
    class: Class,
    limits: ClassLimits,
    requests: mpsc::Sender<Request>,
    places: Arc<Semaphore>,
    queue: Arc<Semaphore>,
    pending: Pending,
    progress: Progress,
    next: Arc<AtomicU64>,
    metrics: Metrics,
}

baton_ports::debug_with!(Request { id });

impl Link {
    /// Creates a link and spawns its `Dialler` task on `runtime`.
    pub(super) fn start<N: Net>(
        shared: &Arc<TransportState<N>>,
        runtime: &Handle,
        member: Member,
        class: Class,
    ) -> Self {
        let limits = shared.limits.of(class);
        let (requests, received) = mpsc::channel(limits.in_flight.max(1));
        let pending = Pending::default();
        let link = Self {
            name: describe(&member).into(),
            class,
            limits,
            requests,
            places: Arc::new(Semaphore::new(limits.in_flight)),
            queue: Arc::new(Semaphore::new(limits.waiting)),
            pending: pending.clone(),
            progress: Progress::default(),
            next: Arc::default(),
            metrics: shared.gate.metrics.clone(),
        };
        let dialler = Dialler {
            shared: shared.clone(),
            member,
            class,
            limits,
            pending,
            progress: link.progress.clone(),
        };
        runtime.spawn(dialler.run(received));
        link
    }

    /// Returns whether the `Dialler` task has exited.
    pub(super) fn is_over(&self) -> bool {
        self.requests.is_closed()
    }

    /// Sends a call and waits for the reply. The progress of any frame counts, because the call may be behind it.
    pub(super) async fn call(&self, body: Bytes, within: Duration) -> Answer {
        let last_progress = || self.progress.last().filter(|_| self.class != Class::Urgent);
        let answer = unless_stalled(within, last_progress, self.round_trip(body, within)).await;
        answer.unwrap_or(Err(CallError::TimedOut(within)))
    }

    async fn round_trip(&self, body: Bytes, within: Duration) -> Answer {
        let place = self.place().await?;
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let (answer, answered) = oneshot::channel();
        let _cancel_guard = CancelGuard { pending: self.pending.clone(), id };
        let request = Request { id, body, within, waiting: PendingCall { answer, _place: place } };
        let gone = || CallError::Unreachable(format!("the connection to {} was closed", self.name));
        self.requests.send(request).await.map_err(|_| gone())?;
        answered.await.map_err(|_| gone())?
    }

    async fn place(&self) -> Result<CallSlot, CallError> {
        let permit = match Arc::clone(&self.places).try_acquire_owned() {
            Ok(permit) => permit,
            Err(_) => {
                let full = || {
                    CallError::Unreachable(format!(
                        "too many calls of class {} to {}: {} in flight, {} waiting",
                        self.class.name(),
                        self.name,
                        self.limits.in_flight,
                        self.limits.waiting
                    ))
                };
                let _queued = self.queue.try_acquire().map_err(|_| full())?;
                let _counted = self.metrics.waits(self.class);
                Arc::clone(&self.places).acquire_owned().await.map_err(|_| full())?
            }
        };
        let counted = Metrics::gauge(&self.metrics.in_flight, self.class, "out");
        Ok(CallSlot { _permit: permit, _counted: counted })
    }
}

/// Formats a member's address and, if known, its name.
pub(super) fn describe(member: &Member) -> String {
    if member.name.is_empty() {
        member.address.clone()
    } else {
        format!("{} at {}", member.name, member.address)
    }
}
