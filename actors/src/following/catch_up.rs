//! Tracks the progress of a catch-up: remaining blocks, sync rate and estimated time to completion.

use std::time::Duration;

use baton_messages::follow::{CatchUpView, DaRead};
use baton_messages::types::Height;
use baton_ports::health::CAUGHT_UP_DA_LAG;

/// Maximum number of missing blocks at which the node counts as caught up.
const CAUGHT_UP_LAG: u64 = 3;
/// Number of missing blocks that starts a catch-up immediately, without waiting for the periodic update.
const FAR_BEHIND_LAG: u64 = 100;

/// Approximate time window over which the rate is measured.
const WINDOW: Duration = Duration::from_secs(10);

/// A sample of the sync position.
#[derive(Clone, Copy, Debug)]
struct Mark {
    at: Duration,
    tip: Height,
    da: u64,
}

#[derive(Debug, Default)]
pub(crate) struct CatchUp {
    began: Option<Mark>,
    /// The starts of the previous and the current rate window.
    marks: Option<(Mark, Mark)>,
    view: Option<CatchUpView>,
}

/// A transition of the catch-up state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    None,
    Began,
    /// The catch-up finished. Contains the number of synced blocks and the elapsed time.
    Done(u64, Duration),
}

impl Change {
    /// Returns the rate of a finished catch-up, in blocks per second.
    #[must_use]
    pub(crate) fn rate(blocks: u64, spent: Duration) -> u64 {
        to_whole(as_float(blocks) / spent.as_secs_f64().max(0.001))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trigger {
    /// The periodic update. A node that is still behind at this point starts a catch-up.
    Now,
    /// Blocks were received or stored. Such an update starts a catch-up only if the node is far behind. A
    /// small lag is normal at this moment, because a single DA block can deliver many blocks at once.
    Meanwhile,
}

impl CatchUp {
    /// Updates the tracker with the node's current position. `now` is the time since any fixed instant.
    pub(crate) fn look(
        &mut self,
        trigger: Trigger,
        now: Duration,
        (tip, highest): (Height, Height),
        read: Option<DaRead>,
    ) -> Change {
        let blocks_left = highest.0.saturating_sub(tip.0);
        let da_left = read.map_or(0, |read| read.head.0.saturating_add(1).saturating_sub(read.next.0));
        let mark = Mark { at: now, tip, da: read.map_or(0, |read| read.next.0) };
        if blocks_left <= CAUGHT_UP_LAG && da_left <= CAUGHT_UP_DA_LAG {
            self.view = None;
            self.marks = None;
            let done =
                |began: Mark| Change::Done(tip.0.saturating_sub(began.tip.0), now.saturating_sub(began.at));
            return self.began.take().map_or(Change::None, done);
        }
        if self.began.is_none() && trigger == Trigger::Meanwhile && blocks_left < FAR_BEHIND_LAG {
            return Change::None;
        }
        let change = if self.began.is_none() { Change::Began } else { Change::None };
        self.began.get_or_insert(mark);
        let (older, newer) = self.marks.get_or_insert((mark, mark));
        if now.saturating_sub(newer.at) >= WINDOW {
            *older = *newer;
            *newer = mark;
        }
        let since = *older;
        let spent = now.saturating_sub(since.at).as_secs_f64();
        let per_second = |done: u64| if spent > 0.0 { as_float(done) / spent } else { 0.0 };
        let blocks = per_second(tip.0 - since.tip.0.min(tip.0));
        let da = per_second(mark.da.saturating_sub(since.da));
        // Estimate the remaining time from the missing blocks and from the unread DA heights, and use the
        // longer estimate. The DA estimate alone is unreliable, because a reread rewinds the DA position. The
        // block estimate alone is incomplete, because unread DA heights contain an unknown number of blocks.
        let lasts = |left: u64, rate: f64| match left {
            0 => Some(0.0),
            _ if rate <= 0.0 => None,
            left => Some(as_float(left) / rate),
        };
        let seconds = lasts(blocks_left, blocks).zip(lasts(da_left, da)).map(|(one, other)| one.max(other));
        self.view = Some(CatchUpView {
            blocks_left,
            da_left,
            milliblocks_per_second: to_whole(blocks * 1000.0),
            seconds_left: seconds.map(to_whole),
        });
        change
    }

    /// Leaves the blocks up to a snapshot out of the rate and of the time left.
    pub(crate) fn skip_to(&mut self, tip: Height) {
        self.marks = None;
        if let Some(began) = &mut self.began {
            began.tip = tip;
        }
    }

    /// Returns whether a catch-up is in progress.
    #[must_use]
    pub(crate) const fn is_on(&self) -> bool {
        self.began.is_some()
    }

    /// Returns the remaining work, or `None` if the node has caught up.
    #[must_use]
    pub(crate) const fn view(&self) -> Option<CatchUpView> {
        self.view
    }
}

fn as_float(count: u64) -> f64 {
    u32::try_from(count).map_or(f64::from(u32::MAX), f64::from)
}

fn to_whole(number: f64) -> u64 {
    Duration::try_from_secs_f64(number).map_or(u64::MAX, |duration| duration.as_secs())
}

#[cfg(test)]
mod tests {
    use baton_messages::types::DaHeight;

    use super::*;

    fn second(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn the_remaining_time_is_estimated_from_the_recent_rate() {
        let mut catch_up = CatchUp::default();
        let mut update = |seconds, tip| {
            let change = catch_up.look(Trigger::Now, second(seconds), (Height(tip), Height(1000)), None);
            (change, catch_up.view())
        };
        let (began, view) = update(0, 0);
        assert_eq!(began, Change::Began);
        assert_eq!(view.and_then(|view| view.seconds_left), None, "nothing is known yet");
        let (change, view) = update(2, 200);
        assert_eq!(change, Change::None);
        let view = view.expect("it is behind");
        assert_eq!((view.blocks_left, view.milliblocks_per_second), (800, 100_000));
        assert_eq!(view.seconds_left, Some(8));
        // After a slowdown, the earlier rate drops out of the window.
        let views = [(12, 210), (22, 220), (32, 230)].map(|(at, tip)| update(at, tip).1);
        assert_eq!(views[2].expect("behind").milliblocks_per_second, 1_000);
        assert_eq!(update(40, 999), (Change::Done(999, second(40)), None));
        assert_eq!(update(41, 1000), (Change::None, None));
        assert_eq!((Change::rate(999, second(40)), Change::rate(500, Duration::ZERO)), (24, 500_000));
    }

    #[test]
    fn the_blocks_below_a_snapshot_do_not_count() {
        let mut catch_up = CatchUp::default();
        let at = |tip| (Height(tip), Height(1_000));
        catch_up.look(Trigger::Now, second(0), at(0), None);
        catch_up.skip_to(Height(900));
        catch_up.look(Trigger::Now, second(1), at(900), None);
        catch_up.look(Trigger::Now, second(2), at(910), None);
        assert_eq!(catch_up.view().and_then(|view| view.seconds_left), Some(9));
        assert_eq!(catch_up.look(Trigger::Now, second(11), at(1_000), None), Change::Done(100, second(11)));
    }

    #[test]
    fn a_catch_up_between_two_periodic_updates_is_still_reported() {
        let mut catch_up = CatchUp::default();
        let mut update = |milliseconds, tip, highest| {
            let now = Duration::from_millis(milliseconds);
            catch_up.look(Trigger::Meanwhile, now, (Height(tip), Height(highest)), None)
        };
        assert_eq!(update(0, 0, 99), Change::None, "a DA block brings as many");
        assert_eq!(update(1, 0, 1_000), Change::Began);
        assert_eq!(update(2, 980, 1_000), Change::None, "it is not over before it is level");
        let took = Duration::from_millis(699);
        assert_eq!(update(700, 997, 1_000), Change::Done(997, took), "between two looks of a second");
    }

    #[test]
    fn the_estimate_covers_unread_da_heights_and_uses_the_longer_time() {
        let read =
            |next, head| Some(DaRead { next: DaHeight(next), head: DaHeight(head), strict_from: None });
        let mut catch_up = CatchUp::default();
        catch_up.look(Trigger::Now, second(0), (Height(0), Height(0)), read(1, 100));
        catch_up.look(Trigger::Now, second(10), (Height(50), Height(50)), read(11, 100));
        let view = catch_up.view().expect("DA is unread");
        assert_eq!((view.blocks_left, view.da_left, view.seconds_left), (0, 90, Some(90)));
        assert_eq!(
            catch_up.look(Trigger::Now, second(11), (Height(50), Height(50)), read(99, 100)),
            Change::Done(50, second(11))
        );
    }
}
