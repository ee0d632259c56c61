//! Exchanges the times that members take for the steps of a block.

use std::time::Duration;

use baton_messages::pace::{GetStepTimes, StepTimes};

use super::Services;
use crate::consensus::members::denial::Denial;
use crate::consensus::members::question;
use crate::consensus::members::shared::ClusterState;

/// Timeout of a request, which must cross a slow link, and end before the supervisor's `reply_within`.
const TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) async fn survey(shared: &ClusterState) -> Vec<StepTimes> {
    let mut members = shared.others();
    members.retain(|member| !member.witness);
    let replies = shared.ask_all(members, &question::step_times().within(TIMEOUT)).await;
    replies.filter_map(|(_, times)| times).collect()
}

pub(crate) async fn answer(services: &Services) -> Result<StepTimes, Denial> {
    let supervisor = &services.links.step_times;
    supervisor.send(GetStepTimes::default()).timeout(TIMEOUT).await.map_err(|_| Denial::Busy)
}
