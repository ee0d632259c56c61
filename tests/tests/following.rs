//! Tests full nodes in virtual time, with forged blobs, dishonest peers, forks and power failures.

use std::sync::Arc;
use std::time::Duration;

use baton_actors::following::candidates::Limits;
use baton_actors::following::follower::forks;
use baton_messages::chain::{
    Block, DaHeaderEnvelope, Data, Header, LegacyHeaderFields, Metadata, SignedData, SignedHeader, Signer,
};
use baton_messages::da::{Blob, Namespace};
use baton_messages::follow::{Candidate, DaRead, Offer, Origin, Piece, PieceStatus, Taken};
use baton_messages::p2p::{Gossiped, Item, PeerId, Verdict};
use baton_messages::types::{DaHeight, Height, StateRoot, Timestamp, Tx};
use baton_ports::key::Key;
use baton_storage::memory::Keep;
use bytes::Bytes;
use sim::{
    Cut, FollowPlan, FollowingNode, Machine, Neighbours, Node, Plan, Power, check_chain, check_follows,
    listed_seeds, root_of, sim_run,
};

/// Returns the machine of a node that has produced `blocks` blocks and posted them to DA. Every third block
/// has a transaction.
pub(crate) fn produced(seed: u64, blocks: u64) -> Machine {
    let machine = Machine::new(seed);
    let made = machine.clone();
    sim_run(seed, move || async move {
        let node = Node::start(&Plan::on(made, Power::default()));
        for number in 0..blocks / 3 {
            node.submit_when_ready(&format!("k{number}=v")).await.expect("accepted");
            node.reach(number * 3).await;
        }
        node.reach(blocks).await;
        node.drain().await;
    });
    check_chain(&machine);
    machine
}

fn included(machine: &Machine) -> Height {
    machine.open().reader().da_progress().included
}

/// Runs a full node up to `height`, and asserts that it is healthy.
fn follow(plan: FollowPlan, height: Height) {
    sim_run(3, move || async move {
        let node = FollowingNode::start(&plan).await.expect("the power stays on");
        node.reach(height).await;
        assert_eq!(node.alarms(), [""; 0]);
        assert_eq!(node.observer().await.reasons, [""; 0]);
    });
}

/// Returns whether a source confirms the node's tip during the last seconds of a minute in which only DA grows.
async fn stays_confirmed(node: &FollowingNode, machine: &Machine) -> bool {
    for _ in 0..60 {
        machine.ledger.make_block();
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    node.sync().await.confirmed_ago.is_some_and(|ago| ago < Duration::from_secs(15))
}

#[test]
fn da_confirms_the_last_block_unless_the_node_has_lost_its_peers() {
    let machine = produced(2, 12);
    let plan = FollowPlan::on(machine.another(1), Power::default());
    sim_run(3, move || async move {
        let node = FollowingNode::start(&plan).await.expect("the power stays on");
        assert!(stays_confirmed(&node, &machine).await);
        plan.da_cut.store(true, std::sync::atomic::Ordering::Relaxed);
        assert!(!stays_confirmed(&node, &machine).await);
        plan.da_cut.store(false, std::sync::atomic::Ordering::Relaxed);
        assert!(stays_confirmed(&node, &machine).await);

        let tip = node.tip().height;
        for (height, confirms) in [(tip.previous(), false), (tip, true)] {
            let signed =
                node.reader().signed_header(height, &machine.signer()).expect("readable").expect("stored");
            offer(&node, vec![(Piece::Header(Arc::new(signed)), peer("member"))], None).await;
            assert_eq!(node.sync().await.confirmed_ago == Some(Duration::ZERO), confirms, "header {height}");
            assert!(!stays_confirmed(&node, &machine).await, "DA may lag behind the lost peer");
        }
    });
}

#[test]
fn a_full_node_finalizes_after_a_move_to_lower_heights() {
    let machine = produced(2, 12);
    let goal = included(&machine);
    // The former network has greater heights, and only the start of the chain.
    let mut follower = machine.another(1);
    follower.ledger = sim::Ledger::default();
    (0..500).for_each(|_| follower.ledger.make_block());
    for namespace in ["headers", "data"].map(Namespace::of) {
        let blobs = machine.ledger.places_of(namespace).into_iter().take(3);
        follower.ledger.append(blobs.map(|(data, _)| Blob { namespace, data }).collect());
    }
    follow(FollowPlan::on(follower.clone(), Power::default()), Height(1));
    assert!(included(&follower) < goal);

    futures::executor::block_on(follower.open().allow_da_move("mocha-5")).unwrap();
    follower.ledger = machine.ledger.clone();
    follow(FollowPlan::on(follower.clone(), Power::default()), goal);
    assert!(follower.open().reader().last_da_height().unwrap() <= machine.ledger.head());
}

#[test]
fn a_new_full_node_finds_the_chain_on_a_restarted_network() {
    let machine = produced(2, 12);
    let mut follower = machine.another(1);
    follower.genesis.da_start_height = DaHeight(13_200_000);
    machine.ledger.make_block_at(machine.genesis.start_time);
    let plan = FollowPlan::on(follower.clone(), Power::default());
    sim_run(3, move || async move {
        let _node = FollowingNode::start(&plan).await.expect("the power stays on");
        tokio::time::sleep(Duration::from_secs(10)).await;
    });
    assert_eq!(included(&follower), Height(0), "a DA node with an old head may only lag");

    machine.ledger.make_block_at(machine.genesis.start_time.plus(Duration::from_secs(1)));
    let plan = FollowPlan::on(follower.clone(), Power::default());
    sim_run(3, move || async move {
        let node = FollowingNode::start(&plan).await.expect("the power stays on");
        tokio::time::sleep(Duration::from_secs(20)).await;
        assert_eq!(node.observer().await.reasons, [""; 0]);
    });
    assert!(included(&follower) >= included(&machine));
    assert_eq!(follower.open().reader().moved_after(), Ok(Some(Height(0))));
}

#[test]
fn unposted_data_is_not_included_after_a_move() {
    let machine = produced(2, 12);
    let goal = included(&machine);
    let first_with_txs = (1..=goal.0).find(|height| !block(&machine, *height).data().txs.is_empty());
    let unposted = Height(first_with_txs.expect("there are transactions"));
    let blobs = |name| {
        let namespace = Namespace::of(name);
        machine
            .ledger
            .places_of(namespace)
            .into_iter()
            .map(|(data, _)| Blob { namespace, data })
            .collect::<Vec<_>>()
    };
    // The sequencer was lost after it had posted only the headers. The new network has grown since.
    let mut follower = machine.another(1);
    follower.ledger = sim::Ledger::default();
    follower.ledger.append(blobs("headers"));
    let later = machine.genesis.start_time.plus(Duration::from_secs(60));
    (0..200).for_each(|_| follower.ledger.make_block_at(later));
    futures::executor::block_on(follower.open().note_former_da_network()).unwrap();
    let data = blobs("data");
    sim_run(3, move || async move {
        let node =
            FollowingNode::start(&FollowPlan::on(follower.clone(), Power::default())).await.expect("on");
        give(&node, &Neighbours::of(machine.open().reader(), machine.signer(), None), goal.0).await;
        tokio::time::sleep(Duration::from_secs(20)).await;
        assert!(node.tip().height >= goal);
        assert_eq!(node.reader().da_progress().included.0, unposted.0 - 1);

        follower.ledger.append(data);
        assert!(node.until("finality", |node| node.reader().da_progress().included >= goal).await);
    });
}

#[test]
fn only_blocks_from_before_a_move_are_presumed_included() {
    let machine = produced(2, 12);
    let goal = included(&machine);
    let with_txs: Vec<u64> =
        (1..=goal.0).filter(|height| !block(&machine, *height).data().txs.is_empty()).collect();
    let (pruned, unposted) = (Height(with_txs[0]), Height(with_txs[1]));
    // Headers keep arriving on the new network, but no data does.
    let mut follower = machine.another(1);
    follower.ledger = sim::Ledger::default();
    let namespace = Namespace::of("headers");
    let later = machine.genesis.start_time.plus(Duration::from_secs(60));
    for (data, _) in machine.ledger.places_of(namespace) {
        follower.ledger.append(vec![Blob { namespace, data }]);
        (0..50).for_each(|_| follower.ledger.make_block_at(later));
    }
    futures::executor::block_on(follower.open().note_former_da_network()).unwrap();
    futures::executor::block_on(follower.open().note_last_moved(Some(pruned))).unwrap();
    sim_run(3, move || async move {
        let node = FollowingNode::start(&FollowPlan::on(follower, Power::default())).await.expect("on");
        give(&node, &Neighbours::of(machine.open().reader(), machine.signer(), None), goal.0).await;
        assert!(node.reach(unposted.previous()).await);
        tokio::time::sleep(Duration::from_secs(20)).await;
        assert_eq!(node.reader().da_progress().included, unposted.previous());
    });
}

#[test]
fn a_full_node_follows_a_node_while_it_produces() {
    let machine = Machine::new(2);
    let second = machine.another(1);
    let (producer, follower) = (machine.clone(), second.clone());
    sim_run(2, move || async move {
        let node = Node::start(&Plan::on(producer, Power::default()));
        let full = FollowingNode::start(&FollowPlan::on(follower, Power::default())).await.expect("on");
        for number in 0..20 {
            node.submit(&format!("k{number}=v")).await.expect("accepted");
            tokio::time::sleep(Duration::from_millis(150)).await;
        }
        node.drain().await;
        full.reach(node.reader().da_progress().included).await;
        assert_eq!(full.alarms(), [""; 0]);
    });
    check_follows(&second, &machine);
}

#[test]
fn a_stopped_full_node_reports_no_failure_of_da() {
    let machine = produced(2, 6);
    let goal = included(&machine);
    sim_run(2, move || async move {
        let plan = FollowPlan::on(machine.another(1), Power::default());
        let full = FollowingNode::start(&plan).await.expect("on");
        full.reach(goal).await;
        for actor in &full.wired.shutdown {
            actor.send(baton_messages::supervisor::Shutdown).await.expect("it stops");
        }
        machine.ledger.set_away(true);
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_eq!(full.metrics.retriever.failures.get(), 0);
    });
}

#[test]
fn a_full_node_neither_loses_nor_invents_blocks_on_power_loss() {
    let machine = produced(5, 30);
    let goal = included(&machine);
    let whole = Power::default();
    let (plan, power) = (FollowPlan::on(machine.another(1), whole.clone()), whole.clone());
    follow(plan, goal);
    let effects = power.effects();
    assert!(effects > 60, "{effects}");
    let test = "a_full_node_neither_loses_nor_invents_blocks_on_power_loss";
    listed_seeds(test, effects.min(80), |seed| {
        let follower = machine.another(2);
        let cut = Power::new(Cut::AtEffect(1 + seed * effects / effects.min(80)));
        let plan = FollowPlan::on(follower.clone(), cut.clone());
        sim_run(seed, move || async move {
            if let Some(node) = FollowingNode::start(&plan).await {
                node.reach(goal).await;
            }
        });
        cut.cut();
        follower.lose_power(if seed % 2 == 0 { Keep::None } else { Keep::All });
        follow(FollowPlan::on(follower.clone(), Power::default()), goal);
        check_follows(&follower, &machine);
    });
}

#[test]
fn a_full_node_with_small_buffers_still_gets_the_right_chain() {
    let machine = produced(7, 60);
    let goal = included(&machine);
    let follower = machine.another(1);
    let limits = Limits { ahead: 4, bytes: 3_000, per_height: 2 };
    follow(FollowPlan { limits, ..FollowPlan::on(follower.clone(), Power::default()) }, goal);
    check_follows(&follower, &machine);
}

fn blob(namespace: &str, data: Vec<u8>) -> Blob {
    Blob { namespace: Namespace::of(namespace), data: data.into() }
}

/// Returns a DA blob with `header`, signed with the machine's key.
fn envelope(machine: &Machine, header: Header) -> Blob {
    let key = machine.key();
    let [payload, _] = header.signature_payloads();
    let signature = key.sign(&payload).expect("it signs");
    let signed = SignedHeader { header, signature, signer: machine.signer() };
    let envelope_signature = key.sign(&signed.encode()).expect("it signs");
    blob("headers", DaHeaderEnvelope { signed, envelope_signature }.encode())
}

fn block(machine: &Machine, height: u64) -> Arc<Block> {
    machine.open().reader().block(Height(height)).expect("readable").expect("there")
}

#[test]
fn foreign_blobs_in_the_chains_namespaces_are_ignored() {
    let machine = produced(11, 12);
    let stranger = Machine::new(12);
    let goal = included(&machine);
    // Put three kinds of bad blobs on DA, ahead of the valid ones. Some are garbage. Some are signed by a
    // stranger. Some claim the proposer's address, but use the stranger's key.
    let real = block(&machine, 3);
    let forged = Header { proposer_address: stranger.signer().address, ..real.header().clone() };
    let borrowed = Header { time: Timestamp(real.header().time.0 + 1), ..real.header().clone() };
    let mut wrong_key = envelope(&stranger, borrowed.clone());
    let data = Data { txs: vec![Tx(Bytes::from_static(b"evil=1"))], metadata: real.data().metadata.clone() };
    let signature = stranger.key().sign(&data.encode()).expect("it signs");
    let foreign_data =
        SignedData { data: data.clone(), signature: signature.clone(), signer: stranger.signer() };
    let claimed = SignedData {
        data,
        signature,
        signer: Signer { address: machine.signer().address, ..stranger.signer() },
    };
    wrong_key.namespace = Namespace::of("headers");
    let hostile = vec![
        blob("headers", vec![0xff; 300]),
        blob("data", b"k=v".to_vec()),
        envelope(&stranger, forged),
        wrong_key,
        blob("data", foreign_data.encode()),
        blob("data", claimed.encode()),
    ];
    machine.ledger.prepend(hostile);
    let follower = machine.another(1);
    follow(FollowPlan::on(follower.clone(), Power::default()), goal);
    check_follows(&follower, &machine);
}

/// Anyone can post a header with the proposer's address and a timestamp one year ahead. The node must discard
/// such a header instead of waiting for its timestamp. A waiting node keeps rereading that DA height, and
/// reads nothing else.
#[test]
fn a_forged_future_header_does_not_block_reading_da() {
    let machine = produced(12, 12);
    let goal = included(&machine);
    let year = Duration::from_secs(365 * 24 * 3600);
    let forged = |height| {
        let header = block(&machine, height).header().clone();
        let header = Header { time: header.time.plus(year), ..header };
        let signature = Bytes::from_static(&[7; 64]);
        // The proposer normally wraps each header on DA in an envelope, which adds a second signature. The
        // forged header has no envelope. A node still considers such headers until it sees the proposer's
        // first envelope.
        blob("headers", SignedHeader { header, signature, signer: machine.signer() }.encode())
    };
    machine.ledger.prepend(vec![forged(1), forged(2), forged(9)]);
    let follower = machine.another(1);
    let plan = FollowPlan::on(follower.clone(), Power::default());
    sim_run(3, move || async move {
        let node = FollowingNode::start(&plan).await.expect("on");
        node.reach(goal).await;
        assert_eq!(node.metrics.retriever.rereads.get(), 0);
    });
    check_follows(&follower, &machine);
    // The node records the DA height of the first envelope. Above that height, the node ignores every header
    // that has no envelope.
    let strict_from = follower.open().reader().follow().expect("it follows").strict_from;
    assert!(strict_from.is_some_and(|from| from > DaHeight(1)), "{strict_from:?}");
}

/// Offers headers and data directly to the syncer, as if they came from DA or from peers.
async fn offer(node: &FollowingNode, pieces: Vec<(Piece, Origin)>, read: Option<DaRead>) -> Taken {
    let candidates = pieces.into_iter().map(|(piece, origin)| Candidate { piece, origin }).collect();
    node.wired.offer.send(Offer { candidates, read }).await.expect("the syncer lives")
}

fn header_of(peers: &Neighbours, height: u64) -> Piece {
    Piece::Header(Arc::new(peers.header(Height(height)).signed))
}

fn data_of(peers: &Neighbours, height: u64) -> Piece {
    Piece::Data(Arc::new(peers.data(Height(height)).data))
}

/// Offers all blocks up to `up_to` from an honest peer.
async fn give(node: &FollowingNode, peers: &Neighbours, up_to: u64) {
    for height in 1..=up_to {
        let pieces = [header_of(peers, height), data_of(peers, height)];
        offer(node, pieces.map(|piece| (piece, peer("honest"))).into(), None).await;
    }
}

fn peer(name: &str) -> Origin {
    Origin::Peer(name.into())
}

#[test]
fn a_header_on_da_with_an_invalid_signature_is_not_included() {
    let machine = produced(14, 12);
    let plan = FollowPlan { reads_da: false, ..FollowPlan::on(machine.another(1), Power::default()) };
    let source = machine.clone();
    sim_run(1, move || async move {
        let peers = Neighbours::of(source.open().reader(), source.signer(), None);
        let node = FollowingNode::start(&plan).await.expect("on");
        let read = |next| Some(DaRead { next: DaHeight(next), head: DaHeight(99), strict_from: None });
        let on_da =
            |signed: SignedHeader, at| vec![(Piece::Header(Arc::new(signed)), Origin::Da(DaHeight(at)))];
        // Pick an empty block, which counts as included once its header is on DA.
        let empty = (1..10).find(|height| peers.data(Height(*height)).data.txs.is_empty());
        let height = empty.expect("two of three are empty");
        for height in 1..height {
            let pieces = [header_of(&peers, height), data_of(&peers, height)];
            offer(&node, pieces.map(|piece| (piece, Origin::Da(DaHeight(2)))).into(), read(3)).await;
        }
        let below = Height(height - 1);
        node.until("those below", |node| node.reader().da_progress().included == below).await;
        let first = peers.header(Height(height)).signed;
        let none = |signed: &SignedHeader| {
            let signature = Bytes::from_static(&[7; 64]);
            SignedHeader { signature, ..signed.clone() }
        };
        // The node must reject a copy of a known header that has an invalid signature. In the first case, the
        // genuine header is still waiting for its parent block. In the second case, the genuine header is
        // already in the store.
        let second = peers.header(Height(height + 1)).signed;
        offer(&node, vec![(header_of(&peers, height + 1), peer("honest"))], None).await;
        let taken = offer(&node, on_da(none(&second), 4), read(5)).await;
        assert!(matches!(taken.judged[0], PieceStatus::Invalid(_)), "{taken:?}");
        offer(&node, vec![(header_of(&peers, height), peer("honest"))], None).await;
        node.until("the block", |node| node.tip().height >= Height(height)).await;
        let taken = offer(&node, on_da(none(&first), 5), read(6)).await;
        assert!(matches!(taken.judged[0], PieceStatus::Invalid(_)), "{taken:?}");
        tokio::time::sleep(Duration::from_secs(3)).await;
        assert_eq!(node.reader().da_progress().included, below);
        let taken = offer(&node, on_da(first, 6), read(7)).await;
        assert_eq!(taken.judged, [PieceStatus::Known]);
        node.until("inclusion", |node| node.reader().da_progress().included >= Height(height)).await;
    });
}

/// Peers send forged block data with the right transactions. The forged data differs from the real data only
/// in `last_data_hash`.
#[test]
fn data_that_peers_made_up_stop_a_follower_at_no_height() {
    let machine = produced(15, 12);
    let plan = FollowPlan { reads_da: false, ..FollowPlan::on(machine.another(1), Power::default()) };
    let source = machine.clone();
    sim_run(1, move || async move {
        let peers = Neighbours::of(source.open().reader(), source.signer(), None);
        let node = FollowingNode::start(&plan).await.expect("on");
        let with_txs = (3..10).find(|height| !peers.data(Height(*height)).data.txs.is_empty());
        let height = with_txs.expect("there are transactions");
        let made_up = |liar: usize| {
            let mut data = peers.data(Height(height)).data;
            let metadata = data.metadata.as_mut().expect("it has some");
            metadata.last_data_hash = vec![liar as u8; 32].into();
            vec![(Piece::Data(Arc::new(data)), peer(&format!("liar {liar}")))]
        };
        for liar in 0..8 {
            let taken = offer(&node, made_up(liar), None).await;
            let expected = if liar < 4 { PieceStatus::Unproven } else { PieceStatus::Ignored };
            assert_eq!(taken.judged, [expected]);
        }
        for height in 1..height {
            let pieces = [header_of(&peers, height), data_of(&peers, height)];
            offer(&node, pieces.map(|piece| (piece, peer("honest"))).into(), None).await;
        }
        node.until("the blocks before", |node| node.tip().height >= Height(height - 1)).await;
        let taken = offer(&node, made_up(9), None).await;
        assert!(matches!(taken.judged[0], PieceStatus::Invalid(_)), "it shows now: {taken:?}");
        let pieces = [header_of(&peers, height), data_of(&peers, height)];
        let taken = offer(&node, pieces.map(|piece| (piece, peer("honest"))).into(), None).await;
        assert_eq!(taken.judged, [PieceStatus::New, PieceStatus::New]);
        node.until("the block", |node| node.tip().height >= Height(height)).await;
    });
}

/// The syncer ignores a header from DA if the header is too far above the tip. When the tip is close enough,
/// the syncer requests that the header's DA height be read again.
///
/// The syncer receives headers and data in `Offer` messages, and puts this request into its reply. Offers
/// come from the DA retriever and from peers, but only the retriever can read DA. So the request must appear
/// only in replies to the retriever.
#[test]
fn a_reread_request_goes_only_to_the_da_retriever() {
    let machine = produced(16, 12);
    let limits = Limits { ahead: 4, ..Limits::default() };
    let on = FollowPlan::on(machine.another(1), Power::default());
    let plan = FollowPlan { reads_da: false, limits, ..on };
    let source = machine.clone();
    sim_run(1, move || async move {
        let peers = Neighbours::of(source.open().reader(), source.signer(), None);
        let node = FollowingNode::start(&plan).await.expect("on");
        let read = |next| Some(DaRead { next: DaHeight(next), head: DaHeight(99), strict_from: None });
        let far = vec![(header_of(&peers, 6), Origin::Da(DaHeight(7)))];
        let taken = offer(&node, far, read(8)).await;
        assert_eq!((taken.judged, taken.reread), (vec![PieceStatus::Ignored], None));
        give(&node, &peers, 5).await;
        node.until("the blocks before", |node| node.tip().height >= Height(5)).await;
        assert_eq!(offer(&node, vec![], None).await.reread, None, "a peer's blocks are not on DA");
        assert_eq!(offer(&node, vec![], read(9)).await.reread, Some(DaHeight(7)));
        // The cursor is the stored DA height at which reading resumes after a restart. The cursor must stay
        // at DA height 7 until that height is read again, so that a crash cannot skip the ignored header.
        tokio::time::sleep(Duration::from_secs(3)).await;
        assert_eq!(node.reader().follow().expect("it follows").cursor, DaHeight(7));
        // The retriever may miss a reply, so the request is repeated until the height is reread.
        assert_eq!(offer(&node, vec![], read(9)).await.reread, Some(DaHeight(7)));
        assert_eq!(offer(&node, vec![], read(8)).await.reread, None, "7 was read again");
        assert_eq!(offer(&node, vec![], read(9)).await.reread, None, "once");
    });
}

/// A peer can report the DA height of a header (a DA height hint). The node then reads that DA height out of
/// order, far ahead of its cursor. The cursor is the position of the node's sequential reading. It must not
/// jump ahead, because the DA heights in between are still unread.
#[test]
fn a_hinted_header_does_not_make_the_cursor_skip_da_heights() {
    let machine = produced(16, 12);
    let limits = Limits { ahead: 4, ..Limits::default() };
    for early in [false, true] {
        let on = FollowPlan::on(machine.another(1 + usize::from(early)), Power::default());
        let plan = FollowPlan { reads_da: false, limits, ..on };
        let source = machine.clone();
        sim_run(1, move || async move {
            let peers = Neighbours::of(source.open().reader(), source.signer(), None);
            let node = FollowingNode::start(&plan).await.expect("on");
            let read = |next| Some(DaRead { next: DaHeight(next), head: DaHeight(99), strict_from: None });
            let mut far = peers.header(Height(6)).signed;
            if early {
                // The timestamp is 65 seconds ahead, as if the local clock were slow.
                far.header.time = node.wired.reader.genesis().start_time.plus(Duration::from_secs(65));
                far.signature = source.sign(&far.header.encode());
            }
            let hinted = vec![(Piece::Header(Arc::new(far)), Origin::Da(DaHeight(50)))];
            assert_eq!(
                offer(&node, hinted, None).await.judged,
                [PieceStatus::Ignored],
                "too far, or too early"
            );
            give(&node, &peers, 5).await;
            node.until("the blocks before", |node| node.tip().height >= Height(5)).await;
            tokio::time::sleep(Duration::from_secs(10)).await;
            assert_eq!(offer(&node, vec![], read(9)).await.reread, None, "10 to 49 were not read");
            assert_eq!(node.reader().follow().expect("it follows").cursor, DaHeight(9));
            assert_eq!(offer(&node, vec![], read(51)).await.reread, None, "it came in its turn");
        });
    }
}

/// After the local clock is set back, stored blocks appear to be in the future. When the node finds such a
/// block on DA, it must still count the block as included.
#[test]
fn stored_blocks_are_recognised_on_da_despite_future_timestamps() {
    let machine = produced(16, 12);
    let plan = FollowPlan { reads_da: false, ..FollowPlan::on(machine.another(1), Power::default()) };
    let source = machine.clone();
    sim_run(1, move || async move {
        let peers = Neighbours::of(source.open().reader(), source.signer(), None);
        let node = FollowingNode::start(&plan).await.expect("on");
        let late = |height| {
            let mut data = peers.data(Height(height)).data;
            let metadata = data.metadata.as_mut().expect("it has some");
            metadata.time = metadata.time.plus(Duration::from_secs(3600));
            vec![(Piece::Data(Arc::new(data)), Origin::Da(DaHeight(7)))]
        };
        let early = (1..=6).find(|height| !peers.data(Height(*height)).data.txs.is_empty()).expect("one has");
        assert_eq!(
            offer(&node, late(early), None).await.judged,
            [PieceStatus::Ignored],
            "it is not there yet"
        );
        give(&node, &peers, 6).await;
        node.until("the blocks", |node| node.tip().height >= Height(6)).await;
        assert_eq!(offer(&node, late(early), None).await.judged, [PieceStatus::Known]);
    });
}

/// A header with a future timestamp is normally ignored until its time comes. But waiting cannot resolve a
/// conflict with a stored header, so the node must report the fork at once.
#[test]
fn a_second_future_header_for_a_known_height_is_a_fork() {
    let machine = produced(16, 12);
    let plan = FollowPlan { reads_da: false, ..FollowPlan::on(machine.another(1), Power::default()) };
    let source = machine.clone();
    sim_run(1, move || async move {
        let peers = Neighbours::of(source.open().reader(), source.signer(), None);
        let node = FollowingNode::start(&plan).await.expect("on");
        give(&node, &peers, 6).await;
        node.until("the blocks", |node| node.tip().height >= Height(6)).await;
        let mut second = peers.header(Height(4)).signed;
        second.header.time = second.header.time.plus(Duration::from_secs(3600));
        second.signature = source.sign(&second.header.encode());
        let piece = vec![(Piece::Header(Arc::new(second)), Origin::Da(DaHeight(7)))];
        assert_eq!(offer(&node, piece, None).await.judged, [PieceStatus::Fork]);
        node.until("the evidence", |node| node.reader().evidence().len() == 1).await;
        assert_eq!(node.reader().evidence()[0].height, Height(4));
    });
}

/// Reading all of DA can take hours. During that time, the node must still execute and report the last block
/// that it knows. A sequencer that has lost its store recovers as a full node, and needs that block to
/// continue its chain.
#[test]
fn the_last_known_block_is_executed_and_reported_during_a_da_scan() {
    let machine = produced(17, 12);
    let plan = FollowPlan { reads_da: false, ..FollowPlan::on(machine.another(1), Power::default()) };
    let source = machine.clone();
    sim_run(1, move || async move {
        let peers = Neighbours::of(source.open().reader(), source.signer(), None);
        let node = FollowingNode::start(&plan).await.expect("on");
        let unread = DaRead { next: DaHeight(3), head: DaHeight(9_999), strict_from: None };
        offer(&node, vec![], Some(unread)).await;
        tokio::time::sleep(Duration::from_secs(3)).await;
        assert!(node.sync().await.catch_up.is_some(), "DA is unread");
        give(&node, &peers, 7).await;
        node.until("the blocks", |node| node.tip().height == Height(7)).await;
        tokio::time::sleep(Duration::from_secs(3)).await;
        assert_eq!(node.observer().await.executed, Height(7));
    });
}

/// Some headers have a twin: a second encoding with the same signed payload but a different hash. This
/// applies to every header that has, or could have, the fields of ev-node's legacy header format. Anyone can
/// create the twin without the key, so a twin is no evidence of double-signing.
#[test]
fn another_encoding_of_a_signed_header_is_not_a_fork() {
    let machine = produced(19, 12);
    let plan = FollowPlan { reads_da: false, ..FollowPlan::on(machine.another(1), Power::default()) };
    let source = machine.clone();
    sim_run(1, move || async move {
        let peers = Neighbours::of(source.open().reader(), source.signer(), None);
        let node = FollowingNode::start(&plan).await.expect("on");
        let mut signed = peers.header(Height(9)).signed;
        signed.signature = source.sign(&signed.header.legacy_payload());
        let mut twin = signed.clone();
        let zeros = Bytes::from_static(&[0; 32]);
        twin.header.legacy = Some(LegacyHeaderFields { consensus_hash: zeros, ..Default::default() });
        assert_ne!(signed.header.hash(), twin.header.hash());
        let piece = |signed: SignedHeader| vec![(Piece::Header(Arc::new(signed)), peer("one"))];
        assert_eq!(offer(&node, piece(signed), None).await.judged, [PieceStatus::New]);
        assert_eq!(offer(&node, piece(twin), None).await.judged, [PieceStatus::Ignored]);
        assert_eq!((node.observer().await.fork, node.reader().evidence().len()), (None, 0));
    });
}

/// Any peer can send a header's twin (see the previous test) before the real header arrives. The node cannot
/// tell which encoding is the real one, so it stores neither yet. It waits for the next header, whose parent
/// hash identifies the real encoding.
#[test]
fn the_next_header_decides_which_encoding_of_its_parent_counts() {
    let machine = produced(19, 12);
    for (number, light) in [(1, false), (2, true)] {
        let plan = FollowPlan::on(machine.another(number), Power::default());
        let plan = FollowPlan { reads_da: false, light, ..plan };
        let source = machine.clone();
        sim_run(1, move || async move {
            let peers = Neighbours::of(source.open().reader(), source.signer(), None);
            let node = FollowingNode::start(&plan).await.expect("on");
            give(&node, &peers, 8).await;
            node.until("height 8", |node| node.tip().height == Height(8)).await;
            let mut twin = peers.header(Height(9)).signed;
            twin.signature = source.sign(&twin.header.legacy_payload());
            let header = twin.header.twin().expect("there is another");
            let right = SignedHeader { header, ..twin.clone() };
            let mut above = peers.header(Height(10)).signed;
            above.header.last_header_hash = right.header.hash().to_bytes();
            above.signature = source.sign(&above.header.encode());
            let piece = |signed: &SignedHeader| vec![(Piece::Header(Arc::new(signed.clone())), peer("one"))];
            assert_eq!(offer(&node, piece(&twin), None).await.judged, [PieceStatus::New]);
            assert_eq!(offer(&node, piece(&right), None).await.judged, [PieceStatus::Ignored]);
            for height in 9..=10 {
                offer(&node, vec![(data_of(&peers, height), peer("one"))], None).await;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
            assert_eq!(node.tip().height, Height(8), "nothing says yet which of the two it is");
            assert_eq!(offer(&node, piece(&above), None).await.judged, [PieceStatus::New]);
            node.until("height 10", |node| node.tip().height == Height(10)).await;
            assert_eq!(node.reader().hash(Height(9)), Ok(Some(right.header.hash())));
            assert_eq!((node.alarms(), node.reader().evidence().len()), (vec![], 0));
        });
    }
}

/// The chain starts at height 10 000, as if it continued the numbering of an earlier chain.
#[test]
fn a_chain_whose_first_height_is_far_up_is_followed_from_there() {
    let mut machine = Machine::new(18);
    machine.genesis.initial_height = Height(10_000);
    let made = machine.clone();
    sim_run(18, move || async move {
        let node = Node::start(&Plan::on(made, Power::default()));
        node.submit("k=v").await.expect("accepted");
        node.reach(10_006).await;
        node.drain().await;
    });
    let goal = included(&machine);
    assert!(goal >= Height(10_006));
    let follower = machine.another(1);
    follow(FollowPlan::on(follower.clone(), Power::default()), goal);
    check_follows(&follower, &machine);
    let source = machine.clone();
    let plan = FollowPlan { reads_da: false, ..FollowPlan::on(machine.another(2), Power::default()) };
    sim_run(2, move || async move {
        let peers = Neighbours::of(source.open().reader(), source.signer(), None);
        let plan = FollowPlan { peers: Some(peers.start_here()), ..plan };
        let node = FollowingNode::start(&plan).await.expect("on");
        node.until("the chain", |node| node.tip().height >= goal).await;
    });
}

#[test]
fn two_headers_for_one_height_are_reported_and_stop_finality() {
    let machine = produced(13, 20);
    let real = block(&machine, 7);
    let sibling = Header { time: Timestamp(real.header().time.0 + 1), ..real.header().clone() };
    machine.ledger.append(vec![envelope(&machine, sibling.clone())]);
    let (follower, height) = (machine.another(1), included(&machine));
    let plan = FollowPlan::on(follower.clone(), Power::default());
    sim_run(1, move || async move {
        let node = FollowingNode::start(&plan).await.expect("on");
        node.until("evidence", |node| node.reader().evidence().len() == 1).await;
        let evidence = node.reader().evidence().remove(0);
        assert_eq!((evidence.height, &evidence.second.header), (Height(7), &sibling));
        let fork = node.observer().await.fork.expect("it is told");
        assert_eq!(fork, forks::describe(&evidence, false));
        assert_eq!(node.metrics.follow.forks.get(), 1);
        assert_eq!(node.alarms(), [""; 0], "the node stays up");
        node.until("the rest of the chain", |node| node.tip().height >= height).await;
    });
    // The evidence survives a restart. Later blocks are followed but do not become final.
    let later = follower.clone();
    let before = later.open().reader().da_progress().included;
    sim_run(2, move || async move {
        let node = FollowingNode::start(&FollowPlan::on(later, Power::default())).await.expect("on");
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert!(node.observer().await.fork.is_some());
        assert_eq!(node.reader().da_progress().included, before);
    });
    assert_eq!(follower.open().reader().evidence().len(), 1);
}

#[test]
fn only_the_lowest_fork_is_reported() {
    let machine = produced(13, 20);
    let siblings = [7, 8, 9].map(|height| {
        let real = block(&machine, height).header().clone();
        envelope(&machine, Header { time: Timestamp(real.time.0 + 1), ..real })
    });
    machine.ledger.append(siblings.into());
    let plan = FollowPlan::on(machine.another(1), Power::default());
    sim_run(1, move || async move {
        let node = FollowingNode::start(&plan).await.expect("on");
        node.until("evidence", |node| !node.reader().evidence().is_empty()).await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        let evidence = node.reader().evidence();
        assert_eq!(Vec::from_iter(evidence.iter().map(|it| it.height)), [Height(7)]);
        assert_eq!(node.observer().await.fork, Some(forks::describe(&evidence[0], false)));
    });
}

#[test]
fn a_conflicting_header_read_first_stops_finality_below_it() {
    let machine = produced(17, 20);
    let real = block(&machine, 7);
    let sibling = Header { time: Timestamp(real.header().time.0 + 1), ..real.header().clone() };
    machine.ledger.prepend(vec![envelope(&machine, sibling)]);
    let follower = machine.another(1);
    let plan = FollowPlan::on(follower.clone(), Power::default());
    sim_run(1, move || async move {
        let node = FollowingNode::start(&plan).await.expect("on");
        node.until("evidence", |node| node.reader().evidence().len() == 1).await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        let included = node.reader().da_progress().included;
        assert!(included < Height(7), "nothing from the fork on is final: {included}");
    });
}

#[test]
fn a_full_node_stops_with_an_alarm_at_a_wrong_state_root() {
    let machine = Machine::new(19);
    let genesis = machine.genesis.clone();
    let metadata = Metadata {
        chain_id: genesis.chain_id.clone(),
        height: Height(1),
        time: genesis.start_time,
        last_data_hash: Bytes::new(),
    };
    let data = Data { metadata: Some(metadata), txs: vec![] };
    let StateRoot(app_hash) = root_of(Height(9));
    let header = Header {
        height: Height(1),
        time: genesis.start_time,
        data_hash: data.commitment().to_bytes(),
        app_hash,
        proposer_address: genesis.proposer_address.clone(),
        chain_id: genesis.chain_id,
        ..Header::default()
    };
    machine.ledger.append(vec![envelope(&machine, header)]);
    let plan = FollowPlan::on(machine.another(1), Power::default());
    sim_run(1, move || async move {
        let node = FollowingNode::start(&plan).await.expect("on");
        node.until("an alarm", |node| !node.alarms().is_empty()).await;
        let wrong = root_of(Height(9)).to_string();
        assert!(node.alarms()[0].contains(&wrong), "{:?}", node.alarms());
        assert_eq!(node.tip().height, Height(0), "a wrong root never enters the store");
    });
}

#[test]
fn headers_and_data_in_any_order_on_da_give_the_same_chain() {
    let machine = produced(23, 18);
    let goal = included(&machine);
    for order in 0..4 {
        let follower = machine.another(order);
        let shuffled = follower.beside(machine.ledger.shuffled(order as u64));
        follow(FollowPlan::on(shuffled.clone(), Power::default()), goal);
        check_follows(&shuffled, &machine);
    }
}

#[test]
fn a_da_outage_is_reported_and_following_resumes_afterwards() {
    let machine = produced(29, 12);
    let goal = included(&machine);
    let follower = machine.another(1);
    let (plan, ledger) = (FollowPlan::on(follower.clone(), Power::default()), machine.ledger.clone());
    sim_run(1, move || async move {
        ledger.set_away(true);
        let node = FollowingNode::start(&plan).await.expect("on");
        tokio::time::sleep(Duration::from_secs(3)).await;
        assert!(node.observer().await.da_trouble.is_some_and(|trouble| trouble.contains("away")));
        ledger.set_away(false);
        node.reach(goal).await;
        assert_eq!(node.observer().await.da_trouble, None);
    });
    check_follows(&follower, &machine);
}

#[test]
fn a_full_node_syncs_from_peers_alone_and_reports_dishonest_ones() {
    for lies in [None, Some(5)] {
        let machine = produced(31, 60);
        let follower = machine.another(1);
        let (source, node) = (machine.clone(), follower.clone());
        sim_run(1, move || async move {
            let peers = Neighbours::of(source.open().reader(), source.signer(), lies);
            let goal = source.open().reader().tip().height.previous();
            let plan = FollowPlan {
                reads_da: false,
                peers: Some(peers.start_here()),
                ..FollowPlan::on(node, Power::default())
            };
            let node = FollowingNode::start(&plan).await.expect("on");
            node.until("the chain", |node| node.tip().height >= goal).await;
            assert_eq!(node.alarms(), [""; 0]);
            let reported = peers.reported();
            assert_eq!(reported.is_empty(), lies.is_none());
            assert!(reported.iter().all(|report| report.peer == PeerId::from("liar")), "{reported:?}");
            assert_eq!(node.reader().da_progress().included, Height(0), "nobody has said what is on DA");
        });
        check_follows(&follower, &machine);
    }
}

#[test]
fn gossip_is_forwarded_only_if_it_is_new_and_valid() {
    let machine = produced(37, 12);
    let plan = FollowPlan { reads_da: false, ..FollowPlan::on(machine.another(1), Power::default()) };
    let source = machine.clone();
    sim_run(1, move || async move {
        let peers = Neighbours::of(source.open().reader(), source.signer(), None);
        let node = FollowingNode::start(&plan).await.expect("on");
        let judge = |item: Item| {
            let (peer, publisher) = (PeerId::from("p"), PeerId::from("p"));
            let gossiped = Gossiped { peer, publisher, item };
            let judge = node.wired.gossiped.clone();
            async move { judge.send(gossiped).await.expect("the syncer lives") }
        };
        let with_txs = (1..10).map(Height).find(|height| !peers.data(*height).data.txs.is_empty());
        let height = with_txs.expect("there are transactions");
        let data = || Item::Data(Arc::new(peers.data(height)));
        let header = || Item::Header(Arc::new(peers.header(height)));
        assert_eq!(judge(data()).await, Verdict::Ignore, "anybody may have made it up");
        assert_eq!(judge(header()).await, Verdict::Accept);
        assert_eq!(judge(header()).await, Verdict::Ignore, "it is known");
        let mut forged = peers.header(height);
        forged.signed.header.time = forged.signed.header.time.next();
        assert_eq!(judge(Item::Header(Arc::new(forged))).await, Verdict::Reject);
        let mut foreign = peers.data(height);
        foreign.data.txs.push(Tx(Bytes::from_static(b"evil=1")));
        assert_eq!(judge(Item::Data(Arc::new(foreign))).await, Verdict::Reject);
        // Blocks that arrive in order enter the chain at once.
        for height in (1..=height.0).map(Height) {
            judge(Item::Header(Arc::new(peers.header(height)))).await;
            judge(Item::Data(Arc::new(peers.data(height)))).await;
        }
        node.until("the blocks", |node| node.tip().height >= height).await;
    });
}

#[test]
fn blocks_from_peers_count_as_included_once_they_are_read_from_da() {
    let machine = produced(41, 30);
    let goal = included(&machine);
    let follower = machine.another(1);
    let (source, node) = (machine.clone(), follower.clone());
    sim_run(1, move || async move {
        let peers = Neighbours::of(source.open().reader(), source.signer(), None);
        source.ledger.set_away(true);
        let plan = FollowPlan { peers: Some(peers.start_here()), ..FollowPlan::on(node, Power::default()) };
        let node = FollowingNode::start(&plan).await.expect("on");
        let newest = source.open().reader().tip().height.previous();
        node.until("the chain", |node| node.tip().height >= newest).await;
        assert_eq!(node.reader().da_progress().included, Height(0));
        source.ledger.set_away(false);
        node.reach(goal).await;
        assert_eq!(node.observer().await.fork, None);
    });
    check_follows(&follower, &machine);
}
