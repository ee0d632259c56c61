//! Checks that a member could post from its own account through each consensus node, with requests that cost nothing.

use baton_celestia::address::Address;
use baton_celestia::endpoint::Endpoint;
use baton_celestia::funds::{self, Limits};
use baton_celestia::{fee, poster};
use baton_messages::da::{Blob, DaError, Namespace};
use baton_messages::types::DaHeight;
use baton_runtime::config::Config;
use baton_runtime::config::tx_signer::poster_config;
use baton_runtime::da_account;
use futures::future::join_all;

use super::finding::{Finding, Level};
use super::posting::{self, CHECK};

/// `network` and `head` are those of the DA node.
pub(super) async fn check(config: &Config, network: &str, head: DaHeight) -> Vec<Finding> {
    let Ok(Some(signing)) = poster_config(&config.settings) else {
        return vec![Finding::skipped(CHECK, "depends on the failed check: settings")];
    };
    let address = match da_account::address(&da_account::file(config.files.root(), &config.settings)) {
        Ok(address) => address,
        Err(error) => return vec![Finding::failure(CHECK, error, "see docs/operate/celestia.md")],
    };
    let nodes: Vec<Endpoint> = signing.targets.iter().cloned().map(Endpoint::new).collect();
    let probes = join_all(nodes.iter().map(|node| probe(node, network, head, &address, &signing))).await;
    let working = probes.iter().flatten().next();
    let level = if working.is_some() { Level::Warning } else { Level::Failure };
    let mut findings = vec![];
    for (node, probe) in nodes.iter().zip(&probes) {
        findings.push(match probe {
            Ok(_) => Finding::ok(CHECK, format!("the consensus node {node} is on the network {network:?}")),
            Err(error) => {
                Finding { level, ..Finding::warning(CHECK, error, "check the account and da.tx_signer") }
            }
        });
    }
    if let Some((limits, fee_utia)) = working {
        findings.extend(super::funds::judge(&address, limits, *fee_utia));
    }
    let answering: Vec<&Endpoint> =
        nodes.iter().zip(&probes).filter(|(_, probe)| probe.is_ok()).map(|(node, _)| node).collect();
    findings.extend(super::probes::consensus_nodes(config, network, &answering, &signing.options).await);
    findings.extend(posting::limits(&signing.options, config.max_block_bytes, Level::Failure));
    findings
}

/// Runs the queries of a submission. Returns the funds, and the fee of the smallest blob in utia.
async fn probe(
    node: &Endpoint,
    network: &str,
    head: DaHeight,
    address: &Address,
    signing: &poster::Config,
) -> Result<(Limits, u64), DaError> {
    let account = funds::account(node, network, head, address).await?;
    let price = poster::gas_price(node, network, &signing.options).await?;
    let smallest = Blob { namespace: Namespace::of(""), data: vec![0].into() };
    let gas = fee::gas(&signing.options, &[smallest], account.sequence)?;
    let limits = funds::limits(node, network, address, signing.granter.as_ref()).await?;
    Ok((limits, (gas as f64 * price).ceil() as u64))
}
