//! Checks the programs on which the node depends: its DA node, the store of its vote record, and its engine if
//! that is a separate process.

use std::time::Duration;

use baton_ports::da::DaLayer;
use baton_runtime::config::celestia::celestia_config;
use baton_runtime::config::text::quoted;
use baton_runtime::config::{Config, table};
use baton_runtime::profile::Role;
use baton_runtime::{app, da};
use tokio::time::timeout;

use super::finding::Finding;
use super::{clock, posting};
use crate::da_probe::read_blobs;

/// Timeout of one check.
const TIMEOUT: Duration = Duration::from_secs(10);

async fn in_time<T>(check: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    timeout(TIMEOUT, check).await.unwrap_or_else(|_| Err(format!("no reply within {TIMEOUT:?}")))
}

/// Reads the newest DA block, and compares the clock with it. Nothing is posted, because that costs fees.
pub(super) async fn da(config: &Config) -> Vec<Finding> {
    if config.raft.witness || config.da.address.is_empty() {
        return vec![];
    }
    let (Ok(settings), Ok(client)) = (celestia_config(config), da::Client::of(config)) else {
        return vec![Finding::skipped("da", "depends on the failed check: settings")];
    };
    let layer = client.layer();
    let address = config.settings.setting(table::DA_ADDRESS).shown();
    match in_time(async { layer.head().await.map_err(|error| error.to_string()) }).await {
        Ok(head) => {
            let clock = clock::against_da(clock::world().now(), head.time, config.da.block_time);
            let found = format!("{address} is at DA height {}", head.height);
            let mut findings = Vec::from_iter(other_network(config, layer.as_ref()));
            match read_blobs(config, layer.as_ref(), head.height).await {
                Ok(()) if findings.is_empty() => findings.push(Finding::ok("da", found)),
                Ok(()) => {}
                Err(error) => findings.push(Finding::failure(
                    "da",
                    format!("{found}, but does not serve that block: {}", quoted(&error.to_string())),
                    "wait until the DA node has synced, restart it, or use another one",
                )),
            }
            findings.push(clock);
            let da::Client::Celestia(client) = client else { return findings };
            if config.node.aggregator && config.settings.value(table::DA_TX_SIGNER_ENABLED) {
                let network = client.network().unwrap_or_default();
                findings.extend(super::tx_signer::check(config, &network, head.height).await);
            } else if config.node.aggregator {
                let late = |_| {
                    vec![Finding::failure(posting::CHECK, "no reply", "check the DA node's consensus node")]
                };
                findings.extend(
                    timeout(
                        TIMEOUT,
                        posting::check(&client, &settings.submit_options, config.max_block_bytes),
                    )
                    .await
                    .unwrap_or_else(late),
                );
                if client.has_mempool() {
                    findings.extend(super::probes::da_node(config).await);
                }
            }
            findings
        }
        Err(error) => {
            let remedy = "start the DA node, or correct da.address; a token belongs in BATON_DA_AUTH_TOKEN";
            vec![Finding::failure("da", format!("{address}: {}", quoted(&error)), remedy)]
        }
    }
}

/// Compares the network of the client's last head with the store's.
fn other_network(config: &Config, client: &dyn DaLayer) -> Option<Finding> {
    let (id, (chain, allowed)) =
        client.network().zip(baton_storage::Store::peek_da_network(&config.files.store()))?;
    let found = format!("the DA node is on the network {id:?}, but the chain is on {chain:?}");
    (id != chain).then(|| {
        if baton_actors::availability::da_network::may_move(Some(&chain), &id, allowed.as_deref()) {
            Finding::warning("da", found, "unless most voters move there too, correct da.address")
        } else {
            Finding::failure("da", found, "correct da.address, or run `baton da move` on every node")
        }
    })
}

pub(super) async fn engine(config: &Config) -> Option<Finding> {
    let app =
        app::find(&config.settings.value(table::ENGINE_KIND)).filter(|_| Role::of(config).has_engine())?;
    Some(match in_time(app.probe(&config.files, &config.settings)?).await {
        Ok(found) => Finding::ok("engine", found),
        Err(error) => {
            Finding::failure("engine", error, "start the engine, or correct the settings that refer to it")
        }
    })
}

/// Tries each URL to which a full node forwards. A failure is a warning, because a member may be down.
#[cfg(feature = "evm")]
pub(super) async fn forwarding(config: &Config) -> Vec<Finding> {
    const CHECK: &str = "forwarding";
    let finding = |(address, result)| match result {
        Ok(()) => Finding::ok(CHECK, format!("{address} takes transactions")),
        Err(cause) => {
            Finding::warning(CHECK, format!("{address}: {cause}"), "repair that node, or correct eth.forward")
        }
    };
    app::evm::try_forwarding(config).await.into_iter().map(finding).collect()
}

/// Checks that the vote record can be read and written, without changing it.
pub(super) async fn record(config: &Config) -> Option<Finding> {
    let (record, remedy) = (&config.raft.record, "see docs/operate/two-machines.md");
    let location = record.location.as_ref()?;
    Some(match record.probe().await {
        Err(error) => Finding::failure("record", format!("{location}: {error}"), remedy),
        Ok(()) => Finding::ok("record", format!("{location} can be read and written")),
    })
}
