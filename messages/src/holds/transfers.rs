//! The snapshots that other nodes are downloading or importing from this one.
//!
//! A request for a chunk begins or renews a hold. The hold ends after a time without requests, or at `MAX_AGE`.
//! Anyone can be a peer, so members have holds and a limit of their own.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::types::Height;

/// Maximum duration of one hold, however often it is renewed.
const MAX_AGE: Duration = Duration::from_secs(12 * 3_600);
/// Maximum time for which a hold outlasts its last request.
const MAX_LEASE: Duration = Duration::from_secs(600);
/// Number of minimum leases in which a receiver must reconnect after a restart of this node.
const RESTART_LEASES: u32 = 4;
/// Maximum number of snapshots that one kind of receiver holds.
const MAX_HELD: usize = 4;

/// The kind of node that requests a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Receiver {
    Member,
    Peer,
}

#[derive(Clone, Copy, Debug, Default)]
struct Transfer {
    age: Duration,
    /// The time since the last request.
    idle: Duration,
    /// Whether the hold dates from before this node's start, and has not been renewed since.
    is_restored: bool,
}

impl Transfer {
    fn is_held(&self) -> bool {
        self.age < MAX_AGE
    }

    /// Returns the allowed time without a request. It grows with the work that the receiver would lose.
    fn lease(&self, min_lease: Duration) -> Duration {
        if self.is_restored {
            return min_lease * RESTART_LEASES;
        }
        self.age.saturating_sub(self.idle).min(MAX_LEASE).max(min_lease)
    }
}

/// The transfers of a node's snapshots, by the snapshot's height and the kind of receiver.
#[derive(Clone, Debug, Default)]
pub struct Transfers(BTreeMap<(Height, Receiver), Transfer>);

impl Transfers {
    /// Renews a transfer. Returns `false` if the transfer does not exist.
    pub fn renew(&mut self, height: Height, receiver: Receiver) -> bool {
        let Some(transfer) = self.0.get_mut(&(height, receiver)) else { return false };
        transfer.idle = Duration::ZERO;
        transfer.is_restored = false;
        true
    }

    /// Begins a hold. Returns `false` if the transfer exists already, or if this kind of receiver holds too many.
    pub fn begin(&mut self, height: Height, receiver: Receiver) -> bool {
        self.insert(height, receiver, Transfer::default())
    }

    /// Continues a hold from before this node's start. Its receiver is unknown, so it takes any free place.
    pub fn restore(&mut self, height: Height) {
        let transfer = Transfer { is_restored: true, ..Transfer::default() };
        if !self.insert(height, Receiver::Peer, transfer) {
            self.insert(height, Receiver::Member, transfer);
        }
    }

    fn insert(&mut self, height: Height, receiver: Receiver, transfer: Transfer) -> bool {
        let held = self.0.iter().filter(|((_, holder), other)| *holder == receiver && other.is_held());
        if self.0.contains_key(&(height, receiver)) || held.count() >= MAX_HELD {
            return false;
        }
        self.0.insert((height, receiver), transfer);
        true
    }

    /// Drops the transfers of a removed snapshot.
    pub fn forget(&mut self, height: Height) {
        self.0.retain(|(snapshot, _), _| *snapshot != height);
    }

    /// Returns the held snapshots.
    #[must_use]
    pub fn held(&self) -> BTreeSet<Height> {
        self.0.iter().filter(|(_, transfer)| transfer.is_held()).map(|((height, _), _)| *height).collect()
    }

    /// Advances the time of all transfers, and returns the snapshots whose last hold has ended.
    pub fn advance(&mut self, time: Duration, min_lease: Duration) -> Vec<Height> {
        let before = self.held();
        // A transfer beyond its maximum age stays listed, so that its requests begin no further hold.
        self.0.retain(|_, transfer| {
            transfer.age += time;
            transfer.idle += time;
            transfer.idle <= transfer.lease(min_lease)
        });
        before.difference(&self.held()).copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const MIN_LEASE: Duration = Duration::from_secs(30);
    const HEIGHT: Height = Height(40);

    /// Returns the seconds until the hold ends, if it is renewed in the first `renewed` ones.
    fn lifetime(transfers: &mut Transfers, renewed: u64) -> u64 {
        let mut seconds = 1;
        while transfers.advance(SECOND, MIN_LEASE).is_empty() {
            if seconds <= renewed {
                transfers.renew(HEIGHT, Receiver::Peer);
            }
            seconds += 1;
        }
        seconds
    }

    #[test]
    fn a_longer_transfer_survives_a_longer_pause() {
        for (renewed, pause) in [(0, 30), (10, 30), (100, 100), (5_000, 600)] {
            let mut transfers = Transfers::default();
            assert!(transfers.begin(HEIGHT, Receiver::Peer));
            assert_eq!(lifetime(&mut transfers, renewed), renewed + pause + 1);
            assert!(!transfers.renew(HEIGHT, Receiver::Peer));
        }
    }

    #[test]
    fn a_restored_hold_waits_for_the_receiver() {
        let mut transfers = Transfers::default();
        transfers.restore(HEIGHT);
        assert_eq!(lifetime(&mut transfers, 0), 121);
    }

    #[test]
    fn no_requests_extend_a_hold_beyond_its_maximum_age() {
        let mut transfers = Transfers::default();
        transfers.begin(HEIGHT, Receiver::Peer);
        assert_eq!(lifetime(&mut transfers, u64::MAX), MAX_AGE.as_secs());
        assert!(transfers.renew(HEIGHT, Receiver::Peer) && !transfers.begin(HEIGHT, Receiver::Peer));
        assert!(transfers.held().is_empty());
    }

    #[test]
    fn the_number_of_held_snapshots_is_bounded() {
        let mut transfers = Transfers::default();
        let begun = (1..10).filter(|height| transfers.begin(Height(*height), Receiver::Peer));
        assert_eq!(begun.count(), MAX_HELD);
        transfers.forget(Height(1));
        assert!(transfers.begin(HEIGHT, Receiver::Peer));
    }

    #[test]
    fn peers_neither_occupy_nor_renew_the_holds_of_members() {
        let mut transfers = Transfers::default();
        for height in 1..10 {
            transfers.begin(Height(height), Receiver::Peer);
        }
        assert!(transfers.begin(HEIGHT, Receiver::Member));
        assert!(!transfers.renew(HEIGHT, Receiver::Peer));
        assert_eq!(transfers.held().len(), MAX_HELD + 1);
    }

    #[test]
    fn a_snapshot_stays_held_until_its_last_transfer_ends() {
        let mut transfers = Transfers::default();
        transfers.begin(HEIGHT, Receiver::Member);
        transfers.begin(HEIGHT, Receiver::Peer);
        assert_eq!(lifetime(&mut transfers, 100), 201);
    }
}
