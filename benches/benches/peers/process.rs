//! Starts, measures and stops child processes.

use std::fs;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::stacks::StacksOnPanic;

/// Timeout of every wait.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// Position of a process's own times for [`stat_times`]. Those of the children that it has awaited follow.
pub const OWN_TIMES: usize = 11;

pub fn baton() -> PathBuf {
    std::env::var_os("BATON_BIN").map(PathBuf::from).expect("`make bench-peers` sets it")
}

/// A child process that is stopped on drop, so that a failed measurement leaves nothing running.
pub struct Process(pub Child);

impl Process {
    /// Starts a program. The kernel kills it when the calling thread ends, also after a SIGKILL of the harness.
    pub fn start(program: &Path, log: &Path, out: Stdio, args: &[&str]) -> Self {
        let log = fs::File::options().append(true).create(true).open(log).expect("a log can be written");
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "--"]).arg(program);
        command.args(args).stdin(Stdio::null()).stdout(out).stderr(log);
        Self(command.spawn().expect("setpriv of util-linux is installed"))
    }

    /// Starts `baton da` and waits until it listens.
    pub fn da(home: &Path, address: &str, block_time: &str, flags: &[&str]) -> Self {
        assert!(std::net::TcpStream::connect(address).is_err(), "{address} is in use by another process");
        let files = home.join("da").display().to_string();
        let args =
            [&["da", "--listen", address, "--block-time", block_time, "--home", &files], flags].concat();
        let server = Self::start(&baton(), &home.join("da.log"), Stdio::null(), &args);
        until("the DA server", || std::net::TcpStream::connect(address).is_ok());
        server
    }

    /// Sends SIGKILL. After a failed measurement, it first saves the stacks.
    pub fn kill(&mut self) {
        drop(StacksOnPanic(Some(self.0.id())));
        let _ = self.0.kill();
        let _ = self.0.wait();
    }

    pub fn runs(&mut self) -> bool {
        self.0.try_wait().is_ok_and(|ended| ended.is_none())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.runs() {
            drop(StacksOnPanic(Some(self.0.id())));
            signal(self.0.id(), Signal::TERM);
        }
        let since = Instant::now();
        while self.runs() {
            if since.elapsed() > Duration::from_secs(25) {
                let _ = self.0.kill();
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

/// Runs a command to completion. Panics if it fails.
pub fn run(program: &Path, log: &Path, args: &[&str]) {
    let status = Process::start(program, log, Stdio::null(), args).0.wait().expect("it was started");
    let output = || fs::read_to_string(log).unwrap_or_default();
    assert!(status.success(), "{} {args:?}: {}", program.display(), output());
}

pub fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let since = Instant::now();
    while !holds() {
        assert!(since.elapsed() < WAIT_TIMEOUT, "waited {WAIT_TIMEOUT:?} for {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

pub fn signal(pid: u32, signal: Signal) {
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw).expect("a process id");
    // The process may have exited already.
    let _ = kill_process(pid, signal);
}

/// Returns the CPU time used so far. `of` is a process id or `thread-self`.
pub fn cpu(of: impl std::fmt::Display) -> Duration {
    stat_times(of, OWN_TIMES)
}

/// Returns the sum of a user time and a system time in `/proc/*/stat`. `position` counts the fields after the name.
pub fn stat_times(of: impl std::fmt::Display, position: usize) -> Duration {
    let stat = fs::read_to_string(format!("/proc/{of}/stat")).expect("the process runs");
    // The process name is in parentheses, and may contain spaces.
    let times = stat.rsplit_once(") ").map_or("", |(_, rest)| rest).split(' ').skip(position).take(2);
    let ticks: u64 = times.filter_map(|ticks| ticks.parse::<u64>().ok()).sum();
    Duration::from_millis(ticks * 1_000 / rustix::param::clock_ticks_per_second())
}

/// Returns the resident memory in MiB. `field` is `VmRSS` for the current value or `VmHWM` for the peak.
pub fn memory(pid: u32, field: &str) -> f64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the process runs");
    let line = status.lines().find(|line| line.starts_with(field));
    let kib = line.and_then(|line| line.split_whitespace().nth(1)?.parse::<f64>().ok());
    kib.expect("the process runs") / 1024.0
}

/// Writes a passphrase file for a signing key and returns its path.
pub fn passphrase(home: &Path) -> String {
    let path = home.join("passphrase");
    let file = fs::File::options().write(true).create_new(true).mode(0o600).open(&path);
    file.and_then(|mut file| file.write_all(b"for benchmarks")).expect("a new file");
    path.display().to_string()
}
