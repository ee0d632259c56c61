//! Tests the DA submitter against an in-memory DA layer.

use actix::{Addr, Handler, ResponseFuture};
use baton_actors::availability::da_submitter::batching::{Batching, Strategy};
use baton_actors::availability::da_submitter::{self, DaSubmitter};
use baton_messages::command::{DaNote, NoteEntry, SHARED_VERSION};
use baton_messages::da::{
    Blob, DaError, DaHead, DaStateChanged, GetBlobs, GetDaHead, Namespace, SubmitBlobs,
};
use baton_messages::da_deadline::DaDeadline;
use baton_messages::facts::Fact;
use baton_messages::raft::Applied;
use baton_messages::signer::{SignData, SignEnvelope, SignError};

use baton_storage::{LaneNotes, Submitting};

use super::*;

/// A chain of executed and signed blocks, an in-memory DA layer, and the submitter's links to both.
struct Rig {
    stage: Stage,
    links: da_submitter::Links,
    executed: Rc<Cell<u64>>,
    on_da: Rc<RefCell<Vec<Vec<Blob>>>>,
    /// The DA requests in order, each with its time. A query for the DA head is recorded as "look". A header
    /// submission is recorded as the number of its headers.
    asked: Rc<RefCell<Vec<(Duration, String)>>>,
    state: Probe<DaStateChanged>,
    batching: Batching,
    da_block_time: Duration,
    pool_blocks: u64,
}

fn headers() -> Namespace {
    Namespace::of("headers")
}

impl Rig {
    fn new(blocks: u64, signed: u64, executed: u64) -> Self {
        let stage = Stage::new();
        stage.grow(blocks);
        (1..=signed).for_each(|height| stage.sign(height));
        let executed = Rc::new(Cell::new(executed));
        let on_da: Rc<RefCell<Vec<Vec<Blob>>>> = Rc::default();
        let asked: Rc<RefCell<Vec<(Duration, String)>>> = Rc::default();
        let began = tokio::time::Instant::now();
        let (taken, log) = (on_da.clone(), asked.clone());
        let (submit, _) = probe(move |asked: &SubmitBlobs| {
            if asked.blobs[0].namespace == headers() {
                log.borrow_mut().push((began.elapsed(), asked.blobs.len().to_string()));
            }
            taken.borrow_mut().push(asked.blobs.clone());
            Ok(DaHeight(taken.borrow().len() as u64))
        });
        let holds = on_da.clone();
        let (get, _) = probe(move |asked: &GetBlobs| {
            let index = usize::try_from(asked.height.0).expect("small") - 1;
            let held = holds.borrow().get(index).cloned().unwrap_or_default();
            Ok(held.into_iter().filter(|blob| asked.namespaces.contains(&blob.namespace)).collect())
        });
        let (holds, log) = (on_da.clone(), asked.clone());
        let (head, _) = probe(move |_: &GetDaHead| {
            log.borrow_mut().push((began.elapsed(), "look".to_owned()));
            // Each query adds an empty block, so the DA layer keeps advancing.
            holds.borrow_mut().push(vec![]);
            Ok(DaHead { height: DaHeight(holds.borrow().len() as u64), ..Default::default() })
        });
        let signature = || Ok(Bytes::from(vec![8; 64]));
        let at = executed.clone();
        let (position, _) = probe(move |_: &GetPosition| {
            let height = Height(at.get());
            Ok(EnginePosition { height, root: root_of(height), ..Default::default() })
        });
        let recording = stage.clone();
        let (record, _) = probe(move |asked: &Record| {
            recording.apply(asked.command.clone());
            Ok(())
        });
        let (state_link, state) = probe(|_: &DaStateChanged| ());
        let links = da_submitter::Links {
            submit,
            get,
            head,
            sign_envelope: probe(move |_: &SignEnvelope| signature()).0,
            sign_data: probe(move |_: &SignData| signature()).0,
            position,
            record,
            state: state_link,
            report: None,
        };
        Self {
            stage,
            links,
            executed,
            on_da,
            asked,
            state,
            batching: Batching::default(),
            da_block_time: Duration::from_millis(200),
            pool_blocks: 2,
        }
    }

    fn start(&self) -> Child {
        self.start_at().1
    }

    fn start_at(&self) -> (Addr<DaSubmitter>, Child) {
        let config = da_submitter::Config {
            header_namespace: headers(),
            data_namespace: Namespace::of("data"),
            signer: self.stage.signer(),
            data_key_from: None,
            batching: self.batching,
            max_bytes: 100_000,
            max_blobs: 16,
            interval: Duration::from_millis(100),
            da_block_time: self.da_block_time,
            submit_within: REPLY,
            reply_within: REPLY,
            pool_blocks: self.pool_blocks,
            gas_price: String::new(),
        };
        let setup = bare::da_submitter(config, self.links.clone(), world(), self.stage.reader());
        child::spawn("da submitter", |_| DaSubmitter::from_setup(setup, GRANT))
    }

    /// Passes each submission to `refusal` first. If `refusal` returns an error, the submission fails with
    /// that error. Otherwise the DA layer accepts the submission.
    fn refuse(&mut self, refusal: impl Fn(&SubmitBlobs) -> Option<DaError> + 'static) {
        let (inner, log, began) = (self.on_da.clone(), self.asked.clone(), tokio::time::Instant::now());
        self.links.submit = probe(move |asked: &SubmitBlobs| {
            if asked.blobs[0].namespace == headers() {
                log.borrow_mut().push((began.elapsed(), asked.blobs.len().to_string()));
            }
            if let Some(error) = refusal(asked) {
                return Err(error);
            }
            inner.borrow_mut().push(asked.blobs.clone());
            Ok(DaHeight(inner.borrow().len() as u64))
        })
        .0;
    }

    /// Appends signed and executed blocks.
    fn grow(&self, blocks: u64) {
        let tip = self.stage.reader().tip().height.0;
        self.stage.grow(blocks);
        (tip + 1..=tip + blocks).for_each(|height| self.stage.sign(height));
        self.executed.set(tip + blocks);
    }

    /// Returns the time, in milliseconds, and the blob count of each header submission.
    fn posted(&self) -> Vec<(u128, String)> {
        let asked = self.asked.borrow();
        let posts = asked.iter().filter(|(_, what)| what != "look");
        posts.map(|(at, what)| (at.as_millis(), what.clone())).collect()
    }

    /// Returns all blobs on DA, sorted by their bytes.
    fn bytes_on_da(&self) -> Vec<Bytes> {
        let mut all: Vec<Bytes> =
            self.on_da.borrow().iter().flatten().map(|blob| blob.data.clone()).collect();
        all.sort();
        all
    }

    fn header_blobs(&self) -> usize {
        self.on_da.borrow().iter().flatten().filter(|blob| blob.namespace == headers()).count()
    }
}

#[test]
fn a_new_submitter_records_the_inclusion_that_the_last_one_left_out() {
    sim_run(1, || async {
        let mut rig = Rig::new(3, 3, 3);
        let stage = rig.stage.clone();
        let (lossy, _) = probe(move |asked: &Record| {
            if !matches!(asked.command, Command::Included(_)) {
                stage.apply(asked.command.clone());
            }
            Ok(())
        });
        for (record, included) in [(lossy, 0), (rig.links.record.clone(), 3)] {
            rig.links.record = record;
            let _submitter = rig.start();
            tokio::time::sleep(Duration::from_secs(5)).await;
            assert_eq!(rig.stage.reader().da_progress().included, Height(included));
            assert_eq!(rig.header_blobs(), 3);
        }
    });
}

#[test]
fn a_throttled_signer_signs_each_envelope_once() {
    sim_run(1, || async {
        let (mut rig, mut requests) = (Rig::new(12, 12, 12), 0);
        let (sign, requested) = probe(move |_: &SignEnvelope| {
            requests += 1;
            match requests % 3 {
                0 => Err(SignError::Key("throttled".to_owned())),
                _ => Ok(Bytes::from(vec![8; 64])),
            }
        });
        rig.links.sign_envelope = sign;
        let _submitter = rig.start();
        pass(5_000).await;
        assert_eq!((rig.header_blobs(), requested.count()), (12, 12 + 5));
    });
}

#[test]
fn only_executed_and_signed_blocks_are_posted() {
    sim_run(1, || async {
        let rig = Rig::new(10, 8, 5);
        let _submitter = rig.start();
        pass(1_000).await;
        assert_eq!(rig.header_blobs(), 5, "P10: not above what is executed");
        rig.executed.set(10);
        pass(1_000).await;
        assert_eq!(rig.header_blobs(), 8, "not above what is signed");
        assert_eq!(rig.stage.reader().da_progress().included, Height(8));
    });
}

#[test]
fn submissions_are_limited_to_20_per_da_block_time() {
    sim_run(1, || async {
        let rig = Rig::new(1, 1, 1);
        let (submitter, _child) = rig.start_at();
        for _ in 0..400 {
            rig.grow(1);
            submitter.send(Applied { tip: rig.stage.tip() }).await.expect("it runs");
            pass(1).await;
        }
        let posts = rig.posted().len();
        assert!((30..=41).contains(&posts), "{posts} submissions in two DA blocks");
        pass(100).await;
        assert_eq!(rig.header_blobs(), 401, "nothing waits for a further block");
    });
}

#[test]
fn an_oversized_submission_is_halved_until_it_fits() {
    sim_run(1, || async {
        let mut rig = Rig::new(20, 20, 20);
        rig.refuse(|asked| (asked.blobs.len() > 3).then(|| DaError::TooBig("scripted".to_owned())));
        let _submitter = rig.start();
        pass(10_000).await;
        let sizes: Vec<String> = rig.asked.borrow().iter().map(|(_, what)| what.clone()).collect();
        let sizes: Vec<&str> = sizes.iter().map(String::as_str).filter(|what| *what != "look").collect();
        assert_eq!(sizes[..4], ["16", "8", "4", "2"]);
        assert_eq!(rig.header_blobs(), 20, "each once");
        assert_eq!(rig.stage.reader().da_progress().included, Height(20));
        assert_eq!(rig.state.take().pop().expect("told").trouble, None);
    });
}

#[test]
fn what_da_took_is_found_and_not_sent_again_whatever_it_says() {
    let lies: [fn(String) -> DaError; 3] = [DaError::Unavailable, DaError::Other, DaError::AccountSequence];
    for lie in lies {
        sim_run(1, move || async move {
            let mut rig = Rig::new(5, 5, 5);
            let (first, taken) = (Cell::new(true), rig.on_da.clone());
            rig.refuse(move |asked| {
                let is_first = asked.blobs[0].namespace == headers() && first.replace(false);
                is_first.then(|| {
                    taken.borrow_mut().push(asked.blobs.clone());
                    lie("scripted".to_owned())
                })
            });
            let _submitter = rig.start();
            pass(5_000).await;
            assert_eq!(rig.header_blobs(), 5, "D4: sent twice");
            assert_eq!(rig.stage.reader().da_progress().included, Height(5));
            assert_eq!(rig.state.take().pop().expect("told").trouble, None, "the trouble is over");
        });
    }
}

#[test]
fn a_new_submitter_searches_da_before_it_posts() {
    sim_run(1, || async {
        let rig = Rig::new(5, 5, 5);
        let first = rig.start();
        pass(1_000).await;
        first.stop().await;
        // A second store has the same blocks, but no record of the submissions.
        let mut again = Rig::new(5, 5, 5);
        again.on_da.borrow_mut().extend(rig.on_da.borrow().iter().cloned());
        again.refuse(|_| Some(DaError::AccountSequence("must not be asked".to_owned())));
        let _second = again.start();
        pass(1_000).await;
        assert_eq!(again.stage.reader().da_progress().included, Height(5));
        assert!(again.asked.borrow().iter().all(|(_, what)| what == "look"), "{:?}", again.asked);
    });
}

/// Hazard D1: a header must not be posted twice. If an ev-node full node reads a second copy, it forgets the
/// header's DA height and stops finalising blocks.
#[test]
fn what_an_earlier_leader_sent_is_waited_for_and_not_sent_twice() {
    sim_run(1, || async {
        let before = Rig::new(5, 5, 5);
        let submitter = before.start();
        pass(1_000).await;
        submitter.stop().await;
        let rig = Rig::new(8, 8, 8);
        let _submitter = rig.start();
        pass(20).await;
        // The earlier leader's submission moves from the DA mempool into a DA block.
        rig.on_da.borrow_mut().extend(before.on_da.borrow().iter().cloned());
        pass(1_000).await;
        assert_eq!(rig.header_blobs(), 8, "each once");
        assert_eq!(rig.stage.reader().da_progress().included, Height(8));
    });
}

/// Hazard D1: DA confirms a submission, but the leader has no quorum and cannot record the submission in the
/// log. The leader then searches DA for the blobs. Its DA node lags and does not have the blobs yet. The
/// leader must not post them again.
#[test]
fn an_unrecorded_submission_is_awaited_and_not_resent() {
    sim_run(1, || async {
        let mut rig = Rig::new(5, 5, 5);
        // The DA node is two blocks behind.
        rig.pool_blocks = 4;
        let (recording, failed) = (rig.stage.clone(), Cell::new(false));
        rig.links.record = probe(move |asked: &Record| {
            let of_headers =
                matches!(&asked.command, Command::Submitted(range) if range.lane == Lane::Header);
            if of_headers && !failed.replace(true) {
                return Err(ProposeError::NoQuorum);
            }
            recording.apply(asked.command.clone());
            Ok(())
        })
        .0;
        let holds = rig.on_da.clone();
        rig.links.head = probe(move |_: &GetDaHead| {
            holds.borrow_mut().push(vec![]);
            let height = DaHeight(holds.borrow().len().saturating_sub(2) as u64);
            Ok(DaHead { height, ..Default::default() })
        })
        .0;
        let _submitter = rig.start();
        pass(5_000).await;
        assert_eq!(rig.header_blobs(), 5, "each once");
        assert_eq!(rig.stage.reader().da_progress().included, Height(5));
    });
}

/// A DA layer that delays each reply by 20 ms.
struct SlowDa(Recipient<GetBlobs>);

impl Actor for SlowDa {
    type Context = Context<Self>;
}

impl Handler<GetBlobs> for SlowDa {
    type Result = ResponseFuture<Result<Vec<Blob>, DaError>>;

    fn handle(&mut self, asked: GetBlobs, _: &mut Context<Self>) -> Self::Result {
        let answer = self.0.send(asked);
        Box::pin(async {
            pass(20).await;
            answer.await.expect("a probe answers")
        })
    }
}

/// Regression test for seed 19052. A new submitter searches DA for headers that were already posted. It used
/// to post nothing during that search, so the backlog grew until production paused. Each new leader then
/// started the search from the beginning.
#[test]
fn l1_headers_are_posted_while_da_blocks_are_still_searched() {
    sim_run(1, || async {
        let mut rig = Rig::new(5, 5, 5);
        rig.on_da.borrow_mut().extend(vec![vec![]; 100]);
        rig.links.get = SlowDa(rig.links.get).start().recipient();
        let _submitter = rig.start();
        pass(500).await;
        assert_eq!(rig.header_blobs(), 5);
    });
}

/// A DA node that cannot read DA block 50.
struct UnreadableBlock(Recipient<GetBlobs>);

impl Actor for UnreadableBlock {
    type Context = Context<Self>;
}

impl Handler<GetBlobs> for UnreadableBlock {
    type Result = ResponseFuture<Result<Vec<Blob>, DaError>>;

    fn handle(&mut self, asked: GetBlobs, _: &mut Context<Self>) -> Self::Result {
        let answer = (asked.height != DaHeight(50)).then(|| self.0.send(asked));
        Box::pin(async {
            match answer {
                Some(answer) => answer.await.expect("a probe answers"),
                None => Err(DaError::Other("the block is not here".to_owned())),
            }
        })
    }
}

#[test]
fn an_unreadable_da_block_does_not_prevent_submissions() {
    sim_run(1, || async {
        let mut rig = Rig::new(5, 5, 5);
        rig.on_da.borrow_mut().extend(vec![vec![]; 100]);
        rig.links.get = UnreadableBlock(rig.links.get).start().recipient();
        let _submitter = rig.start();
        pass(5_000).await;
        assert_eq!(rig.header_blobs(), 5);
    });
}

#[test]
fn a_da_block_that_is_served_late_is_not_skipped() {
    sim_run(1, || async {
        let before = Rig::new(5, 5, 5);
        let submitter = before.start();
        pass(1_000).await;
        submitter.stop().await;
        let mut rig = Rig::new(5, 5, 5);
        rig.on_da.borrow_mut().extend(before.on_da.borrow().iter().cloned());
        let blocks = rig.on_da.clone();
        let served_from = tokio::time::Instant::now() + Duration::from_millis(1_800);
        rig.links.get = probe(move |request: &GetBlobs| {
            let index = usize::try_from(request.height.0).expect("small") - 1;
            let blobs = blocks.borrow().get(index).cloned().unwrap_or_default();
            if !blobs.is_empty() && tokio::time::Instant::now() < served_from {
                return Err(DaError::Other("no shares".to_owned()));
            }
            Ok(blobs)
        })
        .0;
        let _submitter = rig.start();
        pass(5_000).await;
        assert_eq!((rig.header_blobs(), rig.stage.reader().da_progress().included), (5, Height(5)));
    });
}

/// The submitter must repeat a submission less and less often while DA produces no blocks. The DA mempool
/// keeps every copy, and each copy costs a fee when DA resumes.
#[test]
fn while_da_makes_no_blocks_copies_are_posted_ever_more_seldom() {
    sim_run(1, || async {
        let mut rig = Rig::new(5, 5, 5);
        rig.links.head = probe(|_: &GetDaHead| Ok(DaHead { height: DaHeight(3), ..Default::default() })).0;
        rig.refuse(|_| Some(DaError::NotIncluded("scripted".to_owned())));
        let _submitter = rig.start();
        pass(60_000).await;
        let posted = rig.posted();
        assert!((4..=8).contains(&posted.len()), "five DA block times are a second: {posted:?}");
    });
}

#[test]
fn the_retry_backoff_grows_up_to_the_da_block_time() {
    sim_run(1, || async {
        let mut rig = Rig::new(5, 5, 5);
        rig.da_block_time = Duration::from_secs(2);
        rig.refuse(|_| Some(DaError::AccountSequence("scripted".to_owned())));
        let _submitter = rig.start();
        pass(30_000).await;
        let asked = rig.asked.borrow();
        let times: Vec<Duration> =
            asked.iter().filter(|(_, what)| what != "look").map(|(at, _)| *at).collect();
        let pauses: Vec<u128> = times.windows(2).map(|pair| (pair[1] - pair[0]).as_millis()).collect();
        assert!(pauses.windows(2).all(|pair| pair[0] <= pair[1] + 5), "{pauses:?}");
        assert!(pauses.iter().all(|pause| (95..=2_005).contains(pause)), "{pauses:?}");
        assert!((1_990..=2_005).contains(pauses.last().expect("some")), "{pauses:?}");
        let reported = rig.state.take();
        assert!(reported.iter().any(|state| state.trouble.is_some()), "it says what is wrong");
    });
}

/// Retries during a DA outage must reuse the signatures of the first attempt. An outage causes a long
/// backlog, so every retry carries a full batch. Reading and signing that batch for each retry is wasteful.
#[test]
fn retries_during_a_da_outage_do_not_sign_again() {
    sim_run(1, || async {
        let mut rig = Rig::new(50, 50, 50);
        let (away, signed) = (Rc::new(Cell::new(false)), Rc::new(Cell::new(0)));
        let refusal = || DaError::Unavailable("scripted".to_owned());
        let is_away = away.clone();
        rig.refuse(move |_| is_away.get().then(refusal));
        let (is_away, holds) = (away.clone(), rig.on_da.clone());
        rig.links.head = probe(move |_: &GetDaHead| {
            if is_away.get() {
                return Err(refusal());
            }
            holds.borrow_mut().push(vec![]);
            Ok(DaHead { height: DaHeight(holds.borrow().len() as u64), ..Default::default() })
        })
        .0;
        let count = signed.clone();
        rig.links.sign_envelope = probe(move |_: &SignEnvelope| {
            count.set(count.get() + 1);
            Ok(Bytes::from(vec![8; 64]))
        })
        .0;
        let _submitter = rig.start();
        pass(2_000).await;
        assert_eq!(rig.header_blobs(), 50);
        away.set(true);
        signed.set(0);
        rig.grow(50);
        pass(20_000).await;
        assert_eq!(signed.get(), 16, "for one submission");
        away.set(false);
        pass(5_000).await;
        assert_eq!(rig.header_blobs(), 100, "each once");
    });
}

#[test]
fn a_batch_is_posted_completely_once_its_delay_expires() {
    sim_run(1, || async {
        let mut rig = Rig::new(5, 5, 5);
        rig.batching =
            Batching { strategy: Strategy::Time, max_delay: Duration::from_secs(3), ..Batching::default() };
        let _submitter = rig.start();
        pass(1_000).await;
        assert_eq!(rig.posted(), [(50, "5".to_owned())], "a new leader waits for what may be on its way");
        // These blocks do not fit into one submission.
        rig.grow(20);
        pass(1_500).await;
        assert_eq!(rig.posted().len(), 1, "the delay is not over");
        pass(1_000).await;
        let posted = rig.posted();
        assert_eq!(posted.len(), 3, "{posted:?}");
        assert!((3_000..3_200).contains(&posted[1].0), "{posted:?}");
        assert_eq!([&*posted[1].1, &*posted[2].1], ["16", "4"], "a limit of one submission is no delay");
        assert_eq!(rig.stage.reader().da_progress().included, Height(25));
    });
}

#[test]
fn a_small_batch_is_posted_before_the_backlog_pauses_production() {
    sim_run(1, || async {
        let mut rig = Rig::new(5, 5, 5);
        rig.batching = Batching {
            strategy: Strategy::Size,
            enough_bytes: 1 << 30,
            most_waiting: 8,
            ..Batching::default()
        };
        let _submitter = rig.start();
        pass(60_000).await;
        assert_eq!(rig.header_blobs(), 0, "not enough bytes, however long it takes");
        rig.grow(3);
        pass(200).await;
        assert_eq!(rig.header_blobs(), 8, "D12: half of what may wait goes out");
        assert_eq!(rig.stage.reader().da_progress().included, Height(8), "both lanes");
    });
}

#[test]
fn before_a_pause_the_last_blocks_are_posted_under_any_strategy() {
    sim_run(1, || async {
        for strategy in [Strategy::Size, Strategy::Time, Strategy::Adaptive] {
            let mut rig = Rig::new(5, 5, 5);
            let max_delay = Duration::from_secs(3_600);
            rig.batching =
                Batching { strategy, enough_bytes: 1 << 30, max_delay, min_items: 6, ..Batching::default() };
            let _submitter = rig.start();
            pass(5_000).await;
            assert_eq!(rig.header_blobs(), 0, "{strategy:?}");
            rig.stage.apply(Command::Pause(Some("a look".to_owned())));
            pass(5_000).await;
            assert_eq!(rig.stage.reader().da_progress().included, Height(5), "P7: {strategy:?}");
        }
    });
}

#[test]
fn the_bytes_on_da_do_not_depend_on_who_posts_how() {
    sim_run(1, || async {
        let post = |batching: Batching| async move {
            let mut rig = Rig::new(40, 40, 40);
            rig.batching = batching;
            let _submitter = rig.start();
            pass(20_000).await;
            assert_eq!(rig.stage.reader().da_progress().included, Height(40), "{batching:?}");
            (rig.bytes_on_da(), rig.on_da.borrow().len())
        };
        let (expected, _) = post(Batching::default()).await;
        for strategy in [Strategy::Size, Strategy::Time, Strategy::Adaptive] {
            let batching =
                Batching { strategy, enough_bytes: 2_000, most_waiting: 40, ..Batching::default() };
            assert_eq!(post(batching).await.0, expected, "P7: {strategy:?}");
        }
    });
}

/// Returns the log's record of pending and lost header submissions.
fn header_notes(rig: &Rig) -> LaneNotes {
    rig.stage.reader().da_notes(Lane::Header)
}

/// Celestia's mempool keeps a submission for 36 DA blocks, so an old leader's submission may still be
/// included after a failover. The log records whether a submission is in flight. A new leader waits for DA
/// only if the log shows such a submission.
#[test]
fn a_new_leader_waits_for_a_submission_still_in_the_da_pool() {
    sim_run(1, || async {
        let mut rig = Rig::new(5, 5, 5);
        rig.pool_blocks = 36;
        let submitter = rig.start();
        pass(5_000).await;
        assert_eq!(
            header_notes(&rig).submitting,
            Submitting::Unknown,
            "the first ones are waited for in any case"
        );
        rig.grow(1);
        pass(1_000).await;
        submitter.stop().await;
        assert_eq!(header_notes(&rig).submitting, Submitting::No);
        rig.grow(1);
        let submitter = rig.start();
        pass(10).await;
        assert_eq!(rig.header_blobs(), 7, "nothing is under way: nobody waits");
        submitter.stop().await;

        // The leader dies while its submission is in the DA mempool.
        rig.grow(1);
        let pool: Rc<RefCell<Vec<Blob>>> = Rc::default();
        let (kept, submit) = (pool.clone(), rig.links.submit.clone());
        rig.refuse(move |asked| {
            kept.borrow_mut().extend(asked.blobs.clone());
            Some(DaError::Unavailable("no answer".to_owned()))
        });
        let submitter = rig.start();
        pass(10).await;
        submitter.stop().await;
        assert!(matches!(header_notes(&rig).submitting, Submitting::Since(_)));
        rig.links.submit = submit;
        let _submitter = rig.start();
        pass(500).await;
        assert_eq!(rig.header_blobs(), 7, "it is in the pool");
        let blobs: Vec<Blob> = pool.borrow_mut().drain(..).collect();
        rig.on_da.borrow_mut().push(blobs);
        pass(500).await;
        assert_eq!(rig.header_blobs(), 8, "each once");
        assert_eq!(rig.stage.reader().da_progress().included, Height(8));
    });
}

#[test]
fn a_submission_that_a_pool_has_lost_is_sent_again() {
    sim_run(1, || async {
        let mut rig = Rig::new(5, 5, 5);
        rig.pool_blocks = 36;
        let first = Cell::new(true);
        rig.refuse(move |asked| {
            let is_first = asked.blobs[0].namespace == headers() && first.replace(false);
            is_first.then(|| DaError::NotIncluded("scripted".to_owned()))
        });
        let _submitter = rig.start();
        pass(20_000).await;
        assert_eq!(rig.header_blobs(), 5);
        let posted = rig.posted();
        assert_eq!(posted.len(), 2, "{posted:?}");
    });
}

#[test]
fn a_new_leader_does_not_wait_for_a_refused_submission() {
    for refusal in [DaError::Rejected, DaError::NotSent] {
        sim_run(1, move || async move {
            let (mut rig, is_poor) = (Rig::new(5, 5, 5), Rc::new(Cell::new(false)));
            let fails = is_poor.clone();
            rig.pool_blocks = 200;
            rig.on_da.borrow_mut().resize(500, vec![]);
            rig.refuse(move |_| fails.get().then(|| refusal("scripted".to_owned())));
            let submitter = rig.start();
            pass(30_000).await;
            is_poor.set(true);
            rig.grow(3);
            pass(1_050).await;
            submitter.stop().await;
            is_poor.set(false);
            let _submitter = rig.start();
            pass(200).await;
            assert_eq!(rig.header_blobs(), 8);
        });
    }
}

#[test]
fn a_reset_is_found_although_da_has_passed_its_old_height() {
    sim_run(1, || async {
        let (mut rig, is_away) = (Rig::new(20, 20, 20), Rc::new(Cell::new(false)));
        let fails = is_away.clone();
        rig.refuse(move |_| fails.get().then(|| DaError::Unavailable("scripted".to_owned())));
        let _submitter = rig.start();
        pass(5_000).await;
        is_away.set(true);
        rig.grow(5);
        pass(300).await;
        rig.on_da.borrow_mut().iter_mut().for_each(Vec::clear);
        is_away.set(false);
        pass(5_000).await;
        assert_eq!((rig.header_blobs(), header_notes(&rig).lost), (25, vec![]));
    });
}

/// The submitter must post all blocks again if the DA layer has lost them. That happens if the DA layer is
/// restored from a backup. It also happens when `docker compose restart` restarts a DA layer that runs in
/// memory.
#[test]
fn a_da_layer_that_began_anew_gets_everything_again() {
    sim_run(1, || async {
        let rig = Rig::new(20, 20, 20);
        let submitter = rig.start();
        pass(5_000).await;
        assert_eq!((rig.header_blobs(), header_notes(&rig).lost), (20, vec![]));
        rig.on_da.borrow_mut().clear();
        rig.grow(5);
        pass(5_000).await;
        assert_eq!(rig.header_blobs(), 25, "each once");
        assert_eq!(header_notes(&rig).lost, []);
        for height in [1, 20, 25] {
            let at = rig.stage.reader().da_height(Lane::Header, Height(height)).expect("readable");
            let at = usize::try_from(at.expect("recorded").0).expect("small");
            assert!(!rig.on_da.borrow()[at - 1].is_empty(), "{height} is said to be at {at}");
        }
        submitter.stop().await;
        // DA loses its blobs while no submitter runs, and its height does not drop.
        rig.on_da.borrow_mut().iter_mut().for_each(Vec::clear);
        let _submitter = rig.start();
        pass(5_000).await;
        assert_eq!(rig.header_blobs(), 25);
    });
}

#[test]
fn da_read_errors_do_not_cause_a_resubmission() {
    sim_run(1, || async {
        let mut rig = Rig::new(5, 5, 5);
        let submitter = rig.start();
        pass(5_000).await;
        submitter.stop().await;
        for error in [DaError::Pruned("5".to_owned()), DaError::FromTheFuture("5".to_owned())] {
            rig.links.get = probe(move |_: &GetBlobs| Err(error.clone())).0;
            let submitter = rig.start();
            pass(60_000).await;
            submitter.stop().await;
        }
        assert_eq!(rig.header_blobs(), 5, "nothing is paid twice");
    });
}

#[test]
fn a_block_over_the_da_limit_is_reported_and_later_ones_shrink() {
    sim_run(1, || async {
        let mut rig = Rig::new(5, 5, 5);
        rig.refuse(|asked| {
            let is_large = asked.blobs.iter().any(|blob| blob.data.len() > 100);
            is_large.then(|| DaError::TooBig("Tx too large. Max size is 1000000, but got 2".to_owned()))
        });
        let _submitter = rig.start();
        pass(5_000).await;
        let reported = rig.state.take().pop().expect("told");
        let trouble = reported.trouble.expect("nothing gets through");
        assert!(trouble.starts_with("block 1 ") && trouble.contains("block.max_bytes"), "{trouble}");
        assert!(reported.max_block_bytes.is_some());
    });
}

#[test]
fn the_block_limit_ends_when_da_accepts_the_refused_block() {
    sim_run(1, || async {
        let mut rig = Rig::new(5, 5, 5);
        let is_limited = Rc::new(Cell::new(true));
        let refuses = is_limited.clone();
        rig.refuse(move |_| refuses.get().then(|| DaError::TooBig("scripted".to_owned())));
        let _submitter = rig.start();
        pass(5_000).await;
        assert!(rig.state.take().pop().expect("reported").max_block_bytes.is_some());
        is_limited.set(false);
        pass(5_000).await;
        let reported = rig.state.take().pop().expect("reported");
        assert_eq!((reported.trouble, reported.max_block_bytes), (None, None));
    });
}

#[test]
fn a_successor_finds_a_repost_that_it_would_not_choose() {
    sim_run(1, || async {
        let rig = Rig::new(10, 10, 10);
        rig.stage.apply(Command::Activate(SHARED_VERSION));
        let submitter = rig.start();
        pass(5_000).await;
        submitter.stop().await;
        // The last leader lacked the first five blocks, and DA has included its repost of the others.
        let since = DaHeight(rig.on_da.borrow().len() as u64);
        for (from, note) in [(1, DaNote::Lost), (6, DaNote::SubmittingAgain(since))] {
            rig.stage.apply(Command::Note(NoteEntry {
                lane: Lane::Header,
                blocks: (Height(from), Height(10)),
                note,
            }));
        }
        let deadline = DaDeadline { after: Height(5), since, until: DaHeight(since.0 + 10), last_fee: None };
        rig.stage.apply(Command::Fact(Fact::Deadline(Lane::Header, Some(deadline))));
        let mut blobs = rig.on_da.borrow().concat();
        blobs.retain(|blob| blob.namespace == headers());
        rig.on_da.borrow_mut().iter_mut().for_each(Vec::clear);
        rig.on_da.borrow_mut().push(blobs.split_off(5));

        let _submitter = rig.start();
        pass(5_000).await;
        assert_eq!((rig.header_blobs(), header_notes(&rig).lost), (10, vec![]));
    });
}

#[test]
fn blocks_of_a_retired_key_hold_no_pruning() {
    sim_run(1, || async {
        let mut rig = Rig::new(5, 5, 5);
        rig.stage.apply(Command::Activate(SHARED_VERSION));
        let submitter = rig.start();
        pass(5_000).await;
        submitter.stop().await;
        rig.on_da.borrow_mut().iter_mut().for_each(Vec::clear);
        let has_key = Rc::new(Cell::new(false));
        let signs = has_key.clone();
        rig.links.sign_envelope = probe(move |_: &SignEnvelope| {
            let signature = signs.get().then(|| Bytes::from(vec![8; 64]));
            signature.ok_or_else(|| SignError::Invalid("no such key".to_owned()))
        })
        .0;
        let _submitter = rig.start();
        pass(5_000).await;
        assert_eq!(header_notes(&rig).lost, [(Height(1), Height(5))]);
        assert!(rig.stage.reader().lost_ranges().is_empty());
        has_key.set(true);
        pass(30_000).await;
        assert_eq!((rig.header_blobs(), header_notes(&rig).lost), (5, vec![]));
    });
}

#[test]
fn a_retired_key_does_not_hold_up_new_blocks() {
    sim_run(1, || async {
        let mut rig = Rig::new(5, 5, 5);
        let submitter = rig.start();
        pass(5_000).await;
        submitter.stop().await;
        rig.on_da.borrow_mut().iter_mut().for_each(Vec::clear);
        let (with_new_key, _) = probe(|asked: &SignEnvelope| {
            if asked.signed.header.height <= Height(5) {
                return Err(baton_messages::signer::SignError::Invalid("no such key".to_owned()));
            }
            Ok(Bytes::from(vec![8; 64]))
        });
        rig.links.sign_envelope = with_new_key;
        let _submitter = rig.start();
        pass(5_000).await;
        rig.grow(3);
        pass(1_000).await;
        assert_eq!(header_notes(&rig).lost, [(Height(1), Height(5))]);
        assert_eq!(rig.stage.reader().da_progress().included, Height(8));
    });
}
