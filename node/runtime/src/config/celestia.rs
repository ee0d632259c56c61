//! Builds the Celestia client's configuration from the node's settings.

use baton_actors::availability::da::celestia::{self, AuthToken, SubmitOptions};
use baton_base::exit::ExitError;
use baton_ports::da_cost::{DEFAULT_GAS_PRICE, Pricing, UTIA_PER_TIA};

use crate::config::rules::submit_options;
use crate::config::{Config, Settings, table};

/// The gas price in utia above which a value is probably in another unit. It is 250 times Celestia's minimum.
const MAX_PLAUSIBLE_GAS_PRICE: f64 = 1.0;

/// Returns the DA client's configuration.
///
/// # Errors
///
/// Returns an error if `da.submit_options` cannot be parsed.
pub fn celestia_config(config: &Config) -> Result<celestia::Config, ExitError> {
    let options = match config.da.submit_options.trim() {
        "" => "{}",
        options => options,
    };
    let submit_options = serde_json::from_str(options).map_err(|error| {
        ExitError::config(format!("da.submit_options has an unknown option or a wrong value: {error}"))
    })?;
    Ok(celestia::Config {
        address: config.da.address.clone(),
        auth_token: config.da.auth_token.as_ref().map(|token| AuthToken::new(token.reveal())),
        request_timeout: config.da.request_timeout,
        submit_options,
        signing_addresses: config.da.signing_addresses.clone(),
        submits_per_account: config.da.submits_per_account,
        max_answer: config.da.max_response_bytes,
    })
}

/// Returns a warning if a price in `da.submit_options` looks like the fee of a whole submission.
#[must_use]
pub fn price_warning(settings: &Settings) -> Option<String> {
    let options: SubmitOptions = serde_json::from_str(&submit_options(settings)).ok()?;
    let (name, price) = match options.pricing().gas_price {
        Some(price) => ("gas_price", price),
        None => ("max_gas_price", options.max_gas_price),
    };
    if price <= MAX_PLAUSIBLE_GAS_PRICE {
        return None;
    }
    let tia = Pricing { gas_price: Some(price), ..options.pricing() }.fee([1]) as f64 / UTIA_PER_TIA;
    Some(format!(
        "{name} in {} is {price} utia per gas, at which the smallest submission costs {tia:.2} TIA: it is a price, not a \
         fee, and Celestia's minimum is {DEFAULT_GAS_PRICE}",
        table::DA_SUBMIT_OPTIONS.name
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Env, Flags};

    #[test]
    fn a_fee_in_place_of_a_price_gets_a_warning() {
        for (options, words) in [
            ("", None),
            (r#"{"gas_price":0.4}"#, None),
            (r#"{"gas_price":4000,"is_gas_price_set":false}"#, None),
            (r#"{"gas_price":0.02,"max_gas_price":4000}"#, None),
            (r#"{"gas_price":4000}"#, Some("319.18 TIA")),
            (r#"{"Gas_Price":4,"gas":1000000}"#, Some("4.00 TIA")),
            (r#"{"max_gas_price":2000}"#, Some("max_gas_price")),
        ] {
            let flags = Flags([(table::DA_SUBMIT_OPTIONS.name, options.to_owned())].into());
            let warning = price_warning(&Settings::gather(None, &flags, &Env::default()).unwrap());
            assert_eq!(warning.is_some(), words.is_some(), "{options}");
            assert!(warning.unwrap_or_default().contains(words.unwrap_or_default()), "{options}");
        }
    }
}
