//! Measures round trips and sync times on every member, for `baton cluster timing`.
//!
//! The member that receives the command asks the others to measure, and measures too. Each member sends
//! `Request::Identify` to every other one over the connection that carries heartbeats. Members
//! reply to that request from memory.

use std::sync::Arc;
use std::time::Duration;

use baton_messages::timing::{DURATIONS, Latency, Measurement, MemberTiming, Outcome, Probe, TimingError};
use baton_messages::types::Member;
use baton_storage::raft_types::TypeConfig;
use futures::future::{join, join_all};
use openraft::type_config::TypeConfigExt;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep_until, timeout};

use super::Services;
use crate::consensus::members::question;
use crate::consensus::members::shared::{ClusterState, View, is_initialised};

/// Minimum time between the starts of two attempts.
const INTERVAL: Duration = Duration::from_millis(50);
/// Timeout of one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
/// Time by which a member's reply may exceed the duration of the measurement. It is less than `OVERTIME`.
const REPLY_OVERTIME: Duration = Duration::from_secs(5);

pub(crate) async fn run(
    services: Arc<Services>,
    duration: Duration,
) -> Result<Vec<MemberTiming>, TimingError> {
    // On the actors' thread, the time that other actors take would count as latency.
    let task = TypeConfig::spawn(async move { collect(&services, duration).await });
    task.await.unwrap_or(Err(TimingError::NoCluster))
}

/// Lets all members measure at the same time, and returns their results.
async fn collect(services: &Services, duration: Duration) -> Result<Vec<MemberTiming>, TimingError> {
    let (view, _permit) = begin(services, duration)?;
    let shared = &*services.cluster;
    let membership = view.membership_config.membership();
    let pending = membership.nodes().map(|(id, member)| async move {
        let outcome = if *id == shared.id() {
            Outcome::Measured(measure(shared, duration).await)
        } else {
            request(shared, member, duration).await
        };
        let voter = membership.voter_ids().any(|voter| voter == *id);
        MemberTiming { name: member.name.clone(), voter, outcome }
    });
    let mut members = join_all(pending.collect::<Vec<_>>()).await;
    members.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(members)
}

/// Serves another member's request to measure.
pub(crate) async fn answer(services: &Services, duration: Duration) -> Result<Measurement, TimingError> {
    let (_, _permit) = begin(services, duration)?;
    Ok(measure(&services.cluster, duration).await)
}

fn begin(services: &Services, duration: Duration) -> Result<(View, OwnedSemaphorePermit), TimingError> {
    if !DURATIONS.contains(&duration) {
        return Err(TimingError::Duration);
    }
    let view = services.cluster.view().filter(is_initialised).ok_or(TimingError::NoCluster)?;
    Ok((view, services.load.measurements.take().ok_or(TimingError::InProgress)?))
}

/// Asks another member to measure.
async fn request(shared: &ClusterState, member: &Member, duration: Duration) -> Outcome {
    if member.is_record() {
        return Outcome::Record;
    }
    match shared.ask(member, &question::timing(millis(duration)).within(duration + REPLY_OVERTIME)).await {
        Ok(Ok(measurement)) => Outcome::Measured(measurement),
        Ok(Err(error)) => Outcome::Failed(error.to_string()),
        Err(error) => Outcome::Failed(error.to_string()),
    }
}

async fn measure(shared: &ClusterState, duration: Duration) -> Measurement {
    let others = shared.others();
    let round_trips: Vec<_> = others.iter().map(|member| round_trip(shared, member, duration)).collect();
    let sync =
        repeat(duration, || async { shared.store.probe_sync().await.map_err(|error| error.to_string()) });
    let (sync, round_trips) = join(sync, join_all(round_trips)).await;
    Measurement {
        sync,
        round_trips: round_trips.into_iter().collect(),
        heartbeat_interval_ms: millis(shared.times.heartbeat),
        election_timeout_max_ms: millis(shared.times.election_max),
    }
}

async fn round_trip(shared: &ClusterState, member: &Member, duration: Duration) -> (String, Probe) {
    let question = question::ping().within(ATTEMPT_TIMEOUT);
    let ping = || async { shared.ask(member, &question).await.map_err(|error| error.to_string()) };
    (member.name.clone(), repeat(duration, ping).await)
}

/// Repeats an operation for `duration`, at least once.
async fn repeat<F>(duration: Duration, attempt: impl Fn() -> F) -> Probe
where
    F: Future<Output = Result<(), String>>,
{
    let end = Instant::now() + duration;
    let mut samples = vec![];
    let mut failures = 0;
    let mut last_error = String::new();
    loop {
        let began = Instant::now();
        let result = timeout(ATTEMPT_TIMEOUT, attempt()).await;
        let took = began.elapsed();
        match result.unwrap_or_else(|_| Err(format!("no reply within {ATTEMPT_TIMEOUT:?}"))) {
            Ok(()) => samples.push(took),
            Err(error) => {
                failures += 1;
                last_error = error;
            }
        }
        // A slow disk spends at most half of its time on the measurement.
        let next = began + INTERVAL.max(took * 2);
        if next >= end {
            return Latency::of(samples, failures).map_or(Probe::Failed(last_error), Probe::Measured);
        }
        sleep_until(next).await;
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
