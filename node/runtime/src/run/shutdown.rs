//! Shuts a node down after a signal, an operator's stop command or an integrity error.

use std::time::Duration;

use actix::{Actor, Context, Handler, Recipient};
use baton_base::exit::ExitError;
use baton_base::failpoints;
use baton_messages::supervisor::{IntegrityStop, Shutdown};
use baton_storage::Store;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Notify, oneshot};
use tracing::{error, info, warn};

use crate::app::ServerStop;

/// Timeout for stopping the actors, including the hand-off.
///
/// The service manager kills the process after 30 seconds. All timeouts of a stop, including those of the HTTP servers
/// and of the exit, must add up to less.
const PARTS_WITHIN: Duration = Duration::from_secs(14);
/// The part of `PARTS_WITHIN` that the app's server has to hand its clients' state over.
const APP_WITHIN: Duration = Duration::from_secs(2);
/// Further time that the actors share, so that each can stop even if earlier ones have used up `PARTS_WITHIN`.
const PARTS_GRACE: Duration = Duration::from_secs(3);
/// Timeout for closing the store.
const CLOSE_WITHIN: Duration = Duration::from_secs(5);

/// An actor that logs every integrity error and forwards the first one to the main task.
pub(super) struct Alarm(Option<oneshot::Sender<String>>);

impl Alarm {
    /// Returns the actor and the channel that receives the error's reason.
    pub(super) fn new() -> (Self, oneshot::Receiver<String>) {
        let (alarm, alarmed) = oneshot::channel();
        (Self(Some(alarm)), alarmed)
    }
}

impl Actor for Alarm {
    type Context = Context<Self>;
}

impl Handler<IntegrityStop> for Alarm {
    type Result = ();

    fn handle(&mut self, message: IntegrityStop, _: &mut Context<Self>) {
        error!(reason = %message.reason, "integrity error: stopping; do not restart, manual intervention required");
        if let Some(alarm) = self.0.take() {
            let _ = alarm.send(message.reason);
        }
    }
}

/// The signals that stop the node cleanly. Their handlers are installed before anything is opened.
pub(super) struct Signals {
    terminate: tokio::signal::unix::Signal,
    interrupt: tokio::signal::unix::Signal,
}

impl Signals {
    pub(super) fn listen() -> Result<Self, ExitError> {
        let terminate = signal(SignalKind::terminate()).map_err(ExitError::other)?;
        let interrupt = signal(SignalKind::interrupt()).map_err(ExitError::other)?;
        Ok(Self { terminate, interrupt })
    }

    pub(super) async fn next(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => info!("received SIGTERM: stopping"),
            _ = self.interrupt.recv() => info!("received SIGINT: stopping"),
        }
    }

    /// Waits for a signal, a stop command, an integrity error, or the refusal of a new node.
    pub(super) async fn wait_for_stop(
        mut self,
        alarmed: oneshot::Receiver<String>,
        stop_requested: &Notify,
        refused: impl Future<Output = ExitError>,
    ) -> Result<(), ExitError> {
        tokio::select! {
            biased;
            error = refused => Err(error),
            Ok(reason) = alarmed => Err(ExitError::integrity(reason)),
            () = self.next() => Ok(()),
            () = stop_requested.notified() => {
                info!("received a stop command: stopping");
                Ok(())
            }
        }
    }
}

/// Stops the given actors in order, producers before Raft. Nothing is written to the store afterwards.
pub(super) async fn stop(parts: &[Recipient<Shutdown>]) {
    stop_before(tokio::time::Instant::now() + PARTS_WITHIN, parts).await;
}

/// Like `stop`, but the app's server first hands its clients' state to the other members.
pub(super) async fn hand_over_and_stop(server: &ServerStop, parts: &[Recipient<Shutdown>]) {
    let until = tokio::time::Instant::now() + PARTS_WITHIN;
    if tokio::time::timeout(APP_WITHIN, server.hand_over()).await.is_err() {
        info!("filters were not handed over in time: they continue from their copies");
    }
    stop_before(until, parts).await;
}

async fn stop_before(until: tokio::time::Instant, parts: &[Recipient<Shutdown>]) {
    let share = PARTS_GRACE / u32::try_from(parts.len().max(1)).unwrap_or(u32::MAX);
    for part in parts {
        let left = until.saturating_duration_since(tokio::time::Instant::now()).max(share);
        if let Err(error) = part.send(Shutdown).timeout(left).await {
            warn!(%error, "an actor did not stop in time: continuing without it");
        }
    }
}

/// Closes the store, or abandons it if the disk hangs.
pub(super) async fn close(store: &Store) {
    failpoints::pass("node.before_close");
    // Close on a separate thread, so that a hanging disk cannot prevent the process from exiting with the
    // intended code.
    let (closed, close) = (store.clone(), oneshot::channel());
    let closing = std::thread::Builder::new().name("close".to_owned()).spawn(move || {
        closed.close();
        let _ = close.0.send(());
    });
    if closing.is_ok() && tokio::time::timeout(CLOSE_WITHIN, close.1).await.is_err() {
        warn!("the store did not close in time: ending the process anyway");
    }
    failpoints::pass("node.after_close");
}

#[cfg(test)]
mod tests {
    use baton_base::exit::EXIT_TIMEOUT;

    use super::*;
    use crate::run::ports::END_WITHIN;

    #[tokio::test(start_paused = true)]
    async fn a_stop_of_hanging_actors_ends_before_the_units_limit() {
        let (address, _unread) =
            actix::dev::channel::channel::<baton_actors::leadership::supervisor::Supervisor>(16);
        let began = tokio::time::Instant::now();
        stop(&vec![actix::Addr::new(address).recipient(); 9]).await;
        let unit = include_str!("../../../../contrib/baton.service");
        let limit = unit.lines().find_map(|line| line.strip_prefix("TimeoutStopSec=")?.parse().ok()).unwrap();
        assert!(began.elapsed() > PARTS_WITHIN);
        assert!(began.elapsed() + CLOSE_WITHIN + END_WITHIN + EXIT_TIMEOUT < Duration::from_secs(limit));
    }
}
