//! Appends proposals to the log. Only one block is in flight at a time. A proposal is refused if the term of
//! its grant has ended.

use actix::{Context, Handler, ResponseFuture};
use baton_messages::cluster::ChangeError;
use baton_messages::command::{BlockEntry, Command, SHARED_VERSION, Verdict};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::raft::{Committed, ProposeBlock, ProposeError, Record, Settle};
use baton_messages::types::{LogIndex, Term};
use baton_storage::raft_types::TypeConfig;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, Fatal, ForwardReason, ForwardToLeader};
use openraft::impls::ProgressResponder;
use tracing::{debug, error};

use super::held_records::{self, Recording};
use super::{ClusterState, Openraft, Raft};

impl Raft {
    pub(crate) fn write(
        &self,
        term: Term,
        command: Command,
    ) -> impl Future<Output = Result<(LogIndex, Verdict), ProposeError>> + use<> {
        let raft = self.raft.clone();
        let cause = self.stop_reason.clone().unwrap_or_else(|| "it has not started yet".to_owned());
        async move { write(raft.ok_or(ProposeError::Stopped(cause))?, term, command).await }
    }

    /// Returns the error for a proposal that arrives while the previous one is still in flight.
    fn undecided(&mut self, term: Term) -> ProposeError {
        self.check_lease();
        if self.lease_held {
            ProposeError::NotLeader { term, reason: "another proposal is in flight".to_owned() }
        } else {
            // The previous proposal is waiting for a quorum or a new leader.
            ProposeError::NoQuorum
        }
    }
}

/// Appends an entry in the given term and waits until it is applied.
pub(crate) async fn write(
    raft: Openraft,
    term: Term,
    command: Command,
) -> Result<(LogIndex, Verdict), ProposeError> {
    fail::fail_point!("raft.before_write");
    let (responder, done) = ProgressResponder::complete_only();
    let stopped = |fatal: Fatal<TypeConfig>| ProposeError::Stopped(fatal.to_string());
    let write = raft.write(command);
    let write = if planted(Mutation::NoTermFence) { write } else { write.with_leader(term.0) };
    write.responder(responder).await.map_err(stopped)?;
    // The entry may now be in the log, so a failure leaves its outcome unknown.
    let reply = done.await.map_err(|_| ProposeError::Unknown("raft stopped".to_owned()))?;
    let reply = reply.map_err(|error| propose_error(&raft, error))?;
    fail::fail_point!("raft.after_write");
    Ok((LogIndex(reply.log_id.index), reply.data))
}

/// Writes an entry that needs no grant, after the activation of [`SHARED_VERSION`] if the log lacks that.
pub(crate) async fn confirmed(
    shared: &ClusterState,
    raft: &Openraft,
    term: Term,
    command: Command,
) -> Result<(LogIndex, Verdict), ChangeError> {
    if shared.reader().command_version() < SHARED_VERSION {
        write_in_time(shared, raft, term, Command::Activate(SHARED_VERSION)).await?;
    }
    write_in_time(shared, raft, term, command).await
}

/// Writes an entry, and waits for at most the request timeout.
async fn write_in_time(
    shared: &ClusterState,
    raft: &Openraft,
    term: Term,
    command: Command,
) -> Result<(LogIndex, Verdict), ChangeError> {
    let within = shared.times.request_timeout;
    let began = tokio::time::Instant::now();
    let written = async {
        loop {
            let command = shared.reader().in_active_version(command.clone());
            match write(raft.clone(), term, command).await {
                // A new leader appends nothing until a quorum has acknowledged it.
                Err(ProposeError::NoQuorum) if began.elapsed() < shared.times.election_max => {}
                written => return written,
            }
            tokio::time::sleep(shared.times.heartbeat / 4).await;
        }
    };
    match tokio::time::timeout(within, written).await {
        Ok(Err(ProposeError::NotLeader { .. })) => Err(ChangeError::NotLeader(shared.hint())),
        Ok(written) => written.map_err(|error| ChangeError::Unconfirmed(error.to_string())),
        Err(_) => Err(ChangeError::Unconfirmed(format!("no quorum stored it within {within:?}"))),
    }
}

impl Handler<ProposeBlock> for Raft {
    type Result = ResponseFuture<Result<Committed, ProposeError>>;

    fn handle(&mut self, message: ProposeBlock, ctx: &mut Context<Self>) -> Self::Result {
        let term = message.grant.term;
        // Refuse new blocks if too many voters are low on disk space. A retry of the last proposed block is
        // still allowed: that block is already in the log, and the executor needs its outcome.
        if let Some(names) = &self.full
            && self.appended != Some(message.block.hash())
        {
            return Box::pin(std::future::ready(Err(ProposeError::NoRoom(names.clone()))));
        }
        let conflict = self.rules_conflict(message.block.header());
        if let Some(conflict) = conflict
            && self.appended != Some(message.block.hash())
        {
            return Box::pin(std::future::ready(Err(ProposeError::OtherRules(conflict.to_string()))));
        }
        if self.proposing.replace(true) {
            return Box::pin(std::future::ready(Err(self.undecided(term))));
        }
        self.held_records.on_block(message.block.txs().is_empty(), ctx);
        let ProposeBlock { block, tail, forced, .. } = message;
        self.appended = Some(block.hash());
        self.proposed.replace(Some(block.clone()));
        let proposed = self.proposed.clone();
        let written = self.write(term, Command::Block(BlockEntry { term, block, tail, forced }));
        let metrics = self.metrics.clone();
        let proposing = self.proposing.clone();
        let settled = self.settled.clone();
        let began = tokio::time::Instant::now();
        Box::pin(async move {
            let outcome = match written.await {
                Ok((index, Verdict::Committed(tip))) => Ok(Committed { tip, index }),
                Ok((index, Verdict::Refused(_, tip))) if planted(Mutation::IgnoreVerdict) => {
                    Ok(Committed { tip, index })
                }
                Ok((_, Verdict::Refused(refusal, tip))) => {
                    metrics.refused.inc();
                    error!(?refusal, %tip, "a block was refused when its log entry was applied: it is not part of the chain");
                    Err(ProposeError::Refused { refusal, tip })
                }
                Ok((index, verdict)) => {
                    Err(ProposeError::Unknown(format!("unexpected result of entry {index}: {verdict}")))
                }
                Err(error) => Err(error),
            };
            if matches!(outcome, Err(ProposeError::NotLeader { .. } | ProposeError::NoQuorum)) {
                metrics.fenced.inc();
            }
            if outcome.is_ok() {
                metrics.commit.observe(began.elapsed().as_secs_f64());
            } else {
                proposed.take();
            }
            proposing.set(false);
            settled.notify_waiters();
            outcome
        })
    }
}

impl Handler<Settle> for Raft {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: Settle, _: &mut Context<Self>) -> Self::Result {
        let proposing = self.proposing.clone();
        let settled = self.settled.clone();
        Box::pin(async move {
            while proposing.get() {
                settled.notified().await;
            }
        })
    }
}

impl Handler<Record> for Raft {
    type Result = Recording;

    fn handle(&mut self, message: Record, ctx: &mut Context<Self>) -> Self::Result {
        debug!(command = %message.command, "recording");
        let submitting = |lane| self.shared.reader().da_notes(lane).submitting;
        let can_wait = held_records::can_wait(&message.command, submitting);
        let turn = self.held_records.turn(can_wait, ctx);
        let written = self.write(message.grant.term, self.shared.reader().in_active_version(message.command));
        let write = Box::pin(async move {
            match written.await? {
                (_, Verdict::Refused(refusal, tip)) => Err(ProposeError::Refused { refusal, tip }),
                (_, Verdict::Committed(_) | Verdict::Recorded | Verdict::Internal) => Ok(()),
            }
        });
        Recording { turn, write }
    }
}

/// Converts the error that openraft returns for a failed proposal. The match has no wildcard, so every
/// variant is handled explicitly.
fn propose_error(raft: &Openraft, error: ClientWriteError<TypeConfig>) -> ProposeError {
    let term = Term(raft.metrics().borrow_watched().current_term);
    match error {
        ClientWriteError::ForwardToLeader(ForwardToLeader {
            reason: ForwardReason::LeaseExpired, ..
        }) => ProposeError::NoQuorum,
        ClientWriteError::ForwardToLeader(forward) => {
            ProposeError::NotLeader { term, reason: forward.to_string() }
        }
        ClientWriteError::PreconditionFailed(failed) => {
            ProposeError::NotLeader { term, reason: failed.to_string() }
        }
        ClientWriteError::ChangeMembershipError(error) => {
            ProposeError::NotLeader { term, reason: error.to_string() }
        }
        ClientWriteError::LogEntryDiscarded(_) => ProposeError::Unknown(error.to_string()),
    }
}
