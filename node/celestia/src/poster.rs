//! Gets blobs included at most once: `wait for the account -> sign -> broadcast -> poll`.
//!
//! A submission is *open* from the first broadcast that may have reached a mempool. From then on only the same bytes
//! are sent, to any endpoint, until a block includes them or the chain reaches their timeout height. A node's
//! `EVICTED`, `REJECTED` or `UNKNOWN` describes only its own mempool, so it closes nothing.

mod tracking;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use baton_messages::da::{Blob, DaError, DaReceipt, SubmitFailure};
use baton_messages::types::{DaHeight, Hash};
use baton_ports::da::funds::Balance;
use baton_ports::da::json::SubmitOptions;
use baton_ports::da::signer::{TxSigner, TxTracker, Window};
use futures::future::LocalBoxFuture;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};
use tracing::debug;

use self::tracking::Payments;
use crate::address::Address;
use crate::endpoint::{Endpoint, Target, printable};
use crate::fee;
use crate::funds::{self, Account};
use crate::key::AccountKey;
use crate::proto::{
    BROADCAST_MODE_SYNC, BroadcastRequest, GasPriceRequest, GasPriceResponse, TxStatusRequest,
    TxStatusResponse, method,
};
use crate::tx::{self, MAX_TX_BYTES, Signed, Terms};
use crate::verdict::{self, Verdict};

/// The status of a transaction that is in a block, and has paid its fee.
const COMMITTED: &str = "COMMITTED";
const POLLS_PER_BLOCK: u32 = 5;
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(20);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Block times after which a waiting transaction also goes to the next endpoint, or over a new connection to the only
/// one: the node may have lost its peers. The upload, and the same time for its gossip, do not count.
const FAILOVER_BLOCKS: u32 = 3;

/// The settings of a [`Poster`].
#[derive(Clone, Debug)]
pub struct Config {
    /// The result of [`Target::list`].
    pub targets: Vec<Target>,
    pub options: SubmitOptions,
    /// The parsed `fee_granter_address` of `options`.
    pub granter: Option<Address>,
    pub block_time: Duration,
}

/// Posts from one account.
pub struct Poster {
    config: Config,
    key: AccountKey,
    address: Address,
    endpoints: Vec<Endpoint>,
    /// The index of the endpoint in use.
    current: AtomicUsize,
    /// The last inclusion. The lock is fair, and admits one submission at a time.
    turn: Mutex<Option<Inclusion>>,
    payments: Payments,
}

/// An included transaction. A node reports it before its queries show the new sequence number.
struct Inclusion {
    height: u64,
    next_sequence: u64,
}

/// The state of one call.
struct Submission<'a> {
    blobs: &'a [Blob],
    window: &'a Window,
    tx: Option<Signed>,
    is_open: bool,
    /// The end of the last broadcast to each endpoint.
    sent_at: Vec<Option<Instant>>,
    /// The duration of the last broadcast.
    upload_time: Duration,
    /// The most informative error since a mempool last had the transaction.
    error: Option<DaError>,
}

enum Progress {
    Waiting,
    Included(DaReceipt),
    /// No endpoint can change the outcome.
    Ended,
}

impl Submission<'_> {
    fn record(&mut self, error: DaError) {
        // A refusal explains more than a spare endpoint that is down.
        if !matches!(
            (&self.error, &error),
            (Some(DaError::Rejected(_) | DaError::TooBig(_) | DaError::NotIncluded(_)), DaError::NotSent(_))
        ) {
            self.error = Some(error);
        }
    }

    fn failure(self) -> SubmitFailure {
        let timeout = self.window.timeout_height;
        match self.tx {
            Some(tx) if self.is_open => {
                let cause = self.error.map(|error| format!(": {error}")).unwrap_or_default();
                let text = format!("transaction {} with the timeout height {timeout}{cause}", id(&tx));
                SubmitFailure::open(DaError::NotIncluded(text)).with_fee(tx.terms.fee_utia)
            }
            _ => SubmitFailure::settled(self.error.unwrap_or_else(|| too_late(timeout))),
        }
    }
}

impl Poster {
    /// Creates a poster without connecting.
    ///
    /// # Panics
    ///
    /// Panics if the configuration has no target.
    #[must_use]
    pub fn new(config: Config, key: AccountKey) -> Self {
        assert!(!config.targets.is_empty(), "a poster needs an endpoint");
        let endpoints = config.targets.iter().cloned().map(Endpoint::new).collect();
        Self {
            config,
            address: key.address(),
            key,
            endpoints,
            current: 0.into(),
            turn: Mutex::default(),
            payments: Payments::default(),
        }
    }

    /// Polls until the submission is included or ends, or until every endpoint has failed one that is not open.
    async fn drive(&self, submission: &mut Submission<'_>) -> Option<DaReceipt> {
        let mut last = self.turn.lock().await;
        let block_time = self.config.block_time;
        let mut index = self.current.load(Ordering::Relaxed);
        let mut chosen_at = Instant::now();
        let mut failures = 0;
        loop {
            // If this call is dropped while the endpoint hangs, the next call begins with another one.
            let next = (index + 1) % self.endpoints.len();
            self.current.store(next, Ordering::Relaxed);
            match self.poll(index, submission, &mut last).await {
                Ok(Progress::Included(receipt)) => {
                    self.current.store(index, Ordering::Relaxed);
                    return Some(receipt);
                }
                Ok(Progress::Ended) => return None,
                Ok(Progress::Waiting) => failures = 0,
                Err(error) => {
                    debug!(%error, endpoint = %self.endpoints[index], "a consensus node failed a submission");
                    submission.record(error);
                    failures += 1;
                }
            }
            if failures >= self.endpoints.len() && !submission.is_open {
                return None;
            }
            let patience =
                block_time.saturating_mul(FAILOVER_BLOCKS).saturating_add(submission.upload_time * 2);
            if failures > 0 || chosen_at.elapsed() >= patience {
                self.endpoints[index].disconnect();
                index = next;
                chosen_at = Instant::now();
            }
            if failures.is_multiple_of(self.endpoints.len()) {
                sleep((block_time / POLLS_PER_BLOCK).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL)).await;
            }
        }
    }

    /// Takes one step with one endpoint.
    async fn poll(
        &self,
        index: usize,
        submission: &mut Submission<'_>,
        last: &mut Option<Inclusion>,
    ) -> Result<Progress, DaError> {
        let node = &self.endpoints[index];
        let window = submission.window;
        // The account is read first, so the status covers every block that the account's state reflects.
        let mut account = funds::account(node, &window.network, window.head, &self.address).await?;
        if let Some(last) = last.as_ref().filter(|last| account.height < Some(last.height)) {
            account.sequence = account.sequence.max(last.next_sequence);
        }
        let mut is_pending = false;
        if let Some(tx) = &submission.tx {
            let status = tx_status(node, &window.network, tx.hash).await?;
            if status.status == COMMITTED {
                submission.is_open = true;
                self.payments.close(tx.hash, true);
                let receipt = receipt(tx, &status)?;
                *last = Some(Inclusion {
                    height: receipt.height.0,
                    next_sequence: tx.terms.sequence.saturating_add(1),
                });
                return Ok(Progress::Included(receipt));
            }
            is_pending = status.status == "PENDING";
            submission.is_open |= is_pending;
        }
        if account.height >= Some(window.timeout_height.0) {
            if !submission.is_open {
                submission.record(too_late(window.timeout_height));
            }
            return Ok(Progress::Ended);
        }
        let tx = match &submission.tx {
            Some(tx) if submission.is_open || tx.terms.sequence == account.sequence => tx.clone(),
            _ => {
                let tx = self.sign(node, submission, account).await?;
                submission.sent_at.fill(None);
                submission.tx.insert(tx).clone()
            }
        };
        let is_due = submission.sent_at[index].is_none_or(|sent| sent.elapsed() >= self.config.block_time);
        if is_pending || !is_due {
            return Ok(Progress::Waiting);
        }
        let hash = tx.hash;
        if !submission.is_open {
            self.payments.open(&tx, submission.blobs);
        }
        let began = Instant::now();
        let sent = broadcast(node, submission, tx).await;
        submission.upload_time = began.elapsed();
        submission.sent_at[index] = Some(Instant::now());
        if !submission.is_open {
            self.payments.close(hash, false);
        }
        match sent {
            // Another transaction of this account is waiting. Its outcome decides the next number, so only the
            // chain is followed, and never the number that the mempool expects.
            Err(error @ DaError::AccountSequence(_)) => {
                *last = None;
                submission.record(error);
            }
            sent => sent?,
        }
        Ok(Progress::Waiting)
    }

    async fn sign(
        &self,
        node: &Endpoint,
        submission: &Submission<'_>,
        account: Account,
    ) -> Result<Signed, DaError> {
        let network = submission.window.network.clone();
        let gas = fee::gas(&self.config.options, submission.blobs, account.sequence)?;
        let terms = Terms {
            sequence: account.sequence,
            gas,
            fee_utia: (gas as f64 * gas_price(node, &network, &self.config.options).await?).ceil() as u64,
            granter: self.config.granter.clone(),
            timeout_height: submission.window.timeout_height.0,
        };
        let key = self.key.clone();
        let blobs = submission.blobs.to_vec();
        // Hashing megabytes on the actors' thread would delay blocks.
        #[allow(clippy::disallowed_methods, reason = "the client is no part of the simulation")]
        let signing =
            tokio::task::spawn_blocking(move || tx::sign(&key, &network, account.number, terms, &blobs));
        let tx = signing.await.map_err(|error| DaError::NotSent(format!("cannot sign: {error}")))?;
        if tx.bytes.len() > MAX_TX_BYTES {
            return Err(DaError::TooBig(format!(
                "{} bytes exceed the MaxTxSize of {MAX_TX_BYTES}",
                tx.bytes.len()
            )));
        }
        Ok(tx)
    }
}

#[async_trait(?Send)]
impl TxSigner for Poster {
    async fn post(
        &self,
        blobs: &[Blob],
        window: &Window,
        deadline: LocalBoxFuture<'_, ()>,
    ) -> Result<DaReceipt, SubmitFailure> {
        if blobs.is_empty() {
            return Err(SubmitFailure::settled(DaError::Rejected("no blobs provided".to_owned())));
        }
        let sent_at = vec![None; self.endpoints.len()];
        let upload_time = Duration::ZERO;
        let mut submission =
            Submission { blobs, window, tx: None, is_open: false, sent_at, upload_time, error: None };
        // This also refuses the height zero, which Celestia reads as no timeout.
        if window.timeout_height <= window.head {
            return Err(submission.failure());
        }
        let receipt = tokio::select! {
            biased;
            receipt = self.drive(&mut submission) => receipt,
            () = deadline => None,
        };
        receipt.ok_or_else(|| submission.failure())
    }

    async fn balance(&self, network: &str) -> Result<u64, DaError> {
        self.funds(network).await.map(|funds| funds.utia)
    }

    async fn gas_price(&self, network: &str) -> Option<f64> {
        let node = &self.endpoints[self.current.load(Ordering::Relaxed)];
        gas_price(node, network, &self.config.options).await.ok()
    }

    async fn funds(&self, network: &str) -> Result<Balance, DaError> {
        let read = |index: usize| {
            let node = &self.endpoints[index % self.endpoints.len()];
            funds::limits(node, network, &self.address, self.config.granter.as_ref())
        };
        let first = self.current.load(Ordering::Relaxed);
        let mut funds = read(first).await;
        for offset in 1..self.endpoints.len() {
            if funds.is_err() {
                funds = read(first + offset).await;
            }
        }
        funds.map(|limits| limits.lowest().clone())
    }

    fn observe_head(&self, head: DaHeight) {
        for node in &self.endpoints {
            node.set_head(head);
        }
    }

    fn block_time(&self) -> Duration {
        self.config.block_time
    }

    fn tracker(&self) -> Option<&dyn TxTracker> {
        Some(self)
    }
}

/// Returns the configured gas price or else the node's estimate, in utia.
///
/// # Errors
///
/// Returns an error if the node fails, or if its estimate exceeds `max_gas_price`.
pub async fn gas_price(node: &Endpoint, network: &str, options: &SubmitOptions) -> Result<f64, DaError> {
    if let Some(price) = options.pricing().gas_price {
        return Ok(price);
    }
    let request = GasPriceRequest { tx_priority: options.tx_priority.clamp(0, 3) as i32 };
    let reply = node.query(network, method::GAS_PRICE, request).await;
    let reply: GasPriceResponse = reply.map_err(|status| node.error(&status))?.into_inner();
    fee::accept_price(options, reply.estimated_gas_price)
}

async fn broadcast(node: &Endpoint, submission: &mut Submission<'_>, tx: Signed) -> Result<(), DaError> {
    debug!(hash = id(&tx), sequence = tx.terms.sequence, endpoint = %node, "broadcasting a DA transaction");
    // The deadline may end this call before the reply.
    let was_open = std::mem::replace(&mut submission.is_open, true);
    let request = BroadcastRequest { tx_bytes: tx.bytes, mode: BROADCAST_MODE_SYNC };
    let verdict = match node.call(&submission.window.network, method::BROADCAST, request).await {
        Ok(reply) => verdict::of_payment(reply.into_inner(), &tx.terms),
        Err(status) => verdict::of_failure(node, &status),
    };
    match verdict {
        Verdict::Accepted => {
            submission.error = None;
            Ok(())
        }
        Verdict::Refused(error) => {
            submission.is_open = was_open;
            Err(error)
        }
        Verdict::Unknown(error) => Err(error),
    }
}

async fn tx_status(node: &Endpoint, network: &str, hash: Hash) -> Result<TxStatusResponse, DaError> {
    let request = TxStatusRequest { tx_id: hex::encode_upper(hash.0) };
    let reply = node.query(network, method::TX_STATUS, request).await;
    let status: TxStatusResponse = reply.map_err(|status| node.error(&status))?.into_inner();
    Ok(status)
}

/// Returns the error of a submission whose timeout height has passed before any mempool had it.
fn too_late(timeout_height: DaHeight) -> DaError {
    DaError::NotIncluded(format!(
        "no broadcast before DA height {timeout_height}: the account was busy, the consensus node is slow, or the DA \
         node lags"
    ))
}

/// Checks the status of a committed transaction. After an error, the caller has to search DA for the blobs.
fn receipt(tx: &Signed, status: &TxStatusResponse) -> Result<DaReceipt, DaError> {
    let TxStatusResponse { height, execution_code, error, .. } = status;
    match u64::try_from(*height) {
        Ok(height) if *execution_code == 0 && (1..=tx.terms.timeout_height).contains(&height) => {
            Ok(DaReceipt::at(DaHeight(height)).with_fee(tx.terms.fee_utia))
        }
        _ => Err(DaError::Other(format!(
            "committed at height {height} with code {execution_code}: {}",
            printable(error)
        ))),
    }
}

/// Returns a transaction's hash as Celestia's tools print it.
fn id(tx: &Signed) -> String {
    hex::encode_upper(tx.hash.0)
}
