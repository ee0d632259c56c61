//! Finds out whether this member is too slow for the block time by its own fault (ADR 67).
//!
//! ```text
//! times of each step -> means of the last rounds -> long against the block time? -> long against the others'? -> Slow
//! ```
//!
//! Load slows all members alike, and so gives none of them a reason. A member whose steps are short sends nothing.

use std::collections::VecDeque;
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, MessageResult, Recipient, WrapFuture};
use baton_messages::pace::{GetStepTimes, Step, StepTimed, StepTimes, SurveyStepTimes};
use baton_messages::reason::Kind;
use baton_messages::types::Height;
use tracing::debug;

use super::Supervisor;
use super::peers::{Moment, Times};

/// Duration of a round, unless the block time is longer.
const MIN_ROUND: Duration = Duration::from_secs(1);
/// Number of consecutive rounds in which a step must be slow. Rounds without that step do not count.
const ROUNDS: usize = 5;
/// Number of rounds without a step after which its times give no reason. It spans two probes of an idle Vault key.
const MAX_IDLE_ROUNDS: u32 = 30;
/// Shorter times are scheduling noise, whatever the block time.
const MIN_SLOW_STEP: Duration = Duration::from_millis(20);
/// The ratios to the other members' time at which the reason begins and ends.
const BEGIN_RATIO: u32 = 4;
const END_RATIO: u32 = 2;
/// Number of observed tips from which a leader judges its block rate.
const RATE_WINDOW: usize = 16;
/// Number of rounds for which the successor of a slow leader must keep the pace, before that leader's reason can end.
/// Otherwise a load that follows the leader would chase the lead around.
const HOLD_ROUNDS: u32 = 15;
/// Number of rounds after which that reason can end, although the successor is slow too.
const MAX_HOLD_ROUNDS: u32 = 600;

/// The times of one step.
#[derive(Debug, Default)]
struct Series {
    /// Sum and number of the times in this round.
    current: (Duration, u32),
    means: VecDeque<Duration>,
    /// Number of rounds since the last time.
    idle_rounds: u32,
}

impl Series {
    fn end_round(&mut self) {
        let (sum, count) = std::mem::take(&mut self.current);
        self.idle_rounds = if count == 0 { self.idle_rounds.saturating_add(1) } else { 0 };
        self.means.extend(sum.checked_div(count));
        if self.means.len() > ROUNDS {
            self.means.pop_front();
        }
    }

    /// Returns an estimate that rises only once the step has been slow in every round.
    fn low(&self) -> Option<Duration> {
        if self.means.len() == ROUNDS { self.means.iter().copied().min() } else { None }
    }

    /// Returns an estimate that rises at once. It never expires, or a step that only leaders take would look fast on
    /// every follower.
    fn high(&self) -> Option<Duration> {
        let mean = self.means.iter().sum::<Duration>() / ROUNDS as u32;
        self.means.back().map(|last| mean.max(*last))
    }
}

/// This member's measurements, and their comparison with the others'.
#[derive(Debug, Default)]
struct StepWatch {
    block_time: Duration,
    raft: Times,
    series: [Series; Step::ALL.len()],
    /// The total time for which this node has owed a block.
    due_for: Duration,
    /// This leader's recent tips, each with `due_for` at that time.
    tips: VecDeque<(Height, Duration)>,
    slow: Option<Step>,
}

impl StepWatch {
    fn record(&mut self, step: Step, took: Duration) {
        let (sum, count) = &mut self.series[step as usize].current;
        *sum += took;
        *count += 1;
    }

    /// Records a leader's tip, and the further time for which a block was due.
    fn produced(&mut self, tip: Height, due_for: Duration) {
        self.due_for += due_for;
        if self.tips.back().is_none_or(|(last, _)| *last < tip) {
            self.tips.push_back((tip, self.due_for));
        }
        if self.tips.len() > RATE_WINDOW {
            self.tips.pop_front();
        }
    }

    /// Returns whether this leader's blocks take a tenth longer than they should.
    fn is_late(&self) -> bool {
        let Some(((first, from), (last, to))) = self.tips.front().zip(self.tips.back()) else { return false };
        self.tips.len() >= ROUNDS && *to - *from > self.block_time.mul_f64(1.1 * (last.0 - first.0) as f64)
    }

    fn times(&self) -> StepTimes {
        let high = |step: Step| self.series[step as usize].high();
        StepTimes::new(|step| match step {
            // A follower seldom writes its guard, which is usually on the store's disk.
            Step::Guard => high(step).max(high(Step::Disk)),
            // A local key is not timed.
            Step::Signer => high(step).or(Some(Duration::ZERO)),
            _ => high(step),
        })
    }

    /// Returns the steps that are long enough to matter. A late leader may take a step several times per block.
    fn suspects(&self) -> impl Iterator<Item = (Step, Duration)> + '_ {
        Step::ALL.iter().filter_map(|&step| {
            let series = &self.series[step as usize];
            let is_known = self.slow == Some(step);
            if series.idle_rounds >= MAX_IDLE_ROUNDS {
                return None;
            }
            let time = if is_known { *series.means.back()? } else { series.low()? };
            let is_strict = is_known || self.is_late();
            let limit = if is_strict { self.block_time / 8 } else { self.block_time };
            // A vote must be synced within an election, and a heartbeat acknowledged within one interval.
            let for_raft =
                |timeout: Duration| limit.min(timeout * 3 / 4 / if is_known { END_RATIO } else { 1 });
            let limit = match step {
                Step::Disk => for_raft(self.raft.election_min),
                // Distance never recovers, so a healthy distant voter must be below this limit.
                Step::Link if is_strict => self.block_time.min(self.raft.heartbeat) / 2,
                Step::Link => for_raft(self.raft.heartbeat),
                _ => limit,
            };
            (time >= limit.max(MIN_SLOW_STEP)).then_some((step, time))
        })
    }

    /// Compares with the other members, and returns the text of the reason.
    fn compare(&mut self, others: &[StepTimes]) -> Option<String> {
        let found = self.suspects().find_map(|(step, own)| {
            let mut times: Vec<_> = others.iter().filter_map(|times| times.of(step)).collect();
            times.sort_unstable();
            // One fast member cures a late leader. A follower must be slow even among followers.
            let (index, ratio) = match (self.slow == Some(step), self.is_late()) {
                (true, _) => (0, END_RATIO),
                (false, true) => (0, BEGIN_RATIO),
                (false, false) => (times.len() / 2, BEGIN_RATIO),
            };
            let other = times.get(index).filter(|other| **other <= own / ratio)?;
            Some((step, own.as_millis(), other.as_millis()))
        });
        self.slow = found.map(|(step, ..)| step);
        found.map(|(step, own, other)| {
            format!("{} takes {own} ms, and {other} ms on another member", step.subject())
        })
    }
}

/// The supervisor's state for the comparison.
pub(super) struct SpeedCheck {
    watch: StepWatch,
    survey: Recipient<SurveyStepTimes>,
    /// The store's number of syncs at the last tick, and the time of that tick.
    last_tick: (u64, Moment),
    next_round: Moment,
    is_surveying: bool,
    /// The last times at which this node, and any member, was a slow leader.
    slow_leader: Option<(Moment, Moment)>,
}

baton_ports::debug_with!(SpeedCheck { watch });

impl SpeedCheck {
    pub(super) fn new(block_time: Duration, raft: Times, survey: Recipient<SurveyStepTimes>) -> Self {
        Self {
            watch: StepWatch { block_time, raft, ..StepWatch::default() },
            survey,
            last_tick: (0, Moment::ZERO),
            next_round: Moment::ZERO,
            is_surveying: false,
            slow_leader: None,
        }
    }

    fn round(&self) -> Duration {
        self.watch.block_time.max(MIN_ROUND)
    }

    fn is_held(&self, now: Moment) -> bool {
        self.slow_leader.is_some_and(|(own, any)| {
            now < own + self.round() * MAX_HOLD_ROUNDS && now < any + self.round() * HOLD_ROUNDS
        })
    }
}

impl Supervisor {
    pub(super) fn review_pace(&mut self, ctx: &mut Context<Self>) {
        let now = self.now();
        let leads = self.leads().is_some();
        let pace = &mut self.pace;
        let stats = self.sources.reader.stats();
        let (syncs, ticked_at) = std::mem::replace(&mut pace.last_tick, (stats.fsyncs, now));
        if stats.fsyncs != syncs {
            pace.watch.record(Step::Disk, stats.last_fsync);
        }
        let is_due = self.producers.is_block_due() && self.plan.pause().is_none();
        if leads {
            pace.watch.produced(self.plan.tip(), if is_due { now - ticked_at } else { Duration::ZERO })
        } else {
            pace.watch.tips.clear();
        }
        if now < pace.next_round {
            return;
        }
        pace.next_round = now + pace.round();
        pace.watch.series.iter_mut().for_each(Series::end_round);
        if pace.watch.suspects().next().is_none() {
            self.end_survey(&[], ctx);
        } else if !std::mem::replace(&mut pace.is_surveying, true) {
            let survey = pace.survey.send(SurveyStepTimes::default()).timeout(self.config.reply_within);
            ctx.spawn(survey.into_actor(self).map(|others, this, ctx| {
                this.pace.is_surveying = false;
                // Without a reply, keep the last verdict.
                if let Some(others) = others.ok().filter(|others| !others.is_empty()) {
                    debug!(own = ?this.pace, ?others, "compared the times of steps");
                    this.end_survey(&others, ctx);
                }
            }));
        }
    }

    fn end_survey(&mut self, others: &[StepTimes], ctx: &mut Context<Self>) {
        let now = self.now();
        let leads = self.leads().is_some();
        let pace = &mut self.pace;
        let text = pace.watch.compare(others);
        let leader = self.role.leader().and_then(|leader| self.peers.recent(leader, now, pace.round()));
        let is_shared = leader.is_some_and(|report| report.kinds().any(|kind| kind == Kind::Slow));
        if leads {
            pace.slow_leader = text.is_some().then_some((now, now));
        } else if !pace.is_held(now) {
            pace.slow_leader = None;
        } else if is_shared {
            pace.slow_leader = pace.slow_leader.map(|(own, _)| (own, now));
        }
        if text.is_some() || pace.slow_leader.is_none() {
            self.set_reasons(Kind::Slow, text, ctx);
        }
    }
}

impl Handler<StepTimed> for Supervisor {
    type Result = ();

    fn handle(&mut self, timed: StepTimed, _: &mut Context<Self>) {
        self.pace.watch.record(timed.step, timed.took);
    }
}

impl Handler<GetStepTimes> for Supervisor {
    type Result = MessageResult<GetStepTimes>;

    fn handle(&mut self, _: GetStepTimes, _: &mut Context<Self>) -> Self::Result {
        MessageResult(self.pace.watch.times())
    }
}

#[cfg(test)]
mod tests {
    use super::super::peers::tests::at;
    use super::*;

    #[test]
    fn a_step_is_slow_if_it_lasts_matters_and_is_this_members() {
        for (own, block_gap, others, is_slow) in [
            ([40; 5], 150, [5, 40], true),
            ([40; 5], 100, [5, 5], false),
            ([40; 5], 150, [11, 40], false),
            ([15; 5], 150, [0, 0], false),
            ([900, 900, 5, 900, 900], 900, [5, 5], false),
            // A follower owes no blocks.
            ([100; 5], 0, [5, 25], true),
            ([100; 5], 0, [5, 90], false),
        ] {
            let mut watch = StepWatch { block_time: at(100), ..StepWatch::default() };
            for (height, time) in (1..).zip(own) {
                watch.record(Step::Disk, at(time));
                watch.produced(Height(height), at(block_gap));
                watch.series.iter_mut().for_each(Series::end_round);
            }
            let verdict = watch.compare(&others.map(|time| StepTimes::new(|_| Some(at(time)))));
            assert_eq!(verdict.is_some(), is_slow, "{own:?} {block_gap} {others:?}");
        }
    }

    /// Runs rounds in which a step takes `ms`, and 1 ms on the other members. Returns whether the member is slow.
    fn is_slow_after(watch: &mut StepWatch, step: Step, ms: Option<u64>, rounds: u32) -> bool {
        for _ in 0..rounds {
            if let Some(ms) = ms {
                watch.record(step, at(ms));
            }
            watch.series.iter_mut().for_each(Series::end_round);
            watch.compare(&[StepTimes::new(|_| Some(at(1)))]);
        }
        watch.slow.is_some()
    }

    fn calm_watch() -> StepWatch {
        StepWatch {
            block_time: at(250),
            raft: Times { heartbeat: at(150), ..Times::default() },
            ..StepWatch::default()
        }
    }

    #[test]
    fn a_reason_ends_with_the_first_good_time() {
        for (step, ms, stays) in [
            (Step::Link, 40, false),
            (Step::Link, 80, true),
            (Step::Signer, 5, false),
            (Step::Signer, 40, true),
        ] {
            let mut watch = calm_watch();
            assert!(is_slow_after(&mut watch, step, Some(900), 5));
            assert_eq!(is_slow_after(&mut watch, step, Some(ms), 1), stays, "{step:?} {ms}");
        }
    }

    #[test]
    fn late_blocks_are_not_blamed_on_a_moderate_distance() {
        for (ms, is_slow) in [(40, false), (80, true)] {
            let mut watch = calm_watch();
            (1..=5).for_each(|height| watch.produced(Height(height), at(400)));
            assert_eq!(is_slow_after(&mut watch, Step::Link, Some(ms), 5), is_slow, "{ms}");
        }
    }

    #[test]
    fn old_times_give_no_reason_but_are_still_reported() {
        let mut watch = calm_watch();
        assert!(is_slow_after(&mut watch, Step::Engine, Some(900), 5));
        assert!(is_slow_after(&mut watch, Step::Engine, None, MAX_IDLE_ROUNDS - 1));
        assert!(!is_slow_after(&mut watch, Step::Engine, None, 1));
        assert_eq!(watch.times().of(Step::Engine), Some(at(900)));
        assert!(is_slow_after(&mut watch, Step::Engine, Some(900), 1), "the cause has stayed");
    }
}
