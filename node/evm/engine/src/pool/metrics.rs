//! Metrics of the pool.

use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

use super::Fate;
use super::index::Index;

/// Time after which a sender with a nonce gap counts as stuck. Shorter gaps are normal, because a client's
/// transactions can arrive in any order, or at different members.
const STUCK_AFTER: Duration = Duration::from_secs(60);

/// The label of dropped transactions.
#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
pub(crate) struct Cause {
    /// See [`Fate::cause`].
    pub cause: &'static str,
}

baton_ports::metrics! {
    /// Metrics of the pool.
    pub struct Metrics {
        prefix "eth_pool" {
            pub ready: Gauge => "ready_txs", "Ethereum transactions that a block can take";
            pub waiting: Gauge
                => "waiting_txs", "Ethereum transactions that wait for an earlier nonce, funds or a lower base fee";
            pub oldest_ready: Gauge
                => "oldest_ready_seconds", "Age of the oldest Ethereum transaction that the next block could take";
            pub stuck_senders: Gauge
                => "stuck_senders", "Senders whose transactions have waited a minute for a missing nonce";
            pub dropped: Family<Cause, Counter>
                => "dropped", "Ethereum transactions that left the pool without being mined, by cause";
        }
    }
}

impl Metrics {
    /// Exports a zero for each cause. Prometheus does not count the first sample of a series as an increase.
    pub(super) fn export_causes(&self) {
        Fate::CAUSES.into_iter().for_each(|cause| drop(self.dropped.get_or_create(&Cause { cause })));
    }

    /// Updates the gauges.
    pub(super) fn measure(&self, index: &Index) {
        let (mut ready, mut slots, mut oldest, mut stuck) = (0, 0, Duration::ZERO, 0);
        for sender in index.senders.values() {
            let ready_slots = || sender.ready(index.head.base_fee);
            ready += ready_slots().count();
            slots += sender.slots().len();
            if let Some(first) = ready_slots().find(|slot| !slot.is_committed()) {
                oldest = oldest.max(first.current().since.elapsed());
            }
            let gapped =
                sender.slots().range(sender.first_missing()..).next().filter(|_| sender.account().is_some());
            stuck +=
                usize::from(gapped.is_some_and(|(_, slot)| slot.current().since.elapsed() >= STUCK_AFTER));
        }
        let gauge = |value: usize| i64::try_from(value).unwrap_or(i64::MAX);
        self.ready.set(gauge(ready));
        self.waiting.set(gauge(slots - ready));
        self.oldest_ready.set(i64::try_from(oldest.as_secs()).unwrap_or(i64::MAX));
        self.stuck_senders.set(gauge(stuck));
    }
}
