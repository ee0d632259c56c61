//! Connects the Ethereum transaction pool.

use baton_evm_engine::pool::{self, Ledger, Mempool, Queue};

use crate::wiring::{Pool, PoolLinks};

/// Describes the actor that owns `pool`, for a node's wiring.
pub fn actor(pool: pool::Pool, ledger: impl Ledger + Send, metrics: pool::Metrics) -> Pool {
    pool.expect_actor();
    Pool::ethereum(move |links, survey| {
        if let Some(survey) = survey {
            pool.check_rotations(survey);
        }
        let queue = links.map(|PoolLinks { post_each, forwarded, drop_txs, find, relay }| Queue {
            post_each,
            forwarded,
            drop_txs,
            find,
            relay,
        });
        Mempool::new(pool, ledger, queue, metrics)
    })
}
