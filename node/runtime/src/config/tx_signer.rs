//! The settings `da.tx_signer.*`.

use baton_celestia::address::Address;
use baton_celestia::endpoint::{self, Target};
use baton_celestia::poster;
use baton_ports::da::json::SubmitOptions;

use super::rules::submit_options;
use super::settings::contradiction;
use super::{ConfigError, Settings, Warning, table};

/// The key that a start has decrypted, because a passphrase from a pipe can be read only once.
#[derive(Clone)]
pub(crate) struct Unlocked(pub(crate) baton_celestia::key::AccountKey);

baton_ports::debug_with!(Unlocked {});

/// Returns the poster's configuration, or `None` if the DA node signs.
///
/// # Errors
///
/// Returns an error if a setting is invalid, or selects an account of the DA node.
pub fn poster_config(settings: &Settings) -> Result<Option<poster::Config>, ConfigError> {
    if !settings.value(table::DA_TX_SIGNER_ENABLED) {
        return Ok(None);
    }
    if settings.value(table::DA_TX_SIGNER_KEYRING_BACKEND) != "file" {
        let rule =
            "must be file: Baton reads no Cosmos keyring, so move the key with `baton da account import`";
        return Err(settings.setting(table::DA_TX_SIGNER_KEYRING_BACKEND).bad_value(rule));
    }
    let targets = Target::list(
        &settings.value(table::DA_TX_SIGNER_GRPC_ADDRESS),
        &settings.value(table::DA_TX_SIGNER_GRPC_AUTH_TOKEN),
        settings.value(table::DA_TX_SIGNER_GRPC_TLS),
    );
    let targets = targets.map_err(|error| {
        let key = match error {
            endpoint::Error::Address => table::DA_TX_SIGNER_GRPC_ADDRESS,
            endpoint::Error::Token => table::DA_TX_SIGNER_GRPC_AUTH_TOKEN,
        };
        settings.setting(key).bad_value(&error.to_string())
    })?;
    let bad_options = |rule: String| settings.setting(table::DA_SUBMIT_OPTIONS).bad_value(&rule);
    let options: SubmitOptions = match submit_options(settings).trim() {
        "" => SubmitOptions::default(),
        text => serde_json::from_str(text).map_err(|error| bad_options(error.to_string()))?,
    };
    let rule = "a node that signs for itself uses no account of the DA node";
    if !settings.value(table::DA_SIGNING_ADDRESSES).is_empty() {
        return Err(contradiction(settings, table::DA_TX_SIGNER_ENABLED, table::DA_SIGNING_ADDRESSES, rule));
    }
    if !options.key_name.is_empty() || !options.signer_address.is_empty() {
        return Err(contradiction(settings, table::DA_TX_SIGNER_ENABLED, table::DA_SUBMIT_OPTIONS, rule));
    }
    let granter = match options.fee_granter_address.as_str() {
        "" => None,
        text => Some(
            text.parse::<Address>().map_err(|cause| bad_options(format!("fee_granter_address: {cause}")))?,
        ),
    };
    Ok(Some(poster::Config { targets, options, granter, block_time: settings.value(table::DA_BLOCK_TIME) }))
}

/// Validates the section. While it is off, returns a warning for each chosen value.
pub(super) fn check(settings: &Settings) -> Result<Vec<Warning>, ConfigError> {
    if poster_config(settings)?.is_some() {
        return Ok(vec![]);
    }
    let section = settings.iter().filter(|setting| setting.key.name.starts_with("da.tx_signer."));
    let chosen = section.filter(|setting| setting.value != setting.key.default_value());
    Ok(chosen
        .map(|setting| Warning { said: setting.said(), text: "da.tx_signer.enabled is false".to_owned() })
        .collect())
}
