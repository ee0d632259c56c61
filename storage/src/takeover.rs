//! Takeover: converts a full node's store into the store of a single-voter cluster that continues the chain.
//!
//! The conversion is one atomic batch and leaves the blocks in place. It writes a Raft snapshot of the tip at
//! log index zero, from which the state machine starts. Members that join later install that snapshot and
//! backfill the bodies as usual.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use baton_messages::codec::encode;
use baton_messages::command::{FORCED_VERSION, ForcedPosition, TYPED_VERSION};
use baton_messages::facts::Facts;
use baton_messages::legacy;
use baton_messages::types::{Hash, Height, Member, MemberId, Term};
use uuid::Uuid;

use crate::accepted::Accepted;
use crate::backend::{Batch, Family, StoreError};
use crate::chain;
use crate::facts;
use crate::head::Head;
use crate::jobs::Kind;
use crate::raft_types::{Membership, StoredMembership, log_id};
use crate::reader::Reader;
use crate::records::{LogIdRecord, MembershipRecord, VoteRecord, meta, number_key};
use crate::writer::{Writer, put_command_version};

/// An error from a takeover. The store is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TakeOverError {
    /// The store does not belong to a full node.
    #[error("this store does not follow a chain: there is nothing to take over")]
    NotFollowing,
    /// The store already has a Raft log or a vote.
    #[error("this store has a Raft log already")]
    HasLog,
    /// The tip is not the expected block.
    #[error(
        "the last block in this store is {hash} at height {height}, not {wanted} at height {wanted_height}"
    )]
    OtherTip {
        /// The height of the stored tip.
        height: Height,
        hash: Hash,
        /// The expected height.
        wanted_height: Height,
        /// The expected hash.
        wanted: Hash,
    },
    /// The proposer signed conflicting headers at this height.
    #[error("the proposer signed two headers for height {0}: find out which chain is right first")]
    Forked(Height),
    /// The block at this height is missing.
    #[error("this store has no block at height {0} yet")]
    Missing(Height),
    /// The tip's signature is missing.
    #[error("this store has no signature of the last block, at height {0}")]
    Unsigned(Height),
    /// The new membership is invalid.
    #[error("invalid membership: {0}")]
    Membership(String),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The state with which a new cluster continues the chain, beside its blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Continuation {
    /// The forced-inclusion position after the tip, if the chain uses forced inclusion.
    pub forced: Option<ForcedPosition>,
    /// The reason for starting with production paused.
    pub pause: Option<String>,
    /// Whether the queued transactions are removed.
    pub clears_queue: bool,
    /// The height from which pruned blocks count as missing again, so that the new cluster fetches them.
    pub refetches_from: Option<Height>,
}

impl Writer {
    /// Converts the store into that of a cluster whose sole voter is `member`. The tip must have the given
    /// `height` and `hash`.
    ///
    /// The change includes `continuation`, and is atomic and durable on return. The store must be reopened before any
    /// further use.
    ///
    /// `guard_term` is the highest term recorded in the member's double-sign guard. The guard refuses to sign
    /// in older terms, so the new cluster starts with a term above `guard_term` (P2).
    ///
    /// # Errors
    ///
    /// Returns an error if a precondition is not met or the store fails. See `TakeOverError`.
    pub async fn take_over(
        &self,
        height: Height,
        hash: Hash,
        member: Member,
        cluster: Uuid,
        guard_term: Term,
        continuation: Continuation,
    ) -> Result<(), TakeOverError> {
        let inner = &*self.inner;
        let _maintenance = inner.maintenance_lock.lock().await;
        let batch = self.take_over_batch(height, hash, member, cluster, guard_term, continuation)?;
        Ok(inner.jobs.run(Kind::Other, batch, true).await?)
    }

    fn take_over_batch(
        &self,
        height: Height,
        hash: Hash,
        member: Member,
        cluster: Uuid,
        guard_term: Term,
        Continuation { forced, pause, clears_queue, refetches_from }: Continuation,
    ) -> Result<Batch, TakeOverError> {
        let inner = &*self.inner;
        let last_da_height = Reader::new(self.inner.clone()).last_da_height()?;
        let _lock = inner.chain_lock.lock();
        let here = inner.chain.read().clone();
        {
            let log = inner.log.lock();
            if log.last.is_some() || log.vote.is_some() || here.applied.log.is_some() {
                return Err(TakeOverError::HasLog);
            }
        }
        if here.follow.is_none() {
            return Err(TakeOverError::NotFollowing);
        }
        let tip = here.applied.tip;
        if (tip.height, tip.hash) != (height, hash) || height == Height(0) {
            let (wanted_height, wanted) = (height, hash);
            return Err(TakeOverError::OtherTip {
                height: tip.height,
                hash: tip.hash,
                wanted_height,
                wanted,
            });
        }
        if let Some(height) = here.evidence.iter().map(|evidence| evidence.height).min() {
            return Err(TakeOverError::Forked(height));
        }
        if let Some((first, _)) = here.missing.first() {
            return Err(TakeOverError::Missing(*first));
        }
        if inner.backend.get(Family::Signatures, &number_key(height.0))?.is_none() {
            return Err(TakeOverError::Unsigned(height));
        }
        // Reject further `Writer::follow` calls now, before the batch is written. Rejecting them only after a
        // successful write is unsafe, because the batch may reach the disk even if the write reports an
        // error.
        inner.taken_over.store(true, Ordering::Relaxed);
        // Use the log ID that openraft gives the first entry of a newly initialized log.
        let first = log_id(0, 0);
        let id = MemberId::of(member.storage);
        let membership = Membership::new(vec![[id].into()], BTreeMap::from([(id, member)]))
            .map_err(|error| TakeOverError::Membership(error.to_string()))?;
        let membership = StoredMembership::new(Some(first), membership);
        let mut applied = here.applied;
        applied.log = Some(LogIdRecord::from(first));
        applied.forced = forced.unwrap_or(applied.forced);
        // The recorded maximum may be a former network's, and the new log has no record of the move.
        applied.da.da_height = last_da_height;
        // Forced transactions may be overdue, so the first block cannot wait for an activation. This version also
        // allows a pause.
        let command_version = if here.amendments.revision > 0 {
            // A member of an earlier release would ignore them.
            TYPED_VERSION
        } else if forced.is_some() || pause.is_some() {
            here.command_version.max(FORCED_VERSION)
        } else {
            here.command_version
        };
        let gap = refetches_from.map(|from| (from.max(inner.genesis.initial_height), here.pruned));
        let gap = gap.filter(|(first, last)| first <= last);
        let head = Head {
            genesis_hash: inner.identity.genesis_hash,
            log: applied.log,
            membership: MembershipRecord::from(&membership),
            header: chain::header(&*inner.backend, height)?.map(|record| record.header),
            tip,
            window: chain::window(&*inner.backend, tip, None)?,
            da: applied.da,
            forced: applied.forced,
            replay_horizon: gap.map_or(inner.genesis.initial_height, |(_, last)| last.next()),
            command_version,
            shared_queue: None,
            settings: None,
            amendments: None,
            keys: Default::default(),
            facts: Arc::new(Facts { pause: legacy::paused(pause), ..Facts::default() }),
        };
        let mut batch = Batch::default();
        if command_version != here.command_version {
            put_command_version(&mut batch, command_version);
        }
        facts::put(&mut batch, command_version, &head.facts);
        if let Some((first, last)) = gap {
            batch.put(Family::Meta, meta::MISSING, encode(&vec![(first, last)]));
            batch.put(Family::Meta, meta::PRUNED_BODIES, number_key(first.previous().0));
            if here.first_header > first {
                batch.put(Family::Meta, meta::FIRST_HEADER, number_key(first.0));
            }
        }
        if clears_queue {
            Accepted { txs: vec![], checked: height }.replace_queue(&mut batch);
        }
        batch.delete(Family::Meta, meta::RESTORE_POINT);
        // The follow record may hold the only copy of a public key.
        crate::signers::put(&mut batch, &here.known_signers().cloned().collect::<Vec<_>>());
        batch.delete(Family::Meta, meta::FOLLOW);
        batch.delete(Family::Meta, meta::STRICT_FROM);
        batch.put(Family::Meta, meta::CLUSTER, encode(&cluster));
        batch.put(Family::Meta, meta::MADE_CLUSTER, vec![]);
        batch.put(Family::Meta, meta::MEMBERSHIP, encode(&head.membership));
        batch.put(Family::Meta, meta::APPLIED, encode(&applied));
        batch.put(Family::Meta, meta::PURGED, encode(&LogIdRecord::from(first)));
        batch.put(Family::Meta, meta::SNAPSHOT, head.encode());
        if guard_term > Term(0) {
            // Store an uncommitted vote for this node in `guard_term`, as if it had lost an election. Its
            // next election then uses a higher term.
            let vote = VoteRecord { term: guard_term.0, voted_for: id, committed: false };
            batch.put(Family::Meta, meta::VOTE, encode(&vote));
        }
        Ok(batch)
    }
}
