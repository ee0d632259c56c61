//! Collects second opinions on the time, and applies their verdict.
//!
//! Doubt -> one round per second -> agreement. A round reads the members' clocks and the DA head. The causes of
//! doubt are a jump of the clock, a difference from live blocks, and a long step from the tip. A routine inquiry
//! finds slow drift.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, Recipient, ResponseFuture, WrapFuture};
use baton_messages::clock::{
    CheckClock, ClockHealthChanged, ClockReading, MAX_UNCHECKED_STEP, READING_TIMEOUT, ReadClocks,
};
use baton_messages::da::{DaHead, GetDaHead};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::Timestamp;
use baton_ports::world::World;
use baton_storage::Reader;
use futures::future::join;
use tokio::sync::oneshot;

use super::Timekeeper;
use super::verdict::{ClockVerdict, Clocks};
use crate::leadership::da_clock::DaClock;

/// Interval between inquiries without a cause.
const ROUTINE_INTERVAL: Duration = Duration::from_secs(60);
/// Timeout of a request for the DA head.
const DA_TIMEOUT: Duration = Duration::from_secs(2);
/// Time to wait for members or a DA layer that do not reply.
const REPLY_PATIENCE: Duration = Duration::from_secs(3);
/// Maximum time to wait for an old DA head to advance.
const MAX_DA_PATIENCE: Duration = Duration::from_secs(60);
/// Maximum duration of a reading of the members' clocks. Smaller differences between clocks are not measurable.
const MAX_READING_ERROR: Duration = READING_TIMEOUT.saturating_mul(2);
/// Number of consecutive rounds that must find this node to be the outlier before it avoids leading.
const ROUNDS_TO_HAND_OVER: u32 = 2;

/// The timekeeper's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Reads the other members' clocks.
    pub read_clocks: Recipient<ReadClocks>,
    /// Returns the newest DA block. `None` on a witness.
    pub da_head: Option<Recipient<GetDaHead>>,
    /// Notifies the supervisor that this node's clock is the outlier.
    pub health: Recipient<ClockHealthChanged>,
}

impl Links {
    /// Creates the links.
    #[must_use]
    pub const fn new(
        read_clocks: Recipient<ReadClocks>,
        da_head: Option<Recipient<GetDaHead>>,
        health: Recipient<ClockHealthChanged>,
    ) -> Self {
        Self { read_clocks, da_head, health }
    }
}

/// The state of the comparison with other clocks. Moments are values of [`World::elapsed`].
#[derive(Debug)]
pub(super) struct Comparison {
    links: Links,
    world: World,
    reader: Reader,
    da_block_time: Duration,
    /// The start of the current inquiry, or of the next routine one.
    inquiry_at: Duration,
    is_reading: bool,
    da: DaClock,
    /// The executor's request, and the moment of its arrival.
    waiter: Option<(oneshot::Sender<()>, Duration)>,
    /// The last verdict, unless the clock has been set since.
    verdict: ClockVerdict,
    /// A disputing clock's time minus this node's, in seconds.
    dispute: Option<f64>,
    /// The tip's time minus this node's, in seconds, when production began without a second opinion.
    unconfirmed_step: Option<f64>,
    outlier_rounds: u32,
}

/// The replies of one round.
struct Round {
    members: Vec<ClockReading>,
    members_at: Duration,
    da: Option<(DaHead, Duration)>,
}

impl Comparison {
    pub(super) const fn is_confirmed(&self) -> bool {
        self.verdict.is_confirmed
    }

    /// Returns the difference to alert on, in seconds.
    pub(super) fn doubt(&self) -> Option<f64> {
        self.dispute.or(self.unconfirmed_step)
    }

    /// Applies a round's verdict. Returns whether the inquiry is complete.
    fn end_round(&mut self, Round { mut members, members_at, da }: Round) -> bool {
        let own = self.world.wall();
        let now = self.world.elapsed();
        let tip = last_time(&self.reader);
        members
            .iter_mut()
            .for_each(|reading| reading.wall = reading.wall.plus(now.saturating_sub(members_at)));
        if let Some((head, at)) = da {
            self.da.observe(head, at);
        }
        let tolerance = self.world.limit().max(MAX_READING_ERROR);
        let da_lag = MAX_UNCHECKED_STEP + self.da_block_time * 2;
        let verdict =
            Clocks { own, members: &members, da: self.da.time(now), tip, tolerance, da_lag }.verdict();
        let time = verdict.and_then(|verdict| verdict.correction).unwrap_or(own);
        // Even a head that stands still proves that its time has passed.
        let has_passed = self.da.head_time().is_some_and(|head| time <= head.plus(da_lag));
        let awaits_da = !has_passed && self.may_hear_from_da(now);
        if awaits_da && time > tip.plus(MAX_UNCHECKED_STEP) {
            return false;
        }
        // A tie goes to the slower clock. If the head fits this node's clock, DA is about to break the tie.
        let loses_tie = verdict.is_some_and(|verdict| verdict.correction.is_some() && !verdict.is_confirmed);
        let fits_head =
            self.da.head_time().is_some_and(|head| head <= own.plus(tolerance) && own <= head.plus(da_lag));
        if loses_tie && fits_head && self.world.is_steady() && self.may_hear_from_da(now) {
            return false;
        }
        self.apply(verdict, own);
        if has_passed || self.verdict.is_confirmed || self.verdict.correction.is_some() {
            self.waiter = None;
            self.unconfirmed_step = None;
        } else if self.waiter.take_if(|(_, since)| now >= *since + REPLY_PATIENCE).is_some() {
            self.unconfirmed_step = Some(seconds_from(own, tip));
        }
        let is_behind_da = self.da.head_time().is_some_and(|head| head > own.plus(tolerance));
        !awaits_da
            && !is_behind_da
            && self.waiter.is_none()
            && self.doubt().is_none()
            && self.world.is_steady()
    }

    /// Returns whether the DA layer shows no time yet, but may do so soon.
    fn may_hear_from_da(&self, now: Duration) -> bool {
        let patience = match self.da.head_time() {
            None => REPLY_PATIENCE,
            Some(Timestamp(0)) => Duration::ZERO,
            Some(_) => (REPLY_PATIENCE + self.da_block_time * 3).min(MAX_DA_PATIENCE),
        };
        self.links.da_head.is_some() && self.da.time(now).is_none() && now < self.inquiry_at + patience
    }

    fn apply(&mut self, verdict: Option<ClockVerdict>, own: Timestamp) {
        if let Some(verdict) = verdict {
            self.world.correct(verdict.correction);
            if verdict.is_confirmed {
                self.world.confirm();
            }
            self.dispute = verdict.correction.or(verdict.da_dissent).map(|time| seconds_from(own, time));
            self.verdict = verdict;
        } else if self.verdict.correction.is_some() == self.world.is_steady() {
            // An overruled clock has been set, or a confirmed one has jumped.
            self.verdict = ClockVerdict::default();
            self.dispute = None;
        }
        let was_reported = self.outlier_rounds >= ROUNDS_TO_HAND_OVER;
        self.outlier_rounds = if self.verdict.is_outlier { self.outlier_rounds.saturating_add(1) } else { 0 };
        if was_reported != (self.outlier_rounds >= ROUNDS_TO_HAND_OVER) {
            let dispute = if was_reported { None } else { self.dispute };
            let reason = dispute.map(|seconds| {
                let error = if seconds < 0.0 { "fast" } else { "slow" };
                format!("this node's clock is {:.0} s {error}: correct it", seconds.abs())
            });
            self.links.health.do_send(ClockHealthChanged::new(reason));
        }
    }
}

impl Timekeeper {
    /// Enables the comparison with the other members and the DA layer, unless the world tolerates any clock.
    #[must_use]
    pub fn comparing(self, links: Links, reader: Reader, da_block_time: Duration) -> Self {
        let world = self.world.clone();
        world.allow(reader.tip().time);
        if world.limit() == Duration::MAX || planted(Mutation::NoSecondOpinion) {
            return self;
        }
        let is_far = world.wall().distance(last_time(&reader)) > MAX_UNCHECKED_STEP;
        let comparison = Comparison {
            inquiry_at: world.elapsed() + if is_far { Duration::ZERO } else { ROUTINE_INTERVAL },
            links,
            world,
            reader,
            da_block_time,
            is_reading: false,
            da: DaClock::default(),
            waiter: None,
            verdict: ClockVerdict::default(),
            dispute: None,
            unconfirmed_step: None,
            outlier_rounds: 0,
        };
        Self { comparison: Some(comparison), ..self }
    }

    /// Starts a round if an inquiry is due or in progress.
    pub(super) fn begin_round(&mut self, ctx: &mut Context<Self>) {
        let Some(comparison) = self.comparison.as_mut().filter(|comparison| !comparison.is_reading) else {
            return;
        };
        let world = &self.world;
        let now = self.world.elapsed();
        let differs =
            self.following.time(now).is_some_and(|chain| chain.distance(world.wall()) > world.limit());
        if differs || !world.is_steady() || comparison.waiter.is_some() {
            comparison.inquiry_at = comparison.inquiry_at.min(now);
        }
        if now < comparison.inquiry_at {
            return;
        }
        comparison.is_reading = true;
        let round = read(comparison.links.clone(), world.clone());
        ctx.spawn(round.into_actor(self).map(|round, this, _| {
            let Some(comparison) = &mut this.comparison else { return };
            comparison.is_reading = false;
            if comparison.end_round(round) {
                comparison.inquiry_at = this.world.elapsed() + ROUTINE_INTERVAL;
                comparison.da = DaClock::default();
            }
        }));
    }
}

impl Handler<CheckClock> for Timekeeper {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: CheckClock, ctx: &mut Context<Self>) -> Self::Result {
        let (waiter, checked) = oneshot::channel();
        if let Some(comparison) = self.comparison.as_mut().filter(|comparison| !comparison.is_confirmed()) {
            comparison.waiter = Some((waiter, self.world.elapsed()));
            self.begin_round(ctx);
        }
        // The check ends when the sender is dropped.
        Box::pin(async move { checked.await.unwrap_or_default() })
    }
}

async fn read(links: Links, world: World) -> Round {
    let members = async {
        let began = world.elapsed();
        let readings = links.read_clocks.send(ReadClocks).timeout(MAX_READING_ERROR).await;
        // A suspended process can receive old readings without a timeout.
        let at = world.elapsed();
        match readings {
            Ok(readings) if at <= began + MAX_READING_ERROR => (readings, at),
            _ => (Vec::new(), at),
        }
    };
    let da = async {
        let head = links.da_head.as_ref()?.send(GetDaHead).timeout(DA_TIMEOUT).await.ok()?.ok()?;
        Some((head, world.elapsed()))
    };
    let ((members, members_at), da) = join(members, da).await;
    Round { members, members_at, da }
}

/// Returns the time of the tip, or of the genesis before the first block.
fn last_time(reader: &Reader) -> Timestamp {
    reader.tip().time.max(reader.genesis().start_time)
}

fn seconds_from(from: Timestamp, to: Timestamp) -> f64 {
    from.distance(to).as_secs_f64() * if to < from { -1.0 } else { 1.0 }
}
