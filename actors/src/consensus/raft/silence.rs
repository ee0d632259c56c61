//! Detects a leader whose machine has vanished, sooner than the election timeouts do.
//!
//! The leader's transport sends beacons to the other voters. A voter that receives no byte from the leader for the
//! silence limit treats it like a leader whose process ended (see `succession`). A leader that runs but does not lead
//! is not silent, and the election timeouts replace it.

mod detector;

use std::time::Duration;

use actix::{AsyncContext, Context};
use baton_messages::types::{Member, MemberId, Role};
use tokio::time::Instant;
use tracing::info;

use super::succession::Loss;
use super::{Config, Raft};
use crate::consensus::members::question;
use crate::consensus::members::shared::LeaderLink;
use detector::Detector;

/// A limit that outlasts one TCP retransmission, which takes at least 200 ms on Linux.
const SHORTEST_LIMIT: Duration = Duration::from_millis(250);

/// Returns the silence after which a voter supports an election, for this maximum election timeout.
#[must_use]
pub fn silence_limit(election_max: Duration) -> Duration {
    (election_max / 2).max(election_max.min(SHORTEST_LIMIT))
}

/// This node's observation of the leader's link.
#[derive(Debug)]
pub(super) struct SilenceWatch {
    detector: Detector,
    /// The observed member. A timer runs while there is one.
    leader: Option<Member>,
}

impl SilenceWatch {
    pub(super) fn new(config: &Config) -> Self {
        let limit = silence_limit(config.election_timeout_max);
        let timeouts = config.election_timeout_min + config.election_timeout_max;
        Self { detector: Detector::new(limit, timeouts), leader: None }
    }
}

impl Raft {
    /// Updates the receivers of beacons, and starts to observe a new leader. Called once per heartbeat interval.
    pub(super) fn maintain_silence_watch(&mut self, ctx: &mut Context<Self>) {
        self.shared
            .transport
            .send_beacons(self.beacon_receivers(), silence_limit(self.shared.times.election_max));
        if self.silence.leader.is_none() {
            self.silence.leader = self.followed_leader();
            self.check_silence(ctx);
        }
    }

    /// Returns the other voters if this node has `role`.
    fn other_voters_as(&self, role: Role) -> impl Iterator<Item = &(MemberId, Member)> {
        let has_role = self.notified_leadership.as_ref().is_some_and(|leadership| leadership.role == role);
        let members = if has_role && !self.closing { self.notified_members.as_ref() } else { None };
        let own = self.shared.id();
        members.into_iter().flat_map(|members| &members.voters).filter(move |(id, _)| *id != own)
    }

    fn beacon_receivers(&self) -> Vec<Member> {
        self.other_voters_as(Role::Leader)
            .filter(|(_, member)| !member.is_record())
            .map(|(_, member)| self.shared.moved.find(member.clone()))
            .collect()
    }

    fn followed_leader(&self) -> Option<Member> {
        let leader = self.notified_leadership.as_ref()?.leader?;
        self.other_voters_as(Role::Follower).find(|(id, _)| *id == leader).map(|(_, member)| member.clone())
    }

    /// Opens the connections that the next leader and its followers will need. Each takes three round trips, which
    /// would otherwise follow the election.
    fn open_links(&self, leader: MemberId) {
        for (_, member) in self.other_voters_as(Role::Follower).filter(|(id, _)| *id != leader) {
            for request in [question::open_append_link(), question::open_bulk_link()] {
                self.shared.notify(member.clone(), &request, drop);
            }
        }
    }

    fn check_silence(&mut self, ctx: &mut Context<Self>) {
        let followed = self.followed_leader();
        let SilenceWatch { detector, leader: observed } = &mut self.silence;
        let Some(leader) = observed.clone() else { return };
        let id = MemberId::of(leader.storage);
        let is_followed = followed.as_ref() == Some(&leader);
        let check = self
            .shared
            .transport
            .silence(leader.storage)
            .map(|silence| detector.check(Instant::now(), silence));
        // A replaced leader stays under observation for a moment. If it returns, the limit was too short.
        let Some(check) = check.filter(|check| is_followed || check.may_be_delay) else {
            detector.pause();
            *observed = None;
            self.shared.set_leader_link(LeaderLink::Unobserved);
            self.metrics.silence_limit.set(0.0);
            return;
        };
        self.metrics.silence_limit.set(check.limit.as_secs_f64());
        let link = if check.is_silent { LeaderLink::Silent(id) } else { LeaderLink::Live(id) };
        let has_changed = self.shared.set_leader_link(link);
        if has_changed && check.is_silent && is_followed {
            info!(leader = leader.name, limit = ?check.limit, "no data from the leader: supporting an early election");
            self.metrics.leader_silences.inc();
            self.begin_succession(id, Loss::Silent, ctx);
        }
        if check.became_overdue {
            self.open_links(id);
        }
        ctx.run_later(check.next_in, Self::check_silence);
    }
}
