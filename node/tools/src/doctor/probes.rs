//! Tries the path of a submission at the real size and gas price. Each probe is invalid, and so costs nothing (ADR 79).

use baton_actors::availability::da::celestia::{self, Celestia};
use baton_celestia::endpoint::Endpoint;
use baton_celestia::probe::{self, Obstacle};
use baton_messages::da::{Blob, DaError, DaRefusal, Namespace};
use baton_ports::da::DaLayer;
use baton_ports::da::json::SubmitOptions;
use baton_ports::da_cost::MAX_CELESTIA_BLOB_BYTES;
use baton_runtime::config::Config;
use baton_runtime::config::celestia::celestia_config;
use baton_runtime::config::text::quoted;
use baton_runtime::keys::system_random;
use tokio::time::timeout;

use super::finding::{Finding, Level};
use super::posting::CHECK;

/// Room for a block's framing and signature.
const BLOB_OVERHEAD: usize = 64 << 10;
/// Gas that lasts until a node has checked the price, and that is far too little for the blobs of a price probe.
const PRICE_PROBE_GAS: u64 = 30_000;
const PRICE_PROBE_BLOB_BYTES: usize = 4 << 10;

/// Probes the consensus nodes that have answered queries, one at a time, because they share the uplink.
pub(super) async fn consensus_nodes(
    config: &Config,
    network: &str,
    nodes: &[&Endpoint],
    options: &SubmitOptions,
) -> Vec<Finding> {
    let bytes = largest_blob(config);
    let limit = config.da.request_timeout;
    let mut obstacles = vec![];
    for node in nodes {
        let mut random = system_random();
        let probes = async {
            // A refusal of the size would hide one of the price.
            probe::broadcast(node, network, options, 1, &mut random).await?;
            probe::broadcast(node, network, options, bytes, &mut random).await
        };
        let late = || Obstacle::Unknown(DaError::Unavailable(format!("no reply within {limit:?}")));
        if let Err(obstacle) = timeout(limit, probes).await.unwrap_or_else(|_| Err(late())) {
            obstacles.push((format!("the consensus node {node}"), obstacle));
        }
    }
    let refusals = obstacles.iter().filter(|(_, obstacle)| !matches!(obstacle, Obstacle::Unknown(_)));
    let level = if refusals.count() == nodes.len() { Level::Failure } else { Level::Warning };
    let describe = |(node, obstacle): &(String, Obstacle)| {
        finding(node, "da.tx_signer.grpc_address", obstacle, bytes, level)
    };
    obstacles.iter().map(describe).collect()
}

/// Probes a DA node that signs. It must be a celestia-node: a server for development would post the blobs.
pub(super) async fn da_node(config: &Config) -> Vec<Finding> {
    let Ok(settings) = celestia_config(config) else { return vec![] };
    let bytes = largest_blob(config);
    let obstacles = [price_obstacle(&settings).await, size_obstacle(&settings, bytes).await];
    let describe =
        |obstacle: &Obstacle| finding("the DA node", "da.address", obstacle, bytes, Level::Failure);
    obstacles.iter().flatten().map(describe).collect()
}

/// Submits blobs at a fixed gas price, with too little gas. The DA node estimates any other price itself.
async fn price_obstacle(settings: &celestia::Config) -> Option<Obstacle> {
    let price = settings.submit_options.pricing().gas_price?;
    let options = SubmitOptions { gas: PRICE_PROBE_GAS, ..settings.submit_options.clone() };
    // The client would post a single blob again, with enough gas.
    let blobs = [1, 2].map(|byte: u8| Blob {
        namespace: Namespace::of("baton-probe"),
        data: vec![byte; PRICE_PROBE_BLOB_BYTES].into(),
    });
    let error = submit(settings, options, &blobs).await?;
    (error.refusal() == Some(DaRefusal::InsufficientFee))
        .then(|| Obstacle::Price { price, text: error.to_string() })
}

/// Submits no blobs, in a request of the size that a blob has in base64.
async fn size_obstacle(settings: &celestia::Config, bytes: usize) -> Option<Obstacle> {
    let options = SubmitOptions { key_name: "0".repeat(bytes.div_ceil(3) * 4), ..SubmitOptions::default() };
    match submit(settings, options, &[]).await? {
        error @ (DaError::TooBig(_) | DaError::Unavailable(_) | DaError::NotSent(_)) => Some(error.into()),
        _ => None,
    }
}

/// Returns the error of a submission with other options.
async fn submit(
    settings: &celestia::Config,
    submit_options: SubmitOptions,
    blobs: &[Blob],
) -> Option<DaError> {
    let client = Celestia::new(celestia::Config { submit_options, ..settings.clone() }).ok()?;
    client.submit(blobs).await.err()
}

/// Returns the size of the largest blob that a user can cause. Larger submissions can be split.
fn largest_blob(config: &Config) -> usize {
    let bytes = if config.da.forced_namespace.is_some() {
        config.da.max_blob_bytes
    } else {
        config.max_block_bytes + BLOB_OVERHEAD
    };
    bytes.min(MAX_CELESTIA_BLOB_BYTES)
}

/// Describes an obstacle at the node that `setting` names. `level` is the severity of a refusal.
fn finding(node: &str, setting: &str, obstacle: &Obstacle, bytes: usize, level: Level) -> Finding {
    let cause = quoted(&obstacle.to_string());
    let (found, remedy) = match obstacle {
        Obstacle::Price { .. } => (
            format!("{node} takes no transaction: {cause}"),
            format!("set a higher gas_price in da.submit_options, or change {setting}"),
        ),
        Obstacle::Size(_) => (
            format!("{node} refuses a full block of {bytes} bytes, which would stop finality: {cause}"),
            format!(
                "raise its proxy's limit (nginx: client_max_body_size 16m), change {setting}, or lower block.max_bytes"
            ),
        ),
        // A slow uplink, on which the chain works, has the same effect.
        _ => {
            return Finding::warning(
                CHECK,
                format!("cannot show that {node} takes a full block of {bytes} bytes: {cause}"),
                format!("check the uplink, and the limits of a proxy at {setting}"),
            );
        }
    };
    Finding { level, ..Finding::warning(CHECK, found, remedy) }
}
