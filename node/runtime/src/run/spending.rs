//! The task that keeps a member's spending figures up to date: `store -> cost and fees`, `DA node -> balance`.
//!
//! It runs in every role, because a follower's DA account has to pay after a failover. No actor depends on it.

use std::rc::Rc;
use std::time::Duration;

use baton_actors::availability::da::celestia::{BalanceError, Celestia};
use baton_actors::availability::da_cost::Meter;
use baton_messages::types::Height;
use baton_ports::da::funds::Balance;
use baton_ports::da_cost::{DEFAULT_GAS_PRICE, UTIA_PER_TIA};
use baton_web::spending::{Metrics, Spending, SpendingFeed};
use prometheus_client::metrics::gauge::Gauge;
use serde_json::Number;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::debug;

use super::resources::Resources;

const MEASURE_INTERVAL: Duration = Duration::from_secs(1);
const BALANCE_INTERVAL_DA_BLOCKS: u32 = 10;
/// Retry interval for a DA node without a balance method, which may log every attempt.
const UNSUPPORTED_INTERVAL: Duration = Duration::from_secs(3_600);

/// The member's funds with their source, while they are known.
pub(super) type BalanceFeed = watch::Receiver<Option<Balance>>;

/// Starts the task. `executed` is the engine's height.
pub(super) fn start(
    resources: &mut Resources,
    da: Rc<Celestia>,
    executed: Gauge,
) -> (SpendingFeed, BalanceFeed) {
    let Resources { config, store, app, registry, .. } = resources;
    let (node, pricing) = (&config.node, da.pricing());
    let (coin, fees) = app.as_mut().and_then(|app| app.fees.take()).unzip();
    let block_interval = if node.lazy_mode { node.lazy_block_interval } else { node.block_time };
    let meter = Meter::new(store.reader(), pricing, block_interval, fees);
    let (figures, feed) = watch::channel(Spending {
        gas_price_utia: Number::from_f64(pricing.gas_price.unwrap_or(DEFAULT_GAS_PRICE)),
        gas_price_assumed: pricing.gas_price.is_none(),
        coin,
        balance_unknown: Some("the DA node has not replied yet".to_owned()),
        ..Spending::default()
    });
    let (balance, balance_feed) = watch::channel(None);
    let task = Task { figures, balance, metrics: Metrics::default() };
    task.metrics.register(registry.registry());
    let interval = config.da.block_time.saturating_mul(BALANCE_INTERVAL_DA_BLOCKS).max(MEASURE_INTERVAL);
    actix_rt::spawn(async move {
        futures::join!(task.measure(meter, executed), task.poll_balance(&da, interval))
    });
    (feed, balance_feed)
}

struct Task {
    figures: watch::Sender<Spending>,
    balance: watch::Sender<Option<Balance>>,
    metrics: Metrics,
}

impl Task {
    async fn measure(&self, mut meter: Meter, executed: Gauge) {
        let configured = self.figures.borrow().clone();
        loop {
            sleep(MEASURE_INTERVAL).await;
            let height = Height(executed.get().try_into().unwrap_or(0));
            #[allow(clippy::disallowed_methods, reason = "the task is no part of the simulation")]
            let pass = tokio::task::spawn_blocking(move || (meter.advance(height), meter));
            let Ok((outcome, advanced)) = pass.await else { return };
            meter = advanced;
            let outcome = outcome.inspect_err(|error| debug!(%error, "cannot measure the DA cost"));
            let rates = outcome.ok().and(meter.rates());
            let paid = meter.paid_gas_price().and_then(|price| Number::from_f64((price * 1e6).round() / 1e6));
            self.update(|figures| {
                figures.gas_price_assumed = configured.gas_price_assumed && paid.is_none();
                figures.gas_price_utia = paid.or_else(|| configured.gas_price_utia.clone());
                figures.window_seconds = rates.map_or(0, |rates| rates.window.as_secs());
                figures.cost_tia_per_day = rates.and_then(|rates| Number::from_f64(rates.tia_per_day));
                figures.fees_per_day = rates.and_then(|rates| Number::from_f64(rates.fees_per_day?));
            });
        }
    }

    async fn poll_balance(&self, da: &Celestia, interval: Duration) {
        loop {
            let balance = da.named_balance().await;
            self.balance.send_replace(balance.clone().ok());
            let pause =
                if balance == Err(BalanceError::Unsupported) { UNSUPPORTED_INTERVAL } else { interval };
            self.update(|figures| {
                figures.balance_unknown = balance.as_ref().err().map(ToString::to_string);
                figures.balance_tia =
                    balance.ok().and_then(|balance| Number::from_f64(balance.utia as f64 / UTIA_PER_TIA));
            });
            sleep(pause).await;
        }
    }

    fn update(&self, change: impl FnOnce(&mut Spending)) {
        self.figures.send_modify(|figures| {
            change(figures);
            figures.forecast();
            if let (Some(warning), Some(balance)) = (&mut figures.warning, &*self.balance.borrow()) {
                *warning = format!("{warning}: {balance}; {}", balance.source.remedy());
            }
            self.metrics.set(figures);
        });
    }
}
