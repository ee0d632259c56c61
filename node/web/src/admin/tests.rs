//! Tests of the admin socket, run against fake actors with preset replies.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler};
use baton_messages::cluster::{
    ChangeError, ChangeMembers, CommandAudited, CompareSettings, HandOff, HandOffError, HandedOff,
    LeaderHint, MemberChange, MemberSettings, Pause, PlanChange, PlannedChange, PrepareStop, Repost, Resume,
    StopRefused,
};
use baton_messages::control::{AccessRole, Options, Principal};
use baton_messages::roots::{RootReport, TrustError, TrustRoot};
use baton_messages::settings::AdoptSettings;
use baton_messages::status::{GetNodeStatus, NodeChanged, NodeStatus};
use baton_messages::sync::Mutex;
use baton_messages::types::{Height, LogIndex, Role, StateRoot, Term};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::sync::{Notify, oneshot};
use tokio::task::LocalSet;

use super::answer::{AdminService, BY_OPERATOR, Links, OUTCOME_REQUESTED, Timeouts};
use super::call::Call;
use super::protocol::{Answer, Change, Command, Kind, MAX_LINE_BYTES, Refusal};
use super::status::tests::node_status;
use super::{Admin, Config, Metrics, client};

/// Descriptions of the messages that the fake actors received.
type MessageLog = Arc<Mutex<Vec<String>>>;

/// One actor that fakes all recipients of admin commands.
struct FakeActors {
    received: MessageLog,
    status: NodeStatus,
    hand_off: Result<HandedOff, HandOffError>,
    change: Result<LogIndex, ChangeError>,
    stop: Result<(), StopRefused>,
    trust: Result<RootReport, TrustError>,
    can_record: bool,
}

impl FakeActors {
    fn log_message(&self, words: String) {
        self.received.lock().push(words);
    }
}

impl Actor for FakeActors {
    type Context = Context<Self>;
}

impl Handler<GetNodeStatus> for FakeActors {
    type Result = actix::MessageResult<GetNodeStatus>;

    fn handle(&mut self, _: GetNodeStatus, _: &mut Context<Self>) -> Self::Result {
        actix::MessageResult(self.status.clone())
    }
}

impl Handler<NodeChanged> for FakeActors {
    type Result = ();

    fn handle(&mut self, _: NodeChanged, _: &mut Context<Self>) {}
}

impl Handler<HandOff> for FakeActors {
    type Result = Result<HandedOff, HandOffError>;

    fn handle(&mut self, message: HandOff, _: &mut Context<Self>) -> Self::Result {
        self.log_message(format!("hand off to {:?}", message.to));
        self.hand_off.clone()
    }
}

impl Handler<Pause> for FakeActors {
    type Result = Result<LogIndex, ChangeError>;

    fn handle(&mut self, message: Pause, _: &mut Context<Self>) -> Self::Result {
        self.log_message(format!("pause {}", message.reason));
        self.change.clone()
    }
}

impl Handler<Resume> for FakeActors {
    type Result = Result<LogIndex, ChangeError>;

    fn handle(&mut self, _: Resume, _: &mut Context<Self>) -> Self::Result {
        self.log_message("resume".to_owned());
        self.change.clone()
    }
}

impl Handler<Repost> for FakeActors {
    type Result = Result<(Height, Height), ChangeError>;

    fn handle(&mut self, message: Repost, _: &mut Context<Self>) -> Self::Result {
        self.log_message(format!("repost {} {}", message.from, message.to));
        self.change.clone().map(|_| (message.from, message.to))
    }
}

impl Handler<PrepareStop> for FakeActors {
    type Result = Result<(), StopRefused>;

    fn handle(&mut self, message: PrepareStop, _: &mut Context<Self>) -> Self::Result {
        self.log_message(format!("prepare to stop {}", message.force));
        if message.force { Ok(()) } else { self.stop.clone() }
    }
}

impl Handler<ChangeMembers> for FakeActors {
    type Result = Result<LogIndex, ChangeError>;

    fn handle(&mut self, message: ChangeMembers, _: &mut Context<Self>) -> Self::Result {
        self.log_message(format!("{:?} {:?} {}", message.change, message.version, message.force));
        self.change.clone()
    }
}

impl Handler<PlanChange> for FakeActors {
    type Result = Result<PlannedChange, ChangeError>;

    fn handle(&mut self, message: PlanChange, _: &mut Context<Self>) -> Self::Result {
        self.log_message(format!("plan {}", message.0.change));
        self.change.clone().map(|version| PlannedChange { version, ..PlannedChange::default() })
    }
}

impl Handler<CompareSettings> for FakeActors {
    type Result = actix::MessageResult<CompareSettings>;

    fn handle(&mut self, _: CompareSettings, _: &mut Context<Self>) -> Self::Result {
        let settings = MemberSettings::from([("k".to_owned(), "v".to_owned())]);
        actix::MessageResult(BTreeMap::from([("n1".to_owned(), settings)]))
    }
}

impl Handler<AdoptSettings> for FakeActors {
    type Result = Result<u64, ChangeError>;

    fn handle(&mut self, _: AdoptSettings, _: &mut Context<Self>) -> Self::Result {
        self.change.clone().map(|index| index.0)
    }
}

impl Handler<TrustRoot> for FakeActors {
    type Result = Result<RootReport, TrustError>;

    fn handle(&mut self, _: TrustRoot, _: &mut Context<Self>) -> Self::Result {
        self.trust.clone()
    }
}

impl Handler<CommandAudited> for FakeActors {
    type Result = bool;

    fn handle(&mut self, message: CommandAudited, _: &mut Context<Self>) -> bool {
        if let Principal::Local { uid, .. } = message.principal {
            self.log_message(format!("record: {} by {uid}: {}", message.command, message.outcome));
        }
        self.can_record
    }
}

/// A running admin socket in a temporary directory.
struct TestSocket {
    directory: TempDir,
    path: PathBuf,
    desk: AdminService,
    received: MessageLog,
    stop: Arc<Notify>,
    close: Option<oneshot::Sender<()>>,
    served: tokio::task::JoinHandle<()>,
}

fn parts() -> FakeActors {
    FakeActors {
        received: MessageLog::default(),
        status: node_status(),
        hand_off: Ok(HandedOff { to: "n2".to_owned(), term: Term(4) }),
        change: Ok(LogIndex(9)),
        stop: Err(StopRefused::NoQuorum { left: 1, voters: 3, quorum: 2 }),
        trust: Err(TrustError::NoTie),
        can_record: true,
    }
}

impl TestSocket {
    fn of(parts: FakeActors, adjust: impl FnOnce(&mut Config)) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("admin.sock");
        let mut config = Config { line_within: Duration::from_millis(300), ..Config::new(path.clone()) };
        adjust(&mut config);
        let received = parts.received.clone();
        let address = parts.start();
        let stop = Arc::new(Notify::new());
        let links = Links {
            node_status: address.clone().recipient(),
            changed: address.clone().recipient(),
            hand_off: address.clone().recipient(),
            pause: address.clone().recipient(),
            resume: address.clone().recipient(),
            prepare_stop: address.clone().recipient(),
            settings: address.clone().recipient(),
            plan: address.clone().recipient(),
            adopt: address.clone().recipient(),
            trust_root: address.clone().recipient(),
            stop: stop.clone(),
            change: address.clone().recipient(),
            repost: address.clone().recipient(),
            snapshot: None,
            history: None,
            timing: None,
            queue: None,
            checkpoints: None,
            keys: None,
            journal: Some(address.recipient()),
            control: None,
        };
        let desk = AdminService {
            node: "n1".to_owned(),
            links,
            patience: Timeouts::default(),
            pool: None,
            spending: None,
        };
        let (close, closed) = oneshot::channel();
        let admin = Admin::bind(config, Metrics::default()).unwrap();
        let served = tokio::spawn(admin.serve(desk.clone(), async {
            let _ = closed.await;
        }));
        Self { directory, path, desk, received, stop, close: Some(close), served }
    }

    async fn ask(&self, command: Command) -> Answer {
        client::ask(self.directory.path(), &self.path, command, Options::default()).await.unwrap()
    }

    async fn refusal(&self, command: Command) -> Refusal {
        match self.ask(command).await {
            Answer::Refused(refusal) => refusal,
            other => panic!("{other:?}"),
        }
    }

    /// Sends raw bytes, then reads until the server closes the connection or two seconds pass.
    async fn raw(&self, bytes: &[u8]) -> String {
        let mut stream = UnixStream::connect(&self.path).await.unwrap();
        let _may_be_closed = stream.write_all(bytes).await;
        let mut answer = vec![];
        let _ = tokio::time::timeout(Duration::from_secs(2), stream.read_to_end(&mut answer)).await;
        String::from_utf8(answer).unwrap()
    }

    /// Returns the messages received since the previous call.
    fn received(&self) -> Vec<String> {
        std::mem::take(&mut *self.received.lock())
    }
}

fn run<F: Future<Output = ()>>(test: impl FnOnce() -> F) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    LocalSet::new().block_on(&runtime, async { test().await });
}

fn uid() -> u32 {
    rustix::process::geteuid().as_raw()
}

#[test]
fn commands_reach_their_actor_and_every_change_is_audited() {
    run(|| async {
        let socket = TestSocket::of(parts(), |_| {});
        let Answer::Status(status) = socket.ask(Command::Status).await else { panic!("no status") };
        assert_eq!((status.node.as_str(), status.members.len()), ("n1", 3));
        assert_eq!(socket.received(), [""; 0], "a look is not on record");

        let to = Some("n2".to_owned());
        let handed = socket.ask(Command::HandOff { to }).await;
        assert_eq!(handed, Answer::HandedOff { to: "n2".to_owned(), term: 4 });
        assert_eq!(socket.ask(Command::Pause { reason: String::new() }).await, Answer::Paused);
        assert_eq!(socket.ask(Command::Resume).await, Answer::Resumed);
        let reposting = socket.ask(Command::Repost { from: 3, to: 9 }).await;
        assert_eq!(reposting, Answer::Reposting { from: 3, to: 9 });
        let change = Change::Promote { names: vec!["n2".to_owned(), "n3".to_owned()] };
        let change = Command::Change { change, version: Some(4), force: true, dry_run: false };
        assert_eq!(socket.ask(change).await, Answer::Changed { version: 9 });
        let promote = MemberChange::Promote(vec!["n2".to_owned(), "n3".to_owned()]);
        let record = |command: &str, outcome: &str| format!("record: {command} by {}: {outcome}", uid());
        let done = |command: &str, answer: Answer| record(command, &answer.words());
        let change = "promote n2 n3 (version 4) by force";
        assert_eq!(
            socket.received(),
            [
                record("handoff to n2", OUTCOME_REQUESTED),
                "hand off to Some(\"n2\")".to_owned(),
                done("handoff to n2", Answer::HandedOff { to: "n2".to_owned(), term: 4 }),
                record("pause", OUTCOME_REQUESTED),
                format!("pause {BY_OPERATOR}"),
                done("pause", Answer::Paused),
                record("resume", OUTCOME_REQUESTED),
                "resume".to_owned(),
                done("resume", Answer::Resumed),
                record("repost 3..9", OUTCOME_REQUESTED),
                "repost 3 9".to_owned(),
                done("repost 3..9", Answer::Reposting { from: 3, to: 9 }),
                record(change, OUTCOME_REQUESTED),
                format!("{promote:?} Some(LogIndex(4)) true"),
                done(change, Answer::Changed { version: 9 }),
            ]
        );
    });
}

#[test]
fn a_dry_run_changes_nothing_and_is_not_audited() {
    run(|| async {
        let socket = TestSocket::of(parts(), |_| {});
        let change = Change::Demote { name: "n2".to_owned() };
        let change = Command::Change { change, version: None, force: false, dry_run: true };
        let planned = PlannedChange { version: LogIndex(9), ..PlannedChange::default() };
        assert_eq!(socket.ask(change).await, Answer::WouldChange(planned));
        assert_eq!(socket.refusal(Command::CanStop).await.kind, Kind::Refused);
        let Answer::Settings(settings) = socket.ask(Command::Settings).await else { panic!("no settings") };
        assert_eq!(settings["n1"]["k"], "v");
        assert_eq!(socket.received(), ["plan demote n2", "prepare to stop false"]);
    });
}

#[test]
fn a_follower_refuses_commands_and_names_the_leader() {
    run(|| async {
        let leader = LeaderHint { name: "n2".to_owned(), rpc: "h2:7331".to_owned(), ..LeaderHint::default() };
        let mut parts = parts();
        let raft = parts.status.raft.as_mut().unwrap();
        raft.role = Role::Follower;
        raft.leader.as_mut().unwrap().1.name = "n2".to_owned();
        parts.change = Err(ChangeError::NotLeader(Some(leader.clone())));
        parts.hand_off = Err(HandOffError::NotLeader(Some(leader)));
        let socket = TestSocket::of(parts, |_| {});
        let remove = Change::Remove { name: "n3".to_owned() };
        for command in [
            Command::Change { change: remove, version: None, force: false, dry_run: false },
            Command::HandOff { to: None },
            Command::Pause { reason: "maintenance".to_owned() },
            Command::Resume,
        ] {
            let refusal = socket.refusal(command).await;
            assert_eq!(refusal.kind, Kind::NotLeader);
            assert!(refusal.message.contains("n2"), "{}", refusal.message);
            assert_eq!(refusal.leader.unwrap().name, "n2");
        }
    });
}

#[test]
fn a_node_needed_for_quorum_stops_only_with_force() {
    run(|| async {
        let socket = TestSocket::of(parts(), |_| {});
        let refusal = socket.refusal(Command::Stop { force: false }).await;
        let needed = StopRefused::NoQuorum { left: 1, voters: 3, quorum: 2 }.to_string();
        assert_eq!(refusal.kind, Kind::Refused);
        assert!(refusal.message.contains(&needed) && refusal.message.contains("--force"));
        let asked = tokio::time::timeout(Duration::from_millis(200), socket.stop.notified());
        assert!(asked.await.is_err(), "it stops although it was refused");
        let line = b"{\"v\":1,\"command\":{\"stop\":{\"force\":true}}}\n";
        let mut stream = UnixStream::connect(&socket.path).await.unwrap();
        stream.write_all(line).await.unwrap();
        socket.stop.notified().await;
        let mut answer = vec![0; 64];
        let read = stream.read(&mut answer).await.unwrap();
        assert!(String::from_utf8_lossy(&answer[..read]).contains("stopping"));
        let end = tokio::time::timeout(Duration::from_millis(600), stream.read(&mut answer)).await;
        assert!(end.is_err(), "the connection ends before the node has");
    });
}

#[test]
fn an_unauthorised_user_is_refused_and_audited() {
    run(|| async {
        let socket = TestSocket::of(parts(), |config| config.users = vec![u32::MAX]);
        assert!(socket.raw(b"").await.contains("forbidden"));
        let received = socket.received();
        assert!(received.len() == 1 && received[0].starts_with("record: connect by"), "{received:?}");
    });
}

#[test]
fn the_socket_is_owner_only_and_is_removed_at_shutdown() {
    run(|| async {
        let mut socket = TestSocket::of(parts(), |_| {});
        assert_eq!(std::fs::metadata(&socket.path).unwrap().permissions().mode() & 0o777, 0o600);
        socket.close.take().unwrap().send(()).unwrap();
        socket.served.await.unwrap();
        assert!(!socket.path.exists());
        let error = client::ask(socket.directory.path(), &socket.path, Command::Status, Options::default())
            .await
            .unwrap_err();
        assert!(matches!(error, client::Error::NotRunning { .. }), "{error}");
    });
}

#[test]
fn a_stale_socket_is_replaced_but_a_regular_file_is_not() {
    run(|| async {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("admin.sock");
        drop(Admin::bind(Config::new(path.clone()), Metrics::default()).unwrap());
        assert!(path.exists(), "nobody took it away");
        drop(Admin::bind(Config::new(path.clone()), Metrics::default()).unwrap());
        std::fs::remove_file(&path).unwrap();
        std::fs::write(&path, "mine").unwrap();
        let error = Admin::bind(Config::new(path.clone()), Metrics::default()).unwrap_err();
        assert_eq!(error.source.kind(), std::io::ErrorKind::AlreadyExists, "{error}");
        assert_eq!(std::fs::read(&path).unwrap(), b"mine");
    });
}

#[test]
fn a_home_with_a_long_path_has_a_socket_too() {
    run(|| async {
        let directory = tempfile::tempdir().unwrap();
        let deep = directory.path().join("d".repeat(120));
        std::fs::create_dir(&deep).unwrap();
        let path = deep.join("admin.sock");
        let socket = TestSocket::of(parts(), |config| config.path = path.clone());
        let answer = client::ask(&deep, &path, Command::Status, Options::default()).await.unwrap();
        assert!(matches!(answer, Answer::Status(_)));
        drop(socket);
    });
}

#[test]
fn a_plain_request_gets_a_plain_reply() {
    run(|| async {
        let socket = TestSocket::of(parts(), |_| {});
        let answer = socket.ask(Command::Roster { statements: vec![], reason: String::new() }).await;
        assert!(matches!(answer, Answer::Roster(_)), "{answer:?}");
        assert_eq!(socket.refusal(Command::Retention).await.kind, Kind::Unavailable);
        let reply = socket.raw(b"{\"retention\":null}\n").await;
        assert!(reply.starts_with(r#"{"Err":{"#), "{reply}");
    });
}

#[test]
fn a_malformed_request_is_refused_with_a_reason() {
    run(|| async {
        let socket = TestSocket::of(parts(), |_| {});
        let longest = MAX_LINE_BYTES.to_string();
        for (line, named) in [
            (&b"GET / HTTP/1.1\r\n\r\n"[..], ""),
            (b"\xff\xfe\n", ""),
            (b"{}\n", r#"\"v\""#),
            (b"{\"v\":2,\"command\":\"status\"}\n", "2"),
            (b"{\"v\":1,\"command\":\"reboot\"}\n", "reboot"),
            (&[b'x'; MAX_LINE_BYTES + 10], &longest),
        ] {
            let answer = socket.raw(line).await;
            assert!(answer.contains("bad_request") && answer.contains(named), "{answer}");
        }
        let long = Command::Pause { reason: "x".repeat(1000) };
        assert_eq!(socket.refusal(long).await.kind, Kind::BadRequest);
        assert!(!socket.received().iter().any(|words| words.starts_with("pause")));
    });
}

#[test]
fn slow_clients_time_out_and_excess_connections_are_refused() {
    run(|| async {
        let socket = TestSocket::of(parts(), |config| config.connections = 2);
        let begun = tokio::time::Instant::now();
        assert_eq!(socket.raw(b"{\"v\":1").await, "", "half a line is not waited for");
        assert!(begun.elapsed() < Duration::from_millis(1500));
        let _holders = [
            UnixStream::connect(&socket.path).await.unwrap(),
            UnixStream::connect(&socket.path).await.unwrap(),
        ];
        tokio::time::sleep(Duration::from_millis(50)).await;
        assert!(socket.raw(b"").await.contains("busy"));
        tokio::time::sleep(Duration::from_millis(400)).await;
        assert!(matches!(socket.ask(Command::Status).await, Answer::Status(_)), "places are given back");
    });
}

#[tokio::test]
async fn an_unrecorded_command_runs_only_on_the_socket() {
    let test = async {
        let socket = TestSocket::of(FakeActors { can_record: false, ..parts() }, |_| {});
        let (certificate, fingerprint, address) = Default::default();
        let principal = Principal::Remote { certificate, fingerprint, role: AccessRole::Admin, address };
        let remote =
            |command| Call { command, options: Options::default(), principal: principal.clone(), via: None };
        let answer = socket.desk.answer(remote(Command::HandOff { to: None })).await;
        assert!(matches!(answer, Answer::Refused(Refusal { kind: Kind::Unrecorded, .. })), "{answer:?}");
        assert!(socket.received.lock().is_empty());
        assert!(matches!(socket.desk.answer(remote(Command::Status)).await, Answer::Status(_)));
        assert!(matches!(socket.ask(Command::HandOff { to: None }).await, Answer::HandedOff { .. }));
    };
    LocalSet::new().run_until(test).await;
}

#[test]
fn a_trusted_root_is_shown_and_audited() {
    run(|| async {
        let root = StateRoot(vec![0xab, 0xcd].into());
        let trust = Ok(RootReport { height: Height(7), root, is_trusted: true });
        let socket = TestSocket::of(FakeActors { trust, ..parts() }, |_| {});
        let answer = socket.ask(Command::TrustRoot).await;
        assert_eq!(answer, Answer::RootTrusted { height: 7, root: "abcd".to_owned() });
        let record = |outcome: &str| format!("record: trust root by {}: {outcome}", uid());
        assert_eq!(
            socket.received(),
            [record(OUTCOME_REQUESTED), record("trusted: root abcd after block 7")]
        );
    });
}

#[test]
fn only_a_running_second_execution_invites_another_trust_root() {
    run(|| async {
        for (error, kind) in [
            (TrustError::NoTie, Kind::Refused),
            (TrustError::Outvoted(Height(7)), Kind::Refused),
            (TrustError::Repeating(Height(7)), Kind::InProgress),
        ] {
            let socket = TestSocket::of(FakeActors { trust: Err(error), ..parts() }, |_| {});
            assert_eq!(socket.refusal(Command::TrustRoot).await, Refusal::new(kind, error));
        }
    });
}
