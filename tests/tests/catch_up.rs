//! Tests, in virtual time, the recovery of a sequencer that lost its machine but still has its key.
//!
//! The restored node first fetches its chain from DA and from peers. This phase is called the catch-up. The
//! node must then continue the chain and never sign a height twice.

use std::sync::Arc;
use std::time::Duration;

use baton_actors::execution::driver::Restore;
use baton_actors::signing::signer::MemoryGuard;
use baton_actors::signing::signer::audit::Event;
use baton_actors::signing::signer::guard::Guard;
use baton_messages::follow::{Candidate, Offer, Origin, Piece};
use baton_messages::types::{DaHeight, Hash, Height, Member, Term};
use baton_ports::signer::guard::GuardStore;
use baton_ports::signer::slot::ChainId;
use baton_ports::world::World;
use baton_wiring::catch_up::plan::{Plan as Rules, Wait};
use baton_wiring::catch_up::{CatchUp, Links};
use sim::{
    FollowPlan, FollowingNode, Machine, Neighbours, Node, Plan, Power, SimClock, check_chain, sim_run,
};
use tokio::time::timeout;
use uuid::Uuid;

const QUIET: Duration = Duration::from_secs(5);
const PATIENCE: Duration = Duration::from_secs(30);
/// The last term in which the key signed.
const SIGNED_IN: Term = Term(7);

/// Returns the machine of a stopped node that has produced `blocks` blocks.
fn produced(seed: u64, blocks: u64) -> Machine {
    let machine = Machine::new(seed);
    let made = machine.clone();
    sim_run(seed, move || async move {
        let node = Node::start(&Plan::on(made, Power::default()));
        node.submit("a=1").await.expect("accepted");
        node.reach(blocks).await;
        node.drain().await;
    });
    check_chain(&machine);
    machine
}

fn catch_up(node: &FollowingNode, machine: &Machine) -> CatchUp<MemoryGuard> {
    // Keep the DA layer growing, as a real one does even while this chain submits nothing.
    let da = machine.ledger.clone();
    tokio::task::spawn_local(async move {
        loop {
            tokio::time::sleep(Duration::from_secs(1)).await;
            da.make_block();
        }
    });
    CatchUp {
        plan: Rules::new(QUIET, PATIENCE),
        links: Links {
            observer: node.wired.observer.clone(),
            sync: node.wired.sync.clone(),
            heads: node.wired.heads.clone(),
            waits: node.wired.waits.clone(),
        },
        reader: node.reader(),
        guard: machine.guard.clone(),
        world: World::new(Arc::new(SimClock::showing(node.reader().genesis().start_time)), 1),
    }
}

/// Makes the restored node the sequencer of the fetched chain, as `baton start` does after the catch-up.
///
/// In this scenario, the store was lost but the guard survived. The guard refuses terms below the term that
/// it has recorded. So the new cluster must start from the guard's term.
async fn take_over(machine: &Machine, (height, hash): (Height, Hash)) {
    let chain = ChainId { name: machine.genesis.chain_id.clone(), genesis: machine.genesis.hash() };
    let guard = Guard::at(&chain, height, hash, SIGNED_IN).expect("a chain's name");
    machine.guard.clone().create(&guard.record().encode()).expect("the disk works");
    let member = Member { name: "a".to_owned(), storage: machine.storage, ..Member::default() };
    let writer = machine.open().writer(Box::new(|_| {}));
    let taken =
        writer.take_over(height, hash, member, Uuid::from_u128(7), SIGNED_IN, Default::default()).await;
    taken.expect("all of it is there");
}

#[test]
fn a_restored_sequencer_continues_after_the_last_known_block() {
    let old = produced(71, 20);
    let restored = old.another(1);
    let (source, machine) = (old.clone(), restored.clone());
    let last = sim_run(1, move || async move {
        let peers = Neighbours::of(source.open().reader(), source.signer(), None);
        let plan = FollowPlan {
            peers: Some(peers.start_here()),
            ..FollowPlan::on(machine.clone(), Power::default())
        };
        let node = FollowingNode::start(&plan).await.expect("on");
        let last = timeout(Duration::from_secs(120), catch_up(&node, &machine).done(|_| true, || None)).await;
        let last = last.expect("everything is there");
        assert_eq!(node.observer().await.fork, None);
        last
    });
    let theirs = old.open().reader();
    assert_eq!(theirs.hash(last.0).expect("readable"), Some(last.1));
    assert!(last.0 >= theirs.da_progress().included, "nothing that DA holds is left out");
    let machine = restored.clone();
    sim_run(2, move || async move { take_over(&machine, last).await });
    let machine = restored.clone();
    sim_run(3, move || async move {
        let node = Node::start(&Plan::on(machine, Power::default()));
        node.submit("b=2").await.expect("accepted");
        node.reach(last.0.0 + 10).await;
        node.drain().await;
    });
    let ours = restored.open().reader();
    for height in (1..=last.0.0).map(Height) {
        assert_eq!(ours.hash(height).expect("readable"), theirs.hash(height).expect("readable"), "P1");
    }
    assert!(ours.tip().height.0 >= last.0.0 + 10);
    for line in restored.audit.lines() {
        if let Event::Signed { height, .. } = line.event {
            assert!(height > last.0, "P2: {height} was shown, and is signed again");
        }
    }
    for (height, hash) in restored.ledger.headers() {
        assert_eq!(ours.hash(height).expect("readable"), Some(hash), "P7: one chain is on DA");
    }
    assert!(restored.ledger.headers().contains_key(&last.0.next()), "and goes on there");
}

#[test]
fn a_restore_after_a_move_owes_da_no_earlier_block() {
    let old = produced(72, 30);
    old.ledger.set_hidden((1..=old.ledger.header_places()[&Height(10)].0).map(DaHeight));
    let machine = old.another(1);
    sim_run(1, move || async move {
        let source = old.open().reader();
        let plan = FollowPlan {
            peers: Some(Neighbours::of(source.clone(), old.signer(), None).start_here()),
            clock_offset: 60_000_000_000,
            ..FollowPlan::on(machine.clone(), Power::default())
        };
        let restore = Restore { replay_window: 10, executed_blocks: None, trusts_peers: false };
        let node = FollowingNode::start_restoring(&plan, Some(restore), |_| {}).await;
        let node = node.expect("on");
        timeout(Duration::from_secs(120), catch_up(&node, &machine).done(|_| true, || None))
            .await
            .expect("the peer has all");
        let included = node.reader().da_progress().included;
        assert!(included >= source.da_progress().included, "only {included} blocks are final");
        assert!(included <= old.ledger.tip(), "P7: the last blocks are still to be posted");
    });
}

/// Asserts that the catch-up does not finish within a virtual hour, and returns its reasons for waiting.
fn never(seed: u64, start: impl FnOnce(&Machine, FollowPlan) -> FollowPlan + Send + 'static) -> Vec<String> {
    let old = produced(seed, 20);
    let machine = old.another(1);
    sim_run(1, move || async move {
        let plan = start(&old, FollowPlan::on(machine.clone(), Power::default()));
        let node = FollowingNode::start(&plan).await.expect("on");
        let done =
            timeout(Duration::from_secs(3600), catch_up(&node, &machine).done(|_| true, || None)).await;
        assert!(done.is_err(), "P2: it must not produce, and would after {done:?}");
        node.observer().await.waits
    })
}

#[test]
fn without_a_peer_the_catch_up_never_finishes() {
    let waits = never(72, |_, plan| plan);
    let reason = Wait::NoPeers(String::new()).to_string();
    assert!(waits.len() == 1 && waits[0].starts_with(&reason), "{waits:?}");
}

#[test]
fn without_da_the_catch_up_never_finishes() {
    let waits = never(73, |old, plan| {
        let peers = Neighbours::of(old.open().reader(), old.signer(), None);
        FollowPlan { reads_da: false, peers: Some(peers.start_here()), ..plan }
    });
    let reason = Wait::NoDa(String::new()).to_string();
    assert!(waits.len() == 1 && waits[0].starts_with(&reason), "{waits:?}");
}

#[test]
fn a_block_that_was_signed_and_that_nobody_shows_is_waited_for() {
    let old = produced(74, 20);
    let machine = old.another(1);
    // The machine was lost, but its guard file survived. The guard records a block that neither DA nor any
    // peer has.
    let beyond = old.open().reader().tip().height.0 + 5;
    let chain = ChainId { name: old.genesis.chain_id.clone(), genesis: old.genesis.hash() };
    let guard = Guard::at(&chain, Height(beyond), Hash([9; 32]), Term(1)).expect("a chain's name");
    machine.guard.clone().create(&guard.record().encode()).expect("the disk works");
    sim_run(1, move || async move {
        let peers = Neighbours::of(old.open().reader(), old.signer(), None);
        let plan = FollowPlan {
            peers: Some(peers.start_here()),
            ..FollowPlan::on(machine.clone(), Power::default())
        };
        let node = FollowingNode::start(&plan).await.expect("on");
        let done =
            timeout(Duration::from_secs(3600), catch_up(&node, &machine).done(|_| true, || None)).await;
        assert!(done.is_err(), "P2: {done:?}");
        let waits = node.observer().await.waits;
        assert!(waits.iter().any(|wait| wait.contains(&format!("block {beyond} "))), "{waits:?}");
    });
}

/// The old sequencer is still alive, so the restored node keeps following its blocks.
#[test]
fn as_long_as_somebody_makes_blocks_it_follows_them() {
    let old = Machine::new(75);
    let machine = old.another(1);
    sim_run(1, move || async move {
        let alive = Node::start(&Plan::on(old.clone(), Power::default()));
        alive.reach(5).await;
        let peers = Neighbours::of(alive.reader().clone(), old.signer(), None);
        let plan = FollowPlan {
            peers: Some(peers.start_here()),
            ..FollowPlan::on(machine.clone(), Power::default())
        };
        let node = FollowingNode::start(&plan).await.expect("on");
        let done = timeout(Duration::from_secs(120), catch_up(&node, &machine).done(|_| true, || None)).await;
        assert!(done.is_err(), "two sequencers with one key: {done:?}");
        assert!(node.tip().height.0 > 500, "it follows meanwhile: {}", node.tip().height);
    });
}

/// A signed header proves that a block exists, but no peer serves the block. The catch-up must keep waiting.
#[test]
fn the_catch_up_waits_for_the_block_of_a_known_signed_header() {
    let old = produced(76, 20);
    let machine = old.another(1);
    sim_run(1, move || async move {
        let reader = old.open().reader();
        let peers = Neighbours::of(reader.clone(), old.signer(), None);
        let plan = FollowPlan {
            peers: Some(peers.start_here()),
            ..FollowPlan::on(machine.clone(), Power::default())
        };
        let node = FollowingNode::start(&plan).await.expect("on");
        let newest = reader.tip().height;
        let real = peers.header(newest.previous()).signed;
        // This header is signed by the proposer, and is two blocks above the highest known tip.
        let header = baton_messages::chain::Header { height: Height(newest.0 + 2), ..real.header.clone() };
        let signature = old.sign(&header.encode());
        let signed = baton_messages::chain::SignedHeader { header, signature, signer: old.signer() };
        let candidate =
            Candidate { piece: Piece::Header(Arc::new(signed)), origin: Origin::Peer("p".into()) };
        let offer = Offer { candidates: vec![candidate], read: None };
        node.wired.offer.send(offer).await.expect("the syncer lives");
        let done = timeout(Duration::from_secs(600), catch_up(&node, &machine).done(|_| true, || None)).await;
        assert!(done.is_err(), "P2: {done:?}");
        let waits = node.observer().await.waits;
        let behind = Wait::Behind { highest: Height(newest.0 + 2), tip: newest.previous() };
        assert!(waits.contains(&behind.to_string()), "{waits:?}");
    });
}

/// The old key's headers end at a rotation, and only those of the next key show the chain's end.
#[test]
fn a_node_has_not_caught_up_with_the_last_block_of_an_old_key() {
    const LAST: u64 = 120;
    let (old, next_key) = (produced(77, LAST + 2), Machine::new(78));
    sim_run(1, move || async move {
        let plan = FollowPlan::on(old.another(1), Power::default());
        let plan = FollowPlan { reads_da: false, clock_offset: 1_000_000_000_000, ..plan };
        let node = FollowingNode::start(&plan).await.expect("on");
        let chain = Neighbours::of(old.open().reader(), old.signer(), None);
        let mut end = chain.header(Height(LAST)).signed;
        end.signer = next_key.signer();
        end.header.height = Height(700);
        end.header.proposer_address = end.signer.address.clone();
        end.signature = next_key.sign(&end.header.encode());
        let mut pieces = vec![Piece::Header(Arc::new(end))];
        for height in (1..=LAST).map(Height) {
            pieces.push(Piece::Header(Arc::new(chain.header(height).signed)));
            let data = chain.data(height).data;
            pieces.extend((!data.txs.is_empty()).then(|| Piece::Data(Arc::new(data))));
        }
        let candidates =
            pieces.into_iter().map(|piece| Candidate { piece, origin: Origin::Peer("p".into()) });
        node.wired.offer.send(Offer { candidates: candidates.collect(), read: None }).await.expect("it runs");
        node.until("the old key's blocks", |node| node.tip().height == Height(LAST)).await;
        tokio::time::sleep(QUIET).await;
        assert_eq!(node.sync().await.catch_up.map(|view| view.blocks_left), Some(700 - LAST));
    });
}
