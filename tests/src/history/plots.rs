//! Plots: sequences of faults in which a node misses a change, and must take over right afterwards.
//!
//! Independent faults rarely fall into that order. Like the aims, plots follow from the seed.

use super::deeds::Action;
use super::draw::{SPAN_MS, SeededRng};
use super::drive::Driver;
use super::{DaFault, FullDeed, History, Left, RecordDeed, What, Who};
use crate::vote_store::RecordFault;

/// Deeds, each with its delay from the beginning of the plot.
type Plot = Vec<(u64, What)>;

impl Driver {
    pub(super) fn plan_plots(&mut self, history: &History) {
        let rng = &mut SeededRng::new(history.seed ^ 0x706c_6f74);
        let mut plots = vec![];
        if self.voters > 1 && rng.percent(40) {
            plots.push(absent_heir(Who::Node(rng.index(self.voters)), rng));
        }
        if self.cluster.vote_store().is_some() {
            plots.extend((0..rng.below(3)).map(|_| contested_record(rng)));
        }
        for plot in plots {
            self.begin_plot(rng.between(SPAN_MS / 10, SPAN_MS * 3 / 4), plot);
        }
    }

    /// Keeps the last blocks of a key from DA, and lets another member and a restarted full node meet them.
    pub(super) fn plot_rotation(&mut self) {
        let rng = &mut self.aims.rng;
        let plot = vec![
            (0, What::Da { fault: DaFault::Away, for_ms: 3_000 }),
            (rng.below(100), What::Full(FullDeed::Crash { left: Left::All, down_ms: 200 })),
            (rng.between(300, 900), What::Transfer { to: Who::Node(1) }),
        ];
        self.begin_plot(0, plot);
    }

    fn begin_plot(&mut self, in_ms: u64, plot: Plot) {
        for (after_ms, what) in plot {
            self.schedule(in_ms + after_ms, Action::Deed(what));
        }
    }
}

/// A member is away, often until the log is compacted. It gets the leadership while it catches up.
fn absent_heir(heir: Who, rng: &mut SeededRng) -> Plot {
    let away_ms = rng.pick(&[400, 1_500, 3_000]);
    let absence = if rng.percent(50) {
        What::Crash { node: heir, left: Left::All, down_ms: away_ms }
    } else {
        What::Partition { away: vec![heir], for_ms: away_ms }
    };
    let mut plot = vec![(0, absence), (away_ms / 2, What::Broadcast { apart_ms: away_ms / 2 })];
    plot.extend([30, 90, 200].map(|after_ms| (away_ms + after_ms, What::Transfer { to: heir })));
    plot
}

/// The machines lose each other. The leader reaches the record late, or again after the other has won it.
fn contested_record(rng: &mut SeededRng) -> Plot {
    let fault = rng.pick(&[RecordFault::Away, RecordFault::Slow(450), RecordFault::Late(900)]);
    let outage = RecordDeed::Fault { node: Some(Who::Leader), fault, for_ms: rng.between(300, 2_500) };
    let mut plot = vec![(0, What::Apart { for_ms: 3_500 })];
    plot.push(match rng.below(4) {
        0 => (0, What::Freeze { node: Who::Leader, for_ms: 2_500 }),
        1 => (0, What::Blackout { left: Left::All, down_ms: 50, apart_ms: 0 }),
        _ => (0, What::Record(outage)),
    });
    plot
}
