//! Full and light nodes at a rotation of the proposer's key.

use super::*;

/// Rotations in consecutive blocks, and a return to the first key.
const ROTATIONS: [(u64, usize); 4] = [(6, 1), (7, 2), (8, 1), (18, 0)];

#[test]
fn rotations_are_followed_in_any_order_on_da() {
    for (order, limits) in (0..6).zip([SMALL, Limits::default()].into_iter().cycle()) {
        let mut chain = Chain::new(&ROTATIONS);
        chain.post_headers(1..=LAST);
        chain.post_data(1..=LAST);
        if order > 1 {
            chain.machine = chain.machine.beside(chain.machine.ledger.shuffled(order));
        }
        chain.run(async move |chain| chain.check(&chain.start(limits).await, 1).await);
    }
}

#[test]
fn a_restart_at_a_rotation_loses_no_header() {
    for stop in [4, 5, 6] {
        let chain = Chain::new(&ROTATIONS);
        chain.post_headers(6..=LAST);
        chain.post_headers(1..=5);
        chain.post_data(1..=stop);
        chain.run(async move |chain| {
            chain.start(Limits::default()).await.reach(Height(stop)).await;
            pass(2_000).await;
        });
        chain.post_data(stop + 1..=LAST);
        chain.run(async |chain| chain.check(&chain.start(Limits::default()).await, 1).await);
    }
}

#[test]
fn early_headers_of_the_new_key_need_no_second_request() {
    Chain::new(&ROTATIONS).run(async |chain| {
        let node = chain.start(Limits::default()).await;
        chain.give(&node, 2..=12).await;
        assert_eq!(node.sync().await.highest, Height(5));
        chain.give(&node, 1..=1).await;
        pass(10).await;
        assert_eq!(
            (node.tip().height, node.sync().await.proposer),
            (Height(12), Some(chain.signed(13).signer.address))
        );
    });
}

#[test]
fn a_flood_of_strangers_headers_changes_nothing() {
    Chain::new(&[(6, 1)]).run(async |chain| {
        chain.post_headers(1..=LAST);
        let forged = |height| Header { height: Height(height), ..chain.sibling(LAST, 0) };
        chain.post((1..60).map(|height| header_blob(&stranger(), &forged(height))));
        let node = chain.start(SMALL).await;
        pass(3_000).await;
        let sync = node.sync().await;
        assert!(sync.highest == Height(5) && sync.pending_bytes <= SMALL.bytes * 3 / 2, "{sync:?}");
        let status = offer_header(&node, sign(&stranger(), &forged(1))).await;
        assert!(matches!(status, PieceStatus::Invalid(_)), "the next block's proposer is known: {status:?}");
        chain.post_data(1..=LAST);
        chain.check(&node, 1).await;
    });
}

#[test]
fn a_retired_keys_headers_that_were_read_ahead_are_dropped() {
    Chain::new(&[(6, 1)]).run(async |chain| {
        let far = Header { height: Height(1_000_000), ..chain.sibling(6, 0) };
        let stolen = [chain.sibling(6, 0), chain.sibling(6, 1), chain.sibling(7, 0), far];
        chain.post(stolen.iter().map(|header| header_blob(chain.key(1), header)));
        chain.post_data(2..=LAST);
        chain.post_headers(1..=LAST);
        let node = chain.start(Limits::default()).await;
        pass(2_000).await;
        chain.give(&node, 6..=7).await;
        chain.post_data(1..=1);
        chain.check(&node, 1).await;
        pass(2_000).await;
        let cursor = node.reader().follow().map(|record| record.cursor);
        assert_eq!(cursor, node.sync().await.read.map(|read| read.next), "nothing holds the cursor");
    });
}

#[test]
fn only_the_current_key_can_prove_a_fork() {
    let chain = Chain::new(&[(6, 1)]);
    chain.run(async |chain| {
        chain.give(&chain.start(Limits::default()).await, 1..=5).await;
        pass(10).await;
    });
    chain.run(async |chain| {
        let node = chain.start(Limits::default()).await;
        let stolen = |height| sign(chain.key(1), &chain.sibling(height, 0));
        // The engine has not named the new key yet.
        offer_header(&node, stolen(4)).await;
        pass(10).await;
        assert_eq!(offer_header(&node, stolen(5)).await, PieceStatus::Ignored);
        assert!(matches!(offer_header(&node, stolen(6)).await, PieceStatus::Invalid(_)));
        chain.post_headers(1..=LAST);
        chain.post_data(1..=LAST);
        chain.check(&node, 1).await;
        assert!(matches!(offer_header(&node, stolen(9)).await, PieceStatus::Invalid(_)));
        assert_eq!(offer_header(&node, sign(chain.key(9), &chain.sibling(9, 0))).await, PieceStatus::Fork);
        node.until("evidence", |node| node.reader().evidence().len() == 1).await;
    });
}

#[test]
fn a_light_node_reports_a_rotation_and_outlasts_a_forged_one() {
    Chain::new(&[(6, 1)]).run(async |chain| {
        let node = FollowingNode::start(&FollowPlan { light: true, ..chain.plan() }).await.expect("on");
        let stops_at = async |tip: u64| {
            pass(5_000).await;
            assert_eq!((node.tip().height, node.observer().await.reasons), (Height(tip), vec![]));
            pass(10_000).await;
            let reason = node.observer().await.reasons.concat();
            assert!(
                reason.starts_with(&format!("header {} ", tip + 1)) && reason.contains("key rotation"),
                "{reason}"
            );
        };
        chain.post_headers(1..=3);
        chain.post([header_blob(&stranger(), chain.block(4).header())]);
        stops_at(3).await;
        chain.post_headers(4..=LAST);
        stops_at(5).await;
    });
}
