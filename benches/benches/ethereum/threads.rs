//! Reads the processor time of single threads from the scheduler's statistics.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

fn micros(task: &Path) -> Option<f64> {
    let stat = fs::read_to_string(task.join("schedstat")).ok()?;
    Some(stat.split(' ').next()?.parse::<f64>().ok()? / 1e3)
}

/// Returns the processor time of the calling thread, in µs.
pub fn own_micros() -> f64 {
    // Yielding updates the statistics, which otherwise lag by up to a tick.
    std::thread::yield_now();
    micros(Path::new("/proc/thread-self")).expect("the kernel keeps scheduler statistics")
}

/// The name of each running thread of a process, and its processor time in µs.
pub struct Threads(BTreeMap<PathBuf, (String, f64)>);

impl Threads {
    pub fn of(pid: u32) -> Self {
        let read = |task: PathBuf| {
            let thread = (fs::read_to_string(task.join("comm")).ok()?.trim().to_owned(), micros(&task)?);
            Some((task, thread))
        };
        let tasks = fs::read_dir(format!("/proc/{pid}/task")).expect("the process runs");
        Self(tasks.filter_map(|task| read(task.ok()?.path())).collect())
    }

    pub fn since(mut self, earlier: &Self) -> Self {
        for (task, (_, micros)) in &mut self.0 {
            *micros -= earlier.0.get(task).map_or(0.0, |(_, micros)| *micros);
        }
        self
    }

    pub fn total(&self) -> f64 {
        self.total_of("")
    }

    /// Returns the time of the threads whose names begin with `prefix`.
    pub fn total_of(&self, prefix: &str) -> f64 {
        self.0.values().filter(|(name, _)| name.starts_with(prefix)).map(|(_, micros)| micros).sum()
    }

    /// Returns the time of the thread named `engine`. In a binary without that name, it returns the time of
    /// the busiest actor with its own thread, which is an upper bound.
    pub fn engine(&self) -> Option<f64> {
        let named = self.0.values().find(|(name, _)| name == "engine").map(|(_, micros)| *micros);
        let arbiters = self.0.values().filter(|(name, _)| name.starts_with("actix-rt"));
        named.or_else(|| arbiters.map(|(_, micros)| *micros).reduce(f64::max))
    }

    /// Lists the total time of each thread name with over 1 % of all time, divided by `units`.
    pub fn describe(&self, units: f64) -> String {
        let mut names = BTreeMap::<&str, f64>::new();
        for (name, micros) in self.0.values() {
            *names.entry(name).or_default() += micros;
        }
        let busy = names.into_iter().filter(|(_, micros)| *micros > self.total() / 100.0);
        busy.map(|(name, micros)| format!("{name} {:.1}", micros / units)).collect::<Vec<_>>().join(", ")
    }
}
