//! The write queue of a store, with group commit.
//!
//! Callers submit jobs, each a batch with a completion callback. All queued jobs form a group, which is
//! written as one batch and synced at most once. Groups run on the storage thread. In simulations they run
//! *inline*, on the caller's thread.
//!
//! After the first error, every job fails with that error until the store is reopened.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{JoinHandle, Thread};
use std::time::Duration;

use baton_messages::sync::{Mutex, MutexGuard};
use fail::fail_point;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot, watch};
use tokio::time::Instant;
use tracing::{debug, error};

use crate::backend::{Backend, Batch, Operation, StoreError};
use crate::stats::Counters;

/// Maximum number of pending jobs. Further jobs wait for a free slot.
const MAX_JOBS: usize = 1024;

/// The execution mode of storage jobs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Completion {
    /// Jobs run on one dedicated thread per store, with group commit.
    #[default]
    Thread,
    /// Jobs run immediately on the calling thread. Used in simulations, which must not depend on threads or
    /// real time.
    ///
    /// If the backend delays a sync, the jobs queued during the delay form the next group.
    Inline,
}

/// The purpose of a job. It determines whether the job waits for a free slot, and which fail points the job
/// triggers in tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A vote. It is queued even if no slot is free, but it does not overtake the jobs already queued.
    Vote,
    /// An append of log entries.
    Append,
    /// An append of accepted transactions.
    Queue,
    /// A purge of the oldest log entries.
    Purge,
    /// Any other write.
    Other,
}

/// The callback that receives a job's result.
pub(crate) type Done = Box<dyn FnOnce(Result<(), StoreError>) + Send>;

/// A batch to write. If `sync` is set, `done` is called only after the batch is durable.
pub(crate) struct Job {
    pub(crate) kind: Kind,
    pub(crate) batch: Batch,
    pub(crate) sync: bool,
    pub(crate) done: Done,
    /// The job's slot in the queue. The slot is released when the job completes.
    pub(crate) slot: Option<OwnedSemaphorePermit>,
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<Job>,
    /// Changes without a completion callback. They are written after the jobs queued before them.
    background: Batch,
    /// An optional change that never triggers a write by itself. It is written with the next group. Each call
    /// of `Jobs::hint` replaces the previous change.
    hint: Option<Operation>,
    /// The sequence number of the last queued job. Votes are not numbered.
    pushed: u64,
    closing: bool,
    /// Whether an inline group is waiting for its sync.
    sync_pending: bool,
}

impl Queue {
    fn take_background(&mut self) -> Batch {
        let mut batch = std::mem::take(&mut self.background);
        batch.operations.extend(self.hint.take());
        batch
    }

    fn is_empty(&self) -> bool {
        self.jobs.is_empty() && self.background.is_empty()
    }
}

struct JobRunner {
    backend: Arc<dyn Backend>,
    completion: Completion,
    queue: Mutex<Queue>,
    slot: Arc<Semaphore>,
    counters: Counters,
    trouble: Mutex<Option<StoreError>>,
    /// The sequence number of the last written job, which may not be synced yet.
    written: watch::Sender<u64>,
    /// Ensures that only one group runs at a time, even when jobs run inline.
    group_lock: Mutex<()>,
}

/// The job queue of a store, and its storage thread.
pub(crate) struct Jobs {
    runner: Arc<JobRunner>,
    thread: Mutex<Option<JoinHandle<()>>>,
    /// The storage thread, which parks while the queue is empty.
    worker: Option<Thread>,
    closed: Mutex<bool>,
}

impl Jobs {
    pub(crate) fn start(backend: Arc<dyn Backend>, completion: Completion) -> std::io::Result<Self> {
        let runner = Arc::new(JobRunner {
            backend,
            completion,
            queue: Mutex::default(),
            slot: Arc::new(Semaphore::new(MAX_JOBS)),
            counters: Counters::default(),
            trouble: Mutex::default(),
            written: watch::channel(0).0,
            group_lock: Mutex::default(),
        });
        let thread = match completion {
            Completion::Inline => None,
            Completion::Thread => {
                let runner = runner.clone();
                Some(std::thread::Builder::new().name("storage".into()).spawn(move || runner.work())?)
            }
        };
        let worker = thread.as_ref().map(|thread| thread.thread().clone());
        Ok(Self { runner, thread: Mutex::new(thread), worker, closed: Mutex::new(false) })
    }

    fn wake(&self) {
        if let Some(worker) = &self.worker {
            worker.unpark();
        }
    }

    /// Waits for a free slot in the queue.
    pub(crate) async fn slot(&self) -> Option<OwnedSemaphorePermit> {
        self.runner.slot.clone().acquire_owned().await.ok()
    }

    /// Queues a job and returns its sequence number. In inline mode, also runs the queue.
    pub(crate) fn push(&self, job: Job) -> u64 {
        let mut queue = self.runner.queue.lock();
        if queue.closing {
            drop(queue);
            (job.done)(Err(StoreError::closed()));
            return 0;
        }
        self.runner.counters.jobs.fetch_add(1, Ordering::Relaxed);
        if job.kind != Kind::Vote {
            queue.pushed += 1;
        }
        let number = queue.pushed;
        match self.runner.completion {
            Completion::Inline => {
                queue.jobs.push_back(job);
                drop(queue);
                self.runner.run_inline();
            }
            Completion::Thread => {
                queue.jobs.push_back(job);
                self.runner.counters.queue_length.fetch_add(1, Ordering::Relaxed);
                drop(queue);
                self.wake();
            }
        }
        number
    }

    /// Queues a job and waits for its result.
    pub(crate) async fn run(&self, kind: Kind, batch: Batch, sync: bool) -> Result<(), StoreError> {
        // A vote does not wait for a free slot. Otherwise pending appends could fill all slots and delay an
        // election.
        let slot = if kind == Kind::Vote { None } else { self.slot().await };
        let (sender, receiver) = oneshot::channel();
        let done: Done = Box::new(move |result| {
            // The caller may have dropped the receiver.
            let _ = sender.send(result);
        });
        self.push(Job { kind, batch, sync, done, slot });
        receiver.await.unwrap_or_else(|_| Err(StoreError::Io("the storage thread has ended".into())))
    }

    /// Queues changes to be written after all jobs queued so far, without reporting the result.
    ///
    /// There is no backpressure, so the caller must bound the amount of data.
    pub(crate) fn background(&self, batch: Batch) {
        let mut queue = self.runner.queue.lock();
        queue.background.operations.extend(batch.operations);
        drop(queue);
        match self.runner.completion {
            Completion::Inline => self.runner.run_inline(),
            Completion::Thread => self.wake(),
        }
    }

    /// Sets an optional change (a *hint*) to be written with the next job, or when the store closes. Replaces
    /// any earlier hint.
    pub(crate) fn hint(&self, change: Operation) {
        self.runner.queue.lock().hint = Some(change);
    }

    /// Returns the sequence number of the last written job.
    pub(crate) fn written(&self) -> u64 {
        *self.runner.written.borrow()
    }

    /// Waits until a job is visible and in the write-ahead log. The job may not be synced yet.
    pub(crate) async fn until_written(&self, number: u64) -> Result<(), StoreError> {
        let mut written = self.runner.written.subscribe();
        let reached = written.wait_for(|written| *written >= number).await.is_ok();
        match self.trouble() {
            Some(trouble) => Err(trouble),
            None if reached => Ok(()),
            None => Err(StoreError::closed()),
        }
    }

    pub(crate) fn counters(&self) -> &Counters {
        &self.runner.counters
    }

    pub(crate) fn trouble(&self) -> Option<StoreError> {
        self.runner.trouble.lock().clone()
    }

    /// Marks the store as failed. All later jobs fail with the first reported error.
    pub(crate) fn report(&self, trouble: &StoreError) {
        self.runner.report(trouble);
    }

    pub(crate) fn completion(&self) -> Completion {
        self.runner.completion
    }

    /// Clears the failed state after the backend has been reopened.
    pub(crate) fn clear_failure(&self) {
        let mut queue = self.runner.queue.lock();
        // Discard the hint. It holds Raft's commit position, and the reopen may have lost the log entries at
        // that position.
        queue.hint = None;
        *self.runner.trouble.lock() = None;
        self.runner.written.send_replace(queue.pushed);
    }

    /// Finishes the queued jobs, stops the thread, syncs and closes the backend.
    pub(crate) fn close(&self) {
        let mut over = self.closed.lock();
        if std::mem::replace(&mut *over, true) {
            return;
        }
        self.runner.queue.lock().closing = true;
        self.wake();
        if let Some(thread) = self.thread.lock().take() {
            // Ignore the result. If the thread panicked, it has already reported the failure.
            let _ = thread.join();
        }
        let (left, background) = {
            let mut queue = self.runner.queue.lock();
            (std::mem::take(&mut queue.jobs), queue.take_background())
        };
        // Jobs are left over only in inline mode, if they were queued behind a delayed sync. They will never
        // run, so fail them.
        for job in left {
            (job.done)(Err(StoreError::closed()));
        }
        self.runner.run(vec![], background, self.written());
        if self.trouble().is_none()
            && let Err(trouble) = self.runner.backend.sync()
        {
            self.report(&trouble);
        }
        self.runner.backend.close();
    }
}

impl Drop for Jobs {
    fn drop(&mut self) {
        self.close();
    }
}

/// Fails all pending jobs and wakes all waiters when the storage thread exits, even after a panic.
struct ExitGuard<'a>(&'a JobRunner);

impl Drop for ExitGuard<'_> {
    fn drop(&mut self) {
        let mut queue = self.0.queue.lock();
        queue.closing = true;
        if std::thread::panicking() {
            self.0.report(&StoreError::Io("the storage thread panicked".into()));
        }
        let left: Vec<Job> = queue.jobs.drain(..).collect();
        drop(queue);
        for job in left {
            (job.done)(Err(StoreError::closed()));
        }
        self.0.written.send_replace(u64::MAX);
    }
}

impl JobRunner {
    fn report(&self, trouble: &StoreError) {
        let mut first = self.trouble.lock();
        if first.is_none() {
            if trouble.is_closed() {
                debug!("the store was used after it was closed");
            } else {
                error!(%trouble, "the store has failed: no more writes until it is reopened");
            }
            *first = Some(trouble.clone());
        }
    }

    fn work(&self) {
        let _exit_guard = ExitGuard(self);
        loop {
            let mut queue = self.queue.lock();
            while queue.is_empty() && !queue.closing {
                MutexGuard::unlocked(&mut queue, std::thread::park);
            }
            if queue.is_empty() {
                return;
            }
            // Write all queued jobs as one group, in order. openraft requires votes and appends to reach the
            // disk in the order in which it issued them. For example, if a vote overtook a membership entry,
            // a crash could leave the node with a vote but no membership.
            let group = Vec::from(std::mem::take(&mut queue.jobs));
            let background = queue.take_background();
            let number = queue.pushed;
            drop(queue);
            self.counters.queue_length.fetch_sub(group.len() as u64, Ordering::Relaxed);
            self.run(group, background, number);
        }
    }

    /// Runs the queued jobs on the calling thread, unless a delayed sync is pending.
    fn run_inline(self: &Arc<Self>) {
        loop {
            let mut queue = self.queue.lock();
            if queue.sync_pending || queue.is_empty() {
                return;
            }
            let group = Vec::from(std::mem::take(&mut queue.jobs));
            let background = queue.take_background();
            let number = queue.pushed;
            queue.sync_pending = group.iter().any(|job| job.sync);
            let sync = queue.sync_pending;
            drop(queue);
            if !sync {
                self.run(group, background, number);
                continue;
            }
            let generation = self.backend.generation();
            let (runner, began) = (self.clone(), Instant::now());
            let (group, written) = {
                let mut group = group;
                let written = self.write_group(&mut group, background, number);
                (group, written)
            };
            *self.counters.busy_since.lock() = Some(began);
            let go = Box::new(move || {
                let result = written.and_then(|()| {
                    // If the store was reopened during the delay, the group's writes may be lost.
                    if runner.backend.generation() == generation {
                        runner.sync_group(&group)
                    } else {
                        Err(StoreError::reopened())
                    }
                });
                let nanos = u64::try_from(began.elapsed().as_nanos()).unwrap_or(u64::MAX);
                runner.counters.last_fsync_nanos.store(nanos, Ordering::Relaxed);
                *runner.counters.busy_since.lock() = None;
                runner.queue.lock().sync_pending = false;
                runner.finish(group, &result);
                runner.run_inline();
            });
            match self.backend.wait_to_sync(go) {
                Some(go) => go(),
                None => return,
            }
        }
    }

    /// Writes a group, syncs at most once, and completes its jobs in order.
    fn run(&self, mut group: Vec<Job>, background: Batch, number: u64) {
        if group.is_empty() && background.is_empty() {
            return;
        }
        let result = {
            let _lock = self.group_lock.lock();
            *self.counters.busy_since.lock() = self.now();
            let result = self.write(&mut group, background, number);
            *self.counters.busy_since.lock() = None;
            result
        };
        self.finish(group, &result);
    }

    /// Passes the group's result to each job's callback.
    fn finish(&self, group: Vec<Job>, result: &Result<(), StoreError>) {
        if let Err(trouble) = result {
            // Hold the queue lock while reporting the failure and updating `written`. `clear_failure` takes
            // the same lock, so a concurrent reopen cannot clear the failure between these two steps. Without
            // the lock, a store that looks healthy could be left with `written` at `u64::MAX`. Every job
            // would then count as written.
            let _queue = self.queue.lock();
            self.report(trouble);
            // Wake all `until_written` callers, which then see the failure.
            self.written.send_replace(u64::MAX);
        }
        debug!(jobs = group.len(), ok = result.is_ok(), "storage group done");
        for job in group {
            (job.done)(result.clone());
            drop(job.slot);
        }
    }

    fn write(&self, group: &mut [Job], background: Batch, number: u64) -> Result<(), StoreError> {
        if group.iter().any(|job| job.kind == Kind::Append) {
            self.counters.append.on(|| self.write_group(group, background, number))?;
            return self.counters.append_sync.on(|| self.sync_group(group));
        }
        self.write_group(group, background, number)?;
        self.sync_group(group)
    }

    fn write_group(&self, group: &mut [Job], background: Batch, number: u64) -> Result<(), StoreError> {
        if let Some(trouble) = self.trouble.lock().clone() {
            return Err(trouble);
        }
        fail_point!("storage.full", |_| Err(StoreError::Full("fail point".into())));
        let has = |kind| group.iter().any(|job: &Job| job.kind == kind);
        let (append, queue, purge) = (has(Kind::Append), has(Kind::Queue), has(Kind::Purge));
        if append {
            fail_point!("storage.before_append");
        }
        if purge {
            fail_point!("storage.before_purge");
        }
        let mut batch = Batch::default();
        for job in group.iter_mut() {
            batch.operations.append(&mut job.batch.operations);
        }
        batch.operations.extend(background.operations);
        if !batch.is_empty() {
            self.backend.write(batch)?;
        }
        self.counters.batches.fetch_add(1, Ordering::Relaxed);
        self.written.send_if_modified(|written| {
            let later = number > *written;
            *written = number.max(*written);
            later
        });
        if append {
            fail_point!("storage.after_append_before_sync");
        }
        if purge {
            fail_point!("storage.after_purge");
        }
        if queue {
            fail_point!("storage.queue_before_sync");
        }
        Ok(())
    }

    fn sync_group(&self, group: &[Job]) -> Result<(), StoreError> {
        let has = |kind| group.iter().any(|job: &Job| job.kind == kind);
        let (append, queue, vote) = (has(Kind::Append), has(Kind::Queue), has(Kind::Vote));
        if group.iter().any(|job| job.sync) {
            self.sync()?;
        }
        if append {
            fail_point!("storage.after_sync");
        }
        if queue {
            fail_point!("storage.queue_after_sync");
        }
        if vote {
            fail_point!("storage.vote_after_sync");
        }
        Ok(())
    }

    fn sync(&self) -> Result<(), StoreError> {
        fail_point!("storage.fsync_error", |_| Err(StoreError::Io("fail point".into())));
        let began = self.now();
        self.backend.sync()?;
        self.counters.fsyncs.fetch_add(1, Ordering::Relaxed);
        let took = began.map_or(Duration::ZERO, |began| began.elapsed());
        let nanos = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        self.counters.last_fsync_nanos.store(nanos, Ordering::Relaxed);
        Ok(())
    }

    /// Returns the current time. Returns `None` in inline mode, because simulations do not measure the
    /// duration of jobs.
    fn now(&self) -> Option<Instant> {
        match self.completion {
            Completion::Inline => None,
            Completion::Thread => Some(Instant::now()),
        }
    }
}
