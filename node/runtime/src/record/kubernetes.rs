//! A vote record in an annotation of a Kubernetes Lease.
//!
//! A write is a `PUT` of the whole object with its `resourceVersion` and `uid`, which the API server compares
//! atomically. `PATCH` is never used, because it succeeds without a version. The Lease's own fields are not
//! used: the server does not enforce them.

mod access;
mod api;
mod kubeconfig;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use baton_messages::sync::{Mutex, MutexGuard};
use baton_ports::vote_store::{Reply, Stored, VoteStore, VoteStoreError};
use reqwest::Method;
use serde_json::{Value, json};

pub(super) use self::access::{Access, Source};
use self::api::Api;
pub(crate) use self::kubeconfig::KubeconfigError;
use super::LeaseName;

/// The annotation that holds the record.
const ANNOTATION: &str = "baton-vote-record";
/// The remedy for a Lease that does not exist.
const CREATE_IT: &str = "create it with contrib/kubernetes-record.yaml";

/// A client for one Lease. Clones share their connections.
#[derive(Clone, Debug)]
pub(super) struct Lease {
    name: LeaseName,
    api: Arc<Api>,
    /// The object from the last reply. A write sends it back, which keeps the labels and annotations of others.
    last: Arc<Mutex<Option<Object>>>,
}

/// A Lease as the API server returned it.
#[derive(Clone, Debug)]
struct Object {
    stored: Stored,
    json: Value,
}

impl Object {
    fn parse(json: Value) -> Result<Self, VoteStoreError> {
        let metadata = &json["metadata"];
        // With an empty version or uid, a write would be unconditional.
        let field = |name: &str| metadata[name].as_str().filter(|text| !text.is_empty()).map(str::to_owned);
        let annotations = &metadata["annotations"];
        let is_lease = json["kind"] == "Lease" && (annotations.is_null() || annotations.is_object());
        let Some((version, uid)) = field("resourceVersion").zip(field("uid")).filter(|_| is_lease) else {
            return Err(VoteStoreError::Invalid("the API server's reply is not a Lease".to_owned()));
        };
        let value = annotations[ANNOTATION].as_str().unwrap_or_default().to_owned();
        Ok(Self { stored: Stored { value, version, uid }, json })
    }

    /// Returns the record if this object is the reply to a write of `value`, and not a stored reply of a proxy.
    fn confirm(self, value: &str) -> Result<Stored, VoteStoreError> {
        if self.stored.value != value {
            return Err(VoteStoreError::Unavailable(
                "the reply to a write lacks the written record".to_owned(),
            ));
        }
        Ok(self.stored)
    }
}

impl Lease {
    pub(super) fn new(name: LeaseName, source: Source) -> Self {
        Self { name, api: Arc::new(Api::new(source)), last: Arc::default() }
    }

    /// Reads the Lease, and writes it back as a dry run.
    pub(super) async fn probe(&self) -> Result<(), VoteStoreError> {
        let missing = || VoteStoreError::Invalid(format!("the Lease does not exist: {CREATE_IT}"));
        let object = self.get().await?.ok_or_else(missing)?;
        match self.api.call(Method::PUT, &format!("{}?dryRun=All", self.path()), Some(&object.json)).await {
            Ok(_) | Err(VoteStoreError::Conflict) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn collection(&self) -> String {
        format!("apis/coordination.k8s.io/v1/namespaces/{}/leases", self.name.namespace)
    }

    fn path(&self) -> String {
        format!("{}/{}", self.collection(), self.name.name)
    }

    fn last(&self) -> MutexGuard<'_, Option<Object>> {
        self.last.lock()
    }

    /// Sends a request, and returns the Lease in the reply, or `None` if the Lease does not exist.
    async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Option<Object>, VoteStoreError> {
        let object = self.api.call(method, path, body).await?.map(Object::parse).transpose()?;
        self.last().clone_from(&object);
        Ok(object)
    }

    /// Reads the Lease. A `GET` without a `resourceVersion` is linearizable.
    async fn get(&self) -> Result<Option<Object>, VoteStoreError> {
        self.call(Method::GET, &self.path(), None).await
    }

    async fn post(self, value: String) -> Result<Stored, VoteStoreError> {
        let metadata = json!({ "name": self.name.name, "annotations": { ANNOTATION: value } });
        let lease = json!({ "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata });
        match self.call(Method::POST, &self.collection(), Some(&lease)).await {
            Ok(Some(object)) => object.confirm(&value),
            Ok(None) | Err(VoteStoreError::Denied(_)) => Err(VoteStoreError::Denied(format!(
                "the Lease does not exist, and this node may not create it: {CREATE_IT}"
            ))),
            Err(error) => Err(error),
        }
    }

    async fn put(self, seen: Stored, value: String) -> Result<Stored, VoteStoreError> {
        let is_seen = |object: &Object| object.stored == seen;
        let last = self.last().clone().filter(is_seen);
        let Object { mut json, .. } = match last {
            Some(object) => object,
            None => self.get().await?.filter(is_seen).ok_or(VoteStoreError::Conflict)?,
        };
        json["metadata"]["annotations"][ANNOTATION] = value.as_str().into();
        // The uid in the body also stops the request from creating a Lease that was deleted.
        let written = self.call(Method::PUT, &self.path(), Some(&json)).await?;
        written.ok_or(VoteStoreError::Conflict)?.confirm(&value)
    }
}

impl VoteStore for Lease {
    fn read(&self) -> Reply<Option<Stored>> {
        let this = self.clone();
        Box::pin(async move { Ok(this.get().await?.map(|object| object.stored)) })
    }

    fn create(&self, value: String) -> Reply<Stored> {
        Box::pin(self.clone().post(value))
    }

    fn replace(&self, seen: &Stored, value: String) -> Reply<Stored> {
        Box::pin(self.clone().put(seen.clone(), value))
    }
}
