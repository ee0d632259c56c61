//! Rules for how much of the log to retain. This module does no I/O.
//!
//! A purge removes log entries, but leaves the bodies of committed blocks in the store. Replicating the log
//! is the fastest way for a member to catch up. Entries that a responsive member still needs are therefore
//! retained, up to a limit.
//!
//! Nothing is purged until a majority of voters has the bodies of all blocks in the log. This ensures that a
//! block which only a minority has stored can still be replicated from the log.

use baton_messages::types::Height;

/// Log retention limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Limits {
    /// Number of entries to retain even though the last snapshot covers them.
    pub entries: u64,
    /// Maximum size of the retained records in bytes, excluding block bodies. Takes precedence over
    /// `entries`.
    pub bytes: u64,
}

/// The state of one member's log and blocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Holder {
    /// Whether the member is a voter.
    pub voter: bool,
    /// The member's last log index, or `None` if it has not reported recently.
    pub last_log: Option<u64>,
    /// The height from which the member has every block body up to its tip. Pruned bodies count as stored.
    pub first_body: Height,
    pub tip: Height,
}

/// The inputs of a purge decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Situation {
    /// The last purged index, or zero if nothing has been purged.
    pub purged: u64,
    /// The last log index.
    pub last: u64,
    /// The last index covered by a snapshot. Later entries cannot be purged.
    pub snapshot: u64,
    /// Number of newest entries whose records fit within the byte limit.
    pub newest_within: u64,
    /// Height of the lowest block in the log.
    pub lowest_block: Option<Height>,
    /// This node's tip.
    pub tip: Height,
    /// All members, including this node.
    pub members: Vec<Holder>,
}

/// Maximum number of entries retained for a slow member, as a multiple of `Limits::entries`. A member that
/// lags further receives a snapshot instead. Without this limit, a slow member could make the other members'
/// logs grow without bound.
const SLOW_MEMBER_FACTOR: u64 = 8;

/// Maximum number of entries per purge. A purge reads each entry, at about ten microseconds per entry, and
/// Raft is blocked in the meantime.
const MAX_PURGE_ENTRIES: u64 = 4096;

/// Returns the index up to which to purge the log, or `None` if no purge is due.
#[must_use]
pub(crate) fn purge_to(limits: &Limits, now: &Situation) -> Option<u64> {
    if !is_complete_on_a_majority(now) {
        return None;
    }
    let by_entries = now.snapshot.saturating_sub(limits.entries);
    let by_bytes = now.last.saturating_sub(now.newest_within);
    let wanted = by_entries.max(by_bytes);
    let needed = now.members.iter().filter_map(|member| member.last_log).min().unwrap_or(wanted);
    let slow_member_limit = now.last.saturating_sub(limits.entries.saturating_mul(SLOW_MEMBER_FACTOR));
    let to = wanted.min(needed.max(slow_member_limit)).min(now.snapshot);
    // Skip small purges, because each purge costs a write.
    let worth = (limits.entries / 4).max(1);
    (to >= now.purged.saturating_add(worth)).then(|| to.min(now.purged.saturating_add(MAX_PURGE_ENTRIES)))
}

fn is_complete_on_a_majority(now: &Situation) -> bool {
    let Some(lowest) = now.lowest_block else { return true };
    let voters = now.members.iter().filter(|member| member.voter);
    let complete = |member: &&Holder| {
        member.last_log.is_some()
            && member.first_body <= lowest
            && member.tip.0.saturating_add(MAX_TIP_LAG) >= now.tip.0
    };
    let all = voters.clone().count();
    let good = voters.filter(complete).count();
    good > all / 2
}

/// Number of blocks by which a voter may lag behind the tip and still count as having all block bodies. Such
/// a lag is harmless: the missing blocks are at the end of the log, far from the entries that are purged.
const MAX_TIP_LAG: u64 = 64;

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits = Limits { entries: 100, bytes: 1 << 20 };

    fn voter(last_log: u64) -> Holder {
        Holder { voter: true, last_log: Some(last_log), first_body: Height(1), tip: Height(last_log) }
    }

    fn situation(members: Vec<Holder>) -> Situation {
        Situation {
            purged: 0,
            last: 1000,
            snapshot: 950,
            newest_within: 1000,
            lowest_block: Some(Height(1)),
            tip: Height(1000),
            members,
        }
    }

    #[test]
    fn a_long_log_is_purged_in_bounded_steps() {
        let mut now = situation(vec![voter(100_000)]);
        now.last = 100_000;
        now.snapshot = 100_000;
        now.newest_within = 100_000;
        now.purged = 10;
        assert_eq!(purge_to(&LIMITS, &now), Some(10 + MAX_PURGE_ENTRIES));
    }

    #[test]
    fn the_configured_number_of_entries_before_the_snapshot_is_kept() {
        assert_eq!(purge_to(&LIMITS, &situation(vec![voter(1000)])), Some(850));
    }

    #[test]
    fn an_oversized_log_is_purged_further_but_not_past_the_snapshot() {
        let mut now = situation(vec![voter(1000)]);
        now.newest_within = 80;
        assert_eq!(purge_to(&LIMITS, &now), Some(920));
        now.newest_within = 10;
        assert_eq!(purge_to(&LIMITS, &now), Some(950));
    }

    #[test]
    fn entries_that_a_responsive_member_needs_are_retained() {
        let learner = Holder { voter: false, last_log: Some(400), first_body: Height(1), tip: Height(400) };
        let mut now = situation(vec![voter(1000), voter(1000), voter(1000), learner]);
        assert_eq!(purge_to(&LIMITS, &now), Some(400));
        now.members[3].last_log = None;
        assert_eq!(purge_to(&LIMITS, &now), Some(850), "who is gone is not waited for");
        now.members[3].last_log = Some(10);
        assert_eq!(purge_to(&LIMITS, &now), Some(200), "patience has an end");
    }

    #[test]
    fn nothing_is_purged_before_a_majority_of_voters_has_the_bodies() {
        let hollow = Holder { first_body: Height(900), ..voter(1000) };
        let lost = Holder { last_log: None, ..voter(1000) };
        assert_eq!(purge_to(&LIMITS, &situation(vec![voter(1000), hollow, hollow])), None);
        assert_eq!(purge_to(&LIMITS, &situation(vec![voter(1000), lost, hollow])), None);
        assert_eq!(purge_to(&LIMITS, &situation(vec![voter(1000), voter(1000), hollow])), Some(850));
        let behind = Holder { tip: Height(500), ..voter(1000) };
        assert_eq!(purge_to(&LIMITS, &situation(vec![voter(1000), behind, hollow])), None);
    }

    /// A member can report any value as its tip, so arithmetic on that value must not overflow.
    #[test]
    fn a_reported_tip_of_u64_max_does_not_overflow() {
        let odd = Holder { tip: Height(u64::MAX), ..voter(1000) };
        assert_eq!(purge_to(&LIMITS, &situation(vec![voter(1000), odd, voter(1000)])), Some(850));
    }

    #[test]
    fn small_purges_are_skipped() {
        let mut now = situation(vec![voter(1000)]);
        now.purged = 840;
        assert_eq!(purge_to(&LIMITS, &now), None);
        now.purged = 820;
        assert_eq!(purge_to(&LIMITS, &now), Some(850));
    }
}
