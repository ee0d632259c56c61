//! The machines: their addresses, processes and state.

use std::fmt::{self, Display};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::{Value, json};
use sim::process::{Child, Eth, PATIENCE, free_ports};
use tokio::time::sleep;

use crate::outage::BLOCKED_AFTER;
use crate::patience;
use crate::progress::troubles;
use crate::year::Year;

pub const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The first pause of a wait. Most waits are short, and a step has dozens.
const FIRST_POLL_INTERVAL: Duration = Duration::from_millis(60);
/// Duration from which a wait is noted among the commands.
const LONG_WAIT: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    Member,
    Witness,
    Full,
}

/// A machine. It displays as its name, which is also the path of its home.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Host {
    pub number: u8,
    pub role: Role,
}

impl Host {
    /// The first full node. Later ones have higher numbers.
    pub const FULL: Self = Self { number: 200, role: Role::Full };
    /// The full node that keeps every block of a chain that prunes.
    pub const KEEPER: Self = Self { number: 199, role: Role::Full };
}

impl Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.role {
            Role::Full if *self == Self::KEEPER => write!(f, "keeper"),
            Role::Full => write!(f, "full{}", self.number),
            Role::Member | Role::Witness => write!(f, "node{}", self.number),
        }
    }
}

pub fn names(hosts: &[Host]) -> String {
    hosts.iter().map(Host::to_string).collect::<Vec<_>>().join(" ")
}

#[derive(Clone, Copy)]
pub enum Port {
    Raft,
    Rpc,
    Control,
    P2p,
    Eth,
    Da,
}

/// A range of loopback addresses. It follows from the ports, so that concurrent years never meet.
#[derive(Clone)]
pub struct Network {
    first_port: u16,
    http: reqwest::Client,
}

impl Network {
    pub fn new() -> Self {
        let http = baton_ports::http::bare().no_proxy().timeout(PATIENCE);
        Self { first_port: free_ports(Port::Da as u16 + 1), http: http.build().expect("an HTTP client") }
    }

    pub fn address(&self, host: Host, port: Port) -> SocketAddr {
        let [high, low] = self.first_port.to_be_bytes();
        (Ipv4Addr::new(127, high, low, host.number), self.first_port + port as u16).into()
    }

    pub fn eth(&self, host: Host) -> Eth {
        Eth::at(self.address(host, Port::Eth))
    }

    async fn get(&self, host: Host, path: &str) -> Option<reqwest::Response> {
        self.http.get(format!("http://{}/{path}", self.address(host, Port::Rpc))).send().await.ok()
    }

    /// Returns whether a health check passes: `live`, `ready` or `leader`.
    pub async fn is(&self, host: Host, check: &str) -> bool {
        self.get(host, &format!("health/{check}")).await.is_some_and(|reply| reply.status().is_success())
    }

    /// Returns `/status`, or null.
    pub async fn status(&self, host: Host) -> Value {
        let Some(reply) = self.get(host, "status").await else { return Value::Null };
        reply.json().await.unwrap_or_default()
    }

    /// Returns the height of the oldest header that a node serves.
    pub async fn first_header(&self, host: Host) -> Option<u64> {
        let url = format!("http://{}/evnode.v1.StoreService/GetP2PStoreInfo", self.address(host, Port::Rpc));
        let info: Value = self.http.post(url).json(&json!({})).send().await.ok()?.json().await.ok()?;
        info["stores"][0]["tail"]["height"].as_str()?.parse().ok()
    }
}

pub struct Process {
    child: Child,
    /// The node was started by mistake or is damaged, so it may refuse to run.
    may_exit: bool,
}

impl Year {
    pub fn start(&self, hosts: &[Host]) {
        self.start_with(hosts, "");
    }

    pub fn start_with(&self, hosts: &[Host], flags: &str) {
        hosts.iter().for_each(|&host| self.spawn(host, flags, false));
    }

    pub fn start_by_mistake(&self, hosts: &[Host]) {
        hosts.iter().for_each(|&host| self.spawn(host, "", true));
    }

    /// Lets a running node end with an integrity error.
    pub fn allow_exit(&self, host: Host) {
        self.processes.borrow_mut().get_mut(&host).expect("the node runs").may_exit = true;
    }

    fn spawn(&self, host: Host, flags: &str, may_exit: bool) {
        let mut line = format!("baton start --home {host} {} {flags}", self.start_flags(host));
        if let Some(bytes) = self.outages.min_free.borrow().get(&host) {
            line += &format!(" --disk.min_free {bytes}");
        }
        let process = Process { child: self.sh.spawn(&host.to_string(), &line), may_exit };
        assert!(self.processes.borrow_mut().insert(host, process).is_none(), "{host} runs already");
        self.transfer_holds.borrow_mut().retain(|(holder, _), _| *holder != host);
        if host.role == Role::Member {
            self.clients.route_to(host);
        }
    }

    /// Stops a node as systemd does.
    pub async fn stop(&self, host: Host) {
        // A process that has only just been spawned handles no signal yet.
        let has_started = async || self.network.get(host, "health/live").await;
        assert!(self.poll(patience(), &has_started).await.is_some(), "P8: {host} does not reply");
        self.sh.note(&format!("# stop {host}"));
        let process = self.processes.borrow_mut().remove(&host).expect("the node runs");
        self.disruptions.record();
        assert_eq!(process.child.terminate().await, Some(0), "{host} stops: {}", self.log_tail(host));
        self.record_end(host);
    }

    fn record_end(&self, host: Host) {
        if host.role == Role::Member {
            self.disruptions.record_end();
        }
    }

    pub fn pid(&self, host: Host) -> u32 {
        self.processes.borrow()[&host].child.pid()
    }

    pub fn signal(&self, hosts: &[Host], signal: Signal) {
        self.disruptions.record();
        let processes = self.processes.borrow();
        hosts.iter().filter_map(|host| processes.get(host)).for_each(|process| process.child.signal(signal));
    }

    /// Kills the nodes at once. Ignores those that do not run.
    pub async fn kill(&self, hosts: &[Host]) {
        self.sh.note(&format!("# kill {}", names(hosts)));
        self.running();
        self.signal(hosts, Signal::KILL);
        for host in hosts {
            let Some(mut process) = self.processes.borrow_mut().remove(host) else { continue };
            process.child.ended(PATIENCE).await.expect("nothing survives SIGKILL");
            self.record_end(*host);
        }
    }

    /// Kills the nodes, and deletes their homes.
    pub async fn destroy(&self, hosts: &[Host]) {
        self.kill(hosts).await;
        self.sh.run(&format!("rm -rf {}", names(hosts))).await;
        self.outages.forget(hosts);
        self.ledger.served.borrow_mut().retain(|host, _| !hosts.contains(host));
        hosts.iter().for_each(|&host| self.clients.stop_routing_to(host));
    }

    /// Returns the running nodes. Panics if one has exited without cause.
    pub fn running(&self) -> Vec<Host> {
        let mut processes = self.processes.borrow_mut();
        processes.retain(|host, process| {
            let Some(status) = process.child.has_ended() else { return true };
            let is_refusal = process.may_exit && matches!(status.code(), Some(70 | 78));
            assert!(is_refusal, "P8: {host} ended with {status}:\n{}", self.log_tail(*host));
            self.sh.note(&format!("# {host} ended with {status}"));
            false
        });
        processes.keys().copied().collect()
    }

    pub fn log(&self, host: Host) -> Vec<u8> {
        std::fs::read(self.sh.path(&format!("{host}.log"))).expect("the node has started")
    }

    fn log_tail(&self, host: Host) -> String {
        let bytes = self.log(host);
        let log = String::from_utf8_lossy(&bytes);
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(5)..].join("\n")
    }

    /// Waits for a value, for at most `limit`.
    pub async fn poll<T>(&self, limit: Duration, probe: &impl AsyncFn() -> Option<T>) -> Option<T> {
        let (deadline, mut pause) = (Instant::now() + limit, FIRST_POLL_INTERVAL);
        loop {
            self.running();
            let value = probe().await;
            if value.is_some() || Instant::now() >= deadline {
                return value;
            }
            sleep(pause).await;
            pause = POLL_INTERVAL.min(2 * pause);
        }
    }

    /// Notes a long wait, so that the commands show where a year's time goes.
    pub fn note_wait(&self, began: Instant, what: &str) {
        if began.elapsed() >= LONG_WAIT {
            self.sh.note(&format!("# waited {:.1?} for {what}", began.elapsed()));
        }
    }

    /// Waits for a value, and repairs a lasting outage that blocks it. Otherwise panics with the state of all nodes.
    pub async fn wait_for<T>(&self, what: &str, probe: impl AsyncFn() -> Option<T>) -> T {
        let began = Instant::now();
        loop {
            let is_outage = self.outages.lasting.get().is_some();
            let limit = if is_outage { BLOCKED_AFTER } else { patience() };
            if let Some(value) = self.poll(limit, &probe).await {
                self.note_wait(began, what);
                return value;
            }
            assert!(is_outage, "waited {limit:?} for {what}{}", self.describe().await);
            self.sh.note(&format!("# blocked: {what}"));
            self.repair().await;
        }
    }

    pub async fn until(&self, what: &str, holds: impl AsyncFn() -> bool) {
        self.wait_for(what, async || holds().await.then_some(())).await;
    }

    pub async fn describe(&self) -> String {
        let mut text = String::new();
        for host in self.running() {
            let status = self.network.status(host).await;
            self.sh.write(&format!("{host}.status.json"), &status.to_string());
            let (tip, included) = (&status["tip"]["height"], &status["da"]["included"]);
            text += &format!("\n  {host}: tip {tip}, included {included}, trouble {:?}", troubles(&status));
        }
        text
    }

    pub async fn height(&self, host: Host) -> u64 {
        let height = async || self.network.status(host).await["tip"]["height"].as_u64();
        self.wait_for(&format!("the height of {host}"), height).await
    }

    /// Returns a node's final height.
    pub async fn included(&self, host: Host) -> u64 {
        let height = async || self.network.status(host).await["da"]["included"].as_u64();
        self.wait_for(&format!("the final height of {host}"), height).await
    }

    pub async fn leader(&self) -> Host {
        let find = async || {
            for host in self.members() {
                if self.network.is(host, "leader").await {
                    return Some(host);
                }
            }
            None
        };
        self.wait_for("a leader", find).await
    }

    /// Waits for a new block, and returns its height.
    pub async fn advance(&self) -> u64 {
        let leader = self.leader().await;
        let goal = self.height(leader).await + 1;
        self.until("a new block", async || self.height(leader).await >= goal).await;
        goal
    }

    /// Waits until a new block is final on the full node.
    pub async fn finalize(&self) {
        let height = self.advance().await;
        self.until_final(height).await;
    }

    pub async fn until_final(&self, height: u64) {
        let full = self.full();
        let is_final = async || self.network.status(full).await["da"]["included"].as_u64() >= Some(height);
        self.until(&format!("block {height} to become final on {full}"), is_final).await;
        self.compare_headers().await;
    }
}
