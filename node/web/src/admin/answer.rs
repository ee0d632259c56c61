//! Executes admin commands by forwarding them to the responsible actor.

use std::sync::Arc;
use std::time::Duration;

use actix::{Message, Recipient};
use baton_base::logging;
use baton_messages::cluster::{
    ChangeError, ChangeMembers, CommandAudited, CompareSettings, HandOff, Pause, PlanChange, PrepareStop,
    Repost, Resume,
};
use baton_messages::control::Principal;
use baton_messages::history::CompareHistory;
use baton_messages::key_proof::ProveKey;
use baton_messages::reason;
use baton_messages::roots::TrustRoot;
use baton_messages::settings::AdoptSettings;
use baton_messages::snapshot::TakeSnapshot;
use baton_messages::status::{GetNodeStatus, NodeChanged};
use baton_messages::timing::{DURATIONS, MeasureTiming, OVERTIME, TimingError};
use baton_messages::types::{Height, LogIndex};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::admin::checkpoint::Checkpoints;
use crate::admin::history::Histories;
use crate::admin::keys::Keys;
use crate::admin::protocol::{Answer, Change, Command, Kind, Refusal};
use crate::admin::queue::Queue;
use crate::admin::routing::Control;
use crate::admin::status::{Status, status};
use crate::admin::{amendments, diagnostics, roster};
use crate::pool::PoolGauges;
use crate::spending::SpendingFeed;

/// Maximum length of a reason, name or address, in bytes.
pub(super) const MAX_TEXT_BYTES: usize = 256;

/// Maximum number of names in one command.
const MAX_NAMES: usize = 16;

/// The placeholder outcome in a command's first audit event, which is written before the command runs.
pub(super) const OUTCOME_REQUESTED: &str = "asked";
/// The default reason for a pause or hand-off.
pub(super) const BY_OPERATOR: &str = "requested by an operator";

/// The recipients of admin commands.
#[derive(Clone, Debug)]
pub struct Links {
    /// The status board, which collects the node's status from the actors.
    pub node_status: Recipient<GetNodeStatus>,
    /// Invalidates the status board's cache after a command that changes state.
    pub changed: Recipient<NodeChanged>,
    /// Transfers leadership. Handled by the supervisor.
    pub hand_off: Recipient<HandOff>,
    /// Pauses block production. Handled by Raft.
    pub pause: Recipient<Pause>,
    /// Resumes block production. Handled by Raft.
    pub resume: Recipient<Resume>,
    /// Checks whether this node can stop safely. Handled by the supervisor.
    pub prepare_stop: Recipient<PrepareStop>,
    /// Collects the settings of all members. Handled by Raft.
    pub settings: Recipient<CompareSettings>,
    /// Collects the extent of each member's history. Handled by Raft.
    pub history: Option<Recipient<CompareHistory>>,
    /// Measures round trips and sync times. Handled by Raft.
    pub timing: Option<Recipient<MeasureTiming>>,
    /// Records a member's settings as the cluster's. Handled by Raft.
    pub adopt: Recipient<AdoptSettings>,
    /// Ends a tie of state roots. Handled by the root verifier.
    pub trust_root: Recipient<TrustRoot>,
    /// Validates a membership change without applying it. Handled by Raft.
    pub plan: Recipient<PlanChange>,
    /// Triggers the same graceful shutdown as SIGTERM.
    pub stop: Arc<Notify>,
    /// Changes the membership. Handled by Raft.
    pub change: Recipient<ChangeMembers>,
    /// Posts blocks to DA again. Handled by Raft.
    pub repost: Recipient<Repost>,
    /// Takes a snapshot of the engine. `None` on a witness.
    pub snapshot: Option<Recipient<TakeSnapshot>>,
    /// Lists and changes the queue. `None` on a witness.
    pub queue: Option<Queue>,
    /// Writes checkpoints of the store. `None` on a witness.
    pub checkpoints: Option<Checkpoints>,
    /// Reports the proposer and the members' keys. `None` on a witness.
    pub keys: Option<Keys>,
    /// The journal, which writes the audit events.
    pub journal: Option<Recipient<CommandAudited>>,
    /// Forwards commands, and serves preconditions, tickets and idempotency keys.
    pub control: Option<Arc<Control>>,
}

/// Timeouts for the actors' replies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// Timeout for queries.
    pub look: Duration,
    /// Timeout for long operations such as a hand-off, pause or membership change. The actors have their own
    /// timeouts for these operations, so this one expires only if an actor is stuck.
    pub change: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self { look: Duration::from_secs(3), change: Duration::from_secs(60) }
    }
}

/// Executes admin commands.
#[derive(Clone, Debug)]
pub struct AdminService {
    /// This node's name.
    pub node: String,
    pub links: Links,
    /// Timeouts for the actors' replies.
    pub patience: Timeouts,
    /// The gauges of the app's pool, if it has one, and the chain's block time.
    pub pool: Option<(PoolGauges, Duration)>,
    /// The DA cost, fees and DA balance. `None` on a witness.
    pub spending: Option<SpendingFeed>,
}

impl AdminService {
    /// Executes an authorised command on this member.
    pub(super) async fn execute(&self, command: Command, principal: &Principal) -> Result<Answer, Refusal> {
        let Links {
            node_status, settings, plan, hand_off, pause, resume, prepare_stop, change, repost, ..
        } = &self.links;
        let Timeouts { look, change: long } = self.patience;
        let queue = self.links.queue.as_ref().ok_or_else(no_engine);
        match command {
            Command::Status => {
                let found = ask("the status board", node_status, GetNodeStatus, look).await?;
                let pool = self.pool.as_ref().map(|(pool, block_time)| pool.read(&found, *block_time));
                let spending = self.spending.as_ref().map(|feed| feed.borrow().clone());
                // A failing store must not hide the status, which reports that failure.
                let signing = self.links.keys.as_ref().and_then(|keys| keys.signing().ok());
                let roster = self.roster().unwrap_or_default();
                let maintenance = roster.in_maintenance;
                let mut status =
                    Status { maintenance, pool, spending, signing, ..status(&self.node, &found) };
                if let Some(control) = &self.links.control {
                    status.amendments =
                        amendments::waiting(&control.reader.amendments(), &control.reader.tip());
                }
                for line in status.members.iter_mut().filter(|line| roster.revokes(&line.name)) {
                    line.reasons.push(reason::Kind::Connections.because("the roster revokes its name"));
                    line.eligible = Some(false);
                }
                Ok(Answer::Status(Box::new(status)))
            }
            Command::Keys => {
                // After `Unavailable`, a remote client tries the next member.
                let keys = self
                    .links
                    .keys
                    .as_ref()
                    .ok_or_else(|| Refusal { kind: Kind::Unavailable, ..no_engine() })?;
                let found = ask("the status board", node_status, GetNodeStatus, look).await?;
                Ok(Answer::Keys(Box::new(keys.status(&found, 2 * look).await?)))
            }
            Command::Settings => Ok(Answer::Settings(ask("raft", settings, CompareSettings, look).await?)),
            Command::History => Ok(Answer::History(match &self.links.history {
                Some(history) => ask("raft", history, CompareHistory, look).await?,
                None => Histories::new(),
            })),
            Command::Timing { millis } => {
                let timing = self.links.timing.as_ref().ok_or(TimingError::NoCluster)?;
                let message = MeasureTiming { duration: Duration::from_millis(millis) };
                Ok(Answer::Timing(ask("raft", timing, message, *DURATIONS.end() + OVERTIME).await??))
            }
            Command::AdoptSettings { name, force } => {
                let revision = ask("raft", &self.links.adopt, AdoptSettings { name, force }, long).await??;
                Ok(Answer::SettingsAdopted { revision })
            }
            Command::Finalize => self.finalize().await,
            Command::Amend { request, dry_run, is_sole_amender } => Ok(Answer::Amended(Box::new(
                self.amend(&request, principal, is_sole_amender, dry_run).await?,
            ))),
            Command::Amendments => {
                Ok(Answer::Amendments(self.control()?.reader.amendments().as_ref().clone()))
            }
            Command::TrustRoot => {
                let trusted = ask("the root verifier", &self.links.trust_root, TrustRoot, look).await??;
                Ok(Answer::RootTrusted { height: trusted.height.0, root: trusted.root.to_string() })
            }
            Command::CanStop => {
                ask("the supervisor", prepare_stop, PrepareStop { force: false }, look).await??;
                self.check_restart().await.map(|()| Answer::CanStop)
            }
            Command::LogLevel { to } => match logging::change(to.as_deref()) {
                Ok(now) => Ok(Answer::LogLevel { now }),
                Err(reason) => Err(Refusal::new(Kind::BadRequest, reason)),
            },
            Command::HandOff { to } => {
                let message = HandOff { to, reason: BY_OPERATOR.to_owned() };
                let handed = ask("the supervisor", hand_off, message, long).await??;
                Ok(Answer::HandedOff { to: handed.to, term: handed.term.0 })
            }
            Command::PrepareHandOff { to } => self.prepare_hand_off(to).await,
            Command::CompleteHandOff { ticket } => self.complete_hand_off(&ticket).await,
            Command::Start { on } => self.start_in(self.leadership().await?.term, on).await,
            Command::Pause { reason } => {
                ask("raft", pause, Pause { reason: or_default_reason(reason) }, long).await??;
                Ok(Answer::Paused)
            }
            Command::Resume => resume_when_checked(resume, Resume, long).await,
            Command::Stop { force } => {
                let spared = ask("the supervisor", prepare_stop, PrepareStop { force }, look).await;
                match spared {
                    Ok(spared) => spared.map_err(|refused| {
                        Refusal::new(
                            Kind::Refused,
                            format!("{refused}; wait, or stop the node anyway with --force"),
                        )
                    })?,
                    // A forced stop proceeds even if the supervisor does not reply.
                    Err(silent) if !force => return Err(silent),
                    Err(_) => {}
                }
                Ok(Answer::Stopping)
            }
            Command::Repost { from, to } => {
                let message = Repost { from: Height(from), to: Height(to) };
                let (from, to) = ask("raft", repost, message, long).await??;
                Ok(Answer::Reposting { from: from.0, to: to.0 })
            }
            Command::TakeSnapshot => {
                let snapshot = self.links.snapshot.as_ref().ok_or_else(no_engine)?;
                let begun = ask("the engine", snapshot, TakeSnapshot, long).await?;
                let height = begun.map_err(|error| Refusal::new(Kind::Unavailable, error))?;
                Ok(Answer::SnapshotBegun { height: height.0 })
            }
            Command::Checkpoint => self.links.checkpoints.as_ref().ok_or_else(no_engine)?.write().await,
            Command::QueueList { from, limit } => {
                Ok(Answer::Queue(queue?.list(from, limit, self.patience).await?))
            }
            Command::QueueImport { txs, since } => {
                Ok(Answer::Outcomes(queue?.import(txs, since, self.patience).await?))
            }
            Command::QueueDrop { ids, reason } => {
                let status = ask("the status board", node_status, GetNodeStatus, look).await?;
                Ok(Answer::Outcomes(queue?.drop(&ids, &reason, &status, self.patience).await?))
            }
            Command::Change { change: what, version, force, dry_run } => {
                if !force {
                    self.check_new_voters(&what).await?;
                }
                let version = version.map(LogIndex);
                let message = ChangeMembers { change: what.into(), version, force };
                if dry_run {
                    return Ok(Answer::WouldChange(ask("raft", plan, PlanChange(message), long).await??));
                }
                let version = ask("raft", change, message, long).await??.0;
                Ok(Answer::Changed { version })
            }
            Command::Roster { statements, reason } => {
                let roster = if statements.is_empty() {
                    self.roster().unwrap_or_default()
                } else {
                    self.publish_roster(roster::Request { roster: statements, reason }, principal.clone())
                        .await?
                };
                Ok(Answer::Roster(Box::new(roster::Report { roster, operators: None })))
            }
            Command::ProveKey { address, challenge } => {
                Ok(Answer::KeyProof(self.prove_key(ProveKey { address, challenge }).await?))
            }
            Command::Retention => Ok(Answer::Retention(Box::new(self.retention()?))),
            Command::Diagnostics => Ok(Answer::Diagnostics(diagnostics::report().await?)),
        }
    }

    /// Refuses while this node could not start again.
    async fn check_restart(&self) -> Result<(), Refusal> {
        let found =
            ask("the status board", &self.links.node_status, GetNodeStatus, self.patience.look).await?;
        let unusable =
            found.supervisor.as_ref().and_then(|view| view.eligibility.reason(reason::Kind::Files));
        unusable.map_or(Ok(()), |reason| Err(Refusal::new(Kind::Refused, reason.to_string())))
    }

    /// Refuses to give a vote to a learner that could not take over. Raft checks its lag.
    async fn check_new_voters(&self, change: &Change) -> Result<(), Refusal> {
        let names = match change {
            Change::Promote { names } => &names[..],
            Change::Replace { new, .. } => std::slice::from_ref(new),
            Change::Add { .. } | Change::Demote { .. } | Change::Remove { .. } => return Ok(()),
        };
        if let Some(keys) = &self.links.keys {
            keys.check_new_voters(names, 2 * self.patience.look).await?;
        }
        let found =
            ask("the status board", &self.links.node_status, GetNodeStatus, self.patience.look).await?;
        for line in status(&self.node, &found).members {
            if let Some(defect) = line.defect().filter(|_| !line.voter && names.contains(&line.name)) {
                let message = format!("{} cannot take over ({defect}): repair it, or add --force", line.name);
                return Err(Refusal::new(Kind::Refused, message));
            }
        }
        Ok(())
    }
}

pub(super) fn or_default_reason(reason: String) -> String {
    if reason.is_empty() { BY_OPERATOR.to_owned() } else { reason }
}

fn no_engine() -> Refusal {
    Refusal::new(Kind::Refused, "this node has no engine: run the command on another member")
}

pub(super) async fn ask<M>(
    actor: &str,
    link: &Recipient<M>,
    question: M,
    within: Duration,
) -> Result<M::Result, Refusal>
where
    M: Message + Send + 'static,
    M::Result: Send,
{
    link.send(question).timeout(within).await.map_err(|error| {
        let message =
            format!("no reply from {actor} within {within:?} ({error}): check `baton cluster status`");
        Refusal::new(Kind::Unavailable, message)
    })
}

/// Repeats a resume while the leader checks the last block. The refusal comes before a caller's timeout of `within`.
pub(super) async fn resume_when_checked<M>(
    link: &Recipient<M>,
    resume: M,
    within: Duration,
) -> Result<Answer, Refusal>
where
    M: Message<Result = Result<LogIndex, ChangeError>> + Clone + Send + 'static,
{
    const PAUSE: Duration = Duration::from_millis(100);
    let deadline = Instant::now() + within / 2;
    while Instant::now() < deadline {
        match ask("raft", link, resume.clone(), within).await? {
            Ok(_) => return Ok(Answer::Resumed),
            Err(ChangeError::InProgress) => sleep(PAUSE).await,
            Err(error) => return Err(error.into()),
        }
    }
    Err(Refusal::new(
        Kind::InProgress,
        "the members are still reading DA, peers or the archive: repeat the command",
    ))
}

/// Checks the number and length of a command's strings. They are limited because they are written to audit
/// events and to the Raft log.
pub(super) fn check_limits(command: &Command) -> Result<(), Refusal> {
    let texts = command.texts();
    if texts.len() > MAX_NAMES {
        return Err(Refusal::new(Kind::BadRequest, format!("more than {MAX_NAMES} names")));
    }
    match texts.iter().find(|text| text.len() > MAX_TEXT_BYTES) {
        Some(_) => {
            let message = format!("a name, address or reason is longer than {MAX_TEXT_BYTES} bytes");
            Err(Refusal::new(Kind::BadRequest, message))
        }
        None => Ok(()),
    }
}
