//! Checks that a member could post to DA, with requests that cost nothing.

use baton_actors::availability::da::celestia::{BalanceError, Celestia};
use baton_messages::da::{DaError, DaRefusal};
use baton_ports::da::DaLayer;
use baton_ports::da::funds::Balance;
use baton_ports::da::json::SubmitOptions;
use baton_ports::da_cost::{DEFAULT_GAS_PRICE, Pricing};
use baton_runtime::config::text::quoted;

use super::finding::{Finding, Level};

pub(super) const CHECK: &str = "posting";

/// Celestia's limit on a transaction, less room for what surrounds the block.
const MAX_BLOCK_BYTES: usize = (8 << 20) - 4096;

pub(super) async fn check(
    client: &Celestia,
    options: &SubmitOptions,
    max_block_bytes: usize,
) -> Vec<Finding> {
    // celestia-node checks the permission, and then refuses a submission without blobs.
    judge(client.submit(&[]).await.err(), client.named_balance().await, options, max_block_bytes)
}

fn judge(
    refusal: Option<DaError>,
    balance: Result<Balance, BalanceError>,
    options: &SubmitOptions,
    block: usize,
) -> Vec<Finding> {
    let pricing = options.pricing();
    // Servers for development accept an empty submission, and have limits of their own.
    let level = if refusal.is_some() { Level::Failure } else { Level::Warning };
    let mut findings = vec![match balance {
        Ok(balance) if balance.utia < pricing.fee([1]) => shortage(&balance, pricing.fee([1])),
        Ok(balance) => Finding::ok(CHECK, balance),
        Err(error @ (BalanceError::Unsupported | BalanceError::NoAddress)) => Finding::skipped(CHECK, error),
        Err(error) => Finding::failure(
            CHECK,
            format!("cannot read the balance: {}", quoted(&error.to_string())),
            "check the addresses in da.signing_addresses and da.submit_options",
        ),
    }];
    if refusal.is_some_and(|error| error.refusal() == Some(DaRefusal::Unauthorized)) {
        findings.push(Finding::failure(
            CHECK,
            "the DA token may not post",
            "use a token with the write permission",
        ));
    }
    findings.extend(limits(options, block, level));
    findings
}

/// Returns the failure for an account or a grant that cannot pay the smallest fee.
pub(super) fn shortage(balance: &Balance, fee_utia: u64) -> Finding {
    Finding::failure(
        CHECK,
        format!("{balance}, but the smallest fee is {fee_utia} utia"),
        balance.source.remedy(),
    )
}

/// Compares the options and the size of a block with Celestia's limits. `level` is the severity of a violation.
pub(super) fn limits(options: &SubmitOptions, block: usize, level: Level) -> Vec<Finding> {
    let pricing = options.pricing();
    let beyond_limit =
        |found: &str, remedy: &str| Finding { level, ..Finding::warning(CHECK, found, remedy) };
    let mut findings = vec![];
    let highest = pricing.gas_price.or((options.max_gas_price > 0.0).then_some(options.max_gas_price));
    if let Some(price) = highest.filter(|price| *price < DEFAULT_GAS_PRICE) {
        let found = format!("the gas price {price} is below Celestia's minimum of {DEFAULT_GAS_PRICE}");
        findings.push(beyond_limit(&found, "raise or remove the price in da.submit_options"));
    }
    let estimated = Pricing { gas_limit: None, gas_price: None };
    let needed = estimated.submission_gas() + estimated.blob_gas(block);
    if let Some(gas) = pricing.gas_limit.filter(|gas| *gas < needed) {
        let found = format!("a full block needs {needed} gas, but a submission has {gas}");
        findings.push(Finding::failure(
            CHECK,
            found,
            "remove gas from da.submit_options, or lower block.max_bytes",
        ));
    }
    if block > MAX_BLOCK_BYTES {
        findings.push(beyond_limit("a full block exceeds Celestia's 8 MiB", "lower block.max_bytes"));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_obstacle_is_named() {
        let usual = SubmitOptions::default();
        let balance = |utia| Ok(Balance { utia, source: baton_ports::da::funds::Source::Unnamed });
        assert_eq!(judge(None, balance(1 << 20), &usual, 5 << 20).len(), 1);
        let refusal = DaError::Rejected("missing permission to invoke 'Submit' (need 'write')".to_owned());
        let options = SubmitOptions { gas: 110_000, gas_price: 0.001, is_gas_price_set: true, ..usual };
        let found = format!("{:?}", judge(Some(refusal), balance(0), &options, 8 << 20));
        for words in ["has 0 utia", "may not post", "minimum", "has 110000", "8 MiB"] {
            assert!(found.contains(words), "{words}: {found}");
        }
    }
}
