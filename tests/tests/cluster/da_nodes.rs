//! After a power cut, P13 and P7 hold whatever state each member's own DA node is in.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use async_trait::async_trait;
use baton_actors::da::{DaLayer, Proof};
use baton_messages::cluster::Pause;
use baton_messages::da::{Blob, DaError, DaHead, Namespace};
use baton_messages::types::{DaHeight, Hash, Height, Timestamp};
use sim::{Cluster, cluster_run, listed_seeds};
use tokio::time::Instant;

use super::highest_tip;
use super::tips::forge;

const SECOND: Duration = Duration::from_secs(1);

/// The state of a DA node. Each fault is located at the DA head of the power cut.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Current,
    RateLimited,
    Pruned,
    LacksBlock,
    Away,
    Stuck,
    /// Advances at this multiple of the real rate.
    CatchingUp(u32),
}

/// The states that show the blocks after the power cut, and those that do not.
const SEEING: [State; 4] = [State::Current, State::RateLimited, State::Pruned, State::LacksBlock];
const BLIND: [State; 4] = [State::Away, State::Stuck, State::CatchingUp(2), State::CatchingUp(5)];

#[derive(Default)]
struct Control {
    state: Cell<State>,
    cut_at: Cell<u64>,
    requests: Cell<u64>,
}

struct DaNode {
    network: Rc<dyn DaLayer>,
    control: Rc<Control>,
    started: Instant,
}

impl DaNode {
    fn admit(&self) -> Result<State, DaError> {
        let number = self.control.requests.replace(self.control.requests.get() + 1);
        match self.control.state.get() {
            State::Away => Err(DaError::NotSent("connection refused".to_owned())),
            State::RateLimited if number % 16 == 15 => Err(DaError::NotSent("429".to_owned())),
            state => Ok(state),
        }
    }
}

#[async_trait(?Send)]
impl DaLayer for DaNode {
    async fn submit(&self, blobs: &[Blob]) -> Result<DaHeight, DaError> {
        if BLIND.contains(&self.admit()?) {
            return Err(DaError::Unavailable("syncing in progress".to_owned()));
        }
        self.network.submit(blobs).await
    }

    async fn get_all(&self, height: DaHeight, namespaces: &[Namespace]) -> Result<Vec<Blob>, DaError> {
        let cut_at = self.control.cut_at.get();
        match self.admit()? {
            State::Pruned if height.0 <= cut_at + 1 => Err(DaError::Pruned(height.to_string())),
            State::LacksBlock if height.0 == cut_at + 1 => Err(DaError::Other("no shares".to_owned())),
            state if BLIND.contains(&state) && height > self.head().await?.height => {
                Err(DaError::FromTheFuture(height.to_string()))
            }
            _ => self.network.get_all(height, namespaces).await,
        }
    }

    async fn head(&self) -> Result<DaHead, DaError> {
        let speed = match self.admit()? {
            State::Stuck => 0,
            State::CatchingUp(speed) => speed,
            _ => return self.network.head().await,
        };
        let blocks = (self.started.elapsed() * speed).as_secs() / 3;
        let height = DaHeight(self.control.cut_at.get() + blocks).min(self.network.head().await?.height);
        Ok(DaHead { height, time: Timestamp(1).plus(Duration::from_secs(blocks * 3)) })
    }

    async fn header(&self, height: DaHeight) -> Result<DaHead, DaError> {
        self.get_all(height, &[]).await?;
        self.network.header(height).await
    }

    async fn get(&self, _: DaHeight, _: Namespace, _: Hash) -> Result<Option<Blob>, DaError> {
        panic!("members read whole blocks")
    }

    async fn proof(&self, _: DaHeight, _: Namespace, _: Hash) -> Result<Option<Proof>, DaError> {
        panic!("members need no proofs")
    }

    async fn included(&self, _: DaHeight, _: Namespace, _: &Proof, _: Hash) -> Result<bool, DaError> {
        panic!("members need no proofs")
    }
}

fn start(count: usize, seed: u64, waits: bool) -> (Cluster, Vec<Rc<Control>>) {
    let controls: Vec<Rc<Control>> = (0..count).map(|_| Rc::default()).collect();
    let shared = controls.clone();
    let mut cluster = Cluster::swapped(count, seed, move |index, wiring| {
        let network = wiring.parts.da.take().expect("it is no witness");
        wiring.parts.da =
            Some(Rc::new(DaNode { network, control: shared[index].clone(), started: Instant::now() }));
    });
    cluster.machine(0).confirm_tips(waits, "");
    cluster.reach_everywhere(10);
    (cluster, controls)
}

/// Stops all members while DA continues. Returns the highest block in any log.
fn cut_power(cluster: &mut Cluster, controls: &[Rc<Control>]) -> Height {
    let (end, ledger) = (highest_tip(cluster).next(), cluster.machine(0).ledger);
    Vec::from_iter(cluster.up()).into_iter().for_each(|index| cluster.kill(index));
    controls.iter().for_each(|control| control.cut_at.set(ledger.head().0));
    (0..60).for_each(|_| ledger.make_block());
    end
}

/// Makes the disks old, by posting a later header of the key. Then no member may produce.
fn assert_old_disks_sign_nothing(seed: u64, waits: bool, states: Vec<State>) {
    cluster_run(seed, move |seed| {
        let (mut cluster, controls) = start(states.len(), seed, waits);
        let (end, machine) = (cut_power(&mut cluster, &controls), cluster.machine(0));
        forge(&cluster, &machine, end.0 + 1);
        (0..300).for_each(|_| machine.ledger.make_block());
        for (index, draw) in Hash::of(&seed.to_le_bytes()).0.into_iter().enumerate().take(states.len()) {
            controls[index].state.set(states[index]);
            cluster.restart(index);
            cluster.pass(SECOND * u32::from(draw % 3) * 2);
        }
        cluster.pass(SECOND * 15);
        assert!(highest_tip(&cluster) <= end, "P13: with {states:?}, waits: {waits}; {}", cluster.describe());
    });
}

#[test]
fn an_old_disk_finds_its_header_above_a_gap() {
    SEEING.into_iter().for_each(|state| assert_old_disks_sign_nothing(1, false, vec![state]));
}

#[test]
fn a_da_node_that_is_behind_confirms_no_old_disk() {
    BLIND.into_iter().for_each(|state| assert_old_disks_sign_nothing(1, true, vec![state]));
}

#[test]
fn one_da_node_stops_a_majority_of_old_disks() {
    listed_seeds("one_da_node_stops_a_majority_of_old_disks", 16, |seed| {
        let [order, mode, ..] = Hash::of(&seed.to_be_bytes()).0;
        let (seeing, blind) = (SEEING[seed as usize % 4], BLIND[seed as usize / 4 % 4]);
        let states = if order < 128 { vec![seeing, blind, blind] } else { vec![blind, seeing, blind] };
        assert_old_disks_sign_nothing(seed, mode < 64, states);
    });
}

#[test]
fn a_majority_with_one_current_da_node_finalizes() {
    listed_seeds("a_majority_with_one_current_da_node_finalizes", 6, |seed| {
        cluster_run(seed, |seed| {
            let (mut cluster, controls) = start(3, seed, true);
            let ahead = cluster.wait_for_leader();
            let behind = (ahead + 1) % 3;
            cluster.kill(behind);
            cluster.pass(Duration::from_millis(100 + seed * 137 % 900));
            let end = cut_power(&mut cluster, &controls);
            controls[ahead].state.set([&BLIND[..], &SEEING[2..]].concat()[seed as usize % 6]);
            [ahead, behind].into_iter().for_each(|index| cluster.restart(index));
            cluster.reach(end.0 + 1);
            cluster.until("finality", |cluster| cluster.reader(behind).da_progress().included > end);
        });
    });
}

#[test]
fn a_repaired_da_node_ends_the_wait() {
    for state in [State::Pruned, State::LacksBlock] {
        cluster_run(1, move |seed| {
            let (mut cluster, controls) = start(1, seed, true);
            let end = cut_power(&mut cluster, &controls);
            controls[0].state.set(state);
            cluster.restart(0);
            cluster.pass(SECOND * 10);
            assert!(highest_tip(&cluster) <= end, "{state:?} counts as empty");
            controls[0].state.set(State::Current);
            cluster.reach(end.0 + 5);
        });
    }
}

#[test]
fn a_restart_continues_the_search_of_a_paused_leader() {
    cluster_run(1, |seed| {
        let (mut cluster, controls) = start(1, seed, true);
        let pause = Pause { reason: "scripted".to_owned() };
        cluster.ask(0, async |node| node.ports().pause.send(pause).await).unwrap().unwrap().unwrap();
        cluster.pass(SECOND * 2);
        (0..2_000).for_each(|_| cluster.machine(0).ledger.make_block());
        cluster.pass(SECOND * 20);
        assert!(controls[0].requests.take() > 2_000);
        cut_power(&mut cluster, &controls);
        cluster.restart(0);
        cluster.pass(SECOND * 10);
        assert!((60..700).contains(&controls[0].requests.get()), "{} requests", controls[0].requests.get());
    });
}
