//! The cost of DA submissions on Celestia.
//!
//! celestia-node computes a gas limit from the sizes of the blobs, and the account pays for the whole limit. The reply
//! to `blob.Submit` has neither the fee nor the gas price, so Baton repeats the computation.

pub const UTIA_PER_TIA: f64 = 1e6;

/// Celestia's default minimum gas price, in utia.
pub const DEFAULT_GAS_PRICE: f64 = 0.004;

/// Celestia's limit on a transaction, less room for what surrounds a blob.
pub const MAX_CELESTIA_BLOB_BYTES: usize = (8 << 20) - 4_096;

const GAS_PER_SUBMISSION: u64 = 75_000;
/// Gas for a blob's entry in the transaction: 70 bytes at 10 gas.
const GAS_PER_BLOB: u64 = 700;
/// Gas for a share: 512 bytes at 8 gas.
const GAS_PER_SHARE: u64 = 4_096;
const SHARE_PAYLOAD_BYTES: u64 = 482;
/// Size of the length prefix in a blob's first share.
const LENGTH_BYTES: u64 = 4;

/// The submit options that determine a fee.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Pricing {
    /// The gas price in utia. `None` if the DA node chooses it; [`DEFAULT_GAS_PRICE`] is then assumed.
    pub gas_price: Option<f64>,
    /// The gas limit of every submission. `None` if the DA node computes it.
    pub gas_limit: Option<u64>,
}

impl Pricing {
    /// Returns the fee in utia for one submission of blobs with these sizes.
    #[must_use]
    pub fn fee(&self, blob_bytes: impl IntoIterator<Item = usize>) -> u64 {
        let blobs: u64 = blob_bytes.into_iter().map(|bytes| self.blob_gas(bytes)).sum();
        self.utia(self.submission_gas() + blobs).ceil() as u64
    }

    /// Returns the gas of a submission without its blobs.
    #[must_use]
    pub fn submission_gas(&self) -> u64 {
        self.gas_limit.unwrap_or(GAS_PER_SUBMISSION)
    }

    /// Returns the gas that a blob adds.
    #[must_use]
    pub fn blob_gas(&self, bytes: usize) -> u64 {
        let shares = (bytes as u64 + LENGTH_BYTES).div_ceil(SHARE_PAYLOAD_BYTES);
        if self.gas_limit.is_some() { 0 } else { GAS_PER_BLOB + shares * GAS_PER_SHARE }
    }

    /// Returns the price of this much gas.
    #[must_use]
    pub fn utia(&self, gas: u64) -> f64 {
        gas as f64 * self.gas_price.unwrap_or(DEFAULT_GAS_PRICE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blob_pays_for_whole_shares() {
        let pricing = Pricing { gas_price: Some(1.0), gas_limit: None };
        let fees = [1, 478, 479, 960, 961].map(|bytes| pricing.fee([bytes]));
        assert_eq!(fees, [79_796, 79_796, 83_892, 83_892, 87_988]);
        assert_eq!(Pricing::default().fee([400, 400]), 339);
    }

    #[test]
    fn a_fixed_gas_limit_is_paid_in_full() {
        assert_eq!(Pricing { gas_price: Some(0.5), gas_limit: Some(1_000_000) }.fee([1]), 500_000);
    }
}
