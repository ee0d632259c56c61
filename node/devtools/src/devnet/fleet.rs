//! Supervises the processes of a devnet. In this module, a member is any such process: a node or the DA
//! server.
//!
//! `Fleet` starts the processes one at a time, polls their ports and status, and reports changes to the
//! `Printer`. At shutdown it stops the nodes first and the DA server last.

use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::Signal;
use tokio::process::Child;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, sleep_until};
use tracing::warn;

use crate::devnet::front::Front;
use crate::devnet::member_state::{Change, Seen, State};
use crate::devnet::plan::{Member, Role, http_url};
use crate::devnet::printer::{self, Printer};
use crate::devnet::probe::{NodeView, Probe};
use crate::devnet::readiness::Readiness;
use crate::devnet::report::{Detail, Event, Listening, next_step_text, readiness_text};
use crate::devnet::succession::{Succession, TakenOver, longest};
use crate::devnet::table::{self, Row};
use crate::devnet::{Error, StopSignals, TIME_OVER, home, process, sample};

/// Number of log lines shown when a process exits.
const TAIL_LINES: usize = 10;

/// Time allowed for a clean stop before a process is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// Interval between polls of the processes.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Maximum number of blocks that are read to measure a leader change. The measure is the longest time between
/// two consecutive blocks around the change.
const MAX_GAP_SEARCH_BLOCKS: u64 = 64;
/// Time limit for reading the blocks around a leader change.
const GAP_SEARCH_TIMEOUT: Duration = Duration::from_secs(2);

/// A started process and its last known state.
struct Running {
    member: Member,
    state: State,
    child: Option<Child>,
    /// The node's status from the last poll, or `None` if it did not reply.
    view: Option<NodeView>,
    /// The role and term that were last printed.
    role: Option<(String, Option<u64>)>,
    /// The readiness that was last printed.
    ready: Option<bool>,
    /// The readiness for the text output, which omits short changes.
    readiness: Readiness,
    /// The first height observed after the process started listening.
    first_height: Option<u64>,
    /// Whether the `producing` event has been printed.
    reported_producing: bool,
    /// The longest time between two blocks when this node last became leader, in milliseconds.
    failover: Option<u64>,
}

impl Running {
    fn new(member: Member, child: Child, pid: u32) -> Self {
        let state = State::Starting(pid);
        Self {
            member,
            state,
            child: Some(child),
            view: None,
            role: None,
            ready: None,
            readiness: Readiness::Ready,
            first_height: None,
            reported_producing: false,
            failover: None,
        }
    }

    fn is_up(&self) -> bool {
        matches!(self.state, State::Up(_) | State::Adopted(_))
    }

    /// Clears the observed state, which does not carry over to a restarted process.
    fn forget(&mut self) {
        (self.view, self.role, self.ready) = (None, None, None);
        (self.first_height, self.reported_producing) = (None, false);
        self.readiness = Readiness::Ready;
    }
}

/// All processes of a devnet.
pub(super) struct Fleet {
    executable: PathBuf,
    /// Members that have not been started yet, in reverse start order.
    waiting: Vec<Member>,
    running: Vec<Running>,
    printer: Printer,
    probe: Probe,
    front: Front,
    sample: Sample,
    succession: Succession,
    showed_next_step: bool,
}

/// The state of the sample transaction, which the devnet posts once as a demonstration.
enum Sample {
    Wanted,
    InFlight(JoinHandle<Result<Detail, sample::Error>>),
    Done,
}

impl Fleet {
    /// Creates a fleet that will start `members` in the given order.
    pub(super) fn new(
        executable: PathBuf,
        mut members: Vec<Member>,
        printer: Printer,
        probe: Probe,
        front: Front,
        sample: bool,
    ) -> Self {
        members.reverse();
        let sample = if sample { Sample::Wanted } else { Sample::Done };
        let succession = Succession::default();
        Self {
            executable,
            waiting: members,
            running: vec![],
            printer,
            probe,
            front,
            sample,
            succession,
            showed_next_step: false,
        }
    }

    /// Starts and monitors all processes until the devnet should stop. Returns the stop reason.
    pub(super) async fn run(
        &mut self,
        stop: &mut StopSignals,
        deadline: Option<Instant>,
    ) -> Result<&'static str, Error> {
        let mut ticker = interval(POLL_INTERVAL);
        ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                reason = stop.next() => return Ok(reason),
                () = at(deadline) => return Ok(TIME_OVER),
                done = self.step(&mut ticker) => done?,
            }
            if self.printer.is_closed() {
                return Ok("the output was closed");
            }
        }
    }

    /// Polls every process once. This future is cancel safe.
    async fn step(&mut self, ticker: &mut tokio::time::Interval) -> Result<(), Error> {
        ticker.tick().await;
        self.start_next().await?;
        for index in 0..self.running.len() {
            self.poll_process(index).await?;
            self.poll_status(index).await?;
        }
        let nodes = self.running.iter().filter(|running| running.member.role == Role::Node);
        self.front.observe(nodes.map(|node| node.view.as_ref()));
        self.sample().await;
        self.print_notes();
        self.printer.table(|| {
            let mut rows: Vec<_> = self.running.iter().map(row).collect();
            table::compare(&mut rows);
            rows
        });
        Ok(())
    }

    /// Starts the next member once all earlier ones are listening. The wait ensures that the DA server is up
    /// before any node starts.
    async fn start_next(&mut self) -> Result<(), Error> {
        if self.is_starting() {
            return Ok(());
        }
        let Some(member) = self.waiting.last() else {
            self.printer.release();
            return Ok(());
        };
        if member.role == Role::Node && home::make(&self.executable, member).await? {
            let detail = Detail::Initialised { home: member.home.display().to_string() };
            self.printer.event("initialised", &member.name, detail);
        }
        home::certify(&self.executable, member).await?;
        let all = self.running.iter().map(|running| &running.member).chain(&self.waiting);
        home::write_commands(&self.executable, member, all)?;
        let child = process::start(&self.executable, member).map_err(|source| Error::Start {
            name: member.name.clone(),
            executable: self.executable.display().to_string(),
            source,
        })?;
        let pid = child.id().expect("a child has an id until it was waited for");
        let detail = Detail::Process { pid, log: member.log.display().to_string() };
        self.printer.event("started", &member.name, detail);
        let member = self.waiting.pop().expect("the next member is still there");
        self.running.push(Running::new(member, child, pid));
        Ok(())
    }

    /// Reports nodes that stay not ready, and prints the next step once the chain runs.
    fn print_notes(&mut self) {
        // A new cluster forms only once all of its nodes listen.
        if !self.waiting.is_empty() || self.is_starting() {
            return;
        }
        for Running { member, view, readiness, .. } in &mut self.running {
            if let Some(NodeView { ready: Some(ready), reasons, .. }) = view.as_ref()
                && readiness.see(*ready, Instant::now())
            {
                let reasons: &[String] = if *ready { &[] } else { reasons.as_slice() };
                self.printer.note(&readiness_text(&member.name, reasons));
            }
        }
        let runs = self.running.iter().any(|running| running.ready == Some(true));
        if runs && matches!(self.sample, Sample::Done) && !self.showed_next_step {
            self.showed_next_step = true;
            #[cfg(feature = "evm")]
            if let Some(chain_id) =
                self.running.iter().find_map(|running| home::eth_chain_id(&running.member))
            {
                self.printer.note(&super::accounts::text(&http_url(self.front.port), chain_id));
            }
            self.printer.note(&next_step_text(&http_url(self.front.port)));
        }
    }

    fn is_starting(&self) -> bool {
        self.running.iter().any(|running| matches!(running.state, State::Starting(_)))
    }

    /// Returns the process id of the leader.
    fn leader(&self) -> Option<u32> {
        let leads = |running: &&Running| running.role.as_ref().is_some_and(|(role, _)| role == "leader");
        self.running.iter().find(leads)?.state.pid()
    }

    /// Posts the sample transaction once all processes have started, and prints the result when it is
    /// available.
    async fn sample(&mut self) {
        match &mut self.sample {
            Sample::Wanted if self.waiting.is_empty() => {
                let up = |running: &&Running| running.member.role == Role::Node && running.is_up();
                if let Some(node) = self.running.iter().find(up) {
                    let followed = sample::follow(node.member.clone(), http_url(self.front.port));
                    self.sample = Sample::InFlight(tokio::spawn(followed));
                }
            }
            Sample::InFlight(task) if task.is_finished() => {
                let outcome = task.await;
                self.sample = Sample::Done;
                let failed = |error: String| ("sample_failed", Detail::SampleFailed { error });
                let (event, mut detail) = match outcome {
                    Ok(Ok(detail)) => ("sample", detail),
                    Ok(Err(error)) => failed(error.to_string()),
                    Err(error) => failed(error.to_string()),
                };
                if let Detail::Sample { kill, .. } = &mut detail {
                    // Suggest killing the leader only if a failover is possible. A failover needs at least
                    // three nodes. `running` also holds the DA server, so it must have more than three
                    // entries.
                    *kill =
                        self.leader().filter(|_| self.running.len() > 3).map(|pid| format!("kill -9 {pid}"));
                }
                self.printer.event(event, "node1", detail);
            }
            Sample::Wanted | Sample::InFlight(_) | Sample::Done => {}
        }
    }

    /// Polls a process and reports if it has started listening or has exited.
    async fn poll_process(&mut self, index: usize) -> Result<(), Error> {
        let seen = self.observe(index).await;
        match self.running[index].state.see(seen) {
            Some(change) => self.report(index, change),
            None => Ok(()),
        }
    }

    async fn observe(&mut self, index: usize) -> Seen {
        let Running { member, state, child, .. } = &mut self.running[index];
        let ended = child.as_mut().and_then(|child| child.try_wait().ok().flatten());
        if ended.is_some() {
            *child = None;
        }
        let stranger = match state {
            State::Down => process::find(&self.executable, member, None),
            State::Adopted(pid) if process::is_member(*pid, &self.executable, member) => Some(*pid),
            State::Adopted(_) => process::find(&self.executable, member, None),
            State::Starting(_) | State::Up(_) => None,
        };
        let may_listen = ended.is_none() && (stranger.is_some() || *state != State::Down);
        let listening = may_listen && process::listens(member).await;
        Seen { ended: ended.map(Into::into), listening, stranger }
    }

    fn report(&mut self, index: usize, change: Change) -> Result<(), Error> {
        let running = &mut self.running[index];
        running.forget();
        let member = &running.member;
        match change {
            Change::Listens { pid, again } => {
                self.printer.listening(&Listening::of(member, pid));
                if again {
                    let detail = Detail::Process { pid, log: member.log.display().to_string() };
                    self.printer.event("restarted", &member.name, detail);
                }
                Ok(())
            }
            Change::Ended { pid, ending } => {
                let tail = process::tail(&member.log, TAIL_LINES);
                let mut event = Event::ended(printer::now(), member, &self.executable, pid, ending, tail);
                // Programs get the whole command line.
                if let Detail::Ended { restart, .. } = &mut event.detail
                    && !self.printer.is_json()
                    && let Ok(short) = home::write_start_script(&self.executable, member)
                {
                    *restart = short;
                }
                self.printer.print(&event);
                Ok(())
            }
            Change::NeverListened { pid, ending } => {
                let tail = process::tail(&member.log, TAIL_LINES);
                let event = Event::ended(printer::now(), member, &self.executable, pid, ending, tail);
                let log = member.log.display().to_string();
                let error = Error::NeverListened { name: member.name.clone(), log, code: ending.code };
                self.printer.release();
                self.printer.print(&event);
                Err(error)
            }
        }
    }

    /// Requests a node's status and reports changes in role, readiness and block production.
    async fn poll_status(&mut self, index: usize) -> Result<(), Error> {
        let running = &mut self.running[index];
        if !running.is_up() || running.member.role != Role::Node {
            return Ok(());
        }
        let view = self.probe.ask(&running.member).await;
        if let Some(now) = &view {
            let name = &running.member.name;
            let role = (now.role.clone(), now.term);
            if running.role.as_ref() != Some(&role) {
                let detail = Detail::Role { role: now.role.clone(), term: now.term };
                self.printer.event("role", name, detail);
                running.role = Some(role);
            }
            if let Some(ready) = now.ready.filter(|ready| running.ready != Some(*ready)) {
                let event = if ready { "ready" } else { "not_ready" };
                self.printer.event(
                    event,
                    name,
                    Detail::Ready { reasons: if ready { vec![] } else { now.reasons.clone() } },
                );
                running.ready = Some(ready);
            }
            if let (Some(height), first) = (now.height, running.first_height)
                && !running.reported_producing
            {
                running.first_height = first.or(Some(height));
                if first.is_some_and(|first| height > first) {
                    running.reported_producing = true;
                    self.printer.event("producing", name, Detail::Block { height });
                }
            }
        }
        let (name, member) = (running.member.name.clone(), running.member.clone());
        let taken = view.as_ref().and_then(|view| self.succession.see(&name, view));
        running.view = view;
        if let Some(taken) = taken {
            // The old leader may have exited since it was last polled. Poll it again now, so that its exit is
            // reported before the failover.
            if let Some(old) = self.running.iter().position(|running| running.member.name == taken.from) {
                self.poll_process(old).await?;
            }
            self.report_failover(taken, &member).await;
        }
        Ok(())
    }

    /// Reports the longest time between two blocks around a leader change. The block times are requested from
    /// the node `source`.
    async fn report_failover(&mut self, taken: TakenOver, source: &Member) {
        let TakenOver { from, to, term, last, first } = taken;
        let mut times = vec![];
        // These requests block the poll loop, so limit their total time.
        let until = Instant::now() + GAP_SEARCH_TIMEOUT;
        for height in last.max(first.saturating_sub(MAX_GAP_SEARCH_BLOCKS)).max(1)..=first {
            if Instant::now() >= until {
                break;
            }
            if let Some(time) = self.probe.time_of(source, height).await {
                times.push((height, time));
            }
        }
        let Some((gap_ms, height)) = longest(&times) else { return };
        if let Some(running) = self.running.iter_mut().find(|running| running.member.name == to) {
            running.failover = Some(gap_ms);
        }
        self.printer.event("failover", &to, Detail::Failover { from, term, height, gap_ms });
    }

    /// Stops all nodes concurrently, then the DA server. If another stop signal arrives meanwhile, the
    /// processes that are currently stopping are killed.
    pub(super) async fn stop(&mut self, reason: &'static str, signals: &mut StopSignals) {
        self.printer.release();
        self.printer.event("stopping", "devnet", Detail::Stop { reason });
        let (nodes, rest): (Vec<_>, Vec<_>) =
            self.running.drain(..).partition(|running| running.member.role == Role::Node);
        stop_all(&self.executable, nodes, signals).await;
        stop_all(&self.executable, rest, signals).await;
        self.printer.event("stopped", "devnet", Detail::Stop { reason });
    }
}

/// Sends SIGTERM to the processes, and SIGKILL to those that do not exit in time.
async fn stop_all(executable: &Path, all: Vec<Running>, signals: &mut StopSignals) {
    let (kill, killed) = watch::channel(false);
    let stops = all.into_iter().map(|running| stop_one(executable, running, killed.clone()));
    let gone = futures::future::join_all(stops);
    tokio::pin!(gone);
    tokio::select! {
        biased;
        _ = &mut gone => return,
        () = sleep(STOP_TIMEOUT) => warn!("killing the processes that did not stop in time"),
        _ = signals.next() => warn!("received a second signal: killing the remaining processes"),
    }
    let _no_receivers = kill.send(true);
    gone.await;
}

async fn stop_one(executable: &Path, running: Running, mut killed: watch::Receiver<bool>) {
    let Running { member, state, child, .. } = running;
    let Some(pid) = state.pid() else { return };
    let gone = async {
        match child {
            Some(mut child) => drop(child.wait().await),
            None => adopted_gone(executable, &member, pid).await,
        }
    };
    // A process that the user restarted by hand is not a child of the devnet. It may have exited unnoticed,
    // and another process may now have its id. So check its command line before sending a signal.
    let ours = matches!(state, State::Starting(_) | State::Up(_));
    if !ours && !process::is_member(pid, executable, &member) {
        return;
    }
    process::signal(pid, Signal::TERM);
    tokio::pin!(gone);
    tokio::select! {
        biased;
        () = &mut gone => return,
        _ = killed.wait_for(|killed| *killed) => warn!(name = member.name, pid, "killing a process"),
    }
    process::signal(pid, Signal::KILL);
    gone.await;
}

async fn adopted_gone(executable: &Path, member: &Member, pid: u32) {
    while process::is_member(pid, executable, member) {
        sleep(Duration::from_millis(50)).await;
    }
}

async fn at(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

fn row(running: &Running) -> Row {
    let (name, pid) = (&running.member.name, running.state.pid());
    match (running.member.role, running.state) {
        (Role::Node, State::Up(_) | State::Adopted(_)) => {
            Row { failover: running.failover, ..Row::of_node(name, pid, running.view.as_ref()) }
        }
        (_, State::Starting(_)) => Row::of_other(name, pid, "starting"),
        (_, State::Down) => Row::of_other(name, pid, "down"),
        (Role::Da, State::Up(_) | State::Adopted(_)) => Row::of_other(name, pid, "da"),
    }
}
