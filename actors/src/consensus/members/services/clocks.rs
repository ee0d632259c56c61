//! Reads the other members' clocks.

use baton_messages::clock::{ClockReading, READING_TIMEOUT};

use super::Services;
use crate::consensus::members::question;
use crate::consensus::members::shared::ClusterState;

pub(crate) async fn collect(shared: &ClusterState) -> Vec<ClockReading> {
    let replies = shared.ask_all(shared.others(), &question::clock().within(READING_TIMEOUT)).await;
    replies.filter_map(|(_, reading)| reading).collect()
}

pub(crate) fn answer(services: &Services) -> ClockReading {
    let world = &services.links.clock;
    ClockReading::new(world.wall(), world.is_steady())
}
