//! The interface of the store that holds an archive: a bucket, a directory or a web server.

use std::io;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;

/// The cause of a failed read of an object that exists, but is in cold storage.
#[derive(Clone, Copy, Debug, Default, thiserror::Error)]
#[error("the object is in cold storage")]
pub struct ColdObject;

/// Named objects. A name is a relative path with `/`. Errors contain no credential.
#[async_trait]
pub trait Objects: std::fmt::Debug + Send + Sync {
    /// Reads an object, or returns `None` if it does not exist. Fails with `FileTooLarge` above `max_bytes`.
    async fn get(&self, name: &str, max_bytes: usize) -> io::Result<Option<Bytes>>;

    /// Creates or replaces an object atomically. After an error it may still take effect, at any later time.
    async fn put(&self, name: &str, content: Bytes) -> io::Result<()>;

    /// Removes an object, if it exists.
    async fn delete(&self, name: &str) -> io::Result<()>;

    /// Lists the names of all objects below a folder, in any order.
    fn list(&self, folder: &str) -> BoxStream<'static, io::Result<String>>;

    /// Returns whether the last write has shown that the store keeps replaced objects, as under Object Lock.
    fn keeps_versions(&self) -> bool {
        false
    }
}
