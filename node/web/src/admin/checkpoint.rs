//! The admin command that writes a checkpoint of the store for `baton backup create`.

use std::path::PathBuf;

use baton_storage::{Store, StoreError};
use tokio::sync::oneshot;

use crate::admin::protocol::{Answer, Kind, Refusal};

/// Writes checkpoints.
#[derive(Clone)]
pub struct Checkpoints {
    pub store: Store,
    /// The directory of the checkpoint. The client removes it.
    pub path: PathBuf,
    /// The node's settings as a configuration file, including those from flags and the environment.
    pub settings: String,
}

baton_ports::debug_with!(Checkpoints { path });

impl Checkpoints {
    pub(super) async fn write(&self) -> Result<Answer, Refusal> {
        let Self { store, path, settings } = self.clone();
        if path.exists() {
            let message = format!("{} exists: another backup is running, or must be removed", path.display());
            return Err(Refusal::new(Kind::InProgress, message));
        }
        on_thread(move || store.checkpoint(&path).map(|()| Answer::Checkpoint { settings })).await
    }
}

/// Runs work on the store on a thread of its own, because the socket shares its threads with Raft.
pub(crate) async fn on_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
) -> Result<T, Refusal> {
    let (sender, receiver) = oneshot::channel();
    let spawned = std::thread::Builder::new().name("admin".into()).spawn(move || {
        // The node may have stopped waiting.
        let _ = sender.send(work());
    });
    spawned.map_err(|error| Refusal::new(Kind::Unavailable, error))?;
    let done = receiver.await.map_err(|error| Refusal::new(Kind::Unavailable, error))?;
    done.map_err(|error| Refusal::new(Kind::Unavailable, error))
}
