//! Notifications to systemd through the `sd_notify` protocol, one datagram per message.
//!
//! With `Type=notify`, startup is complete once the node serves its ports, and a single sequencer accepts
//! transactions. `systemctl status` shows the node's state. With `WatchdogSec=`, systemd restarts a node whose actors
//! hang. Nothing is sent unless `NOTIFY_SOCKET` is set.

use std::time::Duration;

use baton_messages::reason::Kind;
use baton_messages::types::Role;
use sd_notify::NotifyState;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use tracing::debug;

use crate::admin::status::status as cluster_status;
use crate::admin::status::{Behind, behind};
use crate::rpc::{Condition, Report};

/// Interval between status checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum time for which the confirmation of the last block delays a start, and the interval of its checks.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(10);
const CONFIRMATION_INTERVAL: Duration = Duration::from_millis(10);

/// A handle to the service manager that started this process.
#[derive(Debug)]
pub struct Manager {
    /// The watchdog timeout, if the watchdog is enabled.
    watchdog: Option<Duration>,
}

impl Manager {
    /// Returns the service manager given by `NOTIFY_SOCKET`, if any.
    #[must_use]
    pub fn of_process() -> Option<Self> {
        std::env::var_os("NOTIFY_SOCKET").filter(|name| !name.is_empty())?;
        Some(Self { watchdog: sd_notify::watchdog_enabled().filter(|timeout| !timeout.is_zero()) })
    }

    /// Reports that the node is serving its ports.
    pub fn ready(&self) {
        notify(&[NotifyState::Ready]);
    }

    /// Reports that the node is shutting down.
    pub(crate) fn stopping(&self) {
        notify(&[NotifyState::Stopping, NotifyState::Status("stopping")]);
    }

    /// Sends status updates and watchdog pings until the future is dropped. A service manager that stops reading delays
    /// only this future.
    pub(crate) async fn watch(&self, node: &str, condition: &Condition) {
        let pings = self.watchdog.map(|within| within / 2);
        let mut tick = interval(pings.map_or(CHECK_INTERVAL, |pings| pings.min(CHECK_INTERVAL)));
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut shown, mut pinged) = (String::new(), None::<Instant>);
        loop {
            tick.tick().await;
            // No reply means that the actors hang. Skip the ping, so that the watchdog restarts the node.
            let Some(report) = condition.ask().await else { continue };
            if let Some(pings) = pings
                && pinged.is_none_or(|at| at.elapsed() >= pings)
            {
                pinged = Some(Instant::now());
                #[allow(clippy::disallowed_methods, reason = "a full socket blocks the sender")]
                let _ = spawn_blocking(|| notify(&[NotifyState::Watchdog])).await;
            }
            let now = summary(node, &report);
            if now != shown {
                shown.clone_from(&now);
                #[allow(clippy::disallowed_methods, reason = "a full socket blocks the sender")]
                let _ = spawn_blocking(move || notify(&[NotifyState::Status(&now)])).await;
            }
        }
    }
}

/// Sends one notification. Blocks while the socket's queue is full.
fn notify(state: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(state) {
        debug!(%error, ?state, "no notification to the service manager");
    }
}

/// Waits until a sole voter has confirmed its last block, because it refuses transactions before that.
///
/// The wait is bounded, so that an outage of DA does not fail the start.
pub(crate) async fn await_confirmation(node: &str, condition: &Condition) {
    let confirmed = async {
        while condition.ask().await.is_none_or(|report| confirms_alone(node, &report)) {
            sleep(CONFIRMATION_INTERVAL).await;
        }
    };
    if timeout(CONFIRMATION_TIMEOUT, confirmed).await.is_err() {
        debug!("the last block is not confirmed yet: completing the start");
    }
}

/// Returns whether the node is confirming its last block, and needs no other member for that. A script may start the
/// other members only after this one.
fn confirms_alone(node: &str, report: &Report) -> bool {
    let Some(supervisor) = &report.status.supervisor else { return report.status.follow.is_none() };
    let status = cluster_status(node, &report.status);
    let is_alone =
        status.waits_for.is_none() && status.members.iter().filter(|member| member.voter).count() <= 1;
    is_alone && supervisor.eligibility.reason(Kind::Takeover).is_some()
}

/// Formats a one-line status. It omits numbers that change with every block.
fn summary(node: &str, report: &Report) -> String {
    let status = cluster_status(node, &report.status);
    let reasons = report.reasons.join("; ").replace('\n', " ");
    if report.status.follow.is_some() {
        return if report.reasons.is_empty() {
            "follows the chain".to_owned()
        } else {
            format!("not ready: {reasons}")
        };
    }
    let term = status.term.unwrap_or_default();
    match (&status.leader, status.role) {
        _ if matches!(behind(&status), Some(Behind::Blocks(_) | Behind::Execution { .. })) => {
            "catching up".to_owned()
        }
        _ if !report.reasons.is_empty() => format!("not ready: {reasons}"),
        (_, Some(Role::Leader)) => format!("leads term {term}"),
        (Some(leader), _) => format!("follows {}, term {term}", leader.name),
        (None, _) => format!("no leader is known in term {term}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::status::tests::node_status;

    #[test]
    fn the_summary_is_one_line_and_says_who_leads() {
        let mut report = Report { status: node_status(), reasons: vec![] };
        assert_eq!(summary("n1", &report), "leads term 3");
        report.reasons = vec!["disk:\nfull".to_owned()];
        assert_eq!(summary("n1", &report), "not ready: disk: full");
        let raft = report.status.raft.as_mut().unwrap();
        raft.role = Role::Follower;
        report.reasons.clear();
        assert_eq!(summary("n1", &report), "follows n1, term 3");
    }
}
