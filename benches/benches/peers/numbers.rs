//! Quantiles, and numbers from the environment.

use std::env;

/// Returns the `share` quantile of `values`, by the nearest-rank method.
pub fn quantile(values: impl Iterator<Item = f64>, share: f64) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values[((values.len() as f64 * share).ceil() as usize).saturating_sub(1)]
}

/// Reads a positive number from an environment variable. The error is a message for the user.
pub fn number(name: &str, default: u64) -> Result<u64, String> {
    let Ok(text) = env::var(name) else { return Ok(default) };
    let number = text.trim().parse().ok().filter(|number| *number > 0);
    number.ok_or_else(|| format!("{name} is {text:?}, but must be a number above zero"))
}
