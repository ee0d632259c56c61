//! Tests the supervisor, with fake producers and with probes in place of the other actors.
//!
//! This module holds the shared rig. The tests are in the child modules.

mod da;
mod duty;
mod elections;
mod hand_off;
mod health;
mod pausing;
mod producers;
mod settings;
mod verdict;

use baton_actors::leadership::supervisor::peers::Unfit;
use baton_actors::leadership::supervisor::plan::Halt;
use baton_actors::leadership::supervisor::watchdog::Stuck;
use baton_actors::leadership::supervisor::{self, DIFFERS, Producer, Supervisor, Takeover};
use baton_messages::da::{CollectDaReadings, CollectDaTrials};
use baton_messages::pace::SurveyStepTimes;
use baton_messages::reason::{Kind, Reason};
use baton_messages::repair::RepairMembers;
use baton_messages::types::LogIndex;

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

fn logging(name: &'static str, log: &Log) -> Producer {
    let log = log.clone();
    Producer::new(name, move |_| child::spawn(name, |_| Logging(name, log.clone())).1)
}

/// A producer that logs each of its steps. The second field is the time that it needs to finish its last
/// block, in milliseconds.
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
    reported: Probe<BroadcastCondition>,
    campaign: Probe<Campaign>,
    stand: Probe<StartElection>,
    heartbeats: Probe<Heartbeats>,
    transfers: Probe<TransferLeadership>,
    da_questions: Probe<CollectDaHeads>,
    audited: Probe<LeadershipAudited>,
    /// This member's chain.
    stage: Stage,
    /// Time that the storage thread has spent on its current operation.
    busy: Rc<Cell<Option<Duration>>>,
    /// The reply that the Raft probe gives to each `TransferLeadership`.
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
        let (tell, reported) = probe(|_: &BroadcastCondition| ());
        let (campaign, campaigns) = probe(|_: &Campaign| ());
        let (stand, stood) = probe(|_: &StartElection| ());
        let (heartbeats, beats) = probe(|_: &Heartbeats| ());
        let (audit, audited) = probe(|_: &LeadershipAudited| ());
        let answer = Rc::new(RefCell::new(Ok((Term(2), MemberId(2)))));
        let answers = answer.clone();
        let (transfer, transfers) = probe(move |_: &TransferLeadership| answers.borrow().clone());
        let da = Rc::new(RefCell::new(BTreeMap::new()));
        let heads = da.clone();
        let (ask_da, da_questions) = probe(move |_: &CollectDaHeads| heads.borrow().clone());
        let cluster = supervisor::ClusterLinks {
            tell,
            campaign,
            stand,
            heartbeats,
            transfer,
            ask_da,
            collect_da_readings: probe(|_: &CollectDaReadings| BTreeMap::new()).0,
            collect_da_trials: probe(|_: &CollectDaTrials| BTreeMap::new()).0,
            survey_times: probe(|_: &SurveyStepTimes| vec![]).0,
            repair: probe(|_: &RepairMembers| Ok(LogIndex(0))).0,
        };
        let links = supervisor::Links { integrity_stop, cluster, signer_view: None, audit: vec![audit] };
        let busy = Rc::new(Cell::new(None));
        let busy_for = busy.clone();
        let sources = supervisor::Sources {
            member: MemberId(1),
            boot: 1,
            command_version: 1,
            reader: stage.reader(),
            busy_for: Box::new(move || busy_for.get()),
            now: Box::new(Default::default),
        };
        let setup = supervisor::Setup {
            config,
            links,
            metrics: supervisor::Metrics::default(),
            sources,
            producers,
            block_time: Duration::ZERO,
            lazy_interval: None,
            repair_audit: None,
            replay_window: 1_000,
            hold_queue: None,
            verifies_tip: false,
        };
        let supervisor = Supervisor::from_setup(setup).start();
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

    /// Advances time, and delivers each `Condition` in `members` to the supervisor once per heartbeat
    /// interval. A `Condition` is the status report of another member.
    async fn advance(&self, milliseconds: u64, members: &[Condition]) {
        for _ in 0..milliseconds.div_ceil(30) {
            for condition in members {
                self.supervisor.do_send(ConditionReceived { condition: condition.clone(), leads: true });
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
    Condition { reasons: vec![Reason::decode(reason)], ..fit(id) }
}

fn supervisor(producers: Vec<Producer>) -> (Addr<Supervisor>, Probe<IntegrityStop>) {
    let rig = Rig::new(producers);
    (rig.supervisor, rig.alarms)
}

/// Returns the event by which the syncer reports that the engine is at the tip. The chain is empty, so the
/// tip is height 0.
fn caught_up() -> ExecutionFollowed {
    ExecutionFollowed { height: Height(0), root: root_of(Height(0)) }
}

/// Returns the request to transfer leadership to member `id` in term 1.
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

fn follows(term: u64, leader: u64) -> LeadershipChanged {
    LeadershipChanged {
        term: Term(term),
        role: Role::Follower,
        leader: Some(MemberId(leader)),
        handed_over: false,
    }
}
