//! Full nodes and data that the proposer has not signed.

use super::*;

impl Chain {
    /// Posts each block's data with a foreign key, after `change` has altered it.
    fn post_foreign(&self, change: impl Fn(&mut Data)) {
        self.post(self.blocks.iter().map(|block| {
            let mut data = block.data().clone();
            change(&mut data);
            data_blob(&stranger(), &data)
        }));
    }

    fn post_false_txs(&self) {
        self.post_foreign(|data| data.txs.push(tx("evil=1")));
    }
}

#[test]
fn foreign_data_before_its_header_needs_no_reread() {
    Chain::new(&[]).run(async |chain| {
        chain.post_foreign(|_| {});
        chain.post_headers(1..=LAST);
        let node = chain.start(Limits::default()).await;
        chain.check(&node, 1).await;
        assert_eq!(node.metrics.retriever.rereads.get(), 0);
    });
}

#[test]
fn foreign_data_that_no_header_commits_to_counts_for_nothing() {
    Chain::new(&[]).run(async |chain| {
        let node = chain.start(Limits::default()).await;
        chain.give(&node, 1..=3).await;
        chain.post_headers(1..=LAST);
        chain.post_false_txs();
        chain.post_foreign(|data| data.metadata.iter_mut().for_each(|it| it.time = it.time.next()));
        pass(3_000).await;
        assert_eq!((node.tip().height, node.reader().da_progress().included), (Height(3), Height(0)));
    });
}

#[test]
fn false_links_of_foreign_data_are_not_stored() {
    Chain::new(&[]).run(async |chain| {
        for link in 0..3 {
            chain.post_foreign(|data| {
                data.metadata.iter_mut().for_each(|it| it.last_data_hash = vec![link; 32].into())
            });
        }
        chain.post_headers(1..=LAST);
        chain.check(&chain.start(Limits { per_height: 2, ..Limits::default() }).await, 1).await;
    });
}

#[test]
fn data_that_a_flood_evicts_is_read_again() {
    for has_peer in [false, true] {
        Chain::new(&[]).run(async move |chain| {
            chain.post_foreign(|_| {});
            chain.post_false_txs();
            let node = chain.start(SMALL).await;
            pass(3_000).await;
            assert!((1..=SMALL.bytes / 2).contains(&node.sync().await.pending_bytes));
            if has_peer {
                chain.give(&node, 1..=LAST).await;
            }
            chain.post_headers(1..=LAST);
            chain.check(&node, 1).await;
        });
    }
}

#[test]
fn a_snapshot_at_any_key_continues_from_da_alone() {
    for (base, limits) in [(5, SMALL), (11, SMALL), (11, Limits::default()), (14, SMALL)] {
        Chain::new(&[(6, 1), (12, 2)]).run(async move |chain| {
            chain.restore(base).await;
            chain.post_foreign(|_| {});
            chain.post_false_txs();
            chain.post_headers(1..=LAST);
            let node = chain.start(limits).await;
            chain.check(&node, base).await;
            assert!(node.reader().has_unproven_links(), "a foreign key proves no link");
        });
    }
}
