//! Builds the Celestia client's configuration from the node's settings.

use baton_actors::availability::da::celestia::{self, AuthToken};

use crate::config::Config;
use crate::exit::ExitError;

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
