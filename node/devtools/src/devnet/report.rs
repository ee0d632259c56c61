//! The devnet's output: one record per process and per event, as text or as JSON.
//!
//! Other programs rely on the JSON format, which `docs/reference/devnet.md` describes.

use std::path::Path;

use serde::Serialize;

use crate::devnet::member_state::Ending;
use crate::devnet::plan::{Member, Role, http_url, loopback};

/// The addresses of a listening process. Its JSON record has no `event` field.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Listening {
    /// The name of the process.
    pub name: String,
    /// Whether the process is a node or the DA server.
    pub role: Role,
    pub pid: u32,
    pub rpc: String,
    /// The base URL of health, metrics and other plain HTTP endpoints.
    pub http: String,
    /// The URL of the key-value app.
    pub kv: Option<String>,
    /// The p2p address.
    pub p2p: Option<String>,
    /// The address of the cluster transport.
    pub raft: Option<String>,
    /// The URL of the Ethereum JSON-RPC, on an Ethereum chain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub eth: Option<String>,
    /// The process's home directory.
    pub home: String,
}

impl Listening {
    /// Returns the addresses of a process that has started listening.
    pub(crate) fn of(member: &Member, pid: u32) -> Self {
        let tcp = |port| format!("tcp://{}", loopback(port));
        Self {
            name: member.name.clone(),
            role: member.role,
            pid,
            rpc: http_url(member.ports.rpc),
            http: http_url(member.ports.rpc),
            kv: member.ports.kv.map(http_url),
            p2p: member.ports.p2p.map(tcp),
            raft: member.ports.raft.map(tcp),
            eth: member.ports.eth.map(http_url),
            home: member.home.display().to_string(),
        }
    }
}

/// An event in the devnet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Event {
    /// The event type.
    pub event: &'static str,
    /// The time in RFC 3339 format, in UTC.
    pub time: String,
    /// The name of the affected process, or `devnet` for the whole network.
    pub name: String,
    /// The fields specific to the event type.
    #[serde(flatten)]
    pub detail: Detail,
}

/// The fields specific to an event type.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Detail {
    /// The address that passes requests to a running node.
    Url {
        url: String,
        /// The same address for web sockets, on an Ethereum chain.
        #[serde(skip_serializing_if = "Option::is_none")]
        ws: Option<String>,
    },
    /// A node's home directory was created.
    Initialised { home: String },
    /// A process was started or restarted.
    Process {
        pid: u32,
        /// The path of the log file.
        log: String,
    },
    /// A process exited.
    Ended {
        pid: u32,
        /// The exit status.
        #[serde(flatten)]
        ending: Ending,
        /// The command line that restarts the process.
        restart: String,
        /// The path of the log file.
        log: String,
        /// The last lines of the log.
        tail: Vec<String>,
    },
    /// A node's role or term changed.
    Role { role: String, term: Option<u64> },
    /// A node's readiness changed.
    Ready {
        /// The reasons why the node is not ready. Empty if it is ready.
        reasons: Vec<String>,
    },
    /// A new leader has started producing blocks.
    Failover {
        /// The name of the previous leader.
        from: String,
        /// The new term.
        term: u64,
        /// The height of the first block after the gap that `gap_ms` measures.
        height: u64,
        /// The longest gap between two blocks around the leader change, according to the block timestamps.
        gap_ms: u64,
    },
    /// The sample transaction, which the devnet posts as a demonstration, has reached the DA layer.
    Sample {
        /// A description of the transaction.
        tx: String,
        /// The height of its block.
        height: u64,
        /// The DA height at which the block is included.
        da_height: u64,
        /// A command that posts another transaction. On an Ethereum chain, a command that fetches the
        /// receipt.
        curl: String,
        /// The transaction's receipt, on an Ethereum chain.
        #[serde(skip_serializing_if = "Option::is_none")]
        receipt: Option<serde_json::Value>,
        /// The Ethereum chain id, on an Ethereum chain.
        #[serde(skip_serializing_if = "Option::is_none")]
        chain_id: Option<u64>,
        /// A command that kills the leader.
        #[serde(skip_serializing_if = "Option::is_none")]
        kill: Option<String>,
    },
    /// The sample transaction failed.
    SampleFailed { error: String },
    /// A node's height increased for the first time since it started.
    Block { height: u64 },
    /// The devnet is stopping or has stopped.
    Stop { reason: &'static str },
}

impl Event {
    /// Creates the event for an exited process, including its restart command.
    pub(crate) fn ended(
        time: String,
        member: &Member,
        executable: &Path,
        pid: u32,
        ending: Ending,
        tail: Vec<String>,
    ) -> Self {
        let detail = Detail::Ended {
            pid,
            ending,
            restart: member.command_line(executable),
            log: member.log.display().to_string(),
            tail,
        };
        Self { event: "exited", time, name: member.name.clone(), detail }
    }
}

/// Formats a listening process as text.
pub(crate) fn listening_text(listening: &Listening) -> String {
    format!("{} is listening: pid {}  rpc {}", listening.name, listening.pid, listening.rpc)
}

/// Returns the last lines of a successful start.
pub(super) fn next_step_text(url: &str) -> String {
    format!(
        "\nthe chain is running: open {url} to see its blocks; Ctrl-C stops it\n\
         next, run a chain on three machines: `baton cluster new --help`, or docs/start/first-chain.md"
    )
}

/// Formats a node's readiness as text. A ready node has no reasons.
pub(super) fn readiness_text(name: &str, reasons: &[String]) -> String {
    match reasons {
        [] => format!("{name} is ready"),
        _ => format!("{name} is not ready: {}", reasons.join("; ")),
    }
}

/// Returns whether an event is part of every start, and only of interest to programs.
pub(super) fn is_routine(event: &Event) -> bool {
    match &event.detail {
        Detail::Role { role, .. } => role != "leader",
        Detail::Process { .. } => event.event == "started",
        detail => matches!(detail, Detail::Initialised { .. } | Detail::Ready { .. } | Detail::Block { .. }),
    }
}

/// Formats an event as text. Exits and the sample transaction take several lines.
pub(crate) fn event_text(event: &Event) -> String {
    let name = &event.name;
    match &event.detail {
        Detail::Url { url, ws } => {
            let users = if ws.is_some() { "wallets (also as ws://)" } else { "transactions" };
            format!("one URL for browsers and {users}, whichever node fails: {url}")
        }
        Detail::Initialised { home } => format!("{name}: created its home {home}"),
        Detail::Process { pid, log } if event.event == "restarted" => {
            format!("{name} was restarted by hand: pid {pid} (its log is where it was started, not in {log})")
        }
        Detail::Process { pid, log } => format!("{name} is starting: pid {pid}, log {log}"),
        // The log does not explain a `kill -9`.
        Detail::Ended { pid, ending: Ending { signal: Some(9), .. }, restart, .. } => {
            format!("{name} was killed by signal 9 (pid {pid}); restart it with:\n    {restart}")
        }
        Detail::Ended { pid, ending, restart, log, tail } => {
            let tail: String = tail.iter().map(|line| format!("    | {line}\n")).collect();
            let how = ending_text(*ending);
            format!("{name} {how} (pid {pid}); the end of {log}:\n{tail}  restart it with:\n    {restart}")
        }
        Detail::Role { role, .. } if role == "leader" => format!("{name} is the leader"),
        Detail::Role { role, term: Some(term) } => format!("{name} is {role} in term {term}"),
        Detail::Role { role, term: None } => format!("{name} is {role}"),
        Detail::Ready { reasons } => readiness_text(name, reasons),
        Detail::Failover { from, term, height, gap_ms } => {
            format!(
                "{name} took over from {from} in term {term}: {gap_ms} ms between two blocks, height {height}"
            )
        }
        Detail::Sample { tx, height, da_height, curl, receipt, kill, .. } => {
            let next = match receipt {
                None => format!("post a transaction with\n    {curl}"),
                Some(receipt) => {
                    let gas = receipt["gasUsed"]
                        .as_str()
                        .and_then(|gas| u64::from_str_radix(gas.get(2..)?, 16).ok());
                    let gas = gas.unwrap_or_default();
                    format!("gas used {gas}; get the receipt with\n    {curl}")
                }
            };
            let kill = kill.iter().map(|kill| format!("\nto see a failover, kill the leader:\n    {kill}"));
            format!(
                "{name} executed {tx:?}: height {height}, DA height {da_height}; {next}{}",
                kill.collect::<String>()
            )
        }
        Detail::SampleFailed { error } => format!("{name}: the sample transaction failed: {error}"),
        Detail::Block { height } => format!("{name} has reached height {height}"),
        Detail::Stop { reason } if event.event == "stopped" => format!("{name} stopped: {reason}"),
        Detail::Stop { reason } => format!("{name} is stopping: {reason}"),
    }
}

fn ending_text(ending: Ending) -> String {
    match ending {
        Ending { signal: Some(signal), .. } => format!("was killed by signal {signal}"),
        Ending { code: Some(code), .. } => format!("exited with code {code}"),
        Ending { code: None, signal: None } => "has ended".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use serde_json::json;

    use super::*;
    use crate::devnet::plan::Ports;

    fn node() -> Member {
        Member {
            name: "node1".to_owned(),
            role: Role::Node,
            ports: Ports { rpc: 27010, kv: Some(27011), p2p: Some(27012), raft: Some(27013), eth: None },
            home: PathBuf::from("/n/node1"),
            log: PathBuf::from("/n/node1/log"),
            args: vec!["start".to_owned(), "--home".to_owned(), "/n/my node".to_owned()],
            init: vec![],
            key_of: None,
            tls: None,
        }
    }

    #[test]
    fn a_listening_node_is_serialised_as_one_object_with_urls() {
        let line = serde_json::to_value(Listening::of(&node(), 5)).unwrap();
        let wanted = json!({
            "name": "node1", "role": "node", "pid": 5,
            "rpc": "http://127.0.0.1:27010", "http": "http://127.0.0.1:27010", "kv": "http://127.0.0.1:27011",
            "p2p": "tcp://127.0.0.1:27012", "raft": "tcp://127.0.0.1:27013", "home": "/n/node1",
        });
        assert_eq!(line, wanted);
    }

    #[test]
    fn the_da_server_has_the_same_fields_and_the_role_da() {
        let da = Member {
            role: Role::Da,
            ports: Ports { rpc: 27000, kv: None, p2p: None, raft: None, eth: None },
            name: "da".to_owned(),
            ..node()
        };
        let line = serde_json::to_value(Listening::of(&da, 4)).unwrap();
        assert_eq!(line["role"], "da");
        assert_eq!(line.as_object().unwrap().len(), 9);
        assert_eq!(line["kv"], json!(null));
    }

    #[test]
    fn an_event_is_serialised_as_a_flat_object() {
        let ending = Ending { code: None, signal: Some(9) };
        let event =
            Event::ended("T".to_owned(), &node(), Path::new("/bin/baton"), 5, ending, vec!["x".to_owned()]);
        let wanted = json!({
            "event": "exited", "time": "T", "name": "node1", "pid": 5, "code": null, "signal": 9,
            "restart": "/bin/baton start --home '/n/my node'", "log": "/n/node1/log", "tail": ["x"],
        });
        assert_eq!(serde_json::to_value(event).unwrap(), wanted);
    }

    #[test]
    fn the_log_is_shown_after_a_crash_but_not_after_a_kill() {
        for (signal, is_shown) in [(6, true), (9, false)] {
            let (ending, tail) = (Ending { code: None, signal: Some(signal) }, vec!["last line".to_owned()]);
            let text =
                event_text(&Event::ended("T".to_owned(), &node(), Path::new("/bin/baton"), 5, ending, tail));
            assert_eq!(text.contains("last line"), is_shown, "{text}");
            assert!(text.contains("/bin/baton start"), "{text}");
        }
    }

    #[test]
    fn an_exit_event_shows_the_restart_command_on_its_own_line() {
        let ending = Ending { code: Some(70), signal: None };
        let event = Event::ended("T".to_owned(), &node(), Path::new("/bin/baton"), 5, ending, vec![]);
        let text = event_text(&event);
        assert!(["node1", "70", "pid 5"].iter().all(|part| text.contains(part)), "{text}");
        assert_eq!(text.lines().last().unwrap().trim(), "/bin/baton start --home '/n/my node'");
    }
}
