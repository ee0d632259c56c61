//! Starts, finds and signals the processes of a devnet. In this module, a member is any such process: a node
//! or the DA server.
#![allow(clippy::disallowed_methods, reason = "processes are outside of the simulation")]

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::devnet::plan::{Member, loopback};

/// The environment variable that holds the devnet's process id. A child with this variable exits when the
/// devnet does.
const PARENT_PID_VAR: &str = "BATON_DIE_WITH_PARENT";

/// Maximum number of bytes read from the end of a log.
const TAIL_BYTES: u64 = 16 * 1024;

/// Connect timeout for probing a port.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(300);

/// Starts a member's process and appends its output to its log file.
///
/// The child gets its own process group, so Ctrl-C reaches only the devnet, which then stops the children in
/// order. If the devnet dies, the kernel signals the child (see `die_with_parent`).
pub fn start(executable: &Path, member: &Member) -> io::Result<Child> {
    let unwritable = |path: &Path, error: io::Error| {
        io::Error::new(error.kind(), format!("cannot write to {}: {error}", path.display()))
    };
    fs::create_dir_all(&member.home).map_err(|error| unwritable(&member.home, error))?;
    let log = OpenOptions::new().append(true).create(true).mode(0o600).open(&member.log);
    let log = log.map_err(|error| unwritable(&member.log, error))?;
    Command::new(executable)
        .args(&member.args)
        .env(PARENT_PID_VAR, std::process::id().to_string())
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
}

/// Makes the kernel send SIGTERM to this process when its parent, the devnet, exits. The process then stops
/// cleanly.
///
/// Does nothing if the process was not started by a devnet. A node that was restarted by hand therefore keeps
/// running. Call this at the start of `main`, before any other thread exists. If the kernel rejects the
/// request, this process will outlive the devnet; see `docs/reference/devnet.md` for the remedy.
pub fn die_with_parent() {
    let Some(parent) = std::env::var(PARENT_PID_VAR).ok().and_then(|parent| parent.parse::<i32>().ok())
    else {
        return;
    };
    if let Err(error) = rustix::process::set_parent_process_death_signal(Some(Signal::TERM)) {
        eprintln!("this process will not end with its devnet: {error}");
    }
    // If the parent had already exited before the call above, no signal will arrive. In that case, exit now.
    let current = rustix::process::getppid().map(|pid| pid.as_raw_nonzero().get());
    if current != Some(parent) {
        std::process::exit(0);
    }
}

/// Returns whether all HTTP ports of a member accept connections.
pub(crate) async fn listens(member: &Member) -> bool {
    for port in member.ports.served() {
        let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(loopback(port))).await;
        if !matches!(connected, Ok(Ok(_))) {
            return false;
        }
    }
    true
}

/// Finds a process other than `child` that has the member's command line.
///
/// The search uses the command line and not the member's ports, because any process could hold a port.
pub(crate) fn find(executable: &Path, member: &Member, child: Option<u32>) -> Option<u32> {
    let entries = fs::read_dir("/proc").ok()?;
    let pids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<u32>().ok());
    pids.filter(|pid| Some(*pid) != child).find(|pid| is_member(*pid, executable, member))
}

/// Returns whether process `pid` runs `executable` with the member's arguments. A zombie process has no
/// command line and never matches.
pub(crate) fn is_member(pid: u32, executable: &Path, member: &Member) -> bool {
    let Ok(bytes) = fs::read(format!("/proc/{pid}/cmdline")) else { return false };
    let same_program = || {
        let running = fs::read_link(format!("/proc/{pid}/exe"));
        // The kernel appends " (deleted)" if the executable was rebuilt after the process started.
        running.is_ok_and(|path| {
            let path = path.to_string_lossy();
            Path::new(path.strip_suffix(" (deleted)").unwrap_or(&path)) == executable
        })
    };
    same_args(&bytes, &member.args) && same_program()
}

/// Compares the contents of `/proc/<pid>/cmdline` with `args`. The file holds NUL-terminated words, starting
/// with the program name.
fn same_args(cmdline: &[u8], args: &[String]) -> bool {
    let Some(words) = cmdline.strip_suffix(b"\0") else { return false };
    words.split(|byte| *byte == 0).skip(1).eq(args.iter().map(String::as_bytes))
}

/// Sends a signal. Errors are ignored, because the process may already have exited.
pub(crate) fn signal(pid: u32, signal: Signal) {
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw);
    if let Some(pid) = pid {
        let _gone = rustix::process::kill_process(pid, signal);
    }
}

/// Returns the last lines of a log, or an empty list if it cannot be read.
pub(crate) fn tail(log: &Path, lines: usize) -> Vec<String> {
    let text = read_end(log).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let all: Vec<&str> = text.lines().collect();
    all[all.len().saturating_sub(lines)..].iter().map(|line| (*line).to_owned()).collect()
}

fn read_end(log: &Path) -> io::Result<Vec<u8>> {
    let mut file = File::open(log)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
    let mut bytes = Vec::new();
    file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tail_is_the_last_lines_and_never_the_whole_log() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("log");
        let text: String = (0..10_000).map(|number| format!("line {number}\n")).collect();
        fs::write(&log, text).unwrap();
        assert_eq!(tail(&log, 2), ["line 9998", "line 9999"]);
        assert!(tail(&log, usize::MAX).len() < 10_000);
        assert!(tail(&dir.path().join("none"), 2).is_empty());
    }

    #[test]
    fn a_process_matches_a_member_only_with_identical_arguments() {
        let args = ["start".to_owned(), "--home".to_owned(), "/a b".to_owned()];
        assert!(same_args(b"/bin/baton\0start\0--home\0/a b\0", &args));
        assert!(!same_args(b"/bin/baton\0start\0--home\0/a b\0--more\0", &args));
        assert!(!same_args(b"/bin/baton\0start\0--home\0", &args));
        assert!(!same_args(b"", &args));
    }
}
