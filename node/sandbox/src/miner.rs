//! Takes transactions through the chain's own admission into its pool, and from there into blocks. Keeps the snapshots.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use alloy_consensus::Transaction;
use alloy_primitives::{Address, B256};
use baton_eth_rpc::error::RpcError;
use baton_evm_engine::embedded::Field;
use baton_evm_engine::pool::{Ledger, Pool, Reading};
use baton_evm_engine::rules::pending::PendingTx;
use baton_evm_engine::rules::tx::Refusal;
use baton_messages::engine::{EngineError, FilterStatus};
use tokio::sync::watch;

use crate::blocks::{Blocks, Saved};

const MAX_SNAPSHOTS: usize = 100_000;

/// The occasions for a block, beside a request for one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mining {
    /// Whenever a transaction can run.
    Automatic,
    Every(Duration),
    Manual,
}

struct Snapshot {
    blocks: Saved,
    waiting: Vec<Arc<PendingTx>>,
}

pub(crate) struct Miner {
    pub(crate) blocks: Blocks,
    pub(crate) mining: watch::Sender<Mining>,
    pub(crate) impersonated: BTreeSet<Address>,
    pub(crate) impersonates_all: bool,
    pool: Pool,
    start: Snapshot,
    snapshots: BTreeMap<u64, Snapshot>,
    next_snapshot: u64,
}

impl Miner {
    pub(crate) fn new(blocks: Blocks) -> Self {
        Self {
            mining: watch::Sender::new(Mining::Automatic),
            impersonated: BTreeSet::new(),
            impersonates_all: false,
            pool: blocks.handle().pool.clone(),
            start: Snapshot { blocks: blocks.save(), waiting: vec![] },
            snapshots: BTreeMap::new(),
            next_snapshot: 0,
            blocks,
        }
    }

    pub(crate) fn mining(&self) -> Mining {
        *self.mining.borrow()
    }

    /// Admits a transaction. With automatic mining, it is in a block on return, unless it waits for an earlier nonce.
    pub(crate) fn submit(&mut self, tx: PendingTx) -> Result<B256, RpcError> {
        let txs = [Arc::new(tx)];
        let [tx] = &txs;
        let reading = self.read(&txs)?;
        self.blocks.ledger().check_new(&reading.header, tx)?;
        let authorizations = tx.decoded.iter().filter_map(|sent| sent.authorization_list());
        if authorizations.flatten().any(|authorization| authorization.chain_id.is_zero()) {
            return Err(RpcError::server(
                "an authorization with chain id 0 would count on the real chain too",
            ));
        }
        // No further block would lower the base fee.
        if self.mining() == Mining::Automatic && tx.max_fee < reading.base_fee.into() {
            return Err(
                Refusal::FeeTooLow { sender: tx.sender, fee: tx.max_fee, base: reading.base_fee }.into()
            );
        }
        self.pool.admit(tx, &reading)?;
        self.mine_if_automatic()?;
        Ok(tx.hash)
    }

    pub(crate) fn mine_if_automatic(&mut self) -> Result<(), RpcError> {
        while self.mining() == Mining::Automatic && !self.pool.is_empty() && self.mine_at_least(1)? {}
        Ok(())
    }

    /// Mines a block, which may be empty.
    pub(crate) fn mine(&mut self) -> Result<(), RpcError> {
        self.mine_at_least(0).map(drop)
    }

    /// Mines a block if it would have at least `count` transactions. Returns whether it has.
    fn mine_at_least(&mut self, count: usize) -> Result<bool, RpcError> {
        let waiting = self.pool.all();
        let (statuses, time) =
            self.blocks.build(waiting.iter().map(|tx| tx.raw.clone()).collect()).map_err(failed)?;
        let (mut chosen, mut kept) = (BTreeMap::new(), vec![]);
        for (tx, status) in waiting.into_iter().zip(statuses) {
            match status {
                FilterStatus::At(place) => drop(chosen.insert(place, tx.raw.clone())),
                FilterStatus::Remove => {
                    tracing::warn!(hash = %tx.hash, "dropped a transaction that no block can take")
                }
                FilterStatus::Ok | FilterStatus::Postpone | FilterStatus::Hold | FilterStatus::Later => {
                    kept.push(tx)
                }
            }
        }
        let is_mined = chosen.len() >= count;
        if is_mined {
            self.blocks.append(chosen.into_values().collect(), time).map_err(failed)?;
        }
        self.refill(&kept)?;
        Ok(is_mined)
    }

    pub(crate) fn overwrite(&mut self, address: Address, field: Field) -> Result<(), RpcError> {
        self.blocks.overwrite(address, field).map_err(failed)?;
        self.refill(&self.pool.all())
    }

    /// Removes the selected transactions from the pool. Returns whether there was one.
    pub(crate) fn drop_txs(&self, is_selected: impl Fn(&PendingTx) -> bool) -> Result<bool, RpcError> {
        let (dropped, kept): (Vec<_>, Vec<_>) = self.pool.all().into_iter().partition(|tx| is_selected(tx));
        self.refill(&kept)?;
        Ok(!dropped.is_empty())
    }

    /// Saves state, blocks, amendments, time and pool, and returns the snapshot's id.
    pub(crate) fn snapshot(&mut self) -> Result<u64, RpcError> {
        if self.snapshots.len() >= MAX_SNAPSHOTS {
            return Err(RpcError::limit(format!("there are {MAX_SNAPSHOTS} snapshots: revert to one")));
        }
        let id = self.next_snapshot;
        self.next_snapshot += 1;
        self.snapshots.insert(id, Snapshot { blocks: self.blocks.save(), waiting: self.pool.all() });
        Ok(id)
    }

    /// Goes back to a snapshot, and deletes it with all later ones. Returns `false` for an unknown id.
    pub(crate) fn revert(&mut self, id: u64) -> Result<bool, RpcError> {
        let Some(snapshot) = self.snapshots.remove(&id) else { return Ok(false) };
        self.snapshots.split_off(&id);
        self.restore(&snapshot).map(|()| true)
    }

    /// Goes back to the start, and deletes all snapshots.
    pub(crate) fn reset(&mut self) -> Result<(), RpcError> {
        self.snapshots.clear();
        self.restore(&self.start)
    }

    fn restore(&self, snapshot: &Snapshot) -> Result<(), RpcError> {
        self.blocks.restore(&snapshot.blocks);
        if snapshot.waiting.is_empty() {
            self.pool.clear();
            return Ok(());
        }
        self.refill(&snapshot.waiting)
    }

    fn refill(&self, txs: &[Arc<PendingTx>]) -> Result<(), RpcError> {
        self.pool.refill(txs, &self.read(txs)?);
        Ok(())
    }

    /// Reads the accounts that pay for `txs`. Contracts count as plain accounts, because they can be impersonated.
    fn read(&self, txs: &[Arc<PendingTx>]) -> Result<Reading, RpcError> {
        let payers = txs.iter().flat_map(|tx| tx.costs()).map(|(payer, _)| payer).collect();
        let mut reading = self.blocks.ledger().read_now(&payers).map_err(RpcError::server)?;
        for account in reading.accounts.values_mut() {
            account.contract = None;
        }
        Ok(reading)
    }
}

fn failed(error: EngineError) -> RpcError {
    RpcError::server(error.to_string())
}
