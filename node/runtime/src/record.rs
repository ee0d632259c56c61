//! The stores for the third vote of a cluster with two machines: a Kubernetes Lease or an etcd key.
//!
//! The clients only read and compare-and-set one short text. Raft's rules are applied by their caller.
//! Credentials are read again while the node runs, so they can be renewed without a restart.

mod credentials;
mod deadlines;
mod etcd;
mod failure;
#[cfg(test)]
mod gateway_tests;
mod kubernetes;
mod location;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use baton_base::exit::ExitError;
use baton_ports::vote_store::{ThirdVote, VoteStore, VoteStoreError, VoteStores};

pub(crate) use self::credentials::CredentialsError;
use self::etcd::Etcd;
use self::kubernetes::{Lease, Source};
pub(crate) use self::location::{EtcdKey, LeaseName, Location, LocationError};
use crate::config::cluster::is_loopback;

/// Timeout of one call to a store, including the connection.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// The settings `raft.record.*`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// The record that a leader adds to a cluster of two voters.
    pub location: Option<Location>,
    /// The kubeconfig file. With `None`, the pod's service account is used.
    pub kubeconfig: Option<PathBuf>,
    /// The context to use instead of the kubeconfig's current one.
    pub context: Option<String>,
    /// The certificates for etcd. With `None`, all endpoints must be loopback addresses.
    pub etcd_tls: Option<EtcdTls>,
}

/// The PEM files for connections to etcd.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdTls {
    /// The authorities that sign etcd's certificates.
    pub ca: PathBuf,
    /// The client certificate and its private key.
    pub identity: Option<(PathBuf, PathBuf)>,
}

impl Settings {
    /// Returns the configured address and the clients, for the Raft actor.
    #[must_use]
    pub(crate) fn third_vote(&self) -> ThirdVote {
        let address = self.location.as_ref().map(Location::to_string);
        ThirdVote { address, stores: Some(Arc::new(self.clone())) }
    }

    /// Checks the credentials for the configured record, without connecting.
    ///
    /// # Errors
    ///
    /// Returns an error with exit code 78 if a file is missing or invalid, or if a remote etcd would have no TLS.
    pub fn check(&self) -> Result<(), ExitError> {
        let checked = match &self.location {
            Some(Location::Kubernetes(_)) => self.kubernetes().and_then(|source| source.check()),
            Some(Location::Etcd(key)) => match &self.etcd_tls {
                Some(tls) => tls.connector().map(drop),
                None => self.etcd(key.clone()).map(drop),
            },
            None => Ok(()),
        };
        checked.map_err(|error| ExitError::config(format!("raft.record: {error}")))
    }

    /// Checks that the store lets this node read and write the configured record. Changes nothing.
    ///
    /// A member that may only read looks healthy until it needs the record's vote.
    ///
    /// # Errors
    ///
    /// Returns an error if the store is unavailable or denies access, or if the Lease does not exist.
    pub async fn probe(&self) -> Result<(), VoteStoreError> {
        match &self.location {
            Some(Location::Kubernetes(name)) => Lease::new(name.clone(), self.kubernetes()?).probe().await,
            Some(Location::Etcd(key)) => self.etcd(key.clone())?.probe().await,
            None => Ok(()),
        }
    }

    /// Creates a client. The address may come from the membership, so a check of the settings is not enough.
    fn etcd(&self, key: EtcdKey) -> Result<Etcd, CredentialsError> {
        if self.etcd_tls.is_none() && !key.endpoints.iter().all(|endpoint| is_loopback(endpoint)) {
            return Err(CredentialsError::NoAuthority);
        }
        Ok(Etcd::new(key, self.etcd_tls.clone()))
    }

    fn kubernetes(&self) -> Result<Source, CredentialsError> {
        match &self.kubeconfig {
            Some(path) => Ok(Source::Kubeconfig { path: path.clone(), context: self.context.clone() }),
            None => Source::of_pod(),
        }
    }
}

impl VoteStores for Settings {
    fn open(&self, address: &str) -> Result<Arc<dyn VoteStore>, VoteStoreError> {
        let invalid = |error| VoteStoreError::Invalid(format!("invalid address of the record: {error}"));
        Ok(match address.parse::<Location>().map_err(invalid)? {
            Location::Kubernetes(name) => Arc::new(Lease::new(name, self.kubernetes()?)),
            Location::Etcd(key) => Arc::new(self.etcd(key)?),
        })
    }
}
