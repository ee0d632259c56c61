//! One member's DA node, which shows the shared network completely, partly, late or not at all.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use async_trait::async_trait;
use baton_actors::availability::da::{DaLayer, Proof};
use baton_messages::da::{Blob, DaError, DaHead, Namespace};
use baton_messages::types::{DaHeight, Hash};
use tokio::time::{Instant, sleep};

use super::Network;
use crate::da::FakeDa;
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
#[non_exhaustive]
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
#[non_exhaustive]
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

/// The part of a DA node that outlasts its member's restarts.
#[derive(Debug, Default)]
pub(super) struct Control {
    pub(super) state: Cell<DaState>,
    pub(super) mark: Cell<u64>,
    /// The network's head when the state began.
    pub(super) since: Cell<u64>,
    pub(super) requests: Cell<u64>,
    /// Whether the next submission hits a rate limit.
    pub(super) refuses_once: Cell<bool>,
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
}

impl DaNode {
    pub(super) fn new(own: Rc<dyn DaLayer>, network: Rc<Network>, control: Rc<Control>) -> Self {
        let foreign = FakeDa::new(network.foreign.clone(), Power::default(), Duration::from_millis(20));
        Self { own, foreign, network, control, rested_at: Cell::new(Instant::now()), id: Cell::default() }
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
        layer.get_all(height, of).await
    }
}

#[async_trait(?Send)]
impl DaLayer for DaNode {
    async fn submit(&self, blobs: &[Blob]) -> Result<DaHeight, DaError> {
        if self.control.refuses_once.take() {
            return Err(DaError::NotSent("429".to_owned()));
        }
        let (layer, newest) = (self.admit(DaCall::Submit).await?, self.network.newest());
        if self.control.head(newest) < newest && self.control.state.get() != DaState::Lagging {
            return Err(DaError::Unavailable("syncing in progress".to_owned()));
        }
        layer.submit(blobs).await
    }

    async fn get_all(&self, height: DaHeight, namespaces: &[Namespace]) -> Result<Vec<Blob>, DaError> {
        self.read(DaCall::GetAll, height, namespaces).await
    }

    async fn get(&self, height: DaHeight, of: Namespace, blob: Hash) -> Result<Option<Blob>, DaError> {
        self.admit_at(DaCall::Get, height).await?.get(height, of, blob).await
    }

    async fn proof(&self, height: DaHeight, of: Namespace, blob: Hash) -> Result<Option<Proof>, DaError> {
        self.admit_at(DaCall::Proof, height).await?.proof(height, of, blob).await
    }

    async fn included(
        &self,
        height: DaHeight,
        of: Namespace,
        proof: &Proof,
        blob: Hash,
    ) -> Result<bool, DaError> {
        self.admit_at(DaCall::Included, height).await?.included(height, of, proof, blob).await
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
