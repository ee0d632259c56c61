//! Finds out which senders may create a contract on an ev-reth chain.
//!
//! ev-reth omits a forbidden creation from its block, and charges nothing for it. No method reports the list of
//! deployers, but `eth_call` enforces it. A probe shows the client only the sender.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use serde::de::IgnoredAny;
use serde_json::json;

use super::client::{CallError, Client};

/// ev-reth's error message for a sender that is not on the list.
const NOT_ALLOWED: &str = "contract deployment not allowed";

/// Maximum number of senders that are probed for one block.
const MAX_PROBES: usize = 64;

/// The permissions of the senders whose creations are candidates for a block.
pub(super) enum Deployers {
    All,
    /// The senders that were probed, and whether each is on the list.
    Probed(BTreeMap<Address, bool>),
}

impl Deployers {
    /// Probes the first senders. A chain without a list costs one request, and a block without creations none.
    pub(super) async fn probe(eth: &Client, senders: &[Address]) -> Result<Self, CallError> {
        // No list can have the zero address.
        if senders.is_empty() || allows(eth, Address::ZERO).await? {
            return Ok(Self::All);
        }
        let mut probed = BTreeMap::new();
        for sender in senders {
            if probed.len() < MAX_PROBES && !probed.contains_key(sender) {
                let is_allowed = allows(eth, *sender).await?;
                probed.insert(*sender, is_allowed);
            }
        }
        Ok(Self::Probed(probed))
    }

    /// Returns whether a sender may create a contract, or `None` if it was not probed.
    pub(super) fn allows(&self, sender: Address) -> Option<bool> {
        match self {
            Self::All => Some(true),
            Self::Probed(probed) => probed.get(&sender).copied(),
        }
    }
}

/// Returns whether the client lets `sender` create a contract.
///
/// # Errors
///
/// Returns an error if the client does not judge the call.
pub async fn allows(eth: &Client, sender: Address) -> Result<bool, CallError> {
    // The code is `STOP`, so the call executes nothing.
    let creation = json!({ "from": sender, "data": "0x00" });
    match eth.call::<IgnoredAny>("eth_call", (creation, "latest")).await {
        Ok(_) => Ok(true),
        Err(error) => match error.verdict() {
            Some(message) => Ok(!message.contains(NOT_ALLOWED)),
            None => Err(error),
        },
    }
}
