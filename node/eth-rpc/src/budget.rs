//! Time and memory budgets of the requests that execute code.
//!
//! Each request has one [`Budget`]. The state view, the tracers and the JSON writer charge it, and [`Metered`]
//! stops the EVM once it is spent. The peak memory of a request is therefore about
//! [`Limits::memory_bytes`] plus [`Limits::trace_bytes`].

mod json;
mod meter;

use std::cell::{Cell, OnceCell};
use std::rc::Rc;
use std::time::Duration;

use tokio::time::Instant;

pub(super) use self::json::Json;
pub(super) use self::meter::Metered;
use super::error::RpcError;
use super::faults::Instruction;

/// Gas that a precompile may use even just before the deadline.
const MIN_PRECOMPILE_GAS: u64 = 1_000_000;

/// The limits of an attempt on an asynchronous thread. The gas suffices to recover a signature.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(1);
const ATTEMPT_PRECOMPILE_GAS: u64 = 5_000;

/// Limits of one request that executes code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum running time.
    pub timeout: Duration,
    /// Maximum working memory: the EVM's memory and journal, loaded state, and recorded calls.
    pub memory_bytes: usize,
    /// Maximum size of a trace or simulation result, as JSON.
    pub trace_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { timeout: Duration::from_secs(5), memory_bytes: 96 << 20, trace_bytes: 32 << 20 }
    }
}

/// The kind of request, which determines the advice in a budget error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Work {
    Call,
    /// A request for several blocks, such as a simulation.
    Blocks,
    /// A request that reads the state within an earlier block.
    Replay,
    Trace,
    BlockTrace,
    /// A `trace_*` or `ots_*` request for one transaction or block.
    ParityTrace,
    /// A request for the transactions of an address.
    Search,
    /// A request that rebuilds the tries of an earlier block.
    Proof,
}

impl Work {
    const fn advice(self) -> &'static str {
        match self {
            Self::Call => "lower the gas limit",
            Self::Blocks => "split the request",
            Self::Replay => "request a more recent block or an earlier transaction",
            Self::Trace => {
                "use a cheaper tracer (callTracer, if necessary with onlyTopCall), set limit, disableStack or \
                 disableStorage"
            }
            Self::ParityTrace => {
                "page trace_filter with after and count, use ots_getInternalOperations, omit vmTrace"
            }
            Self::Proof => {
                "request a more recent block, use a node with closer checkpoints (eth.proof_changes)"
            }
            Self::Search => "request a smaller page",
            Self::BlockTrace => {
                "trace each transaction with debug_traceTransaction, use a cheaper tracer or ots_getInternalOperations"
            }
        }
    }
}

/// The remaining time and memory of one request.
#[derive(Debug)]
pub(super) struct Budget {
    limits: Limits,
    work: Work,
    min_precompile_gas: u64,
    began: Instant,
    /// The start and length of a shorter timeout that the client requested.
    requested: Cell<Option<(Instant, Duration)>>,
    /// Bytes that stay allocated until the request ends.
    held: Cell<usize>,
    /// Bytes that stay allocated until the result of the current transaction is written.
    recorded: Cell<usize>,
    /// The first error. It ends the request.
    failure: OnceCell<RpcError>,
    /// Whether `failure` is an exceeded limit rather than a failed read.
    exceeded: Cell<bool>,
    last_instruction: Cell<Instruction>,
}

impl Budget {
    /// Starts the clock of a request.
    pub(super) fn start(limits: Limits, work: Work) -> Rc<Self> {
        Self::new(limits, work, MIN_PRECOMPILE_GAS)
    }

    /// Starts the clock of an attempt, which is repeated with the whole budget if it fails.
    pub(super) fn start_attempt(limits: Limits, work: Work) -> Rc<Self> {
        Self::new(
            Limits { timeout: limits.timeout.min(ATTEMPT_TIMEOUT), ..limits },
            work,
            ATTEMPT_PRECOMPILE_GAS,
        )
    }

    fn new(limits: Limits, work: Work, min_precompile_gas: u64) -> Rc<Self> {
        Rc::new(Self {
            limits,
            work,
            min_precompile_gas,
            began: Instant::now(),
            requested: Cell::new(None),
            held: Cell::new(0),
            recorded: Cell::new(0),
            failure: OnceCell::new(),
            exceeded: Cell::new(false),
            last_instruction: Cell::default(),
        })
    }

    /// Allows at most `timeout` from now on. The node's own timeout still applies.
    pub(super) fn shorten(&self, timeout: Duration) {
        let left = self.limits.timeout.saturating_sub(self.began.elapsed());
        self.requested.set((timeout < left).then(|| (Instant::now(), timeout)));
    }

    /// Returns the last instruction that [`Metered`] has seen. The result of a halted call does not name it.
    pub(super) const fn last_instruction(&self) -> Instruction {
        self.last_instruction.get()
    }

    /// Like `proceed`, before a transaction. It may halt before its first instruction, so the last one is forgotten.
    pub(super) fn begin_transaction(&self) -> Result<(), RpcError> {
        self.last_instruction.take();
        self.proceed()
    }

    pub(super) fn time_left(&self) -> Duration {
        let (since, timeout) = self.requested.get().unwrap_or((self.began, self.limits.timeout));
        timeout.saturating_sub(since.elapsed())
    }

    /// Charges memory that stays allocated until the request ends.
    pub(super) fn hold(&self, bytes: usize) {
        self.held.set(self.held.get().saturating_add(bytes));
        self.check_memory(0);
    }

    /// Returns the sum of the bytes passed to `hold`.
    pub(super) fn held(&self) -> usize {
        self.held.get()
    }

    /// Charges memory until the next `release`. Returns whether the caller may allocate it.
    pub(super) fn record(&self, bytes: usize) -> bool {
        self.recorded.set(self.recorded.get().saturating_add(bytes));
        self.check_memory(0);
        !self.has_failed()
    }

    /// Like `record`, but also checks the deadline. For work outside the EVM.
    pub(super) fn allow(&self, bytes: usize) -> bool {
        self.check_time();
        self.record(bytes)
    }

    /// Refunds a part of the bytes passed to `record`.
    pub(super) fn refund(&self, bytes: usize) {
        self.recorded.set(self.recorded.get().saturating_sub(bytes));
    }

    /// Refunds the bytes passed to `record`.
    pub(super) fn release(&self) {
        self.recorded.set(0);
    }

    /// Ends the request with `error`, unless it has already failed.
    pub(super) fn fail(&self, error: RpcError) {
        self.failure.get_or_init(|| error);
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failure.get().is_some()
    }

    /// Returns whether the request failed because it reached a limit.
    pub(super) fn is_exceeded(&self) -> bool {
        self.exceeded.get()
    }

    /// Returns the error that ended the request, if any.
    pub(super) fn result(&self) -> Result<(), RpcError> {
        self.failure.get().cloned().map_or(Ok(()), Err)
    }

    /// Like `result`, but checks the deadline first.
    pub(super) fn proceed(&self) -> Result<(), RpcError> {
        self.check_time();
        self.result()
    }

    fn check_time(&self) {
        if self.time_left().is_zero() {
            self.time_out();
        }
    }

    /// Checks the charged memory together with `running`, the bytes that the EVM uses at the moment.
    fn check_memory(&self, running: usize) {
        let most = self.limits.memory_bytes;
        if self.held.get().saturating_add(self.recorded.get()).saturating_add(running) > most {
            self.exceed(
                -32005,
                &format!("execution needs more than {most} bytes of memory"),
                "eth.call_memory",
            );
        }
    }

    /// Ends the request with a timeout. The messages begin like geth's.
    fn time_out(&self) {
        match (self.requested.get(), self.work, self.limits.timeout) {
            (Some(_), ..) => self.exceed_with(RpcError::server("execution timeout")),
            (None, Work::Trace | Work::BlockTrace | Work::ParityTrace, timeout) => {
                self.exceed(-32000, &format!("execution timeout after {timeout:?}"), "eth.call_timeout");
            }
            (None, Work::Call | Work::Blocks | Work::Replay | Work::Search | Work::Proof, timeout) => {
                self.exceed(
                    -32000,
                    &format!("execution aborted (timeout = {timeout:?})"),
                    "eth.call_timeout",
                );
            }
        }
    }

    fn exceed(&self, code: i64, reason: &str, setting: &str) {
        let advice = self.work.advice();
        self.exceed_with(RpcError::new(
            code,
            format!("{reason}: {advice}, or use a node with a higher {setting}"),
        ));
    }

    fn exceed_with(&self, error: RpcError) {
        if self.failure.set(error).is_ok() {
            self.exceeded.set(true);
        }
    }
}
