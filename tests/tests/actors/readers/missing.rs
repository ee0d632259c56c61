//! Full and light nodes whose DA node wrongly reports a block as empty.

use baton_messages::types::DaHeight;

use super::*;

/// The DA heights of the headers and of the data of blocks 19 to 21, after `post_in_turn`.
const HEADERS: DaHeight = DaHeight(13);
const DATA: DaHeight = DaHeight(14);

impl Chain {
    /// Posts the chain in 16 DA blocks, which alternate between three headers and their data.
    fn post_in_turn(&self) {
        for first in (1..=LAST).step_by(3) {
            self.post_headers(first..=first + 2);
            self.post_data(first..=first + 2);
        }
    }

    /// Lets DA make empty blocks, one per block time.
    async fn idle(&self, blocks: u64) {
        for _ in 0..blocks {
            self.machine.ledger.make_block();
            pass(200).await;
        }
    }

    /// Starts a node that reads `hidden` as empty. Later reads of that height are correct.
    async fn start_misled(&self, plan: &FollowPlan, hidden: DaHeight) -> FollowingNode {
        self.machine.ledger.set_hidden([hidden]);
        let node = FollowingNode::start(plan).await.expect("the power stays on");
        pass(3_000).await;
        assert!(node.sync().await.read.is_some_and(|read| read.next > hidden));
        self.machine.ledger.set_hidden([]);
        node
    }
}

fn included(node: &FollowingNode) -> Height {
    node.reader().da_progress().included
}

#[test]
fn a_wrongly_empty_da_block_is_read_again() {
    // The last data has no later blob of its kind.
    for (hidden, last_included) in [(HEADERS, 18), (DATA, 18), (DaHeight(16), 21)] {
        for has_peer in [false, true] {
            Chain::new(&[]).run(async move |chain| {
                chain.post_in_turn();
                let node = chain.start_misled(&chain.plan(), hidden).await;
                if has_peer {
                    chain.give(&node, 1..=LAST).await;
                    node.until("the peer's blocks", |node| node.tip().height == Height(LAST)).await;
                }
                assert_eq!(included(&node), Height(last_included));
                chain.idle(12).await;
                chain.check(&node, 1).await;
                assert_eq!(node.metrics.retriever.rereads.get(), 1);
            });
        }
    }
}

#[test]
fn a_store_whose_cursor_is_past_the_missed_block_heals() {
    for (is_light, has_peer) in [(false, false), (false, true), (true, false)] {
        let chain = Chain::new(&[]);
        chain.post_in_turn();
        chain.run(async move |chain| {
            let node = chain.start_misled(&FollowPlan { light: is_light, ..chain.plan() }, HEADERS).await;
            if has_peer {
                chain.give(&node, 1..=LAST).await;
            }
            pass(3_000).await;
            assert_eq!(node.tip().height, Height(if has_peer { LAST } else { 18 }));
            assert!(node.reader().follow().expect("it follows").cursor > HEADERS);
        });
        chain.run(async move |chain| {
            let plan = FollowPlan { light: is_light, ..chain.plan() };
            let node = FollowingNode::start(&plan).await.expect("the power stays on");
            chain.idle(20).await;
            assert_eq!(node.tip().height, Height(LAST));
            if !is_light {
                chain.check(&node, 1).await;
            }
        });
    }
}

#[test]
fn the_missed_last_headers_of_a_retired_key_are_found() {
    Chain::new(&[(22, 1)]).run(async |chain| {
        chain.post_in_turn();
        let node = chain.start_misled(&chain.plan(), HEADERS).await;
        assert_eq!(node.tip().height, Height(18));
        chain.idle(12).await;
        chain.check(&node, 1).await;
    });
}

#[test]
fn a_blob_that_stays_missing_is_searched_with_backoff() {
    Chain::new(&[]).run(async |chain| {
        chain.post_in_turn();
        chain.machine.ledger.set_hidden([DATA]);
        let node = chain.start(Limits::default()).await;
        chain.give(&node, 1..=LAST).await;
        chain.idle(1_000).await;
        let metrics = &node.metrics.retriever;
        assert!((4..=7).contains(&metrics.rereads.get()), "{:?}", metrics.rereads);
        assert!(metrics.heights.get() <= 3 * chain.machine.ledger.head().0, "{:?}", metrics.heights);
        assert_eq!(included(&node), Height(18), "a missing blob does not count as included");

        chain.machine.ledger.set_hidden([]);
        chain.idle(1_100).await;
        chain.check(&node, 1).await;
    });
}

#[test]
fn a_strangers_blobs_cause_at_most_one_reread() {
    Chain::new(&[]).run(async |chain| {
        let node = chain.start(Limits::default()).await;
        chain.give(&node, 1..=12).await;
        for height in 1..=LAST - 2 {
            let later = chain.block(height + 2);
            chain.post([header_blob(&stranger(), later.header()), data_blob(&stranger(), later.data())]);
            chain.idle(50).await;
            chain.post([
                header_blob(chain.key(height), chain.block(height).header()),
                data_blob(chain.key(height), chain.block(height).data()),
            ]);
        }
        node.reach(Height(LAST - 2)).await;
        assert!(node.metrics.retriever.rereads.get() <= 1, "{:?}", node.metrics.retriever.rereads);
    });
}

#[test]
fn pruned_blocks_are_not_searched() {
    Chain::new(&[]).run(async |chain| {
        chain.post_in_turn();
        chain.machine.ledger.prune(DaHeight(6), chain.block(9).header().time);
        let node = chain.start(Limits::default()).await;
        chain.idle(200).await;
        assert_eq!((node.tip().height, node.metrics.retriever.rereads.get()), (Height(0), 0));
    });
}

#[test]
fn a_reread_stays_above_the_configured_start() {
    Chain::new(&[]).run(async |chain| {
        chain.post_in_turn();
        let plan = chain.plan();
        let node = FollowingNode::start_with(&plan, |following| {
            following.settings.retriever.from = DaHeight(5);
        });
        let node = node.await.expect("the power stays on");
        chain.idle(100).await;
        assert!((1..=5).contains(&node.metrics.retriever.rereads.get()));
        assert_eq!(node.tip().height, Height(0));
        assert!(node.sync().await.read.is_some_and(|read| read.next > DaHeight(100)), "the read continues");
    });
}
