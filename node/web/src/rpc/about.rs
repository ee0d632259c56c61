//! Adds configured limits and recent events to `/status`. The rest of `/status` comes from the status board,
//! the actor that collects the node's status.

use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use baton_messages::da::GetBlobs;
use baton_messages::report::{Outcome, Submission};
use baton_messages::status::NodeStatus;
use baton_messages::types::Timestamp;
use baton_ports::journal::{GetRecent, Leadership, Line, Lists, Posted, RecentView};
use prometheus_client::metrics::gauge::Gauge;
use serde_json::{Value, json};

use crate::admin::problems::{self, Problem, StartCommands};
use crate::admin::status::{Status, silent_after_ms, status as cluster_status};
use crate::explorer::{Explorer, Queue};
use crate::pool::PoolGauges;
use crate::public_status::{self, Certificate, Disk, PublicStatus, SenderList};
use crate::spending::SpendingFeed;

/// Timeout for the journal's reply. It is needed because the journal may be blocked on disk I/O.
const JOURNAL_REPLIES_WITHIN: Duration = Duration::from_millis(250);
/// Number of DA submissions in `/status`. `/da/submissions` lists all retained submissions.
const SUBMISSIONS: usize = 10;
/// The fields of audit events that `/status` shows. The RPC port has no login, so none may identify a user or a client.
const PUBLIC_EVENT_FIELDS: &[&str] = &[
    "event",
    "height",
    "hash",
    "term",
    "index",
    "from",
    "to",
    "leader",
    "cause",
    "version",
    "joint",
    "voters",
    "learners",
    "command",
    "via",
    "outcome",
    "name",
    "reason",
    "own",
    "others",
    "difference",
];

/// Settings and data sources for the status page.
#[derive(Clone, Default)]
pub struct About {
    /// The journal, which provides recent events and DA submissions.
    pub recent: Option<Recipient<GetRecent>>,
    /// The engine kind (`engine.kind`), or empty if the node has no engine.
    pub app: String,
    /// The interval between blocks, or zero if unknown.
    pub block_time: Duration,
    /// The maximum interval between blocks in lazy mode, in which an idle chain produces blocks less often.
    pub lazy_interval: Option<Duration>,
    /// Maximum number of blocks waiting for DA inclusion. Zero on a node that never produces.
    pub max_da_backlog: u64,
    /// Free bytes on the store's file system.
    pub disk_free: Gauge,
    /// Minimum free bytes. Production stops below this value.
    pub disk_min_free: u64,
    /// Seconds until the cluster certificate expires, or zero if there is no certificate.
    pub certificate: Gauge,
    /// Reads blobs from DA.
    pub blobs: Option<Recipient<GetBlobs>>,
    /// Looks up queued and recently committed transactions.
    pub queue: Option<Queue>,
    /// The app's extension of the explorer.
    pub explorer: Option<Arc<dyn Explorer>>,
    /// The gauges of the app's pool, if it has one.
    pub pool: Option<PoolGauges>,
    /// The DA cost, fees and DA balance. `None` on a node that never posts.
    pub spending: Option<SpendingFeed>,
    /// The source of `/profile`.
    pub profile: Option<ProfileSource>,
    /// On a devnet, the commands that start its processes.
    pub devnet: Option<StartCommands>,
}

/// Returns the chain's profile as JSON, or the reason why this node publishes none.
pub type ProfileSource = Arc<dyn Fn() -> Result<String, String> + Send + Sync>;

baton_ports::debug_with!(About { app });

impl About {
    /// Returns recent events and DA submissions, or `None` if the journal does not reply.
    pub(super) async fn recent(&self, seen: Option<u64>) -> Option<RecentView> {
        self.recent.as_ref()?.send(GetRecent { seen }).timeout(JOURNAL_REPLIES_WITHIN).await.ok()
    }

    /// Returns the problems of a member and its cluster, or `None` without a view of the cluster.
    pub(super) fn problems(&self, node: &str, status: &NodeStatus) -> Option<Vec<Problem>> {
        let view = status.cluster.as_ref()?;
        let pool = self.pool.as_ref().map(|pool| pool.read(status, self.block_time));
        let spending = self.spending.as_ref().map(|feed| feed.borrow().clone());
        let status = Status { pool, spending, ..cluster_status(node, status) };
        let mut all = problems::all(&status, silent_after_ms(view));
        if let Some(commands) = &self.devnet {
            problems::adapt_to_devnet(&mut all, &status, commands);
        }
        Some(all)
    }

    /// Adds the settings and recent events to the body of `/status`.
    pub(super) fn add_to(
        &self,
        body: &mut PublicStatus,
        status: &NodeStatus,
        now: Timestamp,
        recent: Option<RecentView>,
    ) {
        let RecentView { version, leadership, lists } = recent.unwrap_or_default();
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let explorer = self.explorer.as_ref();
        let is_led = status.raft.as_ref().is_none_or(|raft| raft.leader.is_some());
        let seconds_left = self.certificate.get();
        body.now = now;
        body.app.clone_from(&self.app);
        body.block_time_ms = millis(self.block_time);
        body.lazy_interval_ms = self.lazy_interval.map(millis);
        body.leadership = leadership.filter(|_| is_led).map(leader);
        body.disk = Disk { free_bytes: self.disk_free.get(), min_free_bytes: self.disk_min_free };
        body.certificate = (seconds_left != 0).then_some(Certificate { seconds_left });
        body.pool = self.pool.as_ref().map(|pool| pool.read(status, self.block_time));
        body.spending = self.spending.as_ref().map(|feed| feed.borrow().clone());
        body.wallet = explorer.and_then(|explorer| explorer.wallet());
        body.sender_list = explorer
            .and_then(|explorer| explorer.sender_list())
            .map(|(from, mode)| SenderList { mode, from });
        body.da.max_backlog = self.max_da_backlog;
        body.recent = version;
        if let Some(Lists { events, submissions }) = lists {
            body.da.submissions = Some(submissions.iter().take(SUBMISSIONS).map(posted).collect());
            body.events = Some(events.iter().map(event).collect());
        }
    }
}

fn leader(leadership: Leadership) -> public_status::Leadership {
    let Leadership { term, leader, since, before, cause, takeover } = leadership;
    let first_block = takeover.map(|takeover| takeover.height);
    let gap_ms = takeover.map(|takeover| takeover.gap_ms);
    public_status::Leadership { leader, term, since, before, cause, first_block, gap_ms }
}

/// Serialises the public fields of an audit event.
fn event(line: &Line) -> Value {
    let mut event = serde_json::to_value(&line.event).unwrap_or_default();
    if let Some(fields) = event.as_object_mut() {
        fields.retain(|name, _| PUBLIC_EVENT_FIELDS.contains(&name.as_str()));
        if matches!(&line.event, baton_ports::journal::Event::HandshakeRefused { cause, .. } if cause == baton_ports::journal::DENIAL_CAUSE)
        {
            fields.insert("name".to_owned(), json!(""));
        }
        fields.insert("time".to_owned(), json!(line.time.0));
    }
    event
}

fn posted(posted: &Posted) -> public_status::Submission {
    let Posted { by, submission, attempts } = posted.clone();
    let Submission { time, lane, from, to, blobs, bytes, gas_price, outcome } = submission;
    let (da_height, reason, message) = match outcome {
        Outcome::Included { da_height, .. } => (Some(da_height), None, None),
        Outcome::Failed { reason, message } => (None, Some(reason), Some(message)),
    };
    public_status::Submission {
        time,
        by,
        lane,
        from,
        to,
        blobs,
        bytes,
        gas_price,
        attempts,
        da_height,
        reason,
        message,
    }
}

#[cfg(test)]
mod tests {
    use baton_ports::journal::Event;

    use baton_messages::control::{AccessRole, Principal};

    use super::*;

    #[test]
    fn an_event_does_not_name_who_gave_a_command() {
        let (certificate, fingerprint, address) = ("alice".to_owned(), "ab".to_owned(), "h:1".to_owned());
        let remote = Principal::Remote { certificate, fingerprint, role: AccessRole::Admin, address };
        for principal in [Principal::Local { uid: 1000, pid: Some(7) }, remote] {
            let (command, requester, outcome) = ("pause".to_owned(), "bob".to_owned(), "done".to_owned());
            let line = Line {
                time: Timestamp(5),
                event: Event::Command { command, principal, via: None, requester, outcome },
            };
            assert_eq!(
                event(&line),
                json!({ "event": "command", "command": "pause", "outcome": "done", "time": 5 })
            );
            assert_eq!(serde_json::from_value::<Line>(json!(line)).unwrap(), line);
        }
    }
}
