//! The rules for a new Ethereum chain that `baton init` and a plan cannot put into a generated genesis.

use baton_base::exit::ExitError;
use baton_runtime::config::{Config, table};
use baton_runtime::init::args::InitArgs;
use baton_runtime::init::ethereum::DEFAULT_MIN_BASE_FEE;
use baton_runtime::profile::{Role, chain_file};

/// Returns the `eth.min_tip` that pays for DA, if the chain has no minimum base fee and has not asked to be free.
///
/// `own_genesis` is the Ethereum genesis, unless Baton generates it.
pub(crate) fn min_tip(config: &Config, args: &InitArgs, own_genesis: Option<&[u8]>) -> Option<u64> {
    if args.fund_dev_accounts || args.ethereum.asks_to_be_free() {
        return None;
    }
    let lacks_min_fee = match chain_file(config) {
        Some(kind) => own_genesis.is_some_and(|bytes| kind.lacks_min_fee(bytes)),
        None => has_external_client(config),
    };
    lacks_min_fee.then_some(DEFAULT_MIN_BASE_FEE)
}

/// Refuses a development account as the fee recipient of an external client. `flag` is the way to allow one.
pub(crate) fn check_fee_recipient(config: &Config, flag: &str) -> Result<(), ExitError> {
    let recipient = config.settings.value(table::EVM_FEE_RECIPIENT);
    if has_external_client(config) && has_public_key(recipient.trim()) {
        return Err(ExitError::config(format!(
            "evm.fee_recipient {recipient} is a development account, whose key is public: name an account of your \
             own. For a trial, set {flag}"
        )));
    }
    Ok(())
}

#[cfg(feature = "evm")]
fn has_public_key(account: &str) -> bool {
    account.parse().is_ok_and(baton_evm_engine::rules::genesis::has_public_key)
}

/// A build without the EVM runs no Ethereum chain.
#[cfg(not(feature = "evm"))]
const fn has_public_key(_: &str) -> bool {
    false
}

fn has_external_client(config: &Config) -> bool {
    Role::of(config).has_engine() && config.settings.value(table::ENGINE_KIND) == "engine-api"
}
