//! The rule that derives settings from measurements. `docs/operate/timing.md` explains it.

use std::time::Duration;

use baton_messages::timing::{Latency, Measurement, MemberTiming, Outcome};
use baton_runtime::config::table;

/// The heartbeat interval is a multiple of this step, so that repeated measurements give the same proposal.
const HEARTBEAT_STEP: Duration = Duration::from_millis(50);
/// Allowance for delays of the scheduler that a short measurement does not show.
const SCHEDULING: Duration = Duration::from_millis(25);
/// The block time is a multiple of this step.
const BLOCK_STEP: Duration = Duration::from_millis(10);

/// The configured pace of blocks. A value is `None` if no member reported it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct BlockSettings {
    pub(super) block_time: Option<Duration>,
    /// `None` unless a member runs in lazy mode.
    pub(super) lazy_interval: Option<Duration>,
}

/// The highest latencies within a group of members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Slowest {
    pub(super) round_trip: Duration,
    pub(super) sync: Duration,
}

impl Slowest {
    fn among(group: &[&MemberTiming], percentile: fn(&Latency) -> Duration) -> Self {
        let measured = || group.iter().filter_map(|member| measurement(member));
        let probes = measured().flat_map(|from| group.iter().filter_map(|to| from.round_trips.get(&to.name)));
        let round_trips = probes.filter_map(|probe| probe.latency());
        let syncs = measured().filter_map(|member| member.sync.latency());
        Self {
            round_trip: round_trips.map(|it| percentile(&it)).max().unwrap_or_default(),
            sync: syncs.map(|it| percentile(&it)).max().unwrap_or_default(),
        }
    }

    /// A heartbeat times out after one interval, and the first reply of a term waits for a sync.
    fn heartbeat(self) -> Duration {
        round_up((self.round_trip + self.sync) * 2 + SCHEDULING, HEARTBEAT_STEP)
    }

    /// A block waits for one round trip and for syncs of the log and the guard. As much time is left for execution.
    fn block_time(self) -> Duration {
        round_up((self.round_trip + self.sync * 2) * 2, BLOCK_STEP)
    }
}

/// The settings for a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Proposal {
    /// The voters' highest 99th percentiles.
    pub(super) slowest: Slowest,
    pub(super) heartbeat: Duration,
    /// The shortest block time that the voters can keep.
    pub(super) shortest_block_time: Duration,
    /// The longer heartbeat interval that is needed once all learners vote.
    pub(super) with_learners: Option<Duration>,
    /// Whether every voter with a process measured its disk and its round trips to all others.
    pub(super) complete: bool,
    configured: BlockSettings,
}

impl Proposal {
    pub(super) fn of(members: &[MemberTiming], configured: BlockSettings) -> Self {
        let machines: Vec<_> = members.iter().filter(|member| member.outcome != Outcome::Record).collect();
        let voters: Vec<_> = machines.iter().copied().filter(|member| member.voter).collect();
        let is_complete = |from: &&MemberTiming| {
            measurement(from).is_some_and(|measured| {
                let mut others = voters.iter().filter(|to| to.name != from.name);
                measured.sync.latency().is_some()
                    && others
                        .all(|to| measured.round_trips.get(&to.name).and_then(|it| it.latency()).is_some())
            })
        };
        let slowest = Slowest::among(&voters, Latency::p99);
        let heartbeat = slowest.heartbeat();
        Self {
            slowest,
            heartbeat,
            shortest_block_time: Slowest::among(&voters, Latency::median).block_time(),
            with_learners: Some(Slowest::among(&machines, Latency::p99).heartbeat())
                .filter(|it| *it > heartbeat),
            complete: voters.iter().all(is_complete),
            configured,
        }
    }

    fn election_timeouts(&self) -> [Duration; 2] {
        [self.heartbeat * 3, self.heartbeat * 5]
    }

    /// Returns the shortest and the longest time until an election starts after the leader's machine has vanished.
    pub(super) fn failover(&self) -> [Duration; 2] {
        let [min, max] = self.election_timeouts();
        [max + min, max * 2]
    }

    /// Returns that time if the voters notice the leader's silence.
    pub(super) fn silence_limit(&self) -> Duration {
        let [_, max] = self.election_timeouts();
        baton_actors::consensus::raft::silence_limit(max)
    }

    /// Returns the values to set, grouped by section. Block settings are included only if they are too short.
    pub(super) fn settings(&self) -> Vec<(&'static str, Duration)> {
        let [min, max] = self.election_timeouts();
        let mut settings = vec![
            (table::RAFT_HEARTBEAT_INTERVAL.name, self.heartbeat),
            (table::RAFT_ELECTION_TIMEOUT_MIN.name, min),
            (table::RAFT_ELECTION_TIMEOUT_MAX.name, max),
        ];
        let shortest = self.shortest_block_time;
        if self.configured.block_time.is_some_and(|time| time < shortest) {
            settings.push((table::NODE_BLOCK_TIME.name, shortest));
            // A node refuses to start unless its lazy interval exceeds its block time.
            if self.configured.lazy_interval.is_some_and(|interval| interval <= shortest) {
                settings.push((table::NODE_LAZY_BLOCK_INTERVAL.name, shortest * 2));
            }
        }
        settings
    }
}

pub(super) const fn measurement(member: &MemberTiming) -> Option<&Measurement> {
    match &member.outcome {
        Outcome::Measured(measurement) => Some(measurement),
        Outcome::Record | Outcome::Failed(_) => None,
    }
}

/// Returns the smallest positive multiple of `step` that is at least `time`.
fn round_up(time: Duration, step: Duration) -> Duration {
    let steps = time.as_micros().div_ceil(step.as_micros()).max(1);
    step * u32::try_from(steps).unwrap_or(u32::MAX)
}

#[cfg(test)]
pub(super) mod tests {
    use baton_messages::timing::Probe;

    use super::*;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn probe(millis: u64) -> Probe {
        Probe::Measured(Latency::of(vec![ms(millis)], 0).unwrap())
    }

    /// Returns voters named `a`, `b` and so on. A round trip takes the higher distance of its two members.
    pub(in crate::cli::timing) fn voters(distances: &[u64], sync: u64) -> Vec<MemberTiming> {
        let all = || ('a'..).map(String::from).zip(distances.iter().copied());
        let member = |(name, own): (String, u64)| {
            let others = all().filter(|(other, _)| *other != name);
            let round_trips = others.map(|(other, distance)| (other, probe(distance.max(own)))).collect();
            let measurement = Measurement {
                sync: probe(sync),
                round_trips,
                heartbeat_interval_ms: 50,
                election_timeout_max_ms: 250,
            };
            MemberTiming { name, voter: true, outcome: Outcome::Measured(measurement) }
        };
        all().map(member).collect()
    }

    pub(in crate::cli::timing) fn measured(member: &mut MemberTiming) -> &mut Measurement {
        let Outcome::Measured(measurement) = &mut member.outcome else { panic!("it did not measure") };
        measurement
    }

    fn propose(members: &[MemberTiming]) -> Proposal {
        Proposal::of(members, BlockSettings::default())
    }

    #[test]
    fn the_slowest_voters_determine_the_times() {
        for (distances, sync, raft, block_time) in [
            (&[0][..], 0, [50, 150, 250], 10),
            (&[1, 1, 1], 3, [50, 150, 250], 20),
            (&[20, 20, 20], 3, [100, 300, 500], 60),
            (&[1, 1, 40], 3, [150, 450, 750], 100),
            (&[80, 80, 80, 80, 80], 3, [200, 600, 1000], 180),
            (&[1, 1, 1], 100, [250, 750, 1250], 410),
        ] {
            let proposal = propose(&voters(distances, sync));
            let times: Vec<_> = proposal.settings().into_iter().map(|(_, time)| time).collect();
            assert_eq!(times, raft.map(ms), "{distances:?} {sync}");
            assert_eq!(proposal.shortest_block_time, ms(block_time), "{distances:?} {sync}");
            assert!(proposal.complete);
        }
    }

    #[test]
    fn spikes_lengthen_timeouts_but_not_the_block_time() {
        let mut members = voters(&[1, 1, 1], 1);
        measured(&mut members[1]).sync = Probe::Measured(Latency::of(vec![ms(1), ms(1), ms(60)], 0).unwrap());
        let proposal = propose(&members);
        assert_eq!((proposal.heartbeat, proposal.shortest_block_time), (ms(150), ms(10)));
    }

    #[test]
    fn block_settings_are_proposed_only_if_too_short() {
        for (block_time, lazy_interval, expected) in
            [(100, None, &[][..]), (99, None, &[100]), (50, Some(101), &[100]), (50, Some(100), &[100, 200])]
        {
            let configured =
                BlockSettings { block_time: Some(ms(block_time)), lazy_interval: lazy_interval.map(ms) };
            let settings = Proposal::of(&voters(&[40, 40, 40], 3), configured).settings();
            let times: Vec<_> = settings[3..].iter().map(|(_, time)| time.as_millis()).collect();
            assert_eq!(times, expected, "{configured:?}");
        }
    }

    #[test]
    fn a_distant_learner_changes_only_the_outlook() {
        let mut members = voters(&[1, 1, 1, 80], 3);
        members[3].voter = false;
        let proposal = propose(&members);
        assert_eq!((proposal.heartbeat, proposal.with_learners), (ms(50), Some(ms(200))));
    }

    #[test]
    fn only_a_gap_between_voters_makes_it_incomplete() {
        let failed = || Outcome::Failed("unreachable".to_owned());
        for (outcome, voter, complete) in
            [(Outcome::Record, true, true), (failed(), false, true), (failed(), true, false)]
        {
            let mut members = voters(&[1, 1], 3);
            members.push(MemberTiming { name: "c".to_owned(), voter, outcome });
            assert_eq!(propose(&members).complete, complete, "{:?}", members[2]);
        }
        let (mut cut, mut hung) = (voters(&[1, 1, 1], 3), voters(&[1, 1, 1], 3));
        measured(&mut cut[1]).round_trips.insert("c".to_owned(), Probe::Failed(String::new()));
        measured(&mut hung[1]).sync = Probe::Failed(String::new());
        assert!(!propose(&cut).complete && !propose(&hung).complete);
    }
}
