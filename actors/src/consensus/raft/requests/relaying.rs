//! Carries clients' posts to the leader, and writes the leader's changes of the shared queue to the log.

use std::rc::Rc;

use actix::{Context, Handler, ResponseFuture};
use baton_messages::command::{Command, PREVIOUS_VERSION, QueueEntry, Refusal, SHARED_VERSION, Verdict};
use baton_messages::raft::ProposeError;
use baton_messages::relay::{AdmitPosts, Admitted, ProposeQueue, RelayError, ReplyAfter, SendToLeader};
use baton_messages::types::Term;
use baton_ports::transport::CallError;
use hashbrown::HashSet;
use openraft::ServerState;
use tokio::time::timeout;

use crate::consensus::members::ask::LeaderError;
use crate::consensus::members::question;
use crate::consensus::members::services::Services;
use crate::consensus::raft::Raft;
use crate::consensus::raft::proposing::write;

impl Handler<ProposeQueue> for Raft {
    type Result = ResponseFuture<Result<(), ProposeError>>;

    fn handle(&mut self, message: ProposeQueue, ctx: &mut Context<Self>) -> Self::Result {
        self.held_records.on_queue_entry(ctx);
        let undecided = Rc::new(());
        let written = self.check_queue_entry(message).map(|(term, entry)| {
            if !entry.added.is_empty() {
                let end = entry.added_before + entry.added.len() as u64;
                self.adding = Some((term, end, Rc::downgrade(&undecided)));
            }
            self.write(term, Command::Queue(entry))
        });
        Box::pin(async move {
            let _undecided = undecided;
            match written?.await? {
                (_, Verdict::Refused(refusal, tip)) => Err(ProposeError::Refused { refusal, tip }),
                (_, Verdict::Committed(_) | Verdict::Recorded | Verdict::Internal) => Ok(()),
            }
        })
    }
}

impl Raft {
    /// Checks an entry against a proposed block that the sequencer has not seen, because that block will precede the
    /// entry in the log. Returns the entry with the term in which to append it.
    fn check_queue_entry(&self, message: ProposeQueue) -> Result<(Term, QueueEntry), ProposeError> {
        let ProposeQueue { checked, mut entry } = message;
        let term = self.notified_leadership.as_ref().map(|leadership| leadership.term).unwrap_or_default();
        if entry.added.is_empty() {
            return Ok((term, entry));
        }
        if let Some(names) = &self.full {
            return Err(ProposeError::NoRoom(names.clone()));
        }
        // The sequencer proposes again after a timeout. On a slow link, its entries would pile up ahead of the blocks.
        // Only a successor, whose number the sequencer bounds, may follow an undecided entry.
        if let Some((earlier, end, undecided)) = &self.adding
            && *earlier == term
            && *end != entry.added_before
            && undecided.strong_count() > 0
        {
            return Err(ProposeError::NoQuorum);
        }
        if let Some(block) = self.proposed.borrow().as_ref().filter(|block| block.height() == checked.next())
        {
            let added: HashSet<_> = entry.added.iter().collect();
            if block.txs().iter().any(|tx| added.contains(tx)) {
                return Err(ProposeError::Refused {
                    refusal: Refusal::OutOfOrder,
                    tip: self.shared.reader().tip(),
                });
            }
            drop(added);
            entry.after = block.hash();
        }
        Ok((term, entry))
    }
}

fn no_leader(reason: impl ToString) -> RelayError {
    RelayError::NoLeader(reason.to_string())
}

pub(crate) async fn send(services: &Services, message: SendToLeader) -> Result<Admitted, RelayError> {
    let SendToLeader { posts, reply_after } = message;
    let shared = &*services.cluster;
    let leader = shared.hint().ok_or_else(|| no_leader(LeaderError::Unknown))?.id;
    if leader == shared.id() {
        return admit(services, posts).await;
    }
    // Until an upgrade is finalized, the leader may know only the other request.
    let question =
        if reply_after == ReplyAfter::Commit && shared.reader().command_version() > PREVIOUS_VERSION {
            question::admit_without_notice(posts)
        } else {
            question::admit(posts)
        };
    // Progress does not extend this call. Its clients stop waiting, and abandoned batches would fill a slow link.
    let within = shared.times.request_timeout;
    let reply = timeout(within, shared.ask_leader(Some(leader), &question)).await;
    reply.map_err(|_| no_leader(CallError::TimedOut(within)))?.map_err(|error| match error {
        LeaderError::Call(_, CallError::TooLarge { bytes, limit }) => RelayError::TooLarge { bytes, limit },
        error => no_leader(error),
    })?
}

/// Admits posts on the leader. Transactions that the reply reports as accepted are in committed entries.
pub(crate) async fn admit(services: &Services, posts: AdmitPosts) -> Result<Admitted, RelayError> {
    let shared = &*services.cluster;
    let led_term = || {
        let view = shared.view().filter(|view| view.state == ServerState::Leader);
        view.map(|view| Term(view.current_term))
            .ok_or_else(|| no_leader(format!("{} is not the leader", shared.own.name)))
    };
    let term = led_term()?;
    let reader = shared.reader();
    let within = shared.times.request_timeout;
    let append = |command| async move {
        let written = timeout(within, write(shared.raft().map_err(no_leader)?, term, command)).await;
        written.map_err(|_| no_leader("the leader has no quorum"))?.map_err(no_leader)
    };
    // A new cluster would otherwise activate its version only at the leader's next heartbeat.
    if reader.command_version() < SHARED_VERSION {
        append(Command::Activate(SHARED_VERSION)).await?;
    }
    // An entry in this term makes the sequencer share its queue, even if the membership is changing.
    if reader.shared_queue_term() != term {
        append(Command::Queue(QueueEntry::default())).await?;
    }
    let results = services.links.admit.send(posts).timeout(within).await;
    let results = results.map_err(|error| no_leader(format!("the leader's queue: {error}")))?;
    // Without other members, the sequencer writes to its local queue again once it has lost the lead.
    if led_term()? != term {
        return Err(no_leader("the leader has changed"));
    }
    let index = reader.applied().map(|(index, _)| index).unwrap_or_default();
    Ok(Admitted { results, index, tip: reader.tip().height })
}
