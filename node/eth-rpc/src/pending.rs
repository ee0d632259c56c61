//! Answers about transactions that are not mined: pending nonces, and the status of one transaction.

use std::time::Duration;

use alloy_primitives::{Address, B256, U64};
use baton_evm_engine::pool::{Pool, Status};
use baton_evm_engine::state::{self, records};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::error::RpcError;
use super::{Api, Submission};

/// Interval at which a full node checks its pending transactions with a member.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum number of transactions per check. They take turns.
const MAX_CHECKED_TXS: usize = 100;

/// The result of `baton_getTransactionStatus`.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "status", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(super) enum TransactionStatus {
    Mined {
        block_number: U64,
    },
    Ready {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    Waiting {
        reason: String,
    },
    Dropped {
        cause: String,
        reason: String,
    },
    Unknown,
}

/// Describes the DA layer's limit on blocks, if there is one, and the tip that a pending transaction lacks.
fn da_limit(pool: &Pool, hash: &B256) -> Option<String> {
    let (limit, tx) = (pool.da_limit()?, pool.get(hash)?);
    Some(match pool.tip_for_bytes(tx.raw.0.len()) {
        tip if tip > tx.tip => format!("{limit}; at its size, a tip of {tip} wei overtakes the backlog"),
        _ => limit.to_string(),
    })
}

impl TransactionStatus {
    pub(super) fn in_pool(pool: &Pool, hash: &B256) -> Self {
        match pool.status(hash) {
            Status::Ready => Self::Ready { reason: da_limit(pool, hash) },
            Status::Waiting(obstacle) => Self::Waiting { reason: obstacle.to_string() },
            Status::Dropped(fate) => {
                Self::Dropped { cause: fate.cause().to_owned(), reason: fate.to_string() }
            }
            Status::Unknown => Self::Unknown,
        }
    }
}

impl Api {
    /// Returns a sender's next nonce, counting pending transactions.
    pub(super) fn pending_nonce(&self, address: Address) -> Result<u64, RpcError> {
        let mined = || {
            Ok::<_, RpcError>(
                state::account(self.backend.as_ref(), address)?.map_or(0, |account| account.nonce),
            )
        };
        let pending = self.shared.pool.next_nonce(address, mined()?);
        // A block may have taken the sender's transactions out of the pool since the first read.
        Ok(pending.max(mined()?))
    }

    /// Handles `baton_getTransactionStatus`.
    pub(super) fn transaction_status(&self, hash: &B256) -> Result<TransactionStatus, RpcError> {
        let pooled = TransactionStatus::in_pool(&self.shared.pool, hash);
        Ok(match records::place(self.backend.as_ref(), hash)? {
            Some(place) => TransactionStatus::Mined { block_number: U64::from(place.number) },
            // A dropped transaction can still be mined from another member's queue.
            None if records::is_pruned(self.backend.as_ref(), hash)? => TransactionStatus::Unknown,
            None => pooled,
        })
    }
}

/// Removes transactions from a full node's pool once the member has dropped them. Runs until the node stops, and
/// returns at once on a member, whose pool follows its own queue.
pub async fn follow_member(api: Api) {
    let (Submission::Forward(members), pool) = (&*api.submission, &api.shared.pool) else { return };
    let mut left = Vec::new();
    loop {
        if left.is_empty() {
            left = hashes(pool);
        }
        // Most transactions are mined meanwhile, and need no request.
        tokio::time::sleep(CHECK_INTERVAL).await;
        left.retain(|hash| pool.get(hash).is_some());
        let checked = left.split_off(left.len().saturating_sub(MAX_CHECKED_TXS));
        let params: Vec<_> = checked.iter().map(|hash| json!([hash])).collect();
        let answers = members.send_batch("baton_getTransactionStatus", &params).await;
        for (hash, answer) in checked.into_iter().zip(answers) {
            let Ok(answer) = answer else { continue };
            // Another member may hold a transaction that this member does not know, so only a drop counts.
            if let Some(TransactionStatus::Dropped { reason, .. }) =
                answer.result.ok().and_then(|status| serde_json::from_value(status).ok())
            {
                pool.forget(hash, reason);
            }
        }
    }
}

fn hashes(pool: &Pool) -> Vec<B256> {
    let txs = pool.content(None).into_values().flat_map(|txs| txs.gapless.into_iter().chain(txs.gapped));
    txs.map(|tx| tx.hash).collect()
}
