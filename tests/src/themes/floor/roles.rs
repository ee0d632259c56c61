//! The optional parts of a chain, and the steps that need them.
//!
//! All of them are drawn from a random stream of their own. A seed without roles plays only the basic steps.

use std::sync::Arc;
use std::time::Duration;

use baton_actors::retention::archiver::{Retention, Setup};
use baton_messages::da::GetDaHead;
use baton_messages::reason::Kind;
use baton_messages::types::Height;
use baton_storage::Snapshots;
use baton_storage::memory::Keep;
use baton_wiring::following::Following;
use futures::executor::block_on;

use super::networks::SECOND_ID;
use super::{Driver, Step};
use crate::cluster::FULL;
use crate::history::SeededRng;
use crate::history::swarm::Swarm;
use crate::{Bucket, ChainApp, Ledger};

/// The node indices of the full node that keeps everything, and of the one that prunes.
pub(super) const KEEPER: usize = FULL + 1;
pub(super) const PRUNER: usize = FULL + 2;
/// The retention of [`PRUNER`].
pub(super) const PRUNER_BLOCKS: u64 = 24;
/// The duration of an outage, in which the chain makes more blocks than a pruning node keeps.
const OUTAGE_SECONDS: u64 = 7;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Roles {
    /// Whether the third member is a witness.
    pub(super) has_witness: bool,
    pub(super) has_archive: bool,
    pub(super) has_full_nodes: bool,
    pub(super) has_second_network: bool,
    /// Whether the chain has forced inclusion.
    pub(super) has_inbox: bool,
    #[cfg(feature = "evm")]
    pub(super) is_ethereum: bool,
}

impl Roles {
    pub(super) fn draw(seed: u64, rng: &mut SeededRng) -> Self {
        if rng.percent(20) {
            return Self::default();
        }
        Self {
            has_witness: rng.percent(40),
            has_archive: rng.percent(60),
            has_full_nodes: rng.percent(60),
            has_second_network: rng.percent(60),
            // Further draws would change the steps of the seeds in `tests/seeds.txt`.
            has_inbox: Swarm::of(seed).map_or(seed % 4 == 1, |swarm| swarm.enables("forced inclusion")),
            #[cfg(feature = "evm")]
            is_ethereum: seed % 9 == 3,
        }
    }

    pub(super) fn is_basic(self) -> bool {
        self == Self::default()
    }

    pub(super) fn app(self) -> ChainApp {
        #[cfg(feature = "evm")]
        if self.is_ethereum {
            return ChainApp::new(crate::evm::EvmChain);
        }
        ChainApp::default()
    }
}

impl Driver {
    /// Adds the roles to a cluster whose members have not run yet.
    pub(super) fn add_roles(&mut self) {
        self.cluster.record_places();
        self.networks.second.report_to(self.cluster.ledger());
        if self.roles.has_archive {
            let bucket = Bucket::default();
            self.cluster.machine(0).use_archive(Setup {
                snapshot_interval: Duration::from_secs(5),
                check_interval: Duration::from_secs(20),
                ..bucket.setup(Retention { snapshots: 2, blocks: 0, member_blocks: 60 })
            });
            self.bucket = Some(bucket);
        }
        if self.roles.has_full_nodes {
            let chain = self.cluster.machine(0);
            self.full_nodes.extend([KEEPER, PRUNER].map(|index| (index, chain.another(index))));
            self.start_full_nodes();
        }
    }

    /// Sometimes returns a step for one of the roles instead of `basic`.
    pub(super) fn vary(&self, basic: Step, rng: &mut SeededRng) -> Step {
        if self.roles.is_basic() || !rng.percent(40) {
            return basic;
        }
        let mut steps = vec![Step::DaOutage];
        if self.roles.has_archive {
            steps.push(Step::ArchiveOutage);
        }
        if self.roles.has_full_nodes {
            steps.push(Step::FullNodeOutage);
        }
        if self.roles.has_second_network && !self.networks.is_moved() {
            steps.extend([Step::NetworkMove; 3]);
        }
        rng.pick(&steps)
    }

    pub(super) fn start_full_nodes(&mut self) {
        for (index, machine) in &self.full_nodes {
            let keep_blocks = (*index == PRUNER).then_some(PRUNER_BLOCKS);
            let networks = self.roles.has_second_network.then(|| self.networks.clone());
            let storage = machine.storage;
            let adjust = move |node: &mut Following| {
                node.settings.keep_blocks = keep_blocks;
                if let Some(networks) = &networks {
                    node.parts.da = node.parts.da.take().map(|first| networks.connect(first, storage));
                }
            };
            self.cluster.start_follower(*index, machine.clone(), Box::new(adjust));
        }
    }

    pub(super) fn crash_full_nodes(&mut self, keep: Keep) {
        for index in self.full_nodes.keys() {
            self.cluster.crash_follower(*index, keep);
        }
    }

    pub(super) fn interrupt_full_nodes(&mut self) {
        self.crash_full_nodes(Keep::None);
        self.pass(OUTAGE_SECONDS);
        self.start_full_nodes();
    }

    pub(super) fn present_ledger(&self) -> Ledger {
        if self.networks.is_moved() { self.networks.second.clone() } else { self.cluster.ledger() }
    }

    pub(super) fn interrupt_da(&mut self) {
        let ledger = self.present_ledger();
        ledger.set_away(true);
        let pruned_before: Vec<_> =
            self.engines().into_iter().map(|index| (index, self.cluster.reader(index).pruned())).collect();
        self.pass(OUTAGE_SECONDS);
        // The outage leaves the final height and the newest complete snapshot far below the retention.
        for (index, before) in pruned_before {
            let (pruned, machine) = (self.cluster.reader(index).pruned(), self.cluster.machine(index));
            let snapshots = Snapshots::open(Arc::new(machine.snapshots.clone()), machine.genesis.hash(), 2);
            let newest = snapshots.expect("memory can be read").newest().unwrap_or_default();
            assert!(
                pruned <= before.max(newest),
                "P15: n{index} has pruned {pruned}, above its snapshot {newest}"
            );
        }
        for node in self.full_nodes.keys().filter_map(|index| self.cluster.follower(*index)) {
            let (pruned, included) = (node.reader().pruned(), node.reader().da_progress().included);
            assert!(
                pruned <= included,
                "P7: a full node has pruned {pruned}, but {included} is its last final block"
            );
        }
        ledger.set_away(false);
    }

    pub(super) fn interrupt_archive(&mut self) {
        let bucket = self.bucket.clone().expect("the step is drawn only with an archive");
        bucket.lock().fails = true;
        self.pass(OUTAGE_SECONDS);
        self.require_reports("a member hides the archive's outage", |report| {
            report.witness || report.kinds().any(|kind| kind == Kind::Archive)
        });
        bucket.lock().fails = false;
    }

    /// Runs the store's part of `baton da move` on each member and then on the full nodes.
    pub(super) fn move_network(&mut self) {
        self.networks.select_second();
        // A moved member cannot lead until most voters are moved, so the restarts wait for no eligibility.
        for index in self.engines() {
            self.cluster.kill(index);
            let store = self.cluster.machine(index).open();
            if store.reader().da_network().expect("the disk works").as_deref() != Some(SECOND_ID) {
                block_on(store.allow_da_move(SECOND_ID)).expect("the disk works");
            }
            drop(store);
            self.cluster.restart(index);
            self.pass(3);
        }
        self.crash_full_nodes(Keep::All);
        for machine in self.full_nodes.values() {
            block_on(machine.open().allow_da_move(SECOND_ID)).expect("the disk works");
        }
        self.start_full_nodes();

        let firsts =
            self.engines().into_iter().map(|index| self.cluster.reader(index).first_height_with_body());
        let stored = firsts.max().unwrap_or_default().0..=self.tip().0;
        let second = self.networks.second.clone();
        self.until("the second network lacks stored blocks", |cluster, index| {
            cluster.reader(index).logged_da_network().as_deref() == Some(SECOND_ID)
                && stored.clone().all(|height| second.header(Height(height)).is_some())
        });
        // The binary's periodic check of the DA node ends the reason `da_network`, and no simulated node runs it.
        for index in self.engines() {
            self.cluster.ask(index, |node| async move { node.ports().da.head.send(GetDaHead).await });
        }
    }
}
