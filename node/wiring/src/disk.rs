//! Watches the free space on the store's file system, and maintains a reserve file. The reserve file is a
//! placeholder: deleting it frees space in an emergency.
//!
//! `DiskWatch` polls a `Prober` that runs on its own thread. `DiskWatch` then reports changes to its
//! listeners with `DiskHealthChanged`.
//!
//! Production stops when the free space falls below `min_free`, well before the disk is full. It resumes at
//! 1.5 times `min_free` (P9, hazard S2). Below half of `min_free`, the reserve file is removed so that the
//! store can still finish its writes.

mod growth;

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, Addr, AsyncContext, Context, Handler, Message, MessageResult, Recipient,
    WrapFuture,
};
use actix_rt::Arbiter;
use baton_actors::support::log_throttle::LogThrottle;
use baton_messages::cluster::DiskSpace;
use baton_messages::supervisor::{DiskHealthChanged, LOW_DISK_MARKER};
use prometheus_client::metrics::gauge::Gauge;
use tokio::time::Instant;
use tracing::{error, info, warn};

use self::growth::Growth;
pub use self::growth::GrowthMetrics;

/// Time after which an unfinished probe is reported as a hanging file system.
const HANGS_AFTER: Duration = Duration::from_secs(5);

/// Settings of the disk watch.
#[derive(Clone, Debug)]
pub struct Config {
    /// A directory on the file system to watch.
    pub directory: PathBuf,
    /// Free space, in bytes, below which production stops.
    pub min_free: u64,
    /// Size of the reserve file, in bytes; zero disables it.
    pub reserve: u64,
    /// Interval between probes.
    pub interval: Duration,
    /// A callback that removes expendable files while space is low.
    pub relief: Option<FreeSpaceHook>,
}

/// A callback that frees disk space. It returns a description of the removed item, or `None` if nothing is
/// left to remove.
#[derive(Clone)]
pub struct FreeSpaceHook(pub Arc<dyn Fn() -> io::Result<Option<String>> + Send + Sync>);

impl std::fmt::Debug for FreeSpaceHook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("FreeSpaceHook")
    }
}

baton_ports::metrics! {
    /// Metrics of the disk watch.
    pub struct Metrics {
        prefix "" {
            pub free: Gauge => "disk_free_bytes", "Free bytes on the store's file system";
        }
    }
}

/// The level of free space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Room {
    Enough,
    /// Below `min_free`: production stops.
    Low,
    /// Below half of `min_free`: the reserve file is removed.
    Critical,
}

/// Classifies the free space, with hysteresis: after a shortage, space is sufficient again only at 1.5 times
/// `min_free`.
#[must_use]
pub(crate) fn room(free: u64, min_free: u64, before: Room) -> Room {
    let enough = match before {
        Room::Enough => min_free,
        Room::Low | Room::Critical => enough_again(min_free),
    };
    if free >= enough {
        Room::Enough
    } else if free < min_free / 2 {
        Room::Critical
    } else {
        Room::Low
    }
}

const fn enough_again(min_free: u64) -> u64 {
    min_free.saturating_add(min_free / 2)
}

/// Returns the health message for an unresponsive file system.
fn hangs(directory: &Path) -> String {
    format!(
        "the file system of {} has not responded for {HANGS_AFTER:?}: check its mount",
        directory.display()
    )
}

/// A request to measure the free space once. The measurement blocks indefinitely if the mount hangs, so it
/// runs on a dedicated thread.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Option<(Room, u64)>")]
struct Probe;

/// The actor that makes the blocking file system calls.
#[derive(Debug)]
struct Prober {
    config: Config,
    metrics: Metrics,
    growth: Growth,
    room: Room,
    quiet: LogThrottle,
}

impl Prober {
    fn new(config: Config, metrics: Metrics) -> Self {
        Self { config, metrics, growth: Growth::default(), room: Room::Enough, quiet: LogThrottle::default() }
    }

    /// Measures the free space and manages the reserve file. Returns the level and the number of free bytes,
    /// or `None` if the measurement fails.
    fn probe(&mut self) -> Option<(Room, u64)> {
        let free = match free_bytes(&self.config.directory) {
            Ok(free) => free,
            Err(error) => {
                if self.quiet.should_log(&error.to_string()) {
                    let directory = self.config.directory.display();
                    warn!(%error, %directory, "cannot read the free disk space");
                }
                return None;
            }
        };
        self.metrics.free.set(i64::try_from(free).unwrap_or(i64::MAX));
        self.growth.record(Instant::now(), free, self.config.min_free);
        self.room = room(free, self.config.min_free, self.room);
        if let (Room::Low | Room::Critical, Some(FreeSpaceHook(relieve))) = (self.room, &self.config.relief) {
            match relieve() {
                Ok(Some(removed)) => warn!(free, "disk space is low: removed {removed}"),
                Ok(None) => {}
                Err(error) if self.quiet.should_log(&error.to_string()) => {
                    warn!(%error, "cannot remove snapshots to free disk space")
                }
                Err(_) => {}
            }
        }
        match self.room {
            Room::Critical => self.give_up_reserve(),
            Room::Enough => self.take_reserve(free),
            Room::Low => {}
        }
        Some((self.room, free))
    }

    fn reserve_file(&self) -> PathBuf {
        self.config.directory.join("reserve")
    }

    fn give_up_reserve(&mut self) {
        match fs::remove_file(self.reserve_file()) {
            Ok(()) => warn!("disk space is critical: removed the reserve file"),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) if self.quiet.should_log(&error.to_string()) => {
                error!(%error, path = %self.reserve_file().display(), "cannot remove the reserve file")
            }
            Err(_) => {}
        }
    }

    fn take_reserve(&mut self, free: u64) {
        let file = self.reserve_file();
        let wanted = self.config.reserve;
        if wanted == 0
            || file.exists()
            || free < wanted.saturating_add(self.config.min_free.saturating_mul(2))
        {
            return;
        }
        if let Err(error) = allocate(&file, wanted) {
            if self.quiet.should_log(&error.to_string()) {
                warn!(%error, path = %file.display(), "cannot create the reserve file");
            }
            let _ = fs::remove_file(&file);
        }
    }
}

///
/// # Errors
///
/// Returns an error if the file system cannot be queried.
pub fn free_bytes(directory: &Path) -> io::Result<u64> {
    #[cfg(feature = "failpoints")]
    fail::fail_point!("disk.free", |bytes| {
        let bytes = bytes.expect("disk.free=return(BYTES) says how many");
        Ok(bytes.parse().expect("disk.free=return(BYTES) takes a number"))
    });
    let stat = rustix::fs::statvfs(directory)?;
    Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
}

fn allocate(path: &Path, bytes: u64) -> io::Result<()> {
    let file = File::create(path)?;
    rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, bytes)?;
    Ok(())
}

impl Actor for Prober {
    type Context = Context<Self>;
}

impl Handler<Probe> for Prober {
    type Result = MessageResult<Probe>;

    fn handle(&mut self, _: Probe, _: &mut Context<Self>) -> Self::Result {
        MessageResult(self.probe())
    }
}

/// The actor that reports low disk space and an unresponsive file system.
#[derive(Debug)]
pub struct DiskWatch {
    config: Config,
    prober: Recipient<Probe>,
    listeners: Vec<Recipient<DiskHealthChanged>>,
    room: Room,
    /// The message last sent to the listeners about low space; `None` while there is enough space.
    low: Option<String>,
    /// The start time of the probe in flight.
    probing_since: Option<Instant>,
    hangs: bool,
}

impl DiskWatch {
    /// Starts the watch. The file system is accessed on a dedicated thread, so that a hanging call blocks
    /// nothing else (hazard E3).
    pub fn start(
        config: Config,
        listeners: Vec<Recipient<DiskHealthChanged>>,
        metrics: Metrics,
        growth: GrowthMetrics,
    ) -> Addr<Self> {
        let prober = Prober { growth: Growth::new(growth), ..Prober::new(config.clone(), metrics) };
        let prober = Prober::start_in_arbiter(&Arbiter::new().handle(), move |_| prober);
        Self::over(config, prober.recipient(), listeners).start()
    }

    const fn over(
        config: Config,
        prober: Recipient<Probe>,
        listeners: Vec<Recipient<DiskHealthChanged>>,
    ) -> Self {
        Self { config, prober, listeners, room: Room::Enough, low: None, probing_since: None, hangs: false }
    }

    fn begin_probe(&mut self, ctx: &mut Context<Self>) {
        match self.probing_since {
            None => {
                self.probing_since = Some(Instant::now());
                // The probe has no timeout, and no second probe is sent until it returns.
                let probe = self.prober.send(Probe).into_actor(self);
                ctx.spawn(probe.map(|seen, this, _| this.end_probe(seen.ok().flatten())));
            }
            Some(since) if since.elapsed() >= HANGS_AFTER && !self.hangs => {
                self.hangs = true;
                let directory = self.config.directory.display();
                error!(%directory, "the file system does not respond");
                self.notify_listeners(Some(hangs(&self.config.directory)));
            }
            Some(_) => {}
        }
    }

    fn end_probe(&mut self, seen: Option<(Room, u64)>) {
        self.probing_since = None;
        let hung = std::mem::take(&mut self.hangs);
        let (now, free) = match seen {
            Some(seen) => seen,
            // The file system responds again, but the measurement failed. Replace the report of the hang with
            // the last known state.
            None if hung => return self.notify_listeners(self.low.clone()),
            None => return,
        };
        if now != std::mem::replace(&mut self.room, now) || hung {
            self.low = self.describe(now, free);
            self.notify_listeners(self.low.clone());
        }
    }

    fn describe(&self, now: Room, free: u64) -> Option<String> {
        let (mark, enough) = (self.config.min_free, enough_again(self.config.min_free));
        match now {
            Room::Enough => {
                info!(free, "enough disk space again");
                None
            }
            Room::Low | Room::Critical => {
                error!(free, mark, "disk space is low: this node cannot produce blocks");
                Some(format!(
                    "{free} {LOW_DISK_MARKER}; production stops below {mark} (disk.min_free) and resumes at {enough}: free disk space"
                ))
            }
        }
    }

    fn notify_listeners(&self, trouble: Option<String>) {
        let space = if self.low.is_some() && !self.hangs { DiskSpace::Low } else { DiskSpace::Enough };
        for listener in &self.listeners {
            listener.do_send(DiskHealthChanged { trouble: trouble.clone(), space });
        }
    }
}

impl Actor for DiskWatch {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.begin_probe(ctx);
        ctx.run_interval(self.config.interval, Self::begin_probe);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use actix::ResponseFuture;
    use baton_messages::sync::Mutex;

    use super::*;

    #[test]
    fn free_space_is_classified_with_hysteresis() {
        assert_eq!(room(100, 100, Room::Enough), Room::Enough);
        assert_eq!(room(99, 100, Room::Enough), Room::Low);
        assert_eq!(room(149, 100, Room::Low), Room::Low);
        assert_eq!(room(150, 100, Room::Low), Room::Enough);
        assert_eq!(room(49, 100, Room::Low), Room::Critical);
    }

    #[test]
    fn the_reserve_file_is_created_and_removed() {
        let directory = tempfile::tempdir().expect("a directory");
        let config = Config {
            relief: None,
            directory: directory.path().to_owned(),
            min_free: 0,
            reserve: 4096,
            interval: Duration::from_secs(1),
        };
        let mut watch = Prober::new(config, Metrics::default());
        watch.take_reserve(u64::MAX);
        assert_eq!(fs::metadata(watch.reserve_file()).expect("taken").len(), 4096);
        watch.give_up_reserve();
        watch.give_up_reserve();
        assert!(!watch.reserve_file().exists());
    }

    /// A fake prober whose first reply is delayed.
    struct Slow(Duration);

    impl Actor for Slow {
        type Context = Context<Self>;
    }

    impl Handler<Probe> for Slow {
        type Result = ResponseFuture<Option<(Room, u64)>>;

        fn handle(&mut self, _: Probe, _: &mut Context<Self>) -> Self::Result {
            let pause = std::mem::take(&mut self.0);
            Box::pin(async move {
                tokio::time::sleep(pause).await;
                Some((Room::Enough, 1000))
            })
        }
    }

    #[derive(Default)]
    struct Recorder(Arc<Mutex<Vec<Option<String>>>>);

    impl Actor for Recorder {
        type Context = Context<Self>;
    }

    impl Handler<DiskHealthChanged> for Recorder {
        type Result = ();

        fn handle(&mut self, message: DiskHealthChanged, _: &mut Context<Self>) {
            self.0.lock().push(message.trouble);
        }
    }

    #[actix::test]
    async fn a_hanging_mount_and_its_recovery_are_each_reported_once() {
        tokio::time::pause();
        let recorder = Recorder::default();
        let reports = recorder.0.clone();
        let config = Config {
            directory: "/data".into(),
            min_free: 100,
            reserve: 0,
            interval: Duration::from_secs(1),
            relief: None,
        };
        let prober = Slow(Duration::from_secs(20)).start().recipient();
        let _watch = DiskWatch::over(config, prober, vec![recorder.start().recipient()]).start();
        tokio::time::sleep(Duration::from_secs(15)).await;
        {
            assert_eq!(*reports.lock(), [Some(hangs(Path::new("/data")))]);
        }
        tokio::time::sleep(Duration::from_secs(15)).await;
        assert_eq!(reports.lock().last(), Some(&None));
        assert_eq!(reports.lock().len(), 2);
    }
}
