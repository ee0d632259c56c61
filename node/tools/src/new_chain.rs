//! The rules for a new Ethereum chain that `baton init` and a plan cannot put into a generated genesis.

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

fn has_external_client(config: &Config) -> bool {
    Role::of(config).has_engine() && config.settings.value(table::ENGINE_KIND) == "engine-api"
}
