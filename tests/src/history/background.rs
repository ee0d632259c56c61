//! Faults and extreme settings that any themed history can have beside its own. None of them excuses a broken promise.

use std::time::Duration;

use super::draw::SeededRng;
use super::faults::Faults;
use super::swarm::{SHORT_LOGS, SHORT_WINDOWS};
use crate::{Cluster, ClusterPlan, Weather};

/// Pushes some of a plan's settings to an extreme.
pub(crate) fn with_extremes(mut plan: ClusterPlan, faults: &mut Faults) -> ClusterPlan {
    if let Some(blocks) = faults.vary(Duration::ZERO, "short replay window", &SHORT_WINDOWS) {
        plan.replay_window = blocks;
    }
    if let Some((snapshot_after, keep_entries)) = faults.vary(Duration::ZERO, "few log entries", &SHORT_LOGS)
    {
        plan.snapshot_after = snapshot_after;
        plan.keep_entries = keep_entries;
    }
    if let Some(signs_ahead) = faults.vary(Duration::ZERO, "signing ahead", &[true]) {
        plan.tuning.signs_ahead = signs_ahead;
    }
    plan
}

/// Gives a running cluster a worse network, for the rest of its history.
pub(crate) fn worsen_network(cluster: &mut Cluster, seed: u64, faults: &mut Faults) {
    let mut rng = SeededRng::new(seed ^ 0x6261_636b_6772);
    let rate = rng.log_uniform(8_000_000, 50_000_000);
    if faults.inject_optional(cluster.elapsed(), "limited links", format!("{rate} bytes/s")) {
        for index in 0..cluster.len() {
            cluster.limit_bandwidth(index, Some(rate));
        }
    }
    let weather = Weather { twice: rng.between(5, 50), ..Weather::default() };
    if faults.inject_optional(
        cluster.elapsed(),
        "duplicated messages",
        format!("{} per mille", weather.twice),
    ) {
        cluster.net().set_weather(weather);
    }
}

/// Lets the connections between two members die without closing.
pub(crate) fn silence_link(cluster: &mut Cluster, rng: &mut SeededRng, faults: &mut Faults) {
    let one = rng.index(cluster.len());
    let other = (one + 1) % cluster.len();
    if one != other
        && faults.inject_optional(cluster.elapsed(), "dead connections", format!("n{one}, n{other}"))
    {
        cluster.silence(one, other);
    }
}
