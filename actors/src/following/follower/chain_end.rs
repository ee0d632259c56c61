//! Records when a source last confirmed that the chain ends at this node's tip.
//!
//! The tip's age cannot show that, because the chain may be lazy or paused. DA lags behind the peers, so it counts only
//! on a node that has never received a header from a peer.

use std::time::Duration;

use baton_messages::follow::{Candidate, DaRead, Origin, Piece};
use baton_messages::types::Height;
use tokio::time::Instant;

use super::Follower;
use crate::support::ARCHIVE_PEER;

#[derive(Debug, Default)]
pub(super) struct ChainEnd {
    confirmed_at: Option<Instant>,
    /// The time at which the DA read last reached the head.
    da_read_at: Option<Instant>,
    has_had_peer: bool,
}

impl ChainEnd {
    pub(super) fn confirmed_ago(&self) -> Option<Duration> {
        self.confirmed_at.map(|at| at.elapsed())
    }
}

/// Returns the height of a header from a peer. The archive may be out of date, so it does not count.
fn peer_height(candidate: &Candidate) -> Option<Height> {
    let (Origin::Peer(peer), Piece::Header(signed) | Piece::Checked(signed)) =
        (&candidate.origin, &candidate.piece)
    else {
        return None;
    };
    (&**peer != ARCHIVE_PEER).then_some(signed.header.height)
}

impl Follower {
    fn knows_no_later_header(&self) -> bool {
        self.highest.max(self.highest_future) <= self.tip().height
    }

    /// Records what an offer shows about the chain's end. While no block arrives, the peers' newest headers are
    /// offered at intervals.
    pub(super) fn observe_chain_end(&mut self, candidates: &[Candidate], read: Option<DaRead>) {
        if read.is_some_and(|read| read.next > read.head) {
            self.chain_end.da_read_at = Some(Instant::now());
        }
        let Some(newest) = candidates.iter().filter_map(peer_height).max() else { return };
        self.chain_end.has_had_peer = true;
        if newest == self.tip().height && self.knows_no_later_header() {
            self.chain_end.confirmed_at = Some(Instant::now());
        }
    }

    /// Lets DA confirm the tip, once all blocks that were read from it are stored.
    pub(super) fn confirm_chain_end_by_da(&mut self) {
        let tip = self.tip().height;
        // A namespace that lacks the tip may not be the chain's.
        let is_on_da = self.store.reader().da_progress().included >= tip
            || self.last_da_header.is_some_and(|(height, _)| height >= tip);
        if is_on_da && !self.chain_end.has_had_peer && self.knows_no_later_header() {
            self.chain_end.confirmed_at = self.chain_end.da_read_at;
        }
    }
}
