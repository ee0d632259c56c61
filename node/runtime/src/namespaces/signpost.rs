//! Shows in a chain's former namespace that the chain has continued elsewhere.
//!
//! A disk from before `baton da move` reads only that namespace, and would take its own tip for the end of the chain
//! (ADR 55). So each moved member copies a later header there.

use std::collections::BTreeSet;
use std::error::Error;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use baton_actors::support::log_throttle::LogThrottle;
use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_messages::chain::DaHeaderEnvelope;
use baton_messages::command::Lane;
use baton_messages::da::{Blob, Namespace};
use baton_messages::types::Height;
use baton_ports::da::DaLayer;
use baton_ports::signer::files::{Overwrite, read_public, write_private};
use baton_storage::Store;
use tracing::{info, warn};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// Maximum number of namespaces that a restore takes from the archive. Each costs a submission.
const MAX_ARCHIVED: usize = 8;
const MAX_FILE_BYTES: u64 = 1 << 20;

/// The copies that are due: a former namespace, and the height of a header for it.
type Due = Vec<(String, u64)>;

/// Returns the file with the copies that are due.
#[must_use]
pub fn path(home: &Home) -> PathBuf {
    home.data().join("moved.json")
}

fn read(home: &Home) -> Result<Due, Box<dyn Error>> {
    if path(home).exists() {
        Ok(serde_json::from_slice(&read_public(&path(home), MAX_FILE_BYTES)?)?)
    } else {
        Ok(vec![])
    }
}

fn write(home: &Home, due: &Due) -> Result<(), Box<dyn Error>> {
    Ok(write_private(&path(home), &serde_json::to_vec(due)?, Overwrite::Replace)?)
}

/// Records that a stopped member's chain leaves the namespace `former`.
///
/// # Errors
///
/// Returns an error if the record cannot be read or written.
pub fn plan(home: &Home, store: &Store, former: &str) -> Result<(), ExitError> {
    let end = store.log().highest_block().unwrap_or_default().max(store.reader().tip().height);
    let planned = read(home).and_then(|mut due| {
        due.push((former.to_owned(), end.next().0));
        write(home, &due)
    });
    planned.map_err(|error| ExitError::other(format!("{}: {error}", path(home).display())))
}

/// Returns the former namespaces whose copy is due. [`post`] reports an unreadable file.
pub(crate) fn due(home: &Home) -> Vec<String> {
    read(home).unwrap_or_default().into_iter().map(|(former, _)| former).collect()
}

/// Plans the due copies of a backup and an archive with the restored node's `first` block, whose place on DA it will know.
pub(crate) fn restore(home: &Home, archived: &[String], first: Height) -> Result<(), ExitError> {
    let all: BTreeSet<_> = due(home).into_iter().chain(archived.iter().take(MAX_ARCHIVED).cloned()).collect();
    if all.is_empty() {
        return Ok(());
    }
    write(home, &all.into_iter().map(|former| (former, first.0)).collect())
        .map_err(|error| ExitError::other(format!("{}: {error}", path(home).display())))
}

/// Makes the planned copies, each as soon as its header is on DA.
pub(crate) async fn post(home: Home, store: Store, da: Rc<dyn DaLayer>) {
    let mut throttle = LogThrottle::default();
    while let Err(error) = post_all(&home, &store, &*da).await {
        if throttle.should_log(&error.to_string()) {
            warn!(%error, "failed to post a header to the chain's former namespace: retrying");
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

async fn post_all(home: &Home, store: &Store, da: &dyn DaLayer) -> Result<(), Box<dyn Error>> {
    let (mut due, reader) = (read(home)?, store.reader());
    while let Some((former, height)) = due.pop() {
        while reader.da_progress().headers.0 < height {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        // Any later header shows as well that the chain has continued.
        let height = if height < reader.first_header().0 { reader.da_progress().headers.0 } else { height };
        let (place, hash) = (reader.da_height(Lane::Header, Height(height))?, reader.hash(Height(height))?);
        let (place, namespaces) = place.zip(store.namespaces()?).ok_or("its place on DA is unknown")?;
        let is_header = |blob: &Blob| {
            let signed = DaHeaderEnvelope::decode(&blob.data).map(|envelope| envelope.signed);
            signed.is_ok_and(|signed| Some(signed.header.hash()) == hash && signed.verify_signer().is_ok())
        };
        let blobs = da.get_all(place, &[Namespace::of(&namespaces.header)]).await?;
        let blob = blobs.into_iter().find(is_header).ok_or("the DA node lacks it")?;
        da.submit(&[Blob { namespace: Namespace::of(&former), ..blob }]).await?;
        write(home, &due)?;
        info!(height, namespace = former, "posted a header to the chain's former namespace");
    }
    Ok(())
}
