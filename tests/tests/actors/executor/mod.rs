//! Tests the executor, with probes in place of the other actors.
//!
//! This module holds the shared rig. The tests are in the child modules.

mod budget;
mod building;
mod forced;
mod pausing;
mod proposing;
mod signing;
mod stopping;
mod timing;

use baton_actors::leadership::supervisor::plan::Halt;
use baton_actors::production::executor::{self, Executor};
use baton_messages::command::{Command, FORCED_VERSION, ForcedPosition};
use baton_messages::forced::{Forced, ForcedTx, NextForced};
use baton_messages::p2p::{PublishBlock, PublishTail};

use super::*;

/// The executor's configuration and its links to other actors. Each link leads to a probe, which records the
/// executor's messages and by default replies with success.
struct Rig {
    stage: Stage,
    links: executor::Links,
    config: executor::Config,
    proposed: Probe<ProposeBlock>,
    executed: Probe<ExecuteBlock>,
    signed: Probe<SignHeader>,
    noted: Probe<NoteSigned>,
    dropped: Probe<DropTxs>,
    paused: Probe<ProductionChanged>,
    alarms: Probe<IntegrityStop>,
}

/// Returns a probe for `GetSignerView`. The probe reports that the guard has recorded the block at `height`.
fn guard_at(stage: &Stage, height: Option<u64>) -> Recipient<GetSignerView> {
    let guarded = height.map(Height).and_then(|height| Some((height, stage.reader().hash(height).ok()??)));
    let view = SignerView { signer: stage.signer(), guarded, ..SignerView::default() };
    probe(move |_: &GetSignerView| view.clone()).0
}

/// Returns a probe for `GetPosition`. The probe always reports that the engine has executed the stage's tip.
fn engine_at_tip(stage: &Stage) -> Recipient<GetPosition> {
    let reader = stage.reader();
    probe(move |_: &GetPosition| {
        let Tip { height, .. } = reader.tip();
        Ok(EnginePosition { height, root: root_of(height), ..Default::default() })
    })
    .0
}

fn stop_request() -> StopProducing {
    StopProducing { reason: "scripted".to_owned() }
}

impl Rig {
    fn new() -> Self {
        let stage = Stage::new();
        let at = Rc::new(RefCell::new(EnginePosition { root: root_of(Height(0)), ..Default::default() }));
        let (next_batch, _) = probe(|_: &NextBatch| Batch { txs: vec![], current: true });
        let (await_txs, _) = probe(|_: &AwaitTxs| ());
        let (drop_txs, dropped) = probe(|_: &DropTxs| ());
        let (filter, _) = probe(|asked: &FilterTxs| Ok(vec![FilterStatus::Ok; asked.txs.len()]));
        let position_of = at.clone();
        let (position, _) = probe(move |_: &GetPosition| Ok(position_of.borrow().clone()));
        let reader = stage.reader();
        let (execute, executed) = probe(move |asked: &ExecuteBlock| {
            let (height, hash) = (asked.block.height(), asked.block.hash());
            assert_eq!(reader.hash(height), Ok(Some(hash)), "P5: executed before it was committed");
            let root = root_of(height);
            *at.borrow_mut() =
                EnginePosition { height, hash: Some(hash), root: root.clone(), ..Default::default() };
            Ok(Executed { height, hash, root, results: Arc::default() })
        });
        let committing = stage.clone();
        let (propose, proposed) = probe(move |asked: &ProposeBlock| {
            let committed = committing.committed(&asked.block);
            if let Some(signature) = asked.tail.clone() {
                committing.apply(Command::Signature(signature));
            }
            Ok(committed)
        });
        let recording = stage.clone();
        let (record, _) = probe(move |asked: &Record| {
            recording.apply(asked.command.clone());
            Ok(())
        });
        let (check_guard, _) = probe(|_: &CheckGuard| Ok(()));
        let (note_signed, noted) = probe(|_: &NoteSigned| Ok(()));
        let reader = stage.reader();
        let (sign, signed) = probe(move |asked: &SignHeader| {
            let (height, hash) = (asked.block.height(), asked.block.hash());
            assert_eq!(reader.hash(height), Ok(Some(hash)), "P2: signed before it was committed");
            Ok(Bytes::from(vec![9; 64]))
        });
        let (settle, _) = probe(|_: &Settle| ());
        let (production, paused) = probe(|_: &ProductionChanged| ());
        let (integrity_stop, alarms) = probe(|_: &IntegrityStop| ());
        let links = executor::Links {
            build: None,
            next_proposer: None,
            next_batch,
            await_txs,
            drop_txs,
            hold_txs: probe(|_: &baton_messages::sequencer::HoldTxs| ()).0,
            filter,
            position,
            execute,
            propose,
            record,
            note_signed,
            check_guard,
            sign,
            sign_again: probe(|_: &SignAgain| panic!("the guard is not above an unsigned block")).0,
            signer_view: guard_at(&stage, None),
            settle,
            production,
            integrity_stop,
            publish: None,
            inbox: None,
        };
        let config = executor::Config {
            block_time: Duration::from_millis(100),
            lazy: false,
            lazy_interval: Duration::from_secs(10),
            max_bytes: 1_000,
            max_da_backlog: 0,
            max_da_bytes: 0,
            reply_within: REPLY,
            retry_after: Duration::from_millis(100),
            record_signature_after: Duration::from_millis(300),
            signs_ahead: false,
            max_unsigned: executor::MAX_UNSIGNED,
            rising_seconds: false,
        };
        Self { stage, links, config, proposed, executed, signed, noted, dropped, paused, alarms }
    }

    /// Returns the heights sent to the signer since the last call.
    fn signed_heights(&self) -> Vec<u64> {
        self.signed.take().iter().map(|signed| signed.block.height().0).collect()
    }

    fn start(&self) -> Child {
        self.start_at(world()).1
    }

    fn start_at(&self, world: World) -> (Addr<Executor>, Child) {
        let signer = self.stage.signer();
        let (config, links, reader) = (self.config.clone(), self.links.clone(), self.stage.reader());
        let setup = bare::executor(config, links, world, reader, signer);
        child::spawn("executor", |_| Executor::from_setup(setup, GRANT))
    }
}

/// A signer that takes 30 ms for the heights in `slow`.
struct SlowSigner {
    slow: std::ops::RangeInclusive<u64>,
    /// Signing time for all other heights, in milliseconds.
    others: u64,
}

impl Actor for SlowSigner {
    type Context = Context<Self>;
}

impl Handler<SignHeader> for SlowSigner {
    type Result = ResponseFuture<Result<Bytes, SignError>>;

    fn handle(&mut self, message: SignHeader, _: &mut Context<Self>) -> Self::Result {
        let takes = if self.slow.contains(&message.block.height().0) { 30 } else { self.others };
        Box::pin(async move {
            pass(takes).await;
            Ok(Bytes::from(vec![9; 64]))
        })
    }
}

/// Returns a world whose clock starts `ms` milliseconds after `START`.
fn clock_after_blocks(ms: u64) -> World {
    World::new(Arc::new(SimClock::showing(Timestamp(START.0 + ms * 1_000_000))), 1)
}

const START: Timestamp = Timestamp(1_700_000_000_000_000_000);

fn paused(reason: Option<&str>) -> Command {
    Command::Pause(reason.map(str::to_owned))
}
