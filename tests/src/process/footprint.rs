//! Measures the resource usage of a process.

use std::fs;

/// Memory, file descriptors and threads of a process, as reported by `/proc`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Footprint {
    /// Resident memory in bytes.
    pub memory: u64,
    /// Number of open file descriptors, including sockets.
    pub files: usize,
    pub threads: u64,
}

impl Footprint {
    /// Measures the current usage of the process `pid`.
    ///
    /// # Panics
    ///
    /// Panics if the process does not exist.
    #[must_use]
    pub fn of(pid: u32) -> Self {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the process runs");
        let field = |name: &str| -> u64 {
            let line = status.lines().find_map(|line| line.strip_prefix(name)).expect("the kernel says it");
            let number = line.trim_start_matches(':').split_whitespace().next();
            number.and_then(|number| number.parse().ok()).expect("a number")
        };
        let files = fs::read_dir(format!("/proc/{pid}/fd")).expect("the process runs").count();
        Self { memory: field("VmRSS") * 1024, files, threads: field("Threads") }
    }
}
