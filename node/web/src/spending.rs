//! DA cost, earned fees and the DA balance, for `/status`, the page, the metrics and `baton cluster status`.
//!
//! An unknown value is `null` in JSON and has no sample in the metrics. No value affects readiness.

use std::fmt;
use std::sync::atomic::AtomicU64;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::Gauge;
use serde::{Deserialize, Serialize};
use serde_json::Number;
use tokio::sync::watch;

use crate::units;

/// Number of days left below which the status warns. The list of deadlines has the same limit.
const LOW_FUNDS_DAYS: f64 = 7.0;

/// The source of a member's latest figures.
pub type SpendingFeed = watch::Receiver<Spending>;

/// A member's figures.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Spending {
    /// The production time from which the daily figures are scaled.
    pub window_seconds: u64,
    /// The chain's computed DA cost.
    pub cost_tia_per_day: Option<Number>,
    /// The gas price with which the cost is computed.
    pub gas_price_utia: Option<Number>,
    /// Whether the DA node chooses the gas price, so that the real one may differ.
    pub gas_price_assumed: bool,
    /// The fees that the operator receives, in whole coins.
    pub fees_per_day: Option<Number>,
    /// The symbol of the chain's coin. `None` if the engine reports no fees.
    pub coin: Option<String>,
    /// The total balance of the accounts with which this member pays while it leads.
    pub balance_tia: Option<Number>,
    /// The reason why the balance is unknown.
    pub balance_unknown: Option<String>,
    /// The balance divided by the daily cost.
    pub days_left: Option<Number>,
    /// Set while the balance is low.
    pub warning: Option<String>,
}

impl Spending {
    /// Derives the days left and the warning from cost and balance.
    pub fn forecast(&mut self) {
        let days = match (float(&self.balance_tia), float(&self.cost_tia_per_day)) {
            // An account that was never funded has posted nothing, so no cost is known.
            (Some(0.0), _) => Some(0.0),
            (balance, cost) => balance.zip(cost).map(|(balance, cost)| balance / cost),
        };
        self.days_left = days.and_then(Number::from_f64);
        let low = days.filter(|days| *days < LOW_FUNDS_DAYS);
        self.warning = low.map(|days| {
            if days > 0.0 {
                format!("DA funds run out in {}", time_left(days))
            } else {
                "this member has no DA funds".to_owned()
            }
        });
    }
}

/// Formats the lines of `baton cluster status`.
impl fmt::Display for Spending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match float(&self.cost_tia_per_day).zip(self.gas_price_utia.as_ref()) {
            Some((cost, price)) => {
                let assumed = if self.gas_price_assumed { "an assumed " } else { "" };
                let window = units::age(std::time::Duration::from_secs(self.window_seconds));
                let cost = amount(cost);
                writeln!(
                    f,
                    "da cost  {cost} TIA a day at {assumed}{price} utia per gas, from the last {window}"
                )?;
            }
            None => writeln!(f, "da cost  unknown until more blocks are final")?,
        }
        if let Some((fees, coin)) = float(&self.fees_per_day).zip(self.coin.as_ref()) {
            writeln!(f, "fees     {} {coin} a day", amount(fees))?;
        }
        match (float(&self.balance_tia), float(&self.days_left)) {
            (Some(balance), Some(days)) if days > 0.0 => {
                writeln!(f, "da funds {} TIA for this member, {} left", amount(balance), time_left(days))
            }
            (Some(balance), _) => writeln!(f, "da funds {} TIA for this member", amount(balance)),
            (None, _) => {
                writeln!(f, "da funds unknown: {}", self.balance_unknown.as_deref().unwrap_or_default())
            }
        }
    }
}

fn float(number: &Option<Number>) -> Option<f64> {
    number.as_ref()?.as_f64()
}

fn time_left(days: f64) -> String {
    units::time_left((days * 86_400.0) as u64)
}

/// Formats an amount with at least three significant digits.
fn amount(value: f64) -> String {
    let decimals = if value > 0.0 { (2.0 - value.log10().floor()).clamp(0.0, 18.0) as usize } else { 0 };
    format!("{value:.decimals$}")
}

baton_ports::metrics! {
    /// The figures as metrics.
    pub struct Metrics {
        prefix "spending" {
            cost: OptionalGauge => "da_tia_per_day", "Computed DA cost of the chain";
            fees: OptionalGauge => "fees_earned_per_day", "Fees that the operator receives, in whole coins; embedded EVM only";
            window: Gauge => "window_seconds", "Production time from which the daily figures are scaled";
            balance: OptionalGauge => "da_balance_tia", "Balance of this member's DA accounts; no sample while unknown";
            days_left: OptionalGauge => "da_days_left", "DA balance divided by the daily cost; no sample while unknown";
        }
    }
}

impl Metrics {
    /// Updates all gauges.
    pub fn set(&self, spending: &Spending) {
        self.cost.set(&spending.cost_tia_per_day);
        self.fees.set(&spending.fees_per_day);
        self.window.set(spending.window_seconds.try_into().unwrap_or(i64::MAX));
        self.balance.set(&spending.balance_tia);
        self.days_left.set(&spending.days_left);
    }
}

/// A gauge that has no sample while its value is unknown, which it stores as NaN.
#[derive(Clone, Debug)]
struct OptionalGauge(Gauge<f64, AtomicU64>);

impl OptionalGauge {
    fn set(&self, value: &Option<Number>) {
        self.0.set(float(value).unwrap_or(f64::NAN));
    }
}

impl Default for OptionalGauge {
    fn default() -> Self {
        let gauge = Self(Gauge::default());
        gauge.set(&None);
        gauge
    }
}

impl EncodeMetric for OptionalGauge {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        let value = self.0.get();
        if value.is_nan() { Ok(()) } else { encoder.encode_gauge(&value) }
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Gauge
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::text::encode;
    use prometheus_client::registry::Registry;

    use super::*;

    fn spending(cost: Option<f64>, balance: Option<f64>) -> Spending {
        let mut spending = Spending {
            window_seconds: 3_600,
            cost_tia_per_day: cost.and_then(Number::from_f64),
            gas_price_utia: Number::from_f64(0.004),
            gas_price_assumed: true,
            fees_per_day: Number::from_f64(0.000_123_4),
            coin: Some("ETH".to_owned()),
            balance_tia: balance.and_then(Number::from_f64),
            ..Spending::default()
        };
        spending.forecast();
        spending
    }

    #[test]
    fn funds_for_less_than_a_week_cause_a_warning() {
        assert_eq!(spending(Some(2.0), Some(14.0)).warning, None);
        assert_eq!(spending(Some(2.0), Some(13.0)).warning.unwrap(), "DA funds run out in 6 days");
        assert_eq!(spending(Some(1.0), Some(0.000_124)).warning.unwrap(), "DA funds run out in 10 seconds");
        assert!(spending(None, Some(0.0)).warning.is_some());
        assert_eq!([spending(None, Some(1.0)).warning, spending(Some(2.0), None).warning], [None, None]);
    }

    #[test]
    fn the_text_names_the_window_and_an_assumed_price() {
        let expected = "da cost  2.50 TIA a day at an assumed 0.004 utia per gas, from the last 1h\n\
                        fees     0.000123 ETH a day\nda funds 1000 TIA for this member, 400 days left\n";
        assert_eq!(spending(Some(2.5), Some(1_000.0)).to_string(), expected);
    }

    #[test]
    fn an_unknown_balance_has_no_sample() {
        let (metrics, mut registry) = (Metrics::default(), Registry::default());
        metrics.register(&mut registry);
        for balance in [Some(0.0), None] {
            metrics.set(&spending(Some(2.0), balance));
            let mut text = String::new();
            encode(&mut text, &registry).unwrap();
            for sample in ["\nspending_da_balance_tia ", "\nspending_da_days_left "] {
                assert_eq!(text.contains(sample), balance.is_some(), "{text}");
            }
        }
    }
}
