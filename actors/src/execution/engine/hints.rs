//! Tracks hints. A hint is a block as the leader's engine built it. Some engines verify such a block faster
//! than they build it themselves.
//!
//! Hints are used only if `Config::hints` is set. A block's hint arrives shortly after the block is
//! committed. If the leader is known and has sent hints recently, a follower waits for the hint before it
//! executes the block. The follower stops waiting when the hint arrives, the leader changes, the leader
//! reports that it has no hint for the block, or a timeout expires.

use std::collections::BTreeMap;
use std::time::Duration;

use actix::Recipient;
use baton_messages::hint::{BuildHint, ShareHint};
use baton_messages::types::{Height, MemberId};
use baton_ports::engine::Sharing;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::result_cache::BlockId;

/// Number of recent hints kept in memory, for an engine that lags slightly.
const MAX_HINTS: usize = 64;
/// Maximum total size of those hints.
const MAX_HINT_BYTES: usize = 32 << 20;
/// Minimum timeout for a hint. The timeout is derived from the delays of recent hints. Hints for empty blocks
/// arrive quickly, so without a minimum the timeout would be too short for the next full block.
const MIN_HINT_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum timeout for a hint. If the leader's hints take longer, the follower stops waiting for them.
const MAX_HINT_TIMEOUT: Duration = Duration::from_secs(4);
/// Maximum number of requests waiting for a hint. The syncer sends one request at a time.
const MAX_WAITING_REQUESTS: usize = 4;

/// Received hints, and the requests that are waiting for one.
#[derive(Debug, Default)]
pub(super) struct Hints {
    known: BTreeMap<Height, BuildHint>,
    leads: bool,
    leader: Option<MemberId>,
    /// Whether the leader has been sending hints in time.
    expected: bool,
    /// Height and time of the last execution request.
    requested: Option<(Height, Instant)>,
    /// Estimated delay between an execution request and its hint. Each new hint sets the estimate to the
    /// larger of two values: the hint's own delay, and half the old estimate.
    delay: Duration,
    waiting: Vec<(Height, oneshot::Sender<()>)>,
}

impl Hints {
    /// Records the current leader. `leads` is true if this node is the leader.
    pub(super) fn set_leader(&mut self, leader: Option<MemberId>, leads: bool) {
        if leader == self.leader && leads == self.leads {
            return;
        }
        self.leader = leader;
        self.leads = leads;
        self.expected = false;
        // Dropping the senders ends every wait.
        self.waiting.clear();
    }

    /// Stores a hint from the leader, and ends the wait of all requests for blocks up to the hint's height.
    pub(super) fn shared(&mut self, hint: BuildHint, now: Instant) {
        let height = hint.height;
        let late = self.requested.filter(|(requested, _)| *requested == height).map(|(_, at)| now - at);
        self.delay = late.unwrap_or_default().max(self.delay / 2);
        self.expected = self.leader.is_some() && !self.leads && late.unwrap_or_default() <= MAX_HINT_TIMEOUT;
        self.known.insert(height, hint);
        while self.known.len() > MAX_HINTS
            || self.known.values().map(BuildHint::bytes).sum::<usize>() > MAX_HINT_BYTES
        {
            self.known.pop_first();
        }
        self.waiting.retain(|(waiting, _)| *waiting > height);
    }

    /// Registers an execution request. Returns the timeout for its hint and a receiver that resolves when the
    /// wait ends early. Returns `None` if the block should be executed at once.
    pub(super) fn wait(&mut self, height: Height, now: Instant) -> Option<(Duration, oneshot::Receiver<()>)> {
        self.requested = Some((height, now));
        let newest = self.known.last_key_value().map_or(Height(0), |(height, _)| *height);
        if !self.expected || height <= newest || self.waiting.len() >= MAX_WAITING_REQUESTS {
            return None;
        }
        let (sender, receiver) = oneshot::channel();
        self.waiting.push((height, sender));
        Some(((self.delay * 2).clamp(MIN_HINT_TIMEOUT, MAX_HINT_TIMEOUT), receiver))
    }

    /// Records that the wait for a hint timed out. Later requests do not wait, until the leader sends a hint
    /// again.
    pub(super) fn missed(&mut self, height: Height) {
        self.expected = false;
        self.waiting.retain(|(waiting, _)| *waiting != height);
    }

    /// Empties the hints above `height`. A block that was rolled back is built from its transactions alone.
    pub(super) fn discard_above(&mut self, height: Height) {
        for hint in self.known.range_mut(height.next()..).map(|(_, hint)| hint) {
            hint.built = None;
        }
    }

    /// Builds the `Sharing` that the engine's adapter (`Execution`) receives with a block.
    pub(super) fn sharing(&self, block_id: BlockId, share: &Recipient<ShareHint>) -> Sharing {
        let BlockId { height, hash: block } = block_id;
        if self.leads {
            let share = share.clone();
            return Sharing::leading(move |built| {
                let mut hint = BuildHint { height, block, built };
                hint.shorten();
                // The hint is dropped if the mailbox is full.
                let _ = share.try_send(ShareHint(hint));
            });
        }
        let known = self.known.get(&height).filter(|hint| hint.block == block);
        Sharing::following(known.and_then(|hint| hint.built.clone()))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    const LEADER: Option<MemberId> = Some(MemberId(1));

    fn hint(height: u64) -> BuildHint {
        BuildHint { height: Height(height), built: Some(Bytes::from_static(&[7])), ..BuildHint::default() }
    }

    fn at(start: Instant, millis: u64) -> Instant {
        start + Duration::from_millis(millis)
    }

    fn waits(hints: &mut Hints, height: u64, now: Instant) -> Option<u128> {
        hints.wait(Height(height), now).map(|(longest, _)| longest.as_millis())
    }

    #[test]
    fn a_block_waits_for_its_hint_only_if_the_leader_sends_hints() {
        let mut hints = Hints::default();
        let start = Instant::now();
        hints.set_leader(LEADER, false);
        assert_eq!(waits(&mut hints, 1, start), None, "it may be of a version without hints");
        hints.shared(hint(1), at(start, 20));
        assert_eq!(waits(&mut hints, 2, start), Some(2_000));
        hints.missed(Height(2));
        assert_eq!(waits(&mut hints, 3, start), None, "the last wait was in vain");
        hints.shared(hint(3), at(start, 30));
        assert_eq!(waits(&mut hints, 3, start), None, "its hint is here");
        assert_eq!(waits(&mut hints, 2, start), None, "older hints do not arrive any more");
        assert!(waits(&mut hints, 4, start).is_some());
    }

    #[test]
    fn the_hint_timeout_grows_with_the_leaders_delay_up_to_a_limit() {
        let mut hints = Hints::default();
        let start = Instant::now();
        hints.set_leader(LEADER, false);
        assert_eq!(waits(&mut hints, 1, start), None);
        hints.shared(hint(1), at(start, 1_500));
        assert_eq!(waits(&mut hints, 2, start), Some(3_000));
        hints.shared(hint(2), at(start, 2_500));
        assert_eq!(waits(&mut hints, 3, start), Some(4_000));
        hints.shared(hint(3), at(start, 4_001));
        assert_eq!(waits(&mut hints, 4, start), None, "building here is faster");
    }

    #[test]
    fn a_leader_change_ends_every_wait() {
        let mut hints = Hints::default();
        let start = Instant::now();
        hints.set_leader(LEADER, false);
        hints.shared(hint(1), start);
        let (_, mut ended) = hints.wait(Height(2), start).expect("hints are expected");
        hints.set_leader(LEADER, false);
        assert_eq!(ended.try_recv(), Err(oneshot::error::TryRecvError::Empty));
        hints.set_leader(None, false);
        assert_eq!(ended.try_recv(), Err(oneshot::error::TryRecvError::Closed));
        assert_eq!(waits(&mut hints, 2, start), None);
        hints.set_leader(Some(MemberId(2)), true);
        hints.shared(hint(2), start);
        assert_eq!(waits(&mut hints, 3, start), None, "this node leads");
    }

    #[test]
    fn a_rolled_back_block_neither_waits_for_a_hint_nor_has_one() {
        let mut hints = Hints::default();
        let start = Instant::now();
        hints.set_leader(LEADER, false);
        (1..=2).for_each(|height| hints.shared(hint(height), start));
        hints.discard_above(Height(1));
        assert_eq!(waits(&mut hints, 2, start), None);
        assert_eq!(hints.known.values().map(|hint| hint.built.is_some()).collect::<Vec<_>>(), [true, false]);
    }

    #[test]
    fn hints_and_waiting_blocks_are_limited() {
        let mut hints = Hints::default();
        let start = Instant::now();
        hints.set_leader(LEADER, false);
        (1..=1_000).for_each(|height| hints.shared(hint(height), start));
        assert_eq!(
            (hints.known.len(), hints.known.first_key_value().map(|(height, _)| height.0)),
            (MAX_HINTS, Some(937))
        );
        let ends: Vec<_> = (0..10).filter_map(|_| hints.wait(Height(1_001), start)).collect();
        assert_eq!(ends.len(), MAX_WAITING_REQUESTS);
        let built = Some(Bytes::from(vec![7; MAX_HINT_BYTES / 8]));
        (1_001..=1_100)
            .for_each(|height| hints.shared(BuildHint { built: built.clone(), ..hint(height) }, start));
        assert_eq!(hints.known.len(), 8);
    }
}
