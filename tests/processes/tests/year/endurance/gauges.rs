//! Measures the resources of an endurance run, and finds those that keep growing.
//!
//! Each sample is also a row of the CSV file that `scripts/plot-endurance.py` draws.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use baton_messages::types::Timestamp;
use parking_lot::{Mutex, MutexGuard};
use sim::process::Footprint;
use tokio::task::JoinSet;

use super::traffic::pace;
use crate::hosts::Host;
use crate::text;
use crate::year::Year;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
/// A shorter run ends before the caches and the write-ahead log have filled.
const MIN_JUDGED_MINUTES: usize = 60;
const TOLERATED_GROWTH_PERCENT: u64 = 10;

pub struct Gauges {
    began: Timestamp,
    state: Mutex<State>,
}

struct State {
    file: File,
    series: BTreeMap<(&'static str, Host), Vec<u64>>,
    last_block: Option<Timestamp>,
}

impl Gauges {
    /// Starts to measure the spared processes, and the disk of every node that prunes.
    pub fn start(year: &Year, tasks: &mut JoinSet<()>) -> Arc<Self> {
        let path = text("BATON_RESULTS").map_or_else(|| year.sh.path("samples.csv"), PathBuf::from);
        let mut file = File::create(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        writeln!(file, "second,measure,host,value").expect("the disk has room");
        let state = Mutex::new(State { file, series: BTreeMap::new(), last_block: None });
        let gauges = Arc::new(Self { began: now(), state });
        for host in year.hosts().into_iter().filter(|host| year.prunes(*host)) {
            let pid = year.spared.contains(&host).then(|| year.pid(host));
            tasks.spawn(Arc::clone(&gauges).measure(host, year.sh.path(&host.to_string()), pid));
        }
        gauges
    }

    /// Records the intervals of the next blocks, from the times in their headers.
    pub fn record_blocks(&self, times: Vec<Timestamp>) {
        for time in times {
            let parent = self.state().last_block.replace(time);
            // The first fault can delay the run's first block, whose parent is older than the run.
            if let Some(parent) = parent
                && time >= self.began
            {
                self.write(time, "interval_ms", "chain", time.distance(parent).as_millis() as u64);
            }
        }
    }

    pub fn check_growth(&self, year: &Year) {
        if year.step < MIN_JUDGED_MINUTES {
            return println!("growth is not judged in a run of less than {MIN_JUDGED_MINUTES} minutes");
        }
        for ((measure, host), samples) in &self.state().series {
            let trend = Trend::of(samples);
            let line = format!(
                "{measure} of {host}: at most {} in the first half, and a median of {} in the last quarter",
                trend.early_peak, trend.late_median
            );
            println!("{line}");
            if trend.keeps_growing() {
                year.report(format!("growth in {line}"));
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    async fn measure(self: Arc<Self>, host: Host, home: PathBuf, pid: Option<u32>) {
        let mut timer = pace(SAMPLE_INTERVAL);
        loop {
            timer.tick().await;
            self.record("disk_bytes", host, used_bytes(&home));
            if let Some(footprint) = pid.map(Footprint::of) {
                self.record("memory_bytes", host, footprint.memory);
                self.record("open_files", host, footprint.files as u64);
                self.record("threads", host, footprint.threads);
            }
        }
    }

    fn record(&self, measure: &'static str, host: Host, value: u64) {
        self.state().series.entry((measure, host)).or_default().push(value);
        self.write(now(), measure, &host.to_string(), value);
    }

    fn write(&self, time: Timestamp, measure: &str, host: &str, value: u64) {
        let row = format!("{:.1},{measure},{host},{value}\n", time.distance(self.began).as_secs_f64());
        self.state().file.write_all(row.as_bytes()).expect("the disk has room");
    }
}

fn now() -> Timestamp {
    Timestamp(0).plus(SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is past 1970"))
}

/// Returns the space that a file or directory takes. Omits whatever is deleted meanwhile.
fn used_bytes(path: &Path) -> u64 {
    let own = path.symlink_metadata().map_or(0, |metadata| 512 * metadata.blocks());
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    own + entries.map(|entry| used_bytes(&entry.path())).sum::<u64>()
}

/// Buffers fill and empty in cycles, and faults cause peaks. So the usual value at the end is compared with the highest
/// early one.
struct Trend {
    early_peak: u64,
    late_median: u64,
}

impl Trend {
    fn of(samples: &[u64]) -> Self {
        let early_peak = *samples[..samples.len() / 2].iter().max().expect("there are samples");
        let mut late = samples[samples.len() * 3 / 4..].to_vec();
        late.sort_unstable();
        Self { early_peak, late_median: late[late.len() / 2] }
    }

    fn keeps_growing(&self) -> bool {
        100 * self.late_median > (100 + TOLERATED_GROWTH_PERCENT) * self.early_peak
    }
}

#[test]
fn only_a_leak_counts_as_growth() {
    let keeps_growing = |at: fn(u64) -> u64| Trend::of(&Vec::from_iter((0..60).map(at))).keeps_growing();
    assert!(keeps_growing(|minute| 100 + minute), "one file per fault");
    assert!(keeps_growing(|minute| 100 + 2 * minute + 5 * (minute % 7)), "a leak beside a buffer");
    assert!(!keeps_growing(|minute| 100 + 5 * minute.min(25)), "a cache that fills");
    assert!(!keeps_growing(|minute| 100 + 5 * (minute % 20)), "a buffer");
    assert!(!keeps_growing(|minute| if minute == 58 { 900 } else { 100 }), "a late peak");
}
