//! Runs the periodic checks: `sources -> list of deadlines`, and on a member `checks -> supervisor` (ADR 67).
//!
//! They have a thread of their own, because they read files and make TLS handshakes.

#[cfg(feature = "evm")]
mod contracts;
#[cfg(feature = "evm")]
mod forwarding;
mod spares;
mod takeover;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actix_rt::Arbiter;
use baton_base::failpoints;
use baton_messages::settings::Rules;
use baton_messages::{amendment, reason};
use baton_ports::world::World;
use baton_storage::Backend;
use baton_web::deadlines::{Deadline, Kind, Metrics, UNUSABLE_FILES};
use baton_web::rpc::ForwardTrouble;
use baton_wiring::disk::{GrowthMetrics, free_bytes};
use futures::future::{OptionFuture, join_all};
use tokio::time::sleep;
use tracing::{debug, warn};

pub(super) use self::takeover::Member;
use crate::clock::SystemClock;
use crate::config::Config;
use crate::deadlines::{Source, other_volumes, sources};
use crate::expiry::{Trend, forecast};

const TICK: Duration = Duration::from_secs(1);
/// Number of readings per lifetime, so that a renewal is seen before the old deadline is near.
const READINGS_PER_LIFETIME: i64 = 60;
const MAX_READ_INTERVAL_SECS: i64 = 60;
/// The longest interval while a source fails or a deadline is near, so that a repair shows soon.
const RETRY_INTERVAL_SECS: i64 = 10;

/// Free space below which the volume of the guard or an audit file counts as full.
const HOME_RESERVE_BYTES: u64 = 4 << 20;

/// The parts of an app's engine that the checks read.
#[cfg_attr(not(feature = "evm"), expect(dead_code, reason = "only Ethereum's engines have a check"))]
pub(super) struct Engine {
    /// The rules of the genesis.
    pub rules: Rules,
    pub amendments: amendment::Source,
    pub store: Arc<dyn Backend>,
}

/// Starts the checks, and returns the result of the one of `eth.forward`.
pub(super) fn start(
    config: Config,
    metrics: Metrics,
    disk: GrowthMetrics,
    member: Option<Member>,
    engine: Option<Engine>,
) -> ForwardTrouble {
    let (trouble, feed) = tokio::sync::watch::channel(None);
    Arbiter::new().spawn_fn(move || {
        #[cfg(feature = "evm")]
        {
            let config = config.clone();
            actix_rt::spawn(async move { forwarding::publish(&config, trouble).await });
        }
        #[cfg(not(feature = "evm"))]
        drop((trouble, engine));
        actix_rt::spawn(async move {
            let world = match &member {
                Some(member) => member.world.clone(),
                None => World::new(Arc::new(SystemClock(failpoints::clock_offset())), 0),
            };
            let sources = sources(&config, &world);
            let known = RefCell::new(vec![vec![]; sources.len()]);
            let checks = Checks { world, known, failing: RefCell::default(), halting: RefCell::default() };
            #[cfg(feature = "evm")]
            let contracts = engine
                .as_ref()
                .map(|engine| contracts::follow(&config, engine, &checks.world, &checks.halting));
            #[cfg(not(feature = "evm"))]
            let contracts = None::<std::future::Ready<()>>;
            futures::join!(
                join_all(sources.into_iter().enumerate().map(|(index, source)| checks.follow(index, source))),
                checks.publish(&config, &metrics, &disk, member.as_ref()),
                OptionFuture::from(contracts),
                OptionFuture::from(member.as_ref().map(|member| member.check(&config))),
                OptionFuture::from(member.as_ref().map(|member| spares::publish(member, &metrics))),
            );
        });
    });
    ForwardTrouble(feed)
}

/// Returns the time in seconds since the Unix epoch.
fn unix_time(world: &World) -> i64 {
    i64::try_from(world.now().0 / 1_000_000_000).unwrap_or(i64::MAX)
}

struct Checks {
    world: World,
    /// The last successful reading of each source.
    known: RefCell<Vec<Vec<Deadline>>>,
    /// The sources whose last reading failed, each with a note if a start needs it.
    failing: RefCell<BTreeMap<usize, Option<String>>>,
    /// The missing system contracts that will halt the chain.
    halting: RefCell<Vec<String>>,
}

impl Checks {
    async fn follow(&self, index: usize, mut source: Source) {
        let mut failures = 0;
        loop {
            let now = unix_time(&self.world);
            match source.read(now).await {
                Ok(found) => {
                    (self.known.borrow_mut()[index], failures) = (found, 0);
                    self.failing.borrow_mut().remove(&index);
                }
                Err(error) => {
                    failures += 1;
                    let note = source.is_reloaded().then(|| format!("{} {UNUSABLE_FILES}", source.name()));
                    self.failing.borrow_mut().insert(index, note);
                    // A single failure may be a renewal in progress.
                    match failures {
                        3 => {
                            warn!(source = source.name(), %error, "cannot read deadlines: keeping the known ones")
                        }
                        _ => debug!(source = source.name(), %error, "cannot read deadlines"),
                    }
                }
            }
            let interval = read_interval(&self.known.borrow()[index], now, failures > 0);
            sleep(if source.is_reloaded() { 2 * TICK } else { interval }).await;
        }
    }

    async fn publish(
        &self,
        config: &Config,
        metrics: &Metrics,
        disk: &GrowthMetrics,
        member: Option<&Member>,
    ) {
        let (mut balance, mut funds) = (Trend::default(), None);
        let mut volumes: Vec<_> =
            other_volumes(config).into_iter().map(|path| (path, Trend::default())).collect();
        loop {
            let (now, mut all) = (unix_time(&self.world), self.known.borrow().concat());
            all.extend(disk.time_left().map(|left| forecast(Kind::Space, "disk", now, left.as_secs_f64())));
            for (directory, trend) in &mut volumes {
                let Ok(free) = free_bytes(directory) else { continue };
                let left = trend.seconds_left(now, free.saturating_sub(HOME_RESERVE_BYTES) as f64);
                all.extend(left.map(|left| forecast(Kind::Space, "home", now, left)));
            }
            if let Some(feed) = member.and_then(|member| member.spending.as_ref()) {
                let spending = feed.borrow().clone();
                let computed = spending.days_left.and_then(|days| Some(days.as_f64()? * 86_400.0));
                // This needs no gas price, so it also holds if the DA node pays more than Baton assumes.
                let observed = spending.balance_tia.and_then(|tia| balance.seconds_left(now, tia.as_f64()?));
                let left = computed.into_iter().chain(observed).reduce(f64::min);
                funds = left
                    .map(|seconds| forecast(Kind::Funds, "da", now, seconds))
                    .or(funds.filter(|_| spending.balance_unknown.is_some()));
            }
            all.extend(funds.clone());
            let near = metrics.list.update(all, now);
            metrics.unreadable.set(i64::try_from(self.failing.borrow().len()).unwrap_or(i64::MAX));
            if let Some(member) = member {
                member.report(reason::Kind::Deadline, near.into_iter().chain(self.halting.borrow().clone()));
                member.report(reason::Kind::Files, self.failing.borrow().values().flatten().cloned());
                let standstills = member.retention.borrow().warnings();
                member.report(reason::Kind::Retention, standstills);
            }
            sleep(TICK).await;
        }
    }
}

fn read_interval(known: &[Deadline], now: i64, has_failed: bool) -> Duration {
    let is_pressing = has_failed || known.iter().any(|deadline| deadline.is_near(now));
    let longest = if is_pressing { RETRY_INTERVAL_SECS } else { MAX_READ_INTERVAL_SECS };
    let seconds =
        known.iter().map(|deadline| deadline.lifetime() / READINGS_PER_LIFETIME).fold(longest, i64::min);
    Duration::from_secs(seconds.max(1).unsigned_abs())
}
