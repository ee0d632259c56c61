//! Follows rotations of the proposer's key (ADR 44).
//!
//! The engine names the proposer of a block only after executing its parent. Until then, the node assumes that the
//! *expected* key continues: its headers enter the main buffer, and those of other keys the standby buffer. A
//! rotation demotes the former and promotes the new key's.
//!
//! A light node has no engine, so its expected key never changes.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use baton_messages::chain::SignedHeader;
use baton_messages::follow::{Candidate, Origin, Piece, PieceStatus, RotationSuspected};
use baton_messages::p2p::{Offence, PeerId, ReportPeer};
use baton_messages::types::{Hash, Height};
use baton_storage::{Base, StoreError};
use bytes::Bytes;
use tokio::time::Instant;
use tracing::{info, warn};

use super::Follower;
use crate::support::log_throttle::LogThrottle;
use crate::support::rules::Wrong;

/// Time for which a light node waits for the proposer's own header before it reports a rotation.
const SUSPECT_AFTER: Duration = Duration::from_secs(10);

/// The expected proposer of the blocks above the tip.
#[derive(Debug, Default)]
pub(super) struct Proposer {
    /// The address of the expected key.
    pub(super) expected: Bytes,
    /// The highest block for which execution has confirmed the expected key.
    pub(super) confirmed: Option<Height>,
    /// The engine's answer after its last block.
    pub(super) named: Option<Hash>,
    /// The height of the highest header of any other key. Anyone can raise it.
    claimed: Height,
    /// The height of the highest header of the key that is trusted for snapshots.
    trusted_height: Height,
    /// The snapshot block for whose header DA was already read again.
    reread_for: Option<Base>,
    successor: Option<Successor>,
    unexpected_throttle: LogThrottle,
    retired_throttle: LogThrottle,
}

/// Another key's header that extends a light node's tip.
#[derive(Debug)]
struct Successor {
    height: Height,
    address: Bytes,
    since: Instant,
    is_reported: bool,
}

impl Proposer {
    pub(super) fn new(expected: Bytes) -> Self {
        Self { expected, ..Self::default() }
    }
}

impl Follower {
    /// Returns whether execution has confirmed that the expected key proposes this block above the tip.
    pub(super) fn is_confirmed(&self, height: Height) -> bool {
        self.proposer.confirmed == Some(height) && self.store.reader().expected_base().is_none()
    }

    /// Returns whether another key has signed a header above the tip, so that a rotation may be ahead.
    pub(super) fn is_contested(&self) -> bool {
        self.proposer.claimed > self.floor()
    }

    /// Returns the address whose signature makes a snapshot trusted.
    ///
    /// A full node knows only the keys of its blocks, so a known key other than the expected one is retired. A restored
    /// sequencer may also know later keys, and then trusts none.
    pub(super) fn snapshot_key(&self) -> Option<Bytes> {
        let expected = &self.proposer.expected;
        let key = self.config.trusted_proposer.map_or_else(|| expected.clone(), |key| key.to_bytes());
        if key == *expected || self.store.reader().signer_of(&key).is_none() {
            return Some(key);
        }
        let is_restore = self.links.trusted.is_some();
        (!is_restore).then(|| expected.clone())
    }

    /// Returns the height of the highest header of the expected key or of the key that is trusted for snapshots.
    pub(super) fn highest_trusted(&self) -> Height {
        self.highest.max(self.proposer.trusted_height)
    }

    /// Returns the height of the highest header of any other key.
    pub(super) const fn highest_claimed(&self) -> Height {
        self.proposer.claimed
    }

    /// Determines the proposer of the next block. The engine must have executed the tip, or hold a snapshot's state.
    pub(super) fn confirm_proposer(&mut self) -> Result<(), StoreError> {
        let reader = self.store.reader();
        if let Some(base) = reader.expected_base() {
            return self.find_base_header(base);
        }
        let due = self.proposer.named.map_or_else(|| reader.tip_proposer(), |named| Ok(named.to_bytes()))?;
        self.rotate_to(due)?;
        self.proposer.confirmed = Some(self.next_height());
        Ok(())
    }

    /// Looks for the header of a snapshot's block among those of other keys. Its hash authenticates it.
    fn find_base_header(&mut self, base: Base) -> Result<(), StoreError> {
        if self.candidates.knows(base.height, base.hash) {
            return Ok(());
        }
        let header = self.standby.headers_at(base.height).find(|header| header.hash() == base.hash);
        if let Some(proposer) = header.map(|header| header.proposer_address.clone()) {
            return self.rotate_to(proposer);
        }
        if self.proposer.reread_for.replace(base) != Some(base) {
            self.rewind = self.rewind.into_iter().chain(self.standby.evicted_headers(self.floor())).min();
        }
        Ok(())
    }

    /// Makes `key` the expected key, and discards everything above the tip that relied on the previous one.
    pub(super) fn rotate_to(&mut self, key: Bytes) -> Result<(), StoreError> {
        if key == self.proposer.expected {
            return Ok(());
        }
        let floor = self.floor();
        let from = hex::encode(&self.proposer.expected);
        let to = hex::encode(&key);
        info!(next_height = floor.next().0, from, to, "following another proposer's key");
        // The previous key may return, so its headers enter the standby buffer, or are read from DA again.
        let demoted = self.candidates.headers_of_peers();
        let lost = [self.candidates.retire(), self.standby.evicted_headers(floor), self.rewind];
        self.rewind = lost.into_iter().flatten().min();
        self.highest = self.tip().height;
        self.highest_future = Height(0);
        self.prepared = None;
        self.searches = Default::default();
        for conflict in std::mem::take(&mut self.conflicts).iter().filter(|conflict| conflict.height <= floor)
        {
            self.ignore_retired(&conflict.second, &conflict.second_from);
        }
        self.standby.passed(floor);
        let promoted = self.standby.take_headers(&key);
        for header in demoted {
            self.standby.insert(header, self.world.wall());
        }
        self.proposer.expected = key;
        self.proposer.confirmed = None;
        self.proposer.trusted_height = Height(0);
        self.revalidate(promoted)
    }

    /// Handles a validly signed header above the tip whose key is not the expected one.
    pub(super) fn validate_other_key(&mut self, signed: Arc<SignedHeader>, origin: Origin) -> PieceStatus {
        let height = signed.header.height;
        let address = signed.header.proposer_address.clone();
        self.metrics.refuse("proposer");
        self.proposer.claimed = self.proposer.claimed.max(height);
        if self.snapshot_key().as_ref() == Some(&address) {
            self.proposer.trusted_height = self.proposer.trusted_height.max(height);
        }
        if self.is_headers_only() && height == self.next_height() {
            self.prefer_other_peers(&origin);
        }
        // Buffer even a header that is refused below. If this node's engine is at fault, the DA cursor must stay.
        self.standby.insert(Candidate { piece: Piece::Header(signed), origin }, self.world.wall());
        let is_base = self.store.reader().expected_base().is_some_and(|base| base.height == height);
        if !is_base && !self.is_confirmed(height) {
            return PieceStatus::Ignored;
        }
        let found = hex::encode(address);
        let expected = hex::encode(&self.proposer.expected);
        if self.proposer.unexpected_throttle.should_log(&expected) {
            warn!(height = height.0, found, expected, "discarding a header: its key is not the proposer's");
        }
        PieceStatus::Invalid(Wrong::Proposer(found).to_string())
    }

    /// Lowers the rank of a peer that sent a light node another key's header. The peer may be honest, so it is not
    /// banned.
    fn prefer_other_peers(&self, origin: &Origin) {
        let (Origin::Peer(peer), Some(link)) = (origin, &self.links.report) else { return };
        let reason = "a header of another key than the proposer's".to_owned();
        let report = ReportPeer { peer: PeerId(peer.clone()), offence: Offence::Useless, reason };
        // The first report only cancels the credit for the reply.
        link.do_send(report.clone());
        link.do_send(report);
    }

    /// Logs a header by which a retired key contradicts a stored block.
    pub(super) fn ignore_retired(&mut self, signed: &SignedHeader, from: &dyn Display) -> PieceStatus {
        self.metrics.refuse("retired");
        let height = signed.header.height.0;
        let key = hex::encode(&signed.header.proposer_address);
        if self.proposer.retired_throttle.should_log(&key) {
            warn!(height, key, %from, "a retired key signed a second header for an old height: ignoring it; never use that key again");
        }
        PieceStatus::Ignored
    }

    /// Reports that only another key continues a light node's chain. Anyone can sign such a header, so the node keeps
    /// reading, and the proposer's next header withdraws the report.
    pub(super) fn watch_for_successor(&mut self) {
        let tip = self.tip();
        let height = self.next_height();
        let passed = self.proposer.successor.take_if(|successor| successor.height != height);
        if passed.is_some_and(|successor| successor.is_reported) {
            info!(height = tip.height.0, "the proposer has continued the chain: following again");
            self.links.rotation.do_send(RotationSuspected { reason: None });
        }
        let Some(successor) = &mut self.proposer.successor else {
            let child =
                self.standby.headers_at(height).find(|header| header.last_header_hash == tip.hash.0[..]);
            self.proposer.successor = child.map(|header| Successor {
                height,
                address: header.proposer_address.clone(),
                since: Instant::now(),
                is_reported: false,
            });
            return;
        };
        if successor.since.elapsed() >= SUSPECT_AFTER && !std::mem::replace(&mut successor.is_reported, true)
        {
            let reason = format!(
                "header {height} is signed by key {}, not by the proposer: a light node cannot follow a key rotation; \
                 if the key was rotated, run a full node instead",
                hex::encode(&successor.address)
            );
            // `HealthObserver` logs the reason.
            self.links.rotation.do_send(RotationSuspected { reason: Some(reason) });
        }
    }
}
