//! Tests the record of the cluster's settings, and members whose rules differ from it.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use baton_actors::signing::signer::audit::Event;
use baton_messages::cluster::ChangeError;
use baton_messages::reason::Kind;
use baton_messages::settings::{AdoptSettings, ClusterSettings, Rules};
use baton_messages::supervisor::SupervisorView;
use baton_messages::types::{Hash, Height};
use futures::executor::block_on;
use sim::{Cluster, ClusterPlan, cluster_run, listed_seeds, name};
use uuid::Uuid;

const SECOND: u64 = 1_000_000_000;

/// A cluster of three, and the time of the fork in each machine's files.
struct Forking {
    cluster: Cluster,
    files: Rc<RefCell<[Option<u64>; 3]>>,
    /// A machine that also differs from the others in a value.
    odd: Rc<Cell<Option<usize>>>,
}

fn settings(fork: Option<u64>) -> ClusterSettings {
    let rules = Rules { forks: [("osaka".to_owned(), fork)].into(), ..Rules::default() };
    ClusterSettings { hash: Hash::of(format!("{fork:?}").as_bytes()), rules, ..ClusterSettings::default() }
}

impl Forking {
    fn start(seed: u64, plan: ClusterPlan, files: [Option<u64>; 3]) -> Self {
        let files = Rc::new(RefCell::new(files));
        let odd = Rc::new(Cell::new(None));
        let (read, differing) = (files.clone(), odd.clone());
        let adjust = move |index: usize, wiring: &mut baton_wiring::wiring::Wiring| {
            let mut own = settings(read.borrow()[index]);
            if differing.get() == Some(index) {
                own.hash = Hash::of(&own.hash.0);
            }
            wiring.settings.supervisor.settings = own;
        };
        let cluster = Cluster::start_with(3, seed, ClusterPlan { adjust: Some(Rc::new(adjust)), ..plan });
        Self { cluster, files, odd }
    }

    /// Starts a cluster without a fork. Returns it with the leader first, and a time for the fork.
    fn running(seed: u64, plan: ClusterPlan) -> (Self, [usize; 3], u64) {
        let mut this = Self::start(seed, plan, [None; 3]);
        this.cluster.reach_everywhere(15);
        let leader = this.cluster.wait_for_leader();
        let fork = this.cluster.reader(leader).tip().time.0 / SECOND + 6;
        (this, [leader, (leader + 1) % 3, (leader + 2) % 3], fork)
    }

    fn restart_with(&mut self, index: usize, fork: Option<u64>) {
        self.files.borrow_mut()[index] = fork;
        self.cluster.kill(index);
        self.cluster.restart(index);
        self.advance(5);
    }

    fn advance(&mut self, blocks: u64) {
        self.cluster.reach_everywhere(super::highest_tip(&self.cluster).0 + blocks);
    }

    /// Waits until the chain is ten blocks past the fork.
    fn pass(&mut self, fork: u64) {
        self.cluster.until("the fork", |all| all.up().any(|up| all.reader(up).tip().time.0 >= fork * SECOND));
        self.advance(10);
    }

    fn view(&mut self, index: usize) -> SupervisorView {
        self.cluster.ask(index, |node| async move { node.supervisor().await }).expect("up")
    }

    fn recorded(&self, index: usize) -> Option<ClusterSettings> {
        self.cluster.reader(index).settings().map(|record| record.settings.clone())
    }

    fn adopt(&mut self, of: usize, force: bool) -> Result<u64, ChangeError> {
        let (leader, order) = (self.cluster.wait_for_leader(), AdoptSettings { name: name(of), force });
        let reply =
            self.cluster.ask(leader, |node| async move { node.ports().cluster.adopt.send(order).await });
        reply.expect("up").expect("raft replies")
    }

    fn is_before(&self, index: usize, height: Height, fork: u64) -> bool {
        let header = self.cluster.reader(index).header(height).expect("readable");
        header.expect("committed").time.0 < fork * SECOND
    }

    fn expect_nothing_signed(&self, index: usize, fork: u64) {
        for line in self.cluster.machine(index).audit.lines() {
            if let Event::Signed { height, .. } = line.event {
                assert!(self.is_before(index, height, fork), "it signed block {height}");
            }
        }
    }

    /// Checks that a member has executed exactly the blocks before the fork, and reports the reason.
    fn expect_held(&mut self, index: usize, fork: u64) {
        let SupervisorView { executed, eligibility, grant, .. } = self.view(index);
        assert!(self.is_before(index, executed, fork) && !self.is_before(index, executed.next(), fork));
        assert!(
            eligibility.reasons.iter().any(|it| it.to_string().starts_with("rules: osaka is ")),
            "{eligibility:?}"
        );
        assert_eq!(grant, None);
        self.expect_nothing_signed(index, fork);
    }

    /// Checks that a leader is in order, but that no other member executes its blocks.
    fn expect_unchecked(&mut self, index: usize) {
        let reasons = self.view(index).eligibility.reasons;
        assert_eq!(reasons.iter().map(|reason| reason.kind).collect::<Vec<_>>(), [Kind::Unchecked]);
        assert_eq!(self.cluster.metrics(index).supervisor.rules_differ.get(), 0);
    }

    fn expect_eligible(&mut self, index: usize) {
        assert_eq!(self.view(index).eligibility.reasons, []);
        assert_eq!(self.cluster.metrics(index).supervisor.rules_differ.get(), 0);
    }
}

fn scenario(test: &'static str, run: fn(u64)) {
    listed_seeds(test, 2, move |seed| cluster_run(seed, run));
}

#[test]
fn a_leader_that_missed_a_fork_cannot_stop_the_others() {
    scenario("a_leader_that_missed_a_fork_cannot_stop_the_others", |seed| {
        let (mut all, [forgotten, one, other], fork) = Forking::running(seed, ClusterPlan::default());
        all.restart_with(one, Some(fork));
        assert_eq!((all.recorded(one), all.cluster.leader()), (Some(settings(None)), Some(forgotten)));
        all.restart_with(other, Some(fork));
        all.advance(5);
        assert_eq!(all.recorded(forgotten), Some(settings(Some(fork))));
        assert_eq!(all.cluster.metrics(forgotten).supervisor.rules_differ.get(), 1, "before the fork");
        assert_ne!(all.cluster.leader(), Some(forgotten));
        all.pass(fork);
        all.expect_held(forgotten, fork);
        // It still votes, so the chain survives the loss of another member.
        all.cluster.kill(one);
        all.advance(10);
        all.cluster.restart(one);
        all.restart_with(forgotten, Some(fork));
        all.expect_eligible(forgotten);
        all.cluster.come_to_rest();
    });
}

#[test]
fn a_leader_that_missed_a_fork_stops_without_a_successor() {
    scenario("a_leader_that_missed_a_fork_stops_without_a_successor", |seed| {
        let (mut all, [forgotten, one, other], fork) = Forking::running(seed, ClusterPlan::default());
        all.restart_with(one, Some(fork));
        all.restart_with(other, Some(fork));
        all.cluster.kill(one);
        let disk = |all: &mut Forking, trouble: Option<&str>| {
            super::settings::set_disk(&mut all.cluster, other, trouble)
        };
        disk(&mut all, Some("scripted"));
        all.cluster.pass(Duration::from_secs(8));
        let tip = all.cluster.reader(forgotten).tip();
        assert_eq!(tip.time.0 / SECOND, fork - 1, "it produces up to the fork");
        assert_eq!(all.view(forgotten).grant, None);
        disk(&mut all, None);
        all.pass(fork);
        all.expect_held(forgotten, fork);
        all.files.borrow_mut()[forgotten] = Some(fork);
        all.cluster.kill(forgotten);
        all.cluster.come_to_rest();
    });
}

#[test]
fn a_fork_of_a_minority_holds_only_that_minority() {
    scenario("a_fork_of_a_minority_holds_only_that_minority", |seed| {
        let (mut all, [leader, hasty, late], fork) = Forking::running(seed, ClusterPlan::default());
        all.restart_with(hasty, Some(fork));
        assert!(
            matches!(all.adopt(hasty, true), Err(ChangeError::Refused(why)) if why.contains("most voters"))
        );
        all.pass(fork);
        all.expect_held(hasty, fork);
        // A majority that forms after the fork's time cannot change the rules of committed blocks.
        all.restart_with(late, Some(fork));
        assert_eq!(all.recorded(leader), Some(settings(None)));
        all.expect_unchecked(leader);
        all.restart_with(hasty, None);
        all.restart_with(late, None);
        all.cluster.come_to_rest();
    });
}

#[test]
fn a_fork_scheduled_during_an_outage_takes_effect() {
    scenario("a_fork_scheduled_during_an_outage_takes_effect", |seed| {
        let (mut all, [forgotten, one, other], fork) = Forking::running(seed, ClusterPlan::default());
        (0..3).for_each(|index| all.cluster.kill(index));
        all.cluster.pass(Duration::from_secs(8));
        all.files.borrow_mut()[one] = Some(fork);
        all.files.borrow_mut()[other] = Some(fork);
        (0..3).for_each(|index| all.cluster.restart(index));
        all.advance(1);
        all.pass(fork);
        all.expect_held(forgotten, fork);
        all.restart_with(forgotten, Some(fork));
        all.cluster.come_to_rest();
    });
}

#[test]
fn an_operator_settles_a_tie_of_two_members() {
    scenario("an_operator_settles_a_tie_of_two_members", |seed| {
        let plan = ClusterPlan { witness: Some(2), ..ClusterPlan::default() };
        let (mut all, [leader, ..], fork) = Forking::running(seed, plan);
        let updated = 1 - leader;
        all.restart_with(updated, Some(fork));
        assert_eq!(all.recorded(2), Some(settings(None)));
        assert!(matches!(all.adopt(2, false), Err(ChangeError::Refused(_))), "a witness has no settings");
        assert_eq!((all.adopt(updated, false), all.adopt(updated, false)), (Ok(2), Ok(2)));
        all.pass(fork);
        all.expect_held(leader, fork);
        assert!(
            matches!(all.adopt(leader, false), Err(ChangeError::Refused(why)) if why.contains("--force"))
        );
        assert_eq!(all.adopt(leader, true), Ok(3));
        all.advance(10);
        all.expect_unchecked(leader);
        all.restart_with(updated, None);
        all.cluster.come_to_rest();
    });
}

#[test]
fn the_first_block_has_the_majoritys_rules() {
    for wrong in 0..3 {
        cluster_run(7, move |seed| {
            let files = std::array::from_fn(|index| (index != wrong).then_some(0));
            let mut all = Forking::start(seed, ClusterPlan::default(), files);
            all.cluster.reach_everywhere(20);
            assert_eq!(all.recorded(wrong), Some(settings(Some(0))));
            all.expect_nothing_signed(wrong, 0);
        });
    }
}

#[test]
fn a_recovered_member_keeps_the_rules_of_the_chain() {
    scenario("a_recovered_member_keeps_the_rules_of_the_chain", |seed| {
        let (mut all, [forgotten, one, other], fork) = Forking::running(seed, ClusterPlan::default());
        all.restart_with(one, Some(fork));
        all.restart_with(other, Some(fork));
        all.pass(fork);
        all.cluster.kill(one);
        all.cluster.kill(other);
        all.cluster.pass(Duration::from_secs(1));
        all.cluster.kill(forgotten);
        let store = all.cluster.machine(forgotten).open();
        block_on(store.go_on_alone(Uuid::from_u128(seed.into()))).expect("the disk is well");
        drop(store);
        all.cluster.restart(forgotten);
        all.cluster.pass(Duration::from_secs(3));
        assert_eq!(all.recorded(forgotten), Some(settings(Some(fork))));
        all.expect_held(forgotten, fork);
        all.restart_with(forgotten, Some(fork));
        all.expect_eligible(forgotten);
    });
}

#[test]
fn a_fork_is_recorded_although_its_members_differ_in_a_value() {
    scenario("a_fork_is_recorded_although_its_members_differ_in_a_value", |seed| {
        let (mut all, [forgotten, one, other], fork) = Forking::running(seed, ClusterPlan::default());
        all.odd.set(Some(other));
        all.restart_with(one, Some(fork));
        all.restart_with(other, Some(fork));
        all.advance(5);
        assert_eq!(all.recorded(forgotten).map(|recorded| recorded.rules), Some(settings(Some(fork)).rules));
        all.pass(fork);
        all.expect_held(forgotten, fork);
        all.odd.set(None);
        all.restart_with(other, Some(fork));
        all.restart_with(forgotten, Some(fork));
        all.cluster.come_to_rest();
    });
}
