//! Reads the CPU time and the wake-ups of single threads from the scheduler's statistics.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

fn micros(task: &Path) -> Option<f64> {
    let stat = fs::read_to_string(task.join("schedstat")).ok()?;
    Some(stat.split(' ').next()?.parse::<f64>().ok()? / 1e3)
}

/// Returns the CPU time of the calling thread, in µs.
pub fn own_micros() -> f64 {
    // Yielding updates the statistics, which otherwise lag by up to a tick.
    std::thread::yield_now();
    micros(Path::new("/proc/thread-self")).expect("the kernel keeps scheduler statistics")
}

fn wake_ups(task: &Path) -> Option<f64> {
    let status = fs::read_to_string(task.join("status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"))?.trim().parse().ok()
}

struct Thread {
    name: String,
    micros: f64,
    wake_ups: f64,
}

/// The running threads of a process.
pub struct Threads(BTreeMap<PathBuf, Thread>);

impl Threads {
    pub fn of(pid: u32) -> Self {
        let read = |task: PathBuf| {
            let name = fs::read_to_string(task.join("comm")).ok()?.trim().to_owned();
            let thread = Thread { name, micros: micros(&task)?, wake_ups: wake_ups(&task)? };
            Some((task, thread))
        };
        let tasks = fs::read_dir(format!("/proc/{pid}/task")).expect("the process runs");
        Self(tasks.filter_map(|task| read(task.ok()?.path())).collect())
    }

    pub fn since(mut self, earlier: &Self) -> Self {
        for (task, thread) in &mut self.0 {
            if let Some(before) = earlier.0.get(task) {
                thread.micros -= before.micros;
                thread.wake_ups -= before.wake_ups;
            }
        }
        self
    }

    pub fn wake_ups(&self) -> f64 {
        self.0.values().map(|thread| thread.wake_ups).sum()
    }

    pub fn total(&self) -> f64 {
        self.total_of("")
    }

    /// Returns the time of the threads whose names begin with `prefix`.
    pub fn total_of(&self, prefix: &str) -> f64 {
        self.0.values().filter(|thread| thread.name.starts_with(prefix)).map(|thread| thread.micros).sum()
    }

    /// Returns the time of the thread named `engine`. In a binary without that name, it returns the time of
    /// the busiest actor with its own thread, which is an upper bound.
    pub fn engine(&self) -> Option<f64> {
        let named = self.0.values().find(|thread| thread.name == "engine").map(|thread| thread.micros);
        let arbiters = self.0.values().filter(|thread| thread.name.starts_with("actix-rt"));
        named.or_else(|| arbiters.map(|thread| thread.micros).reduce(f64::max))
    }

    /// Lists the total time of each thread name with over 1 % of all time, divided by `units`.
    pub fn describe(&self, units: f64) -> String {
        let mut names = BTreeMap::<&str, f64>::new();
        for Thread { name, micros, .. } in self.0.values() {
            *names.entry(name).or_default() += micros;
        }
        let busy = names.into_iter().filter(|(_, micros)| *micros > self.total() / 100.0);
        busy.map(|(name, micros)| format!("{name} {:.1}", micros / units)).collect::<Vec<_>>().join(", ")
    }
}
