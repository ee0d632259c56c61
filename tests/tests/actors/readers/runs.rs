//! Full nodes that store and execute runs of blocks. Block 1 arrives last, so that all others are ready at once.

use std::time::Duration;

use baton_messages::types::DaHeight;
use baton_wiring::following::Following;
use sim::{Cut, FakeEngine, Script};

use super::*;

/// Starts a node with a slow engine, and returns in the middle of its first run.
async fn begin_run(chain: &Chain, script: Script) -> FollowingNode {
    script.slow(Duration::from_millis(10));
    let machine = chain.machine.clone();
    let adjust = |following: &mut Following| {
        let store = following.parts.store.clone();
        following.parts.execution = Some(Box::new(move || FakeEngine::in_store(&machine, &script)(&store)));
    };
    let plan = FollowPlan { reads_da: false, ..chain.plan() };
    let node = FollowingNode::start_with(&plan, adjust).await.expect("it has power");
    chain.give(&node, 2..=LAST).await;
    chain.give(&node, 1..=1).await;
    while node.tip().height < Height(4) {
        pass(1).await;
    }
    assert_eq!(node.sync().await.pending as u64, 2 * (LAST - 1), "the blocks of a run stay in the buffer");
    node
}

#[test]
fn a_run_ends_before_a_wrong_root_or_a_retired_key() {
    for is_retired in [false, true] {
        let rotations: &[(u64, usize)] = if is_retired { &[(10, 1)] } else { &[] };
        Chain::new(rotations).run(async move |chain| {
            let node = chain.start(Limits::default()).await;
            let mut wrong = chain.block(10).header().clone();
            if !is_retired {
                wrong.app_hash = Hash([9; 32]).to_bytes();
            }
            chain.give(&node, 2..=9).await;
            assert_eq!(offer_header(&node, sign(chain.key(9), &wrong)).await, PieceStatus::New);
            offer(&node, Piece::Data(Arc::new(chain.block(10).data().clone()))).await;
            chain.give(&node, 1..=1).await;
            pass(2_000).await;
            assert_eq!((node.tip().height, node.alarms().is_empty()), (Height(9), is_retired));
        });
    }
}

#[test]
fn blocks_that_da_delivers_during_their_run_become_final() {
    Chain::new(&[]).run(async |chain| {
        let node = begin_run(&chain, Script::default()).await;
        let pieces = (1..=LAST).flat_map(|height| {
            [
                Piece::Header(Arc::new(chain.signed(height))),
                Piece::Data(Arc::new(chain.block(height).data().clone())),
            ]
        });
        let candidates = pieces.map(|piece| Candidate { piece, origin: Origin::Da(DaHeight(2)) }).collect();
        node.wired.offer.send(Offer { candidates, read: None }).await.expect("the syncer lives");
        node.until("inclusion", |node| node.reader().da_progress().included == Height(LAST)).await;
    });
}

#[test]
fn a_second_header_during_a_run_is_a_fork() {
    Chain::new(&[]).run(async |chain| {
        let node = begin_run(&chain, Script::default()).await;
        assert_eq!(offer_header(&node, sign(chain.key(3), &chain.sibling(3, 1))).await, PieceStatus::Fork);
        node.until("the evidence", |node| !node.reader().evidence().is_empty()).await;
        assert_eq!(node.reader().evidence()[0].height, Height(3));
    });
}

#[test]
fn an_engine_that_hangs_in_a_run_is_reported_and_resumes() {
    Chain::new(&[]).run(async |chain| {
        let script = Script::default();
        let node = begin_run(&chain, script.clone()).await;
        script.hang();
        pass(30_000).await;
        assert!(node.tip().height < Height(LAST) && !node.observer().await.reasons.is_empty());
        script.release();
        node.until("the last block", |_| script.executed().last() == Some(&Height(LAST))).await;
    });
}

#[test]
fn a_power_cut_at_any_write_of_a_run_loses_no_block() {
    for effect in 1..=3 * LAST {
        let chain = Chain::new(&[]);
        chain.post_data(1..=LAST);
        chain.post_headers(2..=LAST);
        chain.post_headers(1..=1);
        let power = Power::new(Cut::AtEffect(effect));
        let plan = FollowPlan::on(chain.machine.clone(), power.clone());
        sim_run(effect, move || async move {
            if let Some(node) = FollowingNode::start(&plan).await {
                node.reach(Height(LAST)).await;
            }
        });
        power.cut();
        chain.machine.lose_power(Keep::All);
        chain.run(async |chain| chain.check(&chain.start(Limits::default()).await, 1).await);
    }
}
