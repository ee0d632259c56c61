//! Recovery of one surviving member after the majority of its cluster is permanently lost.
//!
//! Raft needs a quorum to change the membership, because it cannot know whether unreachable members are
//! permanently lost. An operator can know that. Recovery appends a membership entry that makes the survivor
//! the sole voter. At its next start, the survivor elects itself and commits its whole log.
//!
//! The log may end with one block that was never committed. Committing that block is unsafe if another member
//! signed a different block at the same height. The operator must therefore check the published chain first.

use std::collections::BTreeMap;

use baton_messages::codec::encode;
use baton_messages::types::{Hash, Height, LogIndex, Member, MemberId, Term};
use openraft::EntryPayload;
use uuid::Uuid;

use crate::backend::{Batch, Family, StoreError};
use crate::jobs::Kind;
use crate::log::{block_of, record_of};
use crate::raft_types::{Entry, Membership, log_id};
use crate::records::{VoteRecord, meta, number_key};
use crate::store::Store;

/// The state of a surviving member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SurvivorState {
    /// The last block in the member's log.
    pub last: (Height, Hash),
    /// The highest block that the member knows to be committed.
    pub committed: Height,
    /// The blocks in the log above `committed`.
    pub above: Vec<(Height, Hash)>,
    /// The term and index of the last log entry. If several members survive, the one with the highest value
    /// has the most complete log.
    pub log: (Term, LogIndex),
    pub own: Member,
    /// The other members, including learners.
    pub others: Vec<Member>,
}

/// The reason why a member cannot be recovered. The store is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecoverError {
    /// The store belongs to no cluster.
    #[error("this store belongs to no cluster")]
    NoCluster,
    /// This node is not in the cluster's membership.
    #[error("this node is no member of its cluster: recover a member instead")]
    NoMember,
    /// This node is already the only member.
    #[error("this node is the only member of its cluster: start it, there is nothing to recover")]
    Alone,
    /// The store lacks this number of block bodies.
    #[error(
        "this member lacks {0} older blocks, but may be the only one with the newest: recover another remaining member, and \
         keep this one's disk. If there is no other, DA and full nodes have the chain: with this member stopped, restore the \
         sequencer from them (docs/operate/single-node.md). That may sign the last blocks again, if only this member has them"
    )]
    Missing(u64),
    /// The new membership is invalid.
    #[error("invalid membership: {0}")]
    Membership(String),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Store {
    /// Returns the state that a recovery would start from, without changing the store.
    ///
    /// # Errors
    ///
    /// Returns an error if this member cannot be recovered. See `RecoverError`.
    pub fn rest(&self) -> Result<SurvivorState, RecoverError> {
        if self.cluster().is_none() {
            return Err(RecoverError::NoCluster);
        }
        let (reader, inner) = (self.reader(), &*self.inner);
        let tip = reader.tip();
        let (mut above, mut membership) = (vec![], reader.membership().membership().clone());
        for entry in self.unapplied()? {
            if let Some(block) = block_of(&entry).filter(|block| block.height() > tip.height) {
                above.push((block.height(), block.hash()));
            }
            if let EntryPayload::Membership(later) = entry.payload {
                membership = later;
            }
        }
        let id = MemberId::of(inner.identity.storage);
        let own = membership.get_node(&id).cloned().ok_or(RecoverError::NoMember)?;
        let others = membership.nodes().filter(|(other, _)| **other != id);
        let others: Vec<Member> = others.map(|(_, member)| member.clone()).collect();
        if others.is_empty() {
            return Err(RecoverError::Alone);
        }
        let last = above.last().copied().unwrap_or((tip.height, tip.hash));
        let log = reader.last_log().unwrap_or_default();
        Ok(SurvivorState { last, committed: tip.height, above, log, own, others })
    }

    /// Makes this node the only member of a new cluster that continues the chain.
    ///
    /// The change is atomic and durable on return. The store must be closed and opened again before any
    /// further use. The new cluster ID ensures that returning members of the old cluster are refused.
    /// The caller must first check that the blocks which this store lacks can be fetched.
    ///
    /// # Errors
    ///
    /// Returns an error if this member cannot be recovered. See `RecoverError`.
    pub async fn go_on_alone(&self, cluster: Uuid) -> Result<SurvivorState, RecoverError> {
        let rest = self.rest()?;
        let inner = &*self.inner;
        let id = MemberId::of(inner.identity.storage);
        let membership = Membership::new(vec![[id].into()], BTreeMap::from([(id, rest.own.clone())]))
            .map_err(|error| RecoverError::Membership(error.to_string()))?;
        // Append the membership entry in a new term, so that its log ID is unique. In the current term,
        // another member may already hold a different entry at the same index.
        let (term, index) = {
            let log = inner.log.lock();
            let (last, vote) =
                (log.last.map_or((0, 0), |last| (last.leader_id.term, last.index + 1)), log.vote);
            (last.0.max(vote.map_or(0, |vote| VoteRecord::from(vote).term)) + 1, last.1)
        };
        let log_id = log_id(term, index);
        let entry = Entry { log_id, payload: EntryPayload::Membership(membership) };
        let mut batch = Batch::default();
        batch.put(Family::Log, number_key(log_id.index), encode(&record_of(&entry)));
        // Store an uncommitted vote for this node in the new term, as if it had lost an election. Its next
        // election then uses a higher term.
        let vote = VoteRecord { term, voted_for: id, committed: false };
        batch.put(Family::Meta, meta::VOTE, encode(&vote));
        batch.put(Family::Meta, meta::CLUSTER, encode(&cluster));
        batch.put(Family::Meta, meta::MADE_CLUSTER, vec![]);
        inner.jobs.run(Kind::Other, batch, true).await?;
        Ok(rest)
    }
}
