//! The inspector behind the `trace_*` and `ots_*` methods.

use std::rc::Rc;

use alloy_primitives::B256;
use baton_evm_engine::rules::runnable::Runnable;
use baton_evm_engine::state::tables::BlockRecord;
use revm::Inspector;
use revm::context::ContextTr;
use revm::context::result::ResultAndState;
use revm::inspector::JournalExt;
use revm::interpreter::{CallInputs, CallOutcome, CreateInputs, CreateOutcome, Interpreter};
use serde::Serialize;

use super::frames::{Frame, Frames, Keep, Precompiles, Selection};
use super::vm::VmTrace;
use crate::Api;
use crate::budget::{Budget, Json, Work};
use crate::error::RpcError;
use crate::sandbox::Sandbox;
use crate::table::Answer;

/// Records a transaction's calls, its instructions, both or neither.
#[derive(Debug)]
pub(super) struct Recorder<'a> {
    frames: Option<Frames>,
    steps: Option<VmTrace<'a>>,
}

impl<'a> Recorder<'a> {
    /// Creates a recorder for the next transaction of `sandbox`. The `vmTrace` is written to `steps`.
    pub(super) fn new(sandbox: &Sandbox<'_>, has_calls: bool, steps: Option<&'a mut Json>) -> Self {
        let selection = Selection { precompiles: Precompiles::WithValue, ..Selection::default() };
        let frames = has_calls.then(|| Frames::new(selection, sandbox.budget(), sandbox.logs));
        Self { frames, steps: steps.map(VmTrace::new) }
    }

    /// Runs a transaction without committing it, and returns its call frames.
    pub(super) fn calls(
        sandbox: &mut Sandbox<'_>,
        tx: &Runnable,
        keep: Keep,
    ) -> Result<(Vec<Frame>, ResultAndState), RpcError> {
        let mut recorder = Recorder::new(sandbox, true, None);
        if let Some(frames) = &mut recorder.frames {
            frames.keep = keep;
        }
        let done = sandbox.inspect(tx, &mut recorder)?;
        Ok((recorder.finish(tx, &done), done))
    }

    /// Completes the `vmTrace`, and returns the call frames.
    pub(super) fn finish(self, tx: &Runnable, done: &ResultAndState) -> Vec<Frame> {
        self.steps.into_iter().for_each(VmTrace::finish);
        let Some(mut frames) = self.frames else { return Vec::new() };
        frames.complete(tx, done.result.gas());
        frames.all
    }

    /// Calls `event` on each active inspector.
    fn each<CTX: ContextTr<Journal: JournalExt>>(&mut self, mut event: impl FnMut(&mut dyn Inspector<CTX>)) {
        if let Some(frames) = &mut self.frames {
            event(frames);
        }
        if let Some(steps) = &mut self.steps {
            event(steps);
        }
    }
}

impl<CTX: ContextTr<Journal: JournalExt>> Inspector<CTX> for Recorder<'_> {
    fn initialize_interp(&mut self, interp: &mut Interpreter, context: &mut CTX) {
        self.each::<CTX>(|each| each.initialize_interp(interp, context));
    }

    fn step(&mut self, interp: &mut Interpreter, context: &mut CTX) {
        self.each::<CTX>(|each| each.step(interp, context));
    }

    fn step_end(&mut self, interp: &mut Interpreter, context: &mut CTX) {
        self.each::<CTX>(|each| each.step_end(interp, context));
    }

    fn call(&mut self, context: &mut CTX, inputs: &mut CallInputs) -> Option<CallOutcome> {
        self.each::<CTX>(|each| drop(each.call(context, inputs)));
        None
    }

    fn call_end(&mut self, context: &mut CTX, inputs: &CallInputs, outcome: &mut CallOutcome) {
        self.each::<CTX>(|each| each.call_end(context, inputs, outcome));
    }

    fn create(&mut self, context: &mut CTX, inputs: &mut CreateInputs) -> Option<CreateOutcome> {
        self.each::<CTX>(|each| drop(each.create(context, inputs)));
        None
    }

    fn create_end(&mut self, context: &mut CTX, inputs: &CreateInputs, outcome: &mut CreateOutcome) {
        self.each::<CTX>(|each| each.create_end(context, inputs, outcome));
    }
}

/// The call frames of an executed transaction.
#[derive(Debug)]
pub(super) struct Recorded {
    pub(super) block: BlockRecord,
    /// The transaction's index in the block.
    pub(super) index: usize,
    pub(super) frames: Vec<Frame>,
    budget: Rc<Budget>,
}

impl Recorded {
    /// Writes `items` as a list, within the rest of the request's budget.
    pub(super) fn list(&self, items: impl Iterator<Item = impl Serialize>) -> Answer {
        let mut json = Json::new(&self.budget);
        json.raw("[");
        for item in items {
            self.budget.result()?;
            json.element().value(item);
        }
        json.raw("]");
        json.finish()
    }
}

impl Api {
    /// Replays an executed transaction. Returns `None` if the hash is unknown.
    pub(super) fn record_calls(&self, hash: &B256, keep: Keep) -> Result<Option<Recorded>, RpcError> {
        let Some((block, index)) = self.place(hash)? else { return Ok(None) };
        let block = self.replay_of(block)?;
        let mut sandbox = self.before(&block, index as u64, Work::ParityTrace)?;
        let (frames, _) = Recorder::calls(&mut sandbox, &Runnable::of(&block.txs[index]), keep)?;
        Ok(Some(Recorded { block: block.record, index, frames, budget: Rc::clone(sandbox.budget()) }))
    }
}
