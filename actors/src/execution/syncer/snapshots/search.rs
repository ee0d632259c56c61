//! Decides when to look for a snapshot, and asks the [planner](crate::support::planner) about the offers.
//!
//! Describe the node -> collect offers -> plan -> fetch the trial of the chosen snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use actix::Recipient;
use baton_messages::snapshot::{FindSnapshots, Offer, RequireTrial};
use baton_messages::types::{Hash, Height, StateRoot, Timestamp};
use baton_storage::Reader;
use bytes::Bytes;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use super::super::follow::{Following, Proofs};
use super::super::{Syncer, rules};
use crate::support::blocking::blocking;
use crate::support::planner::{self, History, Missing, Node, Offers, Role, Snapshot, Source, Way};

/// Period after startup in which newly synced blocks do not count as history, unless they reach the live chain. A new
/// node may read some blocks from DA before it finds a peer that offers a snapshot.
const NEW_NODE_PERIOD: Duration = Duration::from_secs(60);

/// The facts that distinguish a new node from one whose clients rely on its history.
#[derive(Debug, Default)]
pub(super) struct Age {
    /// The time of the first step, and the tip at that time.
    began: Option<(Instant, Height)>,
    /// Whether a full node has stored a block that was made after its start. Its clients then rely on its blocks.
    is_live: bool,
    /// Whether the engine has had a state to lose: at the start, near the tip, or after an import.
    pub(super) has_state: bool,
}

impl Age {
    /// Returns the height up to which the stored blocks count as history.
    fn history(&self, tip: Height) -> Height {
        match self.began {
            Some((_, began)) if self.has_just_started() && !self.is_live => began,
            Some(_) | None => tip,
        }
    }

    fn has_just_started(&self) -> bool {
        self.began.is_none_or(|(since, _)| since.elapsed() < NEW_NODE_PERIOD)
    }
}

/// The result of a search.
pub(super) enum Found {
    Nothing,
    /// The only offers are signed by keys that this node does not trust. Contains one such address.
    Untrusted(Bytes),
    Missing(Missing),
    Snapshot {
        offer: Box<Offer>,
        trial: Option<RequireTrial>,
        is_reserve: bool,
    },
}

/// A search for a snapshot. Owns copies of its inputs so that the future does not borrow the actor.
pub(super) struct Search {
    node: Node,
    source: super::Source,
    /// The origin of the offers of `source`.
    origin: Source,
    /// A further source, for when the others leave no way.
    reserve: Option<(Source, Recipient<FindSnapshots>)>,
    /// Whether the members have failed to serve the missing blocks. Always false outside a cluster.
    members_lack_blocks: bool,
    /// Whether the blocks in the store's gaps can be fetched.
    can_fill_gaps: bool,
    /// Whether no source had a full node's next block at the last check.
    is_stranded: bool,
    reader: Reader,
    refused: BTreeSet<Hash>,
    failures: BTreeMap<Hash, u32>,
    /// The clock that an offer's header must not be far ahead of. A full node would refuse the snapshot's block
    /// until then, and have no blocks at all. A member has committed that block, so any time is valid for it.
    now: Timestamp,
    /// The address that must have signed an offer to a full node. A member verifies offers against its log instead.
    trusted: Option<Bytes>,
    proofs: Option<Proofs>,
}

impl Syncer {
    /// Returns a search if one is due. `at` is the engine's height, and `tip` the highest trusted one.
    pub(super) fn plan_search(&mut self, source: &super::Source, at: Height, tip: Height) -> Option<Search> {
        let own_tip = self.reader.tip().height;
        let before_first = self.reader.initial_height().previous();
        let at = at.max(before_first);
        let min_gain = source.config.min_gain;
        let age = &mut self.snapshot.age;
        age.has_state |= age.began.is_none() && at > before_first;
        age.is_live |= self.follow.as_ref().is_some_and(Following::has_reached_live_chain);
        age.began.get_or_insert((Instant::now(), own_tip));
        let history = age.history(own_tip);
        let is_stranded = self
            .follow
            .as_ref()
            .is_some_and(|follow| follow.denied_block().is_some() && follow.da_lacks_next_block());
        let is_below_rotation = is_stranded && tip <= self.reader.next_height();
        // A header of any key starts a search on a new or stranded node, which can then report an untrusted offer. A
        // search delays execution, so strangers cannot start one otherwise.
        let goal = match &self.follow {
            Some(follow) if own_tip == Height(0) || age.has_just_started() || is_below_rotation => {
                tip.max(follow.highest_claimed())
            }
            Some(_) | None => tip,
        };
        let behind = goal.0.saturating_sub(at.0);
        age.has_state |= behind == 0 && at > before_first && !age.has_just_started();
        let has_state = age.has_state || age.is_live;

        let is_stuck = is_stranded || self.backfill.lacks_source() || self.reader.pruned() > at;
        let is_due = (is_stuck && behind > 1) || behind > min_gain;
        if !is_due || self.snapshot.next_search.is_some_and(|next| next > Instant::now()) {
            return None;
        }

        let mut history = self.held_history(at, tip, history, has_state, min_gain)?;
        // The chain may grow by more than `min_gain` during each import, so the node first executes what followed it.
        if history == History::Free && self.snapshot.held.is_some_and(|imported| imported <= at) {
            history = History::Kept;
        }
        if history != History::Free && !is_stuck {
            return None;
        }
        let role = self.planned_role(goal);
        let (origin, reserve) = match (&self.follow, role) {
            (None, _) => (Source::Members, Source::Archive),
            (Some(follow), Role::Restore { .. }) if follow.has_archive() => (Source::Archive, Source::Peers),
            (Some(_), _) => (Source::Peers, Source::Peers),
        };
        Some(Search {
            node: Node {
                role,
                executed: at,
                goal,
                needs_from: None,
                min_gain: Some(min_gain),
                history,
                room: self.free_bytes(),
            },
            source: source.clone(),
            origin,
            reserve: self.reserve.as_ref().map(|links| (reserve, links.find.clone())),
            members_lack_blocks: self.backfill.members_have_failed(),
            can_fill_gaps: !self.backfill.lacks_source(),
            is_stranded,
            reader: self.reader.clone(),
            refused: self.snapshot.refused.clone(),
            failures: self.snapshot.failures.clone(),
            now: self.follow.as_ref().map_or(Timestamp(u64::MAX), Following::wall),
            trusted: self.follow.as_ref().and_then(Following::snapshot_key),
            proofs: self.proofs.clone(),
        })
    }

    /// Returns whether a full node's settings and its check of forced inclusion allow a search.
    pub(in crate::execution::syncer) fn may_take_snapshot(&self) -> bool {
        let Some((source, follow)) = self.links.snapshots.as_ref().zip(self.follow.as_ref()) else {
            return false;
        };
        let history = self.snapshot.age.history(self.reader.tip().height);
        follow.may_skip_blocks(history.0 < source.config.min_gain)
    }

    fn planned_role(&self, goal: Height) -> Role {
        if self.follow.is_none() {
            return Role::Member;
        }
        if let Some(restore) = &self.restore {
            let from = |keep| planner::first_of_last(keep, goal, self.reader.initial_height());
            return Role::Restore { executes_from: restore.executed_blocks.map(from) };
        }
        Role::FullNode
    }
}

impl Search {
    pub(super) async fn run(self) -> Found {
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
                if (way.is_err() || self.members_lack_blocks)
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
                return Found::Snapshot { offer: Box::new(offer), trial, is_reserve };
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
            for (first, last) in self.reader.gaps().into_iter().filter(|_| self.can_fill_gaps) {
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
    fn explain(&self, missing: Option<Missing>, offers: &[(Source, Offer)]) -> Found {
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
            Some(offer) if trusted.is_empty() => Found::Untrusted(offer.next.header.proposer_address.clone()),
            Some(_) | None => missing.map_or(Found::Nothing, Found::Missing),
        }
    }

    /// Returns the trial that the snapshot needs, if any. The outer `None` means that it cannot be verified.
    async fn trial(&self, source: Source, offer: &Offer) -> Option<Option<RequireTrial>> {
        let header = &offer.next.header;
        // A sequencer would sign the results of a false record.
        if let (Role::Restore { .. }, Source::Peers, Some(proofs)) = (self.node.role, source, &self.proofs)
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

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn blocks_synced_in_the_first_minute_do_not_count_as_history() {
        assert_eq!(Age::default().history(Height(5_000)), Height(5_000), "those from before do");
        let age = Age { began: Some((Instant::now(), Height(0))), ..Age::default() };
        assert_eq!(age.history(Height(0)), Height(0));
        advance(NEW_NODE_PERIOD / 2).await;
        assert_eq!(age.history(Height(5_000)), Height(0));
        advance(NEW_NODE_PERIOD / 2).await;
        assert_eq!(age.history(Height(5_000)), Height(5_000));
    }
}
