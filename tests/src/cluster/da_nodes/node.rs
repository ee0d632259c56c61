//! One member's DA node, which shows the shared network completely, partly, late or not at all.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use async_trait::async_trait;
use baton_messages::da::{Blob, DaError, DaHead, DaReceipt, Namespace, SubmitFailure};
use baton_messages::types::{DaHeight, Hash};
use baton_ports::da::DaLayer;
use baton_ports::da::signer::TxTracker;
use baton_ports::da_cost::Pricing;
use tokio::time::{Instant, sleep, timeout};

use super::{DaCluster, Network};
use crate::da::{FakeDa, Ledger};
use crate::power::Power;

/// Additional latency of a slow node.
const SLOW: Duration = Duration::from_millis(200);
/// Time for which a node searches for a block that it lacks.
const HANG: Duration = Duration::from_secs(45);
/// A rate-limited node serves one request per interval, after a burst.
const LIMIT_INTERVAL: Duration = Duration::from_millis(10);
const LIMIT_BURST: u32 = 10;

/// A kind of request to a DA node: one for each method of [`DaLayer`] that can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DaCall {
    Submit,
    GetAll,
    Get,
    Proof,
    Included,
    Head,
    Header,
    Announced,
}

impl DaCall {
    /// Every kind of request.
    pub const ALL: [Self; 8] = [
        Self::Submit,
        Self::GetAll,
        Self::Get,
        Self::Proof,
        Self::Included,
        Self::Head,
        Self::Header,
        Self::Announced,
    ];
}

/// The state of a DA node. Most faults are located at a DA height, the *mark*.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DaState {
    #[default]
    Current,
    Slow,
    RateLimited,
    /// Has deleted all blocks up to the one after the mark.
    Pruned,
    /// Cannot serve the block after the mark.
    LacksBlock,
    /// Like `LacksBlock`, but searches for the blobs first, and then looks unavailable, as a light node does.
    Hangs,
    Away,
    /// Stays at the mark.
    Stuck,
    /// Advances from the mark at the real rate, and passes submissions on.
    Lagging,
    /// Advances from the mark at this percentage of the real rate, and refuses submissions meanwhile.
    CatchingUp(u64),
    /// Follows another network.
    Foreign,
    /// Fails every request of one kind, and serves the others.
    Fails(DaCall),
    /// Serves headers and submissions but no blobs, like a light node without useful peers.
    Peerless,
}

/// A fault that hits one submission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mishap {
    /// A proxy fails before the submission has reached the mempool.
    LostRequest,
    /// The submission reaches the mempool, but the member gets an error.
    LostReply,
    /// The submission is refused for its account's sequence number.
    WrongSequence,
    /// The submission stays in the member's process for a second.
    Delay,
}

/// The part of a DA node that outlasts its member's restarts.
#[derive(Debug, Default)]
pub(super) struct Control {
    pub(super) state: Cell<DaState>,
    pub(super) mark: Cell<u64>,
    /// The network's head when the state began.
    pub(super) since: Cell<u64>,
    pub(super) requests: Cell<u64>,
    /// The DA blocks of which the node has served a blob in this state.
    pub(super) served: RefCell<BTreeSet<DaHeight>>,
    /// Whether the next submission hits a rate limit.
    pub(super) refuses_once: Cell<bool>,
    /// The fault of the next submission.
    pub(super) mishap: Cell<Option<Mishap>>,
    /// Whether the member signs its own transactions, with a timeout height.
    pub(super) signs: Cell<bool>,
    /// The rate at which submissions leave the member, in bytes per second.
    pub(super) uplink: Cell<Option<u32>>,
    /// The size above which a proxy refuses a submission, in bytes.
    pub(super) size_limit: Cell<Option<usize>>,
}

impl Control {
    /// Returns the node's head, given the network's.
    fn head(&self, newest: u64) -> u64 {
        let percent = match self.state.get() {
            DaState::Stuck => 0,
            DaState::Lagging => 100,
            DaState::CatchingUp(percent) => percent,
            _ => return newest,
        };
        newest.min(self.mark.get() + (newest - self.since.get()) * percent / 100)
    }

    /// Returns the reason why the node does not serve a block.
    pub(super) fn gap(&self, height: DaHeight, newest: u64) -> Option<DaError> {
        let after_mark = self.mark.get() + 1;
        match self.state.get() {
            _ if height.0 > self.head(newest) => Some(DaError::FromTheFuture(height.to_string())),
            DaState::Pruned if height.0 <= after_mark => Some(DaError::Pruned(height.to_string())),
            DaState::LacksBlock if height.0 == after_mark => Some(DaError::Other("no shares".to_owned())),
            DaState::Hangs if height.0 == after_mark => {
                Some(DaError::Unavailable("no blob found".to_owned()))
            }
            _ => None,
        }
    }
}

/// A member's connection to its DA node.
pub(super) struct DaNode {
    own: Rc<dyn DaLayer>,
    foreign: FakeDa,
    network: Rc<Network>,
    control: Rc<Control>,
    /// The time at which the rate limit allows a whole burst again.
    rested_at: Cell<Instant>,
    /// The id of the network that the last head came from.
    id: Cell<Option<&'static str>>,
    /// A signing member has one transaction in flight.
    account: tokio::sync::Mutex<()>,
}

impl DaNode {
    pub(super) fn new(own: Rc<dyn DaLayer>, network: Rc<Network>, control: Rc<Control>) -> Self {
        let foreign = FakeDa::new(network.foreign.clone(), Power::default(), Duration::from_millis(20));
        Self {
            own,
            foreign,
            network,
            control,
            rested_at: Cell::new(Instant::now()),
            id: Cell::default(),
            account: tokio::sync::Mutex::new(()),
        }
    }

    /// Returns the network that serves a request.
    async fn admit(&self, call: DaCall) -> Result<&dyn DaLayer, DaError> {
        self.control.requests.set(self.control.requests.get() + 1);
        match self.control.state.get() {
            DaState::Away => return Err(DaError::NotSent("connection refused".to_owned())),
            DaState::Foreign => return Ok(&self.foreign),
            DaState::Fails(failing) if failing == call => {
                return Err(DaError::Other(format!("the DA node fails {call:?}")));
            }
            DaState::Slow => sleep(SLOW).await,
            DaState::RateLimited => {
                let rested_at = self.rested_at.get().max(Instant::now()) + LIMIT_INTERVAL;
                if rested_at > Instant::now() + LIMIT_INTERVAL * LIMIT_BURST {
                    return Err(DaError::NotSent("429".to_owned()));
                }
                self.rested_at.set(rested_at);
            }
            _ => {}
        }
        Ok(&*self.own)
    }

    /// Passes a submission to the network, under the node's faults.
    async fn relay<'a, T, E: From<DaError>, F: Future<Output = Result<T, E>>>(
        &'a self,
        blobs: &[Blob],
        submit: impl FnOnce(&'a dyn DaLayer) -> F,
    ) -> Result<T, E> {
        if self.control.refuses_once.take() {
            return Err(DaError::NotSent("429".to_owned()).into());
        }
        let layer = self.admit(DaCall::Submit).await?;
        let newest = self.network.newest();
        if self.control.head(newest) < newest && self.control.state.get() != DaState::Lagging {
            return Err(DaError::Unavailable("syncing in progress".to_owned()).into());
        }
        let bytes: usize = blobs.iter().map(|blob| blob.data.len()).sum();
        if self.control.size_limit.get().is_some_and(|limit| bytes > limit) {
            return Err(DaError::TooBig("413 Payload Too Large".to_owned()).into());
        }
        if let Some(bytes_per_second) = self.control.uplink.get() {
            sleep(Duration::from_secs(bytes as u64) / bytes_per_second).await;
        }
        match self.control.mishap.take() {
            None => submit(layer).await,
            Some(Mishap::Delay) => {
                sleep(Duration::from_secs(1)).await;
                submit(layer).await
            }
            Some(Mishap::LostRequest) => Err(DaError::Unavailable("502".to_owned()).into()),
            Some(Mishap::LostReply) => {
                let _ = timeout(SLOW, submit(layer)).await;
                Err(DaError::Unavailable("connection reset".to_owned()).into())
            }
            Some(Mishap::WrongSequence) => Err(DaError::AccountSequence("mismatch".to_owned()).into()),
        }
    }

    async fn admit_at(&self, call: DaCall, height: DaHeight) -> Result<&dyn DaLayer, DaError> {
        let layer = self.admit(call).await?;
        self.control.gap(height, self.network.newest()).map_or(Ok(layer), Err)
    }

    async fn read(&self, call: DaCall, height: DaHeight, of: &[Namespace]) -> Result<Vec<Blob>, DaError> {
        if self.control.state.get() == DaState::Peerless && !of.is_empty() {
            self.admit_at(call, height).await?;
            return Err(DaError::Unavailable("context deadline exceeded".to_owned()));
        }
        let layer = match self.admit_at(call, height).await {
            Err(DaError::Unavailable(_)) if of.is_empty() => &*self.own,
            Err(error @ DaError::Unavailable(_)) => {
                sleep(HANG).await;
                return Err(error);
            }
            layer => layer?,
        };
        let blobs = layer.get_all(height, of).await?;
        if !blobs.is_empty() && self.control.state.get() != DaState::Foreign {
            self.control.served.borrow_mut().insert(height);
        }
        Ok(blobs)
    }
}

#[async_trait(?Send)]
impl DaLayer for DaNode {
    async fn submit(&self, blobs: &[Blob]) -> Result<DaHeight, DaError> {
        self.relay(blobs, |layer| layer.submit(blobs)).await
    }

    fn enforces_timeout(&self) -> bool {
        self.control.signs.get()
    }

    fn tracker(&self) -> Option<&dyn TxTracker> {
        if self.control.signs.get() { Some(self) } else { None }
    }

    async fn submit_until(
        &self,
        blobs: &[Blob],
        timeout_height: DaHeight,
    ) -> Result<DaReceipt, SubmitFailure> {
        let _account = self.account.lock().await;
        let pricing = Pricing { gas_price: Some(DaCluster::SIGNED_GAS_PRICE), gas_limit: None };
        let fee = pricing.fee(blobs.iter().map(|blob| blob.data.len()));
        match self.relay(blobs, |layer| layer.submit_until(blobs, timeout_height)).await {
            Ok(receipt) => Ok(receipt.with_fee(fee)),
            Err(SubmitFailure { error: error @ DaError::AccountSequence(_), .. }) => {
                Err(SubmitFailure::settled(error))
            }
            Err(failure) => Err(failure.with_fee(fee)),
        }
    }

    async fn get_all(&self, height: DaHeight, namespaces: &[Namespace]) -> Result<Vec<Blob>, DaError> {
        self.read(DaCall::GetAll, height, namespaces).await
    }

    async fn head(&self) -> Result<DaHead, DaError> {
        self.admit(DaCall::Head).await?.head().await?;
        self.id.set(Some(if self.control.state.get() == DaState::Foreign { "foreign" } else { "own" }));
        Ok(self.network.block(self.control.head(self.network.newest())))
    }

    async fn header(&self, height: DaHeight) -> Result<DaHead, DaError> {
        self.read(DaCall::Header, height, &[]).await.map(|_| self.network.block(height.0))
    }

    /// Fails in every state, like a node that is reached by HTTP.
    async fn announced(&self, _: Namespace) -> Result<DaHead, DaError> {
        if self.control.state.get() == DaState::Fails(DaCall::Announced) {
            return Err(DaError::Unavailable("the subscription has ended".to_owned()));
        }
        Err(DaError::Other("this DA node does not announce blocks".to_owned()))
    }

    fn has_mempool(&self) -> bool {
        self.id.get().is_some()
    }

    fn network(&self) -> Option<String> {
        self.id.get().map(str::to_owned)
    }
}

/// A signing member's consensus node, which the faults of its DA node do not affect.
#[async_trait(?Send)]
impl TxTracker for DaNode {
    fn tx_id(&self, blobs: &[Blob], timeout_height: DaHeight) -> Option<Hash> {
        Some(Ledger::tx_id(blobs, timeout_height))
    }

    async fn tx_height(&self, _: &str, id: Hash) -> Option<DaHeight> {
        self.network.ledger.get()?.tx_height(id)
    }

    /// The simulation has no balances.
    async fn take_fees(&self, _: &str) -> u64 {
        0
    }
}
