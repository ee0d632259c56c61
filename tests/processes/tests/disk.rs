//! Tests, with real processes, that a node survives a full disk and resumes when space is freed.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use baton_actors::support::record_file::{RecordFile, Rotation};
use baton_messages::supervisor::LOW_DISK_MARKER;
use sim::process::{Load, Site, is_logged, verify};
use tokio::time::sleep;

const BLOCKS: [&str; 4] = ["--node.block_time", "50ms", "--da.block_time", "300ms"];
/// Logs the end of the producers.
const DETAIL: [&str; 2] = ["--log.filter", "baton_actors::leadership::supervisor=debug"];

fn load(site: &Site) -> Load {
    Load::start(&site.kv_url(), &site.oracle, 2, Duration::from_millis(10))
}

/// Waits until the producers have stopped, and returns the time in nanoseconds. A block that they have
/// already proposed still commits. So the height can grow once more, but no block may have a later time.
async fn end_of_production(site: &Site) -> u128 {
    site.until("an end of production", || async {
        is_logged(&site.log(), "DEBUG", "baton_actors::leadership::supervisor", &["producers have stopped"])
            && site.status().await.is_some_and(|status| status["supervisor"]["grant"].is_null())
    })
    .await;
    SystemTime::now().duration_since(UNIX_EPOCH).expect("a time after 1970").as_nanos()
}

async fn time_of_tip(site: &Site) -> u128 {
    let status = site.status().await.expect("the node answers");
    status["tip"]["time"].as_u64().expect("a time").into()
}

/// The node checks its free disk space once per second. A fail point makes 15 consecutive checks report
/// almost no free space.
#[tokio::test(flavor = "multi_thread")]
async fn production_stops_on_low_disk_space_and_resumes_with_room() {
    let site = Site::new(&[&BLOCKS[..], &DETAIL].concat()).await;
    let low = "disk.free=4*off->15*return(100000)->off".to_owned();
    let node = site.start(&[("FAILPOINTS", low)]);
    // A slow node may never be ready before the disk is low, and a wait for that would miss the low period.
    site.until("a block", || async { site.height().await > 0 }).await;
    let load = load(&site);
    let is_low = |why: &str| why.contains(LOW_DISK_MARKER) && why.contains("100000");
    let low = || async { is_low(&site.unready().await) };
    site.until("the disk to be low", low).await;
    let stopped = end_of_production(&site).await;
    let (code, answer) = site.post("while-the-disk-is-low=1", "accepted").await;
    assert_eq!(code, 503, "{answer}");
    assert!(answer.contains("not_ready") && is_low(&answer), "{answer}");
    let scrape = site.scrape().await;
    assert_eq!(scrape.value("evnode_disk_free_bytes"), Some(100_000.0));
    assert_eq!(
        (scrape.value("evnode_node_ready"), scrape.value("evnode_node_eligible")),
        (Some(0.0), Some(0.0))
    );
    // Ten blocks would be due in this time.
    sleep(Duration::from_millis(500)).await;
    let height = site.height().await;
    assert!(time_of_tip(&site).await < stopped, "a block was made on a disk without room");
    assert!(low().await, "the test was too slow to see it");

    site.until("readiness", || async { site.unready().await.is_empty() }).await;
    site.until("blocks", || async { site.height().await > height + 5 }).await;
    assert!(time_of_tip(&site).await > stopped);
    load.stop().await;
    site.drain().await;
    assert_eq!(node.terminate().await, Some(0));
    let found = verify(&site).await;
    assert!(found.acknowledged > 0, "{found:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_runs_out_of_space_is_reopened_without_loss() {
    let site = Site::new(&BLOCKS).await;
    let full = "storage.full=100*off->1*return->150*off->3*return->off".to_owned();
    let node = site.start(&[("FAILPOINTS", full)]);
    let load = load(&site);
    site.until("a store that was opened again, and again", || async {
        site.status().await.is_some()
            && site.scrape().await.value("evnode_raft_reopened_total").is_some_and(|count| count >= 2.0)
            && site.unready().await.is_empty()
    })
    .await;
    let height = site.height().await;
    site.until("blocks", || async { site.height().await > height + 5 }).await;
    let acknowledged = load.acknowledged();
    site.until("transactions", || async { load.acknowledged() > acknowledged + 5 }).await;
    load.stop().await;
    site.drain().await;
    assert_eq!(node.terminate().await, Some(0));
    let found = verify(&site).await;
    assert!(found.acknowledged > 0, "{found:?}");
}

/// A small tmpfs that is unmounted on drop.
struct Small(tempfile::TempDir);

impl Small {
    fn mount() -> Result<Self, String> {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", "size=160m", "tmpfs"]).arg(directory.path());
        match mount.output() {
            Ok(output) if output.status.success() => Ok(Self(directory)),
            Ok(output) => Err(String::from_utf8_lossy(&output.stderr).trim().replace('\n', " ")),
            Err(error) => Err(error.to_string()),
        }
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    fn free(&self) -> u64 {
        let stat = rustix::fs::statvfs(self.path()).expect("a file system");
        stat.f_bavail * stat.f_frsize
    }

    /// Fills the file system until `leave` bytes are free.
    fn fill(&self, leave: u64) -> PathBuf {
        let path = self.path().join("filler");
        let mut file = File::options().create(true).append(true).open(&path).expect("a file");
        let piece = vec![7; 64 << 10];
        while self.free() > leave {
            let length = usize::try_from(self.free() - leave).unwrap_or(usize::MAX).min(piece.len());
            if file.write_all(&piece[..length]).is_err() {
                break;
            }
        }
        path
    }
}

impl Drop for Small {
    fn drop(&mut self) {
        let unmounted = Command::new("umount").arg("-l").arg(self.path()).status();
        if !unmounted.is_ok_and(|status| status.success()) {
            eprintln!("{} is still mounted", self.path().display());
        }
    }
}

/// Checks the writer of both audit files on a full file system. No node may run, because it could free space.
fn assert_no_torn_line(small: &Small) {
    let mut record = RecordFile::open(&small.path().join("record.jsonl"), Rotation::NEVER).expect("a file");
    record.append(b"first\n").expect("there is room");
    let filler = small.fill(0);
    // The start of this line fits into the file's only page.
    assert!(record.append(format!("{}\n", "x".repeat(1 << 17)).as_bytes()).is_err());
    assert_eq!(fs::read_to_string(record.path()).expect("the file is there"), "first\n");
    fs::remove_file(filler).expect("the filler goes");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_announces_that_its_home_is_nearly_full() {
    let small = match Small::mount() {
        Ok(small) => small,
        Err(reason) => return sim::skip("a_node_announces_that_its_home_is_nearly_full", "mount", &reason),
    };
    let store = tempfile::tempdir().expect("a temporary directory");
    let site = Site::new(&[&BLOCKS[..], &["--db_path", &store.path().display().to_string()]].concat()).await;
    let moved = small.path().join("home");
    assert!(Command::new("mv").arg(site.home.root()).arg(&moved).status().expect("mv runs").success());
    std::os::unix::fs::symlink(moved, site.home.root()).expect("a link");
    let _node = site.started().await;
    let is_announced = || async {
        site.status()
            .await
            .is_some_and(|status| status["deadlines"].to_string().contains("home has run out of space"))
    };
    assert!(!is_announced().await);
    small.fill(2 << 20);
    site.until("the warning", is_announced).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_disk_of_a_linked_store_is_watched() {
    let small = match Small::mount() {
        Ok(small) => small,
        Err(reason) => return sim::skip("the_disk_of_a_linked_store_is_watched", "mount", &reason),
    };
    // The small disk has less room than the default of `disk.min_free`.
    let site = Site::new(&BLOCKS).await;
    let moved = small.path().join("store");
    assert!(Command::new("mv").arg(site.home.store()).arg(&moved).status().expect("mv runs").success());
    std::os::unix::fs::symlink(moved, site.home.store()).expect("a link");
    let _node = site.start(&[]);
    site.until("the disk to be low", || async { site.unready().await.contains(LOW_DISK_MARKER) }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_file_system_stops_production_and_loses_nothing() {
    let small = match Small::mount() {
        Ok(small) => small,
        Err(reason) => {
            return sim::skip("a_full_file_system_stops_production_and_loses_nothing", "mount", &reason);
        }
    };
    assert_no_torn_line(&small);
    let data = small.path().join("data").display().to_string();
    let flags = [&BLOCKS[..], &DETAIL, &["--db_path", &data, "--disk.min_free", "16777216"]].concat();
    let mut site = Site::new(&flags).await;
    site.home = site.home.clone().with_db_path(&data);
    let node = site.started().await;
    let load = load(&site);
    site.drain().await;
    let reserve = Path::new(&data).join("reserve");
    site.until("a reserve", || async { reserve.exists() }).await;

    // Below `disk.min_free`, production stops.
    let filler = small.fill(12 << 20);
    site.until("the disk to be low", || async { site.unready().await.contains(LOW_DISK_MARKER) }).await;
    let stopped = end_of_production(&site).await;
    let (code, answer) = site.post("while-the-disk-is-low=1", "accepted").await;
    assert_eq!(code, 503, "{answer}");
    assert!(answer.contains(LOW_DISK_MARKER), "{answer}");
    // The node keeps a reserve file, which it deletes to free space when the disk is completely full. The
    // test then fills the freed space too. The node must keep running, and must report that its disk is low
    // on space.
    small.fill(0);
    site.until("no reserve", || async { !reserve.exists() }).await;
    small.fill(0);
    site.until("the disk to be low again", || async {
        small.free() == 0 && site.unready().await.contains(LOW_DISK_MARKER)
    })
    .await;
    let height = site.height().await;
    for number in 0..20 {
        let (code, answer) = site.post(&format!("while-the-disk-is-full={number}"), "accepted").await;
        assert_eq!(code, 503, "{answer}");
        assert!(site.unready().await.contains(LOW_DISK_MARKER));
    }
    assert!(time_of_tip(&site).await < stopped, "a block was made on a full disk");

    fs::remove_file(filler).expect("the filler goes");
    site.until("readiness", || async { site.unready().await.is_empty() }).await;
    site.until("blocks", || async { site.height().await > height + 5 }).await;
    load.stop().await;
    site.drain().await;
    assert_eq!(node.terminate().await, Some(0));
    let found = verify(&site).await;
    assert!(found.acknowledged > 0, "{found:?}");
}
