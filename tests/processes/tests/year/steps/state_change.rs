//! Changes the state without a restart: `exploit.md`. The account is no client's.

use serde_json::json;

use super::{backup, upgrade};
use crate::install::CHAIN;
use crate::year::Year;

const ACCOUNT: &str = "0x3434343434343434343434343434343434343434";

pub async fn accept(year: &mut Year) {
    upgrade::finalize(year).await;
    let member = year.any_member();
    for (name, wei) in [("wrong.json", 1), ("change.json", 7)] {
        year.sh.write(name, &json!({ "accounts": { ACCOUNT: { "balance": wei } } }).to_string());
    }
    year.change(&format!("baton pause {}", year.at(member))).await;
    let wrong = year.change(&format!("baton chain accept wrong.json --home {member}")).await.text;
    let withdraw = format!("baton chain withdraw {} --home {member}", word_after(&wrong, "hash "));
    year.change_once(&withdraw, &["no amendment has this hash"]).await;
    let accepted = year.change(&format!("baton chain accept change.json --home {member}")).await.text;
    let height = word_after(&accepted, "from block ");
    let on_full_node = |host| format!("baton chain accept change.json --height {height} --home {host}");

    let mut full_nodes = year.present_full_nodes();
    let forgotten = if year.skips("one full node") { full_nodes.pop() } else { None };
    for host in full_nodes {
        year.change(&on_full_node(host)).await;
    }
    year.change(&format!("baton resume {}", year.at(member))).await;
    if let Some(host) = forgotten {
        let has_stopped = async || String::from_utf8_lossy(&year.log(host)).contains("baton chain accept");
        year.until(&format!("{host} to name the change"), has_stopped).await;
        year.change(&on_full_node(host)).await;
    }
    for host in [year.members(), year.present_full_nodes()].concat() {
        let balance = async || year.network.eth(host).ask("eth_getBalance", json!([ACCOUNT, "latest"])).await;
        year.until(&format!("the change on {host}"), async || balance().await.is_ok_and(|wei| wei == "0x7"))
            .await;
    }
    // `--plan` would store this copy, but needs SSH.
    year.sh.run(&format!("cp {}/config/amendments.json {CHAIN}/", year.full())).await;
    year.plan().await;
    backup::refresh(year).await;
}

fn word_after(text: &str, label: &str) -> String {
    let (_, rest) = text.split_once(label).expect("the output has the label");
    rest.chars().take_while(char::is_ascii_alphanumeric).collect()
}
