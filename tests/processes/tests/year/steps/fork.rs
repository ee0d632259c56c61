//! Schedules a fork and a rule without a restart: `baton chain schedule`.

use serde_json::{Value, json};

use super::{state_change, upgrade};
use crate::hosts::{Port, Role};
use crate::year::Year;

/// The time that one command has until the fork.
const MARGIN_SECS: u64 = 12;

pub async fn amsterdam(year: &mut Year) {
    upgrade::finalize(year).await;
    let member = year.any_member();
    let url = year.network.address(member, Port::Eth);
    let on_member = format!("--home {member} --rpc-url http://{url}");
    year.change(&format!("baton chain schedule amsterdam --at 2100-01-01 --key-file admin.key {on_member}"))
        .await;
    // A pause replaces the wide margin that the full nodes need.
    year.change(&format!("baton pause {}", year.at(member))).await;
    let soon =
        format!("baton chain schedule amsterdam --at $(($(date +%s) + {MARGIN_SECS})) --replace {on_member}");
    let accepted = year.insist(&soon).await.text;
    let (_, rest) = accepted.split_once("from time ").expect("the output has the time");
    let time: String = rest.chars().take_while(char::is_ascii_digit).collect();
    finish(year, &format!("amsterdam --at {time}"), |block| block["slotNumber"].is_string()).await;
}

pub async fn free_gas(year: &mut Year) {
    upgrade::finalize(year).await;
    let member = year.any_member();
    year.change(&format!("baton pause {}", year.at(member))).await;
    let rule = format!("freeGas --height {}", year.height(member).await + 5);
    year.change(&format!("baton chain schedule {rule} --home {member}")).await;
    let parameters = year.network.eth(member).get("baton_getChainParameters", json!([])).await;
    let minimum = parameters["minBaseFee"].clone();
    // A minimum takes precedence over the rule.
    finish(year, &rule, |block| minimum != "0x0" || block["baseFeePerGas"] == "0x0").await;
}

/// Gives the full nodes the schedule, resumes the chain, and waits until each node's last block shows the effect.
async fn finish(year: &mut Year, schedule: &str, has_effect: impl Fn(&Value) -> bool) {
    // A full node that is away gets the schedule before its next start. Otherwise it would miss the fork, and exit.
    for host in year.planned_hosts().into_iter().filter(|host| host.role == Role::Full) {
        year.change(&format!("baton chain schedule {schedule} --home {host}")).await;
    }
    let member = year.any_member();
    year.change(&format!("baton resume {}", year.at(member))).await;
    for host in [year.members(), year.present_full_nodes()].concat() {
        let last =
            async || year.network.eth(host).ask("eth_getBlockByNumber", json!(["latest", false])).await;
        year.until(&format!("{schedule} on {host}"), async || {
            last().await.is_ok_and(|block| has_effect(&block))
        })
        .await;
    }
    state_change::save_amendments(year).await;
}
