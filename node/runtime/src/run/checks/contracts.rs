//! Watches the system contracts of an Ethereum chain, so that an operator can deploy them before their fork.

use std::cell::RefCell;
use std::time::Duration;

use baton_ports::world::World;
use tokio::time::sleep;
use tracing::{debug, info, warn};

use super::{Engine, unix_time};
use crate::app::system_contracts::{self, REMEDY};
use crate::config::{Config, table};

const INTERVAL: Duration = Duration::from_secs(60);
/// Interval while the result is unknown or a fork lacks a contract, so that a change shows soon.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Logs each missing contract once, and keeps those that halt the chain in `halting`. Returns at once if the engine is
/// not Ethereum's.
pub(super) async fn follow(config: &Config, engine: &Engine, world: &World, halting: &RefCell<Vec<String>>) {
    let mut known = vec![];
    loop {
        let now = unix_time(world).unsigned_abs();
        let found = match config.settings.value(table::ENGINE_KIND).as_str() {
            "evm" => system_contracts::of_store(
                &(engine.amendments)().applied_to(engine.rules.clone()),
                engine.store.as_ref(),
            )
            .map_err(|error| error.to_string()),
            "engine-api" => {
                system_contracts::of_client(&config.settings.value(table::EVM_ETH_URL), now).await
            }
            _ => return,
        };
        let missing = match found {
            Ok(missing) => missing.unwrap_or_default(),
            Err(error) => {
                debug!(error, "cannot check the system contracts");
                sleep(RETRY_INTERVAL).await;
                continue;
            }
        };
        for contract in missing.iter().filter(|contract| !known.contains(*contract)) {
            if contract.halts || contract.fork_time > now {
                warn!("{contract}: {REMEDY}");
            } else {
                info!("{contract}");
            }
        }
        let halts = missing.iter().filter(|contract| contract.halts);
        halting.replace(halts.map(ToString::to_string).collect());
        let is_pressing = missing.iter().any(|contract| contract.halts || contract.fork_time > now);
        known = missing;
        sleep(if is_pressing { RETRY_INTERVAL } else { INTERVAL }).await;
    }
}
