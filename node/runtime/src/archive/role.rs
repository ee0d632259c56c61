//! A bucket at `archive.endpoint` without configured credentials: it is either public, or needs the machine's role.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use baton_ports::archive::Objects;
use bytes::Bytes;
use futures::stream::BoxStream;

use super::Store;

/// Sends anonymous requests until the server denies one that the role may make.
#[derive(Debug)]
pub(super) struct Fallback {
    anonymous: Store,
    role: Store,
    needs_role: AtomicBool,
}

impl Fallback {
    pub(super) fn new(anonymous: Store, role: Store) -> Self {
        Self { anonymous, role, needs_role: AtomicBool::new(false) }
    }

    /// Runs one or both forms of a request.
    async fn either<T: Send>(
        &self,
        anonymous: impl Future<Output = io::Result<T>>,
        signed: impl Future<Output = io::Result<T>>,
    ) -> io::Result<T> {
        if self.needs_role.load(Ordering::Relaxed) {
            let reply = signed.await;
            // A gateway may have denied the anonymous request, so the choice must not be final.
            if reply.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied) {
                self.needs_role.store(false, Ordering::Relaxed);
            }
            return reply;
        }
        let denied = match anonymous.await {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => error,
            reply => return reply,
        };
        let reply = signed.await.map_err(|error| {
            io::Error::new(error.kind(), format!("{denied}; with the machine's role: {error}"))
        })?;
        self.needs_role.store(true, Ordering::Relaxed);
        Ok(reply)
    }
}

#[async_trait]
impl Objects for Fallback {
    async fn get(&self, name: &str, max_bytes: usize) -> io::Result<Option<Bytes>> {
        self.either(self.anonymous.get(name, max_bytes), self.role.get(name, max_bytes)).await
    }

    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        self.either(self.anonymous.put(name, content.clone()), self.role.put(name, content)).await
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        self.either(self.anonymous.delete(name), self.role.delete(name)).await
    }

    fn keeps_versions(&self) -> bool {
        self.anonymous.keeps_versions() || self.role.keeps_versions()
    }

    fn list(&self, folder: &str) -> BoxStream<'static, io::Result<String>> {
        // A listing follows an upload, which has settled the choice.
        let store = if self.needs_role.load(Ordering::Relaxed) { &self.role } else { &self.anonymous };
        store.list(folder)
    }
}
