//! Checks that the chain's time stays the real time while clocks are hours off (A19).

use baton_messages::clock::MAX_UNCHECKED_STEP;
use baton_messages::types::Timestamp;

use super::draw::SeededRng;
use super::drive::{Driver, millis};
use super::recovery::CATCH_UP_MS;
use super::{History, Left, What, Who};
use crate::node::START;

/// Percentage of the histories that run `clock_trial`.
const TRIAL_PERCENT: u64 = 20;
/// Maximum error of a tip that has the real time.
const ON_TIME_MS: i64 = 2_000;
/// Maximum lead of the chain after a jump: the tolerated drift, and double speed until the verdict.
const MAX_LEAD_MS: i64 = 10_000;
/// Duration of the trial's fault, in DA blocks. It covers the verdict and the decay of the lead.
const FAULT_DA_BLOCKS: u64 = 24;
const DA_BLOCK_MS: u64 = 500;

impl Driver {
    /// Returns the time of the newest block minus the real time.
    fn lead_ms(&self) -> i64 {
        let tips = (0..self.cluster.len()).map(|index| self.cluster.host(index).tip().time);
        let chain = millis(tips.fold(START, Timestamp::max).distance(START));
        chain.cast_signed() - self.now_ms().cast_signed()
    }

    /// Checks the chain's time after the faults. It never stays behind, and one wrong clock among three voters
    /// does not move it far ahead.
    pub(super) fn check_chain_time(&mut self, history: &History) {
        if self.is_adjusted {
            return;
        }
        self.wait("A19: the chain's time stays behind", CATCH_UP_MS, |drive| drive.lead_ms() > -ON_TIME_MS);
        let deeds = || history.deeds.iter().map(|deed| &deed.what);
        let mut wrong: Vec<Who> = deeds()
            .filter_map(|what| if let What::Clock { node, .. } = what { Some(*node) } else { None })
            .collect();
        wrong.dedup();
        let has_peers = history.shape.voters >= 3 && !deeds().any(|what| matches!(what, What::Remove { .. }));
        if wrong.is_empty() || (has_peers && matches!(wrong[..], [Who::Node(_)])) {
            let lead = self.lead_ms();
            assert!(lead <= millis(MAX_UNCHECKED_STEP).cast_signed(), "A19: the chain is {lead} ms ahead");
        }
    }

    /// Moves clocks by hours, while the nodes run or while they are down. If the DA layer shows the time, all
    /// clocks may be wrong. Otherwise only the leader's is.
    pub(super) fn clock_trial(&mut self, history: &History) {
        let mut rng = SeededRng::new(history.seed ^ 0x636c_6f63_6d00);
        if !rng.percent(TRIAL_PERCENT) || self.is_adjusted || self.lead_ms().abs() > ON_TIME_MS {
            return;
        }
        let Some(leader) = self.cluster.leader() else { return };
        let (up, is_alone) = (Vec::from_iter(self.cluster.up()), self.voters_up().len() == 1);
        // Additional DA blocks would shorten the deadlines of forced transactions.
        let has_da_time = history.shape.forced_ms == 0 && (rng.percent(50) || is_alone);
        if is_alone && !has_da_time {
            return;
        }
        let wrong = if has_da_time && rng.percent(50) { up.clone() } else { vec![leader] };
        let hands_over = wrong.len() == 1 && self.successor(leader).is_some();
        let by_ms = (1 + rng.below(24)).cast_signed() * if rng.percent(60) { 3_600_000 } else { -3_600_000 };
        if rng.percent(50) {
            up.iter().for_each(|index| self.crash(*index, Left::All, 100, "the clock is wrong at boot"));
        }
        wrong.iter().for_each(|index| self.cluster.jump_clock(*index, by_ms));
        let fault = format!("the clocks of {wrong:?} are off by {by_ms} ms");
        self.keep_time(FAULT_DA_BLOCKS, has_da_time, &format!("while {fault}"));
        assert!(!hands_over || self.cluster.leader() != Some(leader), "A19: n{leader} leads while {fault}");
        self.cluster.set_clocks();
        self.keep_time(FAULT_DA_BLOCKS / 4, has_da_time, &format!("after {fault}"));
        for index in self.voters_up() {
            assert!(self.is_eligible_or_witness(index), "A19: n{index} is not eligible after {fault}");
        }
    }

    /// Advances time. The chain must never be far ahead, and must be on time in the end.
    fn keep_time(&mut self, da_blocks: u64, has_da_time: bool, when: &str) {
        for _ in 0..da_blocks {
            if has_da_time {
                self.cluster.ledger().make_block_at(START.plus(self.cluster.elapsed()));
            }
            self.pass(DA_BLOCK_MS);
            assert!(self.lead_ms() <= MAX_LEAD_MS, "A19: the chain is {} ms ahead {when}", self.lead_ms());
        }
        assert!(self.lead_ms().abs() <= ON_TIME_MS, "A19: the chain is off by {} ms {when}", self.lead_ms());
    }
}
