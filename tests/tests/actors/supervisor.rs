//! Tests the supervisor, with fake producers and with probes in place of the other actors.
//!
//! This module holds the shared rig. The tests are in the child modules.

use baton_actors::supervisor::peers::Unfit;
use baton_actors::supervisor::plan::Halt;
use baton_actors::supervisor::watchdog::Stuck;
use baton_actors::supervisor::{self, DIFFERS, Producer, Supervisor, Takeover};

use super::*;

type Log = Rc<RefCell<Vec<String>>>;

/// A producer that logs its start and its drop.
struct Logging(&'static str, Log);

impl Actor for Logging {
    type Context = Context<Self>;

    fn started(&mut self, _: &mut Context<Self>) {
        self.1.borrow_mut().push(format!("start {}", self.0));
    }
}

impl Drop for Logging {
    fn drop(&mut self) {
        self.1.borrow_mut().push(format!("gone {}", self.0));
    }
}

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

fn logging(name: &'static str, log: &Log) -> Producer {
    let log = log.clone();
    Producer::new(name, move |_| child::spawn(name, |_| Logging(name, log.clone())).1)
}

/// A producer that takes the given milliseconds to finish its last block, and logs each step.
struct Finishing(Log, u64);

impl Actor for Finishing {
    type Context = Context<Self>;

    fn started(&mut self, _: &mut Context<Self>) {
        self.0.borrow_mut().push("start finishing".to_owned());
    }
}

impl Drop for Finishing {
    fn drop(&mut self) {
        self.0.borrow_mut().push("gone finishing".to_owned());
    }
}

impl actix::Handler<StopProducing> for Finishing {
    type Result = actix::ResponseFuture<()>;

    fn handle(&mut self, _: StopProducing, _: &mut Context<Self>) -> Self::Result {
        let (log, takes) = (self.0.clone(), self.1);
        Box::pin(async move {
            pass(takes).await;
            log.borrow_mut().push("last block".to_owned());
        })
    }
}

fn finishing(log: &Log, takes: u64) -> Producer {
    let log = log.clone();
    Producer::new("finishing", move |_| {
        let (actor, child) = child::spawn("finishing", |_| Finishing(log.clone(), takes));
        child.finishing_by(actor.recipient())
    })
}

/// A supervisor and the probes that record its messages.
struct Rig {
    supervisor: Addr<Supervisor>,
    alarms: Probe<IntegrityStop>,
    reported: Probe<TellCondition>,
    campaign: Probe<Campaign>,
    stand: Probe<Stand>,
    heartbeats: Probe<Heartbeats>,
    transfers: Probe<TransferLeadership>,
    da_questions: Probe<AskDa>,
    audited: Probe<LeadershipAudited>,
    /// This member's chain.
    stage: Stage,
    /// Time that the storage thread has spent on its current operation.
    busy: Rc<Cell<Option<Duration>>>,
    /// Raft's reply to a leadership transfer.
    answer: Rc<RefCell<Result<(Term, MemberId), TransferError>>>,
    /// DA head of each member that can reach DA.
    da: Rc<RefCell<BTreeMap<MemberId, DaHeight>>>,
}

impl Rig {
    fn new(producers: Vec<Producer>) -> Self {
        Self::with(supervisor::Config::default(), producers)
    }

    fn with(config: supervisor::Config, producers: Vec<Producer>) -> Self {
        Self::over(config, producers, Stage::new())
    }

    fn over(config: supervisor::Config, producers: Vec<Producer>, stage: Stage) -> Self {
        let (integrity_stop, alarms) = probe(|_: &IntegrityStop| ());
        let (tell, reported) = probe(|_: &TellCondition| ());
        let (campaign, campaigns) = probe(|_: &Campaign| ());
        let (stand, stood) = probe(|_: &Stand| ());
        let (heartbeats, beats) = probe(|_: &Heartbeats| ());
        let (audit, audited) = probe(|_: &LeadershipAudited| ());
        let answer = Rc::new(RefCell::new(Ok((Term(2), MemberId(2)))));
        let answers = answer.clone();
        let (transfer, transfers) = probe(move |_: &TransferLeadership| answers.borrow().clone());
        let da = Rc::new(RefCell::new(BTreeMap::new()));
        let heads = da.clone();
        let (ask_da, da_questions) = probe(move |_: &AskDa| heads.borrow().clone());
        let cluster = supervisor::ClusterLinks { tell, campaign, stand, heartbeats, transfer, ask_da };
        let links = supervisor::Links { integrity_stop, cluster, signer_view: None, audit: vec![audit] };
        let busy = Rc::new(Cell::new(None));
        let busy_for = busy.clone();
        let sources = supervisor::Sources {
            member: MemberId(1),
            boot: 1,
            command_version: 1,
            reader: stage.reader(),
            busy_for: Box::new(move || busy_for.get()),
        };
        let metrics = supervisor::Metrics::default();
        let supervisor = Supervisor::new(config, links, metrics, sources, producers).start();
        Self {
            supervisor,
            alarms,
            reported,
            campaign: campaigns,
            stand: stood,
            heartbeats: beats,
            transfers,
            da_questions,
            audited,
            stage,
            busy,
            answer,
            da,
        }
    }

    /// Makes this node one of three voters.
    fn of_three(self) -> Self {
        self.voters(3);
        self
    }

    /// Makes this node the caught-up leader of three voters in term 1.
    fn leading(self) -> Self {
        let rig = self.of_three();
        elect(&rig.supervisor, 1);
        rig
    }

    /// Makes this node one of three voters, following member 2 in term 1.
    fn following(self) -> Self {
        let rig = self.of_three();
        rig.supervisor.do_send(follows(1, 2));
        rig
    }

    /// Reports an engine failure, or the engine's recovery if `trouble` is `None`.
    fn engine_trouble(&self, trouble: Option<&str>) {
        self.supervisor.do_send(EngineHealthChanged { trouble: trouble.map(str::to_owned) });
    }

    /// Sets a membership of `count` voters, with this node as member 1.
    fn voters(&self, count: u64) {
        let member = |id| (MemberId(id), Member { name: format!("n{id}"), ..Member::default() });
        let voters = (1..=count).map(member).collect();
        self.supervisor.do_send(MembersChanged { own: MemberId(1), voters, ..MembersChanged::default() });
    }

    /// Advances time, and delivers the conditions of `members` once per heartbeat.
    async fn advance(&self, milliseconds: u64, members: &[Condition]) {
        for _ in 0..milliseconds.div_ceil(30) {
            for condition in members {
                self.supervisor.do_send(MemberTold { condition: condition.clone(), leads: true });
            }
            pass(30).await;
        }
    }

    /// Applies an operator's pause, or lifts it if `reason` is `None`.
    fn pause(&self, reason: Option<&str>) {
        self.stage.apply(Command::Pause(reason.map(str::to_owned)));
        self.supervisor.do_send(Applied { tip: self.stage.tip() });
    }

    async fn view(&self) -> SupervisorView {
        self.supervisor.send(GetSupervisorView).await.expect("it answers in every state")
    }

    /// Requests a hand-off without waiting. The returned cell receives the result.
    fn hand_off(&self, to: Option<&str>) -> Rc<RefCell<Option<Result<HandedOff, HandOffError>>>> {
        let asked = HandOff { to: to.map(str::to_owned), reason: "scripted".to_owned() };
        let (answer, supervisor) = (Rc::new(RefCell::new(None)), self.supervisor.clone());
        let answered = answer.clone();
        tokio::task::spawn_local(async move {
            let end = supervisor.send(asked).await.expect("it answers");
            *answered.borrow_mut() = Some(end);
        });
        answer
    }
}

fn fit(id: u64) -> Condition {
    Condition { member: MemberId(id), ..Condition::default() }
}

fn unfit(id: u64, reason: &str) -> Condition {
    Condition { reasons: vec![reason.to_owned()], ..fit(id) }
}

fn supervisor(producers: Vec<Producer>) -> (Addr<Supervisor>, Probe<IntegrityStop>) {
    let rig = Rig::new(producers);
    (rig.supervisor, rig.alarms)
}

/// Returns the event that the engine has reached the tip of an empty chain.
fn caught_up() -> ExecutionFollowed {
    ExecutionFollowed { height: Height(0), root: root_of(Height(0)) }
}

/// Returns a transfer to member `id` in term 1.
fn transfer_to(id: u64) -> TransferLeadership {
    TransferLeadership { term: Term(1), to: MemberId(id) }
}

fn leads(term: u64) -> LeadershipChanged {
    LeadershipChanged { term: Term(term), role: Role::Leader, leader: Some(MemberId(1)), handed_over: false }
}

fn elect(supervisor: &Addr<Supervisor>, term: u64) {
    supervisor.do_send(leads(term));
    supervisor.do_send(caught_up());
    supervisor.do_send(TermApplied { term: Term(term), tip: Tip::default() });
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
fn a_producer_that_pauses_is_told_of_changes_and_no_other() {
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
        // The shutdown is queued right behind the election, so it arrives before the producers first run.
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

/// An isolated leader still has no quorum after its engine recovers and its grant is renewed.
#[test]
fn a_grant_that_is_given_again_does_not_bring_the_quorum_back() {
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

fn follows(term: u64, leader: u64) -> LeadershipChanged {
    LeadershipChanged {
        term: Term(term),
        role: Role::Follower,
        leader: Some(MemberId(leader)),
        handed_over: false,
    }
}

#[test]
fn a_node_reports_its_condition_per_heartbeat_and_on_change() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).of_three();
        pass(305).await;
        let reported = rig.reported.take();
        assert!((10..=12).contains(&reported.len()), "{} in ten heartbeats", reported.len());
        assert!(reported.iter().all(|reported| !reported.0.is_eligible()), "the engine has not said where it is");
        rig.supervisor.do_send(caught_up());
        pass(1).await;
        let reported = rig.reported.take();
        assert!(reported.len() == 1 && reported[0].0.is_eligible(), "{reported:?}");
        let trouble = Some("x".repeat(1_000));
        rig.supervisor.do_send(EngineHealthChanged { trouble });
        pass(1).await;
        let reported = rig.reported.take();
        assert_eq!(reported[0].0.reasons[0].len(), 200, "bounded");
    });
}

#[test]
fn a_caught_up_member_reports_at_once_to_a_waiting_leader() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).following();
        rig.supervisor.do_send(caught_up());
        rig.advance(60, &[Condition { producing: true, ..fit(2) }]).await;
        pass(5).await;
        let _ = rig.reported.take();
        rig.supervisor.do_send(MemberTold { condition: fit(2), leads: true });
        pass(1).await;
        assert_eq!(rig.reported.count(), 1, "L4: the leader waits for it");
    });
}

/// openraft reports the node in the stored vote as leader, even if that node has restarted without its
/// committed entries and no longer leads.
#[test]
fn a_returned_former_leader_does_not_prevent_a_caretaker() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).of_three();
        rig.engine_trouble(Some("away"));
        rig.supervisor.do_send(follows(1, 2));
        rig.advance(900, &[fit(2)]).await;
        assert_eq!(rig.stand.count(), 0, "it is heard as a leader");
        for _ in 0..60 {
            rig.supervisor.do_send(MemberTold { condition: fit(2), leads: false });
            pass(30).await;
        }
        assert!(rig.stand.count() >= 1, "P6: a cluster without a leader helps nobody");
    });
}

#[test]
fn a_new_leaders_settings_are_the_reference_for_eligibility() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).following();
        rig.supervisor.do_send(caught_up());
        rig.advance(60, &[Condition { config: Hash::of(b"other"), ..fit(2) }]).await;
        let reasons = rig.view().await.eligibility.reasons;
        assert_eq!(reasons, [differs()], "D11");
        elect(&rig.supervisor, 2);
        pass(1).await;
        let view = rig.view().await;
        assert_eq!(view.eligibility.reasons, Vec::<String>::new(), "it is the leader whose settings count");
        assert_eq!(view.grant.map(|grant| grant.term), Some(Term(2)));
    });
}

#[test]
fn a_hand_off_completes_the_last_block_and_transfers_leadership() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![logging("submitter", &log), finishing(&log, 5)]).leading();
        rig.advance(60, &[fit(2), fit(3)]).await;
        let end = rig.hand_off(Some("n3"));
        rig.advance(60, &[fit(2), fit(3)]).await;
        let gone: Vec<String> = log.borrow()[2..].to_vec();
        assert_eq!(gone[0], "last block", "{gone:?}");
        assert_eq!(gone.len(), 3, "{gone:?}");
        let transfers = rig.transfers.take();
        assert_eq!(transfers, [transfer_to(3)]);
        assert!(
            matches!(&*end.borrow(), Some(Ok(done)) if done.to == "n2" && done.term == Term(2)),
            "{end:?}"
        );
        // Raft has not reported the new leader yet. No producer may restart in the transferred term.
        rig.advance(300, &[fit(2), fit(3)]).await;
        assert_eq!(rig.view().await.grant, None);
        assert_eq!(log.borrow().len(), 5);
    });
}

#[test]
fn a_failed_transfer_resumes_production_in_the_same_term() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![finishing(&log, 5)]).leading();
        *rig.answer.borrow_mut() = Err(TransferError::Target("it does not answer".to_owned()));
        rig.advance(60, &[fit(2)]).await;
        let end = rig.hand_off(None);
        rig.advance(60, &[fit(2)]).await;
        assert!(matches!(&*end.borrow(), Some(Err(HandOffError::Aborted(_)))), "{end:?}");
        let expected = ["start finishing", "last block", "gone finishing", "start finishing"];
        assert_eq!(*log.borrow(), expected, "F4");
        assert_eq!(rig.view().await.grant.map(|grant| grant.term), Some(Term(1)));
    });
}

#[test]
fn a_target_lost_during_the_last_block_aborts_the_hand_off() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![finishing(&log, 400)]).leading();
        rig.advance(60, &[fit(2)]).await;
        let end = rig.hand_off(None);
        // The target sends no more heartbeats.
        pass(1_000).await;
        assert!(matches!(&*end.borrow(), Some(Err(HandOffError::Aborted(_)))), "{end:?}");
        assert_eq!(rig.transfers.count(), 0);
        assert_eq!(log.borrow()[..3], ["start finishing", "gone finishing", "start finishing"], "F4");
        assert!(rig.view().await.grant.is_some());
    });
}

#[test]
fn a_last_block_that_is_not_decided_in_time_aborts_the_hand_off() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![finishing(&log, 60_000)]).leading();
        rig.advance(60, &[fit(2)]).await;
        let end = rig.hand_off(None);
        rig.advance(3_000, &[fit(2)]).await;
        assert!(matches!(&*end.borrow(), Some(Err(HandOffError::Aborted(_)))), "{end:?}");
        assert_eq!(*log.borrow(), ["start finishing", "gone finishing", "start finishing"]);
        assert_eq!(rig.transfers.count(), 0, "F3");
    });
}

#[test]
fn there_is_one_hand_off_at_a_time_and_one_transfer() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![finishing(&log, 50)]).leading();
        rig.advance(60, &[fit(2), fit(3)]).await;
        let first = rig.hand_off(Some("n2"));
        pass(1).await;
        let second = rig.hand_off(Some("n2"));
        let third = rig.hand_off(Some("n3"));
        rig.advance(300, &[fit(2), fit(3)]).await;
        assert_eq!(*second.borrow(), Some(Err(HandOffError::InProgress)), "F1");
        assert_eq!(*third.borrow(), Some(Err(HandOffError::InProgress)));
        assert!(matches!(&*first.borrow(), Some(Ok(_))), "{first:?}");
        assert_eq!(rig.transfers.count(), 1, "F1");
    });
}

#[test]
fn a_hand_off_without_a_target_or_without_leadership_says_why() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).of_three();
        rig.advance(60, &[Condition { rpc: "10.0.0.2:7331".to_owned(), ..fit(2) }]).await;
        rig.supervisor.do_send(follows(1, 2));
        let end = rig.hand_off(None);
        pass(1).await;
        let hint = match &*end.borrow() {
            Some(Err(HandOffError::NotLeader(Some(hint)))) => hint.clone(),
            end => panic!("{end:?}"),
        };
        assert_eq!((hint.name.as_str(), hint.rpc.as_str()), ("n2", "10.0.0.2:7331"));
        elect(&rig.supervisor, 2);
        rig.advance(60, &[unfit(2, "engine: away")]).await;
        let nobody = format!("n2: engine: away; n3: {}", Unfit::Unreachable);
        for (to, why) in [(None, nobody), (Some("n9"), format!("n9: {}", Unfit::NotVoter))] {
            let end = rig.hand_off(to);
            pass(1).await;
            assert_eq!(*end.borrow(), Some(Err(HandOffError::NoTarget(why))));
        }
    });
}

#[test]
fn a_stopping_leader_transfers_leadership_and_never_campaigns() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![finishing(&log, 5)]).leading();
        rig.advance(60, &[fit(2)]).await;
        let (ended, supervisor) = (Rc::new(Cell::new(false)), rig.supervisor.clone());
        let seen = ended.clone();
        tokio::task::spawn_local(async move {
            supervisor.send(Shutdown).await.expect("answered at the end");
            seen.set(true);
        });
        rig.advance(90, &[fit(2)]).await;
        assert!(ended.get());
        assert_eq!(rig.transfers.count(), 1);
        assert_eq!(*log.borrow(), ["start finishing", "last block", "gone finishing"]);
        assert!(rig.reported.take().last().is_some_and(|reported| reported.0.closing));
        assert_eq!(rig.campaign.take().last(), Some(&Campaign { allowed: false }), "F7");
    });
}

#[test]
fn a_leader_that_shuts_down_with_nobody_to_take_over_just_stops() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![logging("a", &log)]).leading();
        rig.advance(60, &[unfit(2, "engine: away")]).await;
        rig.supervisor.send(Shutdown).await.expect("answered at the end");
        assert_eq!(*log.borrow(), ["start a", "gone a"]);
        assert_eq!(rig.transfers.count(), 0);
    });
}

#[test]
fn a_leader_with_an_unresponsive_engine_transfers_leadership() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![logging("a", &log)]).leading();
        rig.advance(60, &[unfit(2, "disk: full"), fit(3)]).await;
        rig.engine_trouble(Some("silent"));
        rig.advance(60, &[unfit(2, "disk: full"), fit(3)]).await;
        assert_eq!(*log.borrow(), ["start a", "gone a"]);
        let to_three = transfer_to(3);
        assert_eq!(rig.transfers.take(), [to_three], "E18");
    });
}

#[test]
fn without_an_eligible_member_the_leader_stays_as_caretaker() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![logging("a", &log)]).leading();
        let ill = [unfit(2, "engine: away"), unfit(3, "engine: away")];
        rig.advance(60, &ill).await;
        rig.engine_trouble(Some("away"));
        rig.advance(3_000, &ill).await;
        let view = rig.view().await;
        assert!(view.caretaker);
        let pause = view.pause.expect("it says what it waits for");
        assert!(pause.starts_with("engine: away; "), "{pause}");
        assert!(pause.ends_with(": n2: engine: away; n3: engine: away"), "{pause}");
        assert_eq!((rig.transfers.count(), rig.heartbeats.count()), (0, 0), "S5: the leader stays");
        rig.engine_trouble(None);
        pass(1).await;
        assert!(rig.view().await.grant.is_some());
        assert_eq!(*log.borrow(), ["start a", "gone a", "start a"]);
    });
}

#[test]
fn a_caretaker_waits_until_the_best_voter_is_level() {
    sim_run(1, || async {
        let config = supervisor::Config { witness: true, ..supervisor::Config::default() };
        let rig = Rig::with(config, vec![]).of_three();
        rig.supervisor.do_send(leads(1));
        let behind = Condition { tip: Height(7), executed: Height(5), ..fit(2) };
        rig.advance(600, std::slice::from_ref(&behind)).await;
        assert_eq!(rig.transfers.count(), 0, "F2");
        assert!(rig.view().await.hand_over.is_some_and(|waits| waits.contains("n2")));
        rig.advance(60, &[Condition { executed: Height(7), ..behind }]).await;
        assert_eq!(rig.transfers.take(), [transfer_to(2)]);
    });
}

#[test]
fn a_leader_with_a_hung_disk_and_no_transfer_stops_heartbeats() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![logging("a", &log)]).leading();
        *rig.answer.borrow_mut() = Err(TransferError::NoSuccessor(300));
        let others = [fit(2), fit(3)];
        rig.advance(60, &others).await;
        rig.busy.set(Some(Duration::from_secs(1)));
        rig.advance(90, &others).await;
        let to_two = transfer_to(2);
        assert_eq!(rig.transfers.take(), [to_two], "F1: one in a term");
        let stopped = [Heartbeats { enabled: false }];
        assert_eq!(rig.heartbeats.take(), stopped, "E3");
        assert!(rig.reported.take().last().is_some_and(|reported| reported.0.silent));
        let hangs = Stuck::Disk(supervisor::Config::default().disk_limit);
        assert_eq!(rig.view().await.silent, Some(format!("storage: {hangs}")));
        rig.busy.set(None);
        rig.advance(1_000, &others).await;
        assert_eq!(rig.heartbeats.count(), 0, "S6: well for a moment is not well");
        rig.advance(1_200, &others).await;
        assert_eq!(rig.heartbeats.take(), [Heartbeats { enabled: true }]);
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
        assert!(view.eligibility.reasons.contains(&format!("takeover: {missing}")), "{view:?}");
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
        assert!(reasons.contains(&format!("takeover: {different}")), "{reasons:?}");
        assert_eq!(*log.borrow(), Vec::<String>::new());
    });
}

#[test]
fn a_sole_voter_whose_disk_hangs_only_pauses() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![logging("a", &log)]);
        rig.voters(1);
        elect(&rig.supervisor, 1);
        pass(60).await;
        rig.busy.set(Some(Duration::from_secs(1)));
        pass(1_000).await;
        assert_eq!(*log.borrow(), ["start a", "gone a"]);
        assert_eq!((rig.transfers.count(), rig.heartbeats.count()), (0, 0));
        // Client load keeps the slow disk busy, so it is never healthy for long.
        for busy in [Some(Duration::from_millis(450)), None].repeat(10) {
            rig.busy.set(busy);
            pass(300).await;
        }
        assert_eq!(*log.borrow(), ["start a", "gone a", "start a"]);
    });
}

#[test]
fn a_stalled_leader_transfers_leadership_but_not_repeatedly() {
    sim_run(1, || async {
        let log = Log::default();
        let config =
            supervisor::Config { stalled_after: Duration::from_secs(1), ..supervisor::Config::default() };
        let rig = Rig::with(config, vec![finishing(&log, 60_000)]).leading();
        *rig.answer.borrow_mut() = Err(TransferError::Target("scripted".to_owned()));
        rig.advance(900, &[fit(2)]).await;
        assert_eq!(rig.transfers.count(), 0);
        rig.advance(2_600, &[fit(2)]).await;
        assert_eq!(rig.transfers.take().len(), 1, "L3: its producers do not answer, and are dropped");
        assert!(rig.view().await.grant.is_some(), "a leader without anybody better tries on");
        let before = rig.transfers.count();
        rig.advance(600, &[fit(2)]).await;
        assert_eq!(rig.transfers.count(), before, "S6");
    });
}

#[test]
fn who_waits_for_transactions_is_not_taken_for_stalled() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).leading();
        pass(10).await;
        rig.supervisor.do_send(ProductionChanged { term: Term(1), pause: None, due: false });
        rig.advance(20_000, &[fit(2)]).await;
        assert_eq!((rig.transfers.count(), rig.heartbeats.count()), (0, 0));
        assert!(rig.view().await.eligibility.reasons.is_empty());
    });
}

fn da_heads(heads: &[(u64, u64)]) -> BTreeMap<MemberId, DaHeight> {
    heads.iter().map(|(id, height)| (MemberId(*id), DaHeight(*height))).collect()
}

/// Returns a configuration without effective stall detection, so that only DA trouble causes a transfer.
fn no_stall_detection() -> supervisor::Config {
    supervisor::Config { stalled_after: Duration::from_secs(3_600), ..supervisor::Config::default() }
}

/// Keeps the leader's DA layer unavailable for a minute.
async fn without_da(rig: &Rig, others: &[Condition]) {
    rig.advance(60, others).await;
    let trouble = Some("the DA layer is not available: connection refused".to_owned());
    rig.supervisor.do_send(DaStateChanged { trouble, included: Height(0), max_block_bytes: None });
    rig.advance(59_000, others).await;
    assert_eq!((rig.da_questions.count(), rig.transfers.count()), (0, 0), "S6: DA comes back mostly");
    rig.advance(2_000, others).await;
    assert_eq!(rig.da_questions.take().len(), 1);
}

#[test]
fn a_leader_without_da_access_transfers_to_a_member_with_it() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::with(no_stall_detection(), vec![finishing(&log, 5)]).leading();
        *rig.da.borrow_mut() = da_heads(&[(3, 7)]);
        without_da(&rig, &[fit(2), fit(3)]).await;
        assert_eq!(rig.transfers.take(), [transfer_to(3)], "P7");
        assert_eq!(
            *log.borrow(),
            ["start finishing", "last block", "gone finishing"],
            "it made blocks until then"
        );
        let view = rig.view().await;
        assert_eq!(
            (view.eligibility.reasons.len(), view.caretaker),
            (0, false),
            "DA is no part of being fit"
        );
    });
}

#[test]
fn a_leader_with_a_stalled_da_node_transfers_leadership() {
    sim_run(1, || async {
        let rig = Rig::with(no_stall_detection(), vec![]).leading();
        *rig.da.borrow_mut() = da_heads(&[(1, 100), (2, 110), (3, 111)]);
        without_da(&rig, &[fit(2), fit(3)]).await;
        assert_eq!(rig.transfers.take(), [transfer_to(3)]);
    });
}

#[test]
fn when_nobody_reaches_da_the_leader_stays_and_goes_on_asking() {
    sim_run(1, || async {
        let rig = Rig::with(no_stall_detection(), vec![]).leading();
        let others = [fit(2), fit(3)];
        without_da(&rig, &others).await;
        rig.advance(60_000, &others).await;
        let asked = rig.da_questions.take().len();
        assert!((9..=10).contains(&asked), "asked {asked} times in a minute");
        // Members that reach DA but cannot lead are not transfer targets.
        *rig.da.borrow_mut() = da_heads(&[(2, 7), (4, 7)]);
        rig.advance(20_000, &[unfit(2, "engine: away"), fit(3)]).await;
        assert_eq!((rig.transfers.count(), rig.heartbeats.count()), (0, 0), "S5");
        assert!(rig.view().await.grant.is_some());
        rig.advance(12_000, &others).await;
        assert_eq!(rig.transfers.take(), [transfer_to(2)]);
    });
}

#[test]
fn a_leader_waiting_for_da_polls_members_but_not_while_paused() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).leading();
        *rig.da.borrow_mut() = da_heads(&[(1, 7), (2, 7), (3, 7)]);
        let others = [fit(2), fit(3)];
        pass(10).await;
        let waits =
            |pause: &str| ProductionChanged { term: Term(1), pause: Some(pause.to_owned()), due: false };
        rig.pause(Some("a look"));
        rig.supervisor.do_send(waits("operator: paused: a look"));
        rig.advance(70_000, &others).await;
        assert_eq!(rig.da_questions.count(), 0);
        rig.pause(None);
        rig.supervisor.do_send(waits("DA heights 1 to 50 may hold forced transactions and are not read"));
        rig.advance(61_000, &others).await;
        assert_eq!(rig.da_questions.take().len(), 1);
        assert_eq!(rig.transfers.count(), 0, "its own DA layer answers, and is as far as theirs");
    });
}

#[test]
fn a_da_layer_that_comes_and_goes_moves_no_leadership() {
    sim_run(1, || async {
        let rig = Rig::with(no_stall_detection(), vec![]).leading();
        *rig.da.borrow_mut() = da_heads(&[(2, 7), (3, 7)]);
        let others = [fit(2), fit(3)];
        for _ in 0..5 {
            for (trouble, lasts) in [(Some("away".to_owned()), 58_000), (None, 1_000)] {
                rig.supervisor.do_send(DaStateChanged {
                    trouble,
                    included: Height(0),
                    max_block_bytes: None,
                });
                rig.advance(lasts, &others).await;
            }
        }
        assert_eq!((rig.da_questions.count(), rig.transfers.count()), (0, 0), "S6");
    });
}

#[test]
fn a_leader_paused_by_an_operator_keeps_leadership_and_grant() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![logging("a", &log)]).leading();
        rig.advance(60, &[fit(2)]).await;
        rig.pause(Some("upgrade of DA"));
        rig.advance(3_000, &[fit(2)]).await;
        assert_eq!(rig.transfers.count(), 0);
        let view = rig.view().await;
        assert_eq!(view.pause, Some(Halt::Paused("upgrade of DA".to_owned()).to_string()));
        assert_eq!(view.paused.as_deref(), Some("upgrade of DA"));
        assert!(view.eligibility.reasons.is_empty(), "it is no fault of the node");
        assert_eq!(view.grant.map(|grant| grant.term), Some(Term(1)), "P7: the tail goes to DA under it");
        rig.pause(None);
        pass(1).await;
        let view = rig.view().await;
        assert_eq!((view.pause, view.paused), (None, None));
        assert_eq!(*log.borrow(), ["start a"], "its producers are never stopped for it");
    });
}

#[test]
fn a_pause_in_the_log_applies_from_startup_and_in_every_term() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).of_three();
        // A pause that arrives in a snapshot causes no notification.
        rig.stage.apply(Command::Pause(Some("a look".to_owned())));
        rig.advance(60, &[fit(2)]).await;
        for term in 1..4 {
            elect(&rig.supervisor, term);
            rig.advance(60, &[fit(2)]).await;
            let view = rig.view().await;
            assert_eq!(view.grant.map(|grant| grant.term), Some(Term(term)), "P7: the tail goes to DA");
            assert_eq!(view.pause, Some(Halt::Paused("a look".to_owned()).to_string()));
            assert_eq!(view.paused.as_deref(), Some("a look"));
        }
        // A paused leader still hands off at shutdown. The next leader finds the pause in the log.
        rig.supervisor.do_send(Shutdown);
        rig.advance(60, &[fit(2)]).await;
        assert_eq!(rig.transfers.count(), 1);
    });
}

#[test]
fn a_node_that_is_needed_says_so_before_it_stops() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).leading();
        rig.advance(60, &[fit(2)]).await;
        let ask = |force| rig.supervisor.send(PrepareStop { force });
        let needed = StopRefused::NoQuorum { left: 1, voters: 3, quorum: 2 };
        assert_eq!(ask(false).await, Ok(Err(needed)), "F8");
        assert_eq!(ask(true).await, Ok(Ok(())));
        rig.advance(60, &[fit(2), fit(3)]).await;
        assert_eq!(ask(false).await, Ok(Ok(())));
        rig.advance(60, &[unfit(2, "engine: away"), unfit(3, "disk: full")]).await;
        assert!(matches!(ask(false).await, Ok(Err(StopRefused::NobodyProduces(_)))));
    });
}

/// Hazard D11: settings that all members must share are changed one member at a time.
#[test]
fn shutdown_transfers_leadership_despite_differing_settings() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).of_three();
        let old = Condition { config: Hash::of(b"old"), producing: true, ..fit(2) };
        rig.supervisor.do_send(follows(1, 2));
        rig.supervisor.do_send(caught_up());
        rig.advance(60, &[old]).await;
        let view = rig.view().await;

        assert!(view.eligibility.reasons.contains(&differs()), "{view:?}");
        elect(&rig.supervisor, 2);
        let other = Condition { config: Hash::of(b"old"), ..unfit(2, &differs()) };
        rig.advance(90, std::slice::from_ref(&other)).await;
        assert!(rig.view().await.eligibility.reasons.is_empty(), "its own settings are the leader's now");
        assert_eq!(*rig.hand_off(None).borrow(), None);
        rig.advance(60, std::slice::from_ref(&other)).await;
        assert_eq!(rig.transfers.count(), 0, "an order to a member with other settings is refused");
        rig.supervisor.do_send(Shutdown);
        rig.advance(90, &[other]).await;
        assert_eq!(rig.transfers.count(), 1);
    });
}

/// Returns the ineligibility reason of a member whose settings differ from the leader's.
fn differs() -> String {
    format!("settings: {DIFFERS}")
}

/// A witness needs none of the settings that the other members must share.
#[test]
fn a_leading_witness_transfers_despite_differing_settings() {
    sim_run(1, || async {
        let config = supervisor::Config {
            witness: true,
            settings: Hash::of(b"none"),
            ..supervisor::Config::default()
        };
        let rig = Rig::with(config, vec![]).of_three();
        rig.supervisor.do_send(leads(1));
        rig.advance(60, &[Condition { config: Hash::of(b"one"), ..fit(2) }]).await;
        assert_eq!(rig.transfers.take(), [transfer_to(2)], "P6");
    });
}

#[test]
fn who_follows_a_witness_has_no_other_settings_than_its_leader() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).of_three();
        rig.supervisor.do_send(caught_up());
        rig.supervisor.do_send(follows(1, 3));
        let other = Condition { config: Hash::of(b"old"), ..fit(3) };
        rig.advance(60, std::slice::from_ref(&other)).await;
        assert_eq!(rig.view().await.eligibility.reasons, [differs()]);
        // The next leader is a witness, so there are no reference settings to differ from.
        rig.supervisor.do_send(follows(2, 2));
        let reasons = vec!["witness: it has no engine and no key".to_owned()];
        let witness = Condition { witness: true, reasons, config: Hash::of(b"none"), ..fit(2) };
        rig.advance(60, &[witness]).await;
        assert_eq!(rig.view().await.eligibility.reasons, [""; 0]);
    });
}

/// A crash of this leader would let the chain continue. A half-finished rolling change of settings must
/// therefore not block the transfer.
#[test]
fn a_leader_without_grant_transfers_despite_differing_settings() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).leading();
        let others = [2, 3].map(|id| Condition { config: Hash::of(b"new"), ..unfit(id, &differs()) });
        rig.advance(60, &others).await;
        assert_eq!(rig.transfers.count(), 0, "D11: it makes blocks");
        rig.engine_trouble(Some("away"));
        rig.advance(60, &others).await;
        assert_eq!(rig.transfers.take(), [transfer_to(2)], "L3");
    });
}

#[test]
fn a_leader_without_a_grant_prefers_its_own_settings() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).leading();
        let others = [Condition { config: Hash::of(b"new"), ..unfit(2, &differs()) }, fit(3)];
        rig.advance(60, &others).await;
        rig.engine_trouble(Some("away"));
        rig.advance(60, &others).await;
        assert_eq!(rig.transfers.take(), [transfer_to(3)], "D11");
    });
}

/// The leader's engine recovers while the target is catching up, so the leader resumes production.
#[test]
fn a_transfer_to_differing_settings_ends_if_the_leader_recovers() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).leading();
        let behind = Condition {
            config: Hash::of(b"new"),
            tip: Height(7),
            executed: Height(5),
            ..unfit(2, &differs())
        };
        rig.advance(60, std::slice::from_ref(&behind)).await;
        rig.engine_trouble(Some("away"));
        rig.advance(60, std::slice::from_ref(&behind)).await;
        assert!(rig.view().await.hand_over.is_some_and(|waits| waits.contains("n2")), "F2: it waits");
        rig.engine_trouble(None);
        rig.advance(60, std::slice::from_ref(&behind)).await;
        let view = rig.view().await;
        assert_eq!((view.hand_over, view.grant.map(|grant| grant.term)), (None, Some(Term(1))));
        rig.advance(300, &[Condition { executed: Height(7), ..behind }]).await;
        assert_eq!(rig.transfers.count(), 0);
    });
}

#[test]
fn a_stalled_leader_transfers_despite_differing_settings() {
    sim_run(1, || async {
        let config =
            supervisor::Config { stalled_after: Duration::from_secs(1), ..supervisor::Config::default() };
        let log = Log::default();
        let rig = Rig::with(config, vec![finishing(&log, 5)]).leading();
        let other = Condition { config: Hash::of(b"new"), ..unfit(2, &differs()) };
        rig.advance(900, std::slice::from_ref(&other)).await;
        assert_eq!(rig.transfers.count(), 0);
        rig.advance(600, &[other]).await;
        assert_eq!(rig.transfers.take(), [transfer_to(2)], "L3");
    });
}

#[test]
fn who_is_not_fit_stands_only_when_no_leader_appears() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).following();
        rig.advance(3_000, &[fit(2), fit(3)]).await;
        assert_eq!(rig.campaign.take(), [Campaign { allowed: false }]);
        assert_eq!(rig.stand.count(), 0);
        // The leader is gone, and the other voter starts no election.
        rig.advance(300, &[fit(3)]).await;
        assert_eq!(rig.stand.count(), 0, "it is fit, and may win");
        rig.advance(600, &[fit(3)]).await;
        assert!(rig.stand.count() > 0);
    });
}

#[test]
fn each_change_of_leader_is_audited_once_with_its_cause() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).following();
        rig.advance(90, &[Condition { producing: true, ..fit(2) }]).await;
        rig.supervisor.do_send(follows(1, 2));
        pass(500).await;
        rig.supervisor.do_send(LeadershipChanged {
            term: Term(2),
            role: Role::Candidate,
            leader: None,
            handed_over: false,
        });
        rig.supervisor.do_send(leads(2));
        pass(1).await;
        let audited: Vec<_> =
            rig.audited.take().iter().map(|line| (line.term.0, line.leader.0, line.cause)).collect();
        assert_eq!(audited, [(1, 2, "start"), (2, 1, "lost")]);
        rig.supervisor.do_send(Applied { tip: Tip { term: Term(2), ..Tip::default() } });
        let last = rig.view().await.last_failover.expect("there was a first block");
        assert_eq!((last.term, last.cause), (Term(2), "lost"));
        assert!((400..=600).contains(&last.took_ms), "{last:?}");
    });
}

/// Counts of producer starts and stops, used to check that two instances of a producer never overlap.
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
    let (starts, slow) = (std::cell::Cell::new(0), std::cell::Cell::new(0));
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
        starts.set(starts.get() + started);
        slow.set(slow.get() + hanging);
    });
    // A single seed may not reach these thresholds.
    if std::env::var_os("BATON_SEED").is_none() {
        assert!(starts.get() > 300, "only {} starts", starts.get());
        assert!(slow.get() > 10, "only {} stops took longer than their limit", slow.get());
    }
}
