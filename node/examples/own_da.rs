//! A node with its own DA layer and a swapped actor. `docs/extend/actors.md` runs it.

use std::io::{self, ErrorKind, Write};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::UNIX_EPOCH;

use async_trait::async_trait;
use baton::DaLayer;
use baton::actors::production::executor::Executor;
use baton::config::{Settings, table};
use baton::exit::ExitError;
use baton::messages::codec;
use baton::messages::da::{Blob, DaError, DaHead, Namespace};
use baton::messages::types::{DaHeight, Timestamp};
use baton::wiring::Wiring;
use bytes::Bytes;

fn main() {
    baton::Program::default().with_da(open).with_wiring(swap).run();
}

/// Wraps the built-in executor. The function could return any actor that handles the same messages.
fn swap(wiring: &mut Wiring) {
    wiring.replace_executor(|setup, grant| {
        eprintln!("my executor starts in term {}", grant.term.0);
        Executor::from_setup(setup, grant)
    });
}

fn open(settings: &Settings) -> Result<Rc<dyn DaLayer>, ExitError> {
    match settings.value(table::DA_ADDRESS).strip_prefix("file://").map(PathBuf::from) {
        Some(path) if path.is_dir() => Ok(Rc::new(Directory(path))),
        _ => Err(ExitError::config("da.address must be file:///DIRECTORY, and that directory must exist")),
    }
}

/// A DA layer in which each submission is a block, and each block a file that is named after its height.
struct Directory(PathBuf);

fn unavailable(error: impl ToString) -> DaError {
    DaError::Unavailable(error.to_string())
}

impl Directory {
    fn height(&self) -> io::Result<u64> {
        let mut height = 0;
        for entry in self.0.read_dir()? {
            height = height.max(entry?.file_name().to_string_lossy().parse().unwrap_or(0));
        }
        Ok(height)
    }

    /// Returns a block's file. The node must be able to tell a future block from a failure.
    fn block(&self, height: DaHeight) -> Result<PathBuf, DaError> {
        let path = self.0.join(height.0.to_string());
        let exists = path.try_exists().map_err(unavailable)?;
        if exists { Ok(path) } else { Err(DaError::FromTheFuture(height.to_string())) }
    }
}

#[async_trait(?Send)]
impl DaLayer for Directory {
    async fn submit(&self, blobs: &[Blob]) -> Result<DaHeight, DaError> {
        let blobs: Vec<_> = blobs.iter().map(|blob| (blob.namespace.0, &blob.data)).collect();
        let mut file = tempfile::NamedTempFile::new_in(&self.0).map_err(unavailable)?;
        file.write_all(&codec::encode(&blobs))
            .and_then(|()| file.as_file().sync_all())
            .map_err(unavailable)?;
        loop {
            let height = self.height().map_err(unavailable)? + 1;
            match file.persist_noclobber(self.0.join(height.to_string())) {
                Ok(_) => return Ok(DaHeight(height)),
                Err(taken) if taken.error.kind() == ErrorKind::AlreadyExists => file = taken.file,
                Err(failed) => return Err(unavailable(failed)),
            }
        }
    }

    async fn get_all(&self, height: DaHeight, namespaces: &[Namespace]) -> Result<Vec<Blob>, DaError> {
        let bytes = std::fs::read(self.block(height)?).map_err(unavailable)?;
        let blobs: Vec<([u8; 29], Bytes)> = codec::decode(&bytes).map_err(unavailable)?;
        let blobs = blobs.into_iter().map(|(name, data)| Blob { namespace: Namespace(name), data });
        Ok(blobs.filter(|blob| namespaces.contains(&blob.namespace)).collect())
    }

    async fn head(&self) -> Result<DaHead, DaError> {
        match self.height().map_err(unavailable)? {
            0 => Ok(DaHead::default()),
            height => self.header(DaHeight(height)).await,
        }
    }

    async fn header(&self, height: DaHeight) -> Result<DaHead, DaError> {
        let written = self.block(height)?.metadata().and_then(|file| file.modified()).map_err(unavailable)?;
        let nanos = written.duration_since(UNIX_EPOCH).map_err(unavailable)?.as_nanos();
        Ok(DaHead { height, time: Timestamp(nanos.try_into().map_err(unavailable)?) })
    }
}
