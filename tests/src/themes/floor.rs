//! Histories of a pruning cluster whose key rotates: outages, new members, other retentions, moves on DA, an earlier
//! release, and a restore. Most seeds add some `roles`: a witness, an archive, full nodes, a second DA network,
//! forced inclusion and the EVM.
//!
//! - **Always.** The floor passes only final blocks. Headers go only below it, and only with `node.prune_headers`.
//! - **After each step (L1).** Every member can lead, waits for no block, and reports no problem. With roles, nothing
//!   is lost (`losses`).
//! - **In the end.** Every member prunes again, and has the last header of each retired key (P13).

mod clients;
mod losses;
mod networks;
#[cfg(feature = "evm")]
mod receipts;
mod roles;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use baton_messages::cluster::MemberChange;
use baton_messages::command::Command;
use baton_messages::types::{Height, Term};
use baton_storage::memory::Keep;
use baton_storage::{Continuation, Namespaces, Reader};
use baton_wiring::wiring::Wiring;
use futures::executor::block_on;
use uuid::Uuid;

use self::clients::Clients;
use self::losses::Baseline;
use self::networks::Networks;
use self::roles::{PRUNER, Roles};
use crate::cluster::{member, name};
use crate::history::faults::{Faults, variant_name};
use crate::history::{SeededRng, background};
use crate::{Bucket, Cluster, ClusterPlan, KeyPlan, Machine, P2pNet, Rotation};

const WITHIN: Duration = Duration::from_secs(90);
const FORCED_EPOCH_DA_BLOCKS: u64 = 20;
/// The grace period must outlast the largest burst (8 blocks), a failover and the posting: 15 blocks. The simulated DA
/// layer makes a block per submission, so up to 4 per block of the chain while a move posts old blocks again.
const BURST_EPOCH_DA_BLOCKS: u64 = 60;
/// The retentions that members get. The last two exceed every history.
const RETENTIONS: [Option<u64>; 4] = [Some(24), Some(60), Some(100_000), None];

#[derive(Clone, Copy, Debug)]
enum Step {
    PowerLoss,
    /// A member is down for longer than the others keep blocks.
    LongOutage,
    /// A new machine replaces a dead one, and leads.
    Replace,
    /// A rolling restart sets `node.keep_blocks`.
    Retention(Option<u64>),
    /// A rolling restart moves the chain to another namespace.
    DaMove,
    /// A member restarts, and leads.
    RestartAndLead,
    /// All machines are lost. A backup continues the chain, and two new members join.
    Restore,
    /// A rolling restart moves the chain to the second DA network.
    NetworkMove,
    /// DA is away for longer than the nodes keep blocks.
    DaOutage,
    /// The archive is away for that long.
    ArchiveOutage,
    /// The full nodes lose power for that long.
    FullNodeOutage,
}

pub(super) fn play(seed: u64, faults: &mut Faults) {
    let mut roles_rng = SeededRng::new(seed ^ 0x0072_6f6c_6573);
    let roles = Roles::draw(seed, &mut roles_rng);
    let mut history = Driver::start(seed, roles, faults);
    history.require_pruning();
    history.require_no_loss();
    // Roles make each step more expensive.
    let count = history.rng.between(3, 5) - u64::from(!roles.is_basic());
    for _ in 0..count {
        let retention = Step::Retention(history.rng.pick(&RETENTIONS));
        let steps = [
            Step::PowerLoss,
            Step::LongOutage,
            Step::Replace,
            Step::Replace,
            retention,
            retention,
            Step::DaMove,
            Step::RestartAndLead,
            Step::Restore,
        ];
        let step = history.rng.pick(&faults.subset(&steps));
        let step = history.vary(step, &mut roles_rng);
        let must_lead = matches!(step, Step::Replace | Step::RestartAndLead);
        let victims = if must_lead { history.engines() } else { history.members() };
        let victim = history.rng.pick(&victims);
        let detail = format!("{step:?}, n{victim}, {roles:?}");
        if faults.inject(history.cluster.elapsed(), &variant_name(&step), detail) {
            // The chain stops reading a network that it leaves.
            if !matches!(step, Step::NetworkMove) {
                history.force();
            }
            history = history.take(step, victim);
            history.require_eligibility();
            history.require_no_loss();
            history.require_health();
        }
    }
    history.force();
    history.finish();
    history.require_no_loss();
    history.require_health();
}

struct Driver {
    rng: SeededRng,
    plan: ClusterPlan,
    cluster: Cluster,
    /// The retention of the members that start from now on.
    keep: Rc<RefCell<Option<u64>>>,
    /// The highest floor that any member has applied.
    floor: Height,
    roles: Roles,
    networks: Networks,
    bucket: Option<Bucket>,
    /// The machines of the full nodes, by node index.
    full_nodes: BTreeMap<usize, Machine>,
    baseline: Baseline,
    clients: Clients,
    #[cfg(feature = "evm")]
    receipts: receipts::Receipts,
}

impl Driver {
    fn start(seed: u64, roles: Roles, faults: &mut Faults) -> Self {
        let mut rng = SeededRng::new(seed ^ 0x0066_6c6f_6f72);
        let keep = Rc::new(RefCell::new(rng.pick(&RETENTIONS[..2])));
        let kept = keep.clone();
        let first = rng.between(5, 40);
        let rotations =
            vec![Rotation { from: first, key: 1 }, Rotation { from: first + rng.between(1, 80), key: 2 }];
        let networks = Networks::new();
        let selected = roles.has_second_network.then(|| networks.clone());
        let adjust = move |_: usize, wiring: &mut Wiring| {
            wiring.settings.keep_blocks = *kept.borrow();
            if let Some(networks) = &selected {
                let storage = wiring.parts.store.identity().storage;
                wiring.parts.da = wiring.parts.da.take().map(|first| networks.connect(first, storage));
            }
        };
        let clients = Clients::new(roles, faults);
        let epoch = if clients.has_bursts() { BURST_EPOCH_DA_BLOCKS } else { FORCED_EPOCH_DA_BLOCKS };
        let plan = ClusterPlan {
            observed: clients.has_bursts(),
            witness: roles.has_witness.then_some(2),
            p2p: roles.has_full_nodes.then(|| P2pNet::new(seed)),
            forced_epoch: roles.has_inbox.then_some(epoch),
            app: roles.app(),
            snapshots_every: Some(20),
            replay_window: 10,
            snapshot_after: 20,
            keep_entries: 10,
            keys: KeyPlan { rotations, ..KeyPlan::default() },
            adjust: Some(Rc::new(adjust)),
            readers: None,
            ..ClusterPlan::recommended()
        };
        let plan = background::with_extremes(plan, faults);
        let cluster = Cluster::start_initialised(3, seed, plan.clone());
        if rng.percent(75) {
            cluster.machine(0).prune_headers();
        }
        let mut driver = Self {
            rng,
            plan,
            cluster,
            keep,
            floor: Height(1),
            roles,
            networks,
            bucket: None,
            full_nodes: BTreeMap::new(),
            baseline: Baseline::default(),
            clients,
            #[cfg(feature = "evm")]
            receipts: receipts::Receipts::default(),
        };
        if !roles.is_basic() {
            driver.add_roles();
        }
        driver
    }

    fn members(&self) -> Vec<usize> {
        self.cluster.up().collect()
    }

    /// Returns the running members except the witness.
    fn engines(&self) -> Vec<usize> {
        self.cluster.up().filter(|index| !is_witness(&self.cluster, *index)).collect()
    }

    fn tip(&self) -> Height {
        self.cluster.heights().into_iter().max().unwrap_or_default()
    }

    fn take(mut self, step: Step, victim: usize) -> Self {
        match step {
            Step::PowerLoss => {
                self.cluster.crash(victim, Keep::None);
                self.cluster.restart(victim);
            }
            Step::LongOutage => {
                self.cluster.kill(victim);
                self.pass(12);
                self.cluster.restart(victim);
            }
            Step::Replace => {
                self.cluster.kill(victim);
                let new = self.join();
                self.cluster.change_at_leader(&MemberChange::Replace { old: name(victim), new: name(new) });
                self.cluster.elect(new);
            }
            Step::Retention(keep) => {
                self.keep.replace(keep);
                self.roll(|_, _| {});
            }
            Step::DaMove => self.with_repost(Self::move_namespaces),
            Step::RestartAndLead => {
                self.cluster.kill(victim);
                self.cluster.restart(victim);
                self.require_eligibility();
                self.cluster.elect(victim);
                self.pass(8);
            }
            Step::Restore => return self.restore(),
            Step::NetworkMove => self.with_repost(Self::move_network),
            Step::DaOutage => self.interrupt_da(),
            Step::ArchiveOutage => self.interrupt_archive(),
            Step::FullNodeOutage => self.interrupt_full_nodes(),
        }
        self
    }

    fn move_namespaces(&mut self) {
        // A move to the recorded namespaces would post nothing.
        let after = format!("after {}", self.tip());
        self.roll(|cluster, index| {
            let store = cluster.machine(index).open();
            for text in ["before", after.as_str()] {
                let names = Namespaces { header: text.to_owned(), data: text.to_owned(), forced: None };
                block_on(store.use_namespaces(&names)).expect("the disk works");
            }
        });
    }

    /// Adds a learner with the cluster's namespaces, and waits until it has executed new blocks.
    fn join(&mut self) -> usize {
        let names = self.cluster.node(self.members()[0]).store().namespaces().expect("the disk works");
        let new = self.cluster.join();
        self.cluster.until("the new member's log", |cluster| cluster.heights()[new] > Height(0));
        if let Some(names) = names {
            self.cluster.kill(new);
            block_on(self.cluster.machine(new).open().use_namespaces(&names)).expect("the disk works");
            self.cluster.restart(new);
        }
        let goal = self.tip();
        self.until("a new member does not catch up", |cluster, index| {
            if is_witness(cluster, index) {
                cluster.heights()[index] > goal
            } else {
                cluster.metrics(index).syncer.height.get() > goal.0.cast_signed()
            }
        });
        new
    }

    /// Restarts one member after the other, and calls `change` while it is stopped.
    fn roll(&mut self, change: impl Fn(&Cluster, usize)) {
        for index in self.members() {
            self.cluster.kill(index);
            change(&self.cluster, index);
            self.cluster.restart(index);
            self.require_eligibility();
        }
    }

    fn restore(mut self) -> Self {
        // The pause makes the backup complete. Catching up from an older one has its own tests.
        let leader = self.cluster.wait_for_leader();
        self.cluster.record(leader, Command::Pause(Some("backup".to_owned()))).expect("it leads");
        self.cluster.advance(Duration::from_secs(5));
        let term = Term(self.cluster.node(leader).vote().map_or(0, |vote| vote.leader_id.term));
        for index in self.members() {
            self.cluster.kill(index);
        }
        self.crash_full_nodes(Keep::All);
        self.baseline.forget_members();
        let old = self.cluster.machine(leader);
        let mut machine = old.another(0);
        machine.disk = old.disk.copy();
        machine.guard.replace(old.guard.slots());
        let store = machine.open();
        let (tip, mut continuation) = (store.reader().tip(), Continuation::default());
        continuation.forced = self.roles.has_inbox.then_some(store.reader().forced());
        block_on(store.leave_cluster(machine.storage, machine.keys.proposer_at(tip.height), vec![]))
            .expect("a backup");
        let writer = machine.open().writer(Box::new(|_| {}));
        let (founder, cluster_id) = (member(0, &machine), Uuid::from_u128(7));
        block_on(writer.take_over(tip.height, tip.hash, founder, cluster_id, term, continuation))
            .expect("a restore");
        drop(writer);

        self.cluster = self.cluster.restored(machine);
        self.require_eligibility();
        let learners = vec![name(self.join()), name(self.join())];
        self.cluster.change_at_leader(&MemberChange::Promote(learners));
        self.start_full_nodes();
        self
    }

    /// Passes time under load, and checks what the members have deleted.
    fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds * 2 {
            if let Some(leader) = self.cluster.leader().filter(|leader| !is_witness(&self.cluster, *leader)) {
                self.send(leader);
            }
            self.cluster.advance(Duration::from_millis(500));
            self.check_keeper();
            let prunes_headers = self.cluster.machine(0).prunes_headers();
            for index in self.members() {
                self.cluster.script(index).picky(self.clients.has_bursts());
                let reader = self.cluster.reader(index);
                self.floor = self.floor.max(reader.floor());
                let first_kept = reader.floor().max(reader.pruned().next());
                assert!(
                    first_kept <= reader.da_progress().included.next(),
                    "P7: n{index}: {}",
                    describe(&reader)
                );
                let limit = if prunes_headers { self.floor } else { Height(1) };
                assert!(
                    reader.first_header() <= limit,
                    "P13: n{index} deleted headers: {}",
                    describe(&reader)
                );
            }
        }
    }

    /// Waits until a condition holds for every running member.
    fn until(&mut self, problem: &str, holds: impl Fn(&Cluster, usize) -> bool) {
        let deadline = self.cluster.elapsed() + WITHIN;
        loop {
            self.pass(1);
            let Some(index) = self.members().into_iter().find(|index| !holds(&self.cluster, *index)) else {
                return;
            };
            if self.cluster.elapsed() > deadline {
                let stores: Vec<_> =
                    self.cluster.up().map(|index| describe(&self.cluster.reader(index))).collect();
                panic!("L1: {problem}: n{index}; {stores:?}; {}", self.cluster.obstacles());
            }
        }
    }

    fn require_eligibility(&mut self) {
        let goal = self.tip();
        self.until("a member is stranded", |cluster, index| {
            let reader = cluster.reader(index);
            (is_witness(cluster, index) || cluster.is_eligible_or_slow_leader(index))
                && reader.gaps().is_empty()
                && reader.da_progress().included > goal
        });
    }

    fn require_pruning(&mut self) {
        let goal = self.tip().next();
        // Without `node.prune_headers`, a witness keeps its blocks, and the floor stays below them (ADR 81).
        let witness_keeps_blocks = self.roles.has_witness && !self.cluster.machine(0).prunes_headers();
        self.until("pruning has ended", |cluster, index| {
            let reader = cluster.reader(index);
            if witness_keeps_blocks {
                is_witness(cluster, index) || reader.pruned() > goal
            } else {
                reader.pruned() > goal && reader.floor() > goal
            }
        });
        if self.roles.has_full_nodes {
            self.until("pruning has ended on the full node", |cluster, _| {
                cluster.follower(PRUNER).is_some_and(|node| node.reader().pruned() > goal)
            });
        }
    }

    fn finish(&mut self) {
        if !RETENTIONS[..2].contains(&self.keep.replace(RETENTIONS[0])) {
            self.roll(|_, _| {});
        }
        self.require_pruning();
        if !self.cluster.machine(0).prunes_headers() {
            return;
        }
        let last: Vec<Height> =
            self.plan.keys.rotations.iter().map(|rotation| Height(rotation.from - 1)).collect();
        self.until("headers stay, or a rotation is lost", |cluster, index| {
            let reader = cluster.reader(index);
            let kept = reader.rotations().expect("the disk works");
            last.iter().all(|height| {
                let is_kept = kept
                    .iter()
                    .any(|signed| signed.header.height == *height && signed.verify_signer().is_ok());
                // A witness has no key, and serves no peer.
                reader.first_header() > *height && (is_kept || is_witness(cluster, index))
            })
        });
    }
}

fn is_witness(cluster: &Cluster, index: usize) -> bool {
    cluster.host(index).is_witness()
}

fn describe(reader: &Reader) -> String {
    let rotations: Vec<u64> =
        reader.rotations().iter().flatten().map(|signed| signed.header.height.0).collect();
    format!(
        "blocks {:?}, gaps {:?}, headers from {}, rotations {rotations:?}, lost {:?}, {:?}",
        reader.stored_ranges(),
        reader.gaps(),
        reader.first_header(),
        reader.lost_ranges(),
        reader.floor_record()
    )
}
