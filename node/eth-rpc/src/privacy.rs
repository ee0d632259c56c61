//! The private pool: a client finds a pending transaction only by its hash.
//!
//! Whatever lists pending transactions or their hashes takes the pool from `listable_pool`. That includes the `pending`
//! block, and with it every method that accepts this tag. An external Ethereum client gets no transaction before its
//! block, so none of its methods or peers can show one.
//!
//! The pending nonce, the pool's size and the suggested tip stay public, because wallets and monitors need them.

use alloy_primitives::B256;
use baton_evm_engine::pool::Pool;

use super::error::RpcError;
use super::gateway::Gateway;
use super::{Api, Server};

/// The clients that can read a pending transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visibility {
    /// All clients.
    Public,
    /// The clients that know its hash.
    Private,
}

impl Visibility {
    fn listable(self, pool: &Pool) -> Result<&Pool, RpcError> {
        match self {
            Self::Public => Ok(pool),
            Self::Private => Err(RpcError::new(
                -32601,
                "this node does not list pending transactions (eth.private_pool): request one by its hash",
            )),
        }
    }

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
    pub fn with_visibility(self, visibility: Visibility) -> Self {
        Self { visibility, ..self }
    }

    /// Returns the pool for a request that names no hash, or an error if the pool is private.
    pub(super) fn listable_pool(&self) -> Result<&Pool, RpcError> {
        self.visibility.listable(&self.shared.pool)
    }
}

impl Gateway {
    /// Sets the visibility of pending transactions. Earlier clones keep theirs.
    #[must_use]
    pub fn with_visibility(mut self, visibility: Visibility) -> Self {
        self.visibility = visibility;
        self
    }

    /// Returns the pool for a request that names no hash, or an error if the pool is private.
    pub(super) fn listable_pool(&self) -> Result<&Pool, RpcError> {
        self.visibility.listable(&self.shared.pool)
    }

    /// Returns whether the Ethereum client gets pending transactions. It shows them to all its users and peers.
    pub(super) fn shares_pool(&self) -> bool {
        self.visibility == Visibility::Public
    }
}

impl Server {
    /// Sets the visibility of pending transactions. Earlier clones keep theirs.
    #[must_use]
    pub fn with_visibility(self, visibility: Visibility) -> Self {
        match self {
            Self::Embedded(api) => Self::Embedded(api.with_visibility(visibility)),
            Self::External(gateway) => Self::External(gateway.with_visibility(visibility)),
        }
    }

    pub(super) const fn visibility(&self) -> Visibility {
        match self {
            Self::Embedded(api) => api.visibility,
            Self::External(gateway) => gateway.visibility,
        }
    }

    /// Returns the pool for a request that names no hash, or an error if the pool is private.
    pub(super) fn listable_pool(&self) -> Result<&Pool, RpcError> {
        self.visibility().listable(self.pool())
    }
}
