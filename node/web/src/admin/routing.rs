//! Decides which member runs a command, and forwards cluster-wide commands to the leader.
//!
//! The receiving member authenticates the caller. The leader trusts the forwarded identity, because a member
//! could do the same once it leads. A command is forwarded at most one hop. With a roster, Raft accepts
//! forwarded commands only from voters and named learners.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use baton_messages::amendment::Amender;
use baton_messages::cluster::{ChangeError, CommandAudited, LeaderHint};
use baton_messages::control::{
    CallControl, ControlCallError, ControlPorts, KeyEntry, Principal, ServeControl, WriteKey,
};
use baton_messages::key_proof::ProveKey;
use baton_messages::raft::Record;
use baton_messages::status::{GetNodeStatus, NodeChanged, NodeStatus};
use baton_messages::sync::Mutex;
use baton_messages::types::{Hash, MemberId, Role, Term};
use baton_storage::Reader;
use bytes::Bytes;
use prometheus_client::metrics::counter::Counter;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use crate::admin::answer::{AdminService, ask};
use crate::admin::call::Call;
use crate::admin::commands::Route;
use crate::admin::protocol::{Answer, Kind, Refusal};
use crate::admin::retention::RetentionFeed;
use crate::admin::roster::{Edit, Reply};
use crate::admin::status::leader;
use crate::admin::tickets::Tickets;

/// Time for which a command waits for a leader during an election or a hand-off.
const LEADER_WAIT: Duration = Duration::from_secs(3);
/// Interval between attempts to find the leader.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of requests in flight to other members. They share a connection with forwarded transactions.
const MAX_FORWARDS: usize = 4;

/// The links and state for forwarding, preconditions, tickets and idempotency keys.
#[derive(Debug)]
pub struct Control {
    pub(super) ports: ControlPorts,
    /// Appends the entry that finalizes an upgrade.
    pub(super) record: Recipient<Record>,
    pub(super) reader: Reader,
    /// The number of forced commands.
    pub(super) forced: Counter,
    pub(super) tickets: Mutex<Tickets>,
    /// The idempotency keys of the commands that are running on this member.
    pub(super) running: Mutex<BTreeSet<Hash>>,
    forwards: Semaphore,
    pub(super) prove_key: Option<Recipient<ProveKey>>,
    pub(super) retention: Option<RetentionFeed>,
    pub(super) amender: Option<Arc<dyn Amender>>,
}

impl Control {
    /// Creates the state without tickets or running commands.
    #[must_use]
    pub fn new(ports: ControlPorts, record: Recipient<Record>, reader: Reader, forced: Counter) -> Self {
        let (tickets, running) = Default::default();
        Self {
            ports,
            record,
            reader,
            forced,
            tickets,
            running,
            forwards: Semaphore::new(MAX_FORWARDS),
            prove_key: None,
            retention: None,
            amender: None,
        }
    }

    /// Connects the signer, for the proofs of rotations.
    #[must_use]
    pub fn proving_keys(self, prove_key: Option<Recipient<ProveKey>>) -> Self {
        Self { prove_key, ..self }
    }

    /// Connects the app, if it takes amendments.
    #[must_use]
    pub fn with_amender(self, amender: Option<Arc<dyn Amender>>) -> Self {
        Self { amender, ..self }
    }

    /// Connects the keeper's report on pruning and snapshots.
    #[must_use]
    pub fn with_retention(self, feed: RetentionFeed) -> Self {
        Self { retention: Some(feed), ..self }
    }
}

/// A request to another member's admin service, encoded as JSON.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Forwarded {
    /// A cluster-wide command. The response is its result.
    Call(Call),
    /// A change of the idempotency keys. The response is the result of [`WriteKey`].
    Key(KeyEntry),
    /// A change of the roster. The response is the new roster.
    Roster(Edit),
    /// The sender stops by force. It cannot raise the alert itself, because its metrics end with it.
    ForcedStop { command: String, principal: Principal, member: String },
}

/// This member's view of the leadership.
#[derive(Clone, Debug)]
pub(super) struct Leadership {
    pub(super) term: Term,
    leads: bool,
    leader: Option<LeaderHint>,
}

impl AdminService {
    /// Starts to serve the requests that other members forward.
    pub fn serve_members(self: &Arc<Self>) {
        let Some(control) = &self.links.control else { return };
        let this = self.clone();
        control.ports.serve.do_send(ServeControl(Arc::new(move |request| {
            // A separate task completes and audits the command even if the connection breaks.
            let task = tokio::spawn(this.clone().serve_member(request));
            Box::pin(async move { task.await.ok().flatten() })
        })));
    }

    async fn serve_member(self: Arc<Self>, request: Bytes) -> Option<Bytes> {
        let response = match serde_json::from_slice(&request).ok()? {
            Forwarded::Call(call) if call.via.is_none() || !call.command.is_cluster_wide() => return None,
            Forwarded::Call(call) => serde_json::to_vec(&match self.answer(call).await {
                Answer::Refused(refusal) => Err(refusal),
                answer => Ok(answer),
            }),
            Forwarded::Key(entry) => serde_json::to_vec(&self.write_here(WriteKey::Key(entry)).await),
            Forwarded::Roster(edit) => serde_json::to_vec(&self.edit_here(&edit).await),
            Forwarded::ForcedStop { command, principal, member } => {
                let (outcome, requester) = (format!("{member} is stopping"), String::new());
                let event = CommandAudited { command, principal, via: Some(member), requester, outcome };
                self.count_forced(&event);
                self.audit(event).await;
                serde_json::to_vec(&Ok::<(), Refusal>(()))
            }
        };
        response.ok().map(Bytes::from)
    }

    /// Runs a command on this member, or on the leader.
    pub(super) async fn route(&self, call: Call) -> Result<Answer, Refusal> {
        let needs_leader_check = call.command.route() == Route::CheckedLeader;
        let is_guarded = call.options.term.is_some() || !call.options.idempotency_key.is_empty();
        let is_forwarded = call.options.forward && call.command.is_cluster_wide();
        if !needs_leader_check && !is_guarded && !is_forwarded {
            return self.execute(call.command, &call.principal).await;
        }
        let wants_leader = is_forwarded || call.command.route() == Route::Relayed;
        if wants_leader && call.via.is_none() {
            until_led(|| self.route_once(&call, true)).await
        } else {
            self.route_once(&call, false).await
        }
    }

    async fn route_once(&self, call: &Call, may_forward: bool) -> Result<Answer, Refusal> {
        let leadership = self.leadership().await?;
        if leadership.leads || !call.command.is_cluster_wide() {
            return self.run_once(call, leadership.term).await;
        }
        let Some(leader) = leadership.leader.as_ref().filter(|_| may_forward) else {
            return Err(ChangeError::NotLeader(leadership.leader).into());
        };
        let request = Forwarded::Call(Call { via: Some(self.node.clone()), ..call.clone() });
        let within = self.patience.change + self.patience.look;
        self.ask_leader(leader, &request, within).await.map_err(|refusal| match refusal.kind {
            Kind::Unconfirmed if !call.command.is_mutating() => Refusal { kind: Kind::NotLeader, ..refusal },
            _ => refusal,
        })
    }

    /// Changes the idempotency keys through the leader. Returns the value of a key that was already claimed.
    pub(super) async fn write_key(&self, entry: &KeyEntry) -> Result<Option<Bytes>, Refusal> {
        until_led(|| async {
            match self.leadership().await? {
                Leadership { leads: false, leader: Some(leader), .. } => {
                    self.ask_leader(&leader, &Forwarded::Key(entry.clone()), self.patience.change).await
                }
                _ => self.write_here(WriteKey::Key(entry.clone())).await,
            }
        })
        .await
    }

    /// Edits the roster through the leader.
    pub(super) async fn route_edit(&self, edit: &Edit) -> Reply {
        until_led(|| async {
            match self.leadership().await? {
                Leadership { leads: false, leader: Some(leader), .. } => {
                    self.ask_leader(&leader, &Forwarded::Roster(edit.clone()), self.patience.change).await
                }
                _ => self.edit_here(edit).await,
            }
        })
        .await
    }

    pub(super) async fn write_here(&self, request: WriteKey) -> Result<Option<Bytes>, Refusal> {
        Ok(ask("raft", &self.control()?.ports.write_key, request, self.patience.change).await??)
    }

    /// Notifies the other members that this one stops by force. Unreachable members are skipped.
    pub(super) async fn announce_forced_stop(&self, event: CommandAudited) {
        let Ok(NodeStatus { cluster: Some(view), .. }) = self.node_status().await else { return };
        let CommandAudited { command, principal, .. } = event;
        let request = Forwarded::ForcedStop { command, principal, member: self.node.clone() };
        let others =
            view.members.iter().filter(|other| other.member.name != self.node && !other.member.is_record());
        let within = Duration::from_secs(1);
        let notices = others.map(|other| self.ask_member::<()>(other.id, &request, within));
        let _ = tokio::time::timeout(within, futures::future::join_all(notices)).await;
    }

    async fn ask_leader<T: DeserializeOwned>(
        &self,
        leader: &LeaderHint,
        request: &Forwarded,
        within: Duration,
    ) -> Result<T, Refusal> {
        let name = &leader.name;
        self.ask_member(leader.id, request, within).await.unwrap_or_else(|error| {
            Err(match error {
                ControlCallError::NotExecuted(reason) => Refusal {
                    leader: Some(leader.clone()),
                    ..Refusal::new(Kind::NotLeader, format!("cannot forward the command to {name}: {reason}"))
                },
                ControlCallError::NoReply(reason) => Refusal::new(
                    Kind::Unconfirmed,
                    format!(
                        "no reply from the leader {name} ({reason}): check `baton cluster status`, or repeat the command \
                         with its idempotency key"
                    ),
                ),
            })
        })
    }

    async fn ask_member<T: DeserializeOwned>(
        &self,
        to: MemberId,
        request: &Forwarded,
        timeout: Duration,
    ) -> Result<Result<T, Refusal>, ControlCallError> {
        let not_sent = |reason: String| ControlCallError::NotExecuted(reason);
        let control = self.control().map_err(|refusal| not_sent(refusal.message))?;
        let request = serde_json::to_vec(request).map_err(|error| not_sent(error.to_string()))?.into();
        let slot = tokio::time::timeout(self.patience.look, control.forwards.acquire()).await;
        let _slot = slot.map_err(|_| not_sent("too many commands are being forwarded".to_owned()))?;
        let sent = control.ports.call.send(CallControl { to, request, timeout });
        let response = sent.timeout(timeout + self.patience.look).await;
        let response = response.map_err(|error| ControlCallError::NoReply(error.to_string()))??;
        serde_json::from_slice(&response).map_err(|error| ControlCallError::NoReply(error.to_string()))
    }

    pub(super) async fn leadership(&self) -> Result<Leadership, Refusal> {
        let status = self.node_status().await?;
        let raft =
            status.raft.as_ref().ok_or_else(|| Refusal::new(Kind::Unavailable, "no reply from raft"))?;
        let leader = leader(&status).filter(|leader| leader.id != raft.id);
        Ok(Leadership { term: raft.term, leads: raft.role == Role::Leader, leader })
    }

    /// Returns a status that is not older than this call.
    pub(crate) async fn node_status(&self) -> Result<NodeStatus, Refusal> {
        self.links.changed.do_send(NodeChanged);
        ask("the status board", &self.links.node_status, GetNodeStatus, self.patience.look).await
    }

    pub(super) fn control(&self) -> Result<&Control, Refusal> {
        let missing = || Refusal::new(Kind::Refused, "this node does not support the command or its options");
        self.links.control.as_deref().ok_or_else(missing)
    }
}

/// Repeats an attempt while it finds no leader, for at most `LEADER_WAIT`. Such an attempt has changed nothing.
async fn until_led<T, F: Future<Output = Result<T, Refusal>>>(attempt: impl Fn() -> F) -> Result<T, Refusal> {
    let deadline = Instant::now() + LEADER_WAIT;
    loop {
        match attempt().await {
            Err(Refusal { kind: Kind::NotLeader, .. }) if Instant::now() < deadline => {}
            result => return result,
        }
        sleep(LEADER_POLL_INTERVAL).await;
    }
}
