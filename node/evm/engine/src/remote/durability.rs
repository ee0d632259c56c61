//! Finds out whether the client would still have a block's state after a crash (P15).
//!
//! geth keeps the state of a quiet chain in memory for any length of time, unless it runs as an archive node with the
//! hash scheme. Only then does its database have the root of each state under that root's hash.

use alloy_primitives::{B256, Bytes, keccak256};
use serde::Deserialize;
use serde_json::json;

use super::Dialect;
use super::client::{CallError, code};
use super::driver::Driver;

/// geth's code in `engine_getClientVersionV1`.
const GETH: &str = "GE";

#[derive(Deserialize)]
struct ClientVersion {
    code: String,
}

/// The reason why a state does not count as stored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotDurable {
    /// The client did not reply.
    #[error(transparent)]
    Call(#[from] CallError),
    /// geth replied without the state's root.
    #[error(
        "geth does not show that its state is on disk, so this node prunes no block: run it with `--state.scheme hash \
         --gcmode archive`, and with `debug` in `--http.api`"
    )]
    InMemory,
}

impl Driver {
    /// Checks that the state with this root survives a crash. Other clients than geth lose only their newest blocks,
    /// which the retention covers.
    ///
    /// # Errors
    ///
    /// Returns an error if a request fails, or if geth does not have the root in its database.
    pub async fn check_durable(&self, root: B256) -> Result<(), NotDurable> {
        if !self.is_geth().await? {
            return Ok(());
        }
        match self.eth.call::<Bytes>("debug_dbGet", [root]).await {
            Ok(node) if keccak256(&node) == root => Ok(()),
            Ok(_) | Err(CallError::Rpc { .. }) => Err(NotDurable::InMemory),
            Err(error) => Err(error.into()),
        }
    }

    async fn is_geth(&self) -> Result<bool, CallError> {
        if self.dialect == Dialect::Evolve {
            return Ok(false);
        }
        let own = json!({ "code": "BA", "name": "baton", "version": env!("CARGO_PKG_VERSION"), "commit": "0x00000000" });
        match self.engine.call::<Vec<ClientVersion>>("engine_getClientVersionV1", [own]).await {
            Ok(clients) => Ok(clients.iter().any(|client| client.code == GETH)),
            // geth has the method, and accepts any code.
            Err(error) if matches!(error.code(), Some(code::NO_METHOD | code::INVALID_PARAMS)) => Ok(false),
            Err(error) => Err(error),
        }
    }
}
