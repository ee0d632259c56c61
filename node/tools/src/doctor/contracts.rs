//! Checks that the system contracts of an Ethereum chain's current and scheduled forks have code.

use baton_base::exit::ExitError;
use baton_messages::genesis::Genesis;
use baton_runtime::app;
use baton_runtime::app::system_contracts::{self, Missing, REMEDY};
use baton_runtime::config::{Config, table};
use baton_runtime::place::open_options;
use baton_runtime::profile::Role;
use baton_storage::Store;
use baton_storage::rocks::{Rocks, retry_while_changing};

use super::clock;
use super::finding::Finding;

const CHECK: &str = "contracts";

pub(super) async fn check(config: &Config, genesis: Option<&Genesis>) -> Vec<Finding> {
    if !Role::of(config).has_engine() {
        return vec![];
    }
    let now = clock::world().now().0 / 1_000_000_000;
    let found = match config.settings.value(table::ENGINE_KIND).as_str() {
        "evm" => of_home(config, genesis).map(Some).map_err(|error| error.message),
        "engine-api" => system_contracts::of_client(&config.settings.value(table::EVM_ETH_URL), now).await,
        _ => return vec![],
    };
    match found {
        Ok(Some(missing)) if missing.is_empty() => {
            vec![Finding::ok(CHECK, "the system contracts of the current and the scheduled forks have code")]
        }
        Ok(Some(missing)) => missing.iter().map(|contract| finding(contract, now)).collect(),
        Ok(None) => vec![Finding::skipped(CHECK, "the client has no eth_config, which names them")],
        Err(error) => vec![Finding::skipped(CHECK, error)],
    }
}

fn finding(contract: &Missing, now: u64) -> Finding {
    if contract.halts {
        Finding::failure(CHECK, contract, REMEDY)
    } else if contract.fork_time > now {
        Finding::warning(CHECK, contract, REMEDY)
    } else {
        Finding::note(CHECK, contract, REMEDY)
    }
}

/// Checks the embedded EVM. The store is opened only if the Ethereum genesis lacks a contract.
fn of_home(config: &Config, genesis: Option<&Genesis>) -> Result<Vec<Missing>, ExitError> {
    let chain = app::evm::chain_of(&config.files, &config.settings)?;
    let (rules, path) = (chain.rules(), config.files.store());
    let missing = system_contracts::of_embedded(&rules, |address| {
        let account = chain.genesis().alloc.get(&address);
        Ok::<_, ExitError>(account.is_some_and(|account| account.non_empty_code().is_some()))
    })?;
    let Some(genesis) = genesis else { return Ok(missing) };
    if missing.is_empty() || !Rocks::exists(&path) {
        return Ok(missing);
    }
    let stored = retry_while_changing(&path, || {
        let store = Store::open_read_only(open_options(&config.files, genesis))?;
        let found = system_contracts::of_store(&rules, store.backend().as_ref());
        store.close();
        found.map_err(ExitError::from)
    })?;
    Ok(stored.unwrap_or(missing))
}
