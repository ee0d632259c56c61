//! Collects the settings of all members, so that an operator can compare them.
//!
//! The settings are requested on demand and are not cached.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::cluster::MemberSettings;

use super::Services;
use crate::consensus::members::question;

/// Request timeout, kept short because an operator is waiting. Slower members are omitted from the result.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) async fn collect(services: &Services) -> BTreeMap<String, MemberSettings> {
    let shared = &services.cluster;
    let question = question::settings().within(REQUEST_TIMEOUT.min(shared.times.request_timeout));
    let others =
        shared.ask_all(shared.others(), &question).await.map(|(member, settings)| (member.name, settings));
    others.chain([(shared.own.name.clone(), services.settings.clone())]).collect()
}
