//! Attempts a small read on the connection's own thread.
//!
//! Passing a request to a slot's thread and back costs more than reading a balance. But this thread serves other
//! connections too (P11). An attempt therefore fails where it would wait for the disk, load much data or run for long,
//! and the request then starts again in a slot.

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use baton_storage::{Backend, Batch, Direction, Family, StoreError};
use bytes::Bytes;
use rustix::time::{ClockId, clock_gettime};
use tokio::time::Instant;

use super::Api;
use super::capacity::{Cost, is_plain};
use super::error::RpcError;
use super::message::{Outgoing, Request};
use super::params::Params;
use super::table::Local;

/// Maximum size of a stored value or of a receipt's logs in an attempt.
const MAX_VALUE_BYTES: usize = 32 << 10;

/// Maximum size of an attempt's result.
const MAX_RESULT_BYTES: usize = 48 << 10;

/// CPU time of a successful attempt that does not count towards the thread's share.
const FREE_TIME: Duration = Duration::from_micros(250);

/// The part of a store that is in memory. For all other data, it behaves like a closed store, whose errors are not
/// logged.
struct InMemory(Arc<dyn Backend>);

impl Backend for InMemory {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.0.get_from_memory(family, key, MAX_VALUE_BYTES).ok_or_else(StoreError::closed)
    }

    fn version(&self) -> Option<u64> {
        self.0.version()
    }

    fn scan(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        direction: Direction,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        // A read of an earlier state needs only the first pair of the undo log.
        if direction != Direction::Forward || limit != 1 {
            return Err(StoreError::closed());
        }
        let first = self.0.first_from_memory(family, range, MAX_VALUE_BYTES);
        first.map(Vec::from_iter).ok_or_else(StoreError::closed)
    }

    fn write(&self, _: Batch) -> Result<(), StoreError> {
        Err(StoreError::closed())
    }

    fn sync(&self) -> Result<(), StoreError> {
        Err(StoreError::closed())
    }

    fn generation(&self) -> u64 {
        self.0.generation()
    }
}

/// Returns whether a method can be attempted. It must be repeatable, and take no lock that is held across store reads.
fn is_attempted(method: &str) -> bool {
    matches!(
        method,
        "eth_call"
            | "eth_estimateGas"
            | "eth_feeHistory"
            | "eth_gasPrice"
            | "eth_getBalance"
            | "eth_getBlockByHash"
            | "eth_getBlockByNumber"
            | "eth_getCode"
            | "eth_getStorageAt"
            | "eth_getTransactionReceipt"
            | "eth_maxPriorityFeePerGas"
    )
}

/// Returns this thread's CPU time. Elapsed time would charge an attempt for the machine's other work.
fn cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

impl Api {
    /// Returns a back end that fails instead of waiting for the disk.
    pub(super) fn in_memory(&self) -> Self {
        Self { backend: Arc::new(InMemory(Arc::clone(&self.backend))), is_attempt: true, ..self.clone() }
    }

    /// Attempts a request, and adds its result to `out`. Returns `false` if the request needs a slot.
    pub(super) fn attempt(&self, request: &Request, handler: Local, out: &mut Outgoing) -> bool {
        let Some(id) = request.id.as_deref() else { return false };
        let params = request.params.as_deref();
        if !is_attempted(&request.method) || !params.is_none_or(|params| is_plain(params.get())) {
            return false;
        }
        let answered = self.within_share(|api| {
            let is_answered = out.try_add_with(id, |out, limit| {
                handler(api, Params::parse(params)?, out, limit.min(MAX_RESULT_BYTES))
            });
            is_answered.then_some(())
        });
        answered.is_some()
    }

    /// Runs a fixed, small number of lookups: on this thread if their data is in memory, and otherwise in a slot.
    pub(super) async fn run_lookups<T: Send + 'static>(
        &self,
        read: impl Fn(&Self) -> Result<T, RpcError> + Send + 'static,
    ) -> Result<T, RpcError> {
        if let Some(found) = self.within_share(|api| api.consistently(&read).ok()) {
            return Ok(found);
        }
        self.run(Cost::Read, read).await
    }

    /// Runs an attempt on the data in memory, unless this thread's share is spent, and charges its time.
    fn within_share<T>(&self, attempt: impl FnOnce(&Self) -> Option<T>) -> Option<T> {
        let share = self.capacity.attempt_share();
        let began = Instant::now();
        if !share.has_room(began) {
            return None;
        }
        let cpu_before = cpu_time();
        let result = attempt(&self.in_memory());
        let free = if result.is_some() { FREE_TIME } else { Duration::ZERO };
        if began.elapsed() > free {
            share.charge(began, cpu_time().saturating_sub(cpu_before + free));
        }
        result
    }

    /// Ends an attempt before work of unbounded size.
    pub(super) fn expect_slot(&self) -> Result<(), RpcError> {
        if self.is_attempt { Err(RpcError::too_large()) } else { Ok(()) }
    }

    /// Ends an attempt before it decodes `bytes` of data, if that is too much.
    pub(super) fn expect_slot_for(&self, bytes: usize) -> Result<(), RpcError> {
        if bytes > MAX_VALUE_BYTES { self.expect_slot() } else { Ok(()) }
    }
}
