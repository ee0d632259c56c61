//! The timekeeper compares block timestamps with this node's clock (hazard A19).
//!
//! It runs on every member and warns the operator about clock skew. It also estimates the chain's current time
//! and passes the estimate to `World`, the node's source of time. `World` needs the estimate to detect a
//! clock that was already fast at startup. If a node with a fast clock becomes leader, it *holds back* its
//! block timestamps: they stay behind its clock.
//!
//! On a member, it also compares the clock with those of the other members and of the DA layer (`inquiry.rs`).
//! Their verdict outranks the estimate.
//!
//! The timekeeper never affects how blocks are applied. Applying a block depends only on the log.

mod alarm;
mod chain_clock;
mod inquiry;
mod verdict;

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use actix::{Actor, AsyncContext, Context, Handler};
use baton_messages::raft::Applied;
use baton_ports::world::World;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use tracing::{info, warn};

use self::alarm::{Alarm, AlarmEvent, Skew};
use self::chain_clock::ChainClock;
use self::inquiry::Comparison;
pub use self::inquiry::Links;

/// Interval between clock checks, and thus the longest time that a clock jump goes unnoticed.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

baton_ports::metrics! {
    /// Timekeeper metrics.
    pub struct Metrics {
        prefix "clock" {
            /// An estimate. Zero while no new blocks arrive, or while old blocks are replayed. While another
            /// clock disputes this node's, or none confirms a long step, that difference takes its place.
            pub chain_offset: Gauge<f64, AtomicU64> => "chain_offset" in Seconds,
                "Latest block time minus this node's time, while blocks arrive live; or a disputed offset";
            pub held_back: Gauge<f64, AtomicU64> => "held_back" in Seconds,
                "Lag of block times behind this node's clock, after the clock jumped ahead";
            pub alarms: Counter => "alarms", "Detected clock errors";
        }
    }
}

#[derive(Debug)]
pub struct Timekeeper {
    metrics: Metrics,
    world: World,
    following: ChainClock,
    alarm: Alarm,
    comparison: Option<Comparison>,
}

impl Timekeeper {
    /// Creates a timekeeper. Checks begin when the actor starts.
    #[must_use]
    pub fn new(metrics: Metrics, world: World) -> Self {
        let alarm = Alarm::new(world.limit());
        Self { metrics, world, following: ChainClock::default(), alarm, comparison: None }
    }

    /// Compares the clocks and updates the metrics and the alarm. Frequent checks also let `World` notice a
    /// jump early.
    fn check_clock(&mut self, ctx: &mut Context<Self>) {
        let chain = self.following.time(self.world.elapsed());
        let is_confirmed = self.comparison.as_ref().is_some_and(Comparison::is_confirmed);
        if let Some(chain) = chain
            && !is_confirmed
        {
            self.world.follow(chain);
        }
        self.begin_round(ctx);
        let doubt = self.comparison.as_ref().and_then(Comparison::doubt);
        let wall = self.world.wall();
        let held_back = self.world.held_back();
        let ahead = chain.map(|chain| Duration::from_nanos(chain.0.saturating_sub(wall.0)));
        let behind = chain.map(|chain| Duration::from_nanos(wall.0.saturating_sub(chain.0)));
        self.metrics.held_back.set(held_back.as_secs_f64());
        let offset = ahead.unwrap_or_default().as_secs_f64() - behind.unwrap_or_default().as_secs_f64();
        self.metrics.chain_offset.set(doubt.unwrap_or(offset));
        // When a leader holds back its block times, the chain is also behind the leader's clock. Both
        // `HeldBack` and `ChainBehind` then apply. Report only `HeldBack`, because it is the cause.
        let off = if let Some(seconds) = doubt {
            Some(Skew::Doubted(Duration::from_secs_f64(seconds.abs())))
        } else if held_back > Duration::ZERO {
            Some(Skew::HeldBack(held_back + self.world.limit()))
        } else if ahead > behind {
            ahead.map(Skew::ChainAhead)
        } else {
            behind.map(Skew::ChainBehind)
        };
        self.report(off);
    }

    fn report(&mut self, off: Option<Skew>) {
        match self.alarm.look(off) {
            AlarmEvent::Nothing => {}
            AlarmEvent::Over => info!("this node's clock matches the block times again"),
            AlarmEvent::Off { off, first } => {
                self.metrics.alarms.inc_by(u64::from(first));
                match off {
                    Skew::Doubted(by) => warn!(
                        seconds = by.as_secs_f64(),
                        "the other members and the DA layer do not confirm this node's clock: check the clocks"
                    ),
                    Skew::HeldBack(by) => warn!(
                        seconds = by.as_secs_f64(),
                        "this node's clock is ahead: its block times approach the clock at most twice as fast \
                         as time passes. Correct the clock; if it is right, restart the node"
                    ),
                    Skew::ChainAhead(by) => warn!(
                        seconds = by.as_secs_f64(),
                        "block times are ahead of this node's clock: correct this clock or the leader's"
                    ),
                    Skew::ChainBehind(by) => warn!(
                        seconds = by.as_secs_f64(),
                        "block times are behind this node's clock: correct this clock or the leader's"
                    ),
                }
            }
        }
    }
}

impl Actor for Timekeeper {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.run_interval(CHECK_INTERVAL, Self::check_clock);
        self.begin_round(ctx);
    }
}

impl Handler<Applied> for Timekeeper {
    type Result = ();

    fn handle(&mut self, message: Applied, _: &mut Context<Self>) {
        if message.tip.height.0 > 0 {
            self.world.allow(message.tip.time);
            self.following.saw(message.tip.time, self.world.elapsed());
        }
    }
}
