//! Selects transactions for the next block using the Ethereum client's state, and fetches transactions from
//! the client's pool.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use alloy_primitives::{Address, Bytes as Raw};
use baton_messages::engine::{EngineError, FilterStatus, FilterTxs};
use baton_messages::types::Tx;
use revm::primitives::eip7825::TX_GAS_LIMIT_CAP;
use serde_json::{Map, Value};

use super::client::CallError;
use super::deployers::Deployers;
use super::{Dialect, Remote, accounts, code_limit, proposer};
use crate::execution::filter::{self, Filter};
use crate::rules::tx::{self, Refusal};

/// Limits how many queued transactions the filter examines: as many as this number of blocks can hold. The
/// limit exists because each sender's account must be fetched from the client.
const LOOKAHEAD_BLOCKS: usize = 3;

/// Gas of a plain transfer, the minimum for any transaction.
const MIN_GAS: u64 = 21_000;

/// Maximum number of transactions fetched from the client's pool per call.
const MAX_POOL_TXS: usize = 5_000;

impl Remote {
    /// Selects and orders the transactions for the next block, based on the client's state.
    pub(super) async fn filter(&mut self, request: FilterTxs) -> Result<Vec<FilterStatus>, EngineError> {
        let (eth, head) = (self.driver.eth(), self.driver.latest().await?.header);
        let mut statuses = vec![FilterStatus::Later; request.txs.len()];
        let fit = usize::try_from(head.gas_limit / MIN_GAS).unwrap_or(usize::MAX);
        let (senders, pool) = (&self.senders, &self.pool);
        let (forced, queued) = request.txs.split_at(request.forced.min(request.txs.len()));
        let mut ours = vec![];
        for (index, tx) in forced.iter().enumerate() {
            match (self.config.dialect, tx::decode(&tx.0)) {
                // A malformed legacy transaction can never run. Full nodes with this dialect have always considered
                // it owed, though, and they halt if no block lists it.
                (Dialect::Evolve, Err(Refusal::Type(0))) => statuses[index] = FilterStatus::Ok,
                _ => ours.push(index),
            }
        }
        let queued =
            filter::read(pool, senders, &queued[..queued.len().min(fit.saturating_mul(LOOKAHEAD_BLOCKS))]);
        if queued.iter().flatten().any(|tx| tx.gas_limit > TX_GAS_LIMIT_CAP) {
            self.detect_osaka().await?;
        }
        let chain = self.chain()?;
        let (creators, sizes): (Vec<Address>, Vec<usize>) =
            queued.iter().flatten().filter_map(|tx| Some((tx.sender, tx.init_code_size()?))).unzip();
        let (excess, deployers) = match self.config.dialect {
            Dialect::Evolve => (
                code_limit::first_excess(eth, sizes.into_iter()).await?,
                Deployers::probe(eth, &creators).await?,
            ),
            Dialect::Testing => (None, Deployers::All),
        };
        let named = match self.config.dialect {
            Dialect::Evolve => proposer::named_by_admin(eth, queued.iter().flatten().map(|tx| &**tx)).await?,
            Dialect::Testing => BTreeMap::new(),
        };
        self.rotations.begin_block(head.number + 1);
        let mut addresses = BTreeSet::<Address>::new();
        for (index, read) in (forced.len()..).zip(queued) {
            let Ok(tx) = read else {
                statuses[index] = FilterStatus::Remove;
                continue;
            };
            if let Some(size) = tx.init_code_size() {
                let is_allowed = deployers.allows(tx.sender);
                if excess.is_some_and(|excess| size >= excess) || is_allowed == Some(false) {
                    statuses[index] = FilterStatus::Remove;
                    continue;
                }
                // Its sender is probed for a later block.
                if is_allowed.is_none() {
                    continue;
                }
            }
            if let Some(status) = named.get(&tx.id).and_then(|key| self.rotations.judge(pool, &tx, *key)) {
                statuses[index] = status;
                continue;
            }
            addresses.extend(tx.costs().map(|(payer, _)| payer));
            ours.push(index);
        }
        let request = FilterTxs {
            txs: ours.iter().map(|index| request.txs[*index].clone()).collect(),
            forced: ours.iter().filter(|index| **index < request.forced).count(),
            ..request
        };
        let accounts: HashMap<_, _> = accounts::read(eth, &addresses, head.number).await?;
        let base_fee = accounts::next_base_fee(eth).await?;
        let filter = Filter { chain: &chain, head: &head, time: head.timestamp, base_fee, senders, pool };
        let judged = filter.judge(&request, |sender| Ok::<_, EngineError>(accounts.get(&sender).copied()))?;
        for (index, status) in ours.iter().zip(judged) {
            statuses[*index] = match status {
                // Map the position in the examined subset back to a position in the full list.
                FilterStatus::At(place) => {
                    let place = ours.get(place as usize).copied().unwrap_or(*index);
                    FilterStatus::At(u32::try_from(place).unwrap_or(u32::MAX))
                }
                status => status,
            };
        }
        Ok(statuses)
    }

    /// Fetches pending transactions from the client's pool. Users may have submitted transactions directly to
    /// the client, bypassing this node.
    pub(super) async fn pooled(&self, max_bytes: usize) -> Result<Vec<Tx>, CallError> {
        let eth = self.driver.eth();
        let mut raw: Vec<Option<Raw>> = match self.config.dialect {
            Dialect::Evolve => eth.call("txpoolExt_getTxs", [(); 0]).await?,
            Dialect::Testing => {
                let content: Map<String, Value> = eth.call("txpool_content", [(); 0]).await?;
                let senders = content.get("pending").and_then(Value::as_object).into_iter().flatten();
                let txs = senders.filter_map(|(_, txs)| txs.as_object()).flatten();
                let hashes: Vec<[&Value; 1]> =
                    txs.filter_map(|(_, tx)| tx.get("hash")).take(MAX_POOL_TXS).map(|hash| [hash]).collect();
                eth.call_each("eth_getRawTransactionByHash", &hashes).await?
            }
        };
        let mut left = max_bytes;
        raw.retain(|tx| {
            let bytes = tx.as_ref().map_or(0, |tx| tx.len());
            let fits = bytes > 0 && bytes <= left;
            left -= if fits { bytes } else { 0 };
            fits
        });
        Ok(raw.into_iter().flatten().map(|tx| Tx(tx.0)).collect())
    }
}
