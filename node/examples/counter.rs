//! An example of a custom app. Each transaction is a number, and the state is their sum.
//!
//! 1. Start a cluster: `cargo run --example counter -- devnet --engine counter --nodes 3`
//! 2. Add a number: `curl --data 5 'http://127.0.0.1:27011/tx?wait=executed'`
//! 3. Read the sum: `curl http://127.0.0.1:27021/sum`

use std::sync::Arc;

use async_trait::async_trait;
use axum::Router;
use axum::routing::get;
use baton::actors::execution::engine::Execution;
use baton::app::{App, Opened, Site};
use baton::exit::ExitError;
use baton::messages::chain::Block;
use baton::messages::engine::{
    EngineError, EnginePosition, Executed, FilterStatus, FilterTxs, InitChain, TxResult,
};
use baton::messages::types::{Hash, Height, StateRoot, Tx};
use baton::storage::{Backend, Batch, Family, StoreError};
use bytes::Bytes;

fn main() {
    baton::run_with(vec![Box::new(Counter)]);
}

/// The app, selected by setting `engine.kind` to `counter`.
struct Counter;

impl App for Counter {
    fn name(&self) -> &'static str {
        "counter"
    }

    fn open(&self, site: &Site<'_>) -> Result<Opened, ExitError> {
        let state = Arc::clone(&site.store);
        let sum = move || async move {
            last(state.as_ref()).map_or(String::new(), |last| format!("{}\n", last.sum))
        };
        let routes = move |_: &_| Router::new().route("/sum", get(sum));
        Ok(Opened::engine(Sums { store: Arc::clone(&site.store) }).with_routes(routes))
    }
}

/// The record stored for each height: the hash of the executed block and the resulting sum.
#[derive(Clone, Copy, Default)]
struct Record {
    height: u64,
    hash: Hash,
    sum: u64,
}

impl Record {
    fn root(&self) -> StateRoot {
        StateRoot(Hash::of(&self.sum.to_be_bytes()).to_bytes())
    }

    fn write(&self, batch: &mut Batch) {
        let value = [&self.hash.0[..], &self.sum.to_be_bytes()].concat();
        batch.put(Family::KvState, Bytes::copy_from_slice(&self.height.to_be_bytes()), Bytes::from(value));
        batch.put(
            Family::KvMeta,
            Bytes::from_static(b"counter"),
            Bytes::copy_from_slice(&self.height.to_be_bytes()),
        );
    }

    fn read(store: &dyn Backend, height: u64) -> Result<Self, StoreError> {
        let damaged = || StoreError::Corrupt(format!("the sum at height {height} is damaged"));
        let value = store.get(Family::KvState, &height.to_be_bytes())?.ok_or_else(damaged)?;
        let (hash, sum) = value.split_at_checked(32).ok_or_else(damaged)?;
        let hash = Hash(hash.try_into().map_err(|_| damaged())?);
        Ok(Self { height, hash, sum: u64::from_be_bytes(sum.try_into().map_err(|_| damaged())?) })
    }
}

/// Returns the record of the last executed block.
fn last(store: &dyn Backend) -> Result<Record, StoreError> {
    match store.get(Family::KvMeta, b"counter")? {
        Some(height) => {
            Record::read(store, height.iter().fold(0, |height, byte| height << 8 | u64::from(*byte)))
        }
        None => Ok(Record::default()),
    }
}

/// The app's engine. It writes each block in one atomic batch, so a crash cannot leave a block partly
/// executed.
struct Sums {
    store: Arc<dyn Backend>,
}

fn number(tx: &Tx) -> Option<u64> {
    std::str::from_utf8(&tx.0).ok()?.trim().parse().ok()
}

#[async_trait(?Send)]
impl Execution for Sums {
    async fn init_chain(&mut self, _: InitChain) -> Result<StateRoot, EngineError> {
        Ok(Record::default().root())
    }

    async fn filter_txs(&mut self, request: FilterTxs) -> Result<Vec<FilterStatus>, EngineError> {
        let judge = |tx| if number(tx).is_some() { FilterStatus::Ok } else { FilterStatus::Remove };
        Ok(request.txs.iter().map(judge).collect())
    }

    async fn execute_block(&mut self, block: Arc<Block>) -> Result<Executed, EngineError> {
        let (height, hash) = (block.height(), block.hash());
        let last = last(self.store.as_ref())?;
        if height.0 == last.height && hash != last.hash {
            return Err(EngineError::OtherBlock { height, executed: last.hash, asked: hash });
        }
        if height.0 == last.height {
            return Ok(Executed { height, hash, root: last.root(), results: Arc::default() });
        }
        if height.0 != last.height + 1 {
            return Err(EngineError::NotNext { asked: height, at: Height(last.height) });
        }
        let (mut next, mut results) = (Record { height: height.0, hash, sum: last.sum }, vec![]);
        for tx in block.txs() {
            results.push(match number(tx) {
                Some(number) => {
                    next.sum = next.sum.wrapping_add(number);
                    TxResult::Applied(next.sum.to_string().into())
                }
                // Skip an invalid transaction instead of returning an error. The block is already committed,
                // so every node must execute it to the end and reach the same state.
                None => TxResult::Skipped("not a number".to_owned()),
            });
        }
        let mut batch = Batch::default();
        next.write(&mut batch);
        self.store.write(batch)?;
        Ok(Executed { height, hash, root: next.root(), results: Arc::new(results) })
    }

    async fn position(&mut self) -> Result<EnginePosition, EngineError> {
        let last = last(self.store.as_ref())?;
        let hash = (last.height > 0).then_some(last.hash);
        Ok(EnginePosition {
            height: Height(last.height),
            hash,
            root: last.root(),
            ..EnginePosition::default()
        })
    }

    async fn rollback(&mut self, height: Height) -> Result<EnginePosition, EngineError> {
        let record = match height.0 {
            0 => Record::default(),
            height => Record::read(self.store.as_ref(), height)?,
        };
        let mut batch = Batch::default();
        record.write(&mut batch);
        self.store.write(batch)?;
        self.position().await
    }
}
