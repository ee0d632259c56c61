//! Checks the file system of the store: its free space, its kind, and how long a sync takes.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use baton_messages::timing::Latency;
use baton_runtime::config::Config;
use baton_wiring::disk::free_bytes;
use rustix::fs::{Mode, OFlags};
use tokio::time::Instant;

use super::finding::Finding;

/// Maximum number of syncs to measure.
const MAX_SYNCS: usize = 100;
/// Time after which no further sync starts.
const MEASURE_FOR: Duration = Duration::from_secs(1);
/// Sync time that is slow for any node, as in the alert `BatonSlowDisk`.
const SLOW_SYNC: Duration = Duration::from_millis(100);
/// The `statfs` types of tmpfs and ramfs.
const IN_MEMORY: [i64; 2] = [0x0102_1994, 0x8584_58f6];

pub(super) fn check(config: &Config) -> Vec<Finding> {
    let directory = &baton_runtime::deadlines::store_volume(config);
    let unusable = |check, error: io::Error| {
        let remedy = "mount the volume, and let the node's user write to it";
        Finding::failure(check, format!("{}: {error}", directory.display()), remedy)
    };
    let space = match free_bytes(directory) {
        Ok(free) => space(free, config.min_free_disk),
        Err(error) => return vec![unusable("disk space", error)],
    };
    let sync = match measure(directory) {
        Ok(_) if rustix::fs::statfs(directory).is_ok_and(|system| IN_MEMORY.contains(&system.f_type)) => {
            let found = format!("{} is in memory, so a reboot loses the store", directory.display());
            Finding::warning("disk sync", found, "move the home, or db_path, to a disk")
        }
        Ok(latency) => sync(&latency, limit(config)),
        Err(error) => unusable("disk sync", error),
    };
    let mut findings = vec![space, sync];
    findings.extend(other_volumes(config));
    findings
}

/// Checks the space on the other file systems to which a node writes.
fn other_volumes(config: &Config) -> Vec<Finding> {
    let mut findings = vec![];
    for directory in baton_runtime::deadlines::other_volumes(config) {
        if let Some(free) = free_bytes(&directory).ok().filter(|free| *free < config.min_free_disk) {
            let found = format!("only {} MiB are free in {}", free >> 20, directory.display());
            let remedy = "free space there: production stops if the guard or an audit file cannot be written";
            findings.push(Finding::warning("disk space", found, remedy));
        }
    }
    findings
}

fn space(free: u64, min_free: u64) -> Finding {
    let found = format!("{} MiB are free; production stops below {} MiB", free >> 20, min_free >> 20);
    let remedy = "free or add space; node.keep_blocks limits the store's growth";
    if free < min_free {
        Finding::failure("disk space", found, remedy)
    } else if free / 4 < min_free {
        Finding::warning("disk space", found, remedy)
    } else {
        Finding::ok("disk space", found)
    }
}

/// Returns the longest sync time that suits the node's settings.
fn limit(config: &Config) -> Duration {
    // A block waits for two syncs: the log's and the guard's.
    let for_blocks = config.node.aggregator.then_some(config.node.block_time / 2);
    let for_heartbeats = config.raft.cluster.as_ref().map(|_| config.raft.heartbeat_interval);
    for_blocks.into_iter().chain(for_heartbeats).fold(SLOW_SYNC, Duration::min)
}

fn sync(latency: &Latency, limit: Duration) -> Finding {
    let (median, p99) = (latency.median(), latency.p99());
    let found = format!("median {median:.1?}, 99th percentile {p99:.1?} of {} syncs", latency.samples);
    if p99 <= limit {
        return Finding::ok("disk sync", found);
    }
    let remedy = "use a local SSD, or longer times: `baton cluster timing` proposes them once the node runs";
    Finding::warning("disk sync", format!("{found}; this node needs at most {limit:?}"), remedy)
}

/// Appends to a file and syncs it repeatedly, as the store does with its write-ahead log.
fn measure(directory: &Path) -> io::Result<Latency> {
    let mut file = scratch_file(directory)?;
    let (end, mut samples) = (Instant::now() + MEASURE_FOR, vec![]);
    while samples.is_empty() || (samples.len() < MAX_SYNCS && Instant::now() < end) {
        let began = Instant::now();
        file.write_all(&[0x5a; 4096])?;
        file.sync_data()?;
        samples.push(began.elapsed());
    }
    Ok(Latency::of(samples, 0).unwrap_or_default())
}

/// Creates a file without a name, which disappears with the process.
fn scratch_file(directory: &Path) -> io::Result<File> {
    let flags = OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC;
    if let Ok(file) = rustix::fs::open(directory, flags, Mode::RUSR | Mode::WUSR) {
        return Ok(file.into());
    }
    // Some file systems, such as NFS, lack such files.
    let path = directory.join(format!(".doctor-{}", std::process::id()));
    let file = File::create_new(&path)?;
    std::fs::remove_file(path).map(|()| file)
}

#[cfg(test)]
mod tests {
    use super::super::finding::Level;
    use super::*;

    #[test]
    fn space_near_the_limit_warns_and_below_it_fails() {
        let levels = [99, 100, 399, 400].map(|free| space(free, 100).level);
        assert_eq!(levels, [Level::Failure, Level::Warning, Level::Warning, Level::Ok]);
    }

    #[test]
    fn a_slow_sync_is_a_warning() {
        let level = |p99_us| sync(&Latency { p99_us, ..Latency::default() }, Duration::from_millis(50)).level;
        assert_eq!([50_000, 50_001].map(level), [Level::Ok, Level::Warning]);
    }
}
