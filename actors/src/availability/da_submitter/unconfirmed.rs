//! Decides how long to wait for a submission with an unknown outcome before its blobs are posted again.

use std::time::Duration;

use baton_messages::types::DaHeight;
use tokio::time::Instant;

use super::posting::Target;

/// A submission with an unknown outcome: either an earlier leader made it, or it returned an error.
///
/// It may still be in the DA layer's mempool, and posting it again too early creates duplicates. Both copies
/// cost fees. A duplicate header also makes ev-node's full nodes forget the DA height of the first copy,
/// which stops finality on those nodes (hazard D1).
#[derive(Debug)]
pub(super) struct Unconfirmed {
    pub(super) target: Target,
    /// The DA height when the submission began, if known.
    pub(super) began: Option<DaHeight>,
    /// Number of DA blocks for which the mempool keeps a submission.
    pool_blocks: u64,
    /// The DA height at which the submission expires from the mempool. If the search reaches this height
    /// without finding the blobs, the submission will never be included.
    expires_at: Option<DaHeight>,
    /// The latest DA head, and the time when it was first observed.
    head: Option<(DaHeight, Instant)>,
    expires_by_height: bool,
    is_deadline_shared: bool,
}

impl Unconfirmed {
    pub(super) fn new(target: Target, began: Option<DaHeight>, pool_blocks: u64) -> Self {
        let expires_at = began.map(|began| DaHeight(began.0.saturating_add(pool_blocks)));
        Self {
            target,
            began,
            pool_blocks,
            expires_at,
            head: None,
            expires_by_height: false,
            is_deadline_shared: false,
        }
    }

    /// Sets the last DA block that can include the submission. The wait then ends exactly there, whatever the head.
    pub(super) fn with_deadline(self, until: DaHeight) -> Self {
        Self { expires_at: Some(until), expires_by_height: true, is_deadline_shared: true, ..self }
    }

    /// Returns the DA height at which the wait ends, if that is known yet.
    pub(super) const fn deadline(&self) -> Option<DaHeight> {
        self.expires_at
    }

    /// Records that the layer has a mempool, which keeps the submission through a halt of any length.
    pub(super) fn in_mempool(&mut self, head: DaHeight) {
        // Until the request ends, celestia-node broadcasts an evicted transaction again.
        if !std::mem::replace(&mut self.expires_by_height, true)
            && let Some(expires_at) = &mut self.expires_at
        {
            let latest = expires_at.0.saturating_add(self.pool_blocks);
            expires_at.0 = head.0.saturating_add(self.pool_blocks).clamp(expires_at.0, latest);
        }
    }

    /// Returns the start and the deadline for the log, once, as soon as the deadline is fixed.
    pub(super) fn deadline_to_share(&mut self) -> Option<(DaHeight, DaHeight)> {
        // Without a mempool period, the submission was refused.
        if !self.expires_by_height || self.pool_blocks == 0 || self.is_deadline_shared {
            return None;
        }
        self.is_deadline_shared = true;
        self.began.zip(self.expires_at)
    }

    /// Returns whether a DA block above `head` can include the submission.
    pub(super) fn can_be_included(&self, head: DaHeight) -> bool {
        self.expires_at.is_some_and(|expires_at| head < expires_at)
    }

    /// Returns whether no search has missed the blobs yet.
    pub(super) const fn is_new(&self) -> bool {
        self.head.is_none()
    }

    /// Returns whether the wait is over, because the submission can no longer be included.
    ///
    /// A DA layer without a mempool may make no empty blocks, and never reach the expiry height. There the wait also
    /// ends if the DA head has not changed for the duration `stall_timeout`.
    pub(super) fn has_expired(
        &mut self,
        head: DaHeight,
        searched: DaHeight,
        stall_timeout: Duration,
        block_time: Duration,
    ) -> bool {
        let expires_at = *self.expires_at.get_or_insert(DaHeight(head.0.saturating_add(self.pool_blocks)));
        // A head below `began` suggests that DA was reset. DA may then need years to reach the expiry height,
        // so only the timeout can end the wait. The timeout counts from `since`. Therefore keep `since`
        // unchanged while the head advances below `began`.
        let lag = if self.expires_by_height { self.pool_blocks } else { 0 };
        let below = |at: DaHeight| self.began.is_some_and(|began| at.0.saturating_add(lag) < began.0);
        let since = match self.head {
            Some((known, since)) if known == head || (below(known) && below(head)) => since,
            Some(_) | None => Instant::now(),
        };
        self.head = Some((head, since));
        let pool = block_time * u32::try_from(self.pool_blocks).unwrap_or(u32::MAX);
        let stall_timeout = if below(head) { stall_timeout.max(pool) } else { stall_timeout };
        let times_out = below(head) || !self.expires_by_height;
        searched >= expires_at || (times_out && searched >= head && since.elapsed() >= stall_timeout)
    }
}

/// Initial time to wait for a submission while the DA head does not advance, in DA block times. The wait
/// needs a time limit, because some DA layers produce a block only when they receive a submission.
const STALL_WAIT_BLOCKS: u32 = 5;
/// Maximum number of times that the wait doubles. With 6 s blocks, the longest wait is about half an hour.
const MAX_DOUBLINGS: u32 = 6;

/// Counts the resubmissions made while DA was stalled at one height.
///
/// The mempool may keep every copy, and each one costs a fee when DA resumes. The wait therefore doubles with
/// each copy.
#[derive(Debug, Default)]
pub(super) struct Resubmissions {
    at: DaHeight,
    pub(super) count: u32,
}

impl Resubmissions {
    /// Returns how long to wait for a submission while the DA head does not advance.
    pub(super) fn stall_timeout(&mut self, head: DaHeight, block_time: Duration) -> Duration {
        if head != self.at {
            *self = Self { at: head, count: 0 };
        }
        block_time * STALL_WAIT_BLOCKS * 2u32.pow(self.count.min(MAX_DOUBLINGS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(60);
    const BLOCK: Duration = Duration::from_secs(3);

    #[tokio::test(start_paused = true)]
    async fn the_wait_lasts_until_the_submission_expires_from_the_mempool() {
        let at = DaHeight;
        let mut known = Unconfirmed::new(Target::Next, Some(at(100)), 36);
        assert!(known.is_new());
        assert!(!known.has_expired(at(135), at(135), LONG, BLOCK));
        assert!(!known.is_new());
        assert!(!known.has_expired(at(900), at(120), LONG, BLOCK), "not searched yet");
        assert!(known.has_expired(at(900), at(136), LONG, BLOCK), "the rest need not be searched");
        let mut unknown = Unconfirmed::new(Target::Next, None, 36);
        assert!(!unknown.has_expired(at(500), at(500), LONG, BLOCK));
        assert!(!unknown.has_expired(at(535), at(535), LONG, BLOCK));
        assert!(unknown.has_expired(at(536), at(536), LONG, BLOCK));
    }

    #[tokio::test(start_paused = true)]
    async fn the_wait_times_out_if_the_da_head_does_not_advance() {
        let mut unconfirmed = Unconfirmed::new(Target::Next, Some(DaHeight(7)), 36);
        assert!(!unconfirmed.has_expired(DaHeight(7), DaHeight(7), LONG, BLOCK));
        tokio::time::advance(LONG - Duration::from_secs(1)).await;
        assert!(!unconfirmed.has_expired(DaHeight(7), DaHeight(7), LONG, BLOCK));
        tokio::time::advance(Duration::from_secs(1)).await;
        assert!(unconfirmed.has_expired(DaHeight(7), DaHeight(7), LONG, BLOCK));
    }

    #[tokio::test(start_paused = true)]
    async fn with_a_mempool_only_a_reset_ends_the_wait_by_time() {
        for (head, has_expired) in [(1_000, false), (998, false), (3, true)] {
            let mut unconfirmed = Unconfirmed::new(Target::Next, Some(DaHeight(1_000)), 36);
            let head = DaHeight(head);
            unconfirmed.in_mempool(head);
            assert!(!unconfirmed.has_expired(head, head, LONG, BLOCK));
            tokio::time::advance(LONG * 1_000).await;
            assert_eq!(unconfirmed.has_expired(head, head, LONG, BLOCK), has_expired, "{head}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_mempool_counts_from_the_end_of_the_request() {
        let mut unconfirmed = Unconfirmed::new(Target::Next, Some(DaHeight(100)), 36);
        for (head, has_expired) in [(123, false), (158, false), (159, true)] {
            unconfirmed.in_mempool(DaHeight(head));
            assert_eq!(
                unconfirmed.has_expired(DaHeight(head), DaHeight(head), LONG, BLOCK),
                has_expired,
                "{head}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_head_moves_no_inherited_deadline() {
        for first_head in [80, 100, 158] {
            let mut unconfirmed =
                Unconfirmed::new(Target::Next, Some(DaHeight(100)), 36).with_deadline(DaHeight(159));
            for head in (first_head..=159).map(DaHeight) {
                unconfirmed.in_mempool(head);
                assert_eq!(unconfirmed.has_expired(head, head, LONG, BLOCK), head.0 == 159, "{head}");
                tokio::time::advance(LONG).await;
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn after_a_da_reset_submission_does_not_wait_for_the_old_height() {
        let mut unconfirmed = Unconfirmed::new(Target::Next, Some(DaHeight(1_000_000)), 36);
        for head in 1..=36 {
            assert!(
                !unconfirmed.has_expired(DaHeight(head), DaHeight(999_999), LONG, BLOCK),
                "it may be a node that lags"
            );
            tokio::time::advance(BLOCK).await;
        }
        assert!(unconfirmed.has_expired(DaHeight(37), DaHeight(999_999), LONG, BLOCK));
    }
}
