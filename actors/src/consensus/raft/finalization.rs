//! Decides when the log leaves the formats of the previous release (ADR 113). This module does no I/O.
//!
//! Each voter counts the time for which all voters have run this release without a restart. A restart may hide a return
//! to the previous release, so it begins the count again. Every voter sees each restart, including its own. The counts
//! therefore agree without a record in the log, and survive a change of the leader.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::cluster::Upgrade;
use baton_messages::command::{COMMAND_VERSION, SHARED_VERSION};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::MemberId;
use tokio::time::Instant;

/// A member other than the vote record, according to its last status report.
#[derive(Clone, Debug)]
pub(super) struct Observed {
    pub(super) id: MemberId,
    pub(super) name: String,
    pub(super) is_voter: bool,
    /// The newest command version that the member can apply, or `None` without a report.
    pub(super) version: Option<u8>,
    pub(super) boot: u64,
    /// Whether the report is recent, and announces no stop.
    pub(super) is_running: bool,
}

impl Observed {
    fn is_old(&self) -> bool {
        self.version.is_some_and(|version| version < COMMAND_VERSION) && !planted(Mutation::ActivateEarly)
    }

    /// Returns whether an activation could stop the member. A learner that is down delays nothing.
    fn is_awaited(&self) -> bool {
        if self.is_running { self.is_old() } else { self.is_voter }
    }
}

/// Whether the previous release may have run this cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    /// This node has started without an activated log. It founds a cluster, or joins one.
    Unknown,
    /// This node has founded the cluster, and has seen no voter with the previous release.
    New,
    Upgraded,
}

/// The state of an upgrade on one member.
#[derive(Debug)]
pub(super) struct Finalization {
    origin: Origin,
    wait: Duration,
    /// The boot of each voter, and the time since which these have all run this release.
    count: Option<(BTreeMap<MemberId, u64>, Instant)>,
    upgrade: Upgrade,
    is_due: bool,
}

impl Finalization {
    /// Creates the state of a node that starts with this active command version.
    pub(super) fn new(active: u8, wait: Duration) -> Self {
        // A leader of the previous release activates that version at once, too.
        let origin = if active < SHARED_VERSION { Origin::Unknown } else { Origin::Upgraded };
        Self { origin, wait, count: None, upgrade: Upgrade::default(), is_due: false }
    }

    /// Updates the state. `is_founding` is whether `members` are those of the log's first entry.
    pub(super) fn review(&mut self, own: MemberId, members: &[Observed], is_founding: bool, now: Instant) {
        let voters = || members.iter().filter(|member| member.is_voter);
        let votes = voters().any(|voter| voter.id == own);
        if voters().any(Observed::is_old) {
            self.origin = Origin::Upgraded;
        } else if self.origin == Origin::Unknown && is_founding && votes {
            self.origin = Origin::New;
        }

        let boots: BTreeMap<_, _> = voters().map(|voter| (voter.id, voter.boot)).collect();
        let is_unchanged =
            |counted: &BTreeMap<_, _>| *counted == boots || planted(Mutation::DayOutlastsReturn);
        if !votes || voters().any(|voter| voter.version.is_none() || voter.is_old()) {
            self.count = None;
        } else if !self.count.as_ref().is_some_and(|(counted, _)| is_unchanged(counted)) {
            self.count = Some((boots, now));
        }

        let left = self.count.as_ref().map(|(_, since)| self.wait.saturating_sub(now - *since));
        let awaited = members.iter().filter(|member| member.is_awaited());
        self.upgrade = Upgrade {
            waits_for: awaited.map(|member| member.name.clone()).collect(),
            seconds_left: left.map(|left| left.as_secs()),
        };
        let has_waited = self.origin == Origin::New || left == Some(Duration::ZERO);
        self.is_due = has_waited && self.upgrade.waits_for.is_empty();
    }

    /// Returns whether a leader finalizes the upgrade now.
    pub(super) const fn is_due(&self) -> bool {
        self.is_due
    }

    /// Returns the upgrade, for the status.
    pub(super) fn upgrade(&self) -> Upgrade {
        let seconds_left = if self.origin == Origin::New { Some(0) } else { self.upgrade.seconds_left };
        Upgrade { seconds_left, ..self.upgrade.clone() }
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::command::{FIRST_COMMAND_VERSION, PREVIOUS_VERSION};

    use super::*;

    const OWN: MemberId = MemberId(0);
    const DAY: Duration = Duration::from_hours(24);

    fn voters() -> Vec<Observed> {
        let voter = |index| Observed {
            id: MemberId(index),
            name: format!("n{index}"),
            is_voter: true,
            version: Some(COMMAND_VERSION),
            boot: 1,
            is_running: true,
        };
        (0..3).map(voter).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn the_day_begins_with_the_last_start_of_a_voter() {
        let (mut state, mut members, start) =
            (Finalization::new(PREVIOUS_VERSION, DAY), voters(), Instant::now());
        let mut at = |hours, members: &[Observed]| {
            state.review(OWN, members, true, start + Duration::from_hours(hours));
            let Upgrade { waits_for, seconds_left } = state.upgrade();
            (waits_for.join(" "), seconds_left.map(|seconds| seconds / 3_600), state.is_due())
        };
        members[2].version = Some(PREVIOUS_VERSION);
        assert_eq!(at(0, &members), ("n2".to_owned(), None, false));
        members[2].version = Some(COMMAND_VERSION);
        assert_eq!(at(30, &members), (String::new(), Some(24), false));
        assert_eq!(at(53, &members), (String::new(), Some(1), false));
        members[1].boot += 1;
        assert_eq!(at(54, &members), (String::new(), Some(24), false));
        members[1].is_running = false;
        assert_eq!(at(78, &members), ("n1".to_owned(), Some(0), false));
        members[1].is_voter = false;
        assert_eq!(at(79, &members), (String::new(), Some(24), false));
        members[1] = Observed { version: Some(PREVIOUS_VERSION), is_running: true, ..members[1].clone() };
        assert_eq!(at(103, &members), ("n1".to_owned(), Some(0), false));
        members[1].is_running = false;
        assert_eq!(at(104, &members), (String::new(), Some(0), true));
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_founder_of_a_new_cluster_does_not_wait() {
        let old = [Observed { version: Some(PREVIOUS_VERSION), ..voters().remove(2) }];
        for (active, first, is_founding, is_due) in [
            (FIRST_COMMAND_VERSION, voters(), true, true),
            (SHARED_VERSION, voters(), true, false),
            (FIRST_COMMAND_VERSION, [&voters()[..2], &old].concat(), true, false),
            // A new member replays the founding entry, which does not name it.
            (FIRST_COMMAND_VERSION, voters()[1..].to_vec(), true, false),
            (FIRST_COMMAND_VERSION, voters(), false, false),
        ] {
            let mut state = Finalization::new(active, DAY);
            state.review(OWN, &first, is_founding, Instant::now());
            state.review(OWN, &voters(), false, Instant::now());
            assert_eq!(state.is_due(), is_due, "{active}, {first:?}, {is_founding}");
        }
    }
}
