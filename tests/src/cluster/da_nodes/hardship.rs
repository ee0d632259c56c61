//! Lasting conditions under which a submission fails again unless its retry differs.

use std::rc::Rc;

use baton_messages::types::DaHeight;
use baton_wiring::wiring::Wiring;

use super::{BLOCK_TIME, DaCluster, DaState};
use crate::cluster::ClusterPlan;

/// Size of a transaction that nearly fills a block.
const TX_BYTES: usize = 9_000;
/// Number of DA blocks before the first hardship, so that a DA node can lag.
const WARM_UP_BLOCKS: u64 = 20;

/// A condition that all members share, so that no hand-off cures it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hardship {
    /// Submissions leave at this number of bytes per second.
    Uplink(u32),
    /// A submission is included in this block after its arrival.
    SlowInclusion(u64),
    /// The DA nodes are this number of blocks behind their network.
    Lag(u64),
    /// A proxy refuses submissions above this number of bytes, and does not name its limit.
    SizeLimit(usize),
}

impl DaCluster {
    /// Like [`Self::start_posting`], with submissions that can hold a whole backlog.
    #[must_use]
    pub fn start_for_hardships(signs: &[bool], seed: u64) -> Self {
        let adjust = |_, wiring: &mut Wiring| {
            wiring.settings.da.block_time = BLOCK_TIME;
            wiring.settings.da_submitter.max_bytes = 256 << 10;
            wiring.settings.da_submitter.max_blobs = 4_096;
        };
        let plan = ClusterPlan { adjust: Some(Rc::new(adjust)), ..ClusterPlan::default() };
        let mut this = Self::start_posting(signs, seed, plan);
        this.pass(WARM_UP_BLOCKS);
        this
    }

    /// Begins a hardship.
    pub fn impose(&self, hardship: Hardship) {
        for (index, node) in self.nodes.iter().enumerate() {
            match hardship {
                Hardship::Uplink(bytes_per_second) => node.uplink.set(Some(bytes_per_second)),
                Hardship::SlowInclusion(block) => {
                    self.cluster.ledger().delay_inclusion(block.saturating_sub(1))
                }
                Hardship::Lag(blocks) => {
                    self.set(index, DaState::Lagging, DaHeight(self.head().0.saturating_sub(blocks)));
                }
                Hardship::SizeLimit(bytes) => node.size_limit.set(Some(bytes)),
            }
        }
    }

    /// Ends all hardships.
    pub fn relieve(&self) {
        self.cluster.ledger().delay_inclusion(0);
        for (index, node) in self.nodes.iter().enumerate() {
            node.uplink.set(None);
            node.size_limit.set(None);
            self.set(index, DaState::Current, self.head());
        }
    }

    /// Makes this number of nearly full blocks while the network halts.
    pub fn pile_up(&mut self, blocks: u64) {
        let leader = self.cluster.wait_for_leader();
        for number in 0..blocks {
            self.cluster.submit(leader, &format!("pile{number}={}", "v".repeat(TX_BYTES)));
            self.run_halted();
        }
    }

    /// Returns whether a member records the present tip as included within this number of DA blocks.
    pub fn is_included_within(&mut self, blocks: u64) -> bool {
        let goal = self.tip();
        for _ in 0..blocks {
            self.pass(1);
            if self.running().any(|node| node.reader().da_progress().included >= goal) {
                return true;
            }
        }
        false
    }
}
