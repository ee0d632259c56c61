//! A vote record in an etcd key, written by transactions that compare the key's revisions.
//!
//! The client uses gRPC, because etcd's JSON gateway ignores the name in a client certificate, and so cannot
//! enforce permissions per key.

mod endpoints;
mod wire;

use std::sync::Arc;

use baton_ports::vote_store::{Reply, Stored, VoteStore, VoteStoreError};

pub(super) use self::endpoints::inspect;
use self::endpoints::{Endpoints, Repeat};
use self::wire::{
    Compare, PutRequest, RangeRequest, RangeResponse, RequestOp, ResponseHeader, TxnRequest, TxnResponse,
};
use super::{EtcdKey, EtcdTls};

/// A client for one key. Clones share their connection.
#[derive(Clone, Debug)]
pub(super) struct Etcd {
    key: String,
    endpoints: Arc<Endpoints>,
}

impl Etcd {
    pub(super) fn new(EtcdKey { endpoints, key }: EtcdKey, tls: Option<EtcdTls>) -> Self {
        Self { key, endpoints: Arc::new(Endpoints::new(endpoints, tls)) }
    }

    /// Sends a write whose condition never holds. etcd checks the permissions to read and write first.
    pub(super) async fn probe(&self) -> Result<(), VoteStoreError> {
        // Unlike a write, a read moves past an endpoint that hangs.
        self.clone().get().await?;
        match self.put_if(vec![Compare::created_at(&self.key, -1)], "").await {
            Ok(_) | Err(VoteStoreError::Conflict) => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn get(self) -> Result<Option<Stored>, VoteStoreError> {
        let request = RangeRequest { key: self.key.into_bytes() };
        let RangeResponse { header, kvs } = self.endpoints.call(wire::RANGE, request, Repeat::Always).await?;
        let header = header.ok_or_else(no_header)?;
        let Some(found) = kvs.into_iter().next() else { return Ok(None) };
        let value = String::from_utf8(found.value).map_err(|_| {
            VoteStoreError::Invalid("the key holds binary data, not a vote record".to_owned())
        })?;
        Ok(Some(Stored {
            value,
            version: found.mod_revision.to_string(),
            uid: uid(&header, found.create_revision),
        }))
    }

    /// Writes `value` if all conditions hold. Returns the header, which has the revision of the write.
    async fn put_if(&self, compare: Vec<Compare>, value: &str) -> Result<ResponseHeader, VoteStoreError> {
        let put = PutRequest { key: self.key.clone().into_bytes(), value: value.into() };
        let request = TxnRequest { compare, success: vec![RequestOp { put: Some(put) }] };
        let TxnResponse { header, succeeded } =
            self.endpoints.call(wire::TXN, request, Repeat::IfUnsent).await?;
        let header = header.ok_or_else(no_header)?;
        if succeeded { Ok(header) } else { Err(VoteStoreError::Conflict) }
    }

    async fn put_new(self, value: String) -> Result<Stored, VoteStoreError> {
        let header = self.put_if(vec![Compare::created_at(&self.key, 0)], &value).await?;
        Ok(Stored { value, version: header.revision.to_string(), uid: uid(&header, header.revision) })
    }

    async fn put_over(self, seen: Stored, value: String) -> Result<Stored, VoteStoreError> {
        let revision = |text: &str| text.parse::<i64>().map_err(|_| VoteStoreError::Conflict);
        let created = revision(seen.uid.rsplit('/').next().unwrap_or_default())?;
        // An etcd that was restored from a backup issues its revisions again, so compare the value too.
        let unchanged = vec![
            Compare::created_at(&self.key, created),
            Compare::modified_at(&self.key, revision(&seen.version)?),
            Compare::has_value(&self.key, seen.value.as_bytes()),
        ];
        let header = self.put_if(unchanged, &value).await?;
        Ok(Stored { value, version: header.revision.to_string(), uid: uid(&header, created) })
    }
}

/// Returns a key's uid. It includes the id of the etcd cluster, which most restores from a backup change.
fn uid(header: &ResponseHeader, create_revision: i64) -> String {
    format!("{:x}/{create_revision}", header.cluster_id)
}

fn no_header() -> VoteStoreError {
    VoteStoreError::Invalid("the server's reply is not from etcd".to_owned())
}

impl VoteStore for Etcd {
    fn read(&self) -> Reply<Option<Stored>> {
        Box::pin(self.clone().get())
    }

    fn create(&self, value: String) -> Reply<Stored> {
        Box::pin(self.clone().put_new(value))
    }

    fn replace(&self, seen: &Stored, value: String) -> Reply<Stored> {
        Box::pin(self.clone().put_over(seen.clone(), value))
    }
}
