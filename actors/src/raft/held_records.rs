//! Holds back the results of DA submissions while clients keep the log busy, so that they share the next entry's round.
//!
//! The announcement of a submission is never held. Its submitter might stop meanwhile, and the next leader would then
//! wait for blobs that were never sent.

use std::time::Duration;

use actix::Context;
use baton_messages::command::{Command, DaNote};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::Raft;
use crate::timer::Timer;

/// Time after a queue entry during which another one is expected.
const BUSY_FOR: Duration = Duration::from_millis(50);

#[derive(Debug, Default)]
pub(super) struct HeldRecords {
    busy_until: Option<Instant>,
    /// Dropping a sender releases its record. Each lane has at most two records in flight.
    held: Vec<oneshot::Sender<()>>,
    timer: Option<Timer>,
}

impl HeldRecords {
    /// Returns a future that ends when the command may be appended. Held commands keep their order.
    pub(super) fn turn(
        &mut self,
        command: &Command,
        ctx: &mut Context<Raft>,
    ) -> impl Future<Output = ()> + use<> {
        let (hold, released) = oneshot::channel();
        let wait =
            self.busy_until.map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now()));
        if is_result(command) && !(wait.is_zero() && self.held.is_empty()) {
            self.held.push(hold);
            self.timer.get_or_insert_with(|| {
                Timer::start(ctx, wait, |raft: &mut Raft, ctx| raft.held_records.release(ctx))
            });
        }
        async move { released.await.unwrap_or_default() }
    }

    pub(super) fn on_queue_entry(&mut self, ctx: &mut Context<Raft>) {
        self.busy_until = Some(Instant::now() + BUSY_FOR);
        self.release(ctx);
    }

    pub(super) fn release(&mut self, ctx: &mut Context<Raft>) {
        self.held.clear();
        if let Some(timer) = self.timer.take() {
            timer.cancel(ctx);
        }
    }
}

const fn is_result(command: &Command) -> bool {
    match command {
        // A range with a real DA height decodes as this note.
        Command::Submitted(range) => matches!(range.note(), DaNote::Moved(_)),
        Command::Included(_) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::command::{Lane, Submitted};
    use baton_messages::types::{DaHeight, Height};

    use super::*;

    #[test]
    fn results_are_held_and_announcements_are_not() {
        let (lane, at, da_height) = (Lane::Data, Height(3), DaHeight(7));
        assert!(is_result(&Command::Submitted(Submitted { lane, from: at, to: at, da_height })));
        assert!(is_result(&Command::Included(at)));
        for note in [DaNote::Submitting(da_height), DaNote::SubmittingAgain(da_height), DaNote::Lost] {
            assert!(!is_result(&Command::Submitted(Submitted::noting(lane, (at, at), note))), "{note:?}");
        }
    }
}
