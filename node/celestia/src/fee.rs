//! The gas and the price of a transaction, from `da.submit_options`. An account pays for the whole gas limit.

use baton_messages::da::{Blob, DaError};
use baton_ports::da::json::SubmitOptions;
use baton_ports::da_cost::Pricing;

/// The margin for a fee grant. A grant uses 12,000 to 19,000 gas, and Celestia's formula has 26,000 to spare.
const GAS_PER_GRANT: u64 = 5_000;
/// Gas for storing the public key, in an account's first transaction.
const GAS_PER_NEW_KEY: u64 = 15_000;
/// celestia-node's default limit on an estimated price, in utia per gas.
const DEFAULT_MAX_GAS_PRICE: f64 = 0.4;

/// Returns the gas limit of a transaction.
///
/// # Errors
///
/// Returns `TooBig` if several blobs need more than a configured limit. A single blob gets the gas that it needs,
/// because it cannot be split.
pub fn gas(options: &SubmitOptions, blobs: &[Blob], sequence: u64) -> Result<u64, DaError> {
    let formula = Pricing::default();
    let mut needed = formula.submission_gas();
    needed += blobs.iter().map(|blob| formula.blob_gas(blob.data.len())).sum::<u64>();
    if !options.fee_granter_address.is_empty() {
        needed += GAS_PER_GRANT;
    }
    if sequence == 0 {
        needed += GAS_PER_NEW_KEY;
    }
    if (1..needed).contains(&options.gas) && blobs.len() > 1 {
        return Err(DaError::TooBig(format!(
            "the blobs need {needed} gas; raise or remove gas in da.submit_options"
        )));
    }
    Ok(needed.max(options.gas))
}

/// Returns a consensus node's estimate, unless it exceeds the limit or is no price.
pub(crate) fn accept_price(options: &SubmitOptions, estimate: f64) -> Result<f64, DaError> {
    let limit = if options.max_gas_price > 0.0 { options.max_gas_price } else { DEFAULT_MAX_GAS_PRICE };
    if estimate > 0.0 && estimate <= limit {
        return Ok(estimate);
    }
    Err(DaError::Rejected(format!(
        "insufficient fee: the estimated gas price is {estimate:?}, and max_gas_price in da.submit_options is {limit}"
    )))
}

#[cfg(test)]
mod tests {
    use baton_messages::da::Namespace;

    use super::*;

    #[test]
    fn no_estimate_passes_the_limit() {
        let accepts = |price| accept_price(&SubmitOptions::default(), price).is_ok();
        assert_eq!([0.004, 0.4].map(accepts), [true; 2]);
        assert_eq!([0.41, 0.0, -1.0, f64::NAN, f64::INFINITY].map(accepts), [false; 5]);
    }

    #[test]
    fn a_fixed_gas_splits_a_batch_but_stops_no_single_blob() {
        let blob = |bytes: usize| Blob { namespace: Namespace::of("a"), data: vec![1; bytes].into() };
        let options = SubmitOptions { gas: 80_000, ..SubmitOptions::default() };
        assert_eq!(gas(&options, &[blob(1)], 1), Ok(80_000));
        assert_eq!(gas(&options, &[blob(479)], 1), Ok(83_892));
        assert!(matches!(gas(&options, &[blob(1), blob(1)], 1), Err(DaError::TooBig(_))));
    }
}
