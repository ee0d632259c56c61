//! `config/amendments.json`, from which a node without a log takes its amendments.
//!
//! The store has a copy, so that backups and a takeover keep them. The later revision counts.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_messages::amendment::{Amendments, MAX_TOTAL_BYTES};
use baton_ports::signer::files;
use baton_storage::{Reader, Store};
use tracing::{info, warn};

/// Maximum size of the file, in bytes. JSON escapes the quotes of each text.
pub const MAX_FILE_BYTES: u64 = 2 * MAX_TOTAL_BYTES as u64;

/// Interval at which a running node looks for a new file.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the content of a file.
#[must_use]
pub fn encode(amendments: &Amendments) -> Vec<u8> {
    let amendments = Amendments { proposal: None, ..amendments.clone() };
    serde_json::to_vec_pretty(&amendments).expect("amendments are valid JSON")
}

/// Returns the file in a profile, or `None` for a chain without amendments. Each full node counts its own revisions, but
/// all nodes must publish the same bytes.
#[must_use]
pub(crate) fn published(amendments: &Amendments) -> Option<Vec<u8>> {
    let revision = amendments.list.len() as u64;
    (revision > 0).then(|| encode(&Amendments { revision, ..amendments.clone() }))
}

/// Reads the content of a file.
///
/// # Errors
///
/// Returns the reason if it is malformed or too large.
pub fn decode(bytes: &[u8]) -> Result<Amendments, String> {
    let amendments: Amendments = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    if !amendments.is_bounded() {
        return Err(format!("the amendments have more than {MAX_TOTAL_BYTES} bytes"));
    }
    Ok(Amendments { proposal: None, ..amendments })
}

/// Reads a file. A missing one has revision 0.
///
/// # Errors
///
/// Returns an error if the file is unreadable or invalid.
pub fn read(path: &Path) -> Result<Amendments, ExitError> {
    if !path.exists() {
        return Ok(Amendments::default());
    }
    let bytes = files::read_public(path, MAX_FILE_BYTES).map_err(ExitError::config)?;
    decode(&bytes).map_err(|reason| ExitError::config(format!("{}: {reason}", path.display())))
}

/// Returns the amendments with which a node would start.
///
/// # Errors
///
/// Returns an error if the node needs its file, and that is unreadable or invalid.
pub fn of_stopped(home: &Home, store: &Reader) -> Result<Arc<Amendments>, ExitError> {
    let stored = store.amendments();
    if store.applied().is_some() {
        return Ok(stored);
    }
    let file = read(&home.amendments())?;
    Ok(if file.revision > stored.revision { Arc::new(file) } else { stored })
}

/// Gives the store the file's amendments, if they are later.
pub(crate) fn adopt(home: &Home, store: &Store) -> Result<(), ExitError> {
    let file = read(&home.amendments())?;
    let (revision, count) = (file.revision, file.list.len());
    if store.adopt_amendments(file)? {
        info!(revision, count, "took the amendments from config/amendments.json");
    }
    Ok(())
}

/// Calls [`adopt`] whenever the file has changed, and until that succeeds.
pub(crate) async fn follow(home: Home, store: Store) {
    let (mut adopted, mut reported) = (None, None);
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let (home, store) = (home.clone(), store.clone());
        let poll = move || {
            let metadata = home.amendments().metadata().ok();
            let version = metadata.map(|file| (file.ino(), file.ctime(), file.ctime_nsec()));
            (version, if version == adopted { Ok(()) } else { adopt(&home, &store) })
        };
        #[allow(clippy::disallowed_methods, reason = "the simulation has no such file")]
        let Ok((version, result)) = tokio::task::spawn_blocking(poll).await else { return };
        match result {
            Ok(()) => adopted = version,
            Err(error) if reported != version => {
                warn!(%error, "cannot take the new amendments");
                reported = version;
            }
            Err(_) => {}
        }
    }
}
