//! Tests the syncer's replay, rollback and finality, and the keeper's backfill, against a fake engine.

use actix::{AsyncContext, Context};
use baton_actors::execution::syncer::{self, Syncer};
use baton_actors::retention::keeper::Keeper;
use baton_actors::retention::keeping::{self, BackfillConfig, BackfillLinks, BackfillMetrics, HoldSources};
use baton_messages::holds;
use baton_storage::StoreError;
use baton_storage::memory::Effect;

use super::*;

/// A fake engine whose only state is its position.
#[derive(Clone)]
struct FakeEngine(Rc<RefCell<EnginePosition>>);

struct Rig {
    stage: Stage,
    engine: FakeEngine,
    links: syncer::Links,
    members: Option<BackfillLinks>,
    executed: Probe<ExecuteBlock>,
    rolled_back: Probe<Rollback>,
    made_final: Probe<SetFinal>,
    followed: Probe<ExecutionFollowed>,
    trouble: Probe<ExecutionTrouble>,
}

impl Rig {
    fn new(blocks: u64) -> Self {
        let stage = Stage::new();
        stage.grow(blocks);
        Self::on(stage)
    }

    fn on(stage: Stage) -> Self {
        let engine = FakeEngine(Rc::default());
        engine.0.borrow_mut().root = root_of(Height(0));
        let (init_chain, _) = probe(|_: &InitChain| Ok(root_of(Height(0))));
        let at = engine.clone();
        let (position, _) = probe(move |_: &GetPosition| Ok(at.0.borrow().clone()));
        let at = engine.clone();
        let (execute, executed) = probe(move |asked: &ExecuteBlock| {
            let mut position = at.0.borrow_mut();
            let (height, hash) = (asked.block.height(), asked.block.hash());
            if height != position.height.next() {
                return Err(EngineError::NotNext { asked: height, at: position.height });
            }
            let root = root_of(height);
            position.height = height;
            position.hash = Some(hash);
            position.root = root.clone();
            Ok(Executed { height, hash, root, results: Arc::default() })
        });
        let (at, reader) = (engine.clone(), stage.reader());
        let (rollback, rolled_back) = probe(move |asked: &Rollback| {
            let mut position = at.0.borrow_mut();
            position.height = asked.height;
            position.hash = reader.hash(asked.height).expect("readable");
            position.root = root_of(asked.height);
            Ok(position.clone())
        });
        let (set_final, made_final) = probe(|_: &SetFinal| Ok(()));
        let (followed_link, followed) = probe(|_: &ExecutionFollowed| ());
        let (trouble_link, trouble) = probe(|_: &ExecutionTrouble| ());
        let links = syncer::Links {
            init_chain,
            position,
            execute,
            rollback,
            set_final,
            followed: vec![followed_link],
            trouble: trouble_link,
            // `start` connects a running keeper.
            keeper: Context::<Keeper>::new().address().recipient(),
            snapshots: None,
            reserve: None,
            resume_before: None,
            root_verifier: None,
        };
        Self { stage, engine, links, members: None, executed, rolled_back, made_final, followed, trouble }
    }

    fn start(&self) -> Addr<Syncer> {
        let retry_after = Duration::from_millis(100);
        let config = syncer::Config { reply_within: REPLY, retry_after, log_every: 1_000, executes: true };
        let keeper = Keeper::new(keeping::Setup {
            role: holds::Role::Member,
            reader: self.stage.reader(),
            config: BackfillConfig::default(),
            metrics: BackfillMetrics::default(),
            reply_within: REPLY,
            interval: config.review_interval(),
            min_lease: config.min_lease(),
            members: self.members.clone(),
            archive: None,
            peers: None,
            pruning: None,
            prunes_headers: false,
            floor: None,
            holds: HoldSources::default(),
            window: None,
            released_by_forced_check: None,
        });
        let keeper_ctx = Context::<Keeper>::new();
        let links = syncer::Links { keeper: keeper_ctx.address().recipient(), ..self.links.clone() };
        let syncer = Syncer::from_setup(bare::syncer(config, links, self.stage.reader())).start();
        keeper_ctx.run(keeper);
        syncer
    }

    fn heights(&self) -> Vec<u64> {
        self.executed.take().iter().map(|asked| asked.block.height().0).collect()
    }
}

#[test]
fn the_syncer_replays_missing_blocks_and_reports_its_progress() {
    sim_run(1, || async {
        let rig = Rig::new(5);
        let _syncer = rig.start();
        pass(10).await;
        assert_eq!(rig.heights(), [1, 2, 3, 4, 5]);
        let last = rig.followed.take().pop().expect("told");
        assert_eq!(last, ExecutionFollowed { height: Height(5), root: root_of(Height(5)) });
    });
}

#[test]
fn a_closed_store_is_not_reported_as_a_failure() {
    sim_run(1, || async {
        let mut rig = Rig::new(5);
        rig.stage.store.close();
        // A reopened store has no blocks in its cache.
        rig.stage.store = rig.stage.machine.open();
        rig.stage.store.close();
        let _syncer = rig.start();
        pass(1_000).await;
        assert_eq!(rig.executed.count(), 0, "no block can be read");
        let reports = rig.trouble.take();
        assert!(reports.iter().all(|report| report.trouble.is_none()), "{reports:?}");
    });
}

#[test]
fn an_error_lasts_while_the_engine_tells_its_position_but_refuses_the_block() {
    sim_run(1, || async {
        let mut rig = Rig::new(1);
        let refuses = Rc::new(RefCell::new(true));
        let is_refusing = Rc::clone(&refuses);
        (rig.links.execute, rig.executed) = probe(move |asked: &ExecuteBlock| {
            if *is_refusing.borrow() {
                return Err(EngineError::Unavailable("a state change is missing".to_owned()));
            }
            let (height, hash) = (asked.block.height(), asked.block.hash());
            Ok(Executed { height, hash, root: root_of(height), results: Arc::default() })
        });
        let _syncer = rig.start();
        pass(1_000).await;
        let reports = rig.trouble.take();
        assert!(reports.len() > 5 && reports.iter().all(|report| report.trouble.is_some()), "{reports:?}");
        *refuses.borrow_mut() = false;
        pass(200).await;
        assert_eq!(rig.trouble.take().pop().expect("told").trouble, None);
    });
}

#[test]
fn an_engine_ahead_rolls_back_only_to_a_known_committed_tip() {
    sim_run(1, || async {
        let rig = Rig::new(5);
        *rig.engine.0.borrow_mut() =
            EnginePosition { height: Height(9), root: root_of(Height(9)), ..Default::default() };
        let syncer = rig.start();
        pass(1_000).await;
        assert_eq!(rig.rolled_back.count(), 0, "P5: what is ahead may be committed");
        let waits = rig.trouble.take();
        assert!(waits.iter().all(|trouble| !trouble.integrity && trouble.trouble.is_some()));
        assert!(!waits.is_empty());
        syncer.do_send(TermApplied { term: Term(1), tip: rig.stage.tip() });
        pass(200).await;
        assert_eq!(rig.rolled_back.take()[0].height, Height(5));
        assert_eq!(rig.trouble.take().pop().expect("told").trouble, None);
    });
}

#[test]
fn a_different_state_root_is_reported_and_stops_execution() {
    sim_run(1, || async {
        let rig = Rig::new(5);
        let wrong = StateRoot(Bytes::from_static(&[7; 32]));
        let hash = rig.stage.reader().hash(Height(2)).expect("readable");
        *rig.engine.0.borrow_mut() =
            EnginePosition { height: Height(2), hash, root: wrong.clone(), final_height: Height(0) };
        let _syncer = rig.start();
        pass(1_000).await;
        assert_eq!(rig.executed.count(), 0);
        let reported = rig.trouble.take().remove(0);
        assert!(reported.integrity, "manual intervention is required");
        let expected = syncer::Error::OtherRoot { height: Height(2), own: wrong, chain: root_of(Height(2)) };
        assert_eq!(reported.trouble, Some(expected.to_string()));
    });
}

#[test]
fn a_different_block_in_the_engine_is_rolled_back_and_replaced() {
    sim_run(1, || async {
        let rig = Rig::new(5);
        *rig.engine.0.borrow_mut() = EnginePosition {
            height: Height(3),
            hash: Some(Hash::of(b"other")),
            root: root_of(Height(3)),
            final_height: Height(0),
        };
        let _syncer = rig.start();
        pass(10).await;
        assert_eq!(rig.rolled_back.take()[0].height, Height(2));
        assert_eq!(rig.heights(), [3, 4, 5]);
    });
}

#[test]
fn executions_that_an_idle_engine_lost_are_noticed_and_repeated() {
    sim_run(1, || async {
        let rig = Rig::new(5);
        let _syncer = rig.start();
        pass(10).await;
        let _ = rig.heights();
        let hash = rig.stage.reader().hash(Height(2)).expect("readable");
        *rig.engine.0.borrow_mut() =
            EnginePosition { height: Height(2), hash, root: root_of(Height(2)), final_height: Height(0) };
        pass(3_000).await;
        assert_eq!(rig.heights(), [3, 4, 5]);
    });
}

#[test]
fn only_what_is_included_and_executed_is_made_final() {
    sim_run(1, || async {
        let rig = Rig::new(5);
        for lane in [Lane::Header, Lane::Data] {
            let (from, to, da_height) = (Height(1), Height(3), DaHeight(7));
            rig.stage.apply(Command::Submitted(Submitted { lane, from, to, da_height }));
        }
        let syncer = rig.start();
        pass(10).await;
        assert_eq!(rig.made_final.count(), 0, "on DA, but not recorded as included");
        rig.stage.apply(Command::Included(Height(3)));
        syncer.do_send(Applied { tip: rig.stage.tip() });
        pass(10).await;
        let finals: Vec<Height> = rig.made_final.take().iter().map(|made| made.height).collect();
        assert_eq!(finals, [Height(3)]);
    });
}

/// Returns a fetch handler that serves at most `at_a_time` blocks of `whole` per request.
fn serve(
    whole: &Stage,
    at_a_time: u64,
) -> impl FnMut(&FetchBlocks) -> Result<Vec<FetchedBlock>, FetchError> + use<> {
    let reader = whole.reader();
    move |asked| {
        let block = |height| reader.block(Height(height)).expect("readable").expect("whole");
        assert_eq!(block(asked.from.0).hash(), asked.hash, "it asks for what is committed");
        let lowest = asked.down_to.0.max((asked.from.0 + 1).saturating_sub(at_a_time));
        let fetched = |height| FetchedBlock { block: block(height), signature: None, da: None };
        Ok((lowest..=asked.from.0).rev().map(fetched).collect())
    }
}

impl Rig {
    /// Builds a rig whose syncer fetches missing blocks from other members. The function `answer` produces
    /// their replies.
    fn fetching(
        stage: Stage,
        answer: impl FnMut(&FetchBlocks) -> Result<Vec<FetchedBlock>, FetchError> + 'static,
    ) -> (Self, Probe<FetchBlocks>) {
        let (fetch, asked) = probe(answer);
        let (filler, signer) = (stage.store.filler(), stage.signer());
        let mut rig = Self::on(stage);
        let sign_again = probe(|_: &SignAgain| Err(SignError::Key("scripted".to_owned()))).0;
        rig.members = Some(BackfillLinks { fetch, filler, signer, sign_again });
        (rig, asked)
    }
}

#[test]
fn missing_bodies_are_fetched_downwards_and_executed_upwards() {
    sim_run(1, || async {
        let (stage, whole) = with_a_gap().await;
        let (rig, asked) = Rig::fetching(stage, serve(&whole, 3));
        let _syncer = rig.start();
        pass(500).await;
        let asked: Vec<(u64, u64)> =
            asked.take().iter().map(|asked| (asked.from.0, asked.down_to.0)).collect();
        assert_eq!(asked, [(10, 4), (7, 4), (4, 4)]);
        assert_eq!(rig.heights(), (1..=10).collect::<Vec<_>>());
        assert_eq!(rig.stage.reader().gaps(), []);
    });
}

#[test]
fn execution_resumes_after_a_reopen_has_lost_the_awaited_block() {
    sim_run(1, || async {
        let (whole, stage) = (Stage::new(), Stage::new());
        whole.grow(10);
        let disk = &stage.machine.disk;
        disk.keep_at_reopen(Keep::None);
        disk.set_hook(Some(Arc::new(|effect| match effect {
            Effect::BeforeSync => EffectOutcome::Fail(StoreError::Io("scripted".to_owned())),
            _ => EffectOutcome::Continue,
        })));
        let head = whole.store.writer(Box::new(|_| {})).build_head().expect("a snapshot");
        stage.store.writer(Box::new(|_| {})).install_head(head).await.expect_err("the sync fails");
        let rig = Rig::on(stage.clone());
        let syncer = rig.start();
        pass(50).await;
        assert!(rig.trouble.take().pop().expect("told").trouble.is_some(), "block 1 is missing");

        disk.set_hook(None);
        stage.store.reopen().await.expect("the disk works again");
        assert_eq!(stage.tip().height, Height(0));
        pass(200).await;
        assert_eq!(rig.trouble.take().pop().expect("told").trouble, None);
        stage.grow(2);
        syncer.do_send(Applied { tip: stage.tip() });
        pass(10).await;
        assert_eq!(rig.heights(), [1, 2]);
    });
}

#[test]
fn wrong_blocks_from_a_member_are_refused_and_fetched_elsewhere() {
    sim_run(1, || async {
        let (stage, whole) = with_a_gap().await;
        let other = Stage::new();
        for _ in 0..10 {
            other.committed(&other.next_block(&root_of(other.tip().height), &["forged=1"]));
        }
        let (mut honest, mut asks) = (serve(&whole, 4), 0);
        let forged = other.reader();
        let (rig, asked) = Rig::fetching(stage, move |asked| {
            asks += 1;
            let mut blocks = honest(asked)?;
            let forged_at = match asks {
                1 => 0,
                2 => 2,
                _ => return Ok(blocks),
            };
            for fetched in &mut blocks[forged_at..] {
                fetched.block = forged.block(fetched.block.height()).expect("readable").expect("forged");
            }
            Ok(blocks)
        });
        let syncer = rig.start();
        pass(1_000).await;
        let asked: Vec<(u64, u32)> = asked.take().iter().map(|asked| (asked.from.0, asked.attempt)).collect();
        let expected = [(10, 0), (10, 1), (8, 0), (4, 0)];
        assert_eq!(asked, expected, "the good part is taken, for the rest somebody else is asked");
        assert_eq!(rig.heights(), (1..=10).collect::<Vec<_>>());
        assert_eq!(rig.stage.tip(), whole.tip());
        assert!(
            rig.trouble.take().iter().all(|reported| !reported.integrity),
            "it is not this node that is damaged"
        );
        drop(syncer);
    });
}

#[test]
fn backfill_resumes_after_a_restart_and_reports_the_blocks_left() {
    sim_run(1, || async {
        let (stage, whole) = with_a_gap().await;
        let (mut answer, mut asks) = (serve(&whole, 2), 0);
        let (rig, asked) = Rig::fetching(stage.clone(), move |asked| {
            asks += 1;
            if asks > 2 { Err(FetchError::Nobody(asked.from)) } else { answer(asked) }
        });
        let syncer = rig.start();
        pass(5_000).await;
        assert_eq!(rig.heights(), [1, 2, 3], "what has its body is executed meanwhile");
        let reported = rig.trouble.take().pop().expect("told");
        assert!(!reported.integrity);
        let why = reported.trouble.expect("why");
        assert_eq!(why, "fetching old blocks: 3 left");
        let tries = asked.take().len();
        assert!((5..=10).contains(&tries), "the pauses grow: {tries} tries");
        drop(syncer);
        pass(10).await;
        let (again, asked) = Rig::fetching(stage, serve(&whole, 2));
        *again.engine.0.borrow_mut() = rig.engine.0.borrow().clone();
        let _syncer = again.start();
        pass(500).await;
        assert_eq!(asked.take()[0].from, Height(6));
        assert_eq!(again.heights(), (4..=10).collect::<Vec<_>>());
    });
}

#[test]
fn without_a_known_header_the_engine_is_not_rolled_back() {
    sim_run(1, || async {
        let (stage, whole) = with_a_gap().await;
        let (rig, _) = Rig::fetching(stage, |asked| Err(FetchError::Nobody(asked.from)));
        let hash = whole.reader().hash(Height(7)).expect("readable");
        let (height, root, final_height) = (Height(7), root_of(Height(7)), Height(0));
        *rig.engine.0.borrow_mut() = EnginePosition { height, hash, root, final_height };
        let _syncer = rig.start();
        pass(1_000).await;
        assert_eq!(rig.rolled_back.count(), 0);
        assert!(rig.trouble.take().iter().any(|reported| reported.trouble.is_some() && !reported.integrity));
    });
}

/// Returns the signing key of the stage's machine.
fn key() -> FileKey {
    let mut seed = [7; 32];
    seed[..8].copy_from_slice(&1_u64.to_le_bytes());
    FileKey::from_seed(&seed)
}

/// A node has installed a snapshot, and fetches an older block from another member. That member has not
/// applied the log entry with the block's signature yet, so it sends the block unsigned. The node will never
/// receive that log entry, because the snapshot has replaced it. So the node must fetch the signature later.
#[test]
fn a_signature_missing_after_a_snapshot_is_fetched_and_verified() {
    sim_run(1, || async {
        let stage = Stage::new();
        stage.grow(4);
        stage.sign(2);
        let (key, reader) = (key(), stage.reader());
        let mut asks = 0;
        let (rig, asked) = Rig::fetching(stage, move |asked| {
            asks += 1;
            let block = reader.block(asked.from).expect("readable").expect("committed");
            let signature = match asks {
                1 => None,
                2 => Some(Bytes::from(vec![9; 64])),
                _ => Some(key.sign(&block.header().encode()).expect("a key in memory")),
            };
            Ok(vec![FetchedBlock { block, signature, da: None }])
        });
        let _syncer = rig.start();
        pass(6_000).await;
        let reader = rig.stage.reader();
        let header = reader.header(Height(1)).expect("readable").expect("committed");
        assert_eq!(reader.signature(Height(1)), Ok(self::key().sign(&header.encode()).ok()));
        pass(20_000).await;
        assert_eq!(asked.count(), 3, "the third block has none yet, and none above it");
        let asked: Vec<u64> = asked.take().iter().map(|asked| asked.from.0).collect();
        assert_eq!(asked, [1, 1, 1], "one member after the other");
    });
}

/// The members lost their disks one after another. Each member then fetched a certain block from another
/// member, and received it without its signature. Now no member has that signature, so the syncer must ask
/// the signer to sign the block again.
#[test]
fn a_signature_that_no_member_has_any_more_is_made_again() {
    sim_run(1, || async {
        let stage = Stage::new();
        stage.grow(400);
        let (last, da_height) = (Height(400), DaHeight(7));
        for lane in [Lane::Header, Lane::Data] {
            stage.apply(Command::Submitted(Submitted { lane, from: Height(1), to: last, da_height }));
        }
        let lost = [1, 299, 300];
        (2..=400).filter(|height| !lost.contains(height)).for_each(|height| stage.sign(height));
        let reader = stage.reader();
        let (mut rig, _) = Rig::fetching(stage, |asked| Err(FetchError::Nobody(asked.from)));
        let (sign_again, asked) = probe(|asked: &SignAgain| {
            assert_eq!(*asked.child.header.last_header_hash, asked.header.hash().0, "the proof");
            Ok(key().sign(&asked.header.encode()).expect("a key in memory"))
        });
        rig.members.as_mut().expect("there").sign_again = sign_again;
        let _syncer = rig.start();
        pass(60_000).await;
        for height in lost {
            let header = reader.header(Height(height)).expect("readable").expect("committed");
            let signature = reader.signature(Height(height)).expect("readable");
            assert_eq!(signature, key().sign(&header.encode()).ok(), "{height}");
        }
        assert_eq!(asked.count(), 3, "nothing else is missing");
    });
}
