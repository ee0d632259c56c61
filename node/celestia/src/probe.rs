//! Tests a consensus node with a broadcast that no node can accept, and that therefore costs nothing (ADR 79).
//!
//! A broadcast passes the proxies' and the node's size limits, then its minimum gas price, and only then the checks of
//! the account and the signature. A probe has a random key and is signed for another network, so it fails at the end.

use baton_messages::da::{Blob, DaError, Namespace};
use baton_ports::da::json::SubmitOptions;

use crate::endpoint::{Endpoint, printable};
use crate::key::AccountKey;
use crate::proto::{BROADCAST_MODE_SYNC, BroadcastRequest, BroadcastResponse, code, method};
use crate::tx::{self, Terms};
use crate::verdict::{self, Verdict};
use crate::{fee, poster};

/// The reason why a real transaction of the probe's size and price may fail.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum Obstacle {
    #[error("it refuses the gas price {price}: {text}")]
    Price { price: f64, text: String },
    #[error("{0}")]
    Size(String),
    /// The probe has failed for another reason, or got no answer.
    #[error(transparent)]
    Unknown(DaError),
}

impl From<DaError> for Obstacle {
    fn from(error: DaError) -> Self {
        match error {
            DaError::TooBig(text) => Self::Size(text),
            error => Self::Unknown(error),
        }
    }
}

/// Broadcasts an invalid transaction with one blob of this size, at the price of a real one.
///
/// # Errors
///
/// Returns an error unless the node has accepted the size and the price.
pub async fn broadcast(
    node: &Endpoint,
    network: &str,
    options: &SubmitOptions,
    blob_bytes: usize,
    random: &mut dyn rand::CryptoRng,
) -> Result<(), Obstacle> {
    let price = poster::gas_price(node, network, options).await?;
    let blobs = [Blob { namespace: Namespace::of("baton-probe"), data: vec![1; blob_bytes.max(1)].into() }];
    let gas = fee::gas(options, &blobs, 0)?;
    let fee_utia = (gas as f64 * price).ceil() as u64;
    let terms = Terms { sequence: 0, gas, fee_utia, granter: None, timeout_height: 0 };
    // A new key also makes new bytes. A mempool answers for known ones from its cache.
    let tx = tx::sign(&AccountKey::generate(random), &format!("not {network}"), 0, terms, &blobs);
    let request = BroadcastRequest { tx_bytes: tx.bytes, mode: BROADCAST_MODE_SYNC };
    match node.call::<_, BroadcastResponse>(network, method::BROADCAST, request).await {
        Ok(reply) => judge(reply.into_inner(), price),
        Err(status) => obstacle(verdict::of_failure(node, &status)),
    }
}

fn judge(reply: BroadcastResponse, price: f64) -> Result<(), Obstacle> {
    if let Some(refusal) = &reply.tx_response
        && refusal.codespace == "sdk"
    {
        match refusal.code {
            code::UNKNOWN_ADDRESS | code::INSUFFICIENT_FUNDS | code::UNAUTHORIZED => return Ok(()),
            code::INSUFFICIENT_FEE => {
                return Err(Obstacle::Price { price, text: printable(&refusal.raw_log) });
            }
            _ => {}
        }
    }
    obstacle(verdict::of_reply(reply))
}

fn obstacle(verdict: Verdict) -> Result<(), Obstacle> {
    match verdict {
        // A gateway may queue a broadcast without checking it.
        Verdict::Accepted => Ok(()),
        Verdict::Refused(error) | Verdict::Unknown(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::TxResponse;

    #[test]
    fn only_a_refusal_of_the_account_passes_a_probe() {
        let judged = |code| {
            let tx_response = Some(TxResponse { codespace: "sdk".to_owned(), code, raw_log: vec![] });
            judge(BroadcastResponse { tx_response }, 0.004)
        };
        assert_eq!(judged(code::UNKNOWN_ADDRESS), Ok(()));
        assert!(matches!(judged(code::INSUFFICIENT_FEE), Err(Obstacle::Price { .. })));
        assert!(matches!(judged(code::TX_TOO_LARGE), Err(Obstacle::Size(_))));
        assert!(matches!(judged(code::MEMPOOL_FULL), Err(Obstacle::Unknown(_))));
        assert!(matches!(judge(BroadcastResponse::default(), 0.004), Err(Obstacle::Unknown(_))));
    }
}
