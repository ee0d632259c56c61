//! An engine by script: the chain's app on a disk of its own, which can be slow, hang, fail,
//! lose its state or lie. It is strict about what the protocol forbids.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use baton_actors::engine::{Execution, ImportProgress, ImportStep, Sharing};
use baton_messages::chain::Block;
use baton_messages::engine::{
    EngineError, EnginePosition, Executed, ExecutionInfo, FilterStatus, FilterTxs, InitChain, PendingTxs,
};
use baton_messages::types::{Hash, Height, StateRoot, Tx};
use baton_storage::memory::{Disk, Keep};
use baton_storage::{Backend, Reader, StateExport, Store};
use bytes::Bytes;
use tokio::sync::Notify;

use crate::app::ChainApp;
use crate::node::{Machine, MakeEngine};

#[derive(Debug, Default)]
struct State {
    slow: Duration,
    hanging: bool,
    picky: bool,
    unavailable: BTreeSet<&'static str>,
    poison: Option<Tx>,
    other_root_from: Option<Height>,
    restart: Option<Keep>,
    stays: bool,
    pool: Vec<Tx>,
    executed: Vec<Height>,
    rolled_back: Vec<Height>,
    included: Height,
}

/// What a `FakeEngine` shall do, and what it did. Clones are the same script.
#[derive(Clone, Debug, Default)]
pub struct Script {
    state: Arc<Mutex<State>>,
    released: Arc<Notify>,
}

/// Prefix of transactions that every `FakeEngine` rejects in its filter.
pub(crate) const REJECTED: &str = "rejected:";
/// Number of transactions per block that a picky engine takes.
const PICKY_TXS: usize = 2;

/// Every call an engine may be asked for in a running node.
pub const CALLS: [&str; 7] =
    ["init_chain", "pending_txs", "filter_txs", "execute_block", "set_final", "position", "rollback"];

impl Script {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Every call takes so long.
    pub fn slow(&self, each: Duration) {
        self.state().slow = each;
    }

    /// Sets whether the engine takes only a few transactions per block, and postpones the others.
    pub(crate) fn picky(&self, picky: bool) {
        self.state().picky = picky;
    }

    /// Calls do not return until `release`.
    pub fn hang(&self) {
        self.state().hanging = true;
    }

    /// Calls return again, also those that hang.
    pub fn release(&self) {
        self.state().hanging = false;
        self.released.notify_waiters();
    }

    /// These calls fail with `Unavailable`; an empty list ends it.
    pub fn unavailable(&self, calls: &[&'static str]) {
        self.state().unavailable = calls.iter().copied().collect();
    }

    /// A block with this transaction fails deterministically; `None` is the engine after a fix.
    pub fn poison(&self, text: Option<&'static str>) {
        self.state().poison = text.map(|text| Tx(Bytes::from_static(text.as_bytes())));
    }

    /// Roots of this height and above are not what they should be; `None` ends it.
    pub fn other_root_from(&self, height: Option<Height>) {
        self.state().other_root_from = height;
    }

    /// Whether it says it has rolled back and has not.
    pub fn stay_when_rolled_back(&self, stays: bool) {
        self.state().stays = stays;
    }

    /// The engine's process dies before the next call and is started again; what it had not
    /// synced is lost but for `keep`.
    pub fn restart(&self, keep: Keep) {
        self.state().restart = Some(keep);
    }

    /// Puts a transaction into the engine's own pool.
    pub fn into_pool(&self, text: &str) {
        self.state().pool.push(Tx(Bytes::copy_from_slice(text.as_bytes())));
    }

    /// Records the DA progress in the store. A reopened store may report less, but a `SetFinal` request from before the
    /// reopening is still valid.
    pub(crate) fn saw_included(&self, height: Height) {
        let mut state = self.state();
        state.included = state.included.max(height);
    }

    /// The heights that were executed, in order.
    #[must_use]
    pub fn executed(&self) -> Vec<Height> {
        self.state().executed.clone()
    }

    /// The heights it was rolled back to, in order.
    #[must_use]
    pub fn rolled_back(&self) -> Vec<Height> {
        self.state().rolled_back.clone()
    }
}

/// Where an engine keeps its state.
#[derive(Clone)]
enum StateDisk {
    /// On a disk of its own, of which it loses something when its process dies.
    Own(Disk),
    /// In the node's store.
    Store(Arc<dyn Backend>),
}

impl StateDisk {
    fn attach(&self) -> Arc<dyn Backend> {
        match self {
            Self::Own(disk) => Arc::new(disk.attach()),
            Self::Store(store) => store.clone(),
        }
    }
}

pub struct FakeEngine {
    inner: Box<dyn Execution>,
    place: StateDisk,
    app: ChainApp,
    reader: Reader,
    script: Script,
    /// A snapshot is being taken in by this life of its process.
    importing: bool,
}

impl FakeEngine {
    /// For `Plan::execution`: an engine whose state is on the machine's `engine_disk`.
    #[must_use]
    pub fn by(machine: &Machine, script: &Script) -> MakeEngine {
        let disk = machine.engine_disk.clone();
        Self::at(machine, script, move |_| StateDisk::Own(disk.clone()))
    }

    /// As `by`, with its state in the node's store, where snapshots are taken of it.
    #[must_use]
    pub fn in_store(machine: &Machine, script: &Script) -> MakeEngine {
        Self::at(machine, script, |store| StateDisk::Store(store.backend()))
    }

    fn at(machine: &Machine, script: &Script, place: impl Fn(&Store) -> StateDisk + 'static) -> MakeEngine {
        let (app, script) = (machine.app.clone(), script.clone());
        Box::new(move |store| {
            let place = place(store);
            let inner = app.open(place.attach()).expect("the engine's state opens");
            let (app, script) = (app.clone(), script.clone());
            Box::new(Self { inner, place, app, reader: store.reader(), script, importing: false })
        })
    }

    async fn pass(&mut self, call: &'static str) -> Result<(), EngineError> {
        let slow = self.script.state().slow;
        if !slow.is_zero() {
            tokio::time::sleep(slow).await;
        }
        while self.script.state().hanging {
            self.script.released.notified().await;
        }
        let restart = self.script.state().restart.take();
        if let Some(keep) = restart {
            if let StateDisk::Own(disk) = &self.place {
                disk.crash(keep);
            }
            self.inner = self.app.open(self.place.attach())?;
            self.importing = false;
        }
        match self.script.state().unavailable.contains(call) {
            true => Err(EngineError::Unavailable(format!("scripted {call}"))),
            false => Ok(()),
        }
    }

    fn root(&self, height: Height, root: StateRoot) -> StateRoot {
        match self.script.state().other_root_from {
            Some(from) if height >= from => StateRoot(Hash::of(&root.0).to_bytes()),
            _ => root,
        }
    }
}

#[async_trait(?Send)]
impl Execution for FakeEngine {
    async fn init_chain(&mut self, genesis: InitChain) -> Result<StateRoot, EngineError> {
        self.pass("init_chain").await?;
        self.inner.init_chain(genesis).await
    }

    async fn pending_txs(&mut self, request: PendingTxs) -> Result<Vec<Tx>, EngineError> {
        self.pass("pending_txs").await?;
        let txs = std::mem::take(&mut self.script.state().pool);
        self.inner.submit_txs(txs).await.expect("the pool has room");
        self.inner.pending_txs(request).await
    }

    async fn filter_txs(&mut self, request: FilterTxs) -> Result<Vec<FilterStatus>, EngineError> {
        self.pass("filter_txs").await?;
        let rejected: Vec<bool> =
            request.txs.iter().map(|tx| tx.0.starts_with(REJECTED.as_bytes())).collect();
        let mut statuses = self.inner.filter_txs(request).await?;
        let limit = if self.script.state().picky { PICKY_TXS } else { usize::MAX };
        for (index, (status, is_rejected)) in statuses.iter_mut().zip(rejected).enumerate() {
            if is_rejected {
                *status = FilterStatus::Remove;
            } else if index >= limit && *status == FilterStatus::Ok {
                *status = FilterStatus::Postpone;
            }
        }
        Ok(statuses)
    }

    async fn execute_block(&mut self, block: Arc<Block>) -> Result<Executed, EngineError> {
        if let Ok(committed) = self.reader.hash(block.height()) {
            assert_eq!(committed, Some(block.hash()), "P5: the engine was given an uncommitted block");
        }
        self.pass("execute_block").await?;
        let poison = self.script.state().poison.clone();
        if let Some(index) = poison.and_then(|poison| block.txs().iter().position(|tx| *tx == poison)) {
            let index = u32::try_from(index).ok();
            return Err(EngineError::Poison { height: block.height(), index, reason: "scripted".to_owned() });
        }
        let mut executed = self.inner.execute_block(block).await?;
        executed.root = self.root(executed.height, executed.root);
        self.script.state().executed.push(executed.height);
        Ok(executed)
    }

    /// A block is built, which takes as long again, or verified with the hint of the leader.
    async fn execute_shared(
        &mut self,
        block: Arc<Block>,
        sharing: &mut Sharing,
    ) -> Result<Executed, EngineError> {
        let built = block.hash().to_bytes();
        if sharing.hint().as_ref() == Some(&built) {
            sharing.used();
        } else {
            self.pass("execute_block").await?;
            sharing.share(built);
        }
        self.execute_block(block).await
    }

    async fn set_final(&mut self, height: Height) -> Result<(), EngineError> {
        let included = self.reader.da_progress().included.max(self.script.state().included);
        assert!(height <= included, "P7: {height} was made final, {included} is included");
        self.pass("set_final").await?;
        self.inner.set_final(height).await
    }

    async fn execution_info(&mut self) -> Result<ExecutionInfo, EngineError> {
        self.inner.execution_info().await
    }

    async fn position(&mut self) -> Result<EnginePosition, EngineError> {
        self.pass("position").await?;
        let mut position = self.inner.position().await?;
        position.root = self.root(position.height, position.root);
        Ok(position)
    }

    async fn rollback(&mut self, height: Height) -> Result<EnginePosition, EngineError> {
        self.pass("rollback").await?;
        let stays = {
            let mut state = self.script.state();
            state.rolled_back.push(height);
            state.stays
        };
        if stays {
            return self.position().await;
        }
        self.inner.rollback(height).await
    }

    async fn prune(&mut self, height: Height) -> Result<(), EngineError> {
        self.inner.prune(height).await
    }

    async fn export_state(&mut self) -> Result<StateExport, EngineError> {
        self.inner.export_state().await
    }

    async fn import_state(
        &mut self,
        store: &dyn Backend,
        step: ImportStep,
    ) -> Result<ImportProgress, EngineError> {
        self.pass("import_state").await?;
        if step == ImportStep::Begin {
            self.importing = true;
        } else if !self.importing {
            return Err(EngineError::Unavailable("its process was started again".to_owned()));
        }
        self.inner.import_state(store, step).await
    }
}
