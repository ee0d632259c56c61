//! Notifications to systemd through the `sd_notify` protocol, one datagram per message.
//!
//! With `Type=notify`, startup is complete once the node serves its ports, and a single sequencer accepts
//! transactions. `systemctl status` shows the node's state. With `WatchdogSec=`, systemd restarts a node whose actors
//! hang. Nothing is sent unless `NOTIFY_SOCKET` is set.

use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

use baton_messages::reason::Kind;
use baton_messages::types::Role;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use tracing::{debug, warn};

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
    socket: UnixDatagram,
    address: SocketAddr,
    /// The watchdog timeout, if the watchdog is enabled.
    watchdog: Option<Duration>,
}

impl Manager {
    /// Returns the service manager given by `NOTIFY_SOCKET`, if any.
    #[must_use]
    pub fn of_process() -> Option<Self> {
        let name = std::env::var_os("NOTIFY_SOCKET").filter(|name| !name.is_empty())?;
        let variable = |name: &str| std::env::var(name).ok();
        let watchdog = watchdog(variable("WATCHDOG_USEC"), variable("WATCHDOG_PID"), std::process::id());
        match Self::at(name.as_bytes(), watchdog) {
            Ok(manager) => Some(manager),
            Err(error) => {
                warn!(%error, socket = %name.to_string_lossy(), "cannot notify the service manager");
                None
            }
        }
    }

    /// Creates a handle for the socket `name`, which is a path or an abstract name prefixed with `@`.
    ///
    /// # Errors
    ///
    /// Returns an error if `name` is not a valid socket address or the socket cannot be created.
    pub fn at(name: &[u8], watchdog: Option<Duration>) -> io::Result<Self> {
        let address = match name.strip_prefix(b"@") {
            Some(name) => SocketAddr::from_abstract_name(name)?,
            None => SocketAddr::from_pathname(std::ffi::OsStr::from_bytes(name))?,
        };
        let socket = UnixDatagram::unbound()?;
        // Do not block the node if the service manager stops reading.
        socket.set_nonblocking(true)?;
        Ok(Self { socket, address, watchdog })
    }

    /// Reports that the node is serving its ports.
    pub fn ready(&self) {
        self.send("READY=1");
    }

    /// Reports that the node is shutting down.
    pub fn stopping(&self) {
        self.send("STOPPING=1\nSTATUS=stopping");
    }

    fn send(&self, message: &str) {
        if let Err(error) = self.socket.send_to_addr(message.as_bytes(), &self.address) {
            debug!(%error, message, "no notification to the service manager");
        }
    }

    /// Sends status updates and watchdog pings until the future is dropped.
    pub async fn watch(&self, node: &str, condition: &Condition) {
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
                self.send("WATCHDOG=1");
            }
            let now = summary(node, &report);
            if now != shown {
                self.send(&format!("STATUS={now}"));
                shown = now;
            }
        }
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
    is_alone && Kind::all_of(&supervisor.eligibility.reasons).any(|kind| kind == Kind::Takeover)
}

/// Parses the watchdog timeout. Returns `None` if the watchdog is disabled or applies to another process.
fn watchdog(micros: Option<String>, pid: Option<String>, own: u32) -> Option<Duration> {
    let is_meant = pid.is_none_or(|pid| pid.parse() == Ok(own));
    let micros = micros?.parse().ok().filter(|micros| *micros > 0 && is_meant)?;
    Some(Duration::from_micros(micros))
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
    use std::sync::Arc;

    use baton_messages::status::NodeStatus;
    use baton_messages::types::Timestamp;

    use super::*;
    use crate::admin::status::tests::node_status;

    #[test]
    fn the_watchdog_applies_only_to_the_process_that_systemd_names() {
        let text = |text: &str| Some(text.to_owned());
        assert_eq!(watchdog(text("30000000"), text("7"), 7), Some(Duration::from_secs(30)));
        assert_eq!(watchdog(text("30000000"), None, 7), Some(Duration::from_secs(30)));
        assert_eq!(watchdog(text("30000000"), text("8"), 7), None);
        assert_eq!(watchdog(text("0"), None, 7), None);
        assert_eq!(watchdog(None, None, 7), None);
    }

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

    #[tokio::test]
    async fn watchdog_pings_are_sent_while_the_actors_reply() {
        use actix::Actor;
        struct Board;
        impl Actor for Board {
            type Context = actix::Context<Self>;
        }
        impl actix::Handler<baton_messages::status::GetNodeStatus> for Board {
            type Result = actix::MessageResult<baton_messages::status::GetNodeStatus>;
            fn handle(
                &mut self,
                _: baton_messages::status::GetNodeStatus,
                _: &mut Self::Context,
            ) -> Self::Result {
                actix::MessageResult(NodeStatus::default())
            }
        }
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("notify");
        let systemd = tokio::net::UnixDatagram::bind(&path).unwrap();
        let manager = Manager::at(path.as_os_str().as_bytes(), Some(Duration::from_millis(20))).unwrap();
        let received = async {
            let mut received = vec![];
            while !received.iter().any(|line: &String| line == "WATCHDOG=1")
                || !received.iter().any(|line| line.starts_with("STATUS="))
            {
                let mut buffer = [0; 256];
                let length = systemd.recv(&mut buffer).await.unwrap();
                received.push(String::from_utf8_lossy(&buffer[..length]).into_owned());
            }
            received
        };
        let local = tokio::task::LocalSet::new();
        let received = local
            .run_until(async {
                let now = Arc::new(|| Timestamp(0));
                let condition = Condition { node_status: Board.start().recipient(), now, stale_after: None };
                manager.ready();
                tokio::select! {
                    received = received => received,
                    () = manager.watch("n1", &condition) => unreachable!("it watches for ever"),
                }
            })
            .await;
        assert_eq!(received[0], "READY=1");
        manager.stopping();
    }
}
