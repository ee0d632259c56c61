//! The leader's policy under `pendingRotations`: it confirms the keys that `rotations.rs` would let a queued call name.
//! See `docs/adr/0056-checked-rotations.md`.
//!
//! An engine only chooses among candidates, so it has the pool offer the confirmation.
//!
//! - A queued call: `checked -> offered -> mined and confirmed in one block`.
//! - A forced call: `mined -> pending in the state -> surveyed -> offered -> confirmed`. Every member follows the
//!   state, so a new leader continues.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::types::Hash;
use tracing::warn;

use super::pool_link::{OfferConfirmations, PoolLink};
use super::rotations::{REMEMBERED_BLOCKS, Surveys};

/// Interval between surveys while a key is pending.
const SURVEY_INTERVAL: Duration = Duration::from_secs(2);

/// Age at which a survey no longer shows that the members hold a key.
const MAX_SURVEY_AGE: Duration = Duration::from_secs(10);

/// The rotations that this member would confirm as leader.
#[derive(Default)]
pub(crate) struct PendingRotations {
    /// The keys of queued calls that have passed the check, each with the block of that check.
    queued: BTreeMap<Hash, u64>,
    surveys: Surveys,
    /// The last message to the pool.
    offered: OfferConfirmations,
    /// The last pending key about which the log has a warning.
    reported: Option<Hash>,
}

impl PendingRotations {
    /// Updates the pool's offer. `pending` is the pending key after block `head`.
    pub(crate) fn follow(&mut self, pool: &PoolLink, head: u64, pending: Option<Hash>) {
        self.queued.retain(|_, checked| head.abs_diff(*checked) <= REMEMBERED_BLOCKS);
        let offer = OfferConfirmations {
            pending: pending.filter(|proposer| self.check(pool, *proposer)),
            queued: self.queued.keys().copied().collect(),
        };
        if offer != self.offered
            && let Some(link) = pool.offer_confirmations.get()
        {
            link.do_send(offer.clone());
            self.offered = offer;
        }
    }

    /// Returns whether a pending key may take over, and keeps the survey current.
    fn check(&mut self, pool: &PoolLink, proposer: Hash) -> bool {
        let Some(link) = pool.survey_keys.get() else { return false };
        if pool.announced_proposer.get() == Some(&proposer) {
            return true;
        }
        self.surveys.poll();
        self.surveys.repeat(link, SURVEY_INTERVAL);
        let Some(has_majority) = self.surveys.has_majority(proposer, MAX_SURVEY_AGE) else { return false };
        if !has_majority && self.reported.replace(proposer) != Some(proposer) {
            warn!(
                %proposer,
                "a rotation is pending until a majority of the voters can sign with its key: add that key, or let \
                 the admin name another one"
            );
        }
        has_majority
    }

    /// Returns the pending key of the state, if it may take over.
    pub(crate) fn due(&self) -> Option<Hash> {
        self.offered.pending
    }

    /// Notes that a queued call has passed the check for block `number`. Returns whether it must wait one round for the
    /// offer of its confirmation.
    pub(crate) fn defers(&mut self, proposer: Hash, number: u64) -> bool {
        self.queued.insert(proposer, number).is_none()
    }
}
