//! Interface to the store that holds the third vote of a cluster with two machines (ADR 35).
//!
//! The store is a Kubernetes Lease or an etcd key. It keeps one short text, the *vote record*, and does not
//! interpret it. The members read the record, apply Raft's rules, and write it with compare-and-set.
//!
//! An implementation sends one request per call, and neither retries nor caches. The caller enforces the
//! timeout by dropping the future.

use std::fmt::Debug;
use std::sync::Arc;

use futures::future::BoxFuture;

/// An object in the store, as one request found or left it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The record: one line of ASCII. Empty if the object exists without one, such as a Lease that an operator
    /// has just created.
    pub value: String,
    /// Changes with every write: `metadata.resourceVersion` or `mod_revision`. Compared only for equality.
    pub version: String,
    /// Changes when the object is deleted and created again: `metadata.uid` or `create_revision`.
    pub uid: String,
}

/// The reason why a request to the store failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VoteStoreError {
    /// The object already exists, has changed or was deleted. Nothing was written.
    #[error("the record has changed since it was read")]
    Conflict,
    /// The store cannot be reached or reports a temporary failure. A write may still take effect.
    #[error("the store is unavailable: {0}")]
    Unavailable(String),
    /// The store rejects this node's credentials, or they lack a permission. Nothing was written.
    #[error("the store denies access: {0}")]
    Denied(String),
    /// The address, the local credentials or the store's reply cannot be used.
    #[error("{0}")]
    Invalid(String),
}

/// The result of a request to the store.
pub type Reply<T> = BoxFuture<'static, Result<T, VoteStoreError>>;

/// One object in a linearizable store.
pub trait VoteStore: Debug + Send + Sync + 'static {
    /// Returns the object, or `None` if it does not exist. The result reflects every write that completed
    /// before the call.
    fn read(&self) -> Reply<Option<Stored>>;

    /// Creates the object. Fails with [`VoteStoreError::Conflict`] if it exists.
    fn create(&self, value: String) -> Reply<Stored>;

    /// Replaces the record if the object still has the version and the uid of `seen`. Otherwise fails with
    /// [`VoteStoreError::Conflict`]. Never creates the object.
    fn replace(&self, seen: &Stored, value: String) -> Reply<Stored>;
}

/// Provides the clients for the addresses of vote records.
pub trait VoteStores: Debug + Send + Sync + 'static {
    /// Returns a client for `address`, such as `etcd://host:2379/key`, without connecting.
    ///
    /// The address comes from the membership, so it can differ from this node's setting.
    ///
    /// # Errors
    ///
    /// Returns [`VoteStoreError::Invalid`] if the address or this node's credentials cannot be used. The caller
    /// reports the error and calls again later.
    fn open(&self, address: &str) -> Result<Arc<dyn VoteStore>, VoteStoreError>;
}

/// A node's access to vote records.
#[derive(Clone, Debug, Default)]
pub struct ThirdVote {
    /// The configured address. A leader adds this record to a membership that has two voters and no record.
    pub address: Option<String>,
    /// The clients. Without them, this node cannot use a record.
    pub stores: Option<Arc<dyn VoteStores>>,
}
