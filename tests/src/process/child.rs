//! Starts, signals and waits for child processes, and allocates their ports.

use std::fs::OpenOptions;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal};
use tokio::process::Command;
use tokio::time::timeout;

use super::PATIENCE;
use super::stacks::StacksOnPanic;

/// The ports of tests.
const PORTS: Range<u16> = 10_000..30_000;

/// Returns the path of the binary under test: `BATON_BIN` if set, otherwise the `baton` in the tests' target
/// directory.
///
/// # Panics
///
/// Panics with build instructions if the binary is missing.
#[must_use]
pub fn baton() -> PathBuf {
    if let Some(path) = std::env::var_os("BATON_BIN") {
        return PathBuf::from(path);
    }
    let tests = std::env::current_exe().expect("a test knows its own path");
    let directory = tests.parent().and_then(Path::parent).expect("tests lie in target/<profile>/deps");
    let path = option_env!("CI_PROGRAMS_DIR").map_or(directory, Path::new).join("baton");
    assert!(
        path.exists(),
        "{} is missing: run the test with `make quick T=NAME`, or name another binary in BATON_BIN",
        path.display()
    );
    path
}

/// Returns the environment of `baton init` for a test chain: blocks are posted at once, and each has its own audit
/// lines. A test's flags override it.
pub(super) fn init_env() -> Vec<(&'static str, String)> {
    let values = [
        ("BATON_DA_BATCHING_STRATEGY", "immediate"),
        ("BATON_DA_BATCH_MAX_DELAY", "0s"),
        // Open admission, as in a cluster that was upgraded.
        ("BATON_RAFT_ROSTER", ""),
        ("BATON_AUDIT_EMPTY_BLOCKS_PER_LINE", "1"),
    ];
    values.map(|(name, value)| (name, value.to_owned())).into()
}

/// Finds `count` consecutive free ports and returns the first.
///
/// The kernel picks the local ports of outgoing connections from the ephemeral range. The returned ports are
/// below that range, so an outgoing connection cannot occupy one while a killed process restarts. Concurrent
/// tests get different ports, also in different processes: a locked file holds the next port.
///
/// # Panics
///
/// Panics if no `count` consecutive ports are free, or the temporary directory is not writable.
#[must_use]
pub fn free_ports(count: u16) -> u16 {
    let in_use = |port: &u16| TcpListener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, *port))).is_err();
    let path = std::env::temp_dir().join(format!("baton-test-ports-{}", rustix::process::getuid().as_raw()));
    let counter = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(&path);
    let counter = counter.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    counter.lock().expect("the file can be locked");
    let mut bytes = [0; 2];
    let mut first = match counter.read_exact_at(&mut bytes, 0) {
        Ok(()) => u16::from_le_bytes(bytes),
        Err(_) => PORTS.start + rand::random::<u16>() % (PORTS.end - PORTS.start),
    };
    for _ in 0..1_000 {
        if !PORTS.contains(&first) || first + count > PORTS.end {
            first = PORTS.start;
        }
        if let Some(taken) = (first..first + count).find(in_use) {
            first = taken + 1;
            continue;
        }
        counter.write_all_at(&(first + count).to_le_bytes(), 0).expect("the file can be written");
        return first;
    }
    panic!("there are no {count} free ports in a row");
}

/// A child process that is killed on drop.
#[derive(Debug)]
pub struct Child {
    _stacks: StacksOnPanic,
    child: tokio::process::Child,
    name: String,
}

impl Child {
    /// Starts the binary under test and appends its output to `log`.
    ///
    /// # Panics
    ///
    /// Panics if the process cannot be started.
    #[must_use]
    pub fn start(name: &str, args: &[String], env: &[(&str, String)], log: &Path) -> Self {
        Self::of(&baton(), name, args, env, log)
    }

    /// Like [`Child::start`], but runs `program`.
    ///
    /// # Panics
    ///
    /// Panics if the process cannot be started.
    #[must_use]
    pub fn of(program: &Path, name: &str, args: &[String], env: &[(&str, String)], log: &Path) -> Self {
        let log = OpenOptions::new().append(true).create(true).open(log).expect("the log can be written");
        Self::writing_to(log.into(), program, name, args, env)
    }

    /// Starts `program` with its output redirected to a file or pipe.
    pub(super) fn writing_to(
        output: OwnedFd,
        program: &Path,
        name: &str,
        args: &[String],
        env: &[(&str, String)],
    ) -> Self {
        let child = Command::new(program)
            .args(args)
            .envs(env.iter().map(|(name, value)| (*name, value)))
            .stdin(Stdio::null())
            .stdout(output.try_clone().expect("the output can be shared"))
            .stderr(output)
            .kill_on_drop(true)
            .spawn()
            .unwrap_or_else(|error| panic!("{name} does not start: {error}"));
        Self { _stacks: StacksOnPanic(child.id()), child, name: name.to_owned() }
    }

    /// Returns the process ID.
    ///
    /// # Panics
    ///
    /// Panics if the process has exited and been reaped.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id().unwrap_or_else(|| panic!("{} has ended", self.name))
    }

    /// Sends a signal to the process. Does nothing if the process has exited.
    pub fn signal(&self, signal: Signal) {
        let pid = self.child.id().and_then(|pid| Pid::from_raw(i32::try_from(pid).ok()?));
        if let Some(pid) = pid {
            let _ = rustix::process::kill_process(pid, signal);
        }
    }

    /// Returns the exit status, or `None` if the process is still running.
    ///
    /// # Panics
    ///
    /// Panics if the status cannot be queried.
    pub fn has_ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("a child can be waited for")
    }

    /// Waits for the process to exit. Returns `None` if it is still running after `within`.
    ///
    /// # Panics
    ///
    /// Panics if the status cannot be queried.
    pub async fn ended(&mut self, within: Duration) -> Option<ExitStatus> {
        timeout(within, self.child.wait()).await.ok().map(|status| status.expect("a child can be waited for"))
    }

    /// Sends SIGKILL and waits for the process to exit.
    ///
    /// # Panics
    ///
    /// Panics if the process had already exited for another reason.
    pub async fn kill(mut self) {
        self.signal(Signal::KILL);
        let status = self.ended(PATIENCE).await.expect("nothing survives SIGKILL");
        assert_eq!(status.signal(), Some(9), "{} ended by itself before it was killed: {status}", self.name);
    }

    /// Sends SIGTERM, waits for the process to exit, and returns its exit code.
    ///
    /// # Panics
    ///
    /// Panics if the process does not exit in time.
    pub async fn terminate(mut self) -> Option<i32> {
        self.signal(Signal::TERM);
        let ended = self.ended(PATIENCE).await;
        ended.unwrap_or_else(|| panic!("{} does not stop on SIGTERM", self.name)).code()
    }
}
