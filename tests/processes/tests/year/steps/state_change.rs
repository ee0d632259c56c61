//! Changes the state without a restart: `exploit.md`. The account is no client's.

use serde_json::json;

use super::{backup, upgrade};
use crate::install::CHAIN;
use crate::year::Year;

const ACCOUNT: &str = "0x3434343434343434343434343434343434343434";

pub async fn accept(year: &mut Year) {
    upgrade::finalize(year).await;
    let member = year.any_member();
    let wei = 100 + year.step;
    for (name, wei) in [("wrong.json", 1), ("change.json", wei)] {
        year.sh.write(name, &json!({ "accounts": { ACCOUNT: { "balance": wei } } }).to_string());
    }
    year.change(&format!("baton pause {}", year.at(member))).await;
    let wrong = year.change(&format!("baton chain accept wrong.json --home {member}")).await.text;
    let withdraw = format!("baton chain withdraw {} --home {member}", word_after(&wrong, "hash "));
    year.change_once(&withdraw, &["no amendment has this hash"]).await;
    let accepted = year.change(&format!("baton chain accept change.json --home {member}")).await.text;
    let height = word_after(&accepted, "from block ");
    let on_full_node = |host| format!("baton chain accept change.json --height {height} --home {host}");

    let full_nodes = year.present_full_nodes();
    let forgotten = if year.skips("one full node") { full_nodes.last().copied() } else { None };
    for host in full_nodes.iter().copied().filter(|host| Some(*host) != forgotten) {
        year.change(&on_full_node(host)).await;
    }
    year.change(&format!("baton resume {}", year.at(member))).await;
    if let Some(host) = forgotten {
        let has_stopped = async || String::from_utf8_lossy(&year.log(host)).contains("baton chain accept");
        year.until(&format!("{host} to name the change"), has_stopped).await;
        year.change(&on_full_node(host)).await;
    }
    for host in [year.members(), full_nodes].concat() {
        let balance = async || year.network.eth(host).ask("eth_getBalance", json!([ACCOUNT, "latest"])).await;
        let has_changed = async || balance().await.is_ok_and(|balance| balance == format!("{wei:#x}"));
        year.until(&format!("the change on {host}"), has_changed).await;
    }
    save_amendments(year).await;
}

/// Stores the cluster's list in the plan. `--plan` would do that, but needs SSH.
pub async fn save_amendments(year: &mut Year) {
    let member = year.any_member();
    year.insist(&format!("baton chain amendments --home {member} >amendments.json")).await;
    year.sh.run(&format!("mv amendments.json {CHAIN}/")).await;
    year.plan().await;
    backup::refresh(year).await;
}

fn word_after(text: &str, label: &str) -> String {
    let (_, rest) = text.split_once(label).expect("the output has the label");
    rest.chars().take_while(char::is_ascii_alphanumeric).collect()
}
