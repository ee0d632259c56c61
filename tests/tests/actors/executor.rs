//! Tests the executor, with probes in place of the other actors.
//!
//! This module holds the shared rig. The tests are in the child modules.

use baton_actors::executor::{self, Executor};
use baton_actors::supervisor::plan::Halt;
use baton_messages::command::{Command, FORCED_VERSION, ForcedPosition};
use baton_messages::forced::{Forced, ForcedTx, NextForced};
use baton_messages::p2p::{PublishBlock, PublishTail};

use super::*;

/// The executor's configuration and links, with well-behaved probes that record its messages.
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

/// Returns a signer view whose guard holds the block at `height`.
fn guard_at(stage: &Stage, height: Option<u64>) -> Recipient<GetSignerView> {
    let guarded = height.map(Height).and_then(|height| Some((height, stage.reader().hash(height).ok()??)));
    let view = SignerView { signer: stage.signer(), guarded, refusal: None };
    probe(move |_: &GetSignerView| view.clone()).0
}

/// Returns an engine position that always equals the stage's tip.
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
        let metrics = executor::Metrics::default();
        let signer = self.stage.signer();
        let (config, links, reader) = (self.config.clone(), self.links.clone(), self.stage.reader());
        child::spawn("executor", |_| Executor::new(config, links, metrics, world, reader, GRANT, signer))
    }
}

#[test]
fn it_proposes_the_next_batch_on_top_of_the_last_root() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.links.next_batch = probe(|asked: &NextBatch| Batch {
            txs: vec![tx(&format!("h{}=v", asked.height))],
            current: true,
        })
        .0;
        let _executor = rig.start();
        pass(1_000).await;
        let proposed = rig.proposed.take();
        assert!(proposed.len() > 5);
        for (index, proposal) in proposed.iter().enumerate() {
            let height = Height(index as u64 + 1);
            let header = proposal.block.header();
            assert_eq!(header.height, height);
            assert_eq!(header.app_hash, root_of(height.previous()).0);
            assert_eq!(proposal.block.txs(), [tx(&format!("h{height}=v"))]);
            assert_eq!(proposal.grant, GRANT);
        }
        // The newest blocks may still be unsigned: up to two signatures wait for a block to carry them.
        assert!(rig.signed.count() + 3 >= proposed.len(), "each is signed once it is committed");
    });
}

/// A log writer that collects its output in memory.
#[derive(Clone, Default)]
struct Logged(Arc<Mutex<Vec<u8>>>);

impl std::io::Write for Logged {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().expect("nobody panics with it").write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[test]
fn what_is_logged_about_a_block_names_its_height_and_term() {
    // Runs in its own process: a thread-local subscriber loses events while other tests add and drop theirs.
    if !is_alone("actors::executor::what_is_logged_about_a_block_names_its_height_and_term") {
        return;
    }
    let logged = Logged::default();
    let writer = logged.clone();
    let subscriber = tracing_subscriber::fmt().with_ansi(false).with_max_level(tracing::Level::TRACE);
    let subscriber = subscriber.with_writer(move || writer.clone()).finish();
    tracing::subscriber::set_global_default(subscriber).expect("the only one of this process");
    sim_run(1, || async {
        let rig = Rig::new();
        let _executor = rig.start();
        pass(1_000).await;
    });
    let text = String::from_utf8(logged.0.lock().expect("nobody panics with it").clone()).expect("text");
    let is_made = |line: &&str| line.contains(" TRACE ") && line.contains("baton_actors::executor: ");
    let made: Vec<_> = text.lines().filter(|line| is_made(line) && line.contains(" root=")).collect();
    let term = GRANT.term.0;
    for (height, line) in (1..=3).zip(&made) {
        assert!(line.contains(&format!("block{{height={height} term={term}}}")), "{line}");
    }
    assert!(made.len() >= 3, "{text}");
}

#[test]
fn time_rises_on_a_clock_that_stands_still() {
    sim_run(1, || async {
        let rig = Rig::new();
        let _executor = rig.start();
        pass(1_000).await;
        let times: Vec<Timestamp> =
            rig.proposed.take().iter().map(|proposal| proposal.block.header().time).collect();
        assert!(times.len() > 5);
        assert!(times.windows(2).all(|pair| pair[0] < pair[1]), "E8: {times:?}");
    });
}

#[test]
fn each_block_has_a_second_of_its_own_where_the_engine_needs_it() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.config.rising_seconds = true;
        let _executor = rig.start();
        pass(10_000).await;
        let proposed = rig.proposed.take();
        let seconds: Vec<u64> =
            proposed.iter().map(|proposal| proposal.block.header().time.0 / 1_000_000_000).collect();
        assert!(seconds.len() > 3, "{seconds:?}");
        assert!(seconds.windows(2).all(|pair| pair[0] < pair[1]), "E8: {seconds:?}");
    });
}

#[test]
fn an_undecided_block_stays_unsigned_and_is_proposed_unchanged() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let asked = Rc::new(Cell::new(0));
        let (committing, count) = (rig.stage.clone(), asked.clone());
        let (propose, proposed) = probe(move |proposal: &ProposeBlock| {
            count.set(count.get() + 1);
            match count.get() {
                1..=4 => Err(ProposeError::Unknown("scripted".to_owned())),
                5 => Err(ProposeError::NoQuorum),
                6 => Err(ProposeError::Stopped("scripted".to_owned())),
                _ => Ok(committing.committed(&proposal.block)),
            }
        });
        rig.links.propose = propose;
        // New transactions must not change the undecided block.
        let number = Cell::new(0);
        rig.links.next_batch = probe(move |_: &NextBatch| {
            number.set(number.get() + 1);
            Batch { txs: vec![tx(&format!("n{}=v", number.get()))], current: true }
        })
        .0;
        let _executor = rig.start();
        pass(550).await;
        assert_eq!((rig.signed.count(), rig.executed.count()), (0, 0), "P2, P5: not committed");
        pass(500).await;
        let hashes: Vec<Hash> = proposed.take().iter().map(|proposal| proposal.block.hash()).collect();
        assert!(hashes.len() > 7);
        assert!(hashes[..7].iter().all(|hash| *hash == hashes[0]), "never a sibling");
        assert_ne!(hashes[7], hashes[0]);
        assert!(rig.paused.take().iter().any(|change| change.pause.is_some()), "it says why");
    });
}

#[test]
fn a_block_committed_with_a_lost_reply_is_in_the_chain_once() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let first = Cell::new(true);
        let committing = rig.stage.clone();
        let (propose, proposed) = probe(move |proposal: &ProposeBlock| {
            let committed = committing.committed(&proposal.block);
            match first.replace(false) {
                true => Err(ProposeError::Unknown("the answer was lost".to_owned())),
                false => Ok(committed),
            }
        });
        rig.links.propose = propose;
        let _executor = rig.start();
        pass(350).await;
        let heights: Vec<u64> = proposed.take().iter().map(|proposal| proposal.block.height().0).collect();
        assert_eq!(heights[..3], [1, 1, 2]);
        assert_eq!(rig.executed.take()[0].block.height(), Height(1));
    });
}

#[test]
fn with_forced_inclusion_production_waits_for_da_submission() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.config.max_da_bytes = 10;
        let four_bytes =
            |asked: &NextBatch| Batch { txs: vec![tx(&format!("h{}=v", asked.height))], current: true };
        rig.links.next_batch = probe(four_bytes).0;
        let _executor = rig.start();
        pass(2_000).await;
        assert_eq!(rig.proposed.count(), 3);
        let changes = rig.paused.take();
        let why = changes.last().and_then(|change| change.pause.clone()).expect("it says why");
        assert!(why.starts_with("12 bytes of transactions wait for the DA layer"), "{why}");
        let (from, to) = (Height(1), Height(2));
        let submitted = Submitted { lane: Lane::Data, from, to, da_height: DaHeight(1) };
        rig.stage.apply(Command::Submitted(submitted));
        pass(2_000).await;
        assert_eq!(rig.proposed.count(), 5, "room for two more");
    });
}

#[test]
fn a_refused_proposal_makes_it_learn_the_tip() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let stage = rig.stage.clone();
        let first = Cell::new(true);
        // Another leader's block is committed first. The syncer would execute that block.
        let (propose, proposed) = probe(move |proposal: &ProposeBlock| {
            if first.replace(false) {
                let other = stage.next_block(&root_of(Height(0)), &["other=1"]);
                let tip = stage.committed(&other).tip;
                return Err(ProposeError::Refused { refusal: Refusal::Parent, tip });
            }
            Ok(stage.committed(&proposal.block))
        });
        rig.links.propose = propose;
        rig.links.position = engine_at_tip(&rig.stage);
        let _executor = rig.start();
        pass(350).await;
        let proposed = proposed.take();
        assert_eq!(proposed[0].block.height(), Height(1));
        assert_eq!(proposed[1].block.height(), Height(2));
        assert_eq!(proposed[1].block.header().app_hash, root_of(Height(1)).0);
        let tip = rig.stage.reader().hash(Height(1)).expect("readable").expect("there");
        assert_eq!(proposed[1].block.header().last_header_hash, tip.to_bytes());
        assert!(rig.signed.take().iter().all(|signed| signed.block.hash() != proposed[0].block.hash()));
    });
}

#[test]
fn a_stale_grant_gets_nothing_committed_signed_or_executed() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let refusal = ProposeError::NotLeader { term: Term(2), reason: "scripted".to_owned() };
        let expected = refusal.to_string();
        let (propose, proposed) = probe(move |_: &ProposeBlock| Err(refusal.clone()));
        rig.links.propose = propose;
        let _executor = rig.start();
        pass(1_000).await;
        assert!(proposed.count() > 3, "it asks again: the supervisor stops it, not the refusal");
        assert_eq!((rig.signed.count(), rig.executed.count()), (0, 0));
        let changes = rig.paused.take();
        assert!(changes[0].pause.as_ref().is_some_and(|pause| pause.contains(&expected)), "{changes:?}");
    });
}

#[test]
fn without_a_quorum_production_pauses_with_a_reason_and_resumes() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let (committing, quorum) = (rig.stage.clone(), Rc::new(Cell::new(false)));
        let there = quorum.clone();
        let (propose, proposed) = probe(move |proposal: &ProposeBlock| match there.get() {
            true => Ok(committing.committed(&proposal.block)),
            false => Err(ProposeError::NoQuorum),
        });
        rig.links.propose = propose;
        let _executor = rig.start();
        pass(1_000).await;
        assert!(proposed.count() > 3, "it asks again: a quorum may come back in the same term");
        assert_eq!((rig.signed.count(), rig.executed.count()), (0, 0));
        let changes: Vec<_> = rig.paused.take().into_iter().map(|change| change.pause).collect();
        let [Some(why)] = &changes[..] else { panic!("once, however often it was tried: {changes:?}") };
        assert!(why.contains(&ProposeError::NoQuorum.to_string()), "{why}");
        quorum.set(true);
        pass(500).await;
        assert_eq!(rig.paused.take().last().map(|change| change.pause.clone()), Some(None));
        assert!(rig.executed.count() > 0);
    });
}

#[test]
fn while_the_guard_refuses_nothing_is_proposed_and_it_says_why() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.links.check_guard =
            probe(|_: &CheckGuard| Err(SignError::Refused("the guard is missing".to_owned()))).0;
        let _executor = rig.start();
        pass(1_000).await;
        assert_eq!(rig.proposed.count(), 0);
        assert_eq!(rig.signed.count(), 0);
        let reported = rig.paused.take();
        assert!(reported[0].pause.as_ref().is_some_and(|pause| pause.contains("missing")));
    });
}

#[test]
fn an_earlier_proposal_is_settled_before_production_starts() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        // A block of the previous executor is committed during `Settle`.
        let (committing, signer) = (rig.stage.clone(), rig.stage.signer().address);
        rig.links.settle = probe(move |_: &Settle| {
            let genesis = committing.reader().genesis().clone();
            let root = root_of(Height(0));
            let now = Timestamp(0);
            let block = executor::build::next_block(&genesis, None, &root, &signer, now, vec![]);
            committing.committed(&Arc::new(block));
        })
        .0;
        let (block, published) = probe(|_: &PublishBlock| Ok(()));
        let (tail, _) = probe(|_: &PublishTail| Ok(()));
        rig.links.publish = Some(executor::Publish { block, tail });
        let _executor = rig.start();
        pass(10).await;
        assert_eq!(published.count(), 0, "P10: nobody hears of what this node has not executed");
        assert_eq!(rig.proposed.count(), 0, "the engine has not executed the block that was on its way");
        let signed = rig.signed.take();
        assert_eq!(signed[0].block.height(), Height(1), "its header is signed first");
        assert_eq!(rig.alarms.count(), 0);
    });
}

#[test]
fn a_signer_that_fails_pauses_production_and_recovers() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let fails = Rc::new(Cell::new(true));
        let failing = fails.clone();
        rig.links.sign = probe(move |_: &SignHeader| match failing.get() {
            true => Err(SignError::Guard("no space left".to_owned())),
            false => Ok(Bytes::from(vec![9; 64])),
        })
        .0;
        let _executor = rig.start();
        pass(5_000).await;
        let stuck = rig.proposed.take().len();
        assert!(stuck < 8, "{stuck} blocks without a signature");
        let pauses = rig.paused.take();
        let why = pauses.iter().filter_map(|change| change.pause.as_deref()).next_back();
        assert!(why.is_some_and(|why| why.contains("no space left")), "{why:?}");
        fails.set(false);
        pass(2_000).await;
        assert!(rig.proposed.count() > 10, "production goes on");
    });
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

#[test]
fn a_due_block_carries_the_signature_of_the_one_before() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.config.block_time = Duration::from_millis(1);
        rig.links.sign = SlowSigner { slow: 0..=0, others: 1 }.start().recipient();
        let (executor, _child) = rig.start_at(world());
        pass(100).await;
        let stop = StopProducing { reason: "test".to_owned() };
        executor.send(stop).await.expect("it runs");
        let proposed = rig.proposed.take();
        assert!(proposed.len() > 20, "{} blocks", proposed.len());
        for pair in proposed.windows(2) {
            let tail = pair[1].tail.as_ref().map(|signature| signature.height);
            assert_eq!(tail, Some(pair[0].block.height()));
        }
    });
}

#[test]
fn signing_ahead_hides_the_signer_and_needs_no_records() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        (rig.config.block_time, rig.config.signs_ahead) = (Duration::from_millis(1), true);
        // A commit and a signature each take 2 ms.
        rig.links.sign = SlowSigner { slow: 0..=0, others: 2 }.start().recipient();
        rig.links.propose = SlowRaft(rig.links.propose.clone()).start().recipient();
        let records;
        (rig.links.record, records) = probe(|_: &Record| Ok(()));
        let _executor = rig.start();
        pass(400).await;
        let proposed = rig.proposed.take();
        assert!(proposed.len() >= 195, "{} blocks", proposed.len());
        for asked in &proposed[2..] {
            let tail = asked.tail.as_ref().map(|signature| signature.height.0 + 2);
            assert_eq!(tail, Some(asked.block.height().0));
        }
        assert_eq!(records.count(), 0);
    });
}

/// Delays each proposal by 2 ms.
struct SlowRaft(Recipient<ProposeBlock>);

impl Actor for SlowRaft {
    type Context = Context<Self>;
}

impl Handler<ProposeBlock> for SlowRaft {
    type Result = ResponseFuture<<ProposeBlock as actix::Message>::Result>;

    fn handle(&mut self, message: ProposeBlock, _: &mut Context<Self>) -> Self::Result {
        let raft = self.0.clone();
        Box::pin(async move {
            pass(2).await;
            raft.send(message).await.expect("the probe runs")
        })
    }
}

#[test]
fn only_what_the_guard_can_prove_is_signed_outside_the_log() {
    sim_run(1, || async {
        for (signs_ahead, most) in [(false, 1), (true, 2)] {
            let mut rig = Rig::new();
            rig.config.signs_ahead = signs_ahead;
            rig.stage.grow(5);
            rig.links.record = probe(|_: &Record| Err(ProposeError::NoQuorum)).0;
            let _executor = rig.start();
            pass(2_000).await;
            assert_eq!(rig.signed.count(), most);
        }
    });
}

#[test]
fn the_parent_of_the_guarded_block_is_signed_again() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.stage.grow(5);
        rig.stage.sign(2);
        rig.links.signer_view = guard_at(&rig.stage, Some(4));
        let again;
        (rig.links.sign_again, again) = probe(|_: &SignAgain| Ok(Bytes::from(vec![3; 64])));
        let _executor = rig.start();
        pass(2_000).await;
        let heights = rig.signed_heights();
        assert_eq!(heights[..3], [4, 4, 5]);
        let pairs: Vec<_> =
            again.take().iter().map(|it| (it.header.height.0, it.child.header.height.0)).collect();
        assert_eq!(pairs, [(3, 4)]);
        assert_eq!(rig.stage.reader().signature(Height(3)), Ok(Some(vec![3; 64].into())));
    });
}

#[test]
fn short_delays_are_made_up_for_and_long_ones_are_not() {
    sim_run(1, || async {
        for (stall, expected) in [(5, 100..=101), (40, 60..=63)] {
            let mut rig = Rig::new();
            rig.config.block_time = Duration::from_millis(1);
            let _executor = rig.start_at(world());
            pass(20).await;
            tokio::time::advance(Duration::from_millis(stall)).await;
            pass(80 - stall).await;
            let made = rig.proposed.count();
            assert!(expected.contains(&made), "{made} blocks in 100 slots with a stall of {stall}");
        }
    });
}

/// The signature arrives at the same instant as the timeout for it.
#[test]
fn two_events_at_once_begin_one_block() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.config.block_time = Duration::from_millis(1);
        rig.links.sign = SlowSigner { slow: 0..=0, others: 5 }.start().recipient();
        let _executor = rig.start_at(world());
        pass(300).await;
        let heights: Vec<u64> = rig.proposed.take().iter().map(|asked| asked.block.height().0).collect();
        assert!(heights.len() > 20, "{} blocks", heights.len());
        assert!(heights.windows(2).all(|pair| pair[1] == pair[0] + 1), "{heights:?}");
    });
}

#[test]
fn a_stop_during_the_wait_for_a_signature_completes_the_due_block() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.config.block_time = Duration::from_millis(1);
        rig.links.sign = SlowSigner { slow: 0..=0, others: 4 }.start().recipient();
        let (executor, _child) = rig.start_at(world());
        let mut made = 0;
        while made < 10 {
            pass(1).await;
            made = rig.proposed.count();
        }
        // The signature takes another 3 ms, and the next block is due in 1 ms.
        pass(1).await;
        assert_eq!(rig.proposed.count(), made);
        executor.send(stop_request()).timeout(REPLY).await.expect("it answers");
        assert_eq!(rig.proposed.count(), made + 1);
    });
}

/// Regression test: with short block times, one slow guard sync stalled the leader for a full retry interval.
#[test]
fn a_slow_signature_delays_blocks_by_itself_and_no_longer() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.config.block_time = Duration::from_millis(1);
        rig.config.retry_after = Duration::from_secs(60);
        rig.links.sign = SlowSigner { slow: 10..=12, others: 1 }.start().recipient();
        let _executor = rig.start();
        pass(300).await;
        let made = rig.proposed.count();
        assert!(made > 50, "{made} blocks in the 200 ms that are left");
        assert!(rig.paused.take().iter().all(|change| change.pause.is_none()), "that is no pause");
    });
}

#[test]
fn blocks_are_no_larger_than_da_takes() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let large = "l".repeat(500);
        let waits = Rc::new(RefCell::new(vec![tx("small=1"), tx(&large), tx("small=2")]));
        let queue = waits.clone();
        rig.links.next_batch = probe(move |asked: &NextBatch| {
            let mut room = asked.max_bytes;
            let fits = |tx: &&Tx| {
                let left = room.checked_sub(tx.encoded_len());
                room = left.unwrap_or_default();
                left.is_some()
            };
            Batch { txs: queue.borrow().iter().take_while(fits).cloned().collect(), current: true }
        })
        .0;
        let (executor, _child) = rig.start_at(world());
        executor.do_send(CheckAgain { max_block_bytes: Some(300) });
        for expected in [vec![tx("small=1")], vec![tx(&large)], vec![tx("small=2")]] {
            let _ = rig.proposed.take();
            pass(150).await;
            let block = rig.proposed.take().pop().expect("one each block time").block;
            assert_eq!(block.txs(), expected, "what is larger goes alone, and is not stuck");
            waits.borrow_mut().remove(0);
        }
    });
}

#[test]
fn production_goes_on_with_the_event_it_waits_for() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.config.retry_after = Duration::from_secs(60);
        rig.config.max_da_backlog = 3;
        let (executor, _child) = rig.start_at(world());
        pass(1_000).await;
        assert_eq!(rig.proposed.count(), 3);
        for lane in [Lane::Header, Lane::Data] {
            let submitted = Submitted { lane, from: Height(1), to: Height(2), da_height: DaHeight(1) };
            rig.stage.apply(Command::Submitted(submitted));
        }
        rig.stage.apply(Command::Included(Height(2)));
        executor.do_send(CheckAgain::default());
        pass(1).await;
        assert_eq!(rig.proposed.count(), 4, "with the event");
        pass(1_000).await;
        rig.stage.apply(paused(Some("a look")));
        pass(1_000).await;
        rig.stage.apply(Command::Included(Height(2)));
        rig.stage.apply(paused(None));
        executor.do_send(CheckAgain::default());
        executor.do_send(CheckAgain::default());
        pass(1).await;
        assert_eq!(rig.proposed.count(), 5, "and the limit holds");
    });
}

#[test]
fn a_double_signature_needs_a_person() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.links.sign = probe(|asked: &SignHeader| {
            let (height, asked) = (asked.block.height(), asked.block.hash());
            Err(SignError::DoubleSign { height, guarded: Hash::of(b"other"), asked })
        })
        .0;
        let _executor = rig.start();
        pass(50).await;
        assert_eq!(rig.alarms.count(), 1);
    });
}

/// The next leader signs a block that this leader left unsigned, and the notary advances the guard from the
/// log. This leader does not yet know that it was deposed, and requests a signature below the guard.
#[test]
fn what_another_leader_has_signed_meanwhile_needs_no_person() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let stage = rig.stage.clone();
        rig.links.sign = probe(move |asked: &SignHeader| {
            let height = asked.block.height();
            if height != Height(1) {
                return Ok(Bytes::from(vec![9; 64]));
            }
            stage.sign(1);
            Err(SignError::BelowGuard { asked: height, guarded: height.next() })
        })
        .0;
        let _executor = rig.start();
        pass(1_000).await;
        assert_eq!(rig.alarms.count(), 0);
        assert!(rig.proposed.count() > 5, "it goes on");
        let signed = rig.stage.reader().signature(Height(3)).expect("readable");
        assert!(signed.is_some(), "and so does the signing");
    });
}

#[test]
fn below_the_guard_and_not_in_the_log_needs_a_person() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.links.sign = probe(|asked: &SignHeader| {
            let asked = asked.block.height();
            Err(SignError::BelowGuard { asked, guarded: asked.next() })
        })
        .0;
        let _executor = rig.start();
        pass(50).await;
        assert_eq!(rig.alarms.count(), 1);
    });
}

#[test]
fn unsigned_blocks_of_earlier_terms_are_signed_first_in_order() {
    sim_run(1, || async {
        let rig = Rig::new();
        rig.stage.grow(5);
        rig.stage.sign(2);
        let _executor = rig.start();
        pass(2_000).await;
        let heights = rig.signed_heights();
        assert_eq!(heights[..3], [3, 4, 5]);
    });
}

#[test]
fn lazy_mode_waits_for_transactions_or_the_lazy_interval() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.config.lazy = true;
        rig.links.await_txs = NeverReplies.start().recipient();
        let _executor = rig.start();
        pass(9_000).await;
        assert!(rig.proposed.count() <= 1, "{} blocks without transactions", rig.proposed.count());
        pass(30_000).await;
        assert!((3..=5).contains(&rig.proposed.count()), "{} blocks", rig.proposed.count());
    });
}

#[test]
fn the_engines_verdicts_decide_what_the_block_holds() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.links.next_batch = probe(|_: &NextBatch| {
            let txs = ["a=1", "removed=1", "b=1", "postponed=1", "c=1"].map(tx).to_vec();
            Batch { txs, current: true }
        })
        .0;
        rig.links.filter = probe(|asked: &FilterTxs| {
            let verdict = |tx: &Tx| match &tx.0[..1] {
                b"r" => FilterStatus::Remove,
                b"p" => FilterStatus::Postpone,
                _ => FilterStatus::Ok,
            };
            Ok(asked.txs.iter().map(verdict).collect())
        })
        .0;
        let _executor = rig.start();
        pass(50).await;
        let proposed = rig.proposed.take();
        assert_eq!(proposed[0].block.txs(), [tx("a=1"), tx("b=1")], "nothing overtakes the postponed");
        assert_eq!(rig.dropped.take()[0].hashes, [tx("removed=1").hash()]);
    });
}

#[test]
fn it_waits_for_a_sequencer_that_has_not_seen_the_tip() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let asked = Cell::new(0);
        rig.links.next_batch = probe(move |_: &NextBatch| {
            asked.set(asked.get() + 1);
            Batch { txs: vec![], current: asked.get() > 5 }
        })
        .0;
        let _executor = rig.start();
        pass(3).await;
        assert_eq!(rig.proposed.count(), 0, "B3: a batch that may repeat the last block is not proposed");
        pass(50).await;
        assert_eq!(rig.proposed.count(), 1);
        assert_eq!(rig.paused.count(), 0, "that is nothing to tell");
    });
}

#[test]
fn it_says_so_when_the_sequencer_reads_for_long() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let behind = Rc::new(Cell::new(true));
        let reads = behind.clone();
        rig.links.next_batch = probe(move |_: &NextBatch| Batch { txs: vec![], current: !reads.get() }).0;
        let _executor = rig.start();
        pass(500).await;
        let reported = rig.paused.take();
        assert_eq!(reported.len(), 1, "once");
        let pause = reported[0].pause.as_deref();
        assert!(pause.is_some_and(|why| why.contains("sequencer") && why.contains("height 0")), "{pause:?}");
        assert!(reported[0].due, "another leader might make the block");
        behind.set(false);
        pass(50).await;
        assert_eq!(rig.paused.take().pop().map(|reported| reported.pause), Some(None));
    });
}

/// Returns a world whose clock starts `ms` milliseconds after `START`.
fn clock_after_blocks(ms: u64) -> World {
    World::new(Arc::new(SimClock::showing(Timestamp(START.0 + ms * 1_000_000))), 1)
}

const START: Timestamp = Timestamp(1_700_000_000_000_000_000);

/// Returns the milliseconds until the first proposal, given the age of the last header.
fn first_proposal_after(ago_ms: i64) -> u64 {
    sim_run(1, move || async move {
        let rig = Rig::new();
        rig.stage.grow(2);
        let shows = Timestamp(rig.stage.tip().time.0.saturating_add_signed(ago_ms * 1_000_000));
        let clock = World::new(Arc::new(SimClock::showing(shows)), 1);
        // The engine has executed the tip.
        let mut links = rig.links.clone();
        links.position = engine_at_tip(&rig.stage);
        let rig = Rig { links, ..rig };
        let began = tokio::time::Instant::now();
        let _executor = rig.start_at(clock);
        while rig.proposed.count() == 0 {
            pass(1).await;
            assert!(began.elapsed() < Duration::from_secs(1), "no block within a second");
        }
        u64::try_from(began.elapsed().as_millis()).expect("short")
    })
}

#[test]
fn a_new_leaders_first_block_is_due_a_block_time_after_the_last() {
    for (ago, expected) in [(30, 70), (90, 10), (100, 0), (5_000, 0)] {
        let took = first_proposal_after(ago);
        assert!((expected..=expected + 4).contains(&took), "{ago} ms after the last: {took}, not {expected}");
    }
}

#[test]
fn a_clock_that_lags_does_not_delay_the_first_block() {
    for ago in [-3_600_000, -60] {
        let took = first_proposal_after(ago);
        assert!(took <= 4, "A18, L4: {took}");
    }
}

#[test]
fn a_stop_right_after_a_block_ends_production_at_once() {
    sim_run(1, || async {
        let rig = Rig::new();
        let (executor, _child) = rig.start_at(clock_after_blocks(0));
        pass(205).await;
        let made = rig.proposed.count();
        let began = tokio::time::Instant::now();
        executor.send(stop_request()).timeout(REPLY).await.expect("between two blocks nothing is on its way");
        assert_eq!(began.elapsed(), Duration::ZERO);
        pass(1_000).await;
        assert_eq!(rig.proposed.count(), made);
        assert_eq!(rig.executed.count(), made);
    });
}

#[test]
fn a_stop_shortly_before_a_block_completes_exactly_that_block() {
    sim_run(1, || async {
        let rig = Rig::new();
        let (executor, _child) = rig.start_at(clock_after_blocks(0));
        pass(270).await;
        let made = rig.proposed.count();
        executor.send(stop_request()).timeout(REPLY).await.expect("it answers");
        assert_eq!(rig.proposed.count(), made + 1, "whoever takes over has most of a block time");
        assert_eq!(rig.executed.count(), made + 1, "the last block is executed");
        pass(1_000).await;
        assert_eq!(rig.proposed.count(), made + 1);
    });
}

/// The supervisor waits only two seconds for a stop, regardless of the block time.
#[test]
fn a_stop_long_before_a_block_does_not_wait_for_it() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.config.block_time = Duration::from_secs(12);
        let (executor, _child) = rig.start_at(clock_after_blocks(0));
        pass(12_000 + 7_000).await;
        let (made, began) = (rig.proposed.count(), tokio::time::Instant::now());
        executor.send(stop_request()).timeout(REPLY).await.expect("it answers");
        assert_eq!((began.elapsed(), rig.proposed.count()), (Duration::ZERO, made));
    });
}

#[test]
fn asked_to_stop_with_a_block_in_doubt_it_first_learns_its_fate() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let decided = Rc::new(Cell::new(false));
        let (committing, known) = (rig.stage.clone(), decided.clone());
        let (propose, proposed) = probe(move |asked: &ProposeBlock| match known.get() {
            true => Ok(committing.committed(&asked.block)),
            false => Err(ProposeError::Unknown("scripted".to_owned())),
        });
        rig.links.propose = propose;
        let (executor, _child) = rig.start_at(clock_after_blocks(0));
        pass(50).await;
        let stop = executor.send(stop_request()).timeout(REPLY);
        let answered = Rc::new(Cell::new(false));
        let seen = answered.clone();
        tokio::task::spawn_local(async move {
            stop.await.expect("answered in the end");
            seen.set(true);
        });
        pass(1_000).await;
        assert!(!answered.get(), "F3: it may be in the chain or not");
        decided.set(true);
        pass(200).await;
        assert!(answered.get());
        let hashes: Vec<Hash> = proposed.take().iter().map(|asked| asked.block.hash()).collect();
        assert!(hashes.windows(2).all(|pair| pair[0] == pair[1]), "A6: never a sibling");
        assert_eq!(rig.stage.tip().height, Height(1));
    });
}

#[test]
fn after_it_was_asked_to_stop_it_records_nothing() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let (record, recorded) = probe(|_: &Record| Ok(()));
        rig.links.record = record;
        let (executor, _child) = rig.start_at(clock_after_blocks(0));
        pass(205).await;
        executor.send(stop_request()).timeout(REPLY).await.expect("it answers");
        let before = recorded.count();
        pass(2_000).await;
        assert_eq!(recorded.count(), before, "whoever takes over has matched the last entry");
    });
}

#[test]
fn the_guard_learns_the_last_signature_before_it_is_checked() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.stage.grow(5);
        rig.stage.sign(3);
        let order: Rc<RefCell<Vec<String>>> = Rc::default();
        let (of_note, of_check) = (order.clone(), order.clone());
        rig.links.note_signed = probe(move |asked: &NoteSigned| {
            of_note.borrow_mut().push(format!("note {}", asked.signed.header.height));
            Ok(())
        })
        .0;
        rig.links.check_guard = probe(move |asked: &CheckGuard| {
            let signed = asked.last_signed.map(|(height, _)| height.0);
            of_check.borrow_mut().push(format!("check {signed:?}"));
            Ok(())
        })
        .0;
        let _executor = rig.start();
        pass(20).await;
        assert_eq!(*order.borrow(), ["note 3", "check Some(3)"]);
    });
}

/// A guard whose check takes one second.
struct SlowGuard;

impl Actor for SlowGuard {
    type Context = Context<Self>;
}

impl Handler<CheckGuard> for SlowGuard {
    type Result = ResponseFuture<Result<(), SignError>>;

    fn handle(&mut self, _: CheckGuard, _: &mut Context<Self>) -> Self::Result {
        Box::pin(async {
            pass(1_000).await;
            Ok(())
        })
    }
}

/// Regression test: a lagging guard refused to sign before it had been compared with the chain. The refusal
/// ended the process and required manual intervention.
#[test]
fn nothing_is_signed_before_the_guard_was_compared() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.stage.grow(5);
        rig.stage.sign(3);
        rig.links.check_guard = SlowGuard.start().recipient();
        let _executor = rig.start();
        pass(900).await;
        assert_eq!(rig.signed.count(), 0);
        pass(500).await;
        let heights = rig.signed_heights();
        assert_eq!(heights[..2], [4, 5]);
    });
}

#[test]
fn the_guard_of_a_sole_voter_is_not_advanced_from_the_log() {
    sim_run(1, || async {
        let rig = Rig::new();
        rig.stage.vote_alone();
        rig.stage.grow(5);
        rig.stage.sign(3);
        let _executor = rig.start();
        pass(20).await;
        assert_eq!(rig.noted.count(), 0, "A15: a guard that is behind is an old copy");
    });
}

fn paused(reason: Option<&str>) -> Command {
    Command::Pause(reason.map(str::to_owned))
}

#[test]
fn in_a_pause_no_block_is_built_but_existing_ones_are_signed() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let fails = Rc::new(Cell::new(true));
        let failing = fails.clone();
        let (sign, signed) = probe(move |_: &SignHeader| match failing.get() {
            true => Err(SignError::Guard("no space left".to_owned())),
            false => Ok(Bytes::from(vec![9; 64])),
        });
        rig.links.sign = sign;
        let _executor = rig.start();
        pass(250).await;
        rig.stage.apply(paused(Some("a look")));
        pass(200).await;
        let (made, tip) = (rig.proposed.count(), rig.stage.tip());
        assert!(made > 2, "{made}");
        pass(3_000).await;
        assert_eq!((rig.proposed.count(), rig.stage.tip()), (made, tip), "an operator said no");
        assert_eq!(rig.executed.count(), made);
        let reported = rig.paused.take().pop().expect("it says why");
        assert_eq!(
            (reported.pause.clone(), reported.due),
            (Some(Halt::Paused("a look".to_owned()).to_string()), false)
        );
        fails.set(false);
        pass(2_000).await;
        assert_eq!(signed.take().last().map(|asked| asked.block.height()), Some(tip.height));
        assert!(matches!(rig.stage.reader().signature(tip.height), Ok(Some(_))), "P7: it can go to DA");
        rig.stage.apply(paused(None));
        pass(500).await;
        assert!(rig.proposed.count() > made + 2, "it goes on by itself");
        assert_eq!(rig.paused.take().pop().map(|reported| reported.pause), Some(None));
    });
}

#[test]
fn a_pause_that_comes_while_a_block_is_built_comes_first() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let stage = rig.stage.clone();
        rig.links.next_batch = probe(move |asked: &NextBatch| {
            if asked.height == Height(3) && stage.reader().pause().is_none() {
                stage.apply(paused(Some("a look")));
            }
            Batch { txs: vec![], current: true }
        })
        .0;
        let _executor = rig.start();
        pass(2_000).await;
        assert_eq!(rig.stage.tip().height, Height(2));
    });
}

#[test]
fn an_undecided_block_waits_out_a_pause_and_is_then_reproposed() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let (decided, stage) = (Rc::new(Cell::new(false)), rig.stage.clone());
        let known = decided.clone();
        let (propose, proposed) = probe(move |asked: &ProposeBlock| match known.get() {
            true => Ok(stage.committed(&asked.block)),
            false => Err(ProposeError::Unknown("scripted".to_owned())),
        });
        rig.links.propose = propose;
        let number = Cell::new(0);
        rig.links.next_batch = probe(move |_: &NextBatch| {
            number.set(number.get() + 1);
            Batch { txs: vec![tx(&format!("n{}=v", number.get()))], current: true }
        })
        .0;
        let (executor, _child) = rig.start_at(clock_after_blocks(0));
        pass(50).await;
        let before = proposed.take();
        rig.stage.apply(paused(Some("a look")));
        decided.set(true);
        pass(3_000).await;
        assert_eq!(proposed.count(), 0, "it would be a block that an operator does not want");
        assert_eq!((rig.signed.count(), rig.executed.count()), (0, 0));
        rig.stage.apply(paused(None));
        pass(150).await;
        let after = proposed.take();
        assert_eq!(after[0].block.hash(), before[0].block.hash(), "A6: never a sibling");
        drop(executor);
    });
}

#[test]
fn an_undecided_block_committed_before_a_pause_is_executed() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let stage = rig.stage.clone();
        let (propose, proposed) = probe(move |asked: &ProposeBlock| {
            stage.committed(&asked.block);
            stage.apply(paused(Some("a look")));
            Err(ProposeError::Unknown("the answer was lost".to_owned()))
        });
        rig.links.propose = propose;
        let _executor = rig.start();
        pass(2_000).await;
        assert_eq!((proposed.count(), rig.executed.count(), rig.signed.count()), (1, 1, 1));
        assert_eq!(rig.stage.tip().height, Height(1));
        let reported = rig.paused.take().pop().and_then(|reported| reported.pause);
        assert_eq!(reported, Some(Halt::Paused("a look".to_owned()).to_string()));
    });
}

#[test]
fn a_stop_during_a_pause_does_not_wait_for_an_undecided_block() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let (propose, proposed) = probe(|_: &ProposeBlock| Err(ProposeError::Unknown("scripted".to_owned())));
        rig.links.propose = propose;
        let (executor, _child) = rig.start_at(clock_after_blocks(0));
        pass(50).await;
        rig.stage.apply(paused(Some("a look")));
        pass(200).await;
        let asked = proposed.count();
        executor.send(stop_request()).timeout(REPLY).await.expect("what was on its way is decided");
        assert_eq!((proposed.count(), rig.stage.tip().height), (asked, Height(0)));
    });
}

/// Activates forced inclusion in the log, and adds an inbox that always offers `texts`.
fn with_forced(rig: &mut Rig, behind: Option<&str>, texts: &[&str]) {
    rig.stage.apply(Command::Activate(FORCED_VERSION));
    let at = |da_height, tx_index| ForcedPosition { da_height: DaHeight(da_height), tx_index };
    let forced = |(index, text): (usize, &&str)| ForcedTx { tx: tx(text), after: at(1, index as u64 + 1) };
    let shown = Forced {
        from: at(1, 0),
        txs: texts.iter().enumerate().map(forced).collect(),
        end: at(51, 0),
        behind: behind.map(str::to_owned),
    };
    let (next, _) = probe(move |_: &NextForced| shown.clone());
    let read = NeverReplies.start().recipient();
    rig.links.inbox = Some(executor::Inbox { next, read, every: Duration::from_secs(1) });
    rig.links.next_batch = probe(|_: &NextBatch| Batch { txs: vec![tx("q=1")], current: true }).0;
}

#[test]
fn a_block_has_forced_txs_first_and_records_their_position() {
    sim_run(31, || async {
        let mut rig = Rig::new();
        with_forced(&mut rig, None, &["f=1", "q=1"]);
        let _executor = rig.start();
        pass(150).await;
        let first = &rig.proposed.take()[0];
        assert_eq!(first.block.txs(), [tx("f=1"), tx("q=1")], "what is queued too is there once");
        assert_eq!(first.forced, ForcedPosition { da_height: DaHeight(51), tx_index: 0 });
    });
}

#[test]
fn the_forced_position_skips_refused_txs_but_not_postponed_ones() {
    sim_run(32, || async {
        let mut rig = Rig::new();
        with_forced(&mut rig, None, &["f=1", "bad", "f=2", "f=3"]);
        let verdicts = [FilterStatus::Ok, FilterStatus::Remove, FilterStatus::Ok, FilterStatus::Postpone];
        rig.links.filter = probe(move |asked: &FilterTxs| {
            assert_eq!(asked.forced, 4, "they are the first ones");
            Ok([verdicts.to_vec(), vec![FilterStatus::Ok; asked.txs.len() - 4]].concat())
        })
        .0;
        let _executor = rig.start();
        pass(150).await;
        let first = &rig.proposed.take()[0];
        assert_eq!(first.block.txs(), [tx("f=1"), tx("f=2")], "nothing overtakes the postponed one");
        assert_eq!(first.forced, ForcedPosition { da_height: DaHeight(1), tx_index: 3 });
        assert_eq!(rig.dropped.count(), 0, "the queue never had them");
    });
}

/// Later forced transactions must meet their deadline, even in lazy mode, which only builds blocks for
/// transactions.
#[test]
fn e7_refused_forced_txs_are_skipped_at_once_in_lazy_mode() {
    sim_run(36, || async {
        let mut rig = Rig::new();
        with_forced(&mut rig, None, &["bad", "worse"]);
        rig.config.lazy = true;
        rig.links.next_batch = probe(|_: &NextBatch| Batch { txs: vec![], current: true }).0;
        rig.links.filter = probe(|asked: &FilterTxs| Ok(vec![FilterStatus::Remove; asked.txs.len()])).0;
        let _executor = rig.start_at(clock_after_blocks(0));
        pass(500).await;
        let proposed = rig.proposed.take();
        // The first block of a term is always built, so check the second.
        let second = proposed.get(1).expect("it does not wait for the lazy interval");
        assert_eq!((second.block.txs(), second.forced.da_height), (&[][..], DaHeight(51)));
    });
}

#[test]
fn a_block_in_doubt_is_proposed_again_with_the_position_it_had() {
    sim_run(33, || async {
        let mut rig = Rig::new();
        with_forced(&mut rig, None, &["f=1"]);
        let (committing, mut answers) = (rig.stage.clone(), 0);
        let (propose, proposed) = probe(move |asked: &ProposeBlock| {
            answers += 1;
            match answers {
                1 => Err(ProposeError::Unknown("scripted".to_owned())),
                _ => Ok(committing.committed(&asked.block)),
            }
        });
        rig.links.propose = propose;
        let _executor = rig.start();
        pass(400).await;
        let proposed = proposed.take();
        assert_eq!((&proposed[0].block, proposed[0].forced), (&proposed[1].block, proposed[1].forced));
        assert_eq!(proposed[0].forced.da_height, DaHeight(51));
    });
}

#[test]
fn while_an_epoch_may_be_due_blocks_hold_only_forced_txs() {
    sim_run(34, || async {
        let mut rig = Rig::new();
        with_forced(&mut rig, Some("scripted"), &["f=1"]);
        let executor = rig.start();
        pass(150).await;
        assert_eq!(rig.proposed.take()[0].block.txs(), [tx("f=1")], "nothing queued");
        drop(executor);
        let mut rig = Rig::new();
        with_forced(&mut rig, Some("scripted"), &[]);
        let _executor = rig.start();
        pass(1_000).await;
        assert_eq!(rig.proposed.count(), 0);
        let paused = rig.paused.take();
        let change = paused.last().expect("it says why");
        assert!(change.pause.as_deref().is_some_and(|why| why.contains("scripted")) && !change.due, "{change:?}");
    });
}

#[test]
fn before_every_voter_knows_the_position_nothing_is_forced() {
    sim_run(35, || async {
        let mut rig = Rig::new();
        with_forced(&mut rig, None, &["f=1"]);
        let inbox = rig.links.inbox.take();
        let mut old = Rig::new();
        (old.links.inbox, old.links.next_batch) = (inbox, rig.links.next_batch.clone());
        let _executor = old.start();
        pass(150).await;
        let first = &old.proposed.take()[0];
        assert_eq!((first.block.txs(), first.forced), (&[tx("q=1")][..], ForcedPosition::default()));
    });
}
