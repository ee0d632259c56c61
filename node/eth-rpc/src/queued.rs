//! Queries whose answer includes the transactions that are accepted but not yet in a block.
//!
//! This node's pool decides what is pending. An external Ethereum client's pool can lack an accepted transaction,
//! or hold one that this node has dropped. A full node has no queue, and consults a member.

use alloy_eips::BlockId;
use alloy_primitives::{Address, B256, Bytes, U64};
use alloy_rpc_types_eth::TransactionRequest;
use baton_evm_engine::pool::Status;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::capacity::Cost;
use super::error::RpcError;
use super::forward::Forward;
use super::params::parse_argument;
use super::pending::TransactionStatus;
use super::table::{Answer, to_raw};
use super::{Api, Server, Submission, txpool};

/// The fields of a transaction request that determine its nonce.
#[derive(Deserialize)]
struct Numbering {
    from: Option<Address>,
    nonce: Option<U64>,
}

/// The field of a transaction that shows whether it is mined.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Place {
    block_number: Option<U64>,
}

impl Server {
    /// Handles `eth_getTransactionCount`.
    pub(super) async fn transaction_count(
        &self,
        address: Address,
        id: Option<BlockId>,
    ) -> Result<u64, RpcError> {
        let is_pending = id.is_some_and(|id| id.is_pending());
        match self {
            Self::Embedded(api) if is_pending => match &*api.submission {
                // Without members, another full node gets the refusal instead of a nonce that ignores the queue.
                Submission::Forward(members) if !members.is_empty() || members.is_relaying() => {
                    api.nonce_at_member(members, address).await
                }
                _ => api.run_lookups(move |api| api.pending_nonce(address)).await,
            },
            Self::Embedded(api) => {
                api.run_lookups(move |api| Ok(api.account_after(address, id)?.nonce)).await
            }
            Self::External(gateway) => {
                let params = (address, id.filter(|_| !is_pending).unwrap_or_default());
                let mined = || gateway.read::<U64>(Cost::Read, "eth_getTransactionCount", params);
                let nonce = mined().await?.to();
                if !is_pending {
                    return Ok(nonce);
                }
                let pending = self.pool().next_nonce(address, nonce);
                // A block may have taken the sender's transactions out of the pool since the first read.
                Ok(pending.max(mined().await?.to()))
            }
        }
    }

    /// Handles `baton_getTransactionStatus`.
    pub(super) async fn transaction_status(&self, hash: B256) -> Result<TransactionStatus, RpcError> {
        Ok(match self.find_status(hash).await? {
            TransactionStatus::Dropped { cause, reason } => {
                TransactionStatus::Dropped { cause, reason: self.visibility().redact(reason) }
            }
            status => status,
        })
    }

    async fn find_status(&self, hash: B256) -> Result<TransactionStatus, RpcError> {
        match self {
            Self::Embedded(api) => {
                match (api.run(Cost::Read, move |api| api.transaction_status(&hash)).await, api.members()) {
                    (own @ Ok(TransactionStatus::Mined { .. }), _) | (own, None) => own,
                    (_, Some(members)) => {
                        api.request(members, "baton_getTransactionStatus", json!([hash])).await
                    }
                }
            }
            Self::External(gateway) => {
                let pooled = TransactionStatus::in_pool(self.pool(), &hash);
                let found: Option<Place> =
                    gateway.read(Cost::Read, "eth_getTransactionByHash", [hash]).await?;
                Ok(match found.and_then(|found| found.block_number) {
                    Some(block_number) => TransactionStatus::Mined { block_number },
                    None => pooled,
                })
            }
        }
    }

    /// Handles `eth_getTransactionByHash`.
    pub(super) async fn transaction(&self, hash: B256) -> Answer {
        match self {
            Self::Embedded(api) => {
                let encoded =
                    |api: &Api, hash: &B256| api.transaction(hash)?.map(|tx| to_raw(&tx)).transpose();
                match api.look_up(hash, encoded).await? {
                    Some(found) => Ok(found),
                    None => to_raw(&api.transaction_at_member(hash).await?),
                }
            }
            Self::External(gateway) => {
                // Read the pool first. Otherwise a transaction that is executed meanwhile is in neither.
                let pending = self.pool().get(&hash);
                let found = gateway.call(Cost::Read, "eth_getTransactionByHash", [hash]).await?;
                let is_unmined =
                    || matches!(serde_json::from_str(found.get()), Ok(Place { block_number: None }));
                match pending {
                    Some(pending) if found.get() == "null" => to_raw(&txpool::listed(&pending)?),
                    None if matches!(self.pool().status(&hash), Status::Dropped(_)) && is_unmined() => {
                        to_raw(&())
                    }
                    Some(_) | None => Ok(found),
                }
            }
        }
    }

    /// Handles `eth_getRawTransactionByHash`.
    pub(super) async fn raw_transaction(&self, hash: B256) -> Result<Option<Bytes>, RpcError> {
        match (self, self.pool().get(&hash)) {
            (_, Some(pending)) => Ok(Some(Bytes(pending.raw.0.clone()))),
            (Self::Embedded(api), None) => match api.look_up(hash, Api::raw).await? {
                None => api.look_up_at_member("eth_getRawTransactionByHash", hash).await,
                found => Ok(found),
            },
            (Self::External(gateway), None) => {
                gateway.read(Cost::Read, "eth_getRawTransactionByHash", [hash]).await
            }
        }
    }

    /// Handles `eth_fillTransaction`. The request stays text, because an external client may know more fields.
    pub(super) async fn fill(&self, request: Box<RawValue>) -> Answer {
        if !request.get().starts_with('{') {
            return Err(RpcError::params("invalid argument 0: expected a transaction object"));
        }
        let api = match self {
            Self::Embedded(api) => api,
            Self::External(gateway) => {
                let request = if gateway.shares_pool() { request } else { self.numbered(request).await? };
                return gateway.call(Cost::Execute, "eth_fillTransaction", [request]).await;
            }
        };
        let nonce = match (api.members(), serde_json::from_str(request.get())) {
            (Some(members), Ok(Numbering { from, nonce: None })) => {
                Some(api.nonce_at_member(members, from.unwrap_or_default()).await?)
            }
            _ => None,
        };
        let fill = move |api: &Api| {
            let request: TransactionRequest = parse_argument(0, &request)?;
            to_raw(&api.fill(TransactionRequest { nonce: request.nonce.or(nonce), ..request })?)
        };
        api.run(Cost::Execute, fill).await
    }

    /// Adds the sender's pending nonce to a transaction object that has no nonce.
    async fn numbered(&self, request: Box<RawValue>) -> Answer {
        let Ok(Numbering { from: Some(sender), nonce: None }) = serde_json::from_str(request.get()) else {
            return Ok(request);
        };
        let nonce = self.transaction_count(sender, Some(BlockId::pending())).await?;
        let numbered = format!(r#"{{"nonce":"{nonce:#x}",{}"#, &request.get()[1..]);
        RawValue::from_string(numbered).map_err(|error| RpcError::internal(&error))
    }
}

impl Api {
    /// Returns the members to which this node forwards, if there are any.
    pub(super) fn members(&self) -> Option<&Forward> {
        match &*self.submission {
            Submission::Forward(members) if !members.is_empty() => Some(members),
            _ => None,
        }
    }

    async fn nonce_at_member(&self, members: &Forward, address: Address) -> Result<u64, RpcError> {
        Ok(self.request::<U64>(members, "eth_getTransactionCount", json!([address, "pending"])).await?.to())
    }

    /// Sends a request to a member, and parses the result.
    pub(super) async fn request<T: DeserializeOwned>(
        &self,
        members: &Forward,
        method: &str,
        params: Value,
    ) -> Result<T, RpcError> {
        let _slot = self.capacity.enter(Cost::Forward).await?;
        let result = members.send_request(method, params).await?.result?;
        serde_json::from_value(result).map_err(|error| RpcError::internal(&error))
    }
}
