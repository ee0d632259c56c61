//! Gives each member its own network namespace, connected by a veth pair to a bridge. Clients and the DA
//! server use the bridge's address.
//!
//! The test first moves into a private namespace, so the host's network is unaffected. The whole setup
//! disappears when its last process exits.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::alone::run_again;

/// Environment variable that is set when the test runs inside its private namespaces.
const INSIDE: &str = "BATON_INSIDE_NAMESPACES";

/// The result of moving a test into private network and mount namespaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Apart {
    /// The caller runs inside the namespaces and should continue.
    Inside,
    /// The test has passed in a child process, or was skipped. The caller should return.
    Done,
}

impl Apart {
    /// Reruns the named test inside private namespaces. Skips the test if this machine does not allow
    /// namespaces.
    ///
    /// # Panics
    ///
    /// Panics if the test fails in the child process.
    #[must_use]
    pub fn of(test: &str) -> Self {
        if std::env::var_os(INSIDE).is_some() {
            return Self::Inside;
        }
        if let Err(reason) = is_allowed() {
            crate::skip(test.rsplit("::").next().unwrap_or(test), "network-namespaces", &reason);
            return Self::Done;
        }
        let program = std::env::current_exe().expect("a test knows its own path");
        let mut again = Command::new("unshare");
        run_again(again.args(["--net", "--mount", "--"]).arg(program).env(INSIDE, "1"), test);
        Self::Done
    }

    /// Like [`Apart::of`], for programs that must reach nothing but loopback. Each is given by the variable that names
    /// it and by its capability, and the test is skipped if one is missing.
    ///
    /// # Panics
    ///
    /// Panics if the test fails in the child process.
    #[must_use]
    pub fn offline(test: &str, programs: &[(&str, &str)]) -> Self {
        let is_missing = |variable| std::env::var_os(variable).is_none_or(|path| path.is_empty());
        if let Some((variable, capability)) = programs.iter().find(|(variable, _)| is_missing(variable)) {
            crate::skip(
                test.rsplit("::").next().unwrap_or(test),
                capability,
                &format!("{variable} is not set"),
            );
            return Self::Done;
        }
        let apart = Self::of(test);
        if apart == Self::Inside {
            assert_offline();
            assert!(
                Command::new("ip")
                    .args(["link", "set", "lo", "up"])
                    .status()
                    .is_ok_and(|status| status.success())
            );
        }
        apart
    }
}

/// Asserts that no network interface but loopback is up.
pub(super) fn assert_offline() {
    let output = Command::new("ip").args(["-o", "link", "show", "up"]).output().expect("ip is installed");
    let links = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && links.lines().all(|link| link.contains("LOOPBACK")),
        "use Apart::offline: {links}"
    );
}

/// Checks that this machine allows creating namespaces, veth pairs, bridges and mounts.
fn is_allowed() -> Result<(), String> {
    let script =
        "ip link add v0 type veth peer name v1 && ip link add b0 type bridge && mount -t tmpfs none /mnt";
    let tried = Command::new("unshare").args(["--net", "--mount", "sh", "-c", script]).output();
    match tried {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => Err(String::from_utf8_lossy(&output.stderr).trim().replace('\n', " ")),
        Err(error) => Err(format!("unshare: {error}")),
    }
}

/// One network namespace per member.
#[derive(Debug)]
pub struct Namespaces {
    /// One idle process per namespace, which keeps the namespace alive.
    holders: Vec<Child>,
}

impl Namespaces {
    /// Creates `count` namespaces and connects them to a bridge in the caller's private namespace.
    ///
    /// # Panics
    ///
    /// Panics if the caller is not [`Apart::Inside`], or if a system command fails.
    #[must_use]
    pub fn new(count: usize) -> Self {
        assert!(std::env::var_os(INSIDE).is_some(), "the network of the machine is not touched");
        sh("ip link set lo up && ip link add br0 type bridge && ip link set br0 up");
        sh(&format!("ip addr add {}/24 dev br0", Self::hub()));
        let mut made = Self { holders: vec![] };
        for number in 0..count {
            let holder = Command::new("unshare").args(["--net", "sleep", "infinity"]).spawn();
            made.holders.push(holder.expect("unshare was there a moment ago"));
            let pid = made.holders[number].id();
            // Wait until `unshare` has replaced itself with `sleep`. The new namespace exists by then.
            until(|| {
                std::fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name == "sleep\n")
            });
            sh(&format!("ip link add line{number} type veth peer name eth0 netns {pid}"));
            sh(&format!("ip link set line{number} master br0 up"));
            made.within(number, &format!("ip addr add {}/24 dev eth0", Self::address(number)));
            made.within(number, "ip link set lo up && ip link set eth0 up");
        }
        made
    }

    /// Returns the bridge's address, which clients and the DA server use.
    #[must_use]
    pub const fn hub() -> Ipv4Addr {
        Ipv4Addr::new(10, 77, 0, 1)
    }

    /// Returns the address of a member.
    ///
    /// # Panics
    ///
    /// Panics if `number` is too large for the subnet.
    #[must_use]
    pub fn address(number: usize) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, 0, 100 + u8::try_from(number).expect("few"))
    }

    /// Returns a command and its arguments that run `program` in a member's namespace.
    #[must_use]
    pub fn inside(&self, number: usize, program: &Path, args: Vec<String>) -> (PathBuf, Vec<String>) {
        let pid = self.holders[number].id().to_string();
        let words = ["--target".to_owned(), pid, "--net".to_owned(), "--".to_owned()];
        let words = words.into_iter().chain([program.display().to_string()]).chain(args);
        (PathBuf::from("nsenter"), words.collect())
    }

    /// Runs a shell command in a member's namespace.
    ///
    /// # Panics
    ///
    /// Panics if the command fails.
    pub fn within(&self, number: usize, line: &str) {
        sh(&format!("nsenter --target {} --net sh -c '{line}'", self.holders[number].id()));
    }

    /// Drops all packets from member `from` to member `to`.
    pub fn silence(&self, from: usize, to: usize) {
        self.within(from, &format!("ip route add blackhole {}/32", Self::address(to)));
    }

    /// Undoes `silence`.
    pub fn hear(&self, from: usize, to: usize) {
        self.within(from, &format!("ip route del blackhole {}/32", Self::address(to)));
    }

    /// Limits a member's outgoing bandwidth to `kilobits` per second.
    pub fn narrow(&self, number: usize, kilobits: u32) {
        let queue = format!("rate {kilobits}kbit burst 16k latency 300ms");
        self.within(number, &format!("tc qdisc add dev eth0 root tbf {queue}"));
    }

    /// Removes a member's bandwidth limit, delay and packet loss.
    pub fn clear(&self, number: usize) {
        self.within(number, "tc qdisc del dev eth0 root");
    }

    /// Adds delay and loss to a member's outgoing packets. Returns `false` if the kernel lacks `netem`.
    #[must_use]
    pub fn delay(&self, number: usize, milliseconds: u32, percent_lost: u32) -> bool {
        let queue = format!("tc qdisc add dev eth0 root netem delay {milliseconds}ms loss {percent_lost}%");
        let pid = self.holders[number].id().to_string();
        let mut tried = Command::new("nsenter");
        let tried =
            tried.args(["--target", &pid, "--net", "sh", "-c", &queue]).stderr(Stdio::null()).status();
        tried.is_ok_and(|status| status.success())
    }
}

impl Drop for Namespaces {
    fn drop(&mut self) {
        for holder in &mut self.holders {
            let _gone = holder.kill();
            let _reaped = holder.wait();
        }
    }
}

fn sh(line: &str) {
    let output = Command::new("sh").arg("-c").arg(line).output().expect("there is a shell");
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
}

fn until(holds: impl Fn() -> bool) {
    let began = std::time::Instant::now();
    while !holds() {
        assert!(began.elapsed() < std::time::Duration::from_secs(10), "waited ten seconds");
        std::thread::sleep(std::time::Duration::from_millis(2));
    }
}
