//! The cap on a transaction's total tip, which protects its sender from a fee in the wrong unit.
//!
//! The cap applies where a client's transaction enters, and never to one that is acknowledged or forced. Fees that the
//! node has suggested are exempt. See `docs/adr/0076-tip-cap.md`.

use std::time::Duration;

use baton_messages::sync::MutexGuard;
use tokio::time::Instant;

use super::{PendingTx, Pool};
use crate::rules::tx::Refusal;

/// The highest tip per gas that congestion can make a node suggest, in wei. Matches geth.
pub const MAX_SUGGESTED_TIP: u128 = 500_000_000_000;

/// Minimum time for which a suggestion stays exempt, while a user signs.
const SUGGESTION_LIFETIME: Duration = Duration::from_secs(600);

const WEI_PER_COIN: f64 = 1e18;

#[derive(Debug, Default)]
pub(super) struct TipCap {
    /// Zero disables the cap.
    coins: f64,
    suggested_tips: RecentMax,
    suggested_prices: RecentMax,
}

/// The start and the highest value of the last two periods of `SUGGESTION_LIFETIME`, newest first.
#[derive(Debug, Default)]
struct RecentMax([Option<(Instant, u128)>; 2]);

impl RecentMax {
    fn record(&mut self, value: u128, now: Instant) {
        match &mut self.0[0] {
            Some((start, highest)) if now - *start < SUGGESTION_LIFETIME => *highest = value.max(*highest),
            _ => self.0 = [Some((now, value)), self.0[0]],
        }
    }

    fn at(&self, now: Instant) -> u128 {
        let recent = self.0.iter().flatten().filter(|(start, _)| now - *start < 2 * SUGGESTION_LIFETIME);
        recent.map(|(_, highest)| *highest).max().unwrap_or(0)
    }
}

impl Pool {
    /// Sets the cap of [`Pool::check_tip`], in coins. Zero sets no limit.
    #[must_use]
    pub fn with_tip_cap(self, coins: f64) -> Self {
        self.tip_cap().coins = coins;
        self
    }

    /// Exempts a tip per gas from the cap for the next minutes.
    pub fn record_suggested_tip(&self, tip: u128) {
        self.tip_cap().suggested_tips.record(tip, Instant::now());
    }

    /// Exempts a gas price from the cap for the next minutes. Its tip grows when the base fee falls.
    pub fn record_suggested_price(&self, price: u128) {
        self.tip_cap().suggested_prices.record(price, Instant::now());
    }

    /// Checks the tip that a client's transaction would pay for its gas limit at the next block's base fee.
    ///
    /// # Errors
    ///
    /// Returns geth's error if the tip exceeds the cap, unless it was suggested or the transaction is pending.
    pub fn check_tip(&self, tx: &PendingTx) -> Result<(), Refusal> {
        self.check_tip_above(tx, 0)
    }

    /// Like `check_tip`, but also accepts any tip per gas up to `exempt_tip`.
    pub(super) fn check_tip_above(&self, tx: &PendingTx, exempt_tip: u128) -> Result<(), Refusal> {
        let cap = self.tip_cap().coins;
        let in_coins = |tip: u128| tip.saturating_mul(tx.gas_limit.into()) as f64 / WEI_PER_COIN;
        // An ordinary transaction does not wait for the index.
        if cap <= 0.0 || in_coins(tx.tip) <= cap {
            return Ok(());
        }
        let tip = tx.effective_tip(self.index().head.base_fee);
        let total = in_coins(tip);
        if total <= cap || tip <= exempt_tip.max(self.min_tip()) || self.get(&tx.hash).is_some() {
            return Ok(());
        }
        let recent = self.tip_cap();
        let now = Instant::now();
        if tip <= recent.suggested_tips.at(now) || tx.max_fee <= recent.suggested_prices.at(now) {
            return Ok(());
        }
        Err(Refusal::Other(format!("tx fee ({total:.2} ether) exceeds the configured cap ({cap:.2} ether)")))
    }

    fn tip_cap(&self) -> MutexGuard<'_, TipCap> {
        self.0.tip_cap.lock()
    }
}
