//! Runs `baton devnet --json` and reads its output, one JSON value per line.

use std::path::Path;
use std::process::{ExitStatus, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::{Instant, timeout};

use super::child::baton;
use super::stacks::StacksOnPanic;
use super::{CALM, PATIENCE};

/// A devnet process and its output.
#[derive(Debug)]
pub struct Devnet {
    _stacks: StacksOnPanic,
    pub child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Devnet {
    /// Starts a devnet with a block time of 50 ms and long election timeouts.
    ///
    /// # Panics
    ///
    /// Panics on any failure, as do the other methods of this type.
    #[must_use]
    pub fn start(home: &Path, port: u16, more: &[&str]) -> Self {
        Self::of(&baton(), home, port, more)
    }

    /// Like `start`, but runs another program built on Baton.
    ///
    /// # Panics
    ///
    /// Panics if the process cannot be started.
    #[must_use]
    pub fn of(program: &Path, home: &Path, port: u16, more: &[&str]) -> Self {
        let mut child = Command::new(program)
            .args(["devnet", "--json", "--block-time", "50ms", "--base-port", &port.to_string(), "--home"])
            .arg(home)
            .args(more)
            .envs(CALM)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("the program can be started");
        let stdout = child.stdout.take().expect("it is a pipe");
        Self { _stacks: StacksOnPanic(child.id()), child, lines: BufReader::new(stdout).lines() }
    }

    /// Returns the next line, or `None` at the end of the output.
    pub async fn next(&mut self) -> Option<Value> {
        let line = timeout(PATIENCE, self.lines.next_line()).await.expect("it prints something");
        line.expect("the pipe works").map(|line| serde_json::from_str(&line).expect("every line is JSON"))
    }

    /// Returns the next line that announces a listening process, skipping events.
    pub async fn listening(&mut self) -> Value {
        loop {
            let line = self.next().await.expect("a process listens before the end");
            if line.get("event").is_none() {
                return line;
            }
        }
    }

    /// Returns the next event of the given kind, skipping other lines.
    pub async fn event(&mut self, event: &str) -> Value {
        let deadline = Instant::now() + PATIENCE;
        loop {
            assert!(Instant::now() < deadline, "waited {PATIENCE:?} for the event {event}");
            let line = self.next().await.unwrap_or_else(|| panic!("no event {event} before the end"));
            if line["event"] == event {
                return line;
            }
        }
    }

    /// Returns the next failover event whose previous leader is `name`, skipping other lines.
    pub async fn failover_from(&mut self, name: &str) -> Value {
        loop {
            let line = self.event("failover").await;
            if line["from"] == name {
                return line;
            }
        }
    }

    /// Sends a signal to the devnet process.
    pub fn signal(&self, signal: Signal) {
        let pid = self.child.id().expect("it runs");
        kill_process(pid_of(u64::from(pid)), signal).expect("it is ours");
    }

    /// Waits for the devnet to exit. Returns the remaining lines and the exit status.
    pub async fn end(mut self) -> (Vec<Value>, ExitStatus) {
        let mut rest = vec![];
        while let Some(line) = self.next().await {
            rest.push(line);
        }
        let status = timeout(PATIENCE, self.child.wait()).await.expect("it ends").expect("it was a child");
        (rest, status)
    }
}

fn pid_of(pid: u64) -> Pid {
    i32::try_from(pid).ok().and_then(Pid::from_raw).expect("a process id")
}

/// Returns the process ID in an output line.
///
/// # Panics
///
/// Panics if the line has no `pid` field.
#[must_use]
pub fn pid(line: &Value) -> Pid {
    pid_of(line["pid"].as_u64().expect("the line names a process"))
}
