//! Adds the mint precompile to the running chain: `extensions.md`, "Add a rule to a running chain".

use serde_json::{Value, json};

use super::backup;
use crate::clients;
use crate::hosts::Host;
use crate::install::ETH_GENESIS;
use crate::year::Year;

pub async fn schedule(year: &mut Year) {
    assert!(!has_rule(year, year.full()).await, "a year schedules the rule once");
    // A pause replaces the guide's wide margin, which on a busy machine would have to be minutes.
    let first = year.members()[0];
    year.change(&format!("baton pause {}", year.at(first))).await;
    let height = year.height(first).await + 5;
    let mut genesis: Value = serde_json::from_str(&year.sh.read(ETH_GENESIS)).expect("JSON");
    genesis["config"]["evolve"]["mintAdmin"] = json!(clients::key(0).address());
    genesis["config"]["evolve"]["mintPrecompileActivationHeight"] = json!(height);
    year.sh.write(ETH_GENESIS, &genesis.to_string());
    year.plan().await;

    let mut hosts = year.hosts();
    let forgotten = (year.members().len() > 2 && year.skips("one member")).then(|| hosts.remove(1));
    year.roll(&hosts).await;
    year.change(&format!("baton resume {}", year.at(first))).await;
    year.until_final(height).await;
    if let Some(host) = forgotten {
        year.check_refusal(&[host], &["lacks the cluster's rule"]).await;
        year.roll(&[host]).await;
    }
    for host in [year.members(), year.present_full_nodes()].concat() {
        year.until(&format!("the rule on {host}"), async || has_rule(year, host).await).await;
    }
    backup::refresh(year).await;
}

/// The precompile answers `allowlist(address)` with a word, and an empty account with no data.
async fn has_rule(year: &Year, host: Host) -> bool {
    let call = json!({ "to": format!("0x{:040x}", 0xF100), "data": format!("0xa7cd52cb{:064x}", 0) });
    year.network.eth(host).ask("eth_call", json!([call, "latest"])).await.is_ok_and(|data| data != "0x")
}
