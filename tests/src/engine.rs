//! A scriptable engine that wraps the chain's app.
//!
//! The engine can be slow, hang, fail, lose its state or return wrong results. It panics on protocol
//! violations.

mod replying;
mod wrong_state;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use baton_actors::execution::engine::{Activity, Execution, ImportProgress, ImportStep, Sharing};
use baton_messages::chain::Block;
use baton_messages::engine::{
    BuildBlock, Built, EngineError, EnginePosition, Executed, ExecutionInfo, FilterStatus, FilterTxs,
    InitChain, PendingTxs,
};
use baton_messages::forced::OWED_BYTES;
use baton_messages::history::{EngineHistory, VerifiedHistory};
use baton_messages::types::{Hash, Height, StateRoot, Tip, Tx};
use baton_storage::memory::{Disk, Keep};
use baton_storage::{Backend, Reader, StateExport, Store};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

pub use self::wrong_state::RootFault;
use self::wrong_state::WrongState;
use crate::app::ChainApp;
use crate::client::Oracle;
use crate::key::{Keys, rotating};
use crate::moments::{self, Moment, Reply};
use crate::node::{Machine, MakeEngine};

#[derive(Debug, Default)]
struct State {
    member: Option<usize>,
    slow: Duration,
    slow_block: Option<(Height, Duration)>,
    hanging: bool,
    picky: bool,
    unavailable: BTreeSet<&'static str>,
    poison: Option<Tx>,
    other_root_from: Option<Height>,
    wrong: WrongState,
    restart: Option<Keep>,
    ignores_rollback: bool,
    replies: replying::Replies,
    refuses_rollback: bool,
    pool: Vec<Tx>,
    executed: Vec<Height>,
    rolled_back: Vec<Height>,
    included: Height,
    tips: BTreeMap<Height, Hash>,
}

/// Controls the faults of a `FakeEngine` and records its activity. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Script {
    state: Arc<Mutex<State>>,
    released: Arc<Notify>,
}

/// Prefix of transactions that every `FakeEngine` rejects in its filter.
pub(crate) const REJECTED: &str = "rejected:";
/// Durations of a slow block. The longer one exceeds the timeout of a call.
pub(crate) const SLOW_BLOCKS_MS: [u64; 2] = [900, 2_500];
/// Number of transactions per block that the engine accepts while `Script::picky` is set.
const PICKY_TXS: usize = 2;

/// Names of the engine calls that a running node can make.
pub const CALLS: [&str; 7] =
    ["init_chain", "pending_txs", "filter_txs", "execute_block", "set_final", "position", "rollback"];

impl Script {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(crate) fn belongs_to(&self, member: usize) {
        self.state().member = Some(member);
    }

    /// Reports a call that has taken effect. Returns an error if its reply is lost.
    fn reach(&self, moment: Moment) -> Result<(), EngineError> {
        match moments::reach(moment, self.state().member) {
            Reply::Lost => Err(EngineError::Unavailable("the reply was lost".to_owned())),
            _ => Ok(()),
        }
    }

    /// Sets the latency of every call.
    pub fn slow(&self, each: Duration) {
        self.state().slow = each;
    }

    /// Sets a block whose execution takes long. The engine reports its work meanwhile, as an external one does.
    pub fn slow_block(&self, block: Option<(Height, Duration)>) {
        self.state().slow_block = block;
    }

    /// Sets whether the engine takes only a few transactions per block, and postpones the others.
    pub(crate) fn picky(&self, picky: bool) {
        self.state().picky = picky;
    }

    /// Blocks all calls until `release` is called.
    pub fn hang(&self) {
        self.state().hanging = true;
    }

    /// Stops blocking calls, and resumes the blocked ones.
    pub fn release(&self) {
        self.state().hanging = false;
        self.released.notify_waiters();
    }

    /// Makes the named calls fail with `Unavailable`. An empty list clears the fault.
    pub fn unavailable(&self, calls: &[&'static str]) {
        self.state().unavailable = calls.iter().copied().collect();
    }

    /// Makes every block that contains this transaction fail deterministically. `None` clears the fault.
    pub fn poison(&self, text: Option<&'static str>) {
        self.state().poison = text.map(|text| Tx(Bytes::from_static(text.as_bytes())));
    }

    /// Makes the engine report wrong state roots from `height` upwards. `None` clears the fault.
    pub fn other_root_from(&self, height: Option<Height>) {
        self.state().other_root_from = height;
    }

    /// Sets whether the engine ignores rollbacks while reporting success.
    pub fn stay_when_rolled_back(&self, ignores_rollback: bool) {
        self.state().ignores_rollback = ignores_rollback;
    }

    /// Sets whether the engine replies to a rollback that it keeps no earlier state.
    pub fn refuse_rollback(&self, refuses_rollback: bool) {
        self.state().refuses_rollback = refuses_rollback;
    }

    /// Crashes and restarts the engine before its next call. `keep` selects the unsynced writes that survive.
    pub fn restart(&self, keep: Keep) {
        self.state().restart = Some(keep);
    }

    /// Adds a transaction to the engine's own pool.
    pub fn into_pool(&self, text: &str) {
        self.state().pool.push(Tx(Bytes::copy_from_slice(text.as_bytes())));
    }

    /// Records the included height that the store reports. Only the highest value is kept. A reopened store
    /// may report a lower height than before, but a `SetFinal` request that was sent for the earlier height
    /// is still valid.
    pub(crate) fn saw_included(&self, height: Height) {
        let mut state = self.state();
        state.included = state.included.max(height);
    }

    /// Records the store's tip. It stays committed, even if a reopened store has to apply it again.
    pub(crate) fn saw_tip(&self, tip: Tip) {
        self.state().tips.insert(tip.height, tip.hash);
    }

    /// Returns the executed heights, in order.
    #[must_use]
    pub fn executed(&self) -> Vec<Height> {
        self.state().executed.clone()
    }

    /// Returns the target height of each rollback, in order.
    #[must_use]
    pub fn rolled_back(&self) -> Vec<Height> {
        self.state().rolled_back.clone()
    }
}

/// The location of an engine's state.
#[derive(Clone)]
enum StateDisk {
    /// A separate disk, which loses unsynced writes when the engine crashes.
    Own(Disk),
    /// The node's store.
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
    keys: Arc<Keys>,
    reader: Reader,
    oracle: Oracle,
    script: Script,
    /// Whether a snapshot import has begun since the engine's last restart.
    importing: bool,
    activity: Activity,
}

impl FakeEngine {
    /// Returns a factory for `Plan::execution`. The engine keeps its state on the machine's `engine_disk`.
    pub fn by(machine: &Machine, script: &Script) -> MakeEngine {
        let disk = machine.engine_disk.clone();
        Self::at(machine, script, move |_| StateDisk::Own(disk.clone()))
    }

    /// Like `by`, but the engine keeps its state in the node's store, which allows snapshots.
    pub fn in_store(machine: &Machine, script: &Script) -> MakeEngine {
        Self::at(machine, script, |store| StateDisk::Store(store.backend()))
    }

    fn at(machine: &Machine, script: &Script, place: impl Fn(&Store) -> StateDisk + 'static) -> MakeEngine {
        let (app, keys, script) = (machine.app.clone(), machine.keys.clone(), script.clone());
        let oracle = machine.oracle.clone();
        Box::new(move |store| {
            let place = place(store);
            let inner = rotating(app.open(place.attach()).expect("the engine's state opens"), &keys);
            let (app, keys, script) = (app.clone(), keys.clone(), script.clone());
            Box::new(Self {
                inner,
                place,
                app,
                keys,
                reader: store.reader(),
                oracle: oracle.clone(),
                script,
                importing: false,
                activity: Activity::default(),
            })
        })
    }

    async fn apply_script(&mut self, call: &'static str) -> Result<(), EngineError> {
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
            self.inner = rotating(self.app.open(self.place.attach())?, &self.keys);
            self.inner.report_activity(self.activity.clone());
            self.importing = false;
        }
        self.check_available(call)
    }

    fn check_available(&self, call: &'static str) -> Result<(), EngineError> {
        if self.script.state().unavailable.contains(call) {
            Err(EngineError::Unavailable(format!("scripted {call}")))
        } else {
            Ok(())
        }
    }

    fn scripted_statuses(&self, txs: &[Tx], mut statuses: Vec<FilterStatus>) -> Vec<FilterStatus> {
        let limit = if self.script.state().picky { PICKY_TXS } else { usize::MAX };
        self.reject_if_wrong(&mut statuses);
        for (index, (status, tx)) in statuses.iter_mut().zip(txs).enumerate() {
            if tx.0.starts_with(REJECTED.as_bytes()) {
                *status = FilterStatus::Remove;
            } else if index >= limit && *status == FilterStatus::Ok {
                *status = FilterStatus::Postpone;
            }
        }
        self.script.shape_statuses(statuses)
    }

    fn root(&self, height: Height, root: StateRoot) -> StateRoot {
        self.note_root(&root);
        match self.script.state().other_root_from {
            Some(from) if height >= from => StateRoot(Hash::of(&root.0).to_bytes()),
            _ => root,
        }
    }
}

#[async_trait(?Send)]
impl Execution for FakeEngine {
    async fn init_chain(&mut self, genesis: InitChain) -> Result<StateRoot, EngineError> {
        self.apply_script("init_chain").await?;
        self.inner.init_chain(genesis).await
    }

    async fn pending_txs(&mut self, request: PendingTxs) -> Result<Vec<Tx>, EngineError> {
        self.apply_script("pending_txs").await?;
        let txs = std::mem::take(&mut self.script.state().pool);
        self.inner.submit_txs(txs).await.expect("the pool has room");
        self.inner.pending_txs(request).await
    }

    async fn filter_txs(&mut self, request: FilterTxs) -> Result<Vec<FilterStatus>, EngineError> {
        self.apply_script("filter_txs").await?;
        // What an epoch owes must be the same on every node.
        if request.max_bytes == OWED_BYTES && request.forced == request.txs.len() {
            return self.inner.filter_txs(request).await;
        }
        let txs = request.txs.clone();
        let statuses = self.inner.filter_txs(request).await?;
        Ok(self.scripted_statuses(&txs, statuses))
    }

    async fn build_block(&mut self, request: BuildBlock) -> Result<Built, EngineError> {
        self.apply_script("filter_txs").await?;
        let txs = request.candidates.txs.clone();
        let built = self.inner.build_block(request).await?;
        self.note_build();
        if !txs.is_empty() {
            self.script.reach(Moment::Built)?;
        }
        Ok(Built { statuses: self.scripted_statuses(&txs, built.statuses), ..built })
    }

    fn report_activity(&mut self, activity: Activity) {
        self.inner.report_activity(activity.clone());
        self.activity = activity;
    }

    async fn finish_build(&mut self) {
        self.inner.finish_build().await;
    }

    async fn execute_block(&mut self, block: Arc<Block>) -> Result<Executed, EngineError> {
        if let Ok(committed) = self.reader.hash(block.height()) {
            let committed = committed.or_else(|| self.script.state().tips.get(&block.height()).copied());
            assert_eq!(committed, Some(block.hash()), "P5: the engine was given an uncommitted block");
        }
        self.apply_script("execute_block").await?;
        let slow_block = self.script.state().slow_block;
        if let Some((height, time)) = slow_block
            && height == block.height()
        {
            let _working = self.activity.begin(height, || async { true });
            tokio::time::sleep(time).await;
        }
        let poison = self.script.state().poison.clone();
        if let Some(index) = poison.and_then(|poison| block.txs().iter().position(|tx| *tx == poison)) {
            let index = u32::try_from(index).ok();
            return Err(EngineError::Poison { height: block.height(), index, reason: "scripted".to_owned() });
        }
        let mut executed = self.execute_with_wanted_reply(block).await?;
        executed.root = self.root(executed.height, executed.root);
        self.script.state().executed.push(executed.height);
        if !executed.results.is_empty() {
            self.script.reach(Moment::Executed)?;
        }
        Ok(executed)
    }

    /// Executes a block, using a hint if there is one. A hint is the block as the leader's engine built it.
    /// Without a matching hint, this engine first pretends to build the block itself. The call then takes
    /// twice as long as with a hint.
    async fn execute_shared(
        &mut self,
        block: Arc<Block>,
        sharing: &mut Sharing,
    ) -> Result<Executed, EngineError> {
        let built = block.hash().to_bytes();
        if sharing.hint().as_ref() == Some(&built) {
            sharing.used();
        } else {
            self.apply_script("execute_block").await?;
            sharing.share(built);
        }
        self.execute_block(block).await
    }

    async fn set_final(&mut self, height: Height) -> Result<(), EngineError> {
        let included = self.reader.da_progress().included.max(self.script.state().included);
        assert!(height <= included, "P7: {height} was made final, {included} is included");
        self.apply_script("set_final").await?;
        self.inner.set_final(height).await
    }

    async fn execution_info(&mut self) -> Result<ExecutionInfo, EngineError> {
        self.inner.execution_info().await
    }

    async fn next_proposer(&mut self, height: Height) -> Result<Option<Hash>, EngineError> {
        // Engines usually keep this answer in memory, so the call can fail but takes no time.
        self.check_available("position")?;
        self.inner.next_proposer(height).await
    }

    async fn position(&mut self) -> Result<EnginePosition, EngineError> {
        self.apply_script("position").await?;
        let mut position = self.inner.position().await?;
        position.root = self.root(position.height, position.root);
        Ok(position)
    }

    async fn rollback(&mut self, height: Height) -> Result<EnginePosition, EngineError> {
        self.apply_script("rollback").await?;
        self.script.allow_rollback(height)?;
        let ignores_rollback = {
            let mut state = self.script.state();
            state.rolled_back.push(height);
            state.ignores_rollback
        };
        if ignores_rollback {
            return self.position().await;
        }
        if self.script.state().refuses_rollback {
            let oldest = self.inner.position().await?.height;
            return Err(EngineError::CannotRollBack { asked: height, oldest });
        }
        let position = self.inner.rollback(height).await?;
        self.note_root(&position.root);
        self.script.reach(Moment::RolledBack).map(|()| position)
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
        self.apply_script("import_state").await?;
        if step == ImportStep::Begin {
            self.importing = true;
        } else if !self.importing {
            return Err(EngineError::Unavailable("its process was started again".to_owned()));
        }
        let is_finishing = step == ImportStep::Finish;
        let progress = self.script.shape_import(self.inner.import_state(store, step).await?);
        if is_finishing {
            self.script.reach(Moment::StateImported)?;
        }
        Ok(progress)
    }

    fn history(&self) -> Option<Arc<dyn EngineHistory>> {
        // Only an engine in the node's store starts from snapshots.
        self.inner.history().filter(|_| matches!(self.place, StateDisk::Store(_)))
    }

    async fn store_history(&mut self, verified: VerifiedHistory) -> Result<(), EngineError> {
        self.inner.store_history(verified).await?;
        self.script.reach(Moment::HistoryStored)
    }
}
