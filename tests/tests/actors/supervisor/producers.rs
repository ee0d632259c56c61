//! Tests when the supervisor starts and stops its producers.

use baton_messages::supervisor::FollowerLagged;

use super::*;

/// A producer that stops by itself after one second.
struct Failing(Log);

impl Actor for Failing {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        use actix::{ActorContext, AsyncContext};
        self.0.borrow_mut().push("start mortal".to_owned());
        ctx.run_later(Duration::from_secs(1), |_, ctx| ctx.stop());
    }
}

#[test]
fn producers_start_after_the_first_entry_of_the_term_is_applied() {
    sim_run(1, || async {
        let log = Log::default();
        let (supervisor, _) = supervisor(vec![logging("last stage", &log), logging("first stage", &log)]);
        supervisor.do_send(leads(3));
        supervisor.do_send(caught_up());
        pass(10).await;
        let view = supervisor.send(GetSupervisorView).await.expect("alive");
        assert_eq!((log.borrow().len(), view.grant), (0, None), "P5: its own entry is not applied");
        supervisor.do_send(TermApplied { term: Term(3), tip: Tip::default() });
        pass(10).await;
        assert_eq!(*log.borrow(), ["start last stage", "start first stage"]);
        let view = supervisor.send(GetSupervisorView).await.expect("alive");
        assert_eq!(view.grant.map(|grant| grant.term), Some(Term(3)));
    });
}

#[test]
fn producers_of_a_term_end_before_those_of_the_next_start() {
    sim_run(1, || async {
        let log = Log::default();
        let (supervisor, _) = supervisor(vec![logging("a", &log), logging("b", &log)]);
        elect(&supervisor, 1);
        pass(10).await;
        elect(&supervisor, 2);
        pass(10).await;
        let log = log.borrow();
        assert_eq!(log[..2], ["start a", "start b"]);
        assert!(log[2..4].iter().all(|line| line.starts_with("gone")), "{log:?}");
        assert_eq!(log[4..], ["start a", "start b"]);
    });
}

/// A producer that counts `CheckAgain` messages.
struct Checking(Rc<Cell<u64>>);

impl Actor for Checking {
    type Context = Context<Self>;
}

impl Handler<CheckAgain> for Checking {
    type Result = ();

    fn handle(&mut self, _: CheckAgain, _: &mut Context<Self>) {
        self.0.set(self.0.get() + 1);
    }
}

#[test]
fn producers_get_check_again_only_while_production_is_paused() {
    sim_run(1, || async {
        let checks = Rc::new(Cell::new(0));
        let count = checks.clone();
        let producer = Producer::new("checking", move |_| {
            let (actor, child) = child::spawn("checking", |_| Checking(count.clone()));
            child.checking_by(actor.recipient())
        });
        let rig = Rig::new(vec![producer]);
        elect(&rig.supervisor, 1);
        rig.supervisor.do_send(Applied { tip: Tip::default() });
        pass(10).await;
        assert_eq!(checks.get(), 0, "it produces");
        let pause = Some("scripted".to_owned());
        rig.supervisor.do_send(ProductionChanged { term: Term(1), pause, due: false });
        rig.supervisor.do_send(Applied { tip: Tip::default() });
        rig.supervisor.do_send(caught_up());
        pass(10).await;
        assert_eq!(checks.get(), 2);
    });
}

#[test]
fn producers_learn_of_a_follower_with_two_unexecuted_blocks() {
    sim_run(1, || async {
        let (lag, lagged) = probe(|_: &FollowerLagged| ());
        let producer = Producer::new("slowing", move |_| {
            child::spawn("slowing", |_| Checking(Rc::default())).1.slowing_by(lag.clone())
        });
        let rig = Rig::new(vec![producer]);
        elect(&rig.supervisor, 1);
        pass(10).await;
        for (executed, witness, expected) in [(9, false, 0), (8, false, 0), (7, false, 1), (0, true, 0)] {
            let (member, tip, executed) = (MemberId(2), Height(9), Height(executed));
            let condition = Condition { member, witness, tip, executed, ..Condition::default() };
            rig.supervisor.do_send(ConditionReceived { condition, leads: false });
            pass(10).await;
            assert_eq!(lagged.take().len(), expected, "executed {executed}");
        }
    });
}

#[test]
fn a_failed_producer_restarts_all_producers() {
    sim_run(1, || async {
        let log = Log::default();
        let mortal = log.clone();
        let dies = Producer::new("mortal", move |_| child::spawn("mortal", |_| Failing(mortal.clone())).1);
        let (supervisor, _) = supervisor(vec![dies, logging("other", &log)]);
        elect(&supervisor, 1);
        pass(2_000).await;
        let expected = ["start mortal", "start other", "gone other", "start mortal", "start other"];
        assert_eq!(*log.borrow(), expected);
    });
}

#[test]
fn shutdown_during_startup_stops_all_producers_for_good() {
    sim_run(1, || async {
        let log = Log::default();
        let (supervisor, alarms) = supervisor(vec![logging("a", &log), logging("b", &log)]);
        elect(&supervisor, 1);
        // `Shutdown` follows the election messages directly in the supervisor's mailbox. The supervisor
        // therefore handles it before the new producers have run for the first time.
        supervisor.send(Shutdown).await.expect("answered when they are gone");
        let started = log.borrow().iter().filter(|line| line.starts_with("start")).count();
        let gone = log.borrow().iter().filter(|line| line.starts_with("gone")).count();
        assert_eq!(gone, 2, "{started} started: {:?}", log.borrow());
        elect(&supervisor, 2);
        pass(2_000).await;
        assert_eq!(log.borrow().iter().filter(|line| line.starts_with("gone")).count(), 2);
        let view = supervisor.send(GetSupervisorView).await.expect("alive");
        assert_eq!(view.pause, Some(Halt::Closing.to_string()));
        assert_eq!(alarms.count(), 0);
    });
}

#[test]
fn an_integrity_error_in_execution_stops_production() {
    sim_run(1, || async {
        let log = Log::default();
        let (supervisor, alarms) = supervisor(vec![logging("a", &log)]);
        elect(&supervisor, 1);
        let trouble = Some("roots differ".to_owned());
        supervisor.do_send(ExecutionTrouble { height: Height(1), trouble, integrity: true });
        pass(10).await;
        assert_eq!(*log.borrow(), ["start a", "gone a"]);
        assert_eq!(alarms.take()[0].reason, "roots differ");
    });
}

/// An isolated leader has no quorum. Its engine fails and recovers, so the supervisor issues the grant again.
/// The supervisor must still report that the quorum is missing.
#[test]
fn renewing_a_grant_does_not_clear_a_lapsed_lease() {
    sim_run(1, || async {
        let (supervisor, _) = supervisor(vec![]);
        elect(&supervisor, 3);
        supervisor.do_send(LeaseChanged { term: Term(3), held: false });
        for trouble in [Some("away".to_owned()), None] {
            supervisor.do_send(EngineHealthChanged { trouble });
            pass(1_000).await;
        }
        let view = supervisor.send(GetSupervisorView).await.expect("alive");
        assert!(view.grant.is_some() && view.lease_lapsed, "{view:?}");
        supervisor.do_send(LeaseChanged { term: Term(3), held: true });
        assert!(!supervisor.send(GetSupervisorView).await.expect("alive").lease_lapsed);
    });
}

#[test]
fn production_waits_for_the_last_block_of_a_taken_over_chain() {
    sim_run(1, || async {
        let (whole, stage, log) = (Stage::new(), Stage::new(), Log::default());
        whole.grow(3);
        stage.grow(2);
        let last = whole.tip();
        let after = |hash| supervisor::Config {
            begins_after: Some((last.height, hash)),
            ..supervisor::Config::default()
        };
        let rig = Rig::over(after(last.hash), vec![logging("a", &log)], stage);
        rig.voters(1);
        elect(&rig.supervisor, 1);
        pass(2_000).await;
        assert_eq!(*log.borrow(), Vec::<String>::new(), "M3");
        let view = rig.view().await;
        assert_eq!(view.grant, None);
        let missing = Takeover::Missing { after: Height(3), tip: Height(2) };
        assert!(view.eligibility.reasons.contains(&Kind::Takeover.because(missing.to_string())), "{view:?}");
        rig.stage.grow(1);
        pass(2_000).await;
        assert_eq!(*log.borrow(), ["start a"], "it is here now");

        // A different chain does not qualify, even if it is long enough.
        let (other, log) = (Stage::new(), Log::default());
        other.grow(4);
        let (expected, stored) = (other.tip().hash, other.reader().hash(Height(3)).unwrap().unwrap());
        let rig = Rig::over(after(expected), vec![logging("a", &log)], other);
        rig.voters(1);
        elect(&rig.supervisor, 1);
        pass(2_000).await;
        let different = Takeover::Different { height: Height(3), expected, stored };
        let reasons = rig.view().await.eligibility.reasons;
        assert!(reasons.contains(&Kind::Takeover.because(different.to_string())), "{reasons:?}");
        assert_eq!(*log.borrow(), Vec::<String>::new());
    });
}

/// Counters for the starts and stops of producers. The test uses them to check that two instances of a
/// producer never overlap.
#[derive(Default)]
struct Ledger {
    alive: std::collections::BTreeMap<&'static str, u32>,
    started: u32,
    gone: u32,
    hanging: u32,
}

type SharedLedger = Rc<RefCell<Ledger>>;

/// Returns a producer that randomly fails by itself or is slow to stop.
fn flaky(name: &'static str, ledger: &SharedLedger, rng: &Rc<RefCell<rand::rngs::StdRng>>) -> Producer {
    let (ledger, rng) = (ledger.clone(), rng.clone());
    Producer::new(name, move |_| {
        let (stop, stopped) = tokio::sync::oneshot::channel();
        let (done, gone) = tokio::sync::oneshot::channel();
        let (dies_after, lingers) = {
            let mut rng = rng.borrow_mut();
            let dies = rng.random_ratio(1, 6).then(|| rng.random_range(1..3_000));
            let lingers = rng.random_ratio(1, 6).then(|| rng.random_range(1..9_000));
            (dies, lingers)
        };
        {
            let mut ledger = ledger.borrow_mut();
            let alive = ledger.alive.entry(name).or_default();
            assert_eq!(*alive, 0, "a second {name} was started beside the first");
            *alive += 1;
            ledger.started += 1;
        }
        let ledger = ledger.clone();
        tokio::task::spawn_local(async move {
            let dies = async {
                match dies_after {
                    Some(after) => pass(after).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                _ = stopped => {}
                () = dies => {}
            }
            if let Some(longer) = lingers {
                ledger.borrow_mut().hanging += u32::from(longer > 2_000);
                pass(longer).await;
            }
            let mut ledger = ledger.borrow_mut();
            *ledger.alive.get_mut(name).expect("it was started") -= 1;
            ledger.gone += 1;
            let _ = done.send(());
        });
        Child::new(name, stop, gone)
    })
}

#[test]
fn producers_start_and_stop_exactly_once_under_random_failures() {
    let (runs, starts, slow) = (Cell::new(0), Cell::new(0), Cell::new(0));
    sim::listed_seeds("supervisor::in_any_order", 60, |seed| {
        let (started, hanging) = sim_run(seed, move || async move {
            let rng = Rc::new(RefCell::new(rand::rngs::StdRng::seed_from_u64(seed)));
            let ledger = SharedLedger::default();
            let producers = ["da submitter", "executor", "reaper"].map(|name| flaky(name, &ledger, &rng));
            let rig = Rig::new(producers.into()).of_three();
            let mut term = 1;
            for _ in 0..80 {
                let (what, wait) = {
                    let mut rng = rng.borrow_mut();
                    (rng.random_range(0..9), rng.random_range(0..400))
                };
                match what {
                    0 | 1 => elect(&rig.supervisor, {
                        term += 1;
                        term
                    }),
                    2 => rig.supervisor.do_send(follows(term, 2)),
                    3 => rig.engine_trouble(Some("away")),
                    4 => rig.engine_trouble(None),
                    5 => drop(rig.hand_off(None)),
                    6 => *rig.answer.borrow_mut() = Err(TransferError::Target("scripted".to_owned())),
                    7 => *rig.answer.borrow_mut() = Err(TransferError::NoSuccessor(300)),
                    _ => rig.pause(Some("scripted")),
                }
                rig.pause(None);
                rig.advance(wait, &[fit(2), fit(3)]).await;
            }
            rig.engine_trouble(None);
            rig.supervisor.send(Shutdown).await.expect("answered when all are gone");
            let ledger = ledger.borrow();
            assert!(ledger.alive.values().all(|alive| *alive == 0), "left behind: {:?}", ledger.alive);
            assert_eq!(ledger.started, ledger.gone, "each is stopped once");
            (ledger.started, ledger.hanging)
        });
        runs.set(runs.get() + 1);
        starts.set(starts.get() + started);
        slow.set(slow.get() + hanging);
    });
    // The runs must cover enough starts and slow stops for their number, which `BATON_SEEDS` can change. The
    // single run that `BATON_SEED` selects may be too short.
    if std::env::var_os("BATON_SEED").is_none() {
        let (runs, starts, slow) = (runs.get(), starts.get(), slow.get());
        assert!(starts > 5 * runs, "only {starts} starts in {runs} runs");
        assert!(6 * slow > runs, "only {slow} stops in {runs} runs took longer than their limit");
    }
}
