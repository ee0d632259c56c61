//! Serves the files of a backup to `baton backup create --remote`: begin -> read each file in parts -> end.
//!
//! There is one download at a time. A client names files only by their place in the listing, which has no private key.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::Body;
use axum::extract::DefaultBodyLimit;
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use axum::routing::{MethodRouter, post};
use baton_base::exit::ExitError;
use baton_messages::control::{Options, Principal};
use baton_messages::sync::{Mutex, MutexGuard};
use bytes::Bytes;
use connectrpc::ConnectError;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until};
use uuid::Uuid;

use super::dispatch::{bad_request, refused};
use super::{Api, MAX_REQUEST_BYTES};
use crate::admin::access::authorise;
use crate::admin::checkpoint::on_thread;
use crate::admin::protocol::{Command, Kind, Refusal};

/// The route, to which a client posts a [`Request`] as JSON.
pub const PATH: &str = "/backup";
/// Size of each part of a file but the last, in bytes.
pub const PART_BYTES: u64 = 4 << 20;
/// Time without a request after which a download ends, and its checkpoint is removed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// A step of a download.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Request {
    /// Writes a checkpoint. The reply is a [`Listing`].
    Begin,
    /// Reads a part of a file. The reply is its bytes.
    Read { id: Uuid, file: usize, offset: u64 },
    /// Removes the checkpoint.
    End { id: Uuid },
}

/// The contents of a download.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Listing {
    pub id: Uuid,
    /// The node's settings as a configuration file.
    pub settings: String,
    /// The names of the settings that are omitted because they may hold credentials.
    pub withheld: Vec<String>,
    /// The path of each file in the backup.
    pub files: Vec<String>,
}

/// The home of a running member. The methods may block.
pub trait Source: Send + Sync + 'static {
    /// Reserves the checkpoint directory. Dropping the result removes the checkpoint.
    ///
    /// # Errors
    ///
    /// Returns an error if another backup is running.
    fn lock(&self) -> Result<Box<dyn Send>, ExitError>;

    /// Returns the path of each file in the backup and on disk, once the checkpoint is written.
    ///
    /// # Errors
    ///
    /// Returns an error if a directory cannot be listed.
    fn files(&self) -> Result<Vec<(String, PathBuf)>, ExitError>;

    /// Returns [`Listing::settings`] and [`Listing::withheld`].
    fn settings(&self) -> (String, Vec<String>);
}

struct Download {
    id: Uuid,
    paths: Vec<PathBuf>,
    expires: Instant,
    _lock: Box<dyn Send>,
}

struct Downloads {
    api: Arc<Api>,
    source: Arc<dyn Source>,
    current: Mutex<Option<Download>>,
}

pub(super) fn route(api: Arc<Api>, source: Arc<dyn Source>) -> MethodRouter {
    let downloads = Arc::new(Downloads { api, source, current: Mutex::default() });
    let handler = |Extension(principal): Extension<Principal>, headers: HeaderMap, body: Bytes| async move {
        // A separate task keeps the lock until the checkpoint is written, even if the client disconnects.
        let reply = tokio::spawn(downloads.serve(principal, body)).await;
        match reply.unwrap_or_else(|error| Err(unavailable(error))) {
            Ok(bytes) => bytes.into_response(),
            Err(error) => error.into_http_response(&headers).map(Body::new),
        }
    };
    post(handler).layer(DefaultBodyLimit::max(MAX_REQUEST_BYTES))
}

impl Downloads {
    async fn serve(self: Arc<Self>, principal: Principal, body: Bytes) -> Result<Vec<u8>, ConnectError> {
        if let Err(refusal) = authorise(&principal, &Command::Checkpoint, &Options::default()) {
            // The command's own refusal is audited and rate-limited.
            self.api.run(&principal, Command::Checkpoint, Options::default()).await?;
            return Err(refused(refusal));
        }
        match serde_json::from_slice(&body).map_err(bad_request)? {
            Request::Begin => serde_json::to_vec(&self.begin(&principal).await?).map_err(unavailable),
            Request::Read { id, file, offset } => {
                let path = self
                    .renew(id, file)
                    .ok_or_else(|| bad_request("the download has ended, or has no such file"))?;
                blocking(move || read_part(&path, offset)).await?.map_err(unavailable)
            }
            Request::End { id } => self.end(id).await.map(|()| vec![]),
        }
    }

    async fn begin(self: Arc<Self>, principal: &Principal) -> Result<Listing, ConnectError> {
        let source = self.source.clone();
        let lock = blocking(move || source.lock()).await?.map_err(unavailable)?;
        self.api.run(principal, Command::Checkpoint, Options::default()).await?;
        let source = self.source.clone();
        let (files, paths) =
            blocking(move || source.files()).await?.map_err(unavailable)?.into_iter().unzip();
        let (id, (settings, withheld)) = (Uuid::new_v4(), self.source.settings());
        *self.current() = Some(Download { id, paths, expires: Instant::now() + IDLE_TIMEOUT, _lock: lock });
        tokio::spawn(async move {
            while let Some(expires) = self.expiry(id).filter(|expires| *expires > Instant::now()) {
                sleep_until(expires).await;
            }
            self.end(id).await
        });
        Ok(Listing { id, settings, withheld, files })
    }

    fn current(&self) -> MutexGuard<'_, Option<Download>> {
        self.current.lock()
    }

    fn expiry(&self, id: Uuid) -> Option<Instant> {
        self.current().as_ref().filter(|download| download.id == id).map(|download| download.expires)
    }

    /// Extends a download, and returns the path of one of its files.
    fn renew(&self, id: Uuid, file: usize) -> Option<PathBuf> {
        let mut current = self.current();
        let download = current.as_mut().filter(|download| download.id == id)?;
        download.expires = Instant::now() + IDLE_TIMEOUT;
        download.paths.get(file).cloned()
    }

    async fn end(&self, id: Uuid) -> Result<(), ConnectError> {
        let ended = self.current().take_if(|download| download.id == id);
        blocking(move || drop(ended)).await
    }
}

fn read_part(path: &Path, offset: u64) -> std::io::Result<Vec<u8>> {
    let (mut file, mut part) = (File::open(path)?, vec![]);
    file.seek(SeekFrom::Start(offset))?;
    file.take(PART_BYTES).read_to_end(&mut part)?;
    Ok(part)
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, ConnectError> {
    on_thread(move || Ok(work())).await.map_err(refused)
}

fn unavailable(error: impl ToString) -> ConnectError {
    refused(Refusal::new(Kind::Unavailable, error))
}
