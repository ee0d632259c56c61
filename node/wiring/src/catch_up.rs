//! Lets a restored sequencer continue its chain instead of starting a second one. A restored sequencer has
//! the chain's key, but has lost its store.
//!
//! A sequencer catches up if `node.catchup_timeout` is set and its store belongs to no cluster yet. It first
//! follows its chain from two sources: peers and DA. It starts producing once all of these conditions hold:
//!
//! - It has every block that the sources have.
//! - No new block has appeared for a while.
//! - No source contradicts its chain.
//!
//! The conditions are in [`plan`], and the rationale is in `docs/adr/0017-catching-up-before-producing.md`.

pub mod plan;

use std::time::Duration;

use actix::Recipient;
use baton_actors::signing::signer::guard::Guard;
use baton_actors::support::rules;
use baton_messages::chain::SignedHeader;
use baton_messages::follow::{GetObserverView, GetSyncView, ObserverView, ProductionWaits, SyncView};
use baton_messages::p2p::FetchHead;
use baton_messages::types::{Hash, Height};
use baton_ports::signer::guard::GuardStore;
use baton_ports::signer::slot::ChainId;
use baton_ports::world::World;
use baton_storage::{Reader, StoreError};
use bytes::Bytes;
use tokio::time::Instant;
use tracing::{error, info, warn};

use self::plan::{Decision, Guarded, Heads, Observation, Plan, Wait};

/// Interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout of each request to another actor.
const REPLY_WITHIN: Duration = Duration::from_secs(10);
/// Minimum interval between log lines about unmet conditions.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// The actors that the catch-up task queries and notifies.
#[derive(Clone, Debug)]
pub struct Links {
    /// Reports the node's health.
    pub observer: Recipient<GetObserverView>,
    /// Reports the sync progress.
    pub sync: Recipient<GetSyncView>,
    /// Requests the peers' latest headers; `None` without a network.
    pub heads: Option<Recipient<FetchHead>>,
    /// Receives the reasons why production cannot start yet.
    pub waits: Recipient<ProductionWaits>,
}

/// The task that waits until a restored sequencer has caught up.
#[derive(Debug)]
pub struct CatchUp<G> {
    /// The conditions for starting production.
    pub plan: Plan,
    pub links: Links,
    /// Read access to the store.
    pub reader: Reader,
    /// The double-sign guard.
    pub guard: G,
    /// The wall clock.
    pub world: World,
}

impl<G: GuardStore> CatchUp<G> {
    /// Waits until the node may continue the chain, and returns the last block.
    ///
    /// Meanwhile it reports the unmet conditions. After the timeout, it logs an error and keeps waiting.
    /// It also waits while `holds_key` is false for the next proposer's address, or `obstacle` returns a reason.
    pub async fn done(
        mut self,
        holds_key: impl Fn(&Bytes) -> bool,
        obstacle: impl Fn() -> Option<String>,
    ) -> (Height, Hash) {
        let began = Instant::now();
        let (mut last_logged, mut late) = (None::<(Instant, Vec<String>)>, false);
        loop {
            let (mut seen, proposer) = self.seen().await;
            seen.troubles.extend(obstacle());
            let now = began.elapsed();
            let waits = match (self.plan.look(now, &seen), proposer) {
                (Decision::Ready, None) => vec![Wait::NotExecuted(seen.tip.height).to_string()],
                (Decision::Ready, Some(next)) if !holds_key(&next) => {
                    vec![Wait::MissingKey(hex::encode(next)).to_string()]
                }
                (Decision::Ready, Some(_)) => {
                    info!(height = seen.tip.height.0, hash = %seen.tip.hash, took = ?now, "caught up with the whole chain");
                    return (seen.tip.height, seen.tip.hash);
                }
                (Decision::Waits(waits), _) => waits.iter().map(ToString::to_string).collect::<Vec<_>>(),
            };
            if self.plan.is_late(now) && !std::mem::replace(&mut late, true) {
                error!(
                    after = ?now, ?waits,
                    "node.catchup_timeout has passed and this node still produces nothing: it keeps waiting. If you are certain \
                     which block is the last one, stop it and run `baton import --finish --at HEIGHT --unreachable-ok`"
                );
                last_logged = Some((Instant::now(), waits.clone()));
            }
            if last_logged
                .as_ref()
                .is_none_or(|(at, before)| *before != waits && at.elapsed() >= LOG_INTERVAL)
            {
                warn!(tip = seen.tip.height.0, ?waits, "catching up: no production yet");
                last_logged = Some((Instant::now(), waits.clone()));
            }
            self.links.waits.do_send(ProductionWaits { reasons: waits });
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Returns an observation, and the next proposer if the tip is executed.
    async fn seen(&mut self) -> (Observation, Option<Bytes>) {
        let (observer, sync, peers) = futures::join!(
            self.links.observer.send(GetObserverView).timeout(REPLY_WITHIN),
            self.links.sync.send(GetSyncView).timeout(REPLY_WITHIN),
            self.peers(),
        );
        // Read the tip after the replies have arrived, so that the tip is at least as recent as the replies.
        // The next check sees any block that is stored after this read.
        let tip = self.reader.tip();
        let mut troubles = vec![];
        let observer = observer.unwrap_or_else(|error| {
            troubles.push(format!("the observer does not reply: {error}"));
            ObserverView::default()
        });
        troubles.extend(observer.reasons);
        let sync = sync.unwrap_or_else(|error| {
            troubles.push(format!("the syncer does not reply: {error}"));
            SyncView::default()
        });
        let da = match (observer.da_trouble, sync.read) {
            (Some(trouble), _) => Err(trouble),
            (None, None) => Err("the DA node has not replied yet".to_owned()),
            (None, Some(read)) => Ok(read),
        };
        let signed = self.reader.signature(tip.height).map(|signature| signature.is_some());
        let signed = signed.unwrap_or_else(|error| {
            troubles.push(error.to_string());
            false
        });
        let (executed, highest) = (observer.executed, sync.highest);
        let peers = peers.and_then(|heads| {
            self.summarise(&heads, sync.proposer.as_ref()).map_err(|error| error.to_string())
        });
        (
            Observation { tip, signed, executed, highest, troubles, da, peers, guarded: self.guarded() },
            sync.proposer,
        )
    }

    /// Collects the peers' latest headers.
    async fn peers(&self) -> Result<Vec<SignedHeader>, String> {
        let Some(heads) = &self.links.heads else {
            return Err("p2p is off: p2p.listen_address is empty".to_owned());
        };
        let given = heads.send(FetchHead).timeout(REPLY_WITHIN).await.map_err(|error| error.to_string())?;
        Ok(given
            .map_err(|error| error.to_string())?
            .iter()
            .map(|given| SignedHeader::clone(&given.item.signed))
            .collect())
    }

    /// Summarises the headers that the proposer of their height has signed. Above the tip, that is `next`: the
    /// headers of a later key count once this node has executed the rotation.
    fn summarise(&self, headers: &[SignedHeader], next: Option<&Bytes>) -> Result<Heads, StoreError> {
        let next = next.cloned().map_or_else(|| self.reader.tip_proposer(), Ok)?;
        let (genesis, now) = (self.reader.genesis(), self.world.wall());
        let mut heads = Heads::default();
        for signed in headers {
            // Count a validly signed header even if its time is in the future, because this node's clock may
            // be behind.
            if rules::header_of_any_key(genesis, signed, now).is_err_and(|wrong| !wrong.may_pass()) {
                continue;
            }
            let height = signed.header.height;
            let here = self.reader.header(height)?;
            if signed.header.proposer_address != here.as_ref().map_or(&next, |here| &here.proposer_address) {
                continue;
            }
            heads.answered += 1;
            heads.highest = heads.highest.max(height);
            if here.is_some_and(|here| here.hash() != signed.header.hash()) {
                heads.differs = Some(height);
            }
        }
        Ok(heads)
    }

    fn guarded(&mut self) -> Result<Option<Guarded>, String> {
        let genesis = self.reader.genesis();
        let chain = ChainId { name: genesis.chain_id.clone(), genesis: genesis.hash() };
        let slots = self.guard.read().map_err(|error| error.to_string())?;
        let guard = Guard::open(&slots, &chain).map_err(|refusal| refusal.to_string())?;
        let Some(guard) = guard else { return Ok(None) };
        let (height, hash) = (guard.record().height, guard.record().hash);
        // A new home starts with a guard whose height is below the first block. Such a guard records no
        // signature, so there is nothing to compare.
        if height < genesis.initial_height {
            return Ok(None);
        }
        let here = self.reader.hash(height).map_err(|error| error.to_string())?;
        // A chain that begins at a snapshot has no older headers, and the key has signed beyond them.
        Ok((here.is_some() || height > self.reader.pruned()).then_some(Guarded { height, hash, here }))
    }
}
