//! The server's threads, memory and connections, and one client's access to them.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use baton_evm_engine::rules::pending::PendingTx;
use baton_evm_engine::workers::{BACKGROUND, INTAKE};
use baton_ports::files::ClientFiles;
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};

use super::Config;
use super::backlog::{Backlog, Waiting};
use super::clients::{Client, Counted, Counts, Rates};
use super::error::RpcError;
use super::grouping::Grouping;
use super::inline::InlineShare;
use super::lanes::{Lane, Slot};
use super::memory::{Budget, Buffer, Reservation};
use super::metrics::Metrics;
use super::turns::{Turn, Turns};

const MIB: usize = 1 << 20;

/// Maximum size of JSON that is parsed on an asynchronous thread.
const MAX_INLINE_BYTES: usize = 64 << 10;

/// Maximum size of a plain read's parameters. Larger ones, such as long lists of addresses, take longer to parse than
/// a read takes.
const MAX_READ_PARAMS_BYTES: usize = 4 << 10;

/// Number of WebSocket connections that a client may have once three quarters of all are taken.
const SOCKETS_WHEN_SCARCE: usize = 8;

/// Maximum number of subscriptions of a client that is not exempt, over all its connections.
const SUBSCRIPTIONS_PER_CLIENT: usize = 10_000;

/// Number of connection threads for which [`Slots::EMBEDDED`] suffices.
const THREADS_PER_SHARE: usize = 4;

/// The cost class of a method. Each class has its own slots, so a backlog in one does not delay another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cost {
    /// Answered at once from memory.
    Memory,
    /// Checks a submitted transaction.
    Submit,
    /// Reads a bounded amount of data.
    Read,
    /// Reads many blocks or transactions.
    Scan,
    /// Runs the EVM.
    Execute,
    /// Prepares the notifications of a subscription.
    Notify,
    /// Waits for a member's reply, on a full node.
    Forward,
}

impl Cost {
    /// Returns the class in which `bytes` of JSON are parsed. A large text would delay the other connections of
    /// an asynchronous thread. It is usually a batch of transactions.
    pub(super) const fn of_parsing(bytes: usize) -> Self {
        match bytes {
            // No wallet sends this much, so it must not delay transactions.
            _ if bytes > MIB => Self::Scan,
            _ if bytes > MAX_INLINE_BYTES => Self::Submit,
            _ => Self::Memory,
        }
    }

    /// Returns the class of a request to the embedded EVM, given its method's class and the text of its parameters.
    pub(super) fn with_params(self, params: &str) -> Self {
        match self {
            // This runs on an asynchronous thread, which must not search a large text.
            Self::Read | Self::Scan if params.len() > MAX_INLINE_BYTES => Self::Scan,
            // Building the pending block executes transactions, which must not delay plain reads.
            Self::Read | Self::Scan if may_be_named_in(params) => Self::Execute,
            Self::Read if params.len() > MAX_READ_PARAMS_BYTES => Self::Scan,
            other => other,
        }
    }

    /// Returns the number of requests that one request of this class counts as in the rate limit.
    const fn weight(self) -> u32 {
        match self {
            Self::Scan | Self::Execute => 5,
            Self::Memory | Self::Submit | Self::Read | Self::Notify | Self::Forward => 1,
        }
    }
}

/// The number of concurrent requests in each cost class.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Slots {
    submit: usize,
    read: usize,
    scan: usize,
    execute: usize,
    notify: usize,
    forward: usize,
    /// The number of quarters of a thread that slow and failed attempts may take.
    attempts: u32,
}

impl Slots {
    /// The slots of the embedded EVM, which are threads of this process.
    pub(crate) const EMBEDDED: Self =
        Self { submit: 4, read: 8, scan: 4, execute: 4, notify: 4, forward: 256, attempts: 1 };
    /// The slots of an external Ethereum client, which are requests to it.
    pub(crate) const EXTERNAL: Self = Self { submit: 32, read: 32, scan: 8, execute: 8, ..Self::EMBEDDED };

    /// Returns the slots of the embedded EVM for a number of connection threads. The other classes do not grow,
    /// because each of their slots may take much memory.
    pub(crate) fn embedded_on(threads: usize) -> Self {
        let factor = threads.div_ceil(THREADS_PER_SHARE).max(1);
        let attempts = u32::try_from(factor).unwrap_or(u32::MAX);
        Self { read: Self::EMBEDDED.read * factor, attempts, ..Self::EMBEDDED }
    }
}

#[derive(Debug)]
struct Resources {
    config: Arc<Config>,
    submit: Arc<Lane>,
    read: Arc<Lane>,
    scan: Arc<Lane>,
    execute: Arc<Lane>,
    notify: Arc<Lane>,
    forward: Arc<Lane>,
    request_memory: Arc<Budget>,
    answer_memory: Arc<Budget>,
    socket_memory: Arc<Budget>,
    rates: Rates,
    backlog: Arc<Backlog>,
    turns: Arc<Turns>,
    grouping: Grouping<PendingTx>,
    inline: InlineShare,
    attempts: InlineShare,
    requests: Arc<Counts>,
    sockets: Arc<Counts>,
    subscriptions: Arc<Counts>,
    stalled: Notify,
    stopping: watch::Sender<bool>,
    metrics: OnceLock<Metrics>,
}

/// A handle to the server's resources. Whatever is taken through it is charged to one client.
#[derive(Clone, Debug)]
pub(crate) struct Capacity {
    resources: Arc<Resources>,
    client: Client,
}

impl Capacity {
    /// Creates the resources of a server, and returns the handle of the node itself.
    pub(crate) fn new(config: Arc<Config>, slots: Slots) -> Self {
        let resources = Resources {
            config,
            submit: Lane::new(slots.submit),
            read: Lane::new(slots.read),
            scan: Lane::new(slots.scan),
            execute: Lane::new(slots.execute),
            notify: Lane::new(slots.notify),
            forward: Lane::new(slots.forward),
            request_memory: Budget::new(32 * MIB, 64 * MIB),
            answer_memory: Budget::new(64 * MIB, 192 * MIB),
            socket_memory: Budget::new(64 * MIB, 64 * MIB),
            rates: Rates::default(),
            backlog: Arc::default(),
            turns: Turns::new(),
            grouping: Grouping::new(),
            inline: InlineShare::new(),
            attempts: InlineShare::times(slots.attempts),
            requests: Arc::default(),
            sockets: Arc::default(),
            subscriptions: Arc::default(),
            stalled: Notify::new(),
            stopping: watch::Sender::new(false),
            metrics: OnceLock::new(),
        };
        Self { resources: Arc::new(resources), client: Client::LOCAL }
    }

    /// Charges all further use of this handle to `client`.
    pub(super) const fn assign(&mut self, client: Client) {
        self.client = client;
    }

    /// Returns the client's normalised address.
    pub(super) const fn client(&self) -> IpAddr {
        self.client.address
    }

    /// Returns whether the client is exempt from the limits per client.
    pub(super) const fn is_exempt(&self) -> bool {
        self.client.is_exempt
    }

    /// Waits for a slot of a cost class.
    ///
    /// # Errors
    ///
    /// Returns an error if the wait takes too long.
    pub(crate) async fn enter(&self, cost: Cost) -> Result<Slot, RpcError> {
        let lane = match cost {
            Cost::Submit => &self.resources.submit,
            Cost::Memory | Cost::Read => &self.resources.read,
            Cost::Scan => &self.resources.scan,
            Cost::Execute => &self.resources.execute,
            Cost::Notify => &self.resources.notify,
            Cost::Forward => &self.resources.forward,
        };
        lane.enter(self.client()).await
    }

    /// Runs blocking work in a slot of its cost class.
    ///
    /// # Errors
    ///
    /// Returns the error of `work`, or an error if it gets no slot or panics.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        cost: Cost,
        work: impl FnOnce() -> Result<T, RpcError> + Send + 'static,
    ) -> Result<T, RpcError> {
        match cost {
            Cost::Memory => work(),
            _ => Self::run_in(self.enter(cost).await?, cost, work).await?,
        }
    }

    /// Returns the time that checks of transactions may take outside the slots.
    pub(super) fn inline_share(&self) -> &InlineShare {
        &self.resources.inline
    }

    /// Returns the time that slow and failed attempts at reads may take outside the slots.
    pub(super) fn attempt_share(&self) -> &InlineShare {
        &self.resources.attempts
    }

    /// Runs blocking work in a slot that the caller holds.
    ///
    /// # Errors
    ///
    /// Returns an error if `work` panics.
    pub(super) async fn run_in<T: Send + 'static>(
        slot: Slot,
        cost: Cost,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, RpcError> {
        let threads = match cost {
            Cost::Scan | Cost::Execute | Cost::Notify => BACKGROUND.handle().clone(),
            Cost::Submit => INTAKE.handle().clone(),
            Cost::Memory | Cost::Read | Cost::Forward => Handle::current(),
        };
        // The thread owns the slot, because the work continues if the client disconnects.
        let done = threads.spawn_blocking(move || {
            let _slot = slot;
            work()
        });
        done.await.map_err(|error| RpcError::internal(&error))
    }

    /// Charges a request to the client's rate.
    ///
    /// # Errors
    ///
    /// Returns an error if the client has exceeded its rate.
    pub(super) fn charge(&self, cost: Cost) -> Result<(), RpcError> {
        match self.resources.config.clients.rate {
            rate if rate == 0 || self.client.is_exempt => Ok(()),
            rate => self.resources.rates.charge(self.client(), cost.weight(), rate),
        }
    }

    /// Counts a request or batch as in progress, if the client has a limit.
    ///
    /// # Errors
    ///
    /// Returns an error if the client has reached its limit.
    pub(super) fn begin_request(&self) -> Result<Option<Counted>, RpcError> {
        let limit = self.resources.config.clients.concurrency;
        if limit == 0 || self.client.is_exempt {
            return Ok(None);
        }
        let refuse = || RpcError::limit(format!("too many concurrent requests: at most {limit}"));
        self.resources.requests.add(self.client(), |_, own| own < limit).map(Some).ok_or_else(refuse)
    }

    /// Counts transactions as waiting for their acknowledgement.
    ///
    /// # Errors
    ///
    /// Returns an error if the client submits faster than the node can accept.
    pub(super) fn begin_submission(&self, txs: usize) -> Result<Waiting, RpcError> {
        self.resources.backlog.add(self.client(), txs).ok_or_else(overloaded)
    }

    /// Returns the submissions of all clients that have no reply yet.
    pub(super) fn backlog(&self) -> &Arc<Backlog> {
        &self.resources.backlog
    }

    /// Waits for the client's turn to pass transactions to the pool.
    ///
    /// # Errors
    ///
    /// Returns an error if the wait takes too long.
    pub(super) async fn take_turn(&self, txs: usize) -> Result<Turn, RpcError> {
        self.resources.turns.take(self.client(), txs).await.ok_or_else(overloaded)
    }

    /// Returns the submissions of all clients that have not reached the pool yet.
    pub(super) fn grouping(&self) -> &Grouping<PendingTx> {
        &self.resources.grouping
    }

    /// Counts a WebSocket connection. The last quarter of the connections is kept for clients that have few.
    pub(super) fn open_socket(&self) -> Option<Counted> {
        let files = ClientFiles::of_process();
        let limit = self.resources.config.sockets.min(files.split().sockets);
        let admits = |all, own| all < limit - limit / 4 || (all < limit && own < SOCKETS_WHEN_SCARCE);
        let counted = self.resources.sockets.add(self.client(), admits);
        if counted.is_none() {
            files.record_refusal("web sockets");
        }
        counted
    }

    /// Counts a subscription.
    ///
    /// # Errors
    ///
    /// Returns an error if the client has too many.
    pub(super) fn begin_subscription(&self) -> Result<Counted, RpcError> {
        let admits = |_, own| self.client.is_exempt || own < SUBSCRIPTIONS_PER_CLIENT;
        self.resources.subscriptions.add(self.client(), admits).ok_or_else(|| {
            RpcError::limit(format!("too many subscriptions: at most {SUBSCRIPTIONS_PER_CLIENT} per client"))
        })
    }

    pub(super) fn metrics(&self) -> &OnceLock<Metrics> {
        &self.resources.metrics
    }

    /// Returns the signal that repeats while this node does not follow the chain.
    pub(super) fn stalled(&self) -> &Notify {
        &self.resources.stalled
    }

    /// Returns the flag that is set when the node stops. Each open WebSocket connection holds a receiver.
    pub(super) fn stopping(&self) -> &watch::Sender<bool> {
        &self.resources.stopping
    }

    /// Returns an empty reservation for a request.
    pub(super) fn request_memory(&self) -> Reservation {
        self.resources.request_memory.reservation(self.client())
    }

    /// Returns an empty reservation for an answer.
    pub(crate) fn answer_memory(&self) -> Reservation {
        self.resources.answer_memory.reservation(self.client())
    }

    /// Returns an empty reservation for the receive buffer of a WebSocket connection.
    pub(super) fn socket_memory(&self) -> Reservation {
        self.resources.socket_memory.reservation(self.client())
    }

    /// Returns an empty buffer for an answer or for notifications.
    pub(super) fn answer_buffer(&self) -> Buffer {
        Buffer::new(self.answer_memory())
    }
}

fn overloaded() -> RpcError {
    RpcError::limit("the node is overloaded: the transaction was not accepted, send it again later")
}

/// Returns whether a request's parameters are short, and cannot name the pending block.
pub(super) fn is_plain(params: &str) -> bool {
    params.len() <= MAX_READ_PARAMS_BYTES && !may_be_named_in(params)
}

/// Returns whether a request's parameters may name the pending block. JSON escapes could hide the tag.
pub(super) fn may_be_named_in(params: &str) -> bool {
    params.contains('\\') || params.to_ascii_lowercase().contains("pending")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_reads_grow_with_more_threads_than_a_member_has() {
        for (threads, read, attempts) in [(0, 8, 1), (4, 8, 1), (7, 16, 2), (63, 128, 16)] {
            let slots = Slots::embedded_on(threads);
            assert_eq!((slots.read, slots.attempts, slots.scan, slots.execute), (read, attempts, 4, 4));
        }
    }

    #[test]
    fn large_parameters_and_the_pending_block_are_no_plain_reads() {
        for (method, text, padding, class) in [
            (Cost::Read, "latest", 0, Cost::Read),
            (Cost::Read, "latest", MAX_READ_PARAMS_BYTES, Cost::Scan),
            (Cost::Read, "pending", 0, Cost::Execute),
            (Cost::Scan, "pending", MAX_READ_PARAMS_BYTES, Cost::Execute),
            (Cost::Read, "pending", MAX_INLINE_BYTES, Cost::Scan),
            (Cost::Execute, "latest", MAX_INLINE_BYTES, Cost::Execute),
            (Cost::Memory, "pending", 0, Cost::Memory),
        ] {
            let params = format!("[\"{text}\"{}]", " ".repeat(padding));
            assert_eq!(method.with_params(&params), class, "{method:?} {text} {padding}");
        }
    }
}
