//! A cluster in which each member has its own DA node, on a network that has a mempool and makes blocks by itself.

mod hardship;
mod node;

use std::cell::{OnceCell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use baton_messages::chain::{DaHeaderEnvelope, Header, SignedHeader};
use baton_messages::cluster::{Pause, Resume};
use baton_messages::da::{Blob, DaHead, Namespace};
use baton_messages::tips::TipSearch;
use baton_messages::types::{DaHeight, Height, Timestamp, Tx};
use baton_storage::memory::Keep;
use baton_wiring::wiring::Wiring;

pub use self::hardship::Hardship;
use self::node::{Control, DaNode};
pub use self::node::{DaCall, DaState, Mishap};
use super::{Cluster, ClusterPlan};
use crate::da::Ledger;
use crate::node::{Node, START};

/// The block time of both the DA network and the chain.
const BLOCK_TIME: Duration = Duration::from_millis(250);
/// Number of DA blocks after which the mempool drops a submission.
const TTL_BLOCKS: u64 = 6;
/// The bound on every wait.
const WITHIN: Duration = Duration::from_secs(60);

/// The times of the DA blocks, and another network with the same heights and times.
#[derive(Debug, Default)]
pub(super) struct Network {
    times: RefCell<Vec<Timestamp>>,
    /// The chain's own network. Set once the cluster exists.
    pub(super) ledger: OnceCell<Ledger>,
    pub(super) foreign: Ledger,
}

impl Network {
    pub(super) fn newest(&self) -> u64 {
        self.times.borrow().len() as u64
    }

    pub(super) fn block(&self, height: u64) -> DaHead {
        let index = usize::try_from(height.saturating_sub(1)).unwrap_or(usize::MAX);
        DaHead { height: DaHeight(height), time: self.times.borrow().get(index).copied().unwrap_or(START) }
    }
}

/// A cluster and its DA nodes. The network halts while time passes through the methods of `cluster`.
#[derive(Debug)]
pub struct DaCluster {
    pub cluster: Cluster,
    network: Rc<Network>,
    nodes: Vec<Rc<Control>>,
}

impl DaCluster {
    /// The gas price in utia that signing members pay.
    pub const SIGNED_GAS_PRICE: f64 = 0.02;

    /// Starts `count` voters with current DA nodes, and waits for final blocks. Without `confirms_tips`, they
    /// trust their disks.
    #[must_use]
    pub fn start(count: usize, seed: u64, confirms_tips: bool) -> Self {
        Self::start_with(count, seed, confirms_tips, ClusterPlan::default())
    }

    /// Like [`Self::start`], with any plan. The plan's `adjust` runs last, and only it can change the block time.
    #[must_use]
    pub fn start_with(count: usize, seed: u64, confirms_tips: bool, plan: ClusterPlan) -> Self {
        Self::start_on(&vec![false; count], TTL_BLOCKS, seed, confirms_tips, plan)
    }

    /// Starts voters on a network with Celestia's mempool of 36 blocks, which outlasts the DA limit. `signs` selects
    /// those that sign their own transactions.
    #[must_use]
    pub fn start_posting(signs: &[bool], seed: u64, mut plan: ClusterPlan) -> Self {
        let own_adjust = plan.adjust.take();
        let adjust = move |index: usize, wiring: &mut Wiring| {
            wiring.settings.supervisor.da_limit = BLOCK_TIME * 20;
            if let Some(adjust) = &own_adjust {
                adjust(index, wiring);
            }
        };
        Self::start_on(signs, 36, seed, true, ClusterPlan { adjust: Some(Rc::new(adjust)), ..plan })
    }

    fn start_on(
        signs: &[bool],
        ttl_blocks: u64,
        seed: u64,
        confirms_tips: bool,
        mut plan: ClusterPlan,
    ) -> Self {
        let count = signs.len();
        let own_adjust = plan.adjust.take();
        // The last DA node is for a member that joins.
        let (network, nodes) =
            (Rc::<Network>::default(), (0..=count).map(|_| Rc::default()).collect::<Vec<Rc<Control>>>());
        for (node, signs) in nodes.iter().zip(signs) {
            node.signs.set(*signs);
        }
        let (shared, controls) = (network.clone(), nodes.clone());
        let adjust = move |index: usize, wiring: &mut Wiring| {
            if let Some(own) = wiring.parts.da.take() {
                wiring.parts.da = Some(Rc::new(DaNode::new(own, shared.clone(), controls[index].clone())));
            }
            let submitter = &mut wiring.settings.da_submitter;
            (submitter.da_block_time, submitter.pool_blocks) = (BLOCK_TIME, ttl_blocks + 3);
            if let Some(adjust) = &own_adjust {
                adjust(index, wiring);
            }
        };
        let plan = ClusterPlan { block_time: BLOCK_TIME, adjust: Some(Rc::new(adjust)), ..plan };
        let mut cluster = Cluster::start_with(count, seed, plan);
        cluster.verify_inclusions();
        cluster.machine(0).confirm_tips(confirms_tips, "");
        cluster.ledger().use_mempool(ttl_blocks, u64::MAX);
        network.ledger.get_or_init(|| cluster.machine(0).ledger);
        network.foreign.use_mempool(ttl_blocks, u64::MAX);
        let mut this = Self { cluster, network, nodes };
        this.finalize();
        this
    }

    /// Acts as an operator who sees that a member lacks all evidence, and restarts it with its code in `node.trust_tip`.
    /// The operator waits while any member is still searching. Returns whether the member was restarted.
    pub fn overrule_if_blind(&mut self, index: usize) -> bool {
        let running: Vec<usize> = self.cluster.up().collect();
        let mut code = None;
        for member in running {
            let Some(view) = self.cluster.ask(member, async |node| node.supervisor().await) else { continue };
            match view.tip_search {
                Some(TipSearch::Running) => return false,
                Some(TipSearch::Failed { code: shown }) if member == index => code = Some(shown),
                Some(TipSearch::Failed { .. }) | None => {}
            }
        }
        let Some(code) = code else { return false };
        self.cluster.machine(index).confirm_tips(true, &code);
        self.cluster.kill(index);
        self.cluster.restart(index);
        true
    }

    /// Returns the height of the newest DA block.
    #[must_use]
    pub fn head(&self) -> DaHeight {
        DaHeight(self.network.newest())
    }

    /// Puts a member's DA node into a state, whose fault is located at `mark`.
    pub fn set(&self, index: usize, state: DaState, mark: DaHeight) {
        tracing::debug!(index, ?state, %mark, "the DA node changes its state");
        let node = &self.nodes[index];
        node.state.set(state);
        node.mark.set(mark.0);
        node.since.set(self.network.newest());
        node.served.take();
    }

    /// Makes a member's DA node refuse the next submission, like HTTP 429.
    pub fn refuse_once(&self, index: usize) {
        self.nodes[index].refuses_once.set(true);
    }

    /// Advances time until a fault has hit the leader's next submission, and returns that member.
    ///
    /// # Panics
    ///
    /// Panics if nothing is submitted for a minute.
    pub fn strike(&mut self, mishap: Mishap) -> usize {
        self.nodes.iter().for_each(|node| node.mishap.set(Some(mishap)));
        let deadline = self.cluster.elapsed() + WITHIN;
        loop {
            self.run_halted();
            if let Some(index) = self.nodes.iter().position(|node| node.mishap.get().is_none()) {
                self.nodes.iter().for_each(|node| node.mishap.set(None));
                return index;
            }
            assert!(self.cluster.elapsed() < deadline, "P7: no submission; {}", self.cluster.describe());
            self.seal(false);
        }
    }

    /// Returns the number of DA blocks until a member records the present tip as included.
    ///
    /// # Panics
    ///
    /// Panics if that takes a minute.
    pub fn blocks_until_included(&mut self) -> u64 {
        let goal = self.tip();
        let began = self.head();
        self.until("P7: the tip is not included", |this| {
            this.running().any(|node| node.reader().da_progress().included >= goal)
        });
        self.head().0 - began.0
    }

    /// Returns the number of requests to a member's DA node since the last call.
    pub fn take_requests(&self, index: usize) -> u64 {
        self.nodes[index].requests.take()
    }

    /// Returns whether a member's DA node can serve a block of the chain's network.
    pub(crate) fn serves(&self, index: usize, height: DaHeight) -> bool {
        let node = &self.nodes[index];
        !matches!(
            node.state.get(),
            DaState::Away
                | DaState::Foreign
                | DaState::Peerless
                | DaState::Fails(DaCall::GetAll | DaCall::Head)
        ) && node.gap(height, self.network.newest()).is_none()
    }

    /// Returns whether a member has received the blobs of a DA block, since its DA node's last change of state.
    pub(crate) fn has_served(&self, index: usize, height: DaHeight) -> bool {
        self.nodes[index].served.borrow().contains(&height)
    }

    /// Runs the members for one DA block time, in which the network makes no block.
    pub(crate) fn run_halted(&mut self) {
        self.cluster.advance(BLOCK_TIME);
    }

    /// Makes a DA block, and returns whether a submission has expired. A congested block includes none.
    pub fn seal(&self, is_congested: bool) -> bool {
        let ledger = self.cluster.ledger();
        let waiting = ledger.waiting();
        ledger.seal_block(is_congested);
        self.note_block();
        is_congested && ledger.waiting() < waiting
    }

    fn note_block(&self) {
        self.network.foreign.seal_block(false);
        self.network.times.borrow_mut().push(START.plus(self.cluster.elapsed()));
    }

    /// Advances time by DA blocks, four per second.
    pub fn pass(&mut self, blocks: u64) {
        for _ in 0..blocks {
            self.run_halted();
            self.seal(false);
        }
    }

    /// Makes DA blocks without advancing time.
    pub fn make_blocks(&self, count: u64) {
        for _ in 0..count {
            self.seal(false);
        }
    }

    fn until(&mut self, what: &str, mut holds: impl FnMut(&mut Self) -> bool) {
        let deadline = self.cluster.elapsed() + WITHIN;
        while !holds(self) {
            if self.cluster.elapsed() >= deadline {
                let state = self.cluster.describe();
                panic!("{what} within {WITHIN:?}; {state}; {}", self.cluster.obstacles());
            }
            self.pass(1);
        }
    }

    fn running(&self) -> impl Iterator<Item = Rc<Node>> {
        self.cluster.up().filter_map(|index| self.cluster.host(index).node())
    }

    /// Returns the highest tip of any member.
    #[must_use]
    pub fn tip(&self) -> Height {
        self.cluster.heights().into_iter().max().unwrap_or_default()
    }

    /// Resumes a paused chain, and waits until a new block is final.
    ///
    /// # Panics
    ///
    /// Panics if the block, or its finality, takes a minute.
    pub fn finalize(&mut self) {
        let goal = Height(self.tip().0 + 2);
        self.until("L1: no new block", |this| {
            this.request_resume();
            this.tip() >= goal
        });
        self.until("P7: no new final block", |this| {
            this.cluster.up().any(|index| this.cluster.host(index).executions().finalized() >= goal)
        });
    }

    /// Pauses production, and waits until the last block is on DA.
    pub fn pause(&mut self) {
        self.until("L1: no pause", |this| {
            let is_paused = this.running().all(|node| node.reader().pause().is_some());
            if let Some(leader) = this.cluster.leader().filter(|_| !is_paused) {
                let pause = Pause { reason: "a drill".to_owned() };
                drop(this.cluster.begin(leader, async |node| node.ports().pause.send(pause).await));
            }
            is_paused && this.cluster.ledger().tip() >= this.tip()
        });
    }

    /// Sends the leader of a paused chain a resume command, and ignores the reply.
    pub(crate) fn request_resume(&mut self) {
        if let Some(leader) =
            self.cluster.leader().filter(|leader| self.cluster.reader(*leader).pause().is_some())
        {
            drop(self.cluster.begin(leader, async |node| node.ports().resume.send(Resume).await));
        }
    }

    /// Cuts the power of all members. Returns the highest block in the log of any that was running.
    pub fn cut_power(&mut self) -> Height {
        let end = self
            .running()
            .filter_map(|node| node.store().log().highest_block())
            .fold(self.tip(), Height::max);
        Vec::from_iter(self.cluster.up()).into_iter().for_each(|index| self.cluster.crash(index, Keep::None));
        end
    }

    /// Makes a DA block with a forced transaction.
    pub fn force(&self, text: &str) -> Tx {
        self.force_tx(crate::tx(text))
    }

    /// Like [`Self::force`], for a transaction that is not text.
    pub(crate) fn force_tx(&self, tx: Tx) -> Tx {
        let machine = self.cluster.machine(0);
        machine.oracle.attempt(&tx);
        self.note_block();
        machine.ledger.append(vec![Blob { namespace: Namespace::of("forced"), data: tx.0.clone() }]);
        tx
    }

    /// Makes a DA block with a header that the chain's key has signed elsewhere, and returns its DA height.
    pub fn continue_elsewhere(&self, height: Height) -> DaHeight {
        let machine = self.cluster.machine(0);
        let (signer, chain_id) = (machine.signer(), machine.genesis.chain_id.clone());
        let header = Header {
            chain_id,
            proposer_address: signer.address.clone(),
            time: START,
            height,
            ..Header::default()
        };
        let signed =
            SignedHeader { signature: machine.sign(&header.signature_payloads()[0]), header, signer };
        let envelope = DaHeaderEnvelope { envelope_signature: machine.sign(&signed.encode()), signed };
        self.note_block();
        machine
            .ledger
            .append(vec![Blob { namespace: Namespace::of("headers"), data: envelope.encode().into() }])
    }
}
