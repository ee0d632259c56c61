//! The private pool: a client finds a pending transaction only by its hash.
//!
//! Whatever lists pending transactions or their hashes takes the pool from `listable_pool`. That includes the `pending`
//! block, and with it every method that accepts this tag. An external Ethereum client gets no transaction before its
//! block, so none of its methods or peers can show one.
//!
//! The pending nonce, the pool's size and the suggested tip stay public, because wallets and monitors need them.

use alloy_primitives::B256;
use baton_evm_engine::pool::Pool;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::watch;

use super::error::RpcError;
use super::gateway::Gateway;
use super::{Api, Server};

/// The clients that can read a pending transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Visibility {
    /// All clients.
    Public,
    /// The clients that know its hash.
    Private,
}

/// A visibility that can change while the node runs. Clones share it.
#[derive(Clone, Debug)]
pub struct SharedVisibility(watch::Sender<Visibility>);

impl From<Visibility> for SharedVisibility {
    fn from(visibility: Visibility) -> Self {
        Self(watch::Sender::new(visibility))
    }
}

impl SharedVisibility {
    #[must_use]
    pub fn get(&self) -> Visibility {
        *self.0.borrow()
    }

    /// Sets the visibility, and returns the previous one.
    pub fn replace(&self, visibility: Visibility) -> Visibility {
        self.0.send_replace(visibility)
    }

    /// Waits until the pool is public.
    pub async fn opened(&self) {
        // This handle keeps the channel open.
        let _ = self.0.subscribe().wait_for(|visibility| *visibility == Visibility::Public).await;
    }

    /// Returns an error if the pool is private. Filters and subscriptions call this for every event, because the
    /// pool can close after their start.
    pub(crate) fn expect_public(&self) -> Result<(), RpcError> {
        match self.get() {
            Visibility::Public => Ok(()),
            Visibility::Private => Err(RpcError::new(
                -32601,
                "this node does not list pending transactions (eth.private_pool): request one by its hash",
            )),
        }
    }
}

impl Visibility {
    /// Returns the reason for a drop or refusal as a client may see it. A hash in it would reveal the replacement.
    pub(crate) fn redact(self, reason: String) -> String {
        if self == Self::Public {
            return reason;
        }
        let words =
            reason.split(' ').map(|word| if word.parse::<B256>().is_ok() { "(private)" } else { word });
        words.collect::<Vec<_>>().join(" ")
    }
}

impl Api {
    /// Sets the visibility of pending transactions. Earlier clones keep theirs.
    #[must_use]
    pub fn with_visibility(self, visibility: impl Into<SharedVisibility>) -> Self {
        Self { visibility: visibility.into(), ..self }
    }

    /// Returns the visibility that a full node's members permit, or `None` if none replies.
    pub async fn visibility_at_member(&self) -> Option<Visibility> {
        // A node that forwards nothing holds no transaction.
        let Some(members) = self.members() else { return Some(Visibility::Public) };
        match self.request(members, "baton_getPoolVisibility", json!([])).await {
            Ok(visibility) => Some(visibility),
            // Version 0.6.0 lacks the method, and an operator can hide its namespace.
            Err(error) if error.code == -32601 => Some(Visibility::Private),
            Err(_) => None,
        }
    }

    /// Returns the pool for a request that names no hash, or an error if the pool is private.
    pub(super) fn listable_pool(&self) -> Result<&Pool, RpcError> {
        self.visibility.expect_public().map(|()| &self.shared.pool)
    }
}

impl Gateway {
    /// Sets the visibility of pending transactions. Earlier clones keep theirs.
    #[must_use]
    pub fn with_visibility(mut self, visibility: impl Into<SharedVisibility>) -> Self {
        self.visibility = visibility.into();
        self
    }

    /// Returns the pool for a request that names no hash, or an error if the pool is private.
    pub(super) fn listable_pool(&self) -> Result<&Pool, RpcError> {
        self.visibility.expect_public().map(|()| &self.shared.pool)
    }

    /// Returns whether the Ethereum client gets pending transactions. It shows them to all its users and peers.
    pub(super) fn shares_pool(&self) -> bool {
        self.visibility.get() == Visibility::Public
    }
}

impl Server {
    /// Sets the visibility of pending transactions. Earlier clones keep theirs.
    #[must_use]
    pub fn with_visibility(self, visibility: impl Into<SharedVisibility>) -> Self {
        match self {
            Self::Embedded(api) => Self::Embedded(api.with_visibility(visibility)),
            Self::External(gateway) => Self::External(gateway.with_visibility(visibility)),
        }
    }

    pub(super) fn visibility(&self) -> Visibility {
        match self {
            Self::Embedded(api) => api.visibility.get(),
            Self::External(gateway) => gateway.visibility.get(),
        }
    }

    /// Returns the pool for a request that names no hash, or an error if the pool is private.
    pub(super) fn listable_pool(&self) -> Result<&Pool, RpcError> {
        match self {
            Self::Embedded(api) => api.listable_pool(),
            Self::External(gateway) => gateway.listable_pool(),
        }
    }
}
