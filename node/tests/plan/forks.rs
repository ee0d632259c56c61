//! Tests of a plan's Ethereum forks and rules.

use serde_json::{Value, json};

use super::*;

const FUND: &str = "fund: [0x1212121212121212121212121212121212121212]";
const OF_HOST: &str = "out/hosts/b/home/config/eth-genesis.json";

fn plan(keys: &str) -> String {
    format!("{HEAD}{HOSTS}engine: evm\n").replace("id: one", &format!("{{ id: one, {keys} }}"))
}

fn read(site: &Site, name: &str) -> Value {
    serde_json::from_slice(&fs::read(site.path(name)).unwrap()).unwrap()
}

#[test]
fn a_plan_begins_with_amsterdam_or_schedules_it() {
    let forked = plan(&format!("{FUND}, amsterdam: true"));
    let genesis = read(&Site::planned(&forked), OF_HOST);
    assert_eq!(genesis["config"]["amsterdamTime"], 0);
    assert!(genesis["alloc"]["0x000064D678505ad48F8cCb093BC65613800E8282"]["code"].is_string());

    let site = Site::planned(&plan(FUND));
    site.refuses(&forked, &["chain.amsterdam", "was created with"]);
    let mut genesis = read(&site, OF_HOST);
    assert!(genesis["config"]["amsterdamTime"].is_null());
    genesis["config"]["amsterdamTime"] = json!(4_000_000_000_u64);
    fs::write(site.path("out/chain/config/eth-genesis.json"), genesis.to_string()).unwrap();
    site.plan(&plan(FUND)).unwrap();
    assert_eq!(read(&site, OF_HOST), genesis);
}

#[test]
fn only_a_draft_must_state_an_ambiguous_deploy_height() {
    let mut genesis = read(&Site::planned(&plan(FUND)), OF_HOST);
    let (site, own) = (Site::new(), plan("eth_genesis: own.json"));
    fs::write(site.path("own.json"), genesis.to_string()).unwrap();
    site.plan(&own).unwrap();
    genesis["config"]["evolve"] = json!({ "deployAllowlistActivationHeight": 3, "deployAllowlistAdmin": format!("0x{}", "12".repeat(20)) });
    fs::write(site.path("own.json"), genesis.to_string()).unwrap();
    site.refuses(&own, &["own.json", "deployAllowlistPrecompileActivationHeight"]);

    // An earlier version has begun a chain with that file.
    fs::write(site.path("out/chain/config/eth-genesis.json"), genesis.to_string()).unwrap();
    fs::remove_file(site.path("out/chain/draft")).unwrap();
    site.plan(&own).unwrap();
}
