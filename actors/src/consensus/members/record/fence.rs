//! Reads and fences the vote record for the recovery of one machine.
//!
//! The other machine and the record are a majority: they may have committed entries, and could commit more. The
//! *fence* is a record of the new cluster that is in no membership. The old cluster can neither use nor claim it, and
//! the new one replaces it when it has two machines again.

use baton_messages::types::MemberId;
use baton_ports::vote_store::{Stored, VoteStore, VoteStoreError};
use baton_storage::{LogIdRecord, SurvivorState};
use uuid::Uuid;

use super::rules::RecordState;
use super::worker::call;

/// The record's evidence on a surviving member's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// The survivor has every entry that the record has acknowledged.
    Complete,
    /// The survivor lacks this entry.
    Lacks(LogIdRecord),
    /// The record belongs to this other cluster, such as one that the other machine was recovered to.
    OtherCluster(Uuid),
    /// The record was deleted, replaced or restored, so it proves nothing.
    Lost,
}

/// The record, as one read has found it.
#[derive(Debug)]
pub struct Inspection {
    stored: Option<Stored>,
}

impl Inspection {
    /// Reads the record.
    ///
    /// # Errors
    ///
    /// Returns an error if the store is unavailable or denies access.
    pub async fn read(store: &dyn VoteStore) -> Result<Self, VoteStoreError> {
        Ok(Self { stored: call(store.read()).await? })
    }

    fn found(&self) -> Option<(&Stored, RecordState)> {
        let stored = self.stored.as_ref()?;
        Some((stored, RecordState::decode(&stored.value)?))
    }

    /// Compares the record with a survivor of `cluster`, which has seen counters up to `highest`.
    #[must_use]
    pub fn evidence(&self, survivor: &SurvivorState, cluster: Uuid, highest: u64) -> Evidence {
        let Some((stored, state)) = self.found() else { return Evidence::Lost };
        let (term, index) = survivor.log;
        let identity = state.identity(&stored.uid);
        let is_member = survivor.others.iter().any(|member| member.storage == identity);
        match state.last {
            // An interrupted recovery of this member has passed the check.
            _ if state == fence(survivor, state.cluster) => Evidence::Complete,
            _ if state.cluster != cluster => Evidence::OtherCluster(state.cluster),
            Some(last) if last > (LogIdRecord { term: term.0, index: index.0 }) => Evidence::Lacks(last),
            _ if !is_member || state.is_restored(highest) => Evidence::Lost,
            _ => Evidence::Complete,
        }
    }

    /// Replaces the record by the fence of `new_cluster`. An object without a record gives no vote, and stays.
    ///
    /// # Errors
    ///
    /// Returns an error if the store fails, or if the record has changed since it was read.
    pub async fn fence(
        &self,
        store: &dyn VoteStore,
        survivor: &SurvivorState,
        new_cluster: Uuid,
    ) -> Result<(), VoteStoreError> {
        let Some((stored, _)) = self.found() else { return Ok(()) };
        call(store.replace(stored, fence(survivor, new_cluster).encode())).await.map(drop)
    }

    /// Empties the record of `cluster`, for a restore, whose new cluster has no ID yet. An empty object gives no vote.
    /// If the record belongs to another cluster, leaves it and returns that cluster.
    ///
    /// # Errors
    ///
    /// Returns an error if the store fails, or if the record has changed since it was read.
    pub async fn erase(&self, store: &dyn VoteStore, cluster: Uuid) -> Result<Option<Uuid>, VoteStoreError> {
        match self.found() {
            Some((_, state)) if state.cluster != cluster => Ok(Some(state.cluster)),
            Some((stored, _)) => call(store.replace(stored, String::new())).await.map(|_| None),
            None => Ok(None),
        }
    }
}

/// Returns the fence. Its claim is below that of any leader, and its vote names the survivor.
fn fence(survivor: &SurvivorState, new_cluster: Uuid) -> RecordState {
    let mut state = RecordState::new(new_cluster, LogIdRecord { term: 0, index: 0 });
    state.vote.voted_for = MemberId::of(survivor.own.storage);
    state
}
