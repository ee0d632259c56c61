//! Holds back the notes on DA submissions while another entry is expected soon, so that they share its round.
//!
//! A held note is dropped if its submitter stops. Otherwise the log could announce blobs that are never sent, and the
//! next submitter would wait for them. A dropped result is harmless, because the next submitter searches DA.

use std::time::Duration;

use actix::dev::{MessageResponse, OneshotSender};
use actix::{Context, ResponseFuture};
use baton_messages::command::{Command, DaNote, Lane, NoteEntry};
use baton_messages::facts::Fact;
use baton_messages::raft::{ProposeError, Record};
use baton_storage::Submitting;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::Raft;
use crate::support::timer::Timer;

/// Time after a queue entry during which another one is expected.
const BUSY_FOR: Duration = Duration::from_millis(50);
/// Longest interval between blocks at which a note waits for the next block. A submission has up to three notes in a
/// row, and each delays finality.
const MAX_BLOCK_INTERVAL: Duration = Duration::from_millis(150);

#[derive(Debug, Default)]
pub(super) struct HeldRecords {
    /// The time by which another entry is expected.
    expected_by: Option<Instant>,
    last_block: Option<Instant>,
    /// Dropping a sender releases its record. Each lane has at most two records in flight.
    held: Vec<oneshot::Sender<()>>,
    timer: Option<Timer>,
}

impl HeldRecords {
    /// Returns a receiver that ends when a record may be appended. Held records keep their order.
    pub(super) fn turn(&mut self, can_wait: bool, ctx: &mut Context<Raft>) -> oneshot::Receiver<()> {
        let (hold, released) = oneshot::channel();
        let wait = self.expected_by.map_or(Duration::ZERO, |by| by.saturating_duration_since(Instant::now()));
        if can_wait && !(wait.is_zero() && self.held.is_empty()) {
            self.held.push(hold);
            self.timer.get_or_insert_with(|| {
                Timer::start(ctx, wait, |raft: &mut Raft, ctx| raft.held_records.release(ctx))
            });
        }
        released
    }

    pub(super) fn on_queue_entry(&mut self, ctx: &mut Context<Raft>) {
        self.expected_by = self.expected_by.max(Some(Instant::now() + BUSY_FOR));
        self.release(ctx);
    }

    /// Expects the next block only after an empty one, because waiting would lower DA's throughput under load.
    pub(super) fn on_block(&mut self, is_empty: bool, ctx: &mut Context<Raft>) {
        let now = Instant::now();
        let interval = self.last_block.replace(now).map_or(Duration::MAX, |last| now - last);
        if is_empty && interval <= MAX_BLOCK_INTERVAL {
            self.expected_by = self.expected_by.max(Some(now + interval + interval / 4));
        }
        self.release(ctx);
    }

    fn release(&mut self, ctx: &mut Context<Raft>) {
        self.held.clear();
        if let Some(timer) = self.timer.take() {
            timer.cancel(ctx);
        }
    }
}

/// Returns whether the command is a note that may be held. `submitting` returns the state of a lane in the log.
pub(super) fn can_wait(command: &Command, submitting: impl Fn(Lane) -> Submitting) -> bool {
    match command {
        Command::Submitted(_) | Command::Included(_) => true,
        // A second announcement can withdraw a refused submission, which the next leader would wait for. A deadline
        // shares the round of its announcement.
        Command::Note(NoteEntry { lane, note: DaNote::Submitting(_), .. })
        | Command::Fact(Fact::Deadline(lane, Some(_))) => submitting(*lane) == Submitting::No,
        _ => false,
    }
}

type Reply = Result<(), ProposeError>;

/// The reply to [`Record`]: the write of the entry, which begins at its turn unless the caller has stopped waiting.
pub struct Recording {
    pub(super) turn: oneshot::Receiver<()>,
    pub(super) write: ResponseFuture<Reply>,
}

impl MessageResponse<Raft, Record> for Recording {
    fn handle(self, _: &mut Context<Raft>, caller: Option<OneshotSender<Reply>>) {
        actix::spawn(async move {
            let Some(mut caller) = caller else {
                let _ = self.turn.await;
                return drop(self.write.await);
            };
            tokio::select! {
                biased;
                _ = self.turn => drop(caller.send(self.write.await)),
                () = caller.closed() => {}
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::command::Submitted;
    use baton_messages::types::{DaHeight, Height};

    use super::*;

    #[test]
    fn only_the_notes_of_a_first_attempt_can_wait() {
        let lane = Lane::Data;
        let at = Height(3);
        let da_height = DaHeight(7);
        let noting = |note| Command::Note(NoteEntry { lane, blocks: (at, at), note });
        let idle = Submitting::No;
        let open = Submitting::Since(da_height);
        for (command, submitting, expected) in [
            (noting(DaNote::Submitting(da_height)), idle, true),
            (Command::Submitted(Submitted { lane, from: at, to: at, da_height }), open, true),
            (Command::Included(at), idle, true),
            (noting(DaNote::Submitting(da_height)), open, false),
            (noting(DaNote::SubmittingAgain(da_height)), idle, false),
            (noting(DaNote::Lost), idle, false),
            (Command::Fact(Fact::Pause(None)), idle, false),
        ] {
            assert_eq!(can_wait(&command, |_| submitting), expected, "{command}");
        }
    }
}
