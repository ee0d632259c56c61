//! Collects the offers of snapshots, asks the planner about them, and fetches the trial of the chosen one.

use std::collections::{BTreeMap, BTreeSet};

use actix::Recipient;
use baton_messages::keeper::Supply;
use baton_messages::snapshot::{FindSnapshots, Offer, RequireTrial};
use baton_messages::types::{Hash, Height, StateRoot, Timestamp};
use baton_storage::Reader;
use bytes::Bytes;
use tracing::{debug, info, warn};

use super::step::{Download, StepOutcome};
use crate::support::blocking::blocking;
use crate::support::planner::{self, Missing, Node, Offers, Role, Snapshot, Source, Way};
use crate::support::proofs::Proofs;
use crate::support::rules;

/// A search for a snapshot. Owns copies of its inputs so that the future does not borrow the actor.
pub(crate) struct Search {
    pub(crate) node: Node,
    pub(crate) source: super::Source,
    /// The origin of the offers of `source`.
    pub(crate) origin: Source,
    /// A further source, for when the others leave no way.
    pub(crate) reserve: Option<(Source, Recipient<FindSnapshots>)>,
    pub(crate) supply: Supply,
    /// Whether no source had a full node's next block at the last check.
    pub(crate) is_stranded: bool,
    pub(crate) reader: Reader,
    pub(crate) refused: BTreeSet<Hash>,
    pub(crate) failures: BTreeMap<Hash, u32>,
    /// The clock that an offer's header must not be far ahead of. A full node would refuse the snapshot's block
    /// until then, and have no blocks at all. A member has committed that block, so any time is valid for it.
    pub(crate) now: Timestamp,
    /// The address that must have signed an offer to a full node. A member verifies offers against its log instead.
    pub(crate) trusted: Option<Bytes>,
    pub(crate) proofs: Option<Proofs>,
}

impl Search {
    pub(crate) async fn run(self) -> StepOutcome {
        let from = self.node.executed.next();
        let (snapshots, completion) = (self.source.snapshots.clone(), self.source.completion);
        let (own, begun) = blocking(completion, move || (snapshots.offers(from), snapshots.begun())).await;
        let own = own.unwrap_or_else(|error| {
            warn!(%error, "cannot read the snapshots on this node's disk");
            vec![]
        });
        let begun = begun.unwrap_or_default();
        let mut offers = self.fitting(Source::Local, own);
        offers.extend(self.remote_offers(self.origin, &self.source.find).await);
        let mut reserve = self.reserve.as_ref();
        let blocks = self.blocks().await;
        loop {
            let snapshots = offers.iter().map(|(source, offer)| self.describe(*source, offer, &begun));
            let described = Offers { snapshots: snapshots.collect(), ..blocks.clone() };
            let way = planner::plan(&self.node, &described);
            let Ok(Way::Import(index)) = way else {
                if (way.is_err() || self.supply.members_have_failed)
                    && let Some((source, find)) = reserve.take()
                {
                    offers.extend(self.remote_offers(*source, find).await);
                    continue;
                }
                return self.explain(way.err(), &offers);
            };
            let (source, offer) = offers[index].clone();
            let is_reserve = source != Source::Local && source != self.origin;
            if let Some(trial) = self.trial(source, &offer).await {
                return StepOutcome::InProgress(Box::new(Download::new(offer, trial, is_reserve)));
            }
            offers.retain(|(_, other)| other.next != offer.next);
        }
    }

    const fn is_member(&self) -> bool {
        matches!(self.node.role, Role::Member)
    }

    /// Returns the stored blocks, and those that the sources have not denied.
    async fn blocks(&self) -> Offers {
        let mut offers = Offers::stored_in(&self.reader);
        if self.is_member() {
            for (first, last) in self.reader.gaps().into_iter().filter(|_| !self.supply.lacks_source) {
                offers.add_blocks(Source::Members, first, last);
            }
            return offers;
        }
        // A peer that has connected since that check may offer the block as well as a snapshot.
        let is_denied = match &self.proofs {
            Some(proofs) if self.is_stranded => proofs.denies(self.reader.next_height()).await,
            Some(_) | None => false,
        };
        let next = self.reader.tip().height.max(self.node.executed).next();
        offers.add_blocks(self.origin, if is_denied { next.next() } else { next }, self.node.goal);
        offers
    }

    async fn remote_offers(&self, source: Source, find: &Recipient<FindSnapshots>) -> Vec<(Source, Offer)> {
        let request = FindSnapshots { from: self.node.executed.next() };
        let offers = find.send(request).timeout(self.source.config.reply_within).await;
        let offers = offers.unwrap_or_else(|error| {
            debug!(%error, "no peer has listed its snapshots");
            vec![]
        });
        self.fitting(source, offers)
    }

    /// Returns the valid offers of this chain. Those that the most nodes make come last.
    fn fitting(&self, source: Source, mut offers: Vec<Offer>) -> Vec<(Source, Offer)> {
        let genesis = self.reader.genesis();
        offers.retain(|Offer { manifest, next }| {
            manifest.genesis == genesis.hash()
                && (manifest.height < self.node.goal || !self.is_member())
                && manifest.precedes(&next.header)
                && !self.reader.wrong_roots().contains(manifest.height)
                && rules::header_of_any_key(genesis, next, self.now).is_ok()
                && !self.refused.contains(&manifest.id())
        });
        let ids: Vec<Hash> = offers.iter().map(|offer| offer.manifest.id()).collect();
        offers.sort_by_cached_key(|offer| {
            let id = offer.manifest.id();
            ids.iter().filter(|other| **other == id).count()
        });
        offers.into_iter().map(|offer| (source, offer)).collect()
    }

    fn trusts(&self, offer: &Offer) -> bool {
        self.is_member() || self.trusted.as_ref() == Some(&offer.next.header.proposer_address)
    }

    fn describe(&self, source: Source, offer: &Offer, begun: &[Height]) -> Snapshot {
        let manifest = &offer.manifest;
        Snapshot {
            source,
            height: manifest.height,
            bytes: manifest.bytes,
            failures: self.failures.get(&manifest.id()).copied().unwrap_or(0),
            is_trusted: self.trusts(offer),
            is_begun: begun.contains(&manifest.height),
        }
    }

    /// Returns the outcome of a plan without an import.
    fn explain(&self, missing: Option<Missing>, offers: &[(Source, Offer)]) -> StepOutcome {
        let is_useful = |offer: &Offer| {
            missing.is_some()
                || offer.manifest.height.0.saturating_sub(self.node.executed.0) >= self.source.config.min_gain
        };
        let (trusted, untrusted): (Vec<&Offer>, Vec<&Offer>) = offers
            .iter()
            .map(|(_, offer)| offer)
            .filter(|offer| is_useful(offer))
            .partition(|offer| self.trusts(offer));
        match untrusted.last() {
            Some(offer) if trusted.is_empty() => {
                StepOutcome::Untrusted(offer.next.header.proposer_address.clone())
            }
            Some(_) | None => missing.map_or(StepOutcome::NoOffer, StepOutcome::Missing),
        }
    }

    /// Returns the trial that the snapshot needs, if any. The outer `None` means that it cannot be verified.
    async fn trial(&self, source: Source, offer: &Offer) -> Option<Option<RequireTrial>> {
        let header = &offer.next.header;
        // A full node would serve a false record, and a sequencer would sign its results.
        if let (Source::Peers, Some(proofs)) = (source, &self.proofs)
            && !proofs.trial_proves_all(header).await
        {
            info!(
                height = offer.manifest.height.0,
                "passing over a peer's snapshot: this chain's state roots do not cover all of it, as without EIP-2935"
            );
            return None;
        }
        let trial = match (source, &self.proofs) {
            (Source::Local | Source::Members, _) => return Some(None),
            (_, Some(proofs)) if proofs.needs_trial().await => proofs.trial(header).await,
            (_, None) if self.is_member() => self.stored_trial(header.height),
            _ => return Some(None),
        };
        // A right snapshot would fail this trial, and its source would be banned.
        if self.reader.wrong_roots().contains(header.height) {
            return None;
        }
        if trial.is_none() {
            info!(
                height = offer.manifest.height.0,
                "passing over a snapshot: no peer serves two later blocks of its key"
            );
        }
        trial.map(Some)
    }

    /// Builds the trial of the archive's snapshot from this member's committed blocks.
    fn stored_trial(&self, height: Height) -> Option<RequireTrial> {
        // The store reports its own failures.
        let block = self.reader.block(height).ok()??;
        let child = self.reader.header(height.next()).ok()??;
        Some(RequireTrial::new(block, StateRoot(child.app_hash)))
    }
}
