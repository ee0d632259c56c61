//! The Ethereum transaction pool, which both Ethereum apps use.

use baton_evm_engine::pool::{self, Ledger, Order};
use baton_web::pool::PoolGauges;
use baton_wiring::mempool;

use super::{Opened, Register};
use crate::config::signer::parse_address;
use crate::config::{Settings, table};

/// Creates an empty pool with the configured rules.
pub(super) fn configured(settings: &Settings) -> pool::Pool {
    let size = |value: u64| usize::try_from(value).unwrap_or(usize::MAX);
    pool::Pool::new(pool::Config {
        order: if settings.value(table::ETH_ORDER) == "tip" { Order::Tip } else { Order::Arrival },
        min_tip: settings.value(table::ETH_MIN_TIP).into(),
        sender_txs: size(settings.value(table::ETH_SENDER_TXS)),
        lifetime: settings.value(table::ETH_TX_LIFETIME),
        max_txs: size(settings.value(table::QUEUE_MAX_TXS)),
        max_bytes: size(settings.value(table::QUEUE_MAX_BYTES)),
        max_waiting: size(settings.value(table::QUEUE_MAX_WAITING)),
    })
    .with_max_tx_gas(settings.value(table::ETH_MAX_TX_GAS))
    .with_tip_cap(settings.value(table::ETH_MAX_TX_TIP))
    .with_announced_proposer(parse_address(&settings.value(table::ETH_ANNOUNCED_PROPOSER)).ok())
}

/// Returns the number of threads for signatures and hashing. More threads than cores would gain nothing.
pub(super) fn threads(settings: &Settings) -> usize {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let configured = usize::try_from(settings.value(table::ETH_THREADS)).ok();
    configured.filter(|threads| (1..cores).contains(threads)).unwrap_or(cores)
}

/// Adds the pool's actor and metrics to an app, and the metrics of its server.
pub(super) fn add(
    app: Opened,
    pool: pool::Pool,
    ledger: impl Ledger + Send,
    server: baton_eth_rpc::Metrics,
) -> Opened {
    let metrics = pool::Metrics::default();
    let pool = Some(mempool::actor(pool, ledger, metrics.clone()));
    let pool_gauges = Some(PoolGauges {
        ready_txs: metrics.ready.clone(),
        waiting_txs: metrics.waiting.clone(),
        oldest_ready_seconds: metrics.oldest_ready.clone(),
        stuck_senders: metrics.stuck_senders.clone(),
    });
    server.export();
    let register: Register = Box::new(move |registry| {
        metrics.register(registry);
        server.register(registry);
    });
    Opened { pool, pool_gauges, register: Some(register), ..app }
}
